//! A generator for each kind of command. Each prepares the state that makes its command expensive. The main instance is `a`.

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::blobs::BlobChange;
use longhaul_engine::command::{
    CompleteBatch, CreateInstance, DueOperation, DueTimer, PurgeTarget, ReusePolicy, StateChange,
    Undo,
};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::history::event;
use longhaul_engine::instance::Tags;
use longhaul_engine::message::{Creation, Message, MessageBody};
use longhaul_engine::rewind::FromStep;
use longhaul_engine::seal::Seal;
use longhaul_engine::turn::{Action, OperationRequest};
use longhaul_engine::{Command, FeatureLevel, InstanceKey, RequestId, Status, Tables, cancel};
use longhaul_types::{PartitionId, Timestamp, limits};

use crate::stage::{HUB, Stage, key};

const ALL: usize = limits::ACTIONS_DEFAULT;

/// Number of items for the commands that need not have the most, to keep the test quick.
const SOME: usize = limits::DELIVERY_MESSAGES_MAX;

const HOUR: Duration = Duration::from_secs(3_600);

// === Parts ===

fn creation(stage: &mut Stage) -> Creation {
    Creation {
        execution: stage.fresh(),
        name: "Order".into(),
        version: None,
        input: stage.payload(),
        scheduled_start: None,
        tags: Some(Arc::new(stage.tags())),
        parent: None,
        parent_trace: None,
        request_fingerprint: 0,
    }
}

fn start_command(id: &str, creation: Creation) -> Command {
    Command::CreateInstance(Box::new(CreateInstance {
        key: key(id),
        creation,
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    }))
}

fn small_start(stage: &mut Stage, id: &str) -> Command {
    let creation = Creation {
        input: None,
        tags: None,
        ..creation(stage)
    };
    start_command(id, creation)
}

fn start(stage: &mut Stage) {
    let command = small_start(stage, "a");
    stage.apply([command]);
}

fn run(stage: &mut Stage, actions: Vec<Action>) {
    start(stage);
    stage.take_turn("a", 0, actions);
}

fn activity(stage: &mut Stage, _: usize) -> Action {
    Action::ScheduleTask {
        name: "Step".into(),
        version: None,
        input: stage.payload(),
        tags: stage.tags(),
        trace: None,
    }
}

fn small_activity() -> Action {
    Action::ScheduleTask {
        name: "Step".into(),
        version: None,
        input: None,
        tags: Tags::new(),
        trace: None,
    }
}

fn child(stage: &mut Stage, number: usize) -> Action {
    Action::CreateChild {
        instance: format!("child {number}"),
        name: "Part".into(),
        version: None,
        input: stage.payload(),
        tags: stage.tags(),
        trace: None,
    }
}

fn small_child(_: &mut Stage, number: usize) -> Action {
    Action::CreateChild {
        instance: format!("child {number}"),
        name: "Part".into(),
        version: None,
        input: None,
        tags: Tags::new(),
        trace: None,
    }
}

fn timer(stage: &mut Stage, _: usize) -> Action {
    let fire_at = stage.now + HOUR;
    Action::CreateTimer { fire_at }
}

fn any_action(stage: &mut Stage, number: usize) -> Action {
    match stage.random.u8(..5) {
        0 => activity(stage, number),
        1 => child(stage, number),
        2 => timer(stage, number),
        3 => Action::SendEvent {
            instance: "a".into(),
            name: "news".into(),
            data: stage.payload(),
        },
        _ => Action::EntityOperation(OperationRequest {
            call: stage.random.bool(),
            target: format!("@account@{number}"),
            request_id: format!("request {number}"),
            operation: "add".into(),
            input: stage.payload(),
            scheduled: None,
        }),
    }
}

fn failure() -> Action {
    Action::Complete {
        status: Status::Failed,
        result: None,
        failure: None,
    }
}

fn raised(stage: &mut Stage) -> bytes::Bytes {
    event::event_raised(stage.now, "news", stage.payload().as_deref())
}

fn start_message(stage: &mut Stage, number: usize) -> Message {
    Message {
        target: key(&format!("started {number}")),
        body: MessageBody::Start(Box::new(creation(stage))),
    }
}

