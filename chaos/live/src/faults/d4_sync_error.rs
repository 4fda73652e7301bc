//! D4: a node's disk fails to sync. The node must end, and acknowledge nothing before that.

use anyhow::Result;

use super::{Fault, TRACED};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault =
    Fault::of_nodes("D4", "failed sync", |context| Box::pin(round(context))).needing(TRACED);

const ENDS_WITHIN: std::time::Duration = std::time::Duration::from_secs(15);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.leader().await?;
    let log = context.lab.directory().join("strace.log");
    let began = context.now();
    let id = context.node(victim).process()?.id();
    let fault = "fdatasync,fsync:error=EIO";
    let traced = super::tracing_syscalls::Traced::inject(id, fault, &log).await?;
    let status = context
        .node(victim)
        .process()?
        .wait_within(ENDS_WITHIN)
        .await?;
    traced.check_happened()?;
    anyhow::ensure!(
        !status.success(),
        "after a failed sync n{victim} ended with {status}"
    );
    context.node(victim).end();
    context.linger(0..=2_000).await;
    context.restart(victim).await?;
    Ok(context.over(began, vec![victim], format!("ended with {status}")))
}
