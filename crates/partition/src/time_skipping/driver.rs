//! The task that scans task hubs, moves their clocks, and fires the timers that are due by them.

use std::sync::{Arc, Weak};
use std::time::Duration;

use longhaul_engine::{Command, Reply};
use longhaul_types::HubId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::scan::{Host, Replica, with_scan};
use crate::errors::ProposeError;
use crate::hub_clocks::TimeSkipping;
use crate::hub_clocks::findings::DueTimer;

/// Maximum number of timers that one step fires.
const FIRED_MAX: usize = 1_000;

/// Pause after a partition has rejected to fire timers.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// If scans take longer than this, the driver pauses for as long, so that other tasks get the partitions' locks.
const SLOW_SCANS: Duration = Duration::from_millis(2);

/// The outcome of a proposed command.
type Outcome = oneshot::Receiver<Result<Reply, ProposeError>>;

/// Drives the clocks of all task hubs. Never returns.
pub(crate) async fn run(skipping: Arc<TimeSkipping>, host: Weak<impl Host>) {
    loop {
        let began = Instant::now();
        let due = skipping.hubs_to_check(began);
        let outcomes = match host.upgrade() {
            Some(host) => {
                let checked = due.into_iter().map(|hub| check(&skipping, &*host, hub));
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
        } else if took > SLOW_SCANS {
            sleep(took).await;
        }
        let changed = skipping.changed();
        match skipping.next_check() {
            Some(at) if at <= Instant::now() => tokio::task::yield_now().await,
            Some(at) => drop(timeout_at(at, changed).await),
            None => changed.await,
        }
    }
}

/// Takes one step in a task hub, and schedules the next one. Returns the outcomes of the commands that fire its timers.
fn check(skipping: &TimeSkipping, host: &impl Host, hub: HubId) -> Vec<Outcome> {
    // Most changes of a task hub without requests need no scan.
    if !skipping.needs_scan(hub, &*host.node().clock) {
        return Vec::new();
    }
    with_scan(host, hub, |scanner| {
        let due = skipping.step(hub, scanner.real, |extent, awaited| {
            scanner.scan(extent, awaited)
        });
        let first = &due[..due.len().min(FIRED_MAX)];
        // One command fires its timers in the order of their creation.
        let groups = first.chunk_by(|a, b| a.key == b.key && a.seq < b.seq);
        groups.map(|it| fire(scanner.partitions, it)).collect()
    })
}

/// Proposes to fire timers of one instance.
fn fire(partitions: &[Replica], timers: &[DueTimer]) -> Outcome {
    let first = &timers[0];
    let command = Command::FireEarly {
        key: first.key.clone(),
        execution: first.execution.clone(),
        timer_ids: timers.iter().map(|it| it.timer_id).collect(),
    };
    let (caller, outcome) = oneshot::channel();
    // If the queue rejects the command, it drops the caller.
    let queue = &partitions[first.partition].queue;
    drop(queue.push(command, Some(caller)));
    outcome
}
