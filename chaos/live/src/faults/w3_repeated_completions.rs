//! W3: a worker completes each activity several times, each time with another result.

use anyhow::Result;

use super::Fault;
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault = Fault::of_nodes("W3", "repeated completions", |context| {
    Box::pin(round(context))
})
.of_workers();

use crate::repeating::{COMPLETED_AGAIN, REJECTED};

const COMPLETIONS: usize = 20;
const COMES_WITHIN: std::time::Duration = std::time::Duration::from_secs(60);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let began = context.now();
    let completed = |context: &FaultContext| context.workers.log().matches(COMPLETED_AGAIN).count();
    let before = completed(context);
    context
        .workers
        .start(crate::workers::Kind::Repeating)
        .await?;
    while completed(context) < before + COMPLETIONS {
        anyhow::ensure!(
            context.now() < began + COMES_WITHIN,
            "the worker with repeated completions completed only {} activities",
            completed(context) - before
        );
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    let newest = context.workers.count() - 1;
    context.workers.kill(newest)?;
    let log = context.workers.log();
    anyhow::ensure!(!log.contains(REJECTED), "{log}");
    Ok(context.over(began, vec![], format!("{COMPLETIONS} activities or more")))
}
