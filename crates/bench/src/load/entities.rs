//! The entities of a run, and the check that they have applied their operations exactly once.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_client::Client;
use serde::Serialize;
use tokio::time::sleep;

use crate::{
    orchestrators::{counter, counter_id},
    output::milliseconds,
};

/// The interval between readings of the entities at the end, and thus the precision of `behind_ms`.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
const LOOKS_IN_FLIGHT: usize = 16;

/// The counter entities of a run, and the numbers of requested and acknowledged operations.
#[derive(Debug)]
pub(super) struct Counters {
    ids: Vec<String>,
    asked: AtomicU64,
    acknowledged: AtomicU64,
}

/// The result of the check at the end of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Settled {
    /// The number of entities.
    count: usize,
    /// Operations that were requested during the whole run.
    asked: u64,
    /// Requested operations that the server has acknowledged.
    acknowledged: u64,
    /// Applied operations: the sum of the counters.
    applied: u64,
    /// Operations that were still queued at the end of the timeout.
    queued: u64,
    /// Time from the end of the load until all operations were applied, ms.
    behind_ms: f64,
    /// Whether no operation was lost, applied twice or left in a queue.
    right: bool,
}

/// One reading of all entities.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct States {
    applied: u64,
    queued: u64,
}

impl Counters {
    /// Creates `count` counters. `prefix` must be unique to the run.
    pub(super) fn new(prefix: &str, count: usize) -> Self {
        Self {
            ids: (0..count)
                .map(|nth| counter_id(&format!("{prefix}-{nth}")))
                .collect(),
            asked: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
        }
    }

    /// Returns the entity for the signal or orchestration number `nth`.
    pub(super) fn id_of(&self, nth: u64) -> &str {
        &self.ids[nth as usize % self.ids.len()]
    }

    /// Records that `operations` more were requested. From now on, the counters may include them.
    pub(super) fn asked(&self, operations: usize) {
        self.asked.fetch_add(operations as u64, Ordering::Relaxed);
    }

    /// Records that `operations` more were acknowledged. The counters must include them at the end.
    pub(super) fn acknowledged(&self, operations: usize) {
        self.acknowledged
            .fetch_add(operations as u64, Ordering::Relaxed);
    }

    /// Waits until all acknowledged operations are applied and none is queued, at most for `timeout`.
    pub(super) async fn settle(
        &self,
        client: &Client,
        timeout: Duration,
    ) -> anyhow::Result<Settled> {
        let begun = Instant::now();
        loop {
            let seen = self.read_states(client).await?;
            let settled = self.judge(seen, begun.elapsed());
            let is_behind = seen.applied < settled.acknowledged || seen.queued > 0;
            if !is_behind || begun.elapsed() > timeout {
                return Ok(settled);
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    fn judge(&self, seen: States, behind: Duration) -> Settled {
        let asked = self.asked.load(Ordering::Relaxed);
        let acknowledged = self.acknowledged.load(Ordering::Relaxed);
        Settled {
            count: self.ids.len(),
            asked,
            acknowledged,
            applied: seen.applied,
            queued: seen.queued,
            behind_ms: milliseconds(behind),
            right: (acknowledged..=asked).contains(&seen.applied) && seen.queued == 0,
        }
    }

    async fn read_states(&self, client: &Client) -> anyhow::Result<States> {
        let looks = stream::iter(&self.ids).map(|id| async move {
            let Some(entity) = client.get_entity(id).await? else {
                return Ok(States::default());
            };
            let state = entity.serialized_state.unwrap_or_default();
            let applied = counter::number(&state)
                .with_context(|| format!("{id} has the state `{state}`, which is not a number"))?;
            anyhow::Ok(States {
                applied,
                queued: u64::try_from(entity.backlog_queue_size).unwrap_or(0),
            })
        });
        looks
            .buffer_unordered(LOOKS_IN_FLIGHT)
            .try_fold(States::default(), |sum, seen| async move {
                Ok(States {
                    applied: sum.applied + seen.applied,
                    queued: sum.queued + seen.queued,
                })
            })
            .await
    }
}

impl Settled {
    pub(super) fn is_right(&self) -> bool {
        self.right
    }

    pub(super) fn text(&self) -> String {
        let outcome = match self.right {
            true => "correct",
            false => "WRONG",
        };
        let left = match self.queued {
            0 => String::new(),
            queued => format!(", {queued} still queued"),
        };
        format!(
            "{} operations applied, {} acknowledged, {} requested: {outcome}{left}, {:.0} ms after the load",
            self.applied, self.acknowledged, self.asked, self.behind_ms
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entities_are_used_in_turn() {
        let counters = Counters::new("run", 3);
        let ids: Vec<&str> = (0..4).map(|nth| counters.id_of(nth)).collect();
        assert_eq!(
            ids,
            [
                "@bench-counter@run-0",
                "@bench-counter@run-1",
                "@bench-counter@run-2",
                "@bench-counter@run-0"
            ]
        );
    }

    #[test]
    fn acknowledged_operations_show_once_and_others_at_most_once() {
        let counters = Counters::new("run", 1);
        counters.asked(12);
        counters.acknowledged(10);
        for (applied, queued, right) in [
            (9, 0, false),
            (9, 1, false),
            (10, 0, true),
            (10, 1, false),
            (12, 0, true),
            (13, 0, false),
        ] {
            let settled = counters.judge(States { applied, queued }, Duration::ZERO);
            assert_eq!(
                settled.is_right(),
                right,
                "{applied} applied, {queued} queued"
            );
        }
    }
}
