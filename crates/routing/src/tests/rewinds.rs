//! Tests the checks and the advice for rewinds that involve several instances.

use std::collections::BTreeMap;

use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::history::event;
use longhaul_engine::rewind::{
    Advice, ChildOutcome, FromStep, Obstacle, ParentCallState, RewindOptions,
};
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{Command, FeatureLevel, Reply, Status};
use longhaul_types::{ExecutionId, Feature, NeedsUpgrade, Timestamp};

use crate::testing::{BYSTANDER, Cluster, create, done, key, partition_of};
use crate::{Compensations, Hazard, RewindRejection, Router};

const PARENT: &str = "parent";

/// Plays the worker of a parent and its child. They share a partition, so that their messages arrive at once.
struct Family<'a> {
    router: &'a Router,
    child: String,
    turns: BTreeMap<String, u64>,
}

impl<'a> Family<'a> {
    /// Starts both. The child has not had a turn yet.
    async fn start(router: &'a Router) -> Self {
        let mut ids = (0..).map(|n| format!("child-{n}"));
        let child = ids.find(|it| partition_of(it) == partition_of(PARENT));
        let mut family = Self {
            router,
            child: child.expect("there are few partitions"),
            turns: BTreeMap::new(),
        };
        done(&router.client(&key(PARENT)), create(PARENT)).await;
        let call = Action::CreateChild {
            instance: family.child.clone(),
            name: "Ship".to_owned(),
            version: None,
            input: None,
            tags: Default::default(),
            trace: None,
        };
        family.turn(PARENT, 1, call).await;
        family
    }

    async fn turn(&mut self, id: &str, action_id: i32, action: Action) {
        self.turn_with(id, vec![(action_id, action)]).await;
    }

    async fn turn_with(&mut self, id: &str, actions: Vec<(i32, Action)>) {
        let client = self.router.client(&key(id));
        let inspection = client.inspect(&key(id)).await.expect("readable");
        let (at, record) = inspection.map(|it| (it.at, it.record)).expect("it exists");
        let turn = self.turns.entry(id.to_owned()).or_default();
        let context = TurnContext {
            key: key(id),
            execution: record.execution.expect("it is an instance"),
            turn: *turn,
            dispatched: record.pending as u32,
            started_at: at,
            name: record.name,
            version: None,
            tags: None,
            parent: None,
            history_bytes: record.history_events,
            history_events: record.history_events,
            termination: None,
            early: None,
        };
        *turn += 1;
        let response = TurnResponse {
            actions: actions
                .into_iter()
                .map(|(id, action)| Decided { id, action })
                .collect(),
            ..TurnResponse::default()
        };
        let turn = decide(&context, response, at, &mut || {
            ExecutionId::new("of the child")
        });
        done(&client, Command::CompleteTurn(Box::new(turn))).await;
    }

    async fn child_turn(&mut self, action_id: i32, action: Action) {
        self.turn(&self.child.clone(), action_id, action).await;
    }

    async fn command(&self, id: &str, options: RewindOptions) -> Result<Command, RewindRejection> {
        self.command_knowing(id, (options, Compensations::Possible))
            .await
    }

    /// Returns the reason why a plain rewind is rejected as unsafe.
    async fn hazard(&self, id: &str, compensations: Compensations) -> Option<Hazard> {
        match self
            .command_knowing(id, (RewindOptions::default(), compensations))
            .await
        {
            Ok(_) => None,
            Err(RewindRejection::Unsafe(hazard)) => Some(*hazard),
            Err(other) => panic!("{other:?}"),
        }
    }

    async fn command_knowing(
        &self,
        id: &str,
        options: (RewindOptions, Compensations),
    ) -> Result<Command, RewindRejection> {
        let (key, execution) = (key(id), ExecutionId::new(format!("rewound {id}")));
        let checked = match options {
            (options, Compensations::Possible) => {
                let checked = self.router.check_rewind(&key, &execution, options);
                checked.await.expect("readable")?
            }
            (options, known) => {
                let preview = self
                    .router
                    .preview_rewind(&key, (&options, known), Timestamp::EPOCH);
                preview.await.expect("readable")?.accept(options)?
            }
        };
        Ok(checked.into_command(key, execution, None))
    }
}

