//! D13: a node comes back with an older copy of its data, which it must not serve. It has to rejoin as a new node.

use anyhow::Result;

use super::{Fault, SEVERAL};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault = Fault::of_nodes("D13", "rolled-back node", |context| {
    Box::pin(round(context))
})
.needing(SEVERAL);

/// Number of events that must have been acknowledged since the copy was made.
const ACKNOWLEDGED_SINCE: usize = 50;

async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.any();
    let id = context.node(victim).id()?;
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
    context.restart(victim).await?;
    anyhow::ensure!(
        context.node(victim).id()? != id,
        "n{victim} serves from an old copy of its data"
    );
    context.lab.healthy().await?;
    context.lab.settled().await?;
    Ok(context.over(began, vec![victim], "rejoined"))
}
