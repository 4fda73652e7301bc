//! Separates a work item that ends its worker from those that were merely running beside it.
//!
//! All items of a lost stream are lost together. The more often that happens to an item, the fewer other such items a stream
//! gets at the same time. So the sound ones soon run without the guilty one, and only that is parked. Items that were never
//! lost are not affected. Neither are those beside which a worker has lived for a while: a rolling deployment also loses long
//! activities several times in a row.
//!
//! A task queue may fail an activity before that separation is complete. So the last delivery of a lost activity runs beside no
//! other activity that was lost.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::WorkKind;

/// For how long a stream of another node gets no lost activities after its node has returned one.
const PAUSE: Duration = Duration::from_millis(400);

/// Time after such a pause by which the node has been told of the activities again, and has returned the next one.
const RETURNS_WITHIN: Duration = Duration::from_secs(3);

/// How often in a row an item was lost with its stream, as far as it makes a difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Suspicion {
    losses: u8,
    /// Whether it is an activity that was lost, and that fails if this delivery does.
    is_last: bool,
    /// Whether its present worker has outlived its [probation](Suspicion::probation).
    is_cleared: bool,
    /// How many of the last losses came soon after the delivery, up to [`Suspicion::UNRECEIVED_LOSSES`].
    quick_losses: u8,
}

impl Suspicion {
    /// Sum of the weights of one kind of item that a stream may have.
    const CAPACITY: u32 = 16;
    /// Weights by the number of losses: one loss is usual, then 16 items may run together, then 4, then each runs alone.
    const WEIGHTS: [u32; 5] = [0, 0, 1, 4, Self::CAPACITY];
    /// Probations in seconds, by the number of losses. They grow, so that an item that kills its worker slowly is separated, too.
    const PROBATIONS: [u64; 5] = [0, 0, 3, 15, 60];
    /// A worker that rejects a message for its size closes the stream at once, but the lease may last for a grace period.
    const QUICK_LOSS: Duration = Duration::from_secs(60);
    /// Number of quick losses in a row from which an item may never have reached a worker.
    const UNRECEIVED_LOSSES: u8 = 2;

    /// Returns as much of it as the node of a stream needs: 0 if the item was not lost, 2 for a last delivery, and otherwise 1.
    #[must_use]
    pub fn number(self) -> u32 {
        u32::from(self.is_lost()) + u32::from(self.is_last)
    }

    /// Returns the suspicion with this [number](Suspicion::number).
    #[must_use]
    pub fn of_number(number: u32) -> Self {
        Self {
            losses: (number > 0).into(),
            is_last: number > 1,
            ..Self::default()
        }
    }

    /// Returns the suspicion after the loss of a lease that has lasted this long.
    pub(crate) fn raised(self, lasted: Duration) -> Self {
        let quick_losses = if lasted < Self::QUICK_LOSS {
            self.quick_losses + 1
        } else {
            0
        };
        Self {
            losses: (self.losses + 1).min(Self::WEIGHTS.len() as u8 - 1),
            is_cleared: false,
            quick_losses: quick_losses.min(Self::UNRECEIVED_LOSSES),
            ..self
        }
    }

    /// Returns the suspicion without its weight, if it has one and its lease has outlasted the probation.
    pub(crate) fn cleared_after(self, lasted: Duration) -> Option<Self> {
        (self.weight() > 0 && lasted >= self.probation()).then_some(Self {
            is_cleared: true,
            ..self
        })
    }

    /// Returns for how long a worker has to live beside the item before it gets further suspects.
    fn probation(self) -> Duration {
        Duration::from_secs(Self::PROBATIONS[usize::from(self.losses)])
    }

    /// Returns whether the item was lost as it would be if workers could not receive it.
    pub(crate) fn may_be_unreceivable(self) -> bool {
        self.quick_losses == Self::UNRECEIVED_LOSSES
    }

    /// Returns the suspicion with which such an item is delivered once more.
    pub(crate) fn with_one_more_attempt(self) -> Self {
        let quick_losses = self.quick_losses.min(Self::UNRECEIVED_LOSSES - 1);
        Self {
            quick_losses,
            ..self
        }
    }

    /// Returns the suspicion for a delivery that is the last one of an activity, or not.
    pub(crate) fn with_last(self, is_last: bool) -> Self {
        let is_last = is_last && self.is_lost();
        Self { is_last, ..self }
    }

    pub(crate) fn is_lost(self) -> bool {
        self.losses > 0
    }

    fn weight(self) -> u32 {
        if self.is_cleared {
            0
        } else {
            Self::WEIGHTS[usize::from(self.losses)]
        }
    }
}

