//! Runs the [searches for deadlocks](longhaul_dispatch::deadlocks) that the leaders of this node ask for, and lends slots.

use std::time::Duration;

use longhaul_dispatch::ItemStatus;
use longhaul_dispatch::deadlocks::{Awaits, Finding, Lookup, Scope, search};
use longhaul_engine::InstanceKey;
use longhaul_limiter::{Account, Need, Tenant};
use longhaul_partition::{Awaited, Inspection};
use longhaul_types::{HubId, InstanceId};
use tokio::time::Instant;

use crate::router::Router;

/// The pause after a search that has lent nothing is this multiple of its duration, within the bounds.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// One task hub, as its leaders know it.
struct Hub<'a> {
    router: &'a Router,
    id: HubId,
}

impl Router {
    /// Searches for deadlocks on slots, one search at a time. Sleeps while no sub-orchestration waits for a slot. Never returns.
    pub async fn resolve_deadlocks(self) {
        let mut last = None;
        loop {
            let (hub, account) = self
                .partitions()
                .task_queues()
                .next_search(last.as_ref())
                .await;
            let began = Instant::now();
            let pause = match self.resolve(hub, &account).await {
                Finding::Borrowers(_) => Duration::ZERO,
                Finding::Nothing | Finding::Deadlock(_) => began.elapsed() * PAUSE_FACTOR,
            };
            last = Some((hub, account));
            tokio::time::sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    async fn resolve(&self, hub: HubId, account: &Account) -> Finding {
        let task_queues = self.partitions().task_queues();
        let (queues, lookup) = (
            task_queues.of(hub),
            Hub {
                router: self,
                id: hub,
            },
        );
        let finding = search(&lookup, &queues, account).await;
        if task_queues.of(hub).revision() != queues.revision() {
            return Finding::Nothing;
        }
        if let Finding::Borrowers(borrowers) = &finding {
            for id in borrowers {
                tracing::debug!(hub = hub.0, instance = %id, "a sub-orchestration begins in the place of an ancestor");
                if self
                    .lend_slot(InstanceKey::new(hub, id.clone()))
                    .await
                    .is_err()
                {
                    // The next search finds the rest again.
                    break;
                }
            }
        }
        for partition in self.partitions().all_hosted() {
            partition.note_search(hub, account, &finding);
        }
        finding
    }
}

impl Lookup for Hub<'_> {
    async fn holders(&self, scope: &Scope, limit: usize) -> Option<Vec<(InstanceId, Tenant)>> {
        let holders = self.router.holders((self.id, scope, Need::Start), limit);
        Some(holders.await?.instances)
    }

    async fn awaits(&self, id: &InstanceId) -> Awaits {
        let key = InstanceKey::new(self.id, id.clone());
        let inspection = self.router.client(&key).inspect(&key).await;
        inspection
            .ok()
            .flatten()
            .and_then(awaits)
            .unwrap_or(Awaits::Other)
    }
}

/// Returns `None` unless an instance waits only for a slot or for sub-orchestrations. Timers are ignored: SDKs leave them
/// behind after each wait with a timeout.
fn awaits(inspection: Inspection) -> Option<Awaits> {
    if let Some(ItemStatus { hold, .. }) = inspection.work {
        let hold = hold.filter(|it| it.need == Need::Start)?;
        return Some(Awaits::Slot(hold.account));
    }
    let mut children = Vec::new();
    for awaited in inspection.awaited {
        match awaited {
            Awaited::Child { instance, .. } => children.push(instance),
            Awaited::Timer { .. } => {}
            Awaited::Activity { .. } | Awaited::Locks { .. } => return None,
        }
    }
    let has_ended = inspection.record.status?.is_terminal();
    (!has_ended && !children.is_empty()).then_some(Awaits::Children(children))
}
