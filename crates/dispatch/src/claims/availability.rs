//! Tracks whether one node has work for the streams of one profile.
//!
//! ```text
//!     ┌───────────────── claim: nothing more ──────────────┐
//!     ▼                                                    │
//!   Empty ── notice ──► Hinted ── claim: there is more ──► Available
//!                       one stream claims, others wait     any stream claims
//! ```
//!
//! After a notice, only one stream claims at first, because there may be a single item. If that stream is rejected, because
//! it has given the item back, is stalled or has too many suspects, another stream claims next. The next notice ends all rejections.

use std::collections::BTreeSet;
use std::time::Duration;

use longhaul_limiter::Priority;
use tokio::time::Instant;

use super::messages::{ByKind, PollSeq, Polled};
use crate::queue::tiers::Quota;
use crate::{Urgency, Wait, WorkKind};

/// The state of one kind of work on the node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Supply {
    /// There may be work, because the node has sent a notice or was never asked.
    #[default]
    Hinted,
    /// There is no work. The node sends a notice when that changes.
    Empty,
    /// There may be more items than the last claim has taken.
    Available,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Availability {
    /// Whether the node knows the profile.
    registered: bool,
    /// Whether one stream has claimed first, and the others wait for the response.
    probing: bool,
    kinds: ByKind<(PollSeq, Supply)>,
    /// Streams that may not take the items that are left.
    rejected_by: ByKind<BTreeSet<u64>>,
    waits: ByKind<Wait>,
    priorities: ByKind<Priority>,
    /// Whether work that passes has become ready since the last claim began.
    passes: ByKind<bool>,
    /// Counts the claims that have begun because of such work, so that it cannot keep the streams from other nodes.
    quotas: ByKind<Quota>,
}

impl Availability {
    /// Returns whether the next claim must contain the profile.
    pub(super) fn is_unregistered(&self) -> bool {
        !self.registered
    }

    /// Returns whether the node has no work of the kinds that are wanted.
    pub(super) fn is_idle(&self, wanted: ByKind<bool>) -> bool {
        let mut kinds = self.kinds.iter().zip(wanted);
        kinds.all(|((_, supply), is_wanted)| !is_wanted || *supply == Supply::Empty)
    }

    /// Returns whether a stream may claim items of a kind now.
    pub(super) fn offers(&self, kind: WorkKind) -> bool {
        match self.kinds[kind as usize].1 {
            Supply::Empty => false,
            Supply::Hinted => !self.probing,
            Supply::Available => true,
        }
    }

    /// Returns for how many streams there may be work of a kind. It is two while there is more, so that the number of streams
    /// that claim doubles with each response.
    pub(super) fn streams_wanted(&self, kind: WorkKind) -> usize {
        match self.kinds[kind as usize].1 {
            Supply::Available => 2,
            Supply::Hinted | Supply::Empty => usize::from(self.offers(kind)),
        }
    }

    /// Estimates how urgent the node's next item of a kind is.
    pub(super) fn urgency(&self, kind: WorkKind, now: Instant) -> Urgency {
        let wait = if self.passes[kind as usize] {
            Duration::MAX
        } else {
            self.waits[kind as usize].at(now)
        };
        Urgency::new(self.priorities[kind as usize], wait)
    }

    /// Returns whether only other streams may take the items that are left of a kind.
    pub(super) fn is_rejected_by(&self, stream: u64, kind: WorkKind) -> bool {
        self.rejected_by[kind as usize].contains(&stream)
    }

    /// Records that a stream claims items of these kinds, all of which are offered. Returns whether other streams have
    /// to wait for the response.
    pub(super) fn begin(&mut self, slots: ByKind<u32>) -> bool {
        let hinted = slots.iter().zip(&self.kinds);
        let mut hinted =
            hinted.filter(|(slots, (_, supply))| **slots > 0 && *supply == Supply::Hinted);
        let probes = self.is_unregistered() || hinted.next().is_some();
        self.probing |= probes;
        for kind in (0..slots.len()).filter(|it| slots[*it] > 0) {
            let passes = std::mem::take(&mut self.passes[kind]);
            self.quotas[kind].count([passes.into(), (!passes).into(), 0], false);
        }
        probes
    }

