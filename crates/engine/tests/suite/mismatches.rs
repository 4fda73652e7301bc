//! Turns that fail before the code has replayed its history apply only their failure. Other failed turns keep their actions.

use longhaul_engine::client_messages::{ClientMessage, Content};
use longhaul_engine::command::{CompleteTurn, Ending, Outgoing, TimerDraft};
use longhaul_engine::history::event;
use longhaul_engine::instance::Tags;
use longhaul_engine::message::ChildEnd;
use longhaul_engine::turn::{
    Action, ComputedActivity, ComputedTurn, Decided, OperationRequest, TurnResponse, decide,
    from_computed,
};
use longhaul_engine::{Command, Dialect, Status};
use longhaul_types::limits;

use crate::support::{Cluster, START, decode_framed, failure, kind_name};

type Error = (&'static str, &'static str);

const DOTNET: Error = (
    "DurableTask.Core.Exceptions.NonDeterministicOrchestrationException",
    "Non-Deterministic workflow detected: A previous execution of this orchestration scheduled an activity task",
);
const GO: Error = (
    "*errors.errorString",
    "a previous execution called CallActivity for 'A' and sequence number 0",
);
const ORDINARY: Error = ("ValueError", "no such order");

fn fail((error_type, message): Error) -> Action {
    Action::Complete {
        status: Status::Failed,
        result: None,
        failure: Some(event::retriable_failure(error_type, message)),
    }
}

fn schedule(name: &str) -> Action {
    Action::ScheduleTask {
        name: name.into(),
        version: None,
        input: None,
        tags: Tags::new(),
        trace: None,
    }
}

fn child() -> Action {
    Action::CreateChild {
        instance: "child".into(),
        name: "Child".into(),
        version: None,
        input: None,
        tags: Tags::new(),
        trace: None,
    }
}

fn signal() -> Action {
    Action::EntityOperation(OperationRequest {
        call: false,
        target: "@counter@a".into(),
        request_id: "request".into(),
        operation: "add".into(),
        input: None,
        scheduled: None,
    })
}

fn lock() -> Action {
    Action::LockEntities {
        section: "section".into(),
        lock_set: vec!["@counter@a".into()],
        position: 0,
        parent: None,
    }
}

fn unlock() -> Action {
    Action::UnlockEntity {
        section: "section".into(),
        parent: None,
        target: "@counter@a".into(),
    }
}

/// Returns one action of each kind that has an event, with the IDs 0 to 6.
fn steps() -> Vec<(i32, Action)> {
    let send = Action::SendEvent {
        instance: "other".into(),
        name: "Paid".into(),
        data: None,
    };
    let timer = Action::CreateTimer { fire_at: START };
    let all = [
        schedule("A"),
        timer,
        child(),
        send,
        signal(),
        lock(),
        unlock(),
    ];
    (0..).zip(all).collect()
}

fn raise(cluster: &mut Cluster, input: &[u8]) {
    let event = event::event_raised(START, "Go", Some(input));
    let key = Cluster::key("x");
    cluster.apply(0, Command::RaiseEvent { key, event });
}

/// Creates the instance `x` with these recorded steps and a turn that is ready.
fn having_done(actions: Vec<(i32, Action)>) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", actions);
    raise(&mut cluster, b"");
    cluster
}

fn response_with(actions: Vec<(i32, Action)>) -> TurnResponse {
    let actions = actions.into_iter();
    TurnResponse {
        actions: actions.map(|(id, action)| Decided { id, action }).collect(),
        ..TurnResponse::default()
    }
}

/// Converts a response to the next turn of `x`, as the leader does.
fn decided(cluster: &mut Cluster, actions: Vec<(i32, Action)>) -> CompleteTurn {
    let context = cluster.take("x").expect("ready").context;
    let mut response = response_with(actions);
    response.drop_replayed_actions(&cluster.history_runs("x"));
    decide(&context, response, START, &mut || cluster.fresh())
}

