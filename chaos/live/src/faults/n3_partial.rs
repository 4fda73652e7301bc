//! N3: two nodes cannot connect to each other, while both can connect to all others. One of them leads partitions, and the
//! other has all workers.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::sleep;

use super::{Fault, NETWORK};
use crate::{
    fault_context::{FaultContext, Round},
    lab::network::NodeIndex,
    workers::Kind,
};

pub(super) const FAULT: Fault = Fault::of_nodes("N3", "partial partition", |context| {
    Box::pin(round(context))
})
.needing(NETWORK)
.hidden();

/// Time in which orchestrations that depend on the cut link become overdue.
const NOTICED_AFTER: Duration = Duration::from_secs(3);
/// Orchestrations that must complete during the cut, beside all overdue ones.
const GO_ON: usize = 20;
const GO_ON_WITHIN: Duration = Duration::from_secs(40);
const LOOK_EVERY: Duration = Duration::from_millis(50);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let one = context.leader().await?;
    let others = context.others(one);
    let other = context.rng.pick(&others);
    replace_workers(context, |_| other).await?;
    let began = context.now();
    context.lab.network.cut(one, other)?;
    context.lab.network.cut(other, one)?;
    context.probe_until(one, other, false).await?;
    check_progress(context).await?;
    context.linger(0..=10_000).await;
    context.join(one, other)?;
    context.join(other, one)?;
    context.probe_until(one, other, true).await?;
    context.lab.all_ready().await?;
    replace_workers(context, |nth| nth).await?;
    let what = format!(
        "{} and {}",
        context.node(one).name(),
        context.node(other).name()
    );
    Ok(context.over(began, vec![one, other], what))
}

/// Replaces each worker by one that prefers the node which `node_of` returns for its position.
async fn replace_workers(
    context: &mut FaultContext,
    node_of: impl Fn(usize) -> NodeIndex,
) -> Result<()> {
    for nth in 0..context.workers.count() {
        context.workers.kill(0)?;
        context
            .workers
            .start_at(Kind::Ordinary, node_of(nth))
            .await?;
    }
    Ok(())
}

/// Waits until the orchestrations that the cut has delayed have completed, and further ones.
async fn check_progress(context: &mut FaultContext) -> Result<()> {
    let (shared, began) = (&context.workload.shared, context.now());
    sleep(NOTICED_AFTER).await;
    let (delayed, before) = (shared.overdue.ids(), shared.completions.count());
    loop {
        let left = &delayed & &shared.overdue.ids();
        let completed = shared.completions.count() - before;
        if left.is_empty() && completed >= GO_ON {
            return Ok(());
        }
        ensure!(
            context.now() - began < GO_ON_WITHIN,
            "work does not get around the cut: {completed} orchestrations completed, and these still wait: {left:?}"
        );
        sleep(LOOK_EVERY).await;
    }
}