    /// Records the response to a claim. `probes` is the result of [`Availability::begin`].
    pub(super) fn end(&mut self, stream: u64, probes: bool, found: ByKind<Option<Polled>>) {
        self.registered = true;
        self.probing &= !probes;
        let kinds = self.kinds.iter_mut().zip(&mut self.rejected_by);
        let urgencies = self.waits.iter_mut().zip(&mut self.priorities);
        for (((kind, rejected_by), (wait, priority)), found) in kinds.zip(urgencies).zip(found) {
            let Some(found) = found else { continue };
            *wait = Wait::seen(found.waited);
            let supply = match found {
                Polled { more: true, .. } => Supply::Available,
                Polled { rejected: true, .. } => Supply::Hinted,
                _ => Supply::Empty,
            };
            // An outdated rejection must not exclude the stream, because the next notice may be a second away.
            if !update(kind, found.poll, supply) {
                continue;
            }
            *priority = found.priority;
            if supply == Supply::Hinted {
                rejected_by.insert(stream);
            } else {
                rejected_by.clear();
            }
        }
    }

    /// Records a failed claim. No stream claims until [`Availability::end_pause`] is called, and then one claims first.
    pub(super) fn pause(&mut self) {
        self.probing = true;
        for (_, supply) in &mut self.kinds {
            if *supply == Supply::Available {
                *supply = Supply::Hinted;
            }
        }
    }

    pub(super) fn end_pause(&mut self) {
        self.probing = false;
    }

    /// Lets a stream claim again that was rejected.
    pub(super) fn end_rejection(&mut self, stream: u64) {
        for rejected_by in &mut self.rejected_by {
            rejected_by.remove(&stream);
        }
    }

    /// Records that work has become ready that goes before other work of its priority.
    pub(super) fn note_passing(&mut self, kind: WorkKind) {
        self.passes[kind as usize] = self.quotas[kind as usize].for_passing() > 0;
    }

    /// Records a notice that there is work.
    pub(super) fn on_notice(&mut self, kind: WorkKind, poll: PollSeq, priority: Priority) {
        if self.kinds[kind as usize].1 == Supply::Empty {
            self.waits[kind as usize] = Wait::default();
        }
        if update(&mut self.kinds[kind as usize], poll, Supply::Hinted) {
            self.priorities[kind as usize] = priority;
            self.rejected_by[kind as usize].clear();
        }
    }
}

