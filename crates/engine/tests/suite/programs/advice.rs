//! Follows the advice for orchestrations that catch, clean up, retry and await late, and reopens terminated and completed ones. The
//! replay never diverges, and exactly the steps of the plan run again.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_engine::history::failure;
use longhaul_engine::rewind::{
    self, Advice, Before, ChildOutcome, Condition, Repeat, RewindOptions, WorkKind,
};
use longhaul_engine::{InstanceView, Reply, Status};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::orchestrator::HANDLED;
use super::program::{self, Manner, Step, below};
use super::world::{ROOT, Run, World};
use crate::support::{Cluster, decode, kind_name};

/// A task or a signal, by its name and input.
type Key = (String, Option<String>);

#[derive(Clone, Debug)]
struct Case {
    program: Step,
    manner: Manner,
    picks: Vec<u8>,
    /// Chooses a moment or a step, and whether activities still run at the rewind.
    choice: usize,
}

/// The effects that the plans of some rewinds have announced.
#[derive(Debug, Default)]
struct Announced {
    repeats: BTreeMap<Key, Repeat>,
    /// Names of the children that start over.
    restarts: BTreeSet<String>,
    /// The actions that a first turn has repeated, which the plan has promised not to carry out again.
    taken_over: BTreeSet<Key>,
}

struct Player {
    world: World,
    /// Names of the tasks with a retry policy, which runs them again by itself.
    retried: BTreeSet<String>,
    announced: Announced,
}

fn key_of(event: HistoryEvent) -> Option<Key> {
    match event.event_type? {
        EventType::TaskScheduled(it) => Some((it.name, it.input)),
        EventType::EntityOperationCalled(it) => Some((it.operation, it.input)),
        EventType::EntityOperationSignaled(it) => Some((it.operation, it.input)),
        _ => None,
    }
}

fn is_below(name: &str, child: &str) -> bool {
    name.strip_prefix(child)
        .is_some_and(|it| it.starts_with('.'))
}

impl Player {
    fn new(case: &Case) -> Self {
        let mut retried = BTreeSet::new();
        case.program.visit(&below(ROOT, 0), &mut |path, task, _| {
            retried.extend((task.attempts > 1).then(|| path.to_owned()));
        });
        let mut world = World::new(case.program.clone(), case.manner, case.picks.clone());
        world.spares_odd_copies = true;
        Self {
            world,
            retried,
            announced: Announced::default(),
        }
    }

    /// Adds the plan for an instance to what is announced, with those of its descendants. Returns the failed children that it rewinds.
    fn announce(&mut self, id: &str, options: &RewindOptions, is_certain: bool) -> Vec<String> {
        let cluster = &mut self.world.cluster;
        let (subject, plan) = (cluster.subject(id), cluster.plan(id, options));
        let plan = match plan {
            Err(rewind::Obstacle::NeverRan) => return Vec::new(),
            plan => plan.expect("the rewind is possible"),
        };
        for mut repeat in plan.repeats {
            if !is_certain && repeat.condition == Condition::Always {
                repeat.condition = Condition::IfReached;
            }
            let key = key_of(decode(&subject.events[repeat.index])).expect("an action");
            self.announced.repeats.insert(key, repeat);
        }
        let mut rewound = Vec::new();
        for child in plan.children {
            let (name, key) = (
                child.instance.as_str(),
                Cluster::key(child.instance.as_str()),
            );
            let view = self
                .world
                .cluster
                .instance(name)
                .map(|it| InstanceView::of(&key, it));
            let is_certain = is_certain && child.condition == Condition::Always;
            let outcome = child.outcome(&self.world.cluster.view(id), view.as_ref());
            if matches!(outcome, ChildOutcome::StartsAgain(_))
                || child.condition == Condition::IfReachedLater
            {
                self.announced.restarts.insert(child.name.to_string());
            }
            if matches!(outcome, ChildOutcome::Rewound | ChildOutcome::Reopened) {
                self.announce(name, &child.options(), is_certain);
                rewound.extend(
                    (is_certain && outcome == ChildOutcome::Rewound).then(|| name.to_owned()),
                );
            }
        }
        rewound
    }