fn signal_at(stage: &mut Stage, number: usize, due: Option<Timestamp>) -> Command {
    let (request_id, input) = (
        number.to_string(),
        stage.payload().filter(|_| due.is_none()),
    );
    let text = OperationText {
        request_id: &request_id,
        operation: "add",
        scheduled: due,
        input: input.as_deref(),
        target: "@account@a",
    };
    Command::SignalEntity {
        key: key(text.target),
        request_id: text.request_id.into(),
        event: entity_event::operation_signaled(event::INBOUND, stage.now, text),
        due,
    }
}

/// Starts small instances, and returns their keys.
fn instances(stage: &mut Stage) -> Vec<InstanceKey> {
    let keys = stage.items(SOME, |_, number| key(&number.to_string()));
    let starts = keys.iter().map(|it| small_start(stage, it.id.as_str()));
    let starts = Vec::from_iter(starts);
    stage.apply(starts);
    keys
}

fn termination(key: &InstanceKey) -> Command {
    Command::Terminate {
        key: key.clone(),
        output: None,
        recurse: false,
    }
}

/// Returns the result for the activity that `a` has scheduled last.
fn result(stage: &mut Stage) -> Command {
    let (payload, now) = (stage.payload(), stage.now);
    let instance = stage.instance("a");
    let (seq, activity) = instance
        .activities
        .inline
        .last_key_value()
        .expect("one runs");
    Command::CompleteActivity {
        key: key("a"),
        execution: instance.execution.clone(),
        seq: *seq,
        event: event::task_completed(now, activity.task_id, payload.as_deref()),
    }
}

/// Runs `a` through activities with large results, one after the other, and lets it fail.
pub(crate) fn fail_after_steps(stage: &mut Stage, steps: usize) {
    start(stage);
    for id in 0..steps as i32 {
        stage.take_turn("a", id, vec![small_activity()]);
        let result = result(stage);
        stage.apply([result]);
    }
    stage.take_turn("a", steps as i32, vec![failure()]);
}

// === Turns and batches ===

fn first_turn(stage: &mut Stage, action: fn(&mut Stage, usize) -> Action) -> Command {
    start(stage);
    let actions = stage.items(ALL, action);
    stage.turn("a", 0, actions)
}

pub(crate) fn activities(stage: &mut Stage) -> Command {
    first_turn(stage, activity)
}

pub(crate) fn children(stage: &mut Stage) -> Command {
    first_turn(stage, child)
}

pub(crate) fn mixed_turn(stage: &mut Stage) -> Command {
    first_turn(stage, any_action)
}

pub(crate) fn children_with_inherited_tags(stage: &mut Stage) -> Command {
    let creation = Creation {
        input: None,
        ..creation(stage)
    };
    stage.apply([start_command("a", creation)]);
    let actions = stage.items(SOME, small_child);
    stage.turn("a", 0, actions)
}

pub(crate) fn continue_as_new(stage: &mut Stage) -> Command {
    start(stage);
    let action = Action::ContinueAsNew {
        input: stage.payload(),
        version: None,
        carryover: stage.items(limits::PENDING_EVENTS_DEFAULT, |stage, _| raised(stage)),
    };
    stage.turn("a", 0, vec![action])
}

pub(crate) fn complete_activity(stage: &mut Stage) -> Command {
    run(stage, vec![small_activity()]);
    result(stage)
}

pub(crate) fn complete_batch(stage: &mut Stage) -> Command {
    let command = signal(stage);
    stage.apply([command]);
    let entity = stage
        .tables
        .entity(&key("@account@a"))
        .expect("storage works");
    let batch = entity.expect("just signaled").batches;
    Command::CompleteBatch(Box::new(CompleteBatch {
        key: key("@account@a"),
        batch,
        state: StateChange::Set(stage.payload()),
        responses: vec![bytes::Bytes::new()],
        messages: stage.items(SOME, start_message),
        response_id: 0,
        failures: Default::default(),
    }))
}

// === Commands of clients ===

