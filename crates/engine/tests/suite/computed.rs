//! Turns and batches that clients have computed: tests `turn::from_computed` and `batch::from_computed`, and how such
//! turns and batches mix with those that workers decide.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::batch::{self, BatchContext, ComputedBatch, TooManyDone};
use longhaul_engine::client_messages::{ClientMessage, Content, Parent, Request, Start};
use longhaul_engine::command::{TimerDraft, Undo};
use longhaul_engine::dispatch::{Past, Turn, take_turn_to_compute};
use longhaul_engine::entity::Caller;
use longhaul_engine::history::event::{
    child_completed, event_raised, execution_completed, execution_started, failure_details,
    orchestrator_started, task_completed, task_scheduled, timer_created,
};
use longhaul_engine::history::{entity_event, event};
use longhaul_engine::message::{ChildEnd, Creation};
use longhaul_engine::turn::{
    Action, ComputedActivity, ComputedTurn, Generation, NoBeginning, OperationRequest,
    from_computed,
};
use longhaul_engine::{Command, Dialect, Effect, Reply, Status};
use longhaul_types::{ExecutionId, InstanceId, limits};

use crate::support::{Cluster, START, kind_name};

/// Creates a turn in which the client decides nothing: it begins, and consumes the new messages.
fn episode(turn: &Turn) -> ComputedTurn {
    let mut history = vec![orchestrator_started(START)];
    history.extend(turn.new.iter().cloned());
    let generation = (turn.context.history_bytes == 0).then(|| Generation {
        execution: Some(turn.context.execution.clone()),
        name: turn.context.name.to_string(),
        version: None,
        input: None,
        tags: Default::default(),
    });
    ComputedTurn {
        status: Status::Running,
        output: None,
        failure: None,
        custom_status: None,
        trace: None,
        events_processed: None,
        started_at: Some(START),
        generation,
        history,
        activities: Vec::new(),
        timers: Vec::new(),
        messages: Vec::new(),
        dialect: Dialect::Framework,
        response_id: 7,
    }
}

/// Creates a worker's call of `add` at `@counter@a`, with the id `request`.
fn call_of_counter() -> Action {
    Action::EntityOperation(OperationRequest {
        call: true,
        target: "@counter@a".into(),
        request_id: "request".into(),
        operation: "add".into(),
        input: None,
        scheduled: None,
    })
}

fn activity(id: i32, name: &str, input: Option<&'static [u8]>) -> ComputedActivity {
    ComputedActivity {
        id,
        name: name.into(),
        version: None,
        event: task_scheduled(id, START, name, None, input, None, &Default::default()),
    }
}

impl Cluster {
    fn take_to_compute(&mut self, id: &str) -> Turn {
        let key = Self::key(id);
        let home = self.home(&key);
        let taken = take_turn_to_compute(&mut self.partitions[home], &key, self.now, false);
        taken.expect("readable").expect("a turn is ready")
    }

    fn commit(&mut self, turn: &Turn, computed: ComputedTurn) -> Vec<Effect> {
        let now = self.now;
        let command =
            from_computed(&turn.context, computed, now, &mut || self.fresh()).expect("it begins");
        let home = self.home(&turn.context.key);
        let outcome = self.apply(home, Command::CompleteTurn(Box::new(command)));
        assert_eq!(outcome.reply, Reply::Done);
        outcome.effects
    }

    fn commit_batch(&mut self, context: &BatchContext, computed: ComputedBatch) {
        let adopted = batch::from_computed(context, computed, START, &mut || self.fresh());
        let command = Command::CompleteBatch(Box::new(adopted.expect("it fits")));
        assert_eq!(self.apply(0, command).reply, Reply::Done);
    }

    fn kinds(&mut self, id: &str) -> Vec<&'static str> {
        self.history(id).iter().map(kind_name).collect()
    }

    fn waiting(&self, id: &str) -> Vec<&'static str> {
        self.inbox(id).iter().map(kind_name).collect()
    }

    /// Fails the orchestration and rewinds it.
    fn fail_and_rewind(&mut self, id: &str) {
        let key = Self::key(id);
        let raise = Command::RaiseEvent {
            key: key.clone(),
            event: event_raised(self.now, "Go", None),
        };
        self.apply(0, raise);
        let fail = Action::Complete {
            status: Status::Failed,
            result: None,
            failure: Some(failure_details("E", "why")),
        };
        self.turn(id, vec![(9, fail)]);
        let rewind = Command::Rewind {
            key,
            execution: self.fresh(),
            reason: None,
            undo: Undo::UnhandledFailures,
        };
        assert_eq!(self.apply(0, rewind).reply, Reply::Done);
    }
}

