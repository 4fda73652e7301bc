//! The rewind of a parent keeps children and late results, and its plan says so beforehand.

use bytes::Bytes;
use longhaul_engine::batch::{BatchDecision, BatchResponse, OperationResult};
use longhaul_engine::command::{PurgeTarget, Undo};
use longhaul_engine::history::event;
use longhaul_engine::lists::InlineLimit;
use longhaul_engine::rewind::{ChildOutcome, Restart, RewindOptions};
use longhaul_engine::turn::{Action, Decided, OperationRequest, TurnResponse};
use longhaul_engine::{Command, FeatureLevel, InstanceView, Reply, Status};

use crate::support::{Cluster, START, decode, kind_name};

const PARENT: &str = "parent";
const CHILD: &str = "child";

fn end(status: Status) -> Action {
    Action::Complete {
        status,
        result: None,
        failure: None,
    }
}

fn call_child(input: &'static str) -> Action {
    Action::CreateChild {
        instance: CHILD.to_owned(),
        name: "Child".to_owned(),
        version: None,
        input: Some(input.into()),
        tags: Default::default(),
        trace: None,
    }
}

fn activity(name: &str) -> Action {
    Action::ScheduleTask {
        name: name.to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

fn apply(cluster: &mut Cluster, command: Command) {
    assert!(matches!(
        cluster.apply(0, command).reply,
        Reply::Done | Reply::Purged { .. }
    ));
}

fn rewind(cluster: &mut Cluster, id: &str) {
    let rewind = Command::Rewind {
        key: Cluster::key(id),
        execution: cluster.fresh(),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    apply(cluster, rewind);
}

fn wake(cluster: &mut Cluster, id: &str) {
    let (key, event) = (
        Cluster::key(id),
        event::event_raised(cluster.now, "Go", None),
    );
    apply(cluster, Command::RaiseEvent { key, event });
}

fn finish(cluster: &mut Cluster, name: &str, result: impl Fn(i32) -> Bytes) {
    let mut activities = cluster.live(PARENT).activities.inline.iter();
    let (seq, activity) = activities
        .find(|(_, it)| &*it.name == name)
        .expect("it runs");
    let complete = Command::CompleteActivity {
        key: Cluster::key(PARENT),
        execution: activity.execution.clone(),
        seq: *seq,
        event: result(activity.task_id),
    };
    apply(cluster, complete);
}

fn succeed(cluster: &mut Cluster, name: &str) {
    let now = cluster.now;
    finish(cluster, name, |id| event::task_completed(now, id, None));
}

fn fail(cluster: &mut Cluster, name: &str) {
    let now = cluster.now;
    finish(cluster, name, |id| {
        event::task_failed(now, id, &event::failure_details("Error", "no luck"))
    });
}

fn inbox(cluster: &Cluster) -> Vec<&'static str> {
    cluster.inbox(PARENT).iter().map(kind_name).collect()
}

fn parent_that_has_decided(level: FeatureLevel, actions: Vec<Action>) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.set_level(level);
    cluster.create(PARENT, "Parent");
    cluster.turn(PARENT, (1..).zip(actions).collect());
    cluster
}

/// The parent fails in its next turn.
fn parent_fails(cluster: &mut Cluster) {
    cluster.turn(PARENT, vec![(9, end(Status::Failed))]);
}

fn child_ends(cluster: &mut Cluster, status: Status) {
    cluster.turn(CHILD, vec![(9, end(status))]);
}

fn both_fail(cluster: &mut Cluster) {
    child_ends(cluster, Status::Failed);
    parent_fails(cluster);
}

/// The child fails and is rewound by itself. Its parent calls it again meanwhile, with this action and input.
fn retried_beside_its_rewind(cluster: &mut Cluster, action: i32, input: &'static str) {
    child_ends(cluster, Status::Failed);
    rewind(cluster, CHILD);
    cluster.turn(PARENT, vec![(action, call_child(input))]);
}

/// Rewinds the parent, and checks that the plan has foretold what becomes of the child. Returns that.
fn checked_outcome(cluster: &mut Cluster) -> ChildOutcome {
    let plan = cluster.plan(PARENT, &RewindOptions::default());
    let [planned] = &plan.expect("no step is named").children[..] else {
        panic!("the parent waits for one child");
    };
    let before = child_view(cluster);
    let outcome = planned.outcome(&cluster.view(PARENT), before.as_ref());
    rewind_expecting(cluster, outcome);
    outcome
}

fn child_view(cluster: &Cluster) -> Option<InstanceView> {
    let child = cluster.instance(CHILD)?;
    Some(InstanceView::of(&Cluster::key(CHILD), child))
}

/// Rewinds the parent, and checks what becomes of the child. The reason for a restart is not visible in the state.
#[track_caller]
fn rewind_expecting(cluster: &mut Cluster, outcome: ChildOutcome) {
    let before = child_view(cluster);
    rewind(cluster, PARENT);
    let after = cluster.live(CHILD);
    let is_untouched = before.is_some_and(|it| it.execution == after.execution);
    let is_awaited = after
        .parent
        .as_ref()
        .is_some_and(|it| it.execution == cluster.live(PARENT).execution);
    let told = inbox(cluster);
    let (completed, failed) = (
        ["SubOrchestrationInstanceCompleted"],
        ["SubOrchestrationInstanceFailed"],
    );
    let is_true = match outcome {
        ChildOutcome::Rewound | ChildOutcome::Reopened => {
            !is_untouched && after.replay_pending && is_awaited
        }
        ChildOutcome::StartsAgain(_) => {
            !is_untouched && after.status == Status::Pending && is_awaited
        }
        ChildOutcome::Continues => is_untouched && is_awaited && told.is_empty(),
        ChildOutcome::GivesResult => is_untouched && told == completed,
        ChildOutcome::GivesFailure => is_untouched && is_awaited && told == failed,
        ChildOutcome::Blocked => is_untouched && !is_awaited && told == failed,
    };
    assert!(
        is_true,
        "{outcome:?} was expected; the parent has {told:?}, and the child is {after:?}"
    );
}

/// Checks the outcome for a child after a story, by the current rules and by those of release 0.3.
#[track_caller]
fn check(story: impl Fn(&mut Cluster), now: ChildOutcome, before_upgrade: ChildOutcome) {
    let after_story = |level| {
        let mut cluster = parent_that_has_decided(level, vec![call_child("a")]);
        story(&mut cluster);
        cluster
    };
    assert_eq!(
        checked_outcome(&mut after_story(FeatureLevel::CURRENT)),
        now
    );
    // Plans know only the current rules.
    rewind_expecting(&mut after_story(FeatureLevel::V0_3), before_upgrade);
}

/// Release 0.3 does not recognize the child, or ignores its result.
const LOST: ChildOutcome = ChildOutcome::StartsAgain(Restart::Replaced);

#[test]
fn a_child_that_was_rewound_by_itself_keeps_its_results() {
    let rewound = |cluster: &mut Cluster| {
        both_fail(cluster);
        rewind(cluster, CHILD);
    };
    let ended = |status| {
        move |cluster: &mut Cluster| {
            rewound(cluster);
            child_ends(cluster, status);
        }
    };
    check(rewound, ChildOutcome::Continues, ChildOutcome::Continues);
    check(ended(Status::Completed), ChildOutcome::GivesResult, LOST);
    check(
        ended(Status::Failed),
        ChildOutcome::Rewound,
        ChildOutcome::Rewound,
    );
    let terminated = ChildOutcome::StartsAgain(Restart::Terminated);
    check(ended(Status::Terminated), terminated, terminated);
}

#[test]
fn a_child_that_has_ended_after_its_parent_reports_that() {
    for (status, outcome) in [
        (Status::Completed, ChildOutcome::GivesResult),
        (Status::Terminated, ChildOutcome::GivesFailure),
        (Status::Failed, ChildOutcome::Rewound),
    ] {
        let story = |cluster: &mut Cluster| {
            wake(cluster, PARENT);
            parent_fails(cluster);
            child_ends(cluster, status);
        };
        check(story, outcome, outcome);
    }
}

#[test]
fn a_child_that_is_gone_starts_again() {
    let purged = |cluster: &mut Cluster| {
        both_fail(cluster);
        let (key, completed_at) = (Cluster::key(CHILD), None);
        let targets = vec![PurgeTarget { key, completed_at }];
        apply(cluster, Command::Purge { targets });
    };
    let outcome = ChildOutcome::StartsAgain(Restart::Purged);
    check(purged, outcome, outcome);

    let displaced = |cluster: &mut Cluster| {
        both_fail(cluster);
        cluster.create(CHILD, "Child");
    };
    check(displaced, ChildOutcome::Blocked, ChildOutcome::Blocked);
    let ended = |cluster: &mut Cluster| {
        displaced(cluster);
        child_ends(cluster, Status::Completed);
    };
    let outcome = ChildOutcome::StartsAgain(Restart::Replaced);
    check(ended, outcome, outcome);
}

#[test]
fn a_child_whose_failure_has_stayed_through_a_rewind_is_rewound_by_the_next() {
    let story = |cluster: &mut Cluster| {
        child_ends(cluster, Status::Failed);
        // Another branch continues in the same turn, and then fails.
        wake(cluster, PARENT);
        cluster.turn(PARENT, vec![(2, activity("Ship"))]);
        fail(cluster, "Ship");
        parent_fails(cluster);
        rewind(cluster, PARENT);
        assert_eq!(cluster.live(CHILD).status, Status::Failed);
        cluster.turn(PARENT, vec![(2, activity("Ship"))]);
        succeed(cluster, "Ship");
        let failure = event::failure_details("Error", "Task 'Child' (#1) failed");
        let end = Action::Complete {
            status: Status::Failed,
            result: None,
            failure: Some(failure),
        };
        cluster.turn(PARENT, vec![(3, end)]);
    };
    check(story, ChildOutcome::Rewound, LOST);
}

#[test]
fn a_child_that_has_blocked_a_call_gives_its_result_only_to_an_equal_one() {
    let story = |input| {
        move |cluster: &mut Cluster| {
            retried_beside_its_rewind(cluster, 2, input);
            parent_fails(cluster);
            child_ends(cluster, Status::Completed);
        }
    };
    check(story("a"), ChildOutcome::GivesResult, LOST);
    let outcome = ChildOutcome::StartsAgain(Restart::Replaced);
    check(story("b"), outcome, outcome);
}

#[test]
fn a_child_of_an_earlier_generation_gives_no_result() {
    let story = |cluster: &mut Cluster| {
        wake(cluster, PARENT);
        let next = Action::ContinueAsNew {
            input: None,
            version: None,
            carryover: Vec::new(),
        };
        cluster.turn(PARENT, vec![(2, next)]);
        cluster.turn(PARENT, vec![(1, call_child("a"))]);
        parent_fails(cluster);
        child_ends(cluster, Status::Completed);
    };
    let outcome = ChildOutcome::StartsAgain(Restart::Replaced);
    check(story, outcome, outcome);
}

/// Source: Python retries a child under its action id.
#[test]
fn a_retry_gets_the_result_of_a_child_that_runs_after_its_own_rewind() {
    let mut cluster = parent_that_has_decided(FeatureLevel::CURRENT, vec![call_child("a")]);
    retried_beside_its_rewind(&mut cluster, 1, "a");
    child_ends(&mut cluster, Status::Completed);
    assert_eq!(inbox(&cluster), ["SubOrchestrationInstanceCompleted"]);
}

#[test]
fn steps_that_succeed_too_late_for_a_failed_instance_do_not_run_again() {
    const ENTITY: &str = "@stock@mug";
    let call = Action::EntityOperation(OperationRequest {
        call: true,
        target: ENTITY.into(),
        request_id: "request".to_owned(),
        operation: "take".into(),
        input: None,
        scheduled: None,
    });
    let activities = ["Ship", "Charge", "Mail", "Print"].map(activity);
    let mut cluster = parent_that_has_decided(
        FeatureLevel::CURRENT,
        activities.into_iter().chain([call]).collect(),
    );
    fail(&mut cluster, "Ship");
    // One result arrives while the last turn is leased, and the others after it.
    let turn = cluster.take(PARENT).expect("ready");
    succeed(&mut cluster, "Charge");
    wake(&mut cluster, PARENT);
    let response = TurnResponse {
        actions: vec![Decided {
            id: 6,
            action: end(Status::Failed),
        }],
        ..Default::default()
    };
    cluster.respond(&turn, response);
    succeed(&mut cluster, "Mail");
    fail(&mut cluster, "Print");
    cluster.partitions[0].inline_limit = InlineLimit {
        entries: 1,
        ..InlineLimit::DEFAULT
    };
    let batch = cluster.take_batch(ENTITY).expect("ready");
    let response = BatchResponse {
        results: vec![OperationResult::Completed(None)],
        ..BatchResponse::default()
    };
    let BatchDecision::Commit(complete) = cluster.judge(&batch.context, response) else {
        panic!("everything was done");
    };
    apply(&mut cluster, Command::CompleteBatch(complete));
    assert!(cluster.take(PARENT).is_none() && cluster.live(PARENT).inbox.spilled.is_some());
    let leftovers = cluster.subject(PARENT).leftovers;
    assert_eq!(leftovers.late_activities, [2, 3]);
    assert_eq!(leftovers.late_calls.len(), 1);

    rewind(&mut cluster, PARENT);
    assert!(cluster.take_batch(ENTITY).is_none());
    assert_eq!(
        cluster.live(PARENT).activities.len(),
        1,
        "only Print is scheduled again"
    );
    let turn = cluster.take(PARENT).expect("ready");
    let new: Vec<_> = turn.new.iter().map(|it| kind_name(&decode(it))).collect();
    assert_eq!(
        new,
        [
            "TaskCompleted",
            "EventRaised",
            "TaskCompleted",
            "EntityOperationCompleted"
        ]
    );
}

/// Lets `count` activities succeed with results of `bytes` too late for their parent, and rewinds it. The first `early` of
/// them arrive during its last turn. Checks that the plan has foretold which run again, and returns how many do not.
fn kept_of_late_results(count: i32, bytes: usize, early: i32) -> usize {
    let actions = (0..count).map(|_| activity("Pack")).collect();
    let mut cluster = parent_that_has_decided(FeatureLevel::CURRENT, actions);
    let key = Cluster::key(PARENT);
    let parent = cluster.live(PARENT);
    let execution = parent.execution.clone();
    let first = *parent.activities.inline.keys().next().expect("they run");
    let result = vec![b'x'; bytes];
    let mut completions = (first..)
        .zip(1..=count)
        .map(|(seq, id)| Command::CompleteActivity {
            key: key.clone(),
            execution: execution.clone(),
            seq,
            event: event::task_completed(START, id, Some(&result[..])),
        });
    wake(&mut cluster, PARENT);
    let turn = cluster.take(PARENT).expect("ready");
    for complete in completions.by_ref().take(early as usize) {
        apply(&mut cluster, complete);
    }
    let response = TurnResponse {
        actions: vec![Decided {
            id: count + 1,
            action: end(Status::Failed),
        }],
        ..Default::default()
    };
    cluster.respond(&turn, response);
    let kept_at_end = cluster.live(PARENT).inbox.len();
    for complete in completions {
        apply(&mut cluster, complete);
    }

    let plan = cluster.plan(PARENT, &RewindOptions::default());
    let plan = plan.expect("no step is named");

    rewind(&mut cluster, PARENT);
    let parent = cluster.live(PARENT);
    let (kept, again) = (parent.inbox.len(), parent.activities.len());
    assert_eq!((plan.kept, plan.repeats.len()), (kept, again));
    assert_eq!(kept + again, count as usize);
    assert_eq!(kept_at_end, kept.min(early as usize));
    kept
}

#[test]
fn late_results_beyond_16_mib_run_again() {
    for early in [0, 10, 20] {
        assert_eq!(kept_of_late_results(20, 1_000_000, early), 16, "{early}");
    }
}

#[test]
fn late_results_beyond_the_first_5000_run_again() {
    assert_eq!(kept_of_late_results(5_001, 1, 0), 5_000);
}
