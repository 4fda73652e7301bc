//! Sends the heartbeats of an activity, at most one a second.
//!
//! A heartbeat after a pause is sent at once, and the activity waits for the response. The sender then stays in the background
//! for as long as further heartbeats follow, and these only replace its text.

#[cfg(test)]
mod tests;

use std::fmt::{self, Display, Write};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_client::{CallError, Code};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::Caller;
use crate::Failure;
use crate::client::random_id;
use crate::wire::HEARTBEAT_EVENT;

/// Pause after each heartbeat that was sent.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long an activity waits for a response. It learns of a later one from its next heartbeat.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Time after which a heartbeat counts as lost.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest pause between checks of whether the server supports heartbeats. It may be upgraded.
const PROBE_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The server keeps no more than this.
const PROGRESS_BYTES_MAX: usize = 1024;

/// The heartbeats of one activity.
#[derive(Debug, Default)]
pub(crate) enum Heartbeats {
    /// They succeed, and go nowhere.
    #[default]
    Dropped,
    /// They fail.
    Rejected,
    Sent {
        recipient: Arc<Recipient>,
        /// The completion token, by which the server tells this activity from one of another execution.
        token: String,
        /// Created by the first heartbeat, because most activities have none.
        sender: OnceLock<Arc<Sender>>,
    },
}

/// Raises the heartbeat event for an instance, with this data.
type Raise = Box<dyn Fn(String, String) -> BoxFuture<'static, Result<(), CallError>> + Send + Sync>;

/// The server to which the activities of a worker send their heartbeats.
pub(crate) struct Recipient {
    raise: Raise,
    support: tokio::sync::Mutex<Support>,
}

/// Whether a server supports heartbeats.
enum Support {
    Unknown,
    /// It had none at this time. The next check is due after the pause.
    Missing {
        at: Instant,
        pause: Duration,
    },
    /// This lasts, because the upgrade that enables heartbeats cannot be rolled back.
    Present,
}

#[derive(Debug)]
pub(crate) struct Sender {
    recipient: Arc<Recipient>,
    instance: String,
    token: String,
    step: i32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    progress: String,
    is_unsent: bool,
    is_sending: bool,
    has_warned: bool,
    /// The server's explanation of why the activity is no longer wanted.
    rejection: Option<String>,
}

impl Heartbeats {
    pub(crate) fn to(recipient: Arc<Recipient>, token: String) -> Self {
        let sender = OnceLock::new();
        Self::Sent {
            recipient,
            token,
            sender,
        }
    }
}

pub(super) async fn beat(caller: &Caller, progress: impl Display) -> Result<(), Failure> {
    let sender = match &caller.heartbeats {
        Heartbeats::Dropped => return Ok(()),
        Heartbeats::Rejected => return Err(Failure::canceled("the activity is no longer wanted")),
        Heartbeats::Sent {
            recipient,
            token,
            sender,
        } => sender.get_or_init(|| {
            Arc::new(Sender {
                recipient: recipient.clone(),
                instance: caller.instance.clone(),
                token: token.clone(),
                step: caller.step,
                state: Mutex::default(),
            })
        }),
    };
    if sender.offer(progress) {
        let (responded, response) = oneshot::channel();
        tokio::spawn(keep_sending(Arc::downgrade(sender), responded));
        drop(timeout(WAIT_MAX, response).await);
    } else {
        // A loop that awaits nothing else must let the sender run.
        tokio::task::coop::consume_budget().await;
    }
    let rejection = sender.state().rejection.clone();
    rejection.map_or(Ok(()), |it| Err(Failure::canceled(it)))
}

/// Sends the latest progress until there is no new one, or the activity has ended.
async fn keep_sending(sender: Weak<Sender>, responded: oneshot::Sender<()>) {
    let mut responded = Some(responded);
    while let Some(running) = sender.upgrade()
        && let Some(data) = running.take_unsent()
    {
        let sent = running.recipient.send(&running.instance, data);
        match timeout(CALL_TIMEOUT, sent).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) if error.code == Code::FailedPrecondition => {
                running.state().rejection = Some(error.message);
            }
            // The server's heartbeat timeout counts the silence, so the next round tries again.
            Err(_) => running.state().is_unsent = true,
            Ok(Err(error)) if error.is_transient() => running.state().is_unsent = true,
            Ok(Err(error)) => {
                let instance = &running.instance;
                if !mem::replace(&mut running.state().has_warned, true) {
                    tracing::warn!(instance, %error, "a heartbeat failed; the activity continues");
                }
            }
        }
        drop((running, responded.take()));
        sleep(INTERVAL).await;
    }
}

impl Sender {
    /// Replaces the progress. Returns whether the caller has to start sending.
    fn offer(&self, progress: impl Display) -> bool {
        let mut state = self.state();
        state.progress.clear();
        // If the user's `Display` fails, the text so far is sent.
        let _ = write!(state.progress, "{progress}");
        state.is_unsent = state.rejection.is_none();
        state.is_unsent && !mem::replace(&mut state.is_sending, true)
    }

    /// Returns the data of the next heartbeat. If there is none, the caller has to stop sending.
    fn take_unsent(&self) -> Option<String> {
        let mut state = self.state();
        state.is_sending = mem::take(&mut state.is_unsent) && state.rejection.is_none();
        let progress = &state.progress[..state.progress.floor_char_boundary(PROGRESS_BYTES_MAX)];
        state.is_sending.then(|| {
            serde_json::json!({ "task": self.step, "token": self.token, "progress": progress })
                .to_string()
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recipient {
    pub(crate) fn of(client: longhaul_client::Client) -> Self {
        Self::new(Box::new(move |instance, data| {
            let client = client.clone();
            async move {
                client
                    .raise_event(&instance, HEARTBEAT_EVENT, Some(data))
                    .await
            }
            .boxed()
        }))
    }

    fn new(raise: Raise) -> Self {
        let support = tokio::sync::Mutex::new(Support::Unknown);
        Self { raise, support }
    }

    async fn send(&self, instance: &str, data: String) -> Result<(), CallError> {
        match self.has_support().await? {
            true => (self.raise)(instance.to_owned(), data).await,
            false => Ok(()),
        }
    }

    /// Checks for support with a heartbeat for an instance that does not exist, which no history can store. A server with
    /// support responds that the activity is not wanted.
    async fn has_support(&self) -> Result<bool, CallError> {
        let mut support = self.support.lock().await;
        let pause = match *support {
            Support::Present => return Ok(true),
            Support::Missing { at, pause } if at.elapsed() < pause => return Ok(false),
            Support::Missing { pause, .. } => PROBE_PAUSE_MAX.min(2 * pause),
            Support::Unknown => INTERVAL,
        };
        let probe = format!("heartbeat-probe-{}", random_id());
        let obstacle = match (self.raise)(probe, "{}".to_owned()).await {
            Err(error) if error.code == Code::FailedPrecondition => {
                *support = Support::Present;
                return Ok(true);
            }
            Err(error) if error.is_transient() => return Err(error),
            Err(error) if error.code != Code::NotFound => error.message,
            // A server with support also succeeds while it cannot reach a leader, so the first pauses are short.
            Ok(()) | Err(_) => "they need a finished upgrade to Longhaul 0.6 or later".to_owned(),
        };
        if matches!(*support, Support::Unknown) {
            tracing::warn!(
                obstacle,
                "the server does not accept heartbeats; until it does, activities do not learn that they were canceled"
            );
        }
        let at = Instant::now();
        *support = Support::Missing { at, pause };
        Ok(false)
    }
}

impl fmt::Debug for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recipient").finish_non_exhaustive()
    }
}
