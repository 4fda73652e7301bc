//! Purges ended instances that have reached their age, in regular passes over all task hubs.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use longhaul_engine::InstanceView;
use longhaul_partition::{IsSelected, Keeper};
use longhaul_routing::Router;
use longhaul_types::{HubId, RetentionPolicy};
use tokio::sync::{OnceCell, watch};

use super::HubRegistry;
use crate::storage_health::StorageHealth;

/// Pause between two passes. Short, so that instances with an age of zero are purged soon. A pass that finds nothing is
/// cheap: it reads at most one index entry per final status and partition, and asks no other node.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Purges the expired instances of a task hub in the partitions that this node leads. Returns how many were deleted.
pub(crate) async fn purge(
    (hubs, router): (&HubRegistry, &Router),
    hub: HubId,
    policy: &RetentionPolicy,
) -> Result<u64, String> {
    let keeper = ConfirmingKeeper {
        hubs,
        router,
        policy,
        is_confirmed: OnceCell::new(),
    };
    let purged = router.partitions().purge_aged(hub, policy, &keeper).await;
    match keeper.is_confirmed.get() {
        Some(false) => Err("the meta group has not confirmed the retention settings".to_owned()),
        _ => purged.map_err(|error| error.to_string()),
    }
}

/// Spares all instances unless the policy is current. It asks the meta group only once an instance has expired.
struct ConfirmingKeeper<'a> {
    hubs: &'a HubRegistry,
    router: &'a Router,
    policy: &'a RetentionPolicy,
    is_confirmed: OnceCell<bool>,
}

impl Keeper for ConfirmingKeeper<'_> {
    fn needed<'a>(
        &'a self,
        views: &'a [InstanceView],
        is_selected: IsSelected<'a>,
    ) -> BoxFuture<'a, Vec<bool>> {
        let confirm = move || async move {
            self.hubs.confirm_retention().await && *self.hubs.retention().borrow() == *self.policy
        };
        Box::pin(async move {
            match *self.is_confirmed.get_or_init(confirm).await {
                true => self.router.needed(views, is_selected).await,
                false => vec![true; views.len()],
            }
        })
    }
}

/// Calls `purge` for every task hub in each pass, with the current policy. Never returns.
pub(crate) async fn run<P, E>(
    hubs: Arc<HubRegistry>,
    health: StorageHealth,
    purge: impl Fn(HubId, RetentionPolicy) -> P,
) where
    P: Future<Output = Result<u64, E>>,
    E: fmt::Display,
{
    let policies: watch::Receiver<RetentionPolicy> = hubs.retention();
    loop {
        tokio::time::sleep(PASS_INTERVAL).await;
        let mut done = true;
        for (hub, name) in hubs.list() {
            let policy = policies.borrow().clone();
            match purge(hub, policy).await {
                Ok(0) => {}
                Ok(count) => {
                    tracing::debug!(
                        hub = name.as_str(),
                        count,
                        "purged instances past their age"
                    );
                }
                Err(error) => {
                    done = false;
                    tracing::debug!(
                        hub = name.as_str(),
                        %error,
                        "could not purge instances past their age; retrying in the next pass"
                    );
                }
            }
        }
        if done {
            health.note_retention_pass();
        }
    }
}