#[test]
fn the_history_is_what_the_client_has_written_and_nothing_else() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.past, Past::Inline(vec![]));
    let greet = activity(0, "Greet", Some(b"\"you\""));
    let mut computed = episode(&turn);
    computed.history.push(greet.event.clone());
    computed.activities.push(greet);
    computed.custom_status = Some(Bytes::from_static(b"\"busy\""));
    let effects = cluster.commit(&turn, computed);
    assert!(matches!(
        &effects[..],
        [Effect::ActivityReady { .. }, Effect::StatusChanged { .. }]
    ));
    let kinds = ["OrchestratorStarted", "ExecutionStarted", "TaskScheduled"];
    assert_eq!(cluster.kinds("x"), kinds);
    let instance = cluster.live("x");
    assert_eq!(
        (instance.status, instance.last_response_id),
        (Status::Running, 7)
    );
    assert_eq!(instance.history_dialect(), Some(Dialect::Framework));
    assert!(instance.inbox.is_empty());
}

#[test]
fn a_first_turn_has_to_begin() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let computed = ComputedTurn {
        generation: None,
        ..episode(&turn)
    };
    let adopted = from_computed(&turn.context, computed, START, &mut || cluster.fresh());
    assert_eq!(adopted.expect_err("it has no beginning"), NoBeginning);
}

/// Source: the framework's dispatcher may leave inputs out of the history. The complete event is only in the task.
#[test]
fn an_activity_is_made_of_the_task_and_not_of_the_history() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let mut computed = episode(&turn);
    for id in [0, 1] {
        computed.history.push(activity(id, "Greet", None).event);
        computed
            .activities
            .push(activity(id, "Greet", Some(b"\"you\"")));
    }
    cluster.commit(&turn, computed);
    let instance = cluster.live("x");
    let events: Vec<&Bytes> = instance
        .activities
        .inline
        .values()
        .map(|it| &it.event)
        .collect();
    let expected = [0, 1].map(|id| activity(id, "Greet", Some(b"\"you\"")).event);
    assert_eq!(events, [&expected[0], &expected[1]]);
    assert_eq!(cluster.history("x").len(), 4);
}

/// Source: Durable Functions leaves inputs out of histories unless it is configured to store them.
#[test]
fn an_activity_that_outlives_a_failure_is_not_run_again_without_its_input() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let mut computed = episode(&turn);
    let greet = activity(0, "Greet", Some(b"\"you\""));
    computed.history.push(activity(0, "Greet", None).event);
    computed.activities.push(greet.clone());
    cluster.commit(&turn, computed);
    cluster.fail_and_rewind("x");
    let instance = cluster.live("x");
    let running = instance.activities.inline.values();
    let running: Vec<_> = running.map(|it| (&it.event, &it.awaited_by)).collect();
    assert_eq!(running, [(&greet.event, &instance.execution)]);
}

/// The due times of such a client's timers follow its own clock, which differs from the partition's.
#[test]
fn timers_of_a_client_whose_clock_is_behind_last_as_long_as_it_wanted() {
    let minute = Duration::from_secs(60);
    for (behind, moved) in [
        (minute, minute),
        (Duration::from_millis(900), Duration::ZERO),
    ] {
        let mut cluster = Cluster::new(1);
        cluster.pass(behind);
        cluster.create("x", "Job");
        let turn = cluster.take_to_compute("x");
        let mut computed = episode(&turn);
        computed.timers = vec![TimerDraft {
            timer_id: 2,
            fire_at: START + Duration::from_secs(10),
        }];
        cluster.commit(&turn, computed);
        let timers = cluster.live("x").timers.inline.values();
        let due: Vec<_> = timers.map(|it| it.fire_at).collect();
        assert_eq!(due, [START + Duration::from_secs(10) + moved]);
    }
}