fn kinds(turn: &CompleteTurn) -> Vec<&'static str> {
    let facts = decode_framed(turn.facts.clone());
    facts.iter().map(kind_name).collect()
}

#[track_caller]
fn assert_only_fails(turn: &CompleteTurn, (error_type, _): Error) {
    assert_eq!(kinds(turn), ["ExecutionCompleted"]);
    assert!(turn.activities.is_empty() && turn.timers.is_empty());
    assert!(turn.messages.is_empty() && turn.own_inbox.is_empty());
    let Some(Ending::Terminal {
        status: Status::Failed,
        failure: Some(details),
        ..
    }) = &turn.ending
    else {
        panic!("the turn does not fail: {:?}", turn.ending);
    };
    assert_eq!(failure(details).error_type, error_type);
}

#[test]
fn nondeterminism_drops_every_other_action() {
    let restore = "Failed to restore orchestration state due to a history mismatch";
    for error in [
        DOTNET,
        GO,
        ("durabletask.task.NonDeterminismError", restore),
        ("NonDeterminismError", restore),
        ("NonDeterminismError", "A previous execution called A"),
        (
            "com.microsoft.durabletask.NonDeterministicOrchestratorException",
            "Non-deterministic orchestrator detected",
        ),
    ] {
        let terminate = Action::Terminate {
            instance: "other".into(),
            reason: None,
            recurse: false,
        };
        let mut actions = steps();
        actions.extend([(7, terminate), (8, fail(error))]);
        let mut cluster = having_done(vec![]);
        let context = cluster.take("x").expect("ready").context;
        let turn = decide(&context, response_with(actions), START, &mut || {
            cluster.fresh()
        });
        assert_only_fails(&turn, error);
    }
}

#[test]
fn nondeterminism_overrides_an_earlier_ending() {
    let completed = Action::Complete {
        status: Status::Completed,
        result: Some("early".into()),
        failure: None,
    };
    let continued = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: vec![],
    };
    for ending in [completed, continued, fail(ORDINARY)] {
        let mut cluster = having_done(vec![(0, schedule("A"))]);
        let turn = decided(&mut cluster, vec![(0, ending), (1, fail(GO))]);
        assert_only_fails(&turn, GO);
    }
}

#[test]
fn other_failures_keep_their_new_actions() {
    for error in [
        ORDINARY,
        ("NonDeterminismError", "our model gave two answers"),
        (
            "*errors.errorString",
            "task failed: a previous execution called",
        ),
        ("TaskFailedException", DOTNET.1),
    ] {
        let mut actions = steps();
        actions.push((7, fail(error)));
        let turn = decided(&mut having_done(vec![]), actions);
        assert_eq!(turn.fact_count, 8, "{error:?}");
        assert_eq!((turn.activities.len(), turn.messages.len()), (1, 5));
    }
}

#[test]
fn an_exception_during_the_replay_repeats_no_recorded_step() {
    for step in steps() {
        let mut cluster = having_done(vec![step.clone()]);
        let actions = vec![step, (7, schedule("New")), (8, fail(ORDINARY))];
        assert_only_fails(&decided(&mut cluster, actions), ORDINARY);
    }
}

#[test]
fn recorded_steps_are_found_in_sealed_rows() {
    let mut cluster = having_done(vec![(0, signal())]);
    raise(&mut cluster, &vec![b'x'; limits::HISTORY_SEAL_BYTES]);
    cluster.turn("x", vec![]);
    assert!(cluster.live("x").history.sealed > 0);
    raise(&mut cluster, b"");
    let turn = decided(&mut cluster, vec![(0, signal()), (1, fail(ORDINARY))]);
    assert_only_fails(&turn, ORDINARY);
}

