//! The task queues as a node knows them, and its way to their limiters.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use longhaul_limiter::{Account, HubQueues, Report, ReportResponse, SessionId};
use longhaul_types::{HashRange, HubId, InstanceId};
use longhaul_waiting::Definitions;
use tokio::sync::watch;

/// Calls the limiter of a task hub. A call returns `None` if it has failed.
pub trait LimiterTransport: Send + Sync + 'static {
    /// As [`crate::Partition::report_usage`].
    fn report(&self, hub: HubId, report: Report) -> BoxFuture<'static, Option<ReportResponse>>;

    /// As [`crate::Partition::await_permits`].
    fn await_permits(&self, hub: HubId, session: SessionId) -> BoxFuture<'static, Option<()>>;
}

/// The task queues as a node knows them. Clones share them.
#[derive(Clone, Default)]
pub struct TaskQueues {
    definitions: watch::Sender<Arc<Definitions>>,
    /// Whether they have been set.
    are_known: Arc<AtomicBool>,
    transport: Arc<OnceLock<Arc<dyn LimiterTransport>>>,
    /// The accounts that have to be searched for a deadlock.
    searches: watch::Sender<BTreeSet<(HubId, Account)>>,
}

/// Returns the hash whose partition runs the limiter of a task hub. All nodes must agree on it.
#[must_use]
pub fn limiter_hash(hub: HubId) -> HashRange {
    HashRange::of(hub, &InstanceId::trusted("limiter"))
}

impl TaskQueues {
    /// Replaces the definitions.
    pub fn define(&self, definitions: Definitions) {
        let revisions =
            |all: &Definitions| Vec::from_iter(all.iter().map(|(hub, it)| (*hub, it.revision())));
        self.definitions.send_if_modified(|known| {
            let has_changed = revisions(known) != revisions(&definitions);
            has_changed
                .then(|| *known = Arc::new(definitions))
                .is_some()
        });
        self.are_known.store(true, Ordering::Release);
    }

    /// Returns the definitions of all hubs; `None` before the first [`TaskQueues::define`].
    pub(crate) fn known(&self) -> Option<Arc<Definitions>> {
        self.are_known.load(Ordering::Acquire).then(|| self.all())
    }

    /// Returns a channel that tells of each change of the definitions.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Definitions>> {
        self.definitions.subscribe()
    }

    /// Returns the way to the limiters; `None` before [`TaskQueues::set_transport`].
    pub(crate) fn transport(&self) -> Option<&dyn LimiterTransport> {
        self.transport.get().map(Arc::as_ref)
    }

    /// Sets the way to the limiters. Only the first call has an effect. Until then, limited work waits.
    pub fn set_transport(&self, transport: Arc<dyn LimiterTransport>) {
        self.transport.get_or_init(|| transport);
    }

    /// Returns the definitions of all hubs.
    #[must_use]
    pub fn all(&self) -> Arc<Definitions> {
        self.definitions.borrow().clone()
    }

    /// Returns the definitions of a hub.
    #[must_use]
    pub fn of(&self, hub: HubId) -> Arc<HubQueues> {
        self.all().get(&hub).cloned().unwrap_or_default()
    }

    /// Waits until the definitions of a hub have this revision or a later one.
    pub async fn wait_for(&self, hub: HubId, revision: u64) {
        let has_it =
            |all: &Arc<Definitions>| all.get(&hub).map_or(0, |it| it.revision()) >= revision;
        // It fails only without the sender, which is part of `self`.
        drop(self.definitions.subscribe().wait_for(has_it).await);
    }

    /// Asks for searches. Several partitions that wait for the same account share one.
    pub(crate) fn ask_for_searches(&self, accounts: Vec<(HubId, Account)>) {
        if !accounts.is_empty() {
            self.searches.send_modify(|wanted| wanted.extend(accounts));
        }
    }

    /// Waits until a leader of this node asks for a search, and returns its account. Accounts take turns, after the `last` one.
    pub async fn next_search(&self, last: Option<&(HubId, Account)>) -> (HubId, Account) {
        loop {
            // It fails only without the sender, which is part of `self`.
            drop(
                self.searches
                    .subscribe()
                    .wait_for(|it| !it.is_empty())
                    .await,
            );
            let mut next = None;
            self.searches.send_if_modified(|wanted| {
                let mut later = wanted
                    .range::<(HubId, Account), _>((last.map_or(Unbounded, Excluded), Unbounded));
                let first = later.next().or(wanted.first()).cloned();
                next = first.and_then(|it| wanted.take(&it));
                false
            });
            if let Some(next) = next {
                return next;
            }
        }
    }
}