fn end(status: Status) -> Action {
    Action::Complete {
        status,
        result: None,
        failure: (status == Status::Failed).then(|| event::failure_details("Error", "no luck")),
    }
}

/// Fails with an error that does not quote the one of [`end`].
fn other_error() -> Action {
    Action::Complete {
        status: Status::Failed,
        result: None,
        failure: Some(event::failure_details("Error", "the carrier is down")),
    }
}

/// An activity without a name fails at once.
fn failing_activity() -> Action {
    Action::ScheduleTask {
        name: String::new(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

fn send(name: &str) -> Action {
    Action::SendEvent {
        instance: "elsewhere".to_owned(),
        name: name.to_owned(),
        data: None,
    }
}

fn timer(fire_at: Timestamp) -> Action {
    Action::CreateTimer { fire_at }
}

fn reopen() -> RewindOptions {
    RewindOptions {
        reopen: true,
        ..RewindOptions::default()
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_only_the_kept_events_is_rejected_until_the_upgrade_is_finished() {
    let cluster = Cluster::start_before_upgrade().await;
    let router = cluster.router(BYSTANDER);
    let family = Family::start(router).await;
    let options = RewindOptions {
        drop_kept_events: true,
        ..RewindOptions::default()
    };
    let rejection = RewindRejection::NeedsUpgrade(NeedsUpgrade(Feature::AcknowledgedEvents));
    let parent = key(PARENT);
    let preview = router.preview_rewind(
        &parent,
        (&options, Compensations::Possible),
        Timestamp::EPOCH,
    );
    assert_eq!(
        preview.await.expect("readable").err().as_ref(),
        Some(&rejection)
    );
    assert_eq!(
        family.command(PARENT, options.clone()).await.err(),
        Some(rejection)
    );
    let from = FromStep {
        drop_events: true,
        ..FromStep::first("Ship")
    };
    assert!(family.command(PARENT, from.into()).await.is_ok());
    assert!(family.command(PARENT, reopen()).await.is_ok());
    router.partitions().allow_level(FeatureLevel::CURRENT);
    assert!(family.command(PARENT, options).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_child_is_not_reopened_if_its_parent_has_its_result() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    family.child_turn(1, end(Status::Completed)).await;
    let rejection = family.command(&family.child, reopen()).await;
    assert!(matches!(
        rejection,
        Err(RewindRejection::ParentHasResult {
            status: Status::Running,
            ..
        })
    ));
    family.turn(PARENT, 2, end(Status::Completed)).await;
    let Err(RewindRejection::ParentHasResult { step, .. }) =
        family.command(&family.child, reopen()).await
    else {
        panic!("the parent has the result");
    };

    let client = router.client(&key(PARENT));
    let command = family
        .command(PARENT, reopen())
        .await
        .expect("only the partition rejects it");
    assert_eq!(
        client.propose(command).await.ok(),
        Some(Reply::NotRewound(Obstacle::NeedsStep))
    );
    let advised = RewindOptions {
        from: Some(step.as_start()),
        ..reopen()
    };
    done(
        &client,
        family.command(PARENT, advised).await.expect("possible"),
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_child_that_has_handled_its_failure_is_rewound_before_its_parent() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    family.child_turn(1, failing_activity()).await;
    family.child_turn(2, send("Alert")).await;
    family.child_turn(3, end(Status::Failed)).await;
    let child = key(&family.child);
    let state = async || {
        router
            .parent_of(&child)
            .await
            .expect("readable")
            .map(|it| it.call.state)
    };
    assert_eq!(state().await, Some(ParentCallState::Awaited));
    family.turn(PARENT, 2, end(Status::Failed)).await;
    assert_eq!(state().await, Some(ParentCallState::Unhandled));

    let preview = router
        .preview_rewind(
            &key(PARENT),
            (&RewindOptions::default(), Compensations::Possible),
            Timestamp::EPOCH,
        )
        .await;
    let descendants = preview
        .expect("readable")
        .expect("it has failed")
        .descendants;
    assert_eq!(descendants.found[0].outcome, ChildOutcome::Rewound);
    assert_eq!(descendants.running_nothing, std::slice::from_ref(&child.id));
    let advised = router.advise_rewind(&key(PARENT)).await.expect("readable");
    let [first, last] = &advised[..] else {
        panic!("{advised:?}");
    };
    assert!(first.instance == child.id && matches!(first.advice, Advice::FromCall { .. }));
    assert_eq!(
        (last.instance.as_str(), &last.advice),
        (PARENT, &Advice::Rewind)
    );
}

#[tokio::test(start_paused = true)]
async fn a_parent_that_waits_after_the_failure_of_its_child_is_retrying() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    family.child_turn(1, end(Status::Failed)).await;
    let later = Timestamp {
        seconds: 9_000_000_000,
        nanos: 0,
    };
    family.turn(PARENT, 2, timer(later)).await;
    let parent = router
        .parent_of(&key(&family.child))
        .await
        .expect("readable");
    assert_eq!(
        parent.map(|it| it.call.state),
        Some(ParentCallState::Retrying)
    );
    let hazard = family.hazard(&family.child, Compensations::RuledOut).await;
    assert!(matches!(hazard, Some(Hazard::Parent(it)) if it.instance.as_str() == PARENT));
}

#[tokio::test(start_paused = true)]
async fn a_child_is_not_rewound_if_its_parent_has_gone_on_and_failed_in_another_step() {
    let cluster = Cluster::start().await;
    let mut family = Family::start(cluster.router(BYSTANDER)).await;
    family.child_turn(1, end(Status::Failed)).await;
    family
        .turn_with(PARENT, vec![(2, send("Invoice")), (3, failing_activity())])
        .await;
    family.turn(PARENT, 4, other_error()).await;
    let hazard = family.hazard(&family.child, Compensations::RuledOut).await;
    let advice = hazard.expect("the child's work was replaced").to_string();
    assert!(advice.ends_with("rewind 'parent' instead"), "{advice}");
    assert_eq!(family.hazard(PARENT, Compensations::Possible).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_child_is_not_rewound_if_its_parent_has_gone_on_and_thrown_another_error() {
    let cluster = Cluster::start().await;
    let mut family = Family::start(cluster.router(BYSTANDER)).await;
    family.child_turn(1, end(Status::Failed)).await;
    family.turn(PARENT, 2, send("Invoice")).await;
    family.turn(PARENT, 3, other_error()).await;
    let hazard = family.hazard(&family.child, Compensations::Possible).await;
    let advice = hazard.expect("the invoice may replace it").to_string();
    assert!(advice.contains("add --from 'Ship' --call 1"), "{advice}");
    assert_eq!(
        family.hazard(&family.child, Compensations::RuledOut).await,
        None
    );
}

#[tokio::test(start_paused = true)]
async fn a_child_that_may_have_undone_a_step_is_not_rewound_alone_or_with_its_parent() {
    let cluster = Cluster::start().await;
    let mut family = Family::start(cluster.router(BYSTANDER)).await;
    let child = family.child.clone();
    family
        .turn_with(&child, vec![(1, send("Reserve")), (2, failing_activity())])
        .await;
    family
        .turn_with(&child, vec![(3, send("Release")), (4, end(Status::Failed))])
        .await;
    family.turn(PARENT, 2, end(Status::Failed)).await;
    for id in [child.as_str(), PARENT] {
        let hazard = family.hazard(id, Compensations::Possible).await;
        assert!(
            matches!(hazard, Some(Hazard::Compensated(it, _)) if it.as_str() == child),
            "{id}"
        );
        assert_eq!(family.hazard(id, Compensations::RuledOut).await, None);
    }
    let from_the_call = FromStep {
        call: std::num::NonZeroU32::new(1),
        ..FromStep::first("Ship")
    };
    let rejection = family.command(PARENT, from_the_call.into()).await;
    assert!(matches!(rejection, Err(RewindRejection::Unsafe(_))));
    // This starts the child over.
    assert!(
        family
            .command(PARENT, FromStep::first("Ship").into())
            .await
            .is_ok()
    );
}

#[tokio::test(start_paused = true)]
async fn the_rejection_of_a_finished_parent_advises_a_rewind_of_its_child_that_is_accepted() {
    let cluster = Cluster::start().await;
    let mut family = Family::start(cluster.router(BYSTANDER)).await;
    let child = family.child.clone();
    family
        .turn_with(&child, vec![(1, send("Reserve")), (2, failing_activity())])
        .await;
    family
        .turn_with(&child, vec![(3, send("Release")), (4, end(Status::Failed))])
        .await;
    family.turn(PARENT, 2, end(Status::Completed)).await;
    let first_call = |name: &str| FromStep {
        call: std::num::NonZeroU32::new(1),
        ..FromStep::first(name)
    };
    let options = RewindOptions {
        from: Some(first_call("Ship")),
        ..reopen()
    };
    let Err(RewindRejection::Unsafe(hazard)) = family.command(PARENT, options).await else {
        panic!("the child may have undone a step");
    };
    assert!(
        hazard.to_string().ends_with("--from '' --call 1"),
        "{hazard}"
    );
    assert!(family.command(&child, first_call("").into()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_child_is_not_rewound_if_its_parent_may_have_undone_a_step() {
    for has_reserved in [true, false] {
        let cluster = Cluster::start().await;
        let mut family = Family::start(cluster.router(BYSTANDER)).await;
        let reserve = has_reserved.then(|| (2, send("Reserve")));
        family.turn_with(PARENT, Vec::from_iter(reserve)).await;
        family.child_turn(1, end(Status::Failed)).await;
        family
            .turn_with(PARENT, vec![(3, send("Release")), (4, end(Status::Failed))])
            .await;
        let hazard = family.hazard(&family.child, Compensations::Possible).await;
        let expected = "'parent' ran 'Release' after 'Ship' failed, which may have undone earlier steps; to repeat those, rewind \
            'parent' with --from 'Ship'; if nothing was undone, rewind 'parent' with --from 'Ship' --call 1";
        assert_eq!(
            hazard.map(|it| it.to_string()).as_deref(),
            has_reserved.then_some(expected)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn reopening_is_advised_if_a_child_was_terminated_after_its_parent_had_failed() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    family.turn(PARENT, 2, end(Status::Failed)).await;
    let reopens = async || {
        let advised = router.advise_rewind(&key(PARENT)).await.expect("readable");
        Vec::from_iter(advised.iter().map(|it| it.reopen))
    };
    assert_eq!(reopens().await, [false]);
    let terminate = Command::Terminate {
        key: key(&family.child),
        output: None,
        recurse: true,
    };
    done(&router.client(&key(&family.child)), terminate).await;
    assert_eq!(reopens().await, [true]);
}

#[tokio::test(start_paused = true)]
async fn a_terminated_child_does_not_start_over_if_it_has_done_work() {
    for has_worked in [true, false] {
        let cluster = Cluster::start().await;
        let mut family = Family::start(cluster.router(BYSTANDER)).await;
        let child = family.child.clone();
        let work = has_worked.then(|| (1, send("Charge")));
        family.turn_with(&child, Vec::from_iter(work)).await;
        family.child_turn(2, end(Status::Terminated)).await;
        family.turn(PARENT, 2, end(Status::Failed)).await;
        let expected = has_worked.then(|| Hazard::Terminated(key(&child).id));
        for known in [Compensations::Possible, Compensations::RuledOut] {
            assert_eq!(family.hazard(PARENT, known).await, expected);
        }
        assert!(family.command(PARENT, reopen()).await.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_execution_that_was_checked_is_rewound() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    let client = router.client(&key(PARENT));
    let check = async |execution: &str| {
        let (key, execution) = (key(PARENT), ExecutionId::new(execution));
        let checked = router.check_rewind(&key, &execution, RewindOptions::default());
        let checked = checked.await.expect("readable").expect("it is safe");
        checked.into_command(key, execution, None)
    };
    let changed = Some(Reply::NotRewound(Obstacle::ExecutionChanged));

    let while_running = check("a").await;
    family.turn(PARENT, 2, end(Status::Failed)).await;
    assert_eq!(client.propose(while_running).await.ok(), changed);

    let (first, second) = (check("b").await, check("c").await);
    done(&client, first).await;
    *family.turns.entry(PARENT.to_owned()).or_default() += 1;
    family.turn(PARENT, 2, end(Status::Failed)).await;
    assert_eq!(client.propose(second).await.ok(), changed);
}
