//! The task that surveys task hubs, moves their clocks, and fires the timers that are due by them.

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::{Command, Reply};
use longhaul_types::HubId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::clocks::{Hub, TimeSkipping};
use super::findings::DueTimer;
use super::hub_clock::{JUMPS_MAX, Notice};
use super::scan::with_survey;
use crate::errors::ProposeError;
use crate::partition::Partition;
use crate::partitions::{Partitions, WeakPartitions};

/// Maximum number of timers that one step fires.
const FIRED_MAX: usize = 1_000;

/// Pause after a partition has rejected to fire timers.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// If surveys take longer than this, the driver pauses for as long, so that other tasks get the partitions' locks.
const SLOW_SURVEYS: Duration = Duration::from_millis(2);

/// Maximum pause between two checks of a task hub, which keeps the deadlines for distant timers in range.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// The outcome of a proposed command.
type Outcome = oneshot::Receiver<Result<Reply, ProposeError>>;

/// Drives the clocks of all task hubs. Never returns.
pub(crate) async fn run(skipping: Arc<TimeSkipping>, partitions: WeakPartitions) {
    loop {
        let began = Instant::now();
        let due = skipping.hubs_to_check(began);
        let outcomes = match partitions.upgrade() {
            Some(partitions) => {
                let checked = due.into_iter().map(|hub| skipping.check(&partitions, hub));
                Vec::from_iter(checked.flatten())
            }
            None => Vec::new(),
        };
        let took = began.elapsed();
        let mut is_rejected = false;
        for outcome in outcomes {
            is_rejected |= !matches!(outcome.await, Ok(Ok(_)));
        }
        if is_rejected {
            sleep(RETRY_DELAY).await;
        } else if took > SLOW_SURVEYS {
            sleep(took).await;
        }
        let changed = skipping.changed.notified();
        match skipping.next_check() {
            Some(at) if at <= Instant::now() => tokio::task::yield_now().await,
            Some(at) => drop(timeout_at(at, changed).await),
            None => changed.await,
        }
    }
}

impl TimeSkipping {
    fn hubs_to_check(&self, now: Instant) -> Vec<HubId> {
        let mut hubs = self.hubs.lock();
        let due = hubs.iter_mut().filter_map(|(id, hub)| {
            hub.check_at.take_if(|at| *at <= now)?;
            Some(*id)
        });
        due.collect()
    }

    fn next_check(&self) -> Option<Instant> {
        self.hubs.lock().values().filter_map(|it| it.check_at).min()
    }

    /// Takes one step in a task hub, and schedules the next one. Returns the outcomes of the commands that fire its timers.
    fn check(&self, partitions: &Partitions, id: HubId) -> Vec<Outcome> {
        {
            // Most changes of a task hub without requests need no survey.
            let (mut hubs, real) = (self.hubs.lock(), partitions.clock().now());
            let hub = hubs.entry(id).or_default();
            if hub.clock.wanted_survey(real).is_none() {
                hub.check_after(hub.clock.pause(real, None));
                return Vec::new();
            }
        }
        with_survey(partitions, id, |scanner| {
            let (mut hubs, real) = (self.hubs.lock(), scanner.real);
            let hub = hubs.entry(id).or_default();
            let Some(depth) = hub.clock.wanted_survey(real) else {
                hub.check_after(hub.clock.pause(real, None));
                return Vec::new();
            };
            let survey = scanner.survey((hub.clock.offset(), depth), &hub.clock.awaited());
            let mut notices = Vec::new();
            let has_jumped = hub.clock.step(real, &survey, &mut notices);
            for notice in notices {
                hub.announce(id, notice);
            }
            hub.check_after(match has_jumped || !survey.due.is_empty() {
                true => Some(Duration::ZERO),
                false => hub.clock.pause(real, survey.obstacle.as_ref()),
            });
            let first = &survey.due[..survey.due.len().min(FIRED_MAX)];
            // One command fires its timers in the order of their creation.
            let groups = first.chunk_by(|a, b| a.key == b.key && a.seq < b.seq);
            groups.map(|it| fire(scanner.partitions, it)).collect()
        })
    }
}

impl Hub {
    /// Schedules the next check, unless an earlier one is scheduled.
    fn check_after(&mut self, pause: Option<Duration>) {
        let at = pause.map(|it| Instant::now() + it.min(PAUSE_MAX));
        self.check_at = self.check_at.into_iter().chain(at).min();
    }

    fn announce(&mut self, id: HubId, notice: Notice) {
        match notice {
            Notice::Advanced(number, outcome) => {
                if let Some(caller) = self.callers.remove(&number) {
                    // The caller may have gone.
                    let _ = caller.send(outcome);
                }
            }
            Notice::Exhausted(instance) => tracing::warn!(
                hub = id.0,
                %instance,
                "the instance has not finished after {JUMPS_MAX} clock jumps, so this wait continues in real time; \
                 to test an eternal orchestration, use `longhaul hub advance`"
            ),
            Notice::WorkerClock => tracing::warn!(
                hub = id.0,
                "time is not skipped in this task hub, because Durable Functions and Durable Task Framework workers use \
                 their own clock"
            ),
        }
    }
}

/// Proposes to fire timers of one instance.
fn fire(partitions: &[Partition], timers: &[DueTimer]) -> Outcome {
    let first = &timers[0];
    let command = Command::FireEarly {
        key: first.key.clone(),
        execution: first.execution.clone(),
        timer_ids: timers.iter().map(|it| it.timer_id).collect(),
    };
    let (caller, outcome) = oneshot::channel();
    // If the queue rejects the command, it drops the caller.
    let queue = &partitions[first.partition].handles.queue;
    drop(queue.push(command, Some(caller)));
    outcome
}