/// Updates the state, unless a later one is known, because responses and notices may be processed in another order than
/// the node has sent them. Returns whether it was updated.
fn update(known: &mut (PollSeq, Supply), poll: PollSeq, supply: Supply) -> bool {
    let is_news = poll >= known.0;
    if is_news {
        *known = (poll, supply);
    }
    is_news
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: WorkKind = WorkKind::Activity;
    const OTHER: WorkKind = WorkKind::Orchestration;
    const ONE: ByKind<u32> = [0, 1, 0];
    const STREAM: u64 = 1;

    fn polled(poll: u64, more: bool) -> Option<Polled> {
        Some(Polled {
            poll: PollSeq(poll),
            more,
            unsent: 0,
            rejected: false,
            has_left_fan_out: false,
            waited: Duration::ZERO,
            priority: Priority::DEFAULT,
        })
    }

    fn found(poll: u64, more: bool) -> ByKind<Option<Polled>> {
        [None, polled(poll, more), None]
    }

    #[test]
    fn one_stream_registers_the_profile() {
        let mut availability = Availability::default();
        assert!(
            availability.offers(KIND)
                && availability.offers(OTHER)
                && !availability.is_idle([true; 3])
        );
        assert!(availability.begin(ONE));
        assert!(
            availability.is_unregistered()
                && !availability.offers(KIND)
                && !availability.offers(OTHER)
        );
        availability.end(STREAM, true, found(1, true));
        assert!(
            !availability.is_unregistered()
                && availability.offers(KIND)
                && availability.offers(OTHER)
        );
    }

    #[test]
    fn all_streams_claim_while_there_is_more() {
        let mut availability = Availability::default();
        availability.begin(ONE);
        availability.end(STREAM, true, found(1, true));
        for _ in 0..3 {
            assert!(availability.offers(KIND));
            assert!(!availability.begin(ONE));
        }
        // One stream also claims another kind first. The others may still claim this one.
        assert!(availability.begin([1, 1, 0]));
        assert!(availability.offers(KIND) && !availability.offers(OTHER));
    }

    #[test]
    fn after_an_empty_response_streams_wait_for_a_notice() {
        let mut availability = Availability::default();
        availability.begin([1; 3]);
        availability.end(STREAM, true, [polled(7, false); 3]);
        assert!(availability.is_idle([true; 3]) && !availability.offers(KIND));
        availability.on_notice(KIND, PollSeq(8), Priority::DEFAULT);
        assert!(
            availability.offers(KIND)
                && !availability.offers(OTHER)
                && !availability.is_idle([true; 3])
        );
        assert!(availability.begin(ONE));
        assert!(!availability.offers(KIND));
    }

    #[test]
    fn a_kind_that_no_stream_claims_does_not_keep_them_polling() {
        let mut availability = Availability::default();
        availability.begin(ONE);
        availability.end(STREAM, true, found(1, false));
        assert!(availability.is_idle([false, true, false]) && !availability.is_idle([true; 3]));
    }

    #[test]
    fn the_latest_state_counts_whatever_the_order_of_arrival() {
        let mut availability = Availability::default();
        availability.begin(ONE);
        availability.on_notice(KIND, PollSeq(2), Priority::DEFAULT);
        availability.end(STREAM, true, found(1, false));
        assert!(availability.offers(KIND), "the notice came after the claim");

        availability.begin(ONE);
        availability.end(STREAM, true, found(4, false));
        availability.on_notice(KIND, PollSeq(3), Priority::DEFAULT);
        assert!(
            !availability.offers(KIND),
            "the claim came after the notice"
        );

        availability.end(STREAM, false, found(9, true));
        availability.end(STREAM, false, found(8, false));
        assert!(availability.offers(KIND), "the later of two claims counts");
    }

    #[test]
    fn after_a_failure_and_a_pause_one_stream_claims_first() {
        let mut availability = Availability::default();
        availability.begin(ONE);
        availability.end(STREAM, true, found(1, true));
        availability.begin(ONE);
        availability.pause();
        assert!(!availability.offers(KIND));
        availability.end_pause();
        assert!(availability.offers(KIND));
        assert!(availability.begin(ONE));
        assert!(!availability.offers(KIND));
    }

    #[test]
    fn items_that_one_stream_has_given_back_are_claimed_by_others() {
        let rejected = |poll| {
            let found = polled(poll, false).expect("something");
            let rejected = true;
            [None, Some(Polled { rejected, ..found }), None]
        };
        let mut availability = Availability::default();
        availability.begin(ONE);
        availability.end(STREAM, true, rejected(1));
        assert!(availability.offers(KIND) && availability.is_rejected_by(STREAM, KIND));
        assert!(!availability.is_rejected_by(2, KIND));
        availability.begin(ONE);
        availability.end(2, true, rejected(2));
        assert!(availability.is_rejected_by(STREAM, KIND) && availability.is_rejected_by(2, KIND));
        availability.on_notice(KIND, PollSeq(3), Priority::DEFAULT);
        assert!(
            !availability.is_rejected_by(STREAM, KIND) && !availability.is_rejected_by(2, KIND)
        );

        availability.begin(ONE);
        availability.on_notice(KIND, PollSeq(5), Priority::DEFAULT);
        availability.end(STREAM, true, rejected(4));
        assert!(
            availability.offers(KIND) && !availability.is_rejected_by(STREAM, KIND),
            "the notice came after the claim"
        );
    }
}
