//! Entity batches: takes the next operations of an entity for a worker, and turns the worker's response into a command.

mod computed;

use std::fmt::Display;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
pub use computed::{ComputedBatch, TooManyDone, from_computed};
use longhaul_types::{ExecutionId, InstanceId, Timestamp, limits};

use crate::command::{CompleteBatch, StateChange};
use crate::entity::{FailureCount, Failures, Operation, Queued};
use crate::history::entity_event::{self, OperationText};
use crate::history::event::{self, INBOUND};
use crate::history::read::operation_name;
use crate::instance::Tags;
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::message::{Creation, Message, MessageBody};
use crate::tables::{TableFault, Tables};

/// A batch of operations as handed to a worker, with the context that is needed to process the response.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The entity and the operations that are leased.
    pub context: BatchContext,
    /// The entity's state.
    pub state: Option<Bytes>,
    /// Encoded operation events in order, without framing.
    pub events: Vec<Bytes>,
}

/// Identifies a leased batch, to check the response to it and turn it into a command.
#[derive(Clone, Debug)]
pub struct BatchContext {
    /// The entity.
    pub key: InstanceKey,
    /// [`crate::Entity::batches`] when the batch was taken. A response is stale if the entity's count has changed.
    pub batch: u64,
    /// Identifies the batch to the worker. It stays the same when the batch is redelivered; the next batch gets another
    /// one.
    pub execution: ExecutionId,
    /// For each operation, the id of the request and whether a caller waits for the result.
    pub operations: Vec<(Arc<str>, bool)>,
    /// For each operation, its name.
    pub names: Vec<String>,
}

impl BatchContext {
    /// Returns the name of each operation, and whether a caller waits for its result.
    fn named(&self) -> impl Iterator<Item = (&str, bool)> {
        let operations = self.names.iter().zip(&self.operations);
        operations.map(|(name, (_, waits))| (name.as_str(), *waits))
    }
}

/// Reads the next batch of an entity, or returns `None` if it has no operations ready. The operations stay queued until
/// the batch is committed.
///
/// # Errors
/// [`TableFault`] if the entity cannot be read.
pub fn take_batch(tables: &mut dyn Tables, key: &InstanceKey) -> Result<Option<Batch>, TableFault> {
    take_batch_up_to(tables, key, limits::ENTITY_BATCH_OPERATIONS_MAX)
}