pub(crate) fn create(stage: &mut Stage) -> Command {
    start_command("a", creation(stage))
}

pub(crate) fn raise(stage: &mut Stage) -> Command {
    start(stage);
    let (key, event) = (key("a"), raised(stage));
    Command::RaiseEvent { key, event }
}

pub(crate) fn suspend(stage: &mut Stage) -> Command {
    run(stage, Vec::new());
    let (key, reason) = (key("a"), stage.payload());
    Command::Suspend { key, reason }
}

pub(crate) fn resume(stage: &mut Stage) -> Command {
    let command = suspend(stage);
    stage.apply([command]);
    let (key, reason) = (key("a"), stage.payload());
    Command::Resume { key, reason }
}

pub(crate) fn terminate(stage: &mut Stage) -> Command {
    let actions = stage.items(SOME, small_child);
    run(stage, actions);
    Command::Terminate {
        key: key("a"),
        output: stage.payload(),
        recurse: true,
    }
}

pub(crate) fn force_terminate(stage: &mut Stage) -> Command {
    start(stage);
    let (key, reason) = (key("a"), stage.payload());
    Command::ForceTerminate { key, reason }
}

pub(crate) fn cancel(stage: &mut Stage) -> Command {
    let actions = stage.items(SOME, |_, _| small_activity());
    run(stage, actions);
    let (reason, force) = (stage.payload(), true);
    Command::Cancel {
        key: key("a"),
        request: cancel::Request { reason, force },
    }
}

pub(crate) fn rewind_with_open_work(stage: &mut Stage) -> Command {
    let actions = stage.items(SOME, any_action);
    run(stage, actions);
    let event = raised(stage);
    stage.apply([Command::RaiseEvent {
        key: key("a"),
        event,
    }]);
    stage.take_turn("a", SOME as i32, vec![failure()]);
    Command::Rewind {
        key: key("a"),
        execution: stage.fresh(),
        reason: stage.payload(),
        undo: Undo::UnhandledFailures,
    }
}

pub(crate) fn rewind_from_first_step(stage: &mut Stage) -> Command {
    let steps = stage.shape.items.min(SOME);
    fail_after_steps(stage, steps);
    Command::RewindWith {
        key: key("a"),
        execution: stage.fresh(),
        reason: stage.payload(),
        options: Box::new(FromStep::first("Step").into()),
    }
}

pub(crate) fn restart(stage: &mut Stage) -> Command {
    let command = create(stage);
    stage.apply([command, termination(&key("a"))]);
    Command::Restart {
        key: key("a"),
        execution: stage.fresh(),
        parent_trace: None,
    }
}

pub(crate) fn purge(stage: &mut Stage) -> Command {
    let keys = instances(stage);
    stage.apply(keys.iter().map(termination));
    let target = |key| PurgeTarget {
        key,
        completed_at: None,
    };
    let targets = keys.into_iter().map(target).collect();
    Command::Purge { targets }
}

pub(crate) fn signal(stage: &mut Stage) -> Command {
    signal_at(stage, 0, None)
}

pub(crate) fn send(stage: &mut Stage) -> Command {
    Command::Send(Box::new(start_message(stage, 0)))
}

pub(crate) fn fire_early(stage: &mut Stage) -> Command {
    let actions = stage.items(SOME, timer);
    let timer_ids = (0..actions.len() as i32).collect();
    run(stage, actions);
    Command::FireEarly {
        key: key("a"),
        execution: stage.instance("a").execution.clone(),
        timer_ids,
    }
}

pub(crate) fn force_turn(stage: &mut Stage) -> Command {
    run(stage, Vec::new());
    Command::ForceTurn { key: key("a") }
}

pub(crate) fn once(stage: &mut Stage) -> Command {
    Command::Once {
        request: RequestId(1),
        command: Box::new(restart(stage)),
    }
}

pub(crate) fn by(stage: &mut Stage) -> Command {
    Command::By {
        caller: "ann".into(),
        command: Box::new(suspend(stage)),
    }
}

// === Commands of leaders ===

