//! Makes calls as the official SDKs do: UNAVAILABLE is retried several times, and the caller sees what then remains.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use longhaul_client::{CallError, Client, Code, Endpoint};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::service::{Front, Service};

/// The retry policy of the .NET and JavaScript SDKs.
const ATTEMPTS: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Outcome of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt<T> {
    /// The response.
    Succeeded(T),
    /// It may or may not have been applied, and SDKs retry it.
    Unavailable(String),
    /// It may or may not have been applied, and SDKs return the error to their caller.
    InDoubt(String),
    /// The server reports that it was not applied.
    Rejected(Code, String),
}

/// Errors of all clients of a workload.
#[derive(Debug, Default)]
pub struct Errors {
    /// Attempts that SDKs retry, by error.
    pub hidden: BTreeMap<String, u64>,
    /// Errors that callers of SDKs see.
    pub visible: BTreeMap<String, u64>,
}

/// Errors, shared by all clients of a workload.
pub type SharedErrors = Arc<Mutex<Errors>>;

impl Errors {
    fn hide(&mut self, what: &str) {
        *self.hidden.entry(what.to_owned()).or_default() += 1;
    }

    fn show(&mut self, what: &str) {
        *self.visible.entry(what.to_owned()).or_default() += 1;
    }
}

/// A client of the service.
#[derive(Debug)]
pub struct Caller {
    client: Client,
    front: Front,
    errors: SharedErrors,
    tolerates: &'static [Code],
}

impl Caller {
    /// Connects through a front of its own. Calls that fail with a code in `tolerates` are retried, because the fault
    /// explains it.
    ///
    /// # Errors
    /// If the connection fails.
    pub async fn connect(
        service: &Arc<Service>,
        preferred: usize,
        errors: &SharedErrors,
        tolerates: &'static [Code],
    ) -> Result<Self> {
        let front = Front::open(Arc::clone(service), preferred).await?;
        let endpoint =
            Endpoint::new(&front.address().to_string())?.with_user_agent("longhaul-chaos");
        Ok(Self {
            client: Client::connect(&endpoint).await?,
            front,
            errors: Arc::clone(errors),
            tolerates,
        })
    }

    /// Returns the node that it is connected to.
    pub fn node(&self) -> Option<usize> {
        self.front.node()
    }

    /// Makes a call once.
    pub async fn once<T, F>(&self, call: impl Fn(Client) -> F) -> Attempt<T>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        match timeout(ATTEMPT_TIMEOUT, call(self.client.clone())).await {
            Ok(Ok(response)) => Attempt::Succeeded(response),
            Ok(Err(error)) => judged(&error),
            Err(_) => Attempt::InDoubt("no answer".to_owned()),
        }
    }

    /// Makes a call as SDKs do. Only for calls that may be repeated.
    pub async fn call<T, F>(&self, call: impl Fn(Client) -> F) -> Attempt<T>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let mut pause = FIRST_PAUSE;
        for _ in 1..ATTEMPTS {
            match self.once(&call).await {
                Attempt::Unavailable(what) => self.errors.lock().hide(&what),
                outcome => return self.shown(outcome),
            }
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
        let last = self.once(&call).await;
        self.shown(last)
    }

    /// Makes a call until there is a response, as a program does that must not give up.
    ///
    /// # Errors
    /// If the call is rejected, or has no response in time.
    pub async fn insist<T, F>(
        &self,
        within: Duration,
        call: impl Fn(Client) -> F,
    ) -> Result<T, Insisted>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let deadline = Instant::now() + within;
        loop {
            match self.call(&call).await {
                Attempt::Succeeded(response) => return Ok(response),
                Attempt::Rejected(code, why) if !self.tolerates.contains(&code) => {
                    return Err(Insisted::Rejected(code, why));
                }
                Attempt::Rejected(_, why) | Attempt::Unavailable(why) | Attempt::InDoubt(why) => {
                    if Instant::now() > deadline {
                        return Err(Insisted::NoResponse(why));
                    }
                }
            }
            sleep(FIRST_PAUSE).await;
        }
    }

    /// Counts the error of an attempt, if the caller repeats attempts itself.
    pub fn counted<T>(&self, attempt: u32, outcome: Attempt<T>) -> Attempt<T> {
        match outcome {
            Attempt::Unavailable(what) if !attempt.is_multiple_of(ATTEMPTS) => {
                self.errors.lock().hide(&what);
                Attempt::Unavailable(what)
            }
            outcome => self.shown(outcome),
        }
    }

    /// Counts an error that an SDK returns to its caller.
    fn shown<T>(&self, outcome: Attempt<T>) -> Attempt<T> {
        match &outcome {
            Attempt::Succeeded(_) => {}
            Attempt::Unavailable(what) | Attempt::InDoubt(what) => self.errors.lock().show(what),
            Attempt::Rejected(code, _) => self.errors.lock().show(&format!("{code:?}")),
        }
        outcome
    }
}

/// Why a call failed although it was repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Insisted {
    /// The server rejected it.
    Rejected(Code, String),
    /// There was no response in time.
    NoResponse(String),
}

/// Classifies an error as SDKs do.
fn judged<T>(error: &CallError) -> Attempt<T> {
    let what = format!("{:?}", error.code);
    match error.code {
        Code::Unavailable => Attempt::Unavailable(what),
        // The connection broke. gRPC's code for that is UNAVAILABLE, and other implementations report it.
        _ if is_broken_connection(error) => Attempt::Unavailable("Unavailable (connection)".into()),
        Code::Unknown
        | Code::Internal
        | Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Aborted => Attempt::InDoubt(format!("{what}: {}", error.message)),
        code => Attempt::Rejected(code, error.message.clone()),
    }
}

fn is_broken_connection(error: &CallError) -> bool {
    const SYMPTOMS: [&str; 4] = [
        "transport error",
        "h2 protocol error",
        "connection",
        "operation was canceled",
    ];
    let local = matches!(error.code, Code::Unknown | Code::Internal | Code::Cancelled);
    local
        && SYMPTOMS
            .iter()
            .any(|symptom| error.message.contains(symptom))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(code: Code, message: &str) -> CallError {
        CallError {
            rpc: "StartInstance",
            code,
            message: message.to_owned(),
        }
    }

    #[test]
    fn broken_connections_are_unavailability_and_server_errors_are_not() {
        let judge = |code, message| judged::<()>(&error(code, message));
        for (code, message) in [
            (Code::Unavailable, "drains"),
            (Code::Unknown, "transport error"),
            (Code::Internal, "h2 protocol error: http2 error"),
        ] {
            assert!(
                matches!(judge(code, message), Attempt::Unavailable(_)),
                "{message}"
            );
        }
        for code in [Code::Internal, Code::Unknown, Code::DeadlineExceeded] {
            assert!(
                matches!(judge(code, "the store failed"), Attempt::InDoubt(_)),
                "{code:?}"
            );
        }
        for code in [Code::ResourceExhausted, Code::AlreadyExists, Code::NotFound] {
            assert_eq!(judge(code, "no"), Attempt::Rejected(code, "no".to_owned()));
        }
    }
}
