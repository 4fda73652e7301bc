//! W2: a worker is stopped until other workers have got its work items, and then completes them.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::sleep;

use super::{Fault, NOTHING};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault =
    Fault::of_nodes("W2", "zombie worker", |context| Box::pin(round(context)))
        .needing(WORKERS)
        .of_workers();

const WORKERS: super::Needs = super::Needs {
    workers: 2,
    ..NOTHING
};

/// Orchestrations that must complete while the stopped worker still holds its leases.
const GO_ON: usize = 20;
/// Shorter than the time in which the server can notice the stopped worker: it pings a connection after 20 s of
/// silence.
const GO_ON_WITHIN: Duration = Duration::from_secs(20);
/// The server closes the connection after [`crate::lab::node::BUSY_WORKER_TIMEOUT`].
const TAKEN_OVER_WITHIN: Duration = Duration::from_secs(90);
const LOOK_EVERY: Duration = Duration::from_millis(50);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.rng.index(context.workers.count());
    let began = context.now();
    context.workers.pause(victim)?;
    while context.workload.shared.overdue.ids().is_empty() {
        ensure!(
            context.now() - began < GO_ON_WITHIN,
            "the stopped worker held no work items"
        );
        sleep(LOOK_EVERY).await;
    }
    let before = completions(context);
    while completions(context) < before + GO_ON {
        ensure!(
            context.now() - began < GO_ON_WITHIN,
            "other orchestrations wait for the stopped worker, too: only {} completed",
            completions(context) - before
        );
        sleep(LOOK_EVERY).await;
    }
    let held = context.workload.shared.overdue.ids();
    loop {
        let left = &held & &context.workload.shared.overdue.ids();
        if left.is_empty() {
            break;
        }
        let waited = context.now() - began;
        ensure!(
            waited < TAKEN_OVER_WITHIN,
            "no other worker got its work items within {waited:.0?}; still waiting: {left:?}"
        );
        sleep(LOOK_EVERY).await;
    }
    let paused = context.now() - began;
    context.workers.resume(victim)?;
    let what = format!("for {paused:.1?}, {} waited for it", held.len());
    Ok(context.over(began, vec![], what))
}

fn completions(context: &FaultContext) -> usize {
    context.workload.shared.completions.count()
}
