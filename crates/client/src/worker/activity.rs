//! The trait of activities.

use std::{future::Future, panic::AssertUnwindSafe};

use futures::{FutureExt, future::BoxFuture};
use longhaul_contract::sidecar::TaskFailureDetails;

use super::actions;

/// One call of an activity. It is delivered at least once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActivityCall {
    /// The id of the orchestration that scheduled the activity.
    pub instance_id: String,
    /// The id of the action that scheduled the activity.
    pub task_id: i32,
    /// The activity's name.
    pub name: String,
    /// Its input.
    pub input: Option<String>,
}

/// Work with side effects, which an orchestrator must not do itself.
pub trait Activity: Send + Sync + 'static {
    /// Runs the activity once and returns its result.
    fn call(
        &self,
        call: ActivityCall,
    ) -> BoxFuture<'static, Result<Option<String>, TaskFailureDetails>>;
}

impl<F, R> Activity for F
where
    F: Fn(ActivityCall) -> R + Send + Sync + 'static,
    R: Future<Output = Result<Option<String>, TaskFailureDetails>> + Send + 'static,
{
    fn call(
        &self,
        call: ActivityCall,
    ) -> BoxFuture<'static, Result<Option<String>, TaskFailureDetails>> {
        Box::pin(self(call))
    }
}

/// Calls the activity and turns a panic into a failure.
pub(crate) async fn call_guarded(
    activity: &dyn Activity,
    call: ActivityCall,
) -> Result<Option<String>, TaskFailureDetails> {
    let outcome = AssertUnwindSafe(activity.call(call)).catch_unwind().await;
    outcome.unwrap_or_else(|_| Err(actions::failure("Panic", "the activity panicked")))
}