/// Each generation counts its ids anew. If two tasks have the same id, the last one belongs to the new generation.
#[test]
fn activities_of_earlier_generations_run_without_effect() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let first = turn.context.execution.clone();
    let next = ExecutionId::new("next");
    let creation = Creation {
        execution: next.clone(),
        input: Some(Bytes::from_static(b"2")),
        ..cluster.creation("Job")
    };
    let (left, own) = (activity(1, "Left", None), activity(1, "Own", None));
    let timer = |seconds| TimerDraft {
        timer_id: 2,
        fire_at: START + Duration::from_secs(seconds),
    };
    let mut computed = episode(&turn);
    computed.history = vec![
        orchestrator_started(START),
        execution_started(START, &InstanceId::trusted("x"), &creation),
        own.event.clone(),
        timer_created(2, START, timer(20).fire_at),
    ];
    computed.generation = Some(Generation {
        execution: Some(next.clone()),
        name: "Job".into(),
        version: Some("2".into()),
        input: creation.input.clone(),
        tags: Default::default(),
    });
    computed.activities = vec![left, own];
    computed.timers = vec![timer(10), timer(20)];
    cluster.commit(&turn, computed);

    let instance = cluster.live("x");
    assert_eq!(instance.execution, next);
    assert_eq!(instance.version.as_deref(), Some("2"));
    assert_eq!(instance.input.as_deref(), Some(&b"2"[..]));
    let awaited = instance.activities.inline.values();
    let awaited: Vec<_> = awaited.map(|it| (&*it.name, &it.awaited_by)).collect();
    assert_eq!(awaited, [("Left", &first), ("Own", &next)]);
    let due: Vec<_> = instance
        .timers
        .inline
        .values()
        .map(|it| it.fire_at)
        .collect();
    assert_eq!(due, [timer(20).fire_at]);
    for (seq, execution, waiting) in [(1, first, 0), (2, next, 1)] {
        let result = Command::CompleteActivity {
            key: Cluster::key("x"),
            execution,
            seq,
            event: task_completed(START, 1, None),
        };
        assert_eq!(cluster.apply(0, result).reply, Reply::Done);
        assert_eq!(cluster.live("x").inbox.len(), waiting);
    }
}

fn child(cluster: &Cluster, parent: &str, execution: Option<&str>) -> ClientMessage {
    let caller = Caller {
        instance: InstanceId::trusted(parent),
        execution: execution
            .map_or_else(|| cluster.live(parent).execution.clone(), ExecutionId::new),
    };
    ClientMessage {
        target: "child".into(),
        execution: Some(ExecutionId::new("of the child")),
        content: Content::Start(Box::new(Start {
            execution: None,
            name: "Child".into(),
            version: None,
            input: None,
            scheduled: None,
            tags: Default::default(),
            trace: None,
            parent: Some(Parent {
                caller,
                task_id: 4,
                info: Bytes::from_static(b""),
            }),
        })),
    }
}

/// Creates a message with which a child's client reports the end to the parent. It names the parent's execution as the
/// child's history has it.
fn child_ended(parent: ExecutionId) -> ClientMessage {
    ClientMessage {
        target: "parent".into(),
        execution: Some(parent),
        content: Content::ChildEnded(child_completed(START, 4, None), ChildEnd::Completed(None)),
    }
}

#[test]
fn a_childs_end_arrives_once_for_workers_and_clients() {
    for partitions in [1, 4] {
        let mut cluster = Cluster::new(partitions);
        cluster.create("parent", "Job");
        let turn = cluster.take_to_compute("parent");
        let mut computed = episode(&turn);
        computed.messages.push(child(&cluster, "parent", None));
        cluster.commit(&turn, computed);
        cluster.settle();
        assert_eq!(cluster.live("child").execution.as_str(), "of the child");

        // A worker decides for the child, and the server tells the parent.
        let complete = Action::Complete {
            status: Status::Completed,
            result: Some(Bytes::from_static(b"1")),
            failure: None,
        };
        cluster.turn("child", vec![(0, complete)]);
        cluster.settle();
        let completed = ["SubOrchestrationInstanceCompleted"];
        assert_eq!(cluster.waiting("parent"), completed);

        // A client computes the child's end, and tells the parent itself.
        let turn = cluster.take_to_compute("parent");
        let mut computed = episode(&turn);
        computed.messages.push(child(&cluster, "parent", None));
        cluster.commit(&turn, computed);
        cluster.settle();
        let parent = cluster.live("parent").execution.clone();
        let turn = cluster.take_to_compute("child");
        let mut computed = episode(&turn);
        computed.status = Status::Completed;
        computed
            .history
            .push(execution_completed(0, START, Status::Completed, None, None));
        computed.messages.push(child_ended(parent));
        cluster.commit(&turn, computed);
        cluster.settle();
        assert_eq!(cluster.waiting("parent"), completed);
        assert!(cluster.live("parent").children.is_empty());
    }
}

