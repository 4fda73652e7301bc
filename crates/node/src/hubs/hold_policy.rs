//! Tells the partitions which task hubs hold work on a code mismatch.

use std::sync::Arc;

use longhaul_cluster::catalog::Catalog;
use longhaul_partition::HoldPolicy;
use longhaul_types::OnCodeMismatch;
use tokio::sync::{oneshot, watch};

use super::CONFIRMATION_TIMEOUT;

/// Calls `set` now, and after every change of the catalog until the node stops. The returned channel fires once the policy is current.
///
/// The catalog on the disk may lack the latest changes, and a hold can be undone while a failure cannot. So all task hubs hold until
/// the local copy has the settings of the `newest` catalog. Without a majority of the meta group, the node uses its local copy.
pub(crate) fn follow(
    mut catalog: watch::Receiver<Arc<Catalog>>,
    newest: impl Future<Output = Option<Arc<Catalog>>> + Send + 'static,
    default: OnCodeMismatch,
    set: impl Fn(HoldPolicy) + Send + 'static,
) -> oneshot::Receiver<()> {
    set(HoldPolicy {
        by_default: true,
        ..HoldPolicy::default()
    });
    let (confirm, confirmed) = oneshot::channel();
    tokio::spawn(async move {
        if let Some(newest) = newest.await {
            let wanted = policy_in(&newest, default);
            let is_current = |it: &Arc<Catalog>| policy_in(it, default) == wanted;
            let caught_up = async { drop(catalog.wait_for(is_current).await) };
            drop(tokio::time::timeout(CONFIRMATION_TIMEOUT, caught_up).await);
        }
        let mut confirm = Some(confirm);
        loop {
            let policy = policy_in(&catalog.borrow_and_update(), default);
            set(policy);
            if let Some(confirm) = confirm.take() {
                // The start may have failed meanwhile.
                let _ = confirm.send(());
            }
            if catalog.changed().await.is_err() {
                return;
            }
        }
    });
    confirmed
}

fn policy_in(catalog: &Catalog, default: OnCodeMismatch) -> HoldPolicy {
    let holds = |choice| choice == OnCodeMismatch::Hold;
    let hubs = catalog.hubs.list();
    let own = hubs.filter_map(|hub| Some((hub.id, holds(hub.settings.on_code_mismatch?))));
    HoldPolicy {
        by_default: holds(default),
        own: own.collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::time::Duration;

    use longhaul_cluster::catalog::{Command, HubSetting};
    use longhaul_types::HubId;
    use longhaul_types::OnCodeMismatch::{Fail, Hold};

    use super::super::testing::{self, Decided, name};
    use super::super::{Creation, Decisions};
    use super::*;

    fn start(
        decided: &Decided,
        newest: impl Future<Output = Option<Arc<Catalog>>> + Send + 'static,
        default: OnCodeMismatch,
    ) -> (watch::Receiver<HoldPolicy>, oneshot::Receiver<()>) {
        let (sender, policy) = watch::channel(HoldPolicy::default());
        let set = move |it| drop(sender.send_replace(it));
        (policy, follow(decided.catalog(), newest, default, set))
    }

    /// Returns whether a task hub holds work, once all tasks have run.
    async fn holds(policy: &watch::Receiver<HoldPolicy>, hub: HubId) -> bool {
        drop(tokio::time::timeout(Duration::from_millis(1), pending::<()>()).await);
        policy.borrow().holds(hub)
    }

    #[tokio::test(start_paused = true)]
    async fn the_default_applies_unless_a_task_hub_overrides_it() {
        let decided = Decided::new();
        let (hubs, orders) = (
            testing::follow(&decided, Creation::Explicit),
            name("orders"),
        );
        let id = hubs.create(&orders).await.expect("created");
        let (policy, confirmed) = start(&decided, ready(decided.newest().await.ok()), Hold);
        confirmed.await.expect("confirmed");
        let fail = HubSetting::OnCodeMismatch(Some(Fail));
        assert!(holds(&policy, id).await);
        hubs.set(&orders, fail).await.expect("set");
        assert!(!holds(&policy, id).await);
        assert!(holds(&policy, HubId(99)).await, "a future task hub");
        let emptied = hubs.recreate(&orders).await.expect("recreated");
        assert!(!holds(&policy, emptied).await);
        hubs.set(&orders, HubSetting::OnCodeMismatch(None))
            .await
            .expect("set");
        assert!(holds(&policy, emptied).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_with_an_outdated_catalog_holds_everything_until_it_has_caught_up() {
        let decided = Decided::new();
        let (orders, other) = (HubId(1), HubId(2));
        let create = Command::CreateHub(name("orders"));
        decided.decide(create).await.expect("decided");
        let missed = Command::SetHub(name("orders"), HubSetting::OnCodeMismatch(Some(Hold)));
        let mut newest = decided.newest().await.expect("read");
        Arc::make_mut(&mut newest).apply(missed.clone());
        let (policy, mut confirmed) = start(&decided, ready(Some(newest)), Fail);
        assert!(policy.borrow().holds(orders), "before any task has run");
        assert!(holds(&policy, other).await && confirmed.try_recv().is_err());

        decided.decide(missed).await.expect("decided");
        assert!(holds(&policy, orders).await && !holds(&policy, other).await);
        assert_eq!(confirmed.try_recv(), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_majority_the_local_catalog_applies() {
        let decided = Decided::new();
        let (policy, confirmed) = start(&decided, ready(None), Fail);
        confirmed.await.expect("confirmed");
        assert!(!policy.borrow().holds_any());
    }
}
