//! Errors of connecting to a server and of calling it.

use tonic::{Code, Status};

use crate::endpoint::InvalidEndpoint;

/// The client could not connect to the server.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The endpoint is invalid.
    #[error(transparent)]
    Endpoint(#[from] InvalidEndpoint),
    /// No server accepts connections at the URL.
    #[error("cannot connect to {url}: {reason}")]
    Unreachable {
        /// The server's URL.
        url: String,
        /// The operating system's error message.
        reason: String,
    },
}

impl ConnectError {
    pub(crate) fn unreachable(url: &str, fault: &tonic::transport::Error) -> Self {
        // The transport wraps the system's error in several layers that add no information.
        let mut deepest: &dyn std::error::Error = fault;
        while let Some(source) = deepest.source() {
            deepest = source;
        }
        Self::Unreachable {
            url: url.to_owned(),
            reason: deepest.to_string(),
        }
    }
}

/// A call that failed: the server returned an error, or the connection was lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{rpc}: {code:?}: {message}")]
pub struct CallError {
    /// The RPC's name on the wire.
    pub rpc: &'static str,
    /// The gRPC status code.
    pub code: Code,
    /// The error message of the server or of the transport.
    pub message: String,
}

impl CallError {
    pub(crate) fn new(rpc: &'static str, status: Status) -> Self {
        Self {
            rpc,
            code: status.code(),
            message: status.message().to_owned(),
        }
    }

    /// Returns whether the same call may succeed when it is repeated a little later.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.code,
            // The transport cancels the calls that it has not sent yet when a server closes the connection.
            Code::Unavailable
                | Code::Unknown
                | Code::DeadlineExceeded
                | Code::Internal
                | Code::Cancelled
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_on_a_connection_that_closes_can_be_repeated() {
        let error = |status| CallError::new("CompleteActivityTask", status);
        assert!(error(Status::cancelled("operation was canceled")).is_transient());
        assert!(!error(Status::permission_denied("no")).is_transient());
    }
}
