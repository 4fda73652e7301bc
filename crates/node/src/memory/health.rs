//! Reports that waiting work is about to use up its memory, or has done so.

use longhaul_http_types::phrase;
use longhaul_partition::Partitions;
use longhaul_proto::admin::v1::{Finding, Severity};

use crate::findings::{FindingKind, finding};

const WARNING_PERCENT: usize = 80;

const ADVICE: &str = "start workers for the waiting work, or terminate or purge instances. If workers hold thousands \
                      of items, these take the memory, and from 90% on a worker holds at most 16 of a kind. Running \
                      instances also use it if their task queue has --instances or --tenant-instances. Otherwise \
                      give the node more memory, raise memory.waiting, or add nodes";

/// Returns the finding about the memory for the waiting work of a node, if there is one.
#[must_use]
pub fn waiting_finding(partitions: &Partitions) -> Option<Finding> {
    let waiting = &partitions.memory().waiting;
    judge(waiting.used(), waiting.bytes_max())
}

fn judge(used: usize, max: usize) -> Option<Finding> {
    let percent = used.saturating_mul(100) / max.max(1);
    let what = match percent {
        ..WARNING_PERCENT => return None,
        WARNING_PERCENT..100 => phrase!(
            "work items and timers use {percent}% of memory.waiting; at 100%, new instances and entities are rejected",
            percent
        ),
        100.. => phrase!(
            "work items and timers use {percent}% of memory.waiting, so new instances and entities are rejected",
            percent
        ),
    };
    // Never critical, because `cluster wait` would then stop the restarts that give the nodes more memory.
    Some(finding(
        Severity::Warning,
        FindingKind::WaitingMemory,
        what,
        ADVICE,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_comes_before_the_rejections() {
        for (used, expected) in [
            (799, None),
            (800, Some(false)),
            (999, Some(false)),
            (1_000, Some(true)),
        ] {
            let rejects = judge(used, 1_000).map(|it| it.what.contains("so new instances"));
            assert_eq!(rejects, expected, "{used}");
        }
    }
}
