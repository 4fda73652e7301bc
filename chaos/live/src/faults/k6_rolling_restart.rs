//! K6: every node in turn is stopped with SIGTERM, and started again.

use anyhow::Result;

use super::Fault;
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault =
    Fault::of_nodes("K6", "rolling restart", |context| Box::pin(round(context)))
        .hidden()
        .keeping_leases();

/// A node must end within this time after SIGTERM.
const ENDS_WITHIN: std::time::Duration = std::time::Duration::from_secs(10);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let began = context.now();
    let all: Vec<usize> = (0..context.count()).collect();
    for node in &all {
        context.node(*node).stop(ENDS_WITHIN).await?;
        context.restart(*node).await?;
    }
    Ok(context.over(began, all, "every node"))
}
