//! Trees of instances in several partitions. Their failed instances are rewound in any order, alone or all together, while turns are
//! leased and messages are delayed and repeated. No activity succeeds twice, and the root completes.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use longhaul_engine::command::Undo;
use longhaul_engine::dispatch::{Turn, turn_ready};
use longhaul_engine::history::event;
use longhaul_engine::turn::{Action, TurnResponse};
use longhaul_engine::{Command, FeatureLevel, Instance, InstanceKey, Reply, Status};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::orchestrator::decide;
use super::program::{self, Kind, Manner, Step, below};
use crate::support::Cluster;

const ROOT: &str = "root";
/// The input with which an orchestration continues as new.
const NEXT: &[u8] = b"next";

#[derive(Clone, Debug)]
struct Case {
    program: Step,
    manner: Manner,
    /// Whether the orchestrations without children continue as new once.
    continues: bool,
    moves: Vec<Move>,
}

/// A number picks one of the possibilities.
#[derive(Clone, Copy, Debug)]
enum Move {
    /// A worker takes a turn, completes one, or finishes an activity.
    Work(usize),
    /// A partition gets the next message from another one, together with those that it has got before.
    Ship(usize),
    /// All work is done, and all messages arrive.
    Settle,
    Rewind(usize),
    /// All instances that have failed are rewound, beginning with one of them, as by a batch job.
    RewindAll(usize),
}

enum Work {
    Turn(InstanceKey),
    Activity(InstanceKey, u64),
}

/// An activity by its name, and the input of the generation that has called it.
type Call = (String, Option<Bytes>);

struct Tree {
    cluster: Cluster,
    manner: Manner,
    continues: bool,
    programs: BTreeMap<String, Rc<Step>>,
    /// Number of runs that fail, by name of the activity.
    failing: BTreeMap<String, usize>,
    runs: BTreeMap<Call, usize>,
    leased: BTreeMap<InstanceKey, Turn>,
}

/// Plays a case until the root has completed. Returns the activities that have not succeeded exactly once.
fn play(case: Case, level: FeatureLevel) -> Vec<Call> {
    let mut tree = Tree::new(&case, level);
    for next in case.moves {
        tree.make(next);
    }
    // Each rewind runs at least one failed activity again, and each of those fails in at most two generations.
    for _ in 0..=2 * tree.failing.values().sum::<usize>() + 1 {
        tree.make(Move::Settle);
        if tree.cluster.live(ROOT).status == Status::Failed {
            tree.rewind(&Cluster::key(ROOT));
        }
    }
    assert_eq!(tree.cluster.live(ROOT).status, Status::Completed);
    assert!(
        tree.failing
            .keys()
            .all(|name| tree.runs.keys().any(|it| it.0 == *name))
    );
    let runs = tree.runs.into_iter();
    let wrong = runs.filter(|((name, _), runs)| *runs != tree.failing[name] + 1);
    wrong.map(|(call, _)| call).collect()
}

impl Tree {
    fn new(case: &Case, level: FeatureLevel) -> Self {
        let mut programs = BTreeMap::from([(ROOT.to_owned(), Rc::new(case.program.clone()))]);
        let mut failing = BTreeMap::new();
        case.program
            .visit(&below(ROOT, 0), &mut |path, task, _| match &task.kind {
                Kind::Child(program) => _ = programs.insert(path.to_owned(), program.clone()),
                _ => _ = failing.insert(path.to_owned(), task.failing),
            });
        let mut cluster = Cluster::new(4);
        cluster.set_level(level);
        assert_eq!(cluster.create(ROOT, ROOT), Reply::Done);
        Self {
            cluster,
            manner: case.manner,
            continues: case.continues,
            programs,
            failing,
            runs: BTreeMap::new(),
            leased: BTreeMap::new(),
        }
    }

    fn make(&mut self, next: Move) {
        match next {
            Move::Work(pick) => self
                .pending_work()
                .iter()
                .cycle()
                .nth(pick)
                .into_iter()
                .for_each(|it| self.work(it)),
            Move::Ship(pick) => self.ship(pick),
            Move::Settle => loop {
                self.cluster.settle();
                let work = self.pending_work();
                if work.is_empty() {
                    break;
                }
                work.iter().for_each(|it| self.work(it));
            },
            Move::Rewind(pick) => self
                .failed()
                .iter()
                .cycle()
                .nth(pick)
                .into_iter()
                .for_each(|it| self.rewind(it)),
            Move::RewindAll(pick) => {
                let failed = self.failed();
                let rotated = failed.iter().cycle().skip(pick).take(failed.len());
                rotated.for_each(|it| self.rewind(it));
            }
        }
    }

    fn instances(&self) -> impl Iterator<Item = (&InstanceKey, &Instance)> {
        self.cluster.partitions.iter().flat_map(|it| &it.instances)
    }

    fn failed(&self) -> Vec<InstanceKey> {
        let failed = self
            .instances()
            .filter(|(_, it)| it.status == Status::Failed);
        failed.map(|(key, _)| key.clone()).collect()
    }

    fn pending_work(&self) -> Vec<Work> {
        let mut work = Vec::new();
        for (key, instance) in self.instances() {
            work.extend(turn_ready(instance, self.cluster.now).then(|| Work::Turn(key.clone())));
            let activities = instance.activities.inline.keys();
            work.extend(activities.map(|seq| Work::Activity(key.clone(), *seq)));
        }
        work
    }

