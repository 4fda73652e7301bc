//! Fingerprints of activities and batches. They are part of the completion token, so that a leader can tell which work an
//! earlier leader has leased: see [`LeaseId`](crate::LeaseId).
//!
//! ```text
//!                an activity                              a batch
//!   bits 63..32  a hash of the execution and the number   a hash of the batch's number and request ids
//!   bits 31..0   its number in the instance               the number of its operations
//! ```
//!
//! A worker without tokens gets a [task alias](task_alias) for the same purpose.

use longhaul_engine::batch::BatchContext;
use longhaul_types::ExecutionId;
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_64_with_seed};

const NUMBER_MASK: u64 = u32::MAX as u64;

/// How many of the lowest bits of a task alias are those of the activity's number.
const ALIAS_NUMBER_BITS: u32 = 10;

/// Returns the fingerprint of an activity.
pub(crate) fn of_activity(execution: &ExecutionId, seq: u64) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(execution.as_str().as_bytes());
    hash.update(&seq.to_be_bytes());
    with_number(&hash, seq)
}

/// Returns the fingerprint of a batch.
pub(crate) fn of_batch(batch: &BatchContext) -> u64 {
    let requests = batch.operations.iter();
    let hash = requests.fold(xxh3_64(&batch.batch.to_be_bytes()), |hash, (id, _)| {
        xxh3_64_with_seed(id.as_bytes(), hash)
    });
    (hash & !NUMBER_MASK) | (batch.operations.len() as u64 & NUMBER_MASK)
}

/// Returns the activity's number, or the number of the batch's operations, from a fingerprint.
pub(crate) fn number(fingerprint: u64) -> u64 {
    fingerprint & NUMBER_MASK
}

/// Returns the task id that names an activity in all its deliveries, for a worker that echoes task ids but no tokens. It is negative,
/// so no action has it. The activities of an execution count up from its hash, so no two of them share an alias.
pub(crate) fn task_alias(execution: &ExecutionId, seq: u64) -> i32 {
    let start = xxh3_64(execution.as_str().as_bytes()) << ALIAS_NUMBER_BITS;
    let rest = start.wrapping_add(seq) & u64::from(i32::MAX.unsigned_abs());
    i32::MIN + i32::try_from(rest).expect("has 31 bits")
}

/// Returns the part of an activity's alias that follows from its fingerprint: the lowest bits of its number.
pub(crate) fn alias_part(fingerprint: u64) -> u32 {
    fingerprint as u32 % (1 << ALIAS_NUMBER_BITS)
}

/// Returns that part of a task id; `None` if it is no alias.
pub(crate) fn part_of_alias(task_id: i32) -> Option<u32> {
    (task_id < 0).then(|| task_id.cast_unsigned() % (1 << ALIAS_NUMBER_BITS))
}

fn with_number(hash: &Xxh3, number: u64) -> u64 {
    (hash.digest() & !NUMBER_MASK) | (number & NUMBER_MASK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_activity_is_told_from_others_of_its_instance_and_of_other_executions() {
        let of = |execution: &str, seq| of_activity(&ExecutionId::new(execution), seq);
        let fingerprint = of("a", 7);
        assert_eq!(number(fingerprint), 7);
        assert_eq!(fingerprint, of("a", 7));
        for other in [of("a", 8), of("b", 7), of("a", 7 + (1 << 32))] {
            assert_ne!(fingerprint, other);
        }
    }

    #[test]
    fn no_two_activities_of_an_execution_share_an_alias() {
        let execution = ExecutionId::new("a");
        let mut aliases = foldhash::HashSet::default();
        for seq in 0..200_000 {
            let alias = task_alias(&execution, seq);
            assert!(aliases.insert(alias), "{seq}");
            let part = alias_part(of_activity(&execution, seq));
            assert_eq!(part_of_alias(alias), Some(part), "{seq}");
        }
    }
}
