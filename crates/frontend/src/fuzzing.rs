//! Entry points for fuzz targets. They process messages of clients and workers up to the call of a partition, without a
//! server or a partition.

use bytes::Bytes;
use longhaul_dispatch::StreamSpec;
use longhaul_engine::batch::{BatchResponse, ComputedBatch};
use longhaul_engine::command::{PurgeTarget, Undo};
use longhaul_engine::query::{EndedFilter, EntityQuery, InstanceFilter};
use longhaul_engine::turn::{ComputedTurn, TurnResponse};
use longhaul_engine::{Command, InstanceKey};
use longhaul_partition::ActivityResult;
use longhaul_proto::backend::v1::AddEventRequest;
use longhaul_proto::large_payloads;
use longhaul_proto::sidecar::*;
use longhaul_types::{ExecutionId, HubId, HubName, Timestamp};
use prost::Message;
use tonic::Status;

use crate::config::Config;
use crate::from_proto::{self, Purge, Signal, Skip};
use crate::history_chunks::HistoryChunks;
use crate::limits::Limits;
use crate::paging::{Key, Listing};
use crate::rpc::Rpc;
use crate::validation::RuleViolation;
use crate::validation::fields::{
    ABANDON_TOKEN, BATCH_TOKEN, COMPLETION_ID, ENTITY_ID, HISTORY_ID, INSTANCE_ID, ORCHESTRATION_ID,
};

/// Context of a call: everything except its message.
#[derive(Clone, Debug)]
pub struct Surroundings {
    /// The caller's task hub.
    pub hub: HubId,
    /// The hub's name.
    pub hub_name: HubName,
    /// The time.
    pub now: Timestamp,
    /// Limits on the contents of messages.
    pub limits: Limits,
    /// The cluster's key for tokens.
    pub key: Key,
    /// Number of ids created so far. New ids are derived from it.
    pub ids: u128,
}

/// The result of converting a call.
#[derive(Debug)]
pub enum Asked {
    /// Commands, each for the partition of its instance.
    Commands(Vec<Command>),
    /// A worker's completion of a turn.
    Turn(TurnResponse),
    /// A worker's completion of an activity.
    Activity(ActivityResult),
    /// A worker's completion of a batch of entity operations.
    Batch(BatchResponse),
    /// A turn that a client has computed.
    ComputedTurn(Box<ComputedTurn>),
    /// A batch of entity operations that a client has computed.
    ComputedBatch(ComputedBatch),
    /// A worker stream.
    Work(Box<StreamSpec>),
    /// A page of instances. If the request has a page token, also contains a new token for the same position.
    Instances(InstanceFilter, Option<String>),
    /// The same for ended instances.
    Ended(EndedFilter, Option<String>),
    /// The same for entities.
    Entities(EntityQuery, Option<String>),
    /// A read of one instance or entity.
    Look(InstanceKey),
    /// Nothing more.
    Nothing,
}

/// Returns the names of all calls.
#[must_use]
pub fn calls() -> Vec<&'static str> {
    Rpc::ALL.iter().map(|rpc| rpc.name()).collect()
}

/// Converts the message of a call. `call` is its index in [`calls`].
///
/// # Errors
/// The status that the caller would get.
///
/// # Panics
/// If there is no such call.
pub fn read(call: usize, message: &[u8], around: &mut Surroundings) -> Result<Asked, Status> {
    match Rpc::ALL[call] {
        Rpc::Hello => decode(message).map(|()| Asked::Nothing),
        Rpc::CreateTaskHub => decode(message).map(|_: CreateTaskHubRequest| Asked::Nothing),
        Rpc::DeleteTaskHub => decode(message).map(|_: DeleteTaskHubRequest| Asked::Nothing),
        Rpc::SetLargePayloadAutoPurge => {
            decode(message).map(|_: large_payloads::SetLargePayloadAutoPurgeRequest| Asked::Nothing)
        }
        Rpc::GetLargePayloadTombstones => decode(message)
            .map(|_: large_payloads::GetLargePayloadTombstonesRequest| Asked::Nothing),
        Rpc::ReportLargePayloadPurgeResults => decode(message)
            .map(|_: large_payloads::ReportLargePayloadPurgeResultsRequest| Asked::Nothing),
        Rpc::CompleteActivityTask
        | Rpc::CompleteOrchestratorTask
        | Rpc::CompleteEntityTask
        | Rpc::AbandonTaskActivityWorkItem
        | Rpc::AbandonTaskOrchestratorWorkItem
        | Rpc::AbandonTaskEntityWorkItem
        | Rpc::GetWorkItems => of_worker(Rpc::ALL[call], message, around),
        Rpc::QueryInstances
        | Rpc::ListInstanceIds
        | Rpc::QueryEntities
        | Rpc::CleanEntityStorage => listing(Rpc::ALL[call], message, around),
        Rpc::GetInstance
        | Rpc::WaitForInstanceStart
        | Rpc::WaitForInstanceCompletion
        | Rpc::StreamInstanceHistory
        | Rpc::GetEntity => look(Rpc::ALL[call], message, around.hub),
        rpc if OF_CLIENTS.contains(&rpc) => of_client(rpc, message, around),
        rpc => command(rpc, message, around),
    }
}