pub(crate) fn advance_cancellation(stage: &mut Stage) -> Command {
    let command = cancel(stage);
    stage.apply([command]);
    let instance = stage.instance("a");
    Command::AdvanceCancellation(Box::new(cancel::Advance {
        key: key("a"),
        execution: instance.execution.clone(),
        turn: instance.turns,
        step: cancel::Step::Stop { spared: Vec::new() },
    }))
}

pub(crate) fn remove(stage: &mut Stage) -> Command {
    let keys = instances(stage);
    Command::Remove { keys }
}

pub(crate) fn release_operations(stage: &mut Stage) -> Command {
    let due = stage.now + HOUR;
    let signals = stage.items(SOME, |stage, number| signal_at(stage, number, Some(due)));
    stage.apply(signals);
    stage.now = due;
    Command::ReleaseOperations(stage.items(SOME, |_, number| DueOperation {
        key: key("@account@a"),
        seq: number as u64 + 1,
    }))
}

pub(crate) fn expire_entities(stage: &mut Stage) -> Command {
    Command::ExpireEntities(stage.items(SOME, |_, number| key(&format!("@account@{number}"))))
}

pub(crate) fn fire_timers(stage: &mut Stage) -> Command {
    let actions = stage.items(SOME, timer);
    run(stage, actions);
    stage.now = stage.now + HOUR;
    let execution = stage.instance("a").execution.clone();
    Command::FireTimers(stage.items(SOME, |_, number| DueTimer {
        key: key("a"),
        execution: execution.clone(),
        seq: number as u64 + 1,
    }))
}

pub(crate) fn end_terminating(stage: &mut Stage) -> Command {
    let keys = instances(stage);
    let turns = Vec::from_iter(
        keys.iter()
            .map(|it| stage.turn(it.id.as_str(), 0, Vec::new())),
    );
    stage.apply(turns.into_iter().chain(keys.iter().map(termination)));
    stage.now = stage.now + HOUR;
    Command::EndTerminating(keys)
}

pub(crate) fn deliver(stage: &mut Stage) -> Command {
    Command::Deliver {
        source: PartitionId(1),
        halvings: 0,
        first: 1,
        messages: stage.items(SOME, start_message),
    }
}

/// Fills the lane for another partition, and returns that partition and the number of its last message.
fn fill_outbox(stage: &mut Stage) -> (PartitionId, u64) {
    let target = PartitionId(1);
    let messages = stage.items(SOME, start_message);
    let last = messages.len() as u64;
    stage.tables.partition_mut().sent.insert(target, last);
    for (number, message) in (1..).zip(messages) {
        stage.tables.put_outbox(target, number, message);
    }
    stage.apply([]);
    (target, last)
}

pub(crate) fn ack_outbox(stage: &mut Stage) -> Command {
    let (target, through) = fill_outbox(stage);
    Command::AckOutbox { target, through }
}

pub(crate) fn ack_outboxes(stage: &mut Stage) -> Command {
    Command::AckOutboxes(vec![fill_outbox(stage)])
}

pub(crate) fn raise_level(_: &mut Stage) -> Command {
    Command::RaiseFeatureLevel(FeatureLevel::CURRENT)
}

pub(crate) fn blobs(_: &mut Stage) -> Command {
    let (hub, change) = (HUB, BlobChange::Forget);
    Command::Blobs { hub, change }
}

pub(crate) fn route(stage: &mut Stage) -> Command {
    Command::Route(stage.tables.partition().map.clone())
}

/// The replica divides the rows outside of the engine, in slices.
pub(crate) fn split(stage: &mut Stage) -> Command {
    let map = stage.tables.partition().map.split(PartitionId(0));
    Command::Split {
        map: map.expect("it can be split"),
        voters: Vec::new(),
    }
}

pub(crate) fn advance_horizon(stage: &mut Stage) -> Command {
    let to = stage.now;
    Command::AdvanceHorizon { era: 0, to }
}

pub(crate) fn note_upload(_: &mut Stage) -> Command {
    Command::NoteUpload(Box::default())
}

pub(crate) fn seal(_: &mut Stage) -> Command {
    Command::Seal(Seal::Draining)
}
