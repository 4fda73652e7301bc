//! Tells a failed orchestration from a worker that could not fetch the history.
//!
//! A long history is not in the work item, and the worker fetches it with another call. Source: if that call breaks, .NET 1.25
//! and later versions of the JavaScript SDK complete the turn with a failure of the orchestration.

use longhaul_engine::Status;
use longhaul_engine::turn::{Action, Decided, TurnResponse};

/// The type of the exception that .NET throws if a call fails.
const TRANSPORT_ERROR: &[u8] = b"Grpc.Core.RpcException";

/// How far the history of a leased turn has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HistoryFetch {
    /// It was in the work item.
    #[default]
    NotNeeded,
    /// It was not sent to its end, or the worker's stream was lost.
    Incomplete,
    /// It was handed to the connection to its end. That may still have broken with the end in its buffers.
    Sent,
}

impl HistoryFetch {
    /// Returns whether a response is a failure that may be due to the fetch, and not to the orchestrator.
    pub fn explains(self, response: &TurnResponse) -> bool {
        let [
            Decided {
                id,
                action:
                    Action::Complete {
                        status: Status::Failed,
                        failure,
                        ..
                    },
            },
        ] = &response.actions[..]
        else {
            return false;
        };
        match self {
            Self::NotNeeded => false,
            Self::Incomplete => true,
            // An orchestrator that has run numbers its actions.
            Self::Sent => {
                *id <= 0
                    && failure
                        .as_ref()
                        .is_some_and(|it| error_type(it) == Some(TRANSPORT_ERROR))
            }
        }
    }
}

fn error_type(failure: &[u8]) -> Option<&[u8]> {
    let mut fields = longhaul_engine::history::fields::Fields::of(failure).map_while(Result::ok);
    fields
        .find(|field| field.number == 1)
        .map(|field| field.content())
}

#[cfg(test)]
mod tests {
    use longhaul_engine::history::event::failure_details;

    use super::*;

    fn failing(id: i32, error_type: &str) -> TurnResponse {
        let action = Action::Complete {
            status: Status::Failed,
            result: None,
            failure: Some(failure_details(error_type, "broken")),
        };
        TurnResponse {
            actions: vec![Decided { id, action }],
            ..TurnResponse::default()
        }
    }

    #[test]
    fn only_a_failure_without_the_history_is_blamed_on_the_fetch() {
        use HistoryFetch::{Incomplete, NotNeeded, Sent};
        let transport = "Grpc.Core.RpcException";
        for (fetch, response, is_explained) in [
            (Incomplete, failing(0, "Error"), true),
            (Sent, failing(0, transport), true),
            (Sent, failing(7, transport), false),
            (Sent, failing(0, "Error"), false),
            (NotNeeded, failing(0, transport), false),
            (Incomplete, TurnResponse::default(), false),
        ] {
            assert_eq!(
                fetch.explains(&response),
                is_explained,
                "{fetch:?} {response:?}"
            );
        }
    }
}