/// The history of a live child still names the execution of the parent that has failed.
#[test]
fn a_rewound_parent_gets_the_result_of_a_live_child() {
    let mut cluster = Cluster::new(1);
    cluster.create("parent", "Job");
    let failed = cluster.live("parent").execution.clone();
    let start = Action::CreateChild {
        instance: "child".into(),
        name: "Child".into(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    };
    cluster.turn("parent", vec![(4, start)]);
    let turn = cluster.take_to_compute("child");
    cluster.commit(&turn, episode(&turn));
    cluster.fail_and_rewind("parent");

    let raise = Command::RaiseEvent {
        key: Cluster::key("child"),
        event: event_raised(START, "Go", None),
    };
    cluster.apply(0, raise);
    let turn = cluster.take_to_compute("child");
    let mut computed = episode(&turn);
    computed.status = Status::Completed;
    computed.messages.push(child_ended(failed));
    cluster.commit(&turn, computed);
    let completed = ["SubOrchestrationInstanceCompleted"];
    assert_eq!(cluster.waiting("parent"), completed);
}

#[test]
fn the_parent_learns_nothing_if_the_client_sends_no_message() {
    let mut cluster = Cluster::new(1);
    cluster.create("parent", "Job");
    let turn = cluster.take_to_compute("parent");
    let mut computed = episode(&turn);
    computed.messages.push(child(&cluster, "parent", None));
    cluster.commit(&turn, computed);
    let turn = cluster.take_to_compute("child");
    let computed = ComputedTurn {
        status: Status::Failed,
        failure: Some(failure_details("E", "why")),
        ..episode(&turn)
    };
    cluster.commit(&turn, computed);
    let child = cluster.live("child");
    assert_eq!(child.status, Status::Failed);
    assert_eq!(child.failure, Some(failure_details("E", "why")));
    assert!(cluster.waiting("parent").is_empty());
}

#[test]
fn workers_and_clients_take_turns_at_one_instance() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", vec![]);
    let raise = |cluster: &mut Cluster| {
        let event = event_raised(cluster.now, "Go", None);
        let key = Cluster::key("x");
        cluster.apply(0, Command::RaiseEvent { key, event });
    };
    raise(&mut cluster);
    let turn = cluster.take_to_compute("x");
    let computed = ComputedTurn {
        status: Status::Suspended,
        ..episode(&turn)
    };
    cluster.commit(&turn, computed);
    assert_eq!(cluster.live("x").status, Status::Suspended);
    assert_eq!(cluster.live("x").history_dialect(), Some(Dialect::Portable));
    let resume = Command::Resume {
        key: Cluster::key("x"),
        reason: None,
    };
    cluster.apply(0, resume);
    raise(&mut cluster);
    cluster.turn("x", vec![]);
    let episode = ["OrchestratorStarted", "EventRaised"];
    let mut expected = vec!["OrchestratorStarted", "ExecutionStarted"];
    expected.extend(episode);
    expected.extend(["OrchestratorStarted", "ExecutionResumed", "EventRaised"]);
    assert_eq!(cluster.kinds("x"), expected);
    assert_eq!(cluster.live("x").status, Status::Running);
}

#[test]
fn only_what_the_client_has_processed_is_consumed() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    for name in ["a", "b"] {
        let event = event_raised(START, name, None);
        let key = Cluster::key("x");
        cluster.apply(0, Command::RaiseEvent { key, event });
    }
    for (processed, left) in [(0, 2), (1, 1), (9, 0)] {
        let turn = cluster.take_to_compute("x");
        let computed = ComputedTurn {
            events_processed: Some(processed),
            ..episode(&turn)
        };
        cluster.commit(&turn, computed);
        assert_eq!(cluster.live("x").inbox.len(), left, "{processed}");
    }
}

#[test]
fn a_long_history_is_left_out_and_a_rewound_instance_is_woken() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let long = vec![b'x'; limits::INLINE_HISTORY_BYTES_MAX];
    let mut computed = episode(&turn);
    computed
        .history
        .push(event_raised(START, "Long", Some(&long)));
    cluster.commit(&turn, computed);
    let event = event_raised(START, "Go", None);
    let key = Cluster::key("x");
    cluster.apply(0, Command::RaiseEvent { key, event });
    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.past, Past::LeftOut);
    let computed = ComputedTurn {
        status: Status::Failed,
        ..episode(&turn)
    };
    cluster.commit(&turn, computed);

    let rewind = Command::Rewind {
        key: Cluster::key("x"),
        execution: cluster.fresh(),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    assert_eq!(cluster.apply(0, rewind).reply, Reply::Done);
    let turn = cluster.take_to_compute("x");
    assert_eq!(
        turn.new,
        [event::execution_rewound(turn.context.started_at, None)]
    );
    assert_eq!(turn.context.dispatched, 0);
    let computed = ComputedTurn {
        history: vec![orchestrator_started(START)],
        ..episode(&turn)
    };
    cluster.commit(&turn, computed);
    assert!(!cluster.live("x").replay_pending);
}

