//! Cancellations, with a leader that the tests control.

mod deferral;
mod random;
mod stage;

use longhaul_engine::cancel::{EVENT, Outlook, Phase};
use longhaul_engine::command::{CompleteBatch, StateChange};
use longhaul_engine::dispatch::take_turn_to_compute;
use longhaul_engine::early::takes_early_turns;
use longhaul_engine::history::{entity_event, event};
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::rewind::{FromStep, RewindOptions};
use longhaul_engine::turn::{Action, ComputedTurn, OperationRequest, TurnResponse, from_computed};
use longhaul_engine::{Command, Dialect, FeatureLevel, Reply, Status};

use self::stage::*;
use crate::support::{Cluster, START, decode, kind_name};

const NONE: [&str; 0] = [];

fn resume(stage: &mut Stage) {
    let (key, reason) = (Cluster::key("x"), None);
    stage.run("x", Command::Resume { key, reason });
}

fn suspend(stage: &mut Stage) {
    let (key, reason) = (Cluster::key("x"), None);
    stage.run("x", Command::Suspend { key, reason });
}

/// Returns a saga that has booked a flight, and was canceled while it waited for a hotel.
fn canceled_saga() -> Stage {
    let mut stage = Stage::with(vec![call(1, "Flight")]);
    stage.succeed("x", 1);
    stage.act("x", vec![call(2, "Hotel")]);
    stage.cancel("x");
    assert_eq!(stage.news("x"), [EVENT, "2 canceled: never started"]);
    stage
}

#[test]
fn calls_fail_only_after_all_have_stopped() {
    let mut stage = Stage::with((1..=5).map(|id| call(id, "Book")).collect());
    stage.succeed("x", 1);
    let leased_turn = stage.take("x").expect("a result waits");
    (2..=4).for_each(|id| stage.lease("x", id));
    assert_eq!(stage.outlook("x", false).failing, 5);
    stage.cancel("x");
    let late = stage.respond(&leased_turn, TurnResponse::default());
    assert_eq!(late.reply, Reply::Stale);
    stage.raise("x", "Approved");
    stage.succeed("x", 2);
    stage.fail("x", 3);
    assert_eq!(
        (stage.phase("x"), stage.news("x").len()),
        (Some(Phase::Stopping), 0)
    );
    assert!(stage.live("x").cancels_activity(4));
    stage.leased.clear();
    stage.lead();
    let expected = [
        EVENT,
        "1 canceled: completed",
        "5 canceled: never started",
        "2 canceled: completed",
        "3 canceled: failed",
        "4 canceled: never started",
    ];
    assert_eq!(stage.news("x"), expected);
    stage.act("x", vec![call(6, "Undo")]);
    assert!(!stage.live("x").cancels_activity(6));
    assert!(!takes_early_turns(stage.live("x")));
    stage.succeed("x", 6);
    assert_eq!(stage.news("x"), ["Approved", "6 completed"]);
}

#[test]
fn a_new_leader_drops_nothing_before_it_knows_the_leases() {
    let mut stage = Stage::with(vec![call(1, "Book")]);
    stage.knows_leases = false;
    stage.cancel("x");
    assert_eq!(stage.activities("x").len(), 1);
    stage.knows_leases = true;
    stage.lead();
    assert_eq!(stage.news("x"), [EVENT, "1 canceled: never started"]);
}

#[test]
fn a_repeated_request_does_not_interrupt_the_cleanup() {
    let mut stage = canceled_saga();
    stage.act("x", vec![call(3, "Undo")]);
    let before = stage.live("x").clone();
    for force in [false, true] {
        assert_eq!(stage.outlook("x", force).outlook, Outlook::AlreadyCanceled);
        stage.run("x", request("x", force));
        assert_eq!(*stage.live("x"), before);
    }
}

#[test]
fn a_decision_from_before_a_forced_request_is_stale() {
    let mut stage = Stage::with(vec![call(1, "Pay")]);
    stage.fail("x", 1);
    stage.act("x", vec![call(2, "Undo")]);
    stage.only("x", request("x", false));
    let defer = stage.next("x").remove(0);
    stage.only("x", request("x", true));
    assert_eq!(stage.run("x", defer), Reply::Stale);
    assert_eq!(stage.news("x"), [EVENT, "2 canceled: never started"]);
}

