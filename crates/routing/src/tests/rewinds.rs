//! Tests the checks and the advice for rewinds that involve several instances.

use std::collections::BTreeMap;

use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::history::event;
use longhaul_engine::rewind::{
    Advice, ChildFate, FromStep, Obstacle, ParentCallState, RewindOptions,
};
use longhaul_engine::turn::{Action, Answer, Decided, decide};
use longhaul_engine::{Command, FeatureLevel, Reply, Status};
use longhaul_types::{ExecutionId, Feature, NeedsUpgrade, Timestamp};

use crate::testing::{BYSTANDER, Cluster, create, done, key, partition_of};
use crate::{RewindRefusal, Router};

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
        let answer = Answer {
            actions: vec![Decided {
                id: action_id,
                action,
            }],
            ..Answer::default()
        };
        let turn = decide(&context, answer, at, &mut || {
            ExecutionId::new("of the child")
        });
        done(&client, Command::CompleteTurn(Box::new(turn))).await;
    }

    async fn child_turn(&mut self, action_id: i32, action: Action) {
        self.turn(&self.child.clone(), action_id, action).await;
    }

    async fn command(&self, id: &str, options: RewindOptions) -> Result<Command, RewindRefusal> {
        let (key, execution) = (key(id), ExecutionId::new(format!("rewound {id}")));
        let command = self.router.rewind_command(&key, execution, None, options);
        command.await.expect("readable")
    }
}

fn end(status: Status) -> Action {
    Action::Complete {
        status,
        result: None,
        failure: (status == Status::Failed).then(|| event::failure_details("Error", "no luck")),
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
async fn the_new_options_are_refused_until_the_upgrade_is_finished() {
    let cluster = Cluster::start_before_upgrade().await;
    let router = cluster.router(BYSTANDER);
    router.partitions().allow_level(FeatureLevel::V0_4);
    let family = Family::start(router).await;
    let from = |call, drop_events| FromStep {
        call: std::num::NonZeroU32::new(call),
        drop_events,
        ..FromStep::first("Ship")
    };
    let refusal = RewindRefusal::NeedsUpgrade(NeedsUpgrade(Feature::RewindOptions));
    for options in [reopen(), from(1, false).into(), from(0, true).into()] {
        let preview = router
            .preview_rewind(&key(PARENT), &options, Timestamp::EPOCH)
            .await;
        assert_eq!(preview.expect("readable").err().as_ref(), Some(&refusal));
        assert_eq!(
            family.command(PARENT, options).await.err().as_ref(),
            Some(&refusal)
        );
    }
    assert!(family.command(PARENT, from(0, false).into()).await.is_ok());
    router.partitions().allow_level(FeatureLevel::CURRENT);
    assert!(family.command(PARENT, reopen()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_child_is_not_reopened_if_its_parent_has_its_result() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let mut family = Family::start(router).await;
    family.child_turn(1, end(Status::Completed)).await;
    let refusal = family.command(&family.child, reopen()).await;
    assert!(matches!(
        refusal,
        Err(RewindRefusal::ParentHasResult {
            status: Status::Running,
            ..
        })
    ));
    family.turn(PARENT, 2, end(Status::Completed)).await;
    let Err(RewindRefusal::ParentHasResult { step, .. }) =
        family.command(&family.child, reopen()).await
    else {
        panic!("the parent has the result");
    };

    let client = router.client(&key(PARENT));
    let command = family
        .command(PARENT, reopen())
        .await
        .expect("only the partition refuses it");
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
    let signal = Action::SendEvent {
        instance: "alerts".to_owned(),
        name: "Alert".to_owned(),
        data: None,
    };
    family.child_turn(2, signal).await;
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
        .preview_rewind(&key(PARENT), &RewindOptions::default(), Timestamp::EPOCH)
        .await;
    let descendants = preview
        .expect("readable")
        .expect("it has failed")
        .descendants;
    assert_eq!(descendants.found[0].fate, ChildFate::Rewound);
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
}