/// Does the same for a batch of at most `operations_max` operations, and at least one.
///
/// # Errors
/// [`TableFault`] if the entity cannot be read.
pub fn take_batch_up_to(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    operations_max: usize,
) -> Result<Option<Batch>, TableFault> {
    let Some(entity) = tables.entity(key)? else {
        return Ok(None);
    };
    if !entity.batch_ready() {
        return Ok(None);
    }
    let (state, batch) = (entity.state.clone(), entity.batches);
    let mut bytes = state.as_ref().map_or(0, Bytes::len);
    let mut taken: Vec<Operation> = Vec::new();
    visit_ready(tables, key, |operation| {
        bytes += operation.event.len();
        if !taken.is_empty() && bytes > limits::WORK_ITEM_BYTES_MAX {
            return ControlFlow::Break(());
        }
        taken.push(operation.clone());
        match taken.len() < operations_max {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    })?;
    Ok(Some(Batch {
        context: BatchContext {
            key: key.clone(),
            batch,
            execution: ExecutionId::derived(key.id.as_str(), batch),
            operations: taken
                .iter()
                .map(|it| (it.request_id.clone(), it.caller.is_some()))
                .collect(),
            names: taken.iter().map(|it| operation_name(&it.event)).collect(),
        },
        state,
        events: taken.into_iter().map(|it| it.event).collect(),
    }))
}

/// Passes the operations that an entity can run now to `visitor`, in order, until it breaks.
///
/// # Errors
/// [`TableFault`] if they cannot be read.
pub fn visit_ready(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    mut visitor: impl FnMut(&Operation) -> ControlFlow<()>,
) -> Result<(), TableFault> {
    if tables.entity(key)?.is_some_and(|it| it.lock.is_some()) {
        return queue::visit(tables, key, visitor);
    }
    queue::visit(tables, key, |queued: &Queued| {
        queued
            .operation()
            .map_or(ControlFlow::Break(()), &mut visitor)
    })
}

/// A worker's response to a batch, as decoded by the frontend.
#[derive(Clone, Debug, Default)]
pub struct BatchResponse {
    /// Results of the first operations, in order.
    pub results: Vec<OperationResult>,
    /// The state after these operations; `None` deletes it.
    pub state: Option<Bytes>,
    /// Signals and orchestration starts that the operations requested.
    pub actions: Vec<EntityAction>,
    /// Encoded `TaskFailureDetails` if the worker could not run the batch.
    pub failure: Option<Bytes>,
    /// The worker needs the entity's state and has not cached it: it asks for the batch again, with the state.
    pub requires_state: bool,
}

/// How an operation ended.
#[derive(Clone, Debug)]
pub enum OperationResult {
    /// With a result.
    Completed(Option<Bytes>),
    /// With encoded `TaskFailureDetails`.
    Failed(Bytes),
    /// With a result that is too large. A call fails with these encoded `TaskFailureDetails`; a signal needs no result.
    TooLarge(Bytes),
}

/// A signal or an orchestration start that an operation requests.
#[derive(Clone, Debug)]
pub enum EntityAction {
    /// Signal an entity.
    Signal {
        /// Id of the entity.
        target: String,
        /// Operation.
        operation: String,
        /// Input.
        input: Option<Bytes>,
        /// Not before this time.
        scheduled: Option<Timestamp>,
    },
    /// Start an orchestration without a parent.
    Start {
        /// Its id; empty lets the server choose.
        instance: String,
        /// Name.
        name: String,
        /// Version.
        version: Option<String>,
        /// Input.
        input: Option<Bytes>,
        /// Not before this time.
        scheduled: Option<Timestamp>,
        /// Tags.
        tags: Tags,
        /// Encoded `TraceContext`.
        trace: Option<Bytes>,
    },
}

/// Decision on a worker's response to a batch.
#[derive(Clone, Debug)]
pub enum BatchDecision {
    /// Commit the operations that were run.
    Commit(Box<CompleteBatch>),
    /// No operation was run because the worker needs the state. Offer the batch again immediately.
    Again,
    /// No operation could be run. Offer the batch again later. Holds the encoded failure details if the worker sent
    /// any. Source: a worker reports such a failure together with an empty state, which must not delete the entity's
    /// state.
    Later(Option<Bytes>),
}

/// Decides what to do with a worker's response. `fresh` returns a new unique id on each call.
#[must_use]
pub fn decide(
    context: &BatchContext,
    response: BatchResponse,
    at: Timestamp,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> BatchDecision {
    let whole = response.results.len() >= context.operations.len();
    if response.requires_state {
        return BatchDecision::Again;
    }
    if response.failure.is_some() && !whole || response.results.is_empty() {
        return BatchDecision::Later(response.failure);
    }
    BatchDecision::Commit(Box::new(complete(context, response, at, fresh)))
}

/// Returns the command that commits the operations for which a response has results.
#[must_use]
pub fn complete(
    context: &BatchContext,
    response: BatchResponse,
    at: Timestamp,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> CompleteBatch {
    let responses = context.operations.iter().zip(&response.results);
    let responses = responses.map(|((request_id, waits), result)| match result {
        _ if !waits => Bytes::new(),
        OperationResult::Completed(output) => {
            entity_event::operation_completed(at, request_id, output.as_deref())
        }
        OperationResult::Failed(failure) | OperationResult::TooLarge(failure) => {
            entity_event::operation_failed(at, request_id, failure)
        }
    });
    let responses = responses.collect();
    let results = context.named().zip(&response.results);
    let failed = results.filter_map(|((name, waits), result)| match result {
        OperationResult::Failed(failure) => Some((name, failure)),
        OperationResult::TooLarge(failure) if waits => Some((name, failure)),
        OperationResult::TooLarge(_) | OperationResult::Completed(_) => None,
    });
    let failed = FailureCount::of(at, failed);
    let mut messages = Vec::with_capacity(response.actions.len());
    let mut dropped = Vec::new();
    for action in response.actions {
        match message(context, action, at, fresh) {
            Ok(message) => messages.push(message),
            Err(undeliverable) => dropped.push(undeliverable),
        }
    }
    CompleteBatch {
        key: context.key.clone(),
        batch: context.batch,
        state: StateChange::Set(response.state),
        responses,
        messages,
        response_id: 0,
        failures: Failures {
            failed,
            dropped: FailureCount::of(at, dropped),
        },
    }
}

/// Returns the command that gives up on a batch that no worker can run, or whose outcome cannot be committed: callers get
/// `failure`, signals are dropped, and the entity's state stays as it is.
#[must_use]
pub fn give_up(context: &BatchContext, failure: &[u8], at: Timestamp) -> CompleteBatch {
    let responses = context.operations.iter().map(|(request_id, waits)| {
        if *waits {
            entity_event::operation_failed(at, request_id, failure)
        } else {
            Bytes::new()
        }
    });
    let count = |are_calls: bool| {
        let operations = context.named().filter(|(_, waits)| *waits == are_calls);
        FailureCount::of(at, operations.map(|(name, _)| (name, failure)))
    };
    CompleteBatch {
        key: context.key.clone(),
        batch: context.batch,
        state: StateChange::Keep,
        responses: responses.collect(),
        messages: Vec::new(),
        response_id: 0,
        failures: Failures {
            failed: count(true),
            dropped: count(false),
        },
    }
}

/// The name in a message that cannot be sent, and encoded `TaskFailureDetails` that say why.
type Undeliverable = (String, Bytes);

fn undeliverable(name: &str, why: impl Display) -> Undeliverable {
    let message = format!("the entity has sent a signal or started an orchestration, but {why}");
    (
        name.to_owned(),
        event::failure_details("InvalidTarget", &message),
    )
}

/// Checks that an entity can signal this target.
fn signal_target(target: &str, operation: &str) -> Result<InstanceId, Undeliverable> {
    InstanceId::parse_entity(target).map_err(|invalid| undeliverable(operation, invalid))
}

/// Checks that an entity can start an orchestration with this id and name.
fn start_target(instance: &str, name: &str) -> Result<InstanceId, Undeliverable> {
    if name.is_empty() {
        return Err(undeliverable(name, "the orchestration has no name"));
    }
    InstanceId::parse(instance).map_err(|invalid| undeliverable(name, invalid))
}

/// Converts an action into a message.
fn message(
    context: &BatchContext,
    action: EntityAction,
    at: Timestamp,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> Result<Message, Undeliverable> {
    let (target, body) = match action {
        EntityAction::Signal {
            target,
            operation,
            input,
            scheduled,
        } => {
            let target = signal_target(&target, &operation)?;
            let request_id = fresh();
            let text = OperationText {
                request_id: request_id.as_str(),
                operation: &operation,
                scheduled,
                input: input.as_deref(),
                target: target.as_str(),
            };
            let operation = Operation {
                caller: None,
                request_id: request_id.as_str().into(),
                event: entity_event::operation_signaled(INBOUND, at, text),
            };
            let body = MessageBody::Operation {
                operation,
                sender: None,
                due: scheduled,
            };
            (target, body)
        }
        EntityAction::Start {
            instance,
            name,
            version,
            input,
            scheduled,
            tags,
            trace,
        } => {
            let generated = fresh();
            let target = match instance.is_empty() {
                true => start_target(generated.as_str(), &name)?,
                false => start_target(&instance, &name)?,
            };
            let creation = Creation {
                execution: fresh(),
                name: name.into(),
                version: version.map(Into::into),
                input,
                scheduled_start: scheduled.filter(|start| *start > at),
                tags: (!tags.is_empty()).then(|| Arc::new(tags)),
                parent: None,
                parent_trace: trace,
                request_fingerprint: 0,
            };
            (target, MessageBody::Start(Box::new(creation)))
        }
    };
    let target = InstanceKey::new(context.key.hub, target);
    Ok(Message { target, body })
}

/// Returns the failure details for a batch that no worker could run, if the workers reported no reason.
#[must_use]
pub fn unexplained_failure() -> Bytes {
    event::failure_details(
        "EntityBatchFailed",
        "no worker could run the operations of the entity",
    )
}