/// Calls that only clients that compute turns use.
const OF_CLIENTS: &[Rpc] = Rpc::ALL.split_at(Rpc::BeginWorkerDrain as usize + 1).0;

fn of_client(rpc: Rpc, message: &[u8], around: &Surroundings) -> Result<Asked, Status> {
    let (now, limits) = (around.now, &around.limits);
    match rpc {
        Rpc::CompleteOrchestrationWorkItem
        | Rpc::CompleteOrchestrationWorkItemWithExtendedSession => {
            let turn = from_proto::computed_turn(decode(message)?, now, limits)?;
            return Ok(Asked::ComputedTurn(Box::new(turn)));
        }
        Rpc::CompleteEntityWorkItem | Rpc::CompleteEntityWorkItemWithExtendedSession => {
            let batch = from_proto::computed_batch(decode(message)?, now, limits)?;
            return Ok(Asked::ComputedBatch(batch));
        }
        Rpc::AddEvent => {
            let AddEventRequest { instance, event } = decode(message)?;
            from_proto::posted(instance.unwrap_or_default(), event, now, limits)?;
        }
        _ => {}
    }
    Ok(Asked::Nothing)
}

/// Returns the messages in which framed history is streamed.
///
/// # Errors
/// If the history is damaged.
pub fn history_chunks(runs: Vec<Bytes>) -> Result<Vec<Bytes>, String> {
    let mut chunks = HistoryChunks::new(runs);
    let next = || chunks.next_chunk().transpose();
    std::iter::from_fn(next)
        .map(|chunk| chunk.map(|it| it.0).map_err(|error| error.to_string()))
        .collect()
}

fn decode<M: Message + Default>(message: &[u8]) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::invalid_argument(error.to_string()))
}

impl Surroundings {
    fn fresh(&mut self) -> ExecutionId {
        self.ids += 1;
        ExecutionId::from_random(self.ids.to_be_bytes())
    }
}

fn command(rpc: Rpc, message: &[u8], around: &mut Surroundings) -> Result<Asked, Status> {
    let (hub, now, limits) = (around.hub, around.now, around.limits.clone());
    let orchestration = |id: &str| ORCHESTRATION_ID.orchestration(hub, id);
    Ok(Asked::Commands(match rpc {
        Rpc::StartInstance => {
            let fresh = &mut || around.fresh();
            let request = decode(message)?;
            let create = from_proto::create_instance(request, false, hub, now, &limits, fresh)?;
            vec![Command::CreateInstance(Box::new(create))]
        }
        Rpc::RaiseEvent => {
            let request: RaiseEventRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            vec![from_proto::raise_event(key, request, now, &limits)?]
        }
        Rpc::TerminateInstance => {
            let request: TerminateRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            vec![from_proto::terminate(key, request, &limits)?]
        }
        Rpc::SuspendInstance => {
            let request: SuspendRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            vec![from_proto::suspend(key, request, &limits)?]
        }
        Rpc::ResumeInstance => {
            let request: ResumeRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            vec![from_proto::resume(key, request, &limits)?]
        }
        Rpc::RestartInstance => {
            let request: RestartInstanceRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            let execution = around.fresh();
            vec![Command::Restart {
                key,
                execution,
                parent_trace: None,
            }]
        }
        Rpc::RewindInstance => {
            let request: RewindInstanceRequest = decode(message)?;
            let key = orchestration(&request.instance_id)?;
            vec![Command::Rewind {
                key,
                execution: around.fresh(),
                reason: from_proto::rewind_reason(request, &limits)?,
                undo: Undo::UnhandledFailures,
            }]
        }
        Rpc::PurgeInstances => purged(from_proto::purge(decode(message)?, hub)?),
        Rpc::SkipGracefulOrchestrationTerminations => {
            let Skip { instances, reason } = from_proto::skip(decode(message)?, hub, &limits)?;
            let keys = instances.into_iter().filter_map(|(_, key)| key);
            let end = |key| Command::ForceTerminate {
                key,
                reason: reason.clone(),
            };
            keys.map(end).collect()
        }
        Rpc::SignalEntity => {
            around.ids += 1;
            let random = around.ids.to_be_bytes();
            let signal = from_proto::signal(decode(message)?, hub, now, &limits, || random)?;
            let Signal {
                key,
                request_id,
                operation: event,
                due,
            } = signal;
            vec![Command::SignalEntity {
                key,
                request_id,
                event,
                due,
            }]
        }
        other => unreachable!("{} is no command", other.name()),
    }))
}