    fn work(&mut self, work: &Work) {
        match work {
            Work::Turn(key) => match self.leased.remove(key) {
                Some(turn) => self.respond(&turn),
                None => {
                    let turn = self.cluster.take(key.id.as_str());
                    self.leased.extend(turn.map(|turn| (key.clone(), turn)));
                }
            },
            Work::Activity(key, seq) => self.finish(key, *seq),
        }
    }

    fn respond(&mut self, turn: &Turn) {
        let name = &*turn.context.name;
        let program = &self.programs[name];
        let mut actions = decide(program, name, self.manner, turn);
        let mut is_leaf = true;
        program.visit(name, &mut |_, task, _| {
            is_leaf &= !matches!(task.kind, Kind::Child(_))
        });
        let is_first = self
            .cluster
            .live(turn.context.key.id.as_str())
            .input
            .as_deref()
            != Some(NEXT);
        if let Some(mut end) = actions.pop_if(|it| matches!(it.action, Action::Complete { .. })) {
            let has_completed = matches!(
                end.action,
                Action::Complete {
                    status: Status::Completed,
                    ..
                }
            );
            if has_completed && self.continues && is_leaf && is_first {
                end.action = Action::ContinueAsNew {
                    input: Some(NEXT.into()),
                    version: None,
                    carryover: Vec::new(),
                };
            }
            actions.push(end);
        }
        let response = TurnResponse {
            actions,
            ..TurnResponse::default()
        };
        self.cluster.respond(turn, response);
    }

    fn finish(&mut self, key: &InstanceKey, seq: u64) {
        let instance = self.cluster.live(key.id.as_str());
        let Some(activity) = instance.activities.inline.get(&seq).cloned() else {
            return;
        };
        let call = (activity.name.to_string(), instance.input.clone());
        let runs = self.runs.entry(call).or_default();
        *runs += 1;
        let (now, id) = (self.cluster.now, activity.task_id);
        let event = match *runs <= self.failing[&*activity.name] {
            true => event::task_failed(now, id, &event::failure_details("Error", "no luck")),
            false => event::task_completed(now, id, None),
        };
        let complete = Command::CompleteActivity {
            key: key.clone(),
            execution: activity.execution,
            seq,
            event,
        };
        self.cluster.apply(self.cluster.home(key), complete);
    }

    /// Nothing is acknowledged here, so the outbox still has the messages that have arrived.
    fn ship(&mut self, pick: usize) {
        let mut waiting = Vec::new();
        for (from, tables) in self.cluster.partitions.iter().enumerate() {
            let rows = tables
                .outbox
                .keys()
                .map(|(to, number)| (from, usize::from(to.0), *number));
            waiting.extend(
                rows.filter(|(from, to, number)| *number == self.cluster.received(*from, *to) + 1),
            );
        }
        if let Some(&(from, to, number)) = waiting.iter().cycle().nth(pick) {
            let first = number.saturating_sub(2).max(1);
            self.cluster
                .ship(from, to, first, (number - first + 1) as usize);
        }
    }

    /// An instance of a batch job may have been rewound by its parent meanwhile. Then this one is rejected.
    fn rewind(&mut self, key: &InstanceKey) {
        let rewind = Command::Rewind {
            key: key.clone(),
            execution: self.cluster.fresh(),
            reason: None,
            undo: Undo::UnhandledFailures,
        };
        self.cluster.apply(self.cluster.home(key), rewind);
    }
}

fn cases() -> impl Strategy<Value = Case> {
    let of = |manner| (program::of_trees(manner), Just(manner));
    let next = prop_oneof![
        24 => (0..24_usize).prop_map(Move::Work),
        8 => (0..12_usize).prop_map(Move::Ship),
        2 => Just(Move::Settle),
        4 => (0..24_usize).prop_map(Move::Rewind),
        1 => (0..24_usize).prop_map(Move::RewindAll),
    ];
    let programs = prop_oneof![of(Manner::FirstFailure), of(Manner::WaitForAll)];
    (programs, any::<bool>(), vec(next, 0..150)).prop_map(
        |((program, manner), continues, moves)| Case {
            program,
            manner,
            continues,
            moves,
        },
    )
}

proptest! {
    #![proptest_config(super::config())]

    #[test]
    fn no_step_succeeds_twice_in_any_order_of_rewinds(case in cases()) {
        prop_assert_eq!(play(case, FeatureLevel::CURRENT), Vec::<Call>::new());
    }
}

/// Release 0.3 loses results, whether a step fails with its first branch or waits for all.
#[test]
fn a_rewind_that_repeats_a_success_is_noticed() {
    for manner in [Manner::FirstFailure, Manner::WaitForAll] {
        let mut runner = TestRunner::deterministic();
        let drawn = (0..200).map(|_| {
            cases()
                .new_tree(&mut runner)
                .expect("cases can be drawn")
                .current()
        });
        let mut cases = drawn.filter(|case| case.manner == manner);
        assert!(
            cases.any(|case| !play(case, FeatureLevel::V0_3).is_empty()),
            "{manner:?}"
        );
    }
}