#[test]
fn the_final_status_tells_how_the_cleanup_went() {
    let outcome = |attempts: &[bool], status| {
        let mut stage = canceled_saga();
        for (id, succeeds) in (3..).zip(attempts) {
            stage.act("x", vec![call(id, "Undo")]);
            match succeeds {
                true => stage.succeed("x", id),
                false => stage.fail("x", id),
            }
        }
        stage.act("x", vec![end(9, status)]);
        let view = stage.view("x");
        assert_eq!(stage.phase("x"), Some(Phase::Finished));
        assert_eq!(view.failure.is_some(), view.status == Status::Failed);
        (view.status, view.output)
    };
    let terminated = (Status::Terminated, Some(REASON));
    assert_eq!(outcome(&[], Status::Failed), terminated);
    assert_eq!(outcome(&[false, true], Status::Failed), terminated);
    assert_eq!(outcome(&[true], Status::Canceled), terminated);
    assert_eq!(
        outcome(&[false, false], Status::Failed),
        (Status::Failed, None)
    );
    assert_eq!(
        outcome(&[true], Status::Completed),
        (Status::Completed, None)
    );
}

#[test]
fn a_pending_instance_ends_at_once() {
    let mut stage = Stage::with(vec![child(1, "part")]);
    assert_eq!(stage.outlook("part", false).outlook, Outlook::EndsAtOnce);
    stage.cancel("part");
    let view = stage.view("part");
    assert_eq!(
        (view.status, view.output),
        (Status::Terminated, Some(REASON))
    );
    assert_eq!(
        stage.news("x"),
        ["1 canceled: the sub-orchestration was canceled"]
    );
}

#[test]
fn a_tree_compensates_from_its_leaves() {
    let ids = ["x", "a", "b", "c", "d", "e"];
    let mut stage = Stage::with(vec![child(1, "a")]);
    for pair in ids[1..].windows(2) {
        stage.act(pair[0], vec![child(1, pair[1])]);
    }
    stage.act("e", vec![call(1, "Book")]);
    stage.lease("e", 1);
    stage.cancel("x");
    assert_eq!(stage.news("e"), NONE);
    stage.succeed("e", 1);
    for (level, id) in ids.iter().enumerate().rev() {
        assert_eq!(stage.news(id).len(), 2);
        stage.act(id, vec![call(2, "Undo")]);
        assert!(ids[..level].iter().all(|it| stage.take(it).is_none()));
        stage.succeed(id, 2);
        stage.act(id, vec![end(3, Status::Failed)]);
        assert_eq!(stage.view(id).status, Status::Terminated);
    }
}

#[test]
fn a_parent_waits_for_the_work_that_a_finished_child_has_left() {
    let mut stage = Stage::with(vec![child(1, "part")]);
    stage.act(
        "part",
        vec![call(1, "Copy"), call(2, "Copy"), end(3, Status::Completed)],
    );
    stage.lease("part", 1);
    stage.act("x", vec![call(2, "Book")]);
    assert_eq!(stage.outlook("x", false).detached_children, 1);
    stage.cancel("x");
    assert_eq!(
        (stage.activities("part").len(), stage.news("x").len()),
        (1, 0)
    );
    stage.succeed("part", 1);
    assert_eq!(stage.news("x"), [EVENT, "2 canceled: never started"]);
    assert_eq!(stage.view("part").status, Status::Completed);
}

#[test]
fn a_finished_instance_keeps_its_status_and_loses_its_work() {
    let mut stage = Stage::with(vec![child(1, "part"), call(2, "Copy")]);
    stage.act("part", vec![call(1, "Segment")]);
    stage.raise("x", "Stop");
    stage.act("x", vec![end(3, Status::Completed)]);
    assert_eq!(stage.outlook("x", false).outlook, Outlook::StopsLeftWork);
    stage.cancel("x");
    assert_eq!(
        (stage.activities("x").len(), stage.phase("x")),
        (0, Some(Phase::Stopping))
    );
    stage.act("part", vec![end(2, Status::Failed)]);
    assert_eq!(
        (stage.view("x").status, stage.phase("x")),
        (Status::Completed, Some(Phase::Finished))
    );

    let mut done = Stage::with(vec![end(1, Status::Completed)]);
    assert_eq!(done.outlook("x", false).outlook, Outlook::AlreadyFinished);
    done.cancel("x");
    assert_eq!(done.phase("x"), None);
}

