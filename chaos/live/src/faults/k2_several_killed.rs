//! K2: some or all nodes are killed at the same moment, while a write is in flight. Now and then a worker is killed with
//! them, or they are killed again while they start.

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;

use super::Fault;
use crate::{
    fault_context::{FaultContext, Round},
    lab::node::Node,
    workers::Kind,
};

pub(super) const FAULT: Fault = Fault::of_nodes("K2", "nodes killed at once", |context| {
    Box::pin(round(context))
})
.restarting_at_end();

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const WORKER_KILLED_EVERY: usize = 7;
const KILLED_AGAIN_EVERY: usize = 5;

async fn round(context: &mut FaultContext) -> Result<Round> {
    let first = context.any();
    let all = context.count();
    // All nodes in every second round, on average.
    let count = match context.rng.index(2) {
        0 => all,
        _ => 1 + context.rng.index(all),
    };
    let victims: Vec<usize> = (0..count).map(|nth| (first + nth) % all).collect();
    let mut what = format!("{count} of {all}");
    context
        .workload
        .shared
        .writes
        .in_flight(WRITE_TIMEOUT)
        .await?;
    let began = context.now();
    each(context, &victims, Node::kill)?;
    if context.round.is_multiple_of(WORKER_KILLED_EVERY) {
        let worker = context.rng.index(context.workers.count());
        context.workers.kill(worker)?;
        context.workers.start(Kind::Ordinary).await?;
        what += ", and a worker";
    }
    context.linger(0..=2_000).await;
    if context.round.is_multiple_of(KILLED_AGAIN_EVERY) {
        each(context, &victims, Node::start)?;
        sleep(context.rng.millis(10..=400)).await;
        each(context, &victims, Node::kill)?;
        what += ", and again while starting";
    }
    each(context, &victims, Node::start)?;
    context.lab.all_ready().await?;
    Ok(context.over(began, victims, what))
}

fn each(
    context: &mut FaultContext,
    nodes: &[usize],
    act: fn(&mut Node) -> Result<()>,
) -> Result<()> {
    nodes.iter().try_for_each(|node| act(context.node(*node)))
}
