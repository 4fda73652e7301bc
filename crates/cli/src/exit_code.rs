//! Outcomes of commands and their exit codes, which `docs/reference/cli.md` describes.

use std::future::Future;
use std::process::ExitCode;

use longhaul_types::excerpt;

use crate::text::lines;

/// The outcome of a command that succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The check found something that needs attention.
    Findings,
    /// The instance or job ended in another state than the one waited for.
    Otherwise,
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub(crate) kind: FailureKind,
    /// Empty if there is nothing to print, as after Ctrl-C.
    pub(crate) message: String,
}

/// Returns the end of the message that a connection has failed for this reason.
pub(crate) fn connection_advice(reason: &str) -> &'static str {
    if reason.contains("not valid for name") {
        "; connect by one of those names, or add yours to the certificate: a generated one includes the names in dashboard.hosts"
    } else if reason.contains("UnknownIssuer") {
        "; pass the server's CA certificate with --ca or LONGHAUL_CA; a generated one is ca.pem, beside the server's admin.key"
    } else {
        "; start a server with `longhaul dev`, or select one with --endpoint"
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureKind {
    Failed,
    /// No node responds, or no majority of them does.
    Unreachable,
    /// The command line or its input is invalid.
    Mistyped,
    NotFound,
    Rejected,
    TimedOut,
    Interrupted,
    /// The reader of standard output has closed the pipe, as `head` does.
    Unread,
}

impl Outcome {
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Otherwise => 7,
            Self::Findings => 10,
        }
    }
}

impl FailureKind {
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Mistyped => 2,
            Self::NotFound => 3,
            Self::Unreachable => 4,
            Self::Rejected => 5,
            Self::TimedOut => 6,
            Self::Interrupted => 130,
            Self::Unread => 141,
        }
    }
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Failed, message)
    }

    /// Creates the failure for an invalid input, of which a long message keeps only the beginning.
    pub(crate) fn mistyped(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Mistyped, excerpt::message(&message.into()))
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self::new(FailureKind::Unread, ""),
            _ => Self::failed(error.to_string()),
        }
    }
}

/// Returns the innermost cause of an error, because libraries wrap the system's message in several layers that add no
/// information.
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let mut deepest = error;
    while let Some(source) = deepest.source() {
        deepest = source;
    }
    deepest.to_string()
}

/// Runs a command on its own runtime. Must be called outside any async runtime.
///
/// # Errors
/// Fails only if the runtime cannot be created. All other failures are printed and are in the exit code.
pub(crate) fn run(
    command: impl Future<Output = Result<Outcome, Failure>>,
) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(async {
        tokio::select! {
            // The command is polled first. While it still reads files or standard input, which blocks, no handler for
            // Ctrl-C is installed, so Ctrl-C ends the process at once.
            biased;
            ended = command => ended,
            () = interrupted() => Err(Failure::new(FailureKind::Interrupted, "")),
        }
    });
    // Do not wait for a thread that still reads a line from the terminal: it may never end.
    runtime.shutdown_background();
    Ok(ExitCode::from(match ended {
        Ok(outcome) => outcome.code(),
        Err(failure) => {
            if !failure.message.is_empty() {
                eprintln!("longhaul: {}", lines(&failure.message));
            }
            failure.kind.code()
        }
    }))
}

/// Resolves on Ctrl-C, or never if the signal handler cannot be installed.
async fn interrupted() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use super::*;

    #[test]
    fn a_closed_pipe_prints_no_message() {
        let unread = Failure::from(Error::from(ErrorKind::BrokenPipe));
        assert_eq!((unread.kind.code(), &*unread.message), (141, ""));
        let full = Failure::from(Error::from(ErrorKind::StorageFull));
        assert_eq!(full.kind.code(), 1);
        assert!(!full.message.is_empty());
    }
}