#[test]
fn a_backoff_ends_early_and_the_next_attempt_fails_before_the_event() {
    let mut stage = Stage::with(vec![call(1, "Pay"), call(2, "Book")]);
    stage.fail("x", 1);
    stage.act("x", vec![timer(3)]);
    stage.raise("x", "Approved");
    assert_eq!(stage.outlook("x", false).failing, 2);
    stage.cancel("x");
    assert_eq!(stage.news("x"), ["3 fired"]);
    stage.turn("x", vec![call(4, "Pay")]);
    let cancellation = stage.live("x").cancellation.as_ref();
    assert!(cancellation.is_some_and(|it| it.is_undecided()));
    stage.lead();
    let expected = [
        EVENT,
        "2 canceled: never started",
        "4 canceled: may have started",
    ];
    assert_eq!(stage.news("x"), expected);
}

#[test]
fn an_ignored_cancellation_holds_the_instance_until_an_operator_acts() {
    let mut stage = Stage::with(vec![timer(1)]);
    stage.raise("x", "Approved");
    assert_eq!(stage.outlook("x", false).outlook, Outlook::OnlyEvent);
    let history = stage.history("x");
    stage.cancel("x");
    assert_eq!(stage.news("x"), [EVENT]);
    stage.act("x", Vec::new());
    stage.raise("x", "Paid");
    assert_eq!(
        (stage.phase("x"), stage.news("x").len()),
        (Some(Phase::Ignored), 0)
    );
    assert_eq!(stage.history("x"), history);

    let mut retried = stage.clone();
    retried.run(
        "x",
        Command::ForceTurn {
            key: Cluster::key("x"),
        },
    );
    assert_eq!(retried.news("x"), [EVENT]);
    retried.act("x", vec![call(2, "Undo")]);
    assert_eq!(retried.phase("x"), Some(Phase::CleaningUp));

    let mut terminated = stage.clone();
    let (key, output) = (Cluster::key("x"), None);
    terminated.run(
        "x",
        Command::Terminate {
            key,
            output,
            recurse: true,
        },
    );
    assert_eq!(terminated.view("x").status, Status::Terminated);

    resume(&mut stage);
    assert_eq!(stage.phase("x"), None);
    assert_eq!(stage.news("x"), ["Approved", "Paid"]);
}

#[test]
fn timers_from_before_fire_once_nothing_else_is_left() {
    let mut stage = Stage::with(vec![call(1, "Job"), timer(2)]);
    stage.cancel("x");
    let mut without_cleanup = stage.clone();
    without_cleanup.act("x", Vec::new());
    assert_eq!(without_cleanup.news("x"), ["2 fired"]);
    without_cleanup.act("x", Vec::new());
    assert_eq!(without_cleanup.phase("x"), Some(Phase::Ignored));

    stage.act("x", vec![call(3, "Undo")]);
    stage.succeed("x", 3);
    assert_eq!(stage.news("x"), ["3 completed"]);
    let mut pausing = stage.clone();
    pausing.act("x", vec![timer(4)]);
    assert_eq!(pausing.news("x"), NONE);
    stage.act("x", Vec::new());
    assert_eq!(stage.news("x"), ["2 fired"]);
}

#[test]
fn a_timer_from_before_starts_no_step_early() {
    for (logs, phase) in [(false, Phase::Ignored), (true, Phase::CleaningUp)] {
        let mut stage = Stage::with(vec![call(1, "Mail"), timer(2)]);
        let timers = stage.timers("x");
        stage.cancel("x");
        if logs {
            stage.act("x", vec![call(3, "Log")]);
            stage.succeed("x", 3);
        }
        stage.act("x", Vec::new());
        assert_eq!(stage.news("x"), ["2 fired"]);
        stage.act("x", vec![call(4, "Charge")]);
        assert_eq!((stage.phase("x"), stage.timers("x")), (Some(phase), timers));
        assert_eq!((stage.activities("x").len(), stage.news("x").len()), (0, 0));
    }
}

