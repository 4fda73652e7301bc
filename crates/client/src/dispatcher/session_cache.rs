//! The worker's side of extended sessions: commits a completion, keeps the instance in memory and waits for its next
//! messages.

use std::time::Duration;

use longhaul_contract::sidecar::HistoryEvent;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{
    backend::Session,
    call_error::CallError,
    worker::{backoff, retry::retried},
};

/// One work item that the worker keeps in an extended session.
#[derive(Debug)]
pub(super) struct Keeping {
    /// The session ends after this long without a message.
    idle_max: Duration,
    stop: CancellationToken,
    /// The session of the last completion. It stays open until the next completion has replaced it.
    session: Option<Session>,
}

impl Keeping {
    pub(super) fn new(idle_max: Duration, stop: CancellationToken) -> Self {
        Self {
            idle_max,
            stop,
            session: None,
        }
    }

    /// Commits a completion with the call `keep` and waits for the next messages. Returns `None` when the session has
    /// ended because of the server, the idle timeout or a stopping worker.
    ///
    /// If the connection is lost after the commit, the same completion is sent again. The server acknowledges it again
    /// and the session continues.
    ///
    /// # Errors
    /// The error of the completion call. The completion may then be committed or not.
    pub(super) async fn commit<R>(
        &mut self,
        keep: impl Fn() -> R,
    ) -> Result<Option<Vec<HistoryEvent>>, CallError>
    where
        R: Future<Output = Result<Session, CallError>>,
    {
        let mut pauses = backoff::pauses();
        loop {
            let session = self.session.insert(retried(&keep).await?);
            let next = timeout(self.idle_max, session.next());
            match self.stop.run_until_cancelled(next).await {
                // Stopped, or idle for too long.
                None | Some(Err(_)) => return Ok(None),
                Some(Ok(Ok(messages))) => return Ok(messages),
                Some(Ok(Err(failure))) if failure.is_transient() => {
                    tracing::debug!(%failure, "extended session interrupted; reconnecting");
                    tokio::time::sleep(pauses.next().unwrap_or(backoff::LONGEST)).await;
                }
                Some(Ok(Err(failure))) => {
                    tracing::debug!(%failure, "extended session ended");
                    return Ok(None);
                }
            }
        }
    }
}