    /// Returns the options that a user picks. Where the advice offers a choice, the user knows whether the code has a handler.
    fn choose(&mut self, id: &str) -> (Advice, RewindOptions) {
        let subject = self.world.cluster.subject(id);
        let advice = rewind::advise(&subject).expect("it has failed");
        let error = self
            .world
            .cluster
            .live(id)
            .failure
            .as_ref()
            .expect("it has failed");
        let options = match &advice {
            Advice::FixCode => panic!("a step has failed: {:#?}", self.world.cluster.history(id)),
            Advice::RewindOrFromCall { failed, .. } if failure::mentions(error, HANDLED) => {
                failed.as_start().into()
            }
            _ => advice.options(),
        };
        (advice, options)
    }

    /// Rewinds the descendants that need it and then the instance itself, as `why` advises.
    fn follow_advice(&mut self, id: &str) {
        let (advice, options) = self.choose(id);
        let plan = self
            .world
            .cluster
            .plan(id, &options)
            .expect("it is possible");
        assert!(!plan.runs_nothing, "{advice:?}");
        let announced = std::mem::take(&mut self.announced);
        let children = self.announce(id, &options, true);
        self.announced = announced;
        for child in children {
            self.follow_advice(&child);
        }
        if id == ROOT || advice != Advice::Rewind {
            self.rewind(id, options);
        }
    }

    fn rewind(&mut self, id: &str, options: RewindOptions) {
        self.announce(id, &options, true);
        assert_eq!(self.world.cluster.rewind_with(id, options), Reply::Done);
        self.world.cluster.settle();
        self.world.take_turn(&Cluster::key(id));
        let history = self.world.cluster.history(id).into_iter().rev();
        let first_turn = history.take_while(|it| kind_name(it) != "OrchestratorStarted");
        let Announced {
            repeats,
            taken_over,
            ..
        } = &mut self.announced;
        let is_promised = |key: &Key| {
            repeats
                .get(key)
                .is_some_and(|it| it.condition == Condition::IfReachedLater)
        };
        taken_over.extend(first_turn.filter_map(key_of).filter(is_promised));
    }

    /// Lets all work end, and compares the runs from the index `first` on with what was announced.
    fn check(&mut self, first: usize) {
        self.world.drain(None);
        let announced = std::mem::take(&mut self.announced);
        let mut failed_before = BTreeMap::<Key, bool>::new();
        let mut started = BTreeSet::new();
        let mut ran = BTreeSet::new();
        for (index, run) in self.world.runs.iter().enumerate() {
            let Run {
                name,
                input,
                has_failed,
            } = run;
            let Some(has_failed) = *has_failed else {
                let is_again = !started.insert(name.clone());
                let is_expected = announced.restarts.contains(name) || self.retried.contains(name);
                assert!(
                    index < first || !is_again || is_expected,
                    "{name} started over: {announced:#?}"
                );
                failed_before.retain(|key, _| !is_below(&key.0, name));
                started.retain(|it| !is_below(it, name));
                continue;
            };
            let key = (name.clone(), input.clone());
            let before = failed_before.insert(key.clone(), has_failed);
            if index < first {
                continue;
            }
            let planned = announced.repeats.get(&key);
            match before {
                Some(false) => {
                    let is_listed = planned.is_some_and(|it| it.before != Before::Failed);
                    assert!(
                        is_listed && !announced.taken_over.contains(&key),
                        "{key:?} ran twice: {announced:#?}"
                    );
                }
                Some(true) => assert!(
                    planned.is_some() || self.retried.contains(name),
                    "{key:?}: {announced:#?}"
                ),
                None => {}
            }
            ran.insert(key);
        }
        for (key, repeat) in &announced.repeats {
            assert!(
                repeat.condition != Condition::Always || ran.contains(key),
                "{repeat:?} did not run"
            );
        }
    }

    fn status(&self) -> Status {
        self.world.cluster.live(ROOT).status
    }
}

/// Lets an orchestration fail, repairs the cause, and follows the advice until it completes. Returns the first advice.
fn repair(case: &Case) -> Option<Advice> {
    let mut player = Player::new(case);
    let mut tasks = 0;
    case.program.visit("", &mut |_, _, copies| tasks += copies);
    player.world.run();
    player
        .world
        .drain(case.choice.is_multiple_of(2).then_some(ROOT));
    player.world.mend();
    let first_advice = rewind::advise(&player.world.cluster.subject(ROOT));
    for _ in 0..2 * tasks {
        if player.status() == Status::Failed {
            let first = player.world.runs.len();
            player.follow_advice(ROOT);
            player.check(first);
        }
    }
    assert_eq!(
        player.status(),
        Status::Completed,
        "{:#?}",
        player.world.history()
    );
    first_advice
}

