//! Reads and controls one instance.

use std::marker::PhantomData;

use longhaul_client::{CallError, Code, Detail, Reach, retried};
use longhaul_contract::sidecar::OrchestrationState;

use super::{Client, Error, State, Status};
use crate::data::{decode, encode};
use crate::history::ExternalEvent;
use crate::wire::from_proto;
use crate::{Argument, Data, Event, Failure, History, Orchestration};

/// A client's reference to an instance whose output is an `O`.
///
/// Calls fail with [`Error::NotFound`] if the instance does not exist. Those that change it are not repeated.
#[derive(Debug)]
pub struct Instance<O> {
    client: Client,
    id: String,
    output: PhantomData<fn() -> O>,
}

impl Client {
    /// Returns the instance with this id, without a call. The orchestration determines the type of its output.
    pub fn instance<I, O: Data>(
        &self,
        _orchestration: impl Orchestration<I, O>,
        id: impl Into<String>,
    ) -> Instance<O> {
        Instance::new(self.clone(), id.into())
    }
}

impl<O: Data> Instance<O> {
    pub(super) fn new(client: Client, id: String) -> Self {
        Self {
            client,
            id,
            output: PhantomData,
        }
    }

    /// Returns the id.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits until the instance has ended, and returns its output. Also waits for an instance that does not exist yet, and
    /// while the server restarts.
    ///
    /// # Errors
    /// [`Error::Failed`] or [`Error::Terminated`] if it has not completed.
    pub async fn result(&self) -> Result<O, Error> {
        let state = self
            .wait(|| {
                self.client
                    .calls
                    .wait_for_completion(&self.id, Detail::Payloads)
            })
            .await?;
        let output = state.output.as_deref();
        match state.status {
            Status::Completed => decode(output).map_err(Error::invalid_data),
            Status::Failed => {
                let unknown = || Failure::new("Error", output.unwrap_or("no details"));
                Err(Error::Failed(state.failure.unwrap_or_else(unknown)))
            }
            // Clients of other languages may give any value as the reason.
            _ => Err(Error::Terminated(
                decode(output).unwrap_or_else(|_| output.unwrap_or_default().to_owned()),
            )),
        }
    }

    /// Waits until a worker has run the first turn of the instance.
    pub async fn started(&self) -> Result<State, Error> {
        self.wait(|| self.client.calls.wait_for_start(&self.id, Detail::Payloads))
            .await
    }

    /// Returns the current state.
    pub async fn state(&self) -> Result<State, Error> {
        self.found(retried(|| self.client.calls.get(&self.id, Detail::Payloads)).await?)
    }

    /// Returns the history of the current execution.
    pub async fn history(&self) -> Result<History, Error> {
        let events = retried(|| self.client.calls.history(&self.id)).await?;
        Ok(History {
            instance: self.id.clone(),
            events: from_proto::events(events).collect(),
        })
    }

    /// Sends an external event.
    pub async fn raise<T: Data>(
        &self,
        event: Event<T>,
        data: impl Argument<T>,
    ) -> Result<(), Error> {
        let data = encode(&data).map_err(Error::invalid_data)?;
        Ok(self
            .client
            .calls
            .raise_event(&self.id, &event.name, data)
            .await?)
    }

    /// Holds back results and events until the instance is resumed.
    pub async fn suspend(&self, reason: &str) -> Result<(), Error> {
        Ok(self
            .client
            .calls
            .suspend(&self.id, Some(reason.to_owned()))
            .await?)
    }

    /// Lets a suspended instance continue.
    pub async fn resume(&self, reason: &str) -> Result<(), Error> {
        Ok(self
            .client
            .calls
            .resume(&self.id, Some(reason.to_owned()))
            .await?)
    }

    /// Asks the instance and its sub-orchestrations to stop and clean up, and returns without waiting for that.
    ///
    /// Queued activities are dropped, and running ones learn of it from their next [heartbeat](crate::Task::heartbeat). When
    /// they have returned, the open steps fail with an error that [`is_canceled`](crate::Error::is_canceled), and later steps
    /// run normally. If the orchestration then returns an error, [`Instance::result`] gives [`Error::Terminated`] with this
    /// reason, or [`Error::Failed`] if a step of the cleanup has failed.
    ///
    /// An instance that has handled a failure before may be compensating, so none of its steps is interrupted.
    ///
    /// It needs Longhaul 0.6 or later, and the `manage` permission. Other servers deliver an ordinary event, which
    /// interrupts timers and event waits, but no calls.
    pub async fn cancel(&self, reason: &str) -> Result<(), Error> {
        let ExternalEvent { name, data } = ExternalEvent::cancel(reason);
        Ok(self.client.calls.raise_event(&self.id, &name, data).await?)
    }

    /// Ends the instance and its sub-orchestrations without any cleanup: see [`Instance::cancel`]. Running activities
    /// continue until their next [heartbeat](crate::Task::heartbeat).
    pub async fn terminate(&self, reason: &str) -> Result<(), Error> {
        let output = encode(&reason).map_err(Error::invalid_data)?;
        Ok(self
            .client
            .calls
            .terminate(&self.id, output, Reach::Descendants)
            .await?)
    }

    /// Lets a failed instance continue: the steps that failed it run again.
    pub async fn rewind(&self, reason: &str) -> Result<(), Error> {
        Ok(self
            .client
            .calls
            .rewind(&self.id, Some(reason.to_owned()))
            .await?)
    }

    /// Deletes an ended instance with its sub-orchestrations. Returns whether it existed.
    pub async fn purge(&self) -> Result<bool, Error> {
        Ok(self
            .client
            .calls
            .purge(&self.id, Reach::Descendants)
            .await?
            > 0)
    }

    /// Repeats a call that waits, because servers and proxies end long calls.
    async fn wait<R>(&self, call: impl Fn() -> R) -> Result<State, Error>
    where
        R: Future<Output = Result<Option<OrchestrationState>, CallError>>,
    {
        // The caller cancels by dropping the future, so this code means that the connection was closed.
        let call = || async {
            call().await.map_err(|error| match error.code {
                Code::Cancelled => CallError {
                    code: Code::Unavailable,
                    ..error
                },
                _ => error,
            })
        };
        loop {
            match retried(call).await {
                Err(error) if error.is_transient() => {
                    tracing::warn!(instance = self.id, %error, "waiting for an instance fails; trying again");
                }
                ended => return self.found(ended?),
            }
        }
    }

    fn found(&self, state: Option<OrchestrationState>) -> Result<State, Error> {
        state
            .map(State::of)
            .ok_or_else(|| Error::NotFound(format!("there is no instance '{}'", self.id)))
    }
}

impl<O: Data> Clone for Instance<O> {
    fn clone(&self) -> Self {
        Self::new(self.client.clone(), self.id.clone())
    }
}
