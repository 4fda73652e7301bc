//! A digest of the outcome of a log entry, which must be the same on every replica.
//!
//! It is cheap to compute, because it covers only the replies and effects of the commands, and the counters of the
//! records that they concern. If replicas differ only in the content of a record, that is detected when something that
//! depends on the content differs.

use longhaul_dispatch::CommandTarget;
use longhaul_engine::rewind::Obstacle;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Effect, EventObstacle, Outcome, Reply, TableFault, Tables};
use longhaul_types::Timestamp;

/// Must be increased when the same entries get another digest than before.
pub(super) const SCHEME: u32 = 1;

/// The digest of the commands of an entry so far.
#[derive(Debug, Default)]
pub(super) struct ApplyDigest(u64);

impl ApplyDigest {
    /// Adds the outcome of a command.
    ///
    /// # Errors
    /// [`TableFault`] if a row cannot be read.
    pub(super) fn add(
        &mut self,
        target: &CommandTarget,
        outcome: &Outcome,
        tables: &mut dyn Tables,
    ) -> Result<(), TableFault> {
        self.mix(reply_numbers(&outcome.reply));
        for numbers in outcome.effects.iter().filter_map(effect_numbers) {
            self.mix(numbers);
        }
        match target {
            CommandTarget::Turn(key)
            | CommandTarget::IdleTurn(key)
            | CommandTarget::Activity { key, .. } => {
                if let Some(it) = tables.instance(key)? {
                    self.mix([it.turns, it.last_seq, it.status as u64]);
                }
            }
            CommandTarget::Batch(key) => {
                if let Some(it) = tables.entity(key)? {
                    self.mix([it.last_seq, it.batches, 0]);
                }
            }
            CommandTarget::Other => {}
        }
        Ok(())
    }

    /// Adds the partition's counters, and returns the digest.
    pub(super) fn finish(mut self, state: &PartitionState) -> u64 {
        self.mix([nanos(state.clock), 0, 0]);
        for (which, counters) in [(1, &state.sent), (2, &state.received)] {
            let weighted = counters
                .iter()
                .map(|(partition, number)| number.wrapping_mul(2 * u64::from(partition.0) + 1));
            self.mix([which, weighted.fold(0, u64::wrapping_add), 0]);
        }
        self.0
    }

    /// Adds numbers to the digest. Their order matters.
    fn mix(&mut self, numbers: [u64; 3]) {
        /// Odd, with bits all over.
        const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
        for number in numbers {
            self.0 = (self.0.rotate_left(29) ^ number).wrapping_mul(FACTOR);
        }
    }
}

fn reply_numbers(reply: &Reply) -> [u64; 3] {
    match reply {
        // Earlier releases have one reply for both.
        Reply::Done | Reply::Replaced => [1, 0, 0],
        Reply::NotFound => [2, 0, 0],
        Reply::AlreadyExists(status) => [3, *status as u64, 0],
        Reply::ContradictoryReuse => [4, 0, 0],
        Reply::Stale => [5, 0, 0],
        Reply::NotEnded(status) => [6, *status as u64, 0],
        Reply::NotFailed(status) => [7, *status as u64, 0],
        Reply::Rejected => [8, 0, 0],
        Reply::Purged { count, live } => [9, u64::from(*count), u64::from(*live)],
        Reply::Received { through } => [10, *through, 0],
        Reply::Moved => [11, 0, 0],
        Reply::NotRaised(obstacle) => match *obstacle {
            EventObstacle::Ended(status) => [20, 1, status as u64],
            EventObstacle::OtherExecution => [20, 2, 0],
            EventObstacle::Full => [20, 3, 0],
        },
        Reply::NotRewound(obstacle) => match *obstacle {
            Obstacle::NotFailed(status) => [12, 1, status as u64],
            Obstacle::Open(status) => [12, 2, status as u64],
            Obstacle::NeedsStep => [12, 3, 0],
            Obstacle::NeverRan => [12, 4, 0],
            Obstacle::NoSuchStep => [12, 5, 0],
            Obstacle::NoSuchCall { calls } => [12, 6, calls.into()],
            Obstacle::ExecutionChanged => [12, 7, 0],
        },
    }
}

fn effect_numbers(effect: &Effect) -> Option<[u64; 3]> {
    Some(match effect {
        // Replicas of earlier releases do not have them.
        Effect::TerminationArmed { .. } | Effect::OperationsFailed { .. } => return None,
        Effect::TurnReady { .. } => [101, 0, 0],
        Effect::ActivityReady { seq, .. } => [102, *seq, 0],
        Effect::TimerArmed { seq, fire_at, .. } => [103, *seq, nanos(*fire_at)],
        Effect::StartArmed { at, .. } => [104, nanos(*at), 0],
        Effect::TurnVoided { .. } => [105, 0, 0],
        Effect::ActivitiesVoided { .. } => [106, 0, 0],
        Effect::StatusChanged { .. } => [107, 0, 0],
        Effect::BatchReady { .. } => [108, 0, 0],
        Effect::BatchVoided { .. } => [109, 0, 0],
        Effect::OperationArmed { seq, due, .. } => [110, *seq, nanos(*due)],
        Effect::ExpiryArmed { at, .. } => [111, nanos(*at), 0],
        Effect::CancellationChanged { .. } => [113, 0, 0],
        Effect::OutboxGrew { target } => [112, u64::from(target.0), 0],
    })
}

fn nanos(at: Timestamp) -> u64 {
    at.seconds.cast_unsigned().wrapping_mul(1_000_000_000) ^ u64::from(at.nanos)
}

#[cfg(test)]
mod tests {
    use longhaul_engine::Status;
    use longhaul_engine::mem::MemTables;
    use longhaul_types::{PartitionCount, PartitionId};

    use super::*;

    fn state() -> PartitionState {
        PartitionState::new(PartitionId(1), PartitionCount::new(4).expect("valid"))
    }

    fn number(replies: &[Reply], state: &PartitionState) -> u64 {
        let mut tables = MemTables::new(state.clone());
        let mut digest = ApplyDigest::default();
        for reply in replies {
            let outcome = Outcome {
                reply: reply.clone(),
                effects: vec![],
            };
            digest
                .add(&CommandTarget::Other, &outcome, &mut tables)
                .expect("in memory");
        }
        digest.finish(state)
    }

    #[test]
    fn replies_their_order_and_the_counters_all_count() {
        let plain = number(&[Reply::Done, Reply::Stale], &state());
        assert_eq!(plain, number(&[Reply::Done, Reply::Stale], &state()));
        let mut received = state();
        received.received.insert(PartitionId(2), 7);
        let mut sent = state();
        sent.sent.insert(PartitionId(2), 7);
        let others = [
            number(&[Reply::Stale, Reply::Done], &state()),
            number(&[Reply::Done], &state()),
            number(&[Reply::Done, Reply::NotFound], &state()),
            number(&[Reply::Done, Reply::NotEnded(Status::Running)], &state()),
            number(&[Reply::Done, Reply::NotEnded(Status::Pending)], &state()),
            number(&[Reply::Done, Reply::Stale], &received),
            number(&[Reply::Done, Reply::Stale], &sent),
        ];
        let different: std::collections::BTreeSet<u64> = others.into_iter().collect();
        assert_eq!(different.len(), others.len(), "{others:x?}");
        assert!(!different.contains(&plain));
    }
}