fn cases() -> impl Strategy<Value = Case> {
    let of = |manner| (program::of_handlers(manner), Just(manner));
    let programs = prop_oneof![of(Manner::FirstFailure), of(Manner::WaitForAll)];
    (programs, vec(any::<u8>(), 0..60), 0..30_usize).prop_map(
        |((program, manner), picks, choice)| Case {
            program,
            manner,
            picks,
            choice,
        },
    )
}

fn reopen(from: Option<rewind::FromStep>) -> RewindOptions {
    RewindOptions {
        from,
        reopen: true,
        if_execution: None,
        drop_kept_events: false,
    }
}

proptest! {
    #![proptest_config(super::config())]

    #[test]
    fn following_the_advice_repeats_exactly_the_steps_of_the_plan(case in cases()) {
        repair(&case);
    }

    #[test]
    fn a_terminated_tree_continues_and_nothing_succeeds_twice(case in cases()) {
        let mut player = Player::new(&case);
        player.world.mend();
        (0..=case.choice).for_each(|_| player.world.step());
        player.world.cluster.terminate_at_once(ROOT, true);
        player.world.cluster.settle();
        if player.status() == Status::Terminated {
            (0..case.choice % 3).for_each(|_| player.world.step());
            let first = player.world.runs.len();
            player.rewind(ROOT, reopen(None));
            player.check(first);
        }
        prop_assert_eq!(player.status(), Status::Completed);
        let runs: Vec<_> = player.world.runs.iter().map(|it| (&it.name, &it.input)).collect();
        prop_assert_eq!(BTreeSet::from_iter(&runs).len(), runs.len());
    }

    #[test]
    fn a_tree_that_its_workers_have_terminated_does_the_same_as_an_undisturbed_one(
        case in cases(),
        recurse: bool,
        is_recorded: bool,
    ) {
        let runs = |world: &World| {
            let mut runs = Vec::from_iter(world.runs.iter().map(|it| (it.name.clone(), it.input.clone())));
            runs.sort();
            runs
        };
        let [mut undisturbed, mut player] = [(); 2].map(|()| Player::new(&case));
        undisturbed.world.mend();
        undisturbed.world.drain(None);

        player.world.mend();
        player.world.records_steps_after_termination = is_recorded;
        (0..=case.choice / 3).for_each(|_| player.world.step());
        player.world.terminate(recurse);
        let status = player.world.run();
        (0..case.choice % 3).for_each(|_| player.world.step());
        let first = player.world.runs.len();
        if status == Status::Terminated {
            player.rewind(ROOT, reopen(None));
        }
        player.check(first);
        prop_assert_eq!(player.status(), Status::Completed);
        prop_assert_eq!(runs(&player.world), runs(&undisturbed.world));
    }

    #[test]
    fn a_completed_orchestration_repeats_exactly_the_steps_of_the_plan(case in cases()) {
        let mut player = Player::new(&case);
        let status = player.world.run();
        player.world.drain(None);
        player.world.mend();
        let steps = rewind::steps(&player.world.cluster.subject(ROOT).events);
        if let (Status::Completed, Some(step)) = (status, steps.iter().cycle().nth(case.choice)) {
            let first = player.world.runs.len();
            player.rewind(ROOT, reopen(Some(step.as_start())));
            player.check(first);
            let has_run = player.world.runs[first..].iter().any(|it| *it.name == *step.name);
            prop_assert!(has_run || (step.kind == WorkKind::Child && step.failure.is_some()));
            prop_assert!(player.status().is_terminal());
        }
    }
}

#[test]
fn the_programs_lead_to_every_kind_of_advice() {
    let mut runner = TestRunner::deterministic();
    let mut kinds = BTreeSet::new();
    for _ in 0..400 {
        let case = cases().new_tree(&mut runner).expect("cases can be drawn");
        kinds.extend(repair(&case.current()).map(|advice| match advice {
            Advice::Rewind => "rewind",
            Advice::RewindUnlessUndone { .. } => "unless undone",
            Advice::FixCode => "fix",
            Advice::FromCall { .. } => "from a call",
            Advice::RewindOrFromCall { .. } => "either",
        }));
    }
    assert_eq!(
        Vec::from_iter(kinds),
        ["either", "from a call", "rewind", "unless undone"]
    );
}
