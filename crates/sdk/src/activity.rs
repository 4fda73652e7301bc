//! The context of an activity.

use std::ops::Deref;
use std::sync::Arc;

/// The first argument of an activity. It identifies the call, and dereferences to the state that the worker's activities
/// share, such as connection pools.
///
/// An activity runs at least once: if its worker is lost before the result is stored, another worker runs it again.
#[derive(Debug)]
pub struct Task<S = ()> {
    pub(crate) state: Arc<S>,
    pub(crate) caller: Caller,
}

/// The step of an orchestration that has called an activity.
#[derive(Debug, Default)]
pub(crate) struct Caller {
    pub(crate) instance: String,
    pub(crate) step: i32,
    pub(crate) trace_parent: Option<String>,
}

impl<S> Task<S> {
    /// Creates a context for a test that calls an activity directly.
    pub fn for_test(state: S) -> Self {
        Self {
            state: Arc::new(state),
            caller: Caller::default(),
        }
    }

    /// Returns the id of the instance that has called the activity.
    pub fn instance_id(&self) -> &str {
        &self.caller.instance
    }

    /// Returns the number of the call in the instance's history. Each attempt of a retry policy has its own.
    pub fn step(&self) -> i32 {
        self.caller.step
    }

    /// Returns the W3C `traceparent` of the call, for the activity's own requests.
    pub fn trace_parent(&self) -> Option<&str> {
        self.caller.trace_parent.as_deref()
    }
}

impl<S> Deref for Task<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}
