//! Lets callers wait until there is work for workers, whether or not any worker is connected.

use std::sync::Arc;

use longhaul_types::HubId;
use tokio::sync::Notify;

use super::WorkerStreams;
use crate::{Class, WorkKind, WorkSelector};

/// The work for which one caller waits.
#[derive(Debug)]
pub(super) struct AwaitedWork {
    work: WorkSelector,
    arrived: Notify,
}

impl AwaitedWork {
    pub(super) fn notify_of(&self, kind: WorkKind, class: &Class) {
        if self
            .work
            .selects(kind, &class.name, class.version.as_deref())
        {
            self.arrived.notify_one();
        }
    }
}

/// Ends the wait when it is dropped.
struct Waiting<'a> {
    worker_streams: &'a WorkerStreams,
    hub: HubId,
    awaited: Arc<AwaitedWork>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.worker_streams.remove(self.hub, |of_hub| {
            let others = |it: &Arc<AwaitedWork>| !Arc::ptr_eq(it, &self.awaited);
            of_hub.awaited.retain(others);
        });
    }
}

impl WorkerStreams {
    /// Waits until work is queued in a partition that this node leads. Returns at once if some is queued already. The
    /// work may have been taken when this returns.
    pub async fn arrival(&self, hub: HubId, work: WorkSelector) {
        let waiting = self.register(hub, work);
        // Checked after the registration, so that no work is missed that becomes ready meanwhile.
        let AwaitedWork { work, arrived } = &*waiting.awaited;
        let is_queued = |kind| {
            let selected =
                |class: &Class| work.selects(kind, &class.name, class.version.as_deref());
            self.partitions()
                .iter()
                .any(|it| it.has_queued(hub, kind, selected))
        };
        if !WorkKind::ALL.into_iter().any(is_queued) {
            arrived.notified().await;
        }
    }

    fn register(&self, hub: HubId, work: WorkSelector) -> Waiting<'_> {
        let awaited = Arc::new(AwaitedWork {
            work,
            arrived: Notify::new(),
        });
        let mut by_hub = self.0.by_hub.write();
        let of_hub = by_hub.entry(hub).or_default();
        of_hub.awaited.push(awaited.clone());
        Waiting {
            worker_streams: self,
            hub,
            awaited,
        }
    }
}