#[test]
fn a_retry_under_the_id_of_a_failed_attempt_is_a_new_action() {
    let mut cluster = having_done(vec![(1, schedule("A"))]);
    let failed = Command::CompleteActivity {
        key: Cluster::key("x"),
        execution: cluster.live("x").execution.clone(),
        seq: 1,
        event: event::task_failed(START, 1, &event::retriable_failure("E", "busy")),
    };
    cluster.apply(0, failed);
    cluster.turn("x", vec![(2, Action::CreateTimer { fire_at: START })]);
    let actions = vec![(1, schedule("A")), (3, signal()), (4, fail(ORDINARY))];
    assert_eq!(
        kinds(&decided(&mut cluster, actions)),
        [
            "TaskScheduled",
            "EntityOperationSignaled",
            "ExecutionCompleted"
        ]
    );
    let actions = vec![(1, signal()), (4, fail(ORDINARY))];
    assert_only_fails(&decided(&mut cluster, actions), ORDINARY);
}

#[test]
fn locks_are_released_although_the_unlock_is_dropped() {
    let mut cluster = having_done(vec![(0, lock())]);
    let is_locked = |it: &Cluster| it.entity("@counter@a").is_some_and(|it| it.lock.is_some());
    assert!(is_locked(&cluster));
    cluster.turn("x", vec![(1, unlock()), (2, fail(DOTNET))]);
    assert!(!is_locked(&cluster));
}

#[test]
fn a_computed_turn_with_nondeterminism_only_fails_and_tells_its_parent() {
    let details = |(error_type, message): Error| Some(event::failure_details(error_type, message));
    for (output, failure, is_mismatch) in [
        (None, details(DOTNET), true),
        (Some(DOTNET.1), None, true),
        (Some(ORDINARY.1), details(ORDINARY), false),
    ] {
        let mut cluster = having_done(vec![(0, child())]);
        cluster.turn("child", vec![(0, schedule("A"))]);
        let (key, raised) = (
            Cluster::key("child"),
            event::event_raised(START, "Go", None),
        );
        let event = raised.clone();
        cluster.apply(0, Command::RaiseEvent { key, event });
        let context = cluster.take("child").expect("ready").context;

        let scheduled = event::task_scheduled(0, START, "B", None, None, None, &Tags::new());
        let message = |target: &str, content| ClientMessage {
            target: target.into(),
            execution: None,
            content,
        };
        let error = event::failure_details("E", "failed");
        let ended = Content::ChildEnded(
            event::child_failed(START, 0, &error),
            ChildEnd::Failed(error),
        );
        let computed = ComputedTurn {
            status: Status::Failed,
            output: output.map(Into::into),
            failure,
            custom_status: None,
            trace: None,
            events_processed: None,
            started_at: Some(START),
            generation: None,
            history: vec![
                event::orchestrator_started(START),
                raised.clone(),
                scheduled.clone(),
                event::timer_created(1, START, START),
                event::event_sent(2, START, "other", "Go", None),
                event::execution_completed(3, START, Status::Failed, None, None),
            ],
            activities: vec![ComputedActivity {
                id: 0,
                name: "B".into(),
                version: None,
                event: scheduled,
            }],
            timers: vec![TimerDraft {
                timer_id: 1,
                fire_at: START,
            }],
            messages: vec![
                message("other", Content::Event(raised)),
                message("x", ended),
            ],
            dialect: Dialect::Framework,
            response_id: 7,
        };
        let turn = from_computed(&context, computed, START, &mut || cluster.fresh());
        let turn = turn.expect("it has begun");
        if is_mismatch {
            assert_eq!(
                kinds(&turn),
                ["OrchestratorStarted", "EventRaised", "ExecutionCompleted"]
            );
            assert!(turn.activities.is_empty() && turn.timers.is_empty());
            assert!(matches!(turn.messages[..], [Outgoing::Parent(_)]));
        } else {
            let counts = (turn.fact_count, turn.activities.len(), turn.messages.len());
            assert_eq!(counts, (6, 1, 2));
        }
    }
}
