//! Lists the work that streams may claim and have not, for the [`IdleCheck`](crate::IdleCheck).

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::Timestamp;

use crate::queue::Queued;
use crate::{Claimable, Class, Dispatcher, WorkKind};

/// Work is overdue after this time, which is counted in whole seconds of the clock.
const OVERDUE_AFTER: Duration = Duration::from_secs(2);

/// A class whose next item has waited for a stream for some seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverdueClass {
    pub(crate) kind: WorkKind,
    pub(crate) class: Class,
    /// The instance or entity of that item.
    pub(crate) instance: InstanceKey,
    pub(crate) waited: Duration,
}

/// Returns the overdue classes, in no particular order. Work that only a pause, a limit, a delay, a code mismatch or full memory holds back
/// is not among them. The cost depends on the number of classes, not on that of items.
pub fn overdue_classes(dispatcher: &Dispatcher, now: Timestamp) -> Vec<OverdueClass> {
    if Claimable(dispatcher).is_full_of_leases() {
        return Vec::new();
    }
    let queues = dispatcher.queue.all();
    let queued = queues
        .filter(|(hub, ..)| !dispatcher.flow_control.is_paused(*hub))
        .flat_map(|(.., it)| it.queue.classes().chain(it.given_back.classes()))
        .map(|(class, _, next)| (class, next));
    // A lane whose permit is not used stops being asked for, so permits need no check of their own.
    let gated = dispatcher
        .flow_control
        .gates()
        .flat_map(|(_, gate)| gate.lanes())
        .filter(|lane| !lane.is_asked_for)
        .filter_map(|lane| Some((&lane.key.class.1, lane.example?)));
    let overdue = |(class, next): (&Class, &Queued)| {
        let waited = Duration::from_secs(u64::try_from(now.seconds - next.since).ok()?);
        // Only the node of a stream knows whether it has a last delivery, beside which it takes no lost item.
        let may_be_rejected = class.suspicion.is_lost()
            && dispatcher
                .flow_control
                .limits_deliveries(next.item.key().hub);
        (waited >= OVERDUE_AFTER && !may_be_rejected && !class.is_held()).then(|| OverdueClass {
            kind: next.item.kind(),
            class: class.clone(),
            instance: next.item.key().clone(),
            waited,
        })
    };
    queued.chain(gated).filter_map(overdue).collect()
}
