//! CompleteOrchestratorTask: the completion of a turn, whole or in parts.
//!
//! ```text
//!   part 0, part 1, … ─► buffered with the lease ────┐
//!   last part, or the whole completion ──────────────┴─► decided and committed as one
//! ```

use std::hash::{DefaultHasher, Hash, Hasher};

use longhaul_dispatch::{AbandonDelay, Attribution, LeaseId, TokenlessResponse, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_engine::turn::TurnResponse;
use longhaul_partition::{Partition, ProposeError};
use longhaul_proto::sidecar::{CompleteTaskResponse, OrchestratorResponse};
use longhaul_routing::{CompletionKind, PartitionClient};
use longhaul_types::{HubId, InstanceId};
use prost::Message;
use tonic::{Request, Status};

use super::completion::{self, Completed, CompletionContext};
use super::{Completion, RpcResult, TaskHubService};
use crate::from_proto;
use crate::rpc::Rpc;
use crate::validation::fields::{COMPLETION_ID, PART_TOKEN};
use crate::validation::rules::REQUIRED;

impl Completion for OrchestratorResponse {
    fn serve(
        service: &TaskHubService,
        request: Request<Box<Self>>,
    ) -> impl Future<Output = RpcResult<CompleteTaskResponse>> + Send {
        service.respond(Rpc::CompleteOrchestratorTask, call(service, request))
    }
}

/// Accepts a stale completion without effect: the .NET worker repeats calls whose response was lost, and the Java worker
/// closes its stream on any error.
async fn call(
    service: &TaskHubService,
    request: Request<Box<OrchestratorResponse>>,
) -> Result<CompleteTaskResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let response = request.into_inner();
    if let Some((client, lease)) = find(service, hub, &response)? {
        let context = &service.completions;
        let here = |partition: Partition, response| async move {
            complete(context, &partition, hub, lease, response, false).await
        };
        completion::run(&client, hub, CompletionKind::Turn, None, response, here).await?;
    }
    Ok(CompleteTaskResponse {})
}

/// Returns the partition of the turn, and its lease. Workers built on the older contract do not echo the completion
/// token, and send the completion in one piece; an instance has at most one leased turn.
fn find(
    service: &TaskHubService,
    hub: HubId,
    response: &OrchestratorResponse,
) -> Result<Option<(PartitionClient, Option<LeaseId>)>, Status> {
    let router = &service.dependencies.router;
    if response.completion_token.is_empty() {
        if part(response) != Part::Last {
            return Err(PART_TOKEN.reject(&REQUIRED, "").into());
        }
        let key = COMPLETION_ID.orchestration(hub, &response.instance_id)?;
        return Ok(Some((router.client(&key), None)));
    }
    let found = router.by_token(hub, WorkKind::Orchestration, &response.completion_token);
    Ok(found.map(|(client, lease)| (client, Some(lease))))
}

/// Completes the turn, or buffers a part of its completion, if the turn is leased here. `is_repeated` says whether this
/// partition may have got the same call before.
pub(super) async fn complete(
    context: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    lease: Option<LeaseId>,
    response: Box<OrchestratorResponse>,
    is_repeated: bool,
) -> Result<Completed<Box<OrchestratorResponse>>, ProposeError> {
    let lease = match (lease, part(&response)) {
        (Some(id), Part::LostHistory) => {
            return Ok(match partition.abandon(id, AbandonDelay::None) {
                true => Completed::Yes,
                false => Completed::NotLeased(response),
            });
        }
        (Some(id), Part::Partial { index }) => {
            return Box::pin(buffer(context, partition, hub, id, index, response)).await;
        }
        (Some(id), Part::Last) => partition.turn_lease(id),
        (None, _) => {
            let id = InstanceId::trusted(response.instance_id.as_str());
            let completion = TokenlessResponse {
                digest: digest(&response),
                is_repeated,
            };
            match partition.turn_lease_of(&InstanceKey::new(hub, id), completion) {
                Attribution::Lease(lease) => Some(lease),
                Attribution::Unconfirmed => return Ok(Completed::Yes),
                Attribution::Late => None,
            }
        }
    };
    let Some(mut lease) = lease else {
        return Ok(Completed::NotLeased(response));
    };
    let last = converted(context, hub, *response);
    // Earlier parts stay buffered until the lease ends, because a worker whose call fails repeats only the last part.
    let whole = match lease.earlier.take() {
        Some(earlier) => after(earlier, last),
        None => last,
    };
    let whole = from_proto::whole(whole, &context.limits_in(hub));
    if let Some(interceptor) = &context.interceptor {
        interceptor.turn(partition, lease, whole).await?;
    } else {
        partition.complete_turn(lease, whole).await?;
    }
    Ok(Completed::Yes)
}

/// Returns a number that is equal for completions that decide the same. The Go SDK sends its actions in a random order.
fn digest(response: &OrchestratorResponse) -> u64 {
    let mut actions = Vec::from_iter(&response.actions);
    actions.sort_by_key(|action| action.id);
    let mut hasher = DefaultHasher::new();
    response.custom_status.hash(&mut hasher);
    for action in actions {
        action.encode_to_vec().hash(&mut hasher);
    }
    hasher.finish()
}