/// The items of one stream that were lost before.
#[derive(Debug, Default)]
pub(crate) struct Suspects {
    /// Their weights, by kind.
    weights: [AtomicU32; 3],
    /// Their number.
    lost: AtomicU32,
    /// Number of last deliveries among them.
    last: AtomicU32,
    paused_until: Mutex<Option<Instant>>,
}

impl Suspects {
    /// Returns whether the stream may take an item beside them.
    pub(crate) fn admit(&self, kind: WorkKind, item: Suspicion) -> bool {
        if !item.is_lost() {
            return true;
        }
        let load = |count: &AtomicU32| count.load(Ordering::Relaxed);
        let fits = item.weight() == 0
            || load(&self.weights[kind as usize]) + item.weight() <= Suspicion::CAPACITY;
        let has_last = load(&self.last) > 0;
        let is_excluded = match kind {
            WorkKind::Activity if item.is_last => load(&self.lost) > 0 || self.is_paused(),
            WorkKind::Activity => has_last || self.is_paused(),
            // An activity may take hours, so only the strongest suspects wait for it.
            WorkKind::Orchestration | WorkKind::Entity => {
                has_last && item.weight() == Suspicion::CAPACITY
            }
        };
        fits && !is_excluded
    }

    pub(crate) fn add(&self, kind: WorkKind, item: Suspicion) {
        for (count, part) in self.parts(kind, item) {
            count.fetch_add(part, Ordering::Relaxed);
        }
    }

    /// Removes an item. Returns whether that may make room for others.
    pub(crate) fn remove(&self, kind: WorkKind, item: Suspicion) -> bool {
        for (count, part) in self.parts(kind, item) {
            count.fetch_sub(part, Ordering::Relaxed);
        }
        item.weight() > 0 || (item.is_lost() && self.lost.load(Ordering::Relaxed) == 0)
    }

    /// Returns the counts to which an item adds, each with its part.
    fn parts(&self, kind: WorkKind, item: Suspicion) -> impl Iterator<Item = (&AtomicU32, u32)> {
        let parts = [
            (&self.weights[kind as usize], item.weight()),
            (&self.lost, item.is_lost().into()),
            (&self.last, item.is_last.into()),
        ];
        parts.into_iter().filter(|(_, part)| *part > 0)
    }

    /// Admits no lost activity for a moment, because the stream may have suspects of other nodes.
    pub(crate) fn pause(&self) {
        *self.paused_until.lock() = Some(Instant::now() + PAUSE);
    }

    /// Returns whether the stream keeps returning lost activities, so that it is not idle for them.
    pub(crate) fn may_have_others(&self) -> bool {
        let until = *self.paused_until.lock();
        until.is_some_and(|it| Instant::now() < it + RETURNS_WITHIN)
    }

    fn is_paused(&self) -> bool {
        let until = *self.paused_until.lock();
        until.is_some_and(|it| Instant::now() < it)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVITY: WorkKind = WorkKind::Activity;
    const TURN: WorkKind = WorkKind::Orchestration;

    fn lost(times: u8) -> Suspicion {
        (0..times).fold(Suspicion::default(), |it, _| it.raised(Duration::ZERO))
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_has_returned_a_lost_activity_is_tried_again_before_it_counts_as_idle() {
        let suspects = Suspects::default();
        let state = || {
            (
                suspects.admit(ACTIVITY, lost(1)),
                suspects.may_have_others(),
            )
        };
        suspects.pause();
        assert!(suspects.admit(ACTIVITY, lost(0)));
        assert_eq!(state(), (false, true));
        tokio::time::advance(PAUSE).await;
        assert_eq!(state(), (true, true));
        tokio::time::advance(RETURNS_WITHIN).await;
        assert_eq!(state(), (true, false));
    }

    #[test]
    fn a_last_delivery_runs_beside_no_other_lost_activity() {
        let last = (ACTIVITY, lost(1).with_last(true));
        for (running, (kind, next), is_admitted) in [
            (last, last, false),
            (last, (ACTIVITY, lost(1)), false),
            (last, (ACTIVITY, lost(0)), true),
            (last, (ACTIVITY, lost(0).with_last(true)), true),
            (last, (TURN, lost(3)), true),
            (last, (TURN, lost(4)), false),
            ((ACTIVITY, lost(1)), last, false),
            ((TURN, lost(1)), last, false),
            ((ACTIVITY, lost(0)), last, true),
            ((ACTIVITY, lost(4)), (ACTIVITY, lost(1)), true),
            ((ACTIVITY, lost(4)), (ACTIVITY, lost(2)), false),
        ] {
            let suspects = Suspects::default();
            suspects.add(running.0, running.1);
            assert_eq!(
                suspects.admit(kind, next),
                is_admitted,
                "{next:?} beside {running:?}"
            );
            let makes_room = suspects.remove(running.0, running.1);
            assert!(suspects.admit(kind, next) && (makes_room || is_admitted));
        }
    }
}
