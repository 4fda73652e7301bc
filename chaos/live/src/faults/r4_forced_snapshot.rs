//! R4: a node is down until a leader has purged entries that it lacks, so that it needs a snapshot.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::{Fault, SEVERAL, SMALL_STORAGE};
use crate::{
    fault_context::{FaultContext, Round},
    lab::Lab,
};

pub(super) const FAULT: Fault =
    Fault::of_nodes("R4", "forced snapshot", |context| Box::pin(round(context)))
        .needing(SEVERAL)
        .configured(SMALL_STORAGE);

const PURGED_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub(super) async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.any();
    let began = context.now();
    context.node(victim).kill()?;
    let before = holds_given_up(&context.lab).await;
    let bulk = context.workload.bulk().await?;
    while holds_given_up(&context.lab).await <= before {
        ensure!(
            context.now() < began + PURGED_WITHIN,
            "after {PURGED_WITHIN:?}, the leaders still hold their logs for n{victim}"
        );
        tokio::time::sleep(LOOK_EVERY).await;
    }
    drop(bulk);
    context.restart(victim).await?;
    context.lab.healthy().await?;
    // The replica may have been too little behind for health to report it.
    let deadline = context.now() + PURGED_WITHIN;
    let snapshots = "longhaul_partition_snapshots_installed_total";
    while context.lab.nodes[victim].metric(snapshots).await < 1.0 {
        ensure!(
            context.now() < deadline,
            "n{victim} has installed no snapshot"
        );
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(context.over(began, vec![victim], "caught up from a snapshot"))
}

async fn holds_given_up(lab: &Lab) -> f64 {
    let mut sum = 0.0;
    for node in lab.nodes.iter().filter(|node| node.is_started()) {
        sum += node.metric("longhaul_log_holds_given_up_total").await;
    }
    sum
}
