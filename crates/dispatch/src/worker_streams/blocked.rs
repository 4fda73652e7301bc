//! Reports which streams get none of an instance's waiting work from a leader on this node, for `why`.

use longhaul_engine::InstanceKey;
use longhaul_types::NodeId;

use super::WorkerStreams;
use crate::eligibility::Work;
use crate::{BlockedWork, Claimable, Class, Dispatcher, WorkKind};

impl WorkerStreams {
    /// Returns the streams of all nodes whose filters accept an instance's queued work, but that the leader rejects. `class` has the
    /// work's name, version and dialect. Reasons that only a stream's own node knows are left out, as are streams of other nodes
    /// that have never claimed work here.
    #[must_use]
    pub fn blocked(
        &self,
        dispatcher: &Dispatcher,
        key: &InstanceKey,
        (kind, class): (WorkKind, &Class),
        here: NodeId,
    ) -> Vec<BlockedWork> {
        let claimable = Claimable(dispatcher);
        let work = Work {
            kind,
            class: claimable.class_of(key, kind, class).unwrap_or(class),
            has_worker: &|class, needed| self.has_worker(key.hub, kind, class, needed),
        };
        let is_full_of_leases = claimable.is_full_of_leases();
        let mut streams = self.all_states();
        streams.retain(|it| it.spec.hub == key.hub);
        let blocked = streams.iter().filter_map(|stream| {
            Some(BlockedWork {
                kind,
                name: class.name.clone(),
                version: class.version.clone(),
                stream: stream.address(here),
                reason: work.rejection(stream, || is_full_of_leases)?,
            })
        });
        blocked.collect()
    }
}
