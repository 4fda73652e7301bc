//! The work that a partition offers to streams, as they see it before they claim.

use std::collections::BTreeSet;

use longhaul_engine::InstanceKey;
use longhaul_limiter::Priority;
use longhaul_types::HubId;

use crate::eligibility::Work;
use crate::report::memory;
use crate::{Class, Dispatcher, HubGate, StreamState, WorkKind};

/// Number of leases that a partition gets even if memory is full, so that the node can drain.
const PARTITION_LEASES_MIN: usize = 512;

/// A view of the ordinary queues and the gates of a dispatcher.
#[derive(Clone, Copy, Debug)]
pub struct Claimable<'a>(pub &'a Dispatcher);

impl<'a> Claimable<'a> {
    /// Returns the classes of a hub and kind for which streams should ask, each with a number of items.
    fn offered(self, hub: HubId, kind: WorkKind) -> impl Iterator<Item = (&'a Class, usize)> {
        let Dispatcher {
            queue,
            flow_control,
            ..
        } = self.0;
        let waiting = queue
            .get(hub, kind)
            .filter(|_| !flow_control.is_paused(hub))
            .into_iter();
        let classes = waiting.flat_map(|it| it.given_back.classes().chain(it.queue.classes()));
        classes
            .map(|(class, items, _)| (class, items))
            .chain(flow_control.offered(hub, kind))
    }

    /// Returns the classes of all items that streams may claim, each with the number of its items.
    pub fn classes(self) -> Vec<(HubId, WorkKind, Class, usize)> {
        let queued = self.0.queue.all().map(|(hub, kind, _)| (hub, kind));
        let gates = self.0.flow_control.gates();
        let gated = gates.flat_map(|(hub, _)| WorkKind::ALL.map(|kind| (hub, kind)));
        // Sorted, so that a simulation wakes the streams in the same order in every run.
        let all = BTreeSet::from_iter(queued.chain(gated));
        let classes = all.into_iter().flat_map(|(hub, kind)| {
            self.offered(hub, kind)
                .map(move |(class, items)| (hub, kind, class.clone(), items))
        });
        classes.collect()
    }

    /// Returns the first priority of the items that a stream accepts.
    pub(crate) fn first_priority(self, kind: WorkKind, stream: &StreamState) -> Option<Priority> {
        let classes = self.offered(stream.spec.hub, kind).map(|(class, _)| class);
        classes
            .filter(|class| stream.admits(kind, class))
            .map(|class| class.priority)
            .min()
    }

    /// Returns whether a stream may take an item whose permit passes.
    pub(crate) fn has_passing(self, kind: WorkKind, stream: &StreamState) -> bool {
        let mut lanes = self
            .0
            .flow_control
            .gate(stream.spec.hub)
            .into_iter()
            .flat_map(HubGate::passing);
        lanes.any(|(lane, _)| lane.class.0 == kind && stream.can_take(kind, &lane.class.1))
    }

    /// Returns whether an item of this hub and kind is queued whose class `admit` accepts.
    pub(crate) fn has_queued(
        self,
        hub: HubId,
        kind: WorkKind,
        admit: impl Fn(&Class) -> bool,
    ) -> bool {
        self.offered(hub, kind)
            .any(|(class, _)| !class.is_given_back() && admit(class))
    }

    /// Returns whether there are items that suit a stream's profile, but that only other streams may claim.
    pub(crate) fn has_rejected(self, kind: WorkKind, stream: &StreamState) -> bool {
        self.offered(stream.spec.hub, kind).any(|(class, _)| {
            let work = Work::for_any_fit(kind, class);
            // The stream may have used up its trials of held items.
            class.is_held()
                || work
                    .rejection(stream, || self.is_full_of_leases())
                    .is_some()
        })
    }

    /// Returns the class under which an instance has work with the name and version of `like`, in the ordinary queue or at the gate.
    pub(crate) fn class_of(
        self,
        key: &InstanceKey,
        kind: WorkKind,
        like: &Class,
    ) -> Option<&'a Class> {
        let queue = self.0.queue.get(key.hub, kind).into_iter();
        let gate = self.0.flow_control.gate(key.hub).into_iter();
        let items = gate.flat_map(|it| it.items((key.clone(), 0)..=(key.clone(), u64::MAX)));
        let lanes = items.filter_map(|(_, lane)| lane.filter(|it| it.class.0 == kind));
        let queued = queue.flat_map(|it| it.queue.classes_of(key));
        let mut classes = queued.chain(lanes.map(|it| &it.class.1));
        classes.find(|it| (&it.name, &it.version) == (&like.name, &like.version))
    }

    /// Returns whether the node's memory is full, and leases take most of this partition's.
    pub(crate) fn is_full_of_leases(self) -> bool {
        // Without the lost leases, which would hold back the workers that have to take them again.
        self.0.is_memory_full
            && self.0.leases.connected() >= PARTITION_LEASES_MIN
            && 2 * memory::lease_bytes(self.0) >= memory::total_bytes(self.0)
    }
}
