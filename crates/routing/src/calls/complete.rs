//! Forwards completions of workers.

use longhaul_partition::ComputedOutcome;
use longhaul_proto::routing::v1::{self as wire, request, response};
use longhaul_types::HubId;
use response::judged::Judged;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::required;
use crate::completions::{CompletionKind, CompletionResult, ForwardedCompletion};
use crate::errors::{Failure, ProposeError};
use crate::partition_client::PartitionClient;
use crate::retry::RetryLimit;

impl PartitionClient {
    /// Forwards a completion to the leader. Retries for as long as the worker waits, because most SDKs drop a
    /// completion that is rejected, and its work item would stay leased.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the same completion may be sent again.
    pub async fn complete(
        &self,
        completion: ForwardedCompletion,
    ) -> Result<CompletionResult, ProposeError> {
        Ok(self.run(completion, RetryLimit::CallerLifetime).await?)
    }
}

impl Call for ForwardedCompletion {
    type Reply = CompletionResult;
    type Message = request::WorkerAnswer;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader
            .completions
            .complete(leader.partition.clone(), self)
            .await?)
    }

    fn note_repetition(&mut self) {
        self.is_repeated = true;
    }

    fn encode(&self) -> Request {
        Request::Answer(request::WorkerAnswer {
            hub: self.hub.0,
            kind: kind_to_wire(self.kind).into(),
            encoded_message: self.message.clone(),
            is_repeated: self.is_repeated,
            worker: self.worker.as_deref().unwrap_or_default().to_owned(),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            hub: HubId(message.hub),
            kind: kind(message.kind())?,
            message: message.encoded_message,
            is_repeated: message.is_repeated,
            worker: (!message.worker.is_empty()).then(|| message.worker.into()),
        })
    }

    fn encode_reply(result: Self::Reply) -> Response {
        let judged = match result {
            CompletionResult::Nothing | CompletionResult::Late => {
                let is_late = result == CompletionResult::Late;
                return Response::ToldNothing(response::Told { is_late });
            }
            CompletionResult::Next(encoded_events) => {
                return Response::Next(response::Next { encoded_events });
            }
            CompletionResult::Computed(ComputedOutcome::Committed { call }) => {
                Judged::Committed(call)
            }
            CompletionResult::Computed(ComputedOutcome::Unknown) => {
                Judged::Unknown(response::Nothing {})
            }
            CompletionResult::Computed(ComputedOutcome::Rejected(why)) => Judged::Rejected(why),
        };
        Response::Judged(response::Judged {
            judged: Some(judged),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let judged = match response {
            Response::ToldNothing(told) if told.is_late => return Ok(CompletionResult::Late),
            Response::ToldNothing(_) => return Ok(CompletionResult::Nothing),
            Response::Next(next) => return Ok(CompletionResult::Next(next.encoded_events)),
            other => required(variant!(Judged, other)?.judged, "judged")?,
        };
        Ok(CompletionResult::Computed(match judged {
            Judged::Committed(call) => ComputedOutcome::Committed { call },
            Judged::Unknown(_) => ComputedOutcome::Unknown,
            Judged::Rejected(why) => ComputedOutcome::Rejected(why),
        }))
    }
}

/// Defines the conversions between the kinds of completions and those on the wire, which have the same names.
macro_rules! kinds {
    ($($kind:ident),+) => {
        fn kind_to_wire(kind: CompletionKind) -> wire::AnswerKind {
            match kind {
                $(CompletionKind::$kind => wire::AnswerKind::$kind,)+
            }
        }

        fn kind(kind: wire::AnswerKind) -> Result<CompletionKind, Malformed> {
            match kind {
                wire::AnswerKind::Unspecified => Err(Malformed::Value("kind of completion")),
                $(wire::AnswerKind::$kind => Ok(CompletionKind::$kind),)+
            }
        }
    };
}

kinds! {
    Turn, Activity, Batch, AbandonTurn, AbandonActivity, AbandonBatch, ComputedTurn, ComputedTurnKept, ComputedBatch,
    ComputedBatchKept, ActivityEvent, ReleaseTurn, ReleaseBatch, GoOnTurn, GoOnBatch
}