#[test]
fn retries_of_a_canceled_call_fail_without_running() {
    let mut stage = canceled_saga();
    let mut pausing = stage.clone();
    pausing.act("x", vec![timer(3)]);
    assert_eq!(pausing.news("x"), NONE);
    let mut repeating_as_cleanup = stage.clone();
    repeating_as_cleanup.act("x", vec![call(3, "Hotel")]);
    assert_eq!(repeating_as_cleanup.activities("x").len(), 1);

    stage.has_go_worker = true;
    for id in [3, 5] {
        stage.act("x", vec![timer(id)]);
        assert_eq!(stage.news("x"), [format!("{id} fired")]);
        stage.act("x", vec![call(id + 1, "Hotel")]);
        assert_eq!(
            stage.news("x"),
            [format!("{} canceled: may have started", id + 1)]
        );
    }
    stage.act("x", vec![call(7, "Undo")]);
    stage.succeed("x", 7);
    stage.act("x", vec![end(8, Status::Failed)]);
    assert_eq!(stage.view("x").status, Status::Terminated);
}

#[test]
fn a_retry_of_a_canceled_child_ends_before_its_first_turn() {
    let mut stage = Stage::with(vec![child(1, "first")]);
    stage.has_go_worker = true;
    stage.cancel("x");
    let mut repeating_as_cleanup = stage.clone();
    repeating_as_cleanup.act("x", vec![child(2, "second")]);
    assert_eq!(repeating_as_cleanup.phase("second"), None);

    stage.act("x", vec![timer(2)]);
    // The leader has not looked at this turn yet.
    stage.turn("x", vec![child(3, "second")]);
    stage.settle();
    assert!(stage.live("second").never_ran());
    stage.lead();
    assert_eq!(
        stage.news("x"),
        ["3 canceled: the sub-orchestration was canceled"]
    );
}

#[test]
fn uncancelable_activities_run_and_keep_their_results() {
    let calls = vec![
        uncancelable(1, "Release"),
        call(2, IN_UNCANCELABLE_QUEUE),
        call(3, "Book"),
    ];
    let mut stage = Stage::with(calls);
    let plan = stage.outlook("x", false);
    assert_eq!((plan.failing, plan.uncancelable), (1, 2));
    stage.cancel("x");
    assert!(!stage.live("x").cancels_activity(1));
    stage.succeed("x", 1);
    assert_eq!(stage.news("x"), NONE);
    stage.succeed("x", 2);
    assert_eq!(
        stage.news("x"),
        [
            EVENT,
            "3 canceled: never started",
            "1 completed",
            "2 completed"
        ]
    );

    let mut alone = Stage::with(vec![uncancelable(1, "Charge")]);
    assert_eq!(alone.outlook("x", false).outlook, Outlook::Postponed);
    alone.cancel("x");
    alone.succeed("x", 1);
    assert_eq!(alone.news("x"), ["1 completed"]);
    alone.act("x", vec![call(2, "Ship")]);
    assert_eq!(alone.news("x"), [EVENT, "2 canceled: never started"]);
}

#[test]
fn a_lock_wait_postpones_and_an_entity_call_fails_after_its_reply() {
    let lock = Action::LockEntities {
        section: "section".to_owned(),
        lock_set: vec!["@seat@1".to_owned()],
        position: 0,
        parent: None,
    };
    let mut stage = Stage::with(vec![(1, lock)]);
    stage.cancel("x");
    assert_eq!(stage.phase("x"), Some(Phase::Postponed));
    assert_eq!(stage.news("x"), ["EntityLockGranted"]);
    let request = OperationRequest {
        call: true,
        target: "@seat@1".to_owned(),
        request_id: "take".to_owned(),
        operation: "take".to_owned(),
        input: None,
        scheduled: None,
    };
    stage.act("x", vec![(2, Action::EntityOperation(request))]);
    assert_eq!(
        (stage.phase("x"), stage.news("x").len()),
        (Some(Phase::Stopping), 0)
    );
    let batch = CompleteBatch {
        key: Cluster::key("@seat@1"),
        batch: stage.entity("@seat@1").expect("it is locked").batches,
        state: StateChange::Keep,
        responses: vec![entity_event::operation_completed(START, "take", None)],
        messages: Vec::new(),
        response_id: 0,
        failures: Default::default(),
    };
    stage.run("@seat@1", Command::CompleteBatch(Box::new(batch)));
    assert_eq!(stage.news("x"), [EVENT, "take canceled: completed"]);
}