#[test]
fn an_entity_responds_through_its_client() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let mut computed = episode(&turn);
    let unnamed = Caller {
        instance: InstanceId::trusted(""),
        execution: ExecutionId::new(""),
    };
    computed.messages.push(ClientMessage {
        target: "@Counter@a".into(),
        execution: None,
        content: Content::Operation(Request {
            caller: Some(unnamed),
            id: "request".into(),
            operation: "add".into(),
            input: None,
            scheduled: None,
        }),
    });
    cluster.commit(&turn, computed);

    let batch = cluster.take_batch("@counter@a").expect("ready");
    let execution = cluster.live("x").execution.clone();
    let response = ClientMessage {
        target: "x".into(),
        execution: Some(execution),
        content: Content::Event(entity_event::operation_completed(START, "request", None)),
    };
    let outcome = |done| ComputedBatch {
        done,
        state: Some(Bytes::from_static(b"1")),
        messages: vec![response.clone()],
        response_id: 9,
    };
    let adopted = batch::from_computed(&batch.context, outcome(2), START, &mut || cluster.fresh());
    assert_eq!(adopted, Err(TooManyDone { done: 2, given: 1 }));
    cluster.commit_batch(&batch.context, outcome(1));
    assert_eq!(cluster.waiting("x"), ["EntityOperationCompleted"]);
    let entity = cluster.entity("@counter@a").expect("there");
    assert_eq!(
        (entity.last_response_id, entity.state.as_deref()),
        (9, Some(&b"1"[..]))
    );
}

/// Older clients call and lock entities with external events, so their histories have no other events for this.
#[test]
fn a_rewind_repeats_and_loses_nothing_that_was_asked_with_events() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let turn = cluster.take_to_compute("x");
    let mut computed = episode(&turn);
    computed.dialect = Dialect::ClassicFramework;
    let asked = |id, target: &str, json: &str| {
        event::event_sent(id, START, target, "op", Some(json.as_bytes()))
    };
    let call = r#"{"op":"add","id":"call","parent":"x"}"#;
    let lock = r#"{"id":"section","parent":"x","lockset":[{"name":"account","key":"1"}]}"#;
    computed.history.push(asked(0, "@counter@a", call));
    computed.history.push(asked(1, "@account@1", lock));
    let post = |target: &str, content| ClientMessage {
        target: target.into(),
        execution: None,
        content,
    };
    let unnamed = Caller {
        instance: InstanceId::trusted(""),
        execution: ExecutionId::new(""),
    };
    let call = Content::Operation(Request {
        caller: Some(unnamed),
        id: "call".into(),
        operation: "add".into(),
        input: None,
        scheduled: None,
    });
    let lock = Content::Lock {
        section: "section".into(),
        lock_set: vec!["@account@1".into()],
        owner: None,
    };
    computed.messages = vec![post("@counter@a", call), post("@account@1", lock)];
    cluster.commit(&turn, computed);
    assert_eq!(cluster.waiting("x"), ["EntityLockGranted"]);
    // The client writes the messages into the history as it received them.
    let turn = cluster.take_to_compute("x");
    let mut computed = episode(&turn);
    computed.history = vec![
        orchestrator_started(START),
        event_raised(START, "section", Some(br#"{"result":null}"#)),
    ];
    cluster.commit(&turn, computed);
    cluster.fail_and_rewind("x");

    let owner = cluster.live("x").execution.clone();
    let account = cluster.entity("@account@1").expect("there");
    let lock = account.lock.as_ref().expect("locked again");
    assert_eq!(lock.execution, owner);
    assert!(cluster.waiting("x").is_empty(), "it knows");
    let batch = cluster.take_batch("@counter@a").expect("ready");
    assert_eq!(batch.events.len(), 1);
    let response = entity_event::operation_completed(START, "call", None);
    let computed = ComputedBatch {
        done: 1,
        state: None,
        messages: vec![post("x", Content::Event(response))],
        response_id: 9,
    };
    cluster.commit_batch(&batch.context, computed);
    assert_eq!(cluster.waiting("x"), ["EntityOperationCompleted"]);
    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.dialect, Dialect::ClassicFramework);
}