fn purged(purge: Purge) -> Vec<Command> {
    let keys = match purge {
        Purge::One { key, .. } => Vec::from_iter(key),
        Purge::Batch(keys) => keys,
        Purge::Matching { .. } => Vec::new(),
    };
    let targets = keys.into_iter().map(|key| PurgeTarget {
        key,
        completed_at: None,
    });
    vec![Command::Purge {
        targets: targets.collect(),
    }]
}

fn of_worker(rpc: Rpc, message: &[u8], around: &Surroundings) -> Result<Asked, Status> {
    let limits = &around.limits;
    let without_token = |token: &str, id: &str| -> Result<(), RuleViolation> {
        if token.is_empty() {
            COMPLETION_ID.orchestration(around.hub, id)?;
        }
        Ok(())
    };
    Ok(match rpc {
        Rpc::CompleteOrchestratorTask => {
            let response: OrchestratorResponse = decode(message)?;
            without_token(&response.completion_token, &response.instance_id)?;
            Asked::Turn(from_proto::turn_response(response, around.now, limits))
        }
        Rpc::CompleteActivityTask => {
            let response: ActivityResponse = decode(message)?;
            without_token(&response.completion_token, &response.instance_id)?;
            Asked::Activity(from_proto::activity_result(response, limits))
        }
        Rpc::CompleteEntityTask => {
            let result: EntityBatchResult = decode(message)?;
            BATCH_TOKEN.required(&result.completion_token)?;
            // Nothing of a rejected completion is committed.
            Asked::Batch(from_proto::batch_response(result, limits).unwrap_or_default())
        }
        Rpc::GetWorkItems => Asked::Work(Box::new(from_proto::session_spec(
            decode(message)?,
            around.hub,
            None,
            None,
            &Config {
                limits: limits.clone(),
                ..Config::default()
            },
        )?)),
        Rpc::AbandonTaskActivityWorkItem => {
            let request: AbandonActivityTaskRequest = decode(message)?;
            ABANDON_TOKEN.required(&request.completion_token)?;
            Asked::Nothing
        }
        Rpc::AbandonTaskOrchestratorWorkItem => {
            let request: AbandonOrchestrationTaskRequest = decode(message)?;
            ABANDON_TOKEN.required(&request.completion_token)?;
            Asked::Nothing
        }
        _ => {
            let request: AbandonEntityTaskRequest = decode(message)?;
            ABANDON_TOKEN.required(&request.completion_token)?;
            Asked::Nothing
        }
    })
}

fn listing(rpc: Rpc, message: &[u8], around: &Surroundings) -> Result<Asked, Status> {
    let (hub, key) = (around.hub, &around.key);
    let token = |listing: Listing, after: Option<_>| after.map(|it| listing.token(&it, key));
    Ok(match rpc {
        Rpc::QueryInstances => {
            match from_proto::instance_query(decode(message)?, hub, &around.hub_name, key)? {
                Some(page) => Asked::Instances(page.filter, token(page.listing, page.after)),
                None => Asked::Nothing,
            }
        }
        Rpc::ListInstanceIds => {
            let page = from_proto::list_ids(decode(message)?, hub, key)?;
            let next = page.after.map(|it| page.listing.token(&it, key));
            Asked::Ended(page.filter, next)
        }
        Rpc::QueryEntities => {
            let page = from_proto::entity_query(decode(message)?, hub, key)?;
            let next = page.after.map(|it| page.listing.token(&it, key));
            Asked::Entities(page.query, next)
        }
        _ => {
            from_proto::clean_entity_storage(&decode(message)?)?;
            Asked::Nothing
        }
    })
}

fn look(rpc: Rpc, message: &[u8], hub: HubId) -> Result<Asked, Status> {
    let key = match rpc {
        Rpc::StreamInstanceHistory => {
            let request: StreamInstanceHistoryRequest = decode(message)?;
            HISTORY_ID.instance(hub, &request.instance_id)?
        }
        Rpc::GetEntity => {
            let request: GetEntityRequest = decode(message)?;
            ENTITY_ID.entity(hub, &request.instance_id)?
        }
        _ => {
            let request: GetInstanceRequest = decode(message)?;
            INSTANCE_ID.instance(hub, &request.instance_id)?
        }
    };
    Ok(Asked::Look(key))
}
