//! The context of an activity.

mod heartbeat;

use std::fmt::Display;
use std::ops::Deref;
use std::sync::Arc;

pub(crate) use heartbeat::{Heartbeats, Recipient};
use longhaul_client::request_id;

use crate::Result;
use crate::history::Repeat;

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
    pub(crate) execution: String,
    pub(crate) step: i32,
    pub(crate) repeat: Option<Repeat>,
    pub(crate) trace_parent: Option<String>,
    pub(crate) heartbeats: Heartbeats,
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

    /// Returns the number of this attempt of the call's [`Retry`](crate::Retry) policy, from 1. An attempt that runs again
    /// because its worker was lost keeps its number.
    ///
    /// Orchestrations in other languages do not send the number, so it is always 1 for their calls.
    pub fn attempt(&self) -> u32 {
        self.caller.repeat.map_or(1, |it| it.attempt)
    }

    /// Returns a UUID with which another system can recognize a repeated request. It is the same for all attempts and
    /// deliveries of this call, and differs for every other call, also after continue-as-new or in a later instance with the
    /// same id. It can be guessed, so it is no secret.
    ///
    /// A rewind gives later attempts a new key, and so does each retry of an orchestration in another language. To keep a
    /// key through those too, pass it as input, for example from [`Ctx::new_id`](crate::Ctx::new_id).
    pub fn idempotency_key(&self) -> String {
        let Caller {
            instance,
            execution,
            step,
            repeat,
            ..
        } = &self.caller;
        let first = repeat.map_or(*step, |it| it.first_id);
        request_id(&format!("activity/{first}/{execution}/{instance}"), 0)
    }

    /// Reports that the activity is alive, with a text that operators see, and checks whether its result is still wanted.
    ///
    /// Call it as often as you like. At most one heartbeat a second is sent, with the latest text, up to 1 KiB of it. A
    /// call waits at most a second for the server, and succeeds if the server cannot be reached. Nothing is sent to servers
    /// that would store heartbeats in the history, such as Longhaul 0.5. The worker
    /// needs the `start` permission.
    ///
    /// ```
    /// # use longhaul::{Result, Task};
    /// # async fn store(_: u32) -> Result<()> { Ok(()) }
    /// async fn import(task: Task, rows: u32) -> Result<()> {
    ///     for row in 1..=rows {
    ///         task.heartbeat(format!("row {row} of {rows}")).await?;
    ///         store(row).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// An error that [`is_canceled`](crate::Error::is_canceled) if the activity was canceled or has timed out, or if its
    /// instance was terminated or purged. Return it, because a cancellation waits for the activity.
    pub async fn heartbeat(&self, progress: impl Display) -> Result<()> {
        Ok(heartbeat::beat(&self.caller, progress).await?)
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
