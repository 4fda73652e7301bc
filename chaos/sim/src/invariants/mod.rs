//! The promises that every run must keep, one topic in each file. They are judged by the events of the trace, and use
//! none of the engine's rules, only its names of states.

mod acknowledged_starts;
mod activities;
mod batches;
mod calls;
mod convergence;
mod events;
mod grammar;
mod idle_streams;
mod leaders;
mod limits;
mod operations;
mod outcomes;
mod prefixes;
mod queries;
mod recovery;
mod replicas;
mod retention;
mod scheduled_runs;
mod sections;
mod situation;
mod tenants;
mod timer_order;
mod timers;
mod turn_messages;
mod turns;

use std::time::Duration;

use longhaul_types::Timestamp;

pub(crate) use self::situation::{JOBS, MAILS, PAYMENTS};
pub(crate) use self::tenants::TENANT_SEPARATOR;
use crate::plan::Plan;
use crate::trace_event::TraceEvent;

/// A promise.
pub trait Invariant: Send {
    /// Returns the promise as a sentence.
    fn name(&self) -> &'static str;

    /// Judges one event of the trace. `high` is the latest time that any node's clock has ever shown.
    ///
    /// # Errors
    /// If the promise is broken, with a description.
    fn judge(&mut self, moment: &TraceEvent, high: Timestamp) -> Result<(), String>;

    /// Judges that nothing has happened from the last event until `now`, counted from the beginning of the run. Is called
    /// before each event, and now and then between them.
    ///
    /// # Errors
    /// If the promise is broken, with a description.
    fn pass_time(&mut self, _now: Duration) -> Result<(), String> {
        Ok(())
    }
}

/// Returns every promise, for a run of this plan.
#[must_use]
pub fn all(plan: &Plan) -> Vec<Box<dyn Invariant>> {
    let mut all: Vec<Box<dyn Invariant>> = vec![
        Box::new(recovery::Recovery),
        Box::new(acknowledged_starts::AcknowledgedStarts::default()),
        Box::new(prefixes::Prefixes::default()),
        Box::new(grammar::Grammar),
        Box::new(turns::Turns::default()),
        Box::new(turn_messages::TurnMessages::default()),
        Box::new(activities::Activities::default()),
        Box::new(timers::Timers::default()),
        Box::new(events::Events::new(plan)),
        Box::new(outcomes::Outcomes::new(plan)),
        Box::new(batches::Batches::new(plan)),
        Box::new(operations::Operations::new(plan)),
        Box::new(calls::Calls::default()),
        Box::new(scheduled_runs::ScheduledRuns::new(plan)),
        Box::new(sections::Sections::default()),
        Box::new(queries::Queries::default()),
        Box::new(retention::Retention::default()),
        Box::new(leaders::Leaders::default()),
        Box::new(replicas::Replicas),
        Box::new(convergence::Convergence),
    ];
    if plan.watches_workers {
        all.push(situation::checked(leaders::Elections::default()));
        all.extend(limits::all(plan));
        if plan.has_tenants {
            all.extend(tenants::all(plan));
            all.push(Box::new(timer_order::TimerOrder));
        } else {
            all.extend(idle_streams::all());
        }
    }
    all
}
