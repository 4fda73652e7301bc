//! D13: a node comes back with an older copy of its data, which it must not serve.

use anyhow::Result;

use super::{Fault, SEVERAL};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault = Fault::of_nodes("D13", "rolled-back node", |context| {
    Box::pin(round(context))
})
.needing(SEVERAL);

/// How long the node is watched. It must not become ready in this time.
const WATCHED_FOR: std::time::Duration = std::time::Duration::from_secs(10);
/// Number of events that must have been acknowledged since the copy was made.
const ACKNOWLEDGED_SINCE: usize = 50;

async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.any();
    let data = context.node(victim).data();
    let copy = data.with_extension("copy");
    let began = context.now();
    context.node(victim).kill()?;
    let (from, to) = (
        data.to_string_lossy().into_owned(),
        copy.to_string_lossy().into_owned(),
    );
    crate::command::run("cp", &["-a", &from, &to])?;
    context.restart(victim).await?;
    let before = context.workload.acknowledged();
    while context.workload.acknowledged() < before + ACKNOWLEDGED_SINCE {
        context.linger(200..=400).await;
    }
    context.empty(victim)?;
    std::fs::rename(&copy, &data)?;
    context.node(victim).start()?;
    let served = context.node(victim).ready(WATCHED_FOR).await;
    anyhow::ensure!(
        served.is_err(),
        "n{victim} serves from an old copy of its data"
    );
    context.node(victim).end();
    context.empty(victim)?;
    context.restart(victim).await?;
    context.lab.settled().await?;
    Ok(context.over(began, vec![victim], "refused, then emptied"))
}
