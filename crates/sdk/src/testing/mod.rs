//! Tests programs without a server: [`Hub`] runs them with a clock that jumps, and [`replay`] checks them against saved
//! histories.

mod cancellation;
mod entities;
mod hub;
mod instance;
mod registry;
mod runtime;
mod scheduler;

use std::sync::Arc;

pub use hub::{Hub, Run};
pub use registry::registry;

use crate::executor::Execution;
use crate::{Failure, Fault, History, Program};

/// The reason why an instance in a [`Hub`] has no output.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The instance has failed.
    #[error("the instance has failed: {0}")]
    Failed(Failure),
    /// The instance was terminated, or has returned an error after a cancellation.
    #[error("the instance was terminated")]
    Terminated,
    /// The code of this instance or of another one has a fault.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Nothing is left to happen, and the instance still waits for these steps.
    #[error("nothing is left to happen, and the instance waits for {}", .0.join(", "))]
    Stuck(Vec<String>),
    /// The hub has given up after a great number of events.
    #[error(
        "the program does not come to an end; test an endless orchestration for a while with `Hub::advance`"
    )]
    Endless,
}

/// Checks that a program makes the decisions that a history has, so that an instance with this history could continue.
/// No activity runs.
///
/// ```no_run
/// # use longhaul::{History, Program, testing};
/// # fn program() -> Program { Program::new() }
/// # fn main() -> longhaul::Result<()> {
/// // Saved with `longhaul instance export`, the dashboard, or `serde_json::to_string(&instance.history().await?)`.
/// let history: History = std::fs::read_to_string("tests/order.jsonl")?.parse()?;
/// testing::replay(&history, program())?;
/// # Ok(()) }
/// ```
///
/// # Errors
/// The first step that differs, with its location in the source.
pub fn replay<S>(history: &History, program: Program<S>) -> Result<(), Fault> {
    let mut execution = Execution::new(Arc::new(program.functions), history.instance.clone());
    execution.replay(history.events.iter().cloned())?;
    execution.turn([]).map(drop)
}