/// The client of the entity sends the result as an external event that has the request's id as its name.
#[test]
fn an_entity_that_responds_in_the_classic_manner_ends_the_call_of_a_worker() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", vec![(0, call_of_counter())]);
    let batch = cluster.take_batch("@counter@a").expect("ready");
    let told = |request: &str| ClientMessage {
        target: "x".into(),
        execution: None,
        content: Content::EntityResponse {
            event: event_raised(START, request, None),
            result: entity_event::operation_completed(START, request, None),
        },
    };
    let computed = ComputedBatch {
        done: 1,
        state: None,
        messages: vec![told("request"), told("Paid")],
        response_id: 9,
    };
    cluster.commit_batch(&batch.context, computed);
    let expected = ["EntityOperationCompleted", "EventRaised"];
    assert_eq!(cluster.waiting("x"), expected);
}

#[test]
fn calls_sent_as_external_events_get_external_events_as_results() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", vec![]);
    let raise = |cluster: &mut Cluster| {
        let event = event_raised(cluster.now, "Go", None);
        let key = Cluster::key("x");
        cluster.apply(0, Command::RaiseEvent { key, event });
    };
    raise(&mut cluster);
    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.dialect, Dialect::Framework);
    let computed = ComputedTurn {
        dialect: Dialect::ClassicFramework,
        ..episode(&turn)
    };
    cluster.commit(&turn, computed);
    raise(&mut cluster);
    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.dialect, Dialect::ClassicFramework);
}

/// The client of the entity sends the result to the execution that called, which has failed since.
#[test]
fn a_rewound_caller_gets_the_result_of_a_leased_batch() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", vec![(0, call_of_counter())]);
    let failed = cluster.live("x").execution.clone();
    let batch = cluster.take_batch("@counter@a").expect("ready");
    cluster.fail_and_rewind("x");

    let response = ClientMessage {
        target: "x".into(),
        execution: Some(failed),
        content: Content::Event(entity_event::operation_completed(START, "request", None)),
    };
    let computed = ComputedBatch {
        done: 1,
        state: Some(Bytes::from_static(b"1")),
        messages: vec![response],
        response_id: 9,
    };
    cluster.commit_batch(&batch.context, computed);
    assert_eq!(cluster.waiting("x"), ["EntityOperationCompleted"]);
}

#[test]
fn what_a_client_sends_arrives_as_if_an_instance_had_sent_it() {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    let execution = cluster.live("x").execution.clone();
    let send = |cluster: &mut Cluster, execution: &ExecutionId| {
        let posted = ClientMessage {
            target: "x".into(),
            execution: Some(execution.clone()),
            content: Content::Event(task_completed(START, 3, None)),
        };
        let hub = Cluster::key("x").hub;
        let message = posted.message(hub, None, START, &mut || cluster.fresh());
        let command = Command::Send(Box::new(message.expect("it can arrive")));
        assert_eq!(cluster.apply(0, command).reply, Reply::Done);
    };
    send(&mut cluster, &execution);
    send(&mut cluster, &ExecutionId::new("another"));
    assert_eq!(cluster.waiting("x"), ["ExecutionStarted", "TaskCompleted"]);
}

#[test]
fn an_event_that_follows_a_result_waits_for_the_next_turn() {
    let mut cluster = Cluster::new(1);
    let raise = |cluster: &mut Cluster| {
        let (key, event) = (Cluster::key("x"), event_raised(START, "Go", None));
        cluster.apply(0, Command::RaiseEvent { key, event });
    };
    cluster.create("x", "Job");
    raise(&mut cluster);
    let result = ClientMessage {
        target: "x".into(),
        execution: Some(cluster.live("x").execution.clone()),
        content: Content::Event(task_completed(START, 3, None)),
    };
    let message = result.message(Cluster::key("x").hub, None, START, &mut || cluster.fresh());
    cluster.apply(0, Command::Send(Box::new(message.expect("it can arrive"))));
    raise(&mut cluster);
    assert_eq!(cluster.take("x").expect("a turn for a worker").new.len(), 4);

    let turn = cluster.take_to_compute("x");
    assert_eq!(turn.new.len(), 3);
    cluster.commit(&turn, episode(&turn));
    assert_eq!(cluster.waiting("x"), ["EventRaised"]);
    assert_eq!(cluster.take_to_compute("x").new.len(), 1);
}
