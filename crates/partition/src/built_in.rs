//! Runs the batches of [built-in entities](longhaul_engine::entity::is_built_in), which store cron schedules.

use longhaul_engine::batch::Batch;
use longhaul_engine::message::MessageBody;
use longhaul_engine::{Command, trace};
use longhaul_types::TraceParent;

use crate::clock::fresh_execution;
use crate::core::Shared;
use crate::timers::Alarm;

/// Returns the command that commits the outcome of a batch, and the alarm that runs the batch again if the command fails.
pub(crate) fn run(shared: &Shared, batch: &Batch) -> (Command, Vec<Alarm>) {
    let mut fresh = || fresh_execution(&*shared.node.randomness);
    let mut outcome = longhaul_cron::run(batch, shared.now().real(), &mut fresh);
    let percent = shared.node.config.start_trace_percent;
    for message in outcome.messages.iter_mut().filter(|_| percent > 0) {
        if let MessageBody::Start(run) = &mut message.body {
            let parent = TraceParent::start(run.execution.as_str(), percent);
            run.parent_trace = Some(trace::encode(parent, None));
        }
    }
    let again = Alarm::Run(outcome.key.clone(), outcome.batch);
    (Command::CompleteBatch(Box::new(outcome)), vec![again])
}