#[test]
fn a_client_that_computes_turns_gets_a_failed_reply_from_a_classic_entity() {
    let mut stage = Stage::with(Vec::new());
    let compute = |stage: &mut Stage, decided: Vec<bytes::Bytes>, status| {
        let key = Cluster::key("x");
        let (home, now) = (stage.home(&key), stage.now);
        let turn = take_turn_to_compute(&mut stage.partitions[home], &key, now, false);
        let turn = turn.expect("readable").expect("a turn is ready");
        let started = event::orchestrator_started(START);
        let computed = ComputedTurn {
            status,
            output: None,
            failure: None,
            custom_status: None,
            trace: None,
            events_processed: None,
            started_at: None,
            generation: None,
            history: [vec![started], turn.new.clone(), decided].concat(),
            activities: Vec::new(),
            timers: Vec::new(),
            messages: Vec::new(),
            dialect: Dialect::ClassicFramework,
            response_id: 7,
        };
        let command = from_computed(&turn.context, computed, now, &mut || stage.fresh());
        stage.run(
            "x",
            Command::CompleteTurn(Box::new(command.expect("it has begun"))),
        );
        turn.new
    };
    stage.raise("x", "Go");
    let asks = event::event_sent(
        1,
        START,
        "@seat@1",
        "op",
        Some(br#"{"op":"take","id":"r1"}"#),
    );
    compute(&mut stage, vec![asks], Status::Running);
    stage.cancel("x");
    assert_eq!(stage.news("x"), NONE);
    stage.raise("x", "r1");
    let new = compute(&mut stage, Vec::new(), Status::Failed);
    let reply = format!("{:?}", decode(&new[1]));
    assert!(
        reply.contains(r#"\"exceptionType\":\"Longhaul.Canceled\""#),
        "{reply}"
    );
    assert_eq!(stage.view("x").status, Status::Terminated);
}

#[test]
fn a_suspended_instance_stops_its_work_and_cleans_up_when_it_is_resumed() {
    let mut stage = Stage::with(vec![call(1, "Book")]);
    suspend(&mut stage);
    stage.act("x", Vec::new());
    stage.cancel("x");
    assert_eq!((stage.activities("x").len(), stage.news("x").len()), (0, 0));
    resume(&mut stage);
    assert_eq!(
        stage.news("x"),
        ["ExecutionResumed", EVENT, "1 canceled: never started"]
    );
}

#[test]
fn a_result_that_the_sdk_has_buffered_postpones() {
    let mut stage = Stage::with(vec![call(1, "Book")]);
    suspend(&mut stage);
    stage.succeed("x", 1);
    stage.act("x", Vec::new());
    stage.cancel("x");
    resume(&mut stage);
    stage.act("x", vec![call(2, "Charge")]);
    assert_eq!(stage.news("x"), [EVENT, "2 canceled: never started"]);
}

#[test]
fn a_new_generation_is_canceled_at_its_first_wait() {
    let again = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: Vec::new(),
    };
    let mut stage = Stage::with(vec![call(1, "Left"), (2, again)]);
    stage.cancel("x");
    assert_eq!(stage.news("x"), ["ExecutionStarted"]);
    stage.act("x", vec![call(1, "Book")]);
    assert_eq!(stage.activities("x").len(), 0);
    assert_eq!(stage.news("x"), [EVENT, "1 canceled: never started"]);
}

#[test]
fn only_force_cancels_again_after_the_code_has_continued_as_new() {
    let mut stage = canceled_saga();
    // The second round shows that a forced cancellation can be repeated, too.
    for _ in 0..2 {
        let again = Action::ContinueAsNew {
            input: None,
            version: None,
            carryover: Vec::new(),
        };
        stage.act("x", vec![(3, again)]);
        stage.cancel("x");
        assert_eq!(stage.phase("x"), Some(Phase::Deferred));
        let mut early = stage.clone();
        early.run("x", request("x", true));
        assert_eq!(early.news("x"), ["ExecutionStarted"]);

        stage.act("x", vec![call(1, "Poll")]);
        stage.cancel("x");
        assert_eq!((stage.activities("x").len(), stage.news("x").len()), (1, 0));
        stage.run("x", request("x", true));
        assert_eq!(stage.news("x"), [EVENT, "1 canceled: never started"]);
    }
    stage.act("x", vec![end(2, Status::Failed)]);
    assert_eq!(stage.view("x").status, Status::Terminated);
}

#[test]
fn a_rewind_removes_the_cancellation_unless_only_the_cleanup_runs_again() {
    let mut stage = canceled_saga();
    stage.act("x", vec![call(3, "Undo")]);
    stage.fail("x", 3);
    stage.act("x", vec![end(4, Status::Failed)]);
    for (from, phase) in [("Flight", None), ("Undo", Some(Phase::CleaningUp))] {
        let mut stage = stage.clone();
        let options = RewindOptions::from(FromStep::first(from));
        assert_eq!(stage.rewind_with("x", options), Reply::Done);
        let has_event = stage
            .history("x")
            .iter()
            .any(|it| kind_name(it) == "EventRaised");
        assert_eq!((stage.phase("x"), has_event), (phase, phase.is_some()));
        assert!(stage.take("x").is_some_and(|it| it.new.is_empty()));
    }
}

#[test]
fn a_canceled_child_starts_over_instead_of_being_reopened() {
    let mut stage = Stage::with(vec![child(1, "part")]);
    stage.act("part", vec![call(1, "Book")]);
    stage.cancel("part");
    stage.act("part", vec![end(2, Status::Failed)]);
    stage.act("x", vec![end(2, Status::Failed)]);
    let options = RewindOptions {
        reopen: true,
        ..RewindOptions::default()
    };
    assert_eq!(stage.rewind_with("x", options), Reply::Done);
    stage.lead();
    assert_eq!(stage.phase("part"), None);
    assert_eq!(stage.news("part"), ["ExecutionStarted"]);
}

#[test]
fn an_orchestration_cancels_another_with_the_event_in_any_case() {
    for (level, expected) in [
        (
            FeatureLevel::CURRENT,
            vec![EVENT, "1 canceled: never started"],
        ),
        (FeatureLevel::BASELINE, vec!["Longhaul.Cancel"]),
    ] {
        let mut stage = Stage::with(vec![call(1, "Book")]);
        stage.set_level(level);
        stage.create("other", "Support");
        let send = Action::SendEvent {
            instance: "x".to_owned(),
            name: "Longhaul.Cancel".to_owned(),
            data: None,
        };
        stage.act("other", vec![(1, send)]);
        assert_eq!(stage.news("x"), expected);
    }
}

#[test]
fn a_message_for_a_child_spares_another_instance_with_its_id() {
    let mut stage = Stage::with(vec![call(1, "Book")]);
    let child_of = (Cluster::key("parent").id, stage.fresh(), 1);
    let body = MessageBody::Cancel {
        request: Default::default(),
        child_of,
    };
    let target = Cluster::key("x");
    stage.run("x", Command::Send(Box::new(Message { target, body })));
    assert_eq!(stage.phase("x"), None);
}

#[test]
fn a_large_fan_out_is_dropped_in_pages_and_stays_out_of_the_record() {
    let mut stage = Stage::with((1..=10_000).map(|id| call(id, "Segment")).collect());
    stage.only("x", request("x", false));
    let stop = stage.next("x").remove(0);
    stage.only("x", stop);
    assert_eq!(stage.next("x").len(), 512);
    stage.lead();
    let inbox = &stage.live("x").inbox;
    assert_eq!(inbox.len(), 10_001);
    assert!(inbox.head.len() <= 128);
    stage.act("x", Vec::new());
    assert_eq!(stage.phase("x"), Some(Phase::Delivered));
    // The history is not searched for earlier attempts of so many.
    let news = stage.news("x");
    assert!(news[0].ends_with("may have started"), "{}", news[0]);
    assert!(news.iter().all(|it| it.contains("canceled")));
}