/// The content of a call.
#[derive(Debug, PartialEq, Eq)]
enum Part {
    /// No actions. The worker has lost its copy of the history, and requests the whole history.
    LostHistory,
    /// Some of the actions. More calls follow.
    Partial { index: i32 },
    /// All actions, or the last of them.
    Last,
}

#[expect(
    deprecated,
    reason = "the .NET and Java SDKs still send completions in parts"
)]
fn part(response: &OrchestratorResponse) -> Part {
    if response.requires_history {
        Part::LostHistory
    } else if response.is_partial {
        Part::Partial {
            index: response.chunk_index.unwrap_or(0).max(0),
        }
    } else {
        Part::Last
    }
}

fn converted(
    context: &CompletionContext,
    hub: HubId,
    response: OrchestratorResponse,
) -> TurnResponse {
    from_proto::turn_response(response, context.clock.now(), &context.limits_in(hub))
}

/// Buffers a part of a completion. Parts that are too large together fail the orchestration, because its worker would send
/// the same completion again.
async fn buffer(
    context: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    id: LeaseId,
    index: i32,
    response: Box<OrchestratorResponse>,
) -> Result<Completed<Box<OrchestratorResponse>>, ProposeError> {
    if !partition.knows(id) {
        return Ok(Completed::NotLeased(response));
    }
    let bytes = response.encoded_len();
    let part = converted(context, hub, *response);
    if let Err(too_large) = partition.buffer_partial(id, index, part, bytes)
        && let Some(lease) = partition.turn_lease(id)
    {
        let rejected = TurnResponse {
            actions: vec![from_proto::rejected(too_large.to_string())],
            ..TurnResponse::default()
        };
        partition.complete_turn(lease, rejected).await?;
    }
    Ok(Completed::Yes)
}

/// Joins two parts. The actions are in order, and the first part determines everything else.
fn after(earlier: TurnResponse, last: TurnResponse) -> TurnResponse {
    let TurnResponse {
        mut actions,
        custom_status,
        trace,
        events_processed,
    } = earlier;
    actions.extend(last.actions);
    TurnResponse {
        actions,
        custom_status: custom_status.or(last.custom_status),
        trace: trace.or(last.trace),
        events_processed,
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::turn::{Action, Decided};

    use super::*;

    #[test]
    #[expect(
        deprecated,
        reason = "the .NET and Java SDKs still send completions in parts"
    )]
    fn a_call_is_whole_partial_or_a_plea_for_history() {
        let response = |requires_history, is_partial, chunk_index| OrchestratorResponse {
            requires_history,
            is_partial,
            chunk_index,
            ..Default::default()
        };
        let cases = [
            (response(false, false, None), Part::Last),
            (response(false, false, Some(3)), Part::Last),
            (response(false, true, None), Part::Partial { index: 0 }),
            (response(false, true, Some(2)), Part::Partial { index: 2 }),
            (response(false, true, Some(-2)), Part::Partial { index: 0 }),
            (response(true, true, Some(1)), Part::LostHistory),
        ];
        for (response, expected) in cases {
            assert_eq!(part(&response), expected, "{response:?}");
        }
    }

    #[test]
    fn completions_agree_if_only_the_order_of_their_actions_differs() {
        use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType::ScheduleTask;
        use longhaul_proto::sidecar::{OrchestratorAction, ScheduleTaskAction};
        let of = |inputs: &[(i32, &str)], custom_status: Option<&str>| {
            let action = |(id, input): &(i32, &str)| OrchestratorAction {
                id: *id,
                orchestrator_action_type: Some(ScheduleTask(ScheduleTaskAction {
                    input: Some((*input).to_owned()),
                    ..Default::default()
                })),
            };
            digest(&OrchestratorResponse {
                actions: inputs.iter().map(action).collect(),
                custom_status: custom_status.map(str::to_owned),
                ..Default::default()
            })
        };
        let completion = of(&[(0, "Ann"), (1, "Bob")], None);
        assert_eq!(of(&[(1, "Bob"), (0, "Ann")], None), completion);
        for other in [
            of(&[(0, "Bob"), (1, "Ann")], None),
            of(&[(0, "Ann")], None),
            of(&[(0, "Ann"), (1, "Bob")], Some("paid")),
        ] {
            assert_ne!(other, completion);
        }
    }

    #[test]
    fn parts_are_joined_in_order_under_what_the_first_one_says() {
        let part = |id, custom_status: Option<&'static str>, events_processed| TurnResponse {
            actions: vec![Decided {
                id,
                action: Action::Rejected(String::new()),
            }],
            custom_status: custom_status.map(Into::into),
            trace: None,
            events_processed,
        };
        let whole = after(part(1, None, Some(4)), part(2, Some("late"), Some(0)));
        assert_eq!(
            whole.actions.iter().map(|it| it.id).collect::<Vec<_>>(),
            [1, 2]
        );
        assert_eq!(whole.custom_status.as_deref(), Some(&b"late"[..]));
        assert_eq!(whole.events_processed, Some(4));
        let whole = after(part(1, Some("early"), None), part(2, Some("late"), Some(0)));
        assert_eq!(whole.custom_status.as_deref(), Some(&b"early"[..]));
        assert_eq!(whole.events_processed, None);
    }
}
