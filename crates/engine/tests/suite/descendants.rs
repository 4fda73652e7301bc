//! Random trees of instances with reused IDs, early endings, continue-as-new and rewinds, on four partitions whose messages are delayed.
//!
//! The test records who has started whom by itself, from the execution IDs of the starts. It then terminates one instance recursively, and
//! compares the outcome and the candidates for a purge with that record.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_engine::command::{Outgoing, Undo};
use longhaul_engine::dispatch::Turn;
use longhaul_engine::history::{Frames, event};
use longhaul_engine::instance::Activity;
use longhaul_engine::lineage::{Candidates, Kinship};
use longhaul_engine::lists::{InlineLimit, map};
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{Command, FeatureLevel, Instance, Status};
use longhaul_types::{ExecutionId, InstanceId};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngSeed, TestRunner};

use crate::support::Cluster;

const IDS: [&str; 9] = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
const PARTITIONS: u16 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    None,
    Complete,
    Fail,
    ContinueAsNew,
}

#[derive(Clone, Debug)]
struct Decision {
    children: Vec<usize>,
    has_activity: bool,
    ending: Ending,
}

#[derive(Clone, Debug)]
enum Step {
    Start(usize),
    /// Gives one of the live instances a turn.
    Turn(usize, Decision),
    FinishActivity(usize),
    /// Delivers one message on one of the lanes that have any.
    Ship(usize),
    Rewind(usize),
}

#[derive(Clone, Debug)]
struct Case {
    steps: Vec<Step>,
    root: usize,
    /// Whether the termination is an operator's, which needs no worker.
    at_once: bool,
    /// The decisions of the turns that are at workers when the termination arrives, and of the turns after it.
    last_turns: Vec<Decision>,
}

/// The cluster, and the test's own record of the instances. An instance is named by its first execution.
struct World {
    cluster: Cluster,
    /// The instance to which each execution belongs.
    instances: BTreeMap<ExecutionId, ExecutionId>,
    /// The parent of each instance that the test has seen a turn start.
    parents: BTreeMap<ExecutionId, ExecutionId>,
    last_action: i32,
}

impl World {
    fn new(level: FeatureLevel) -> Self {
        let mut cluster = Cluster::new(PARTITIONS);
        cluster.set_level(level);
        for tables in &mut cluster.partitions {
            tables.inline_limit = InlineLimit {
                entries: 2,
                ..InlineLimit::DEFAULT
            };
        }
        Self {
            cluster,
            instances: BTreeMap::new(),
            parents: BTreeMap::new(),
            last_action: 0,
        }
    }

    fn name(&self, id: &str) -> ExecutionId {
        let execution = &self.cluster.live(id).execution;
        self.instances.get(execution).unwrap_or(execution).clone()
    }

    fn ids(&self, wanted: impl Fn(&Instance) -> bool) -> Vec<&'static str> {
        let is_wanted = |id: &&str| self.cluster.instance(id).is_some_and(&wanted);
        IDS.into_iter().filter(is_wanted).collect()
    }

    fn pick(&self, pick: usize, wanted: impl Fn(&Instance) -> bool) -> Option<&'static str> {
        let ids = self.ids(wanted);
        ids.get(pick % ids.len().max(1)).copied()
    }

    fn apply(&mut self, id: &str, command: Command) {
        self.cluster
            .apply(self.cluster.home(&Cluster::key(id)), command);
    }

    fn step(&mut self, step: &Step) -> Option<()> {
        match step {
            Step::Start(id) => drop(self.cluster.create(IDS[*id], "Tree")),
            Step::Turn(pick, decision) => {
                let id = self.pick(*pick, |it| !it.status.is_terminal())?;
                let turn = self.lease(id)?;
                self.respond(&turn, decision);
            }
            Step::FinishActivity(pick) => {
                let id = self.pick(*pick, |it| !it.activities.is_empty())?;
                self.finish_activity(id);
            }
            Step::Ship(pick) => {
                let sources = self.cluster.partitions.iter().enumerate();
                let lanes = sources.flat_map(|(from, it)| {
                    it.outbox
                        .keys()
                        .map(move |(to, _)| (from, usize::from(to.0)))
                });
                let lanes = Vec::from_iter(lanes);
                let (from, to) = *lanes.get(pick % lanes.len().max(1))?;
                let next = self.cluster.received(from, to) + 1;
                self.cluster.ship(from, to, next, 1);
                self.cluster.ack(from, to, next);
            }
            Step::Rewind(pick) => self.rewind(self.pick(*pick, |it| it.status == Status::Failed)?),
        }
        Some(())
    }

    fn lease(&mut self, id: &str) -> Option<Turn> {
        let (key, event) = (
            Cluster::key(id),
            event::event_raised(self.cluster.now, "go", None),
        );
        self.apply(id, Command::RaiseEvent { key, event });
        self.cluster.take(id)
    }

    fn respond(&mut self, turn: &Turn, decision: &Decision) {
        let children = decision.children.iter().map(|it| child(IDS[*it]));
        let activity = decision.has_activity.then(activity);
        let actions = children.chain(activity).chain(ending(decision.ending));
        let actions = actions.map(|action| {
            self.last_action += 1;
            let id = self.last_action;
            Decided { id, action }
        });
        let response = TurnResponse {
            actions: actions.collect(),
            ..TurnResponse::default()
        };
        let (execution, now) = (&turn.context.execution, self.cluster.now);
        let name = self.instances.get(execution).unwrap_or(execution).clone();
        let command = decide(&turn.context, response, now, &mut || self.cluster.fresh());
        for message in &command.messages {
            if let Outgoing::Child { creation, .. } = message {
                self.parents
                    .insert(creation.execution.clone(), name.clone());
            }
        }
        if let Some(longhaul_engine::command::Ending::ContinuedAsNew { execution, .. }) =
            &command.ending
        {
            self.instances.insert(execution.clone(), name);
        }
        self.apply(
            turn.context.key.id.as_str(),
            Command::CompleteTurn(Box::new(command)),
        );
    }

    fn finish_activity(&mut self, id: &str) {
        let key = Cluster::key(id);
        let home = self.cluster.home(&key);
        let first = map::first::<Activity>(&mut self.cluster.partitions[home], &key, 1);
        let (seq, activity) = first.expect("readable").remove(0);
        let complete = Command::CompleteActivity {
            key,
            execution: activity.execution,
            seq,
            event: event::task_completed(self.cluster.now, activity.task_id, None),
        };
        self.apply(id, complete);
    }

    /// Rewinds an instance and waits until that has reached its children, which get new executions or start over.
    fn rewind(&mut self, id: &str) {
        self.cluster.settle();
        let ids = self.ids(|_| true);
        // A replaced instance connects only the descendants that are open at that moment.
        let stored = BTreeSet::from_iter(ids.iter().map(|it| self.name(it)));
        if !self.line(id).all(|it| stored.contains(&it)) {
            return;
        }
        let before = BTreeMap::from_iter(ids.iter().map(|id| {
            (
                *id,
                (self.name(id), self.cluster.live(id).execution.clone()),
            )
        }));
        let rewind = Command::Rewind {
            key: Cluster::key(id),
            execution: self.cluster.fresh(),
            reason: None,
            undo: Undo::UnhandledFailures,
        };
        self.apply(id, rewind);
        self.cluster.settle();
        let is_new = |id: &&str| {
            before
                .get(id)
                .is_none_or(|(_, it)| *it != self.cluster.live(id).execution)
        };
        let changed = Vec::from_iter(self.ids(|_| true).into_iter().filter(is_new));
        let (rewound, started): (Vec<_>, Vec<_>) = changed
            .into_iter()
            .partition(|id| self.cluster.live(id).rewound);
        for id in rewound {
            let execution = self.cluster.live(id).execution.clone();
            self.instances.insert(execution, before[id].0.clone());
        }
        for id in started {
            let instance = self.cluster.live(id);
            let parent = &instance
                .parent
                .as_ref()
                .expect("a rewind starts only children")
                .execution;
            let parent = self.instances.get(parent).unwrap_or(parent).clone();
            self.parents.insert(instance.execution.clone(), parent);
        }
    }

    /// Returns an instance and its ancestors.
    fn line(&self, id: &str) -> impl Iterator<Item = ExecutionId> + use<'_> {
        std::iter::successors(Some(self.name(id)), |it| self.parents.get(it).cloned())
    }

    fn descends_from(&self, id: &str, root: &ExecutionId) -> bool {
        self.line(id).any(|it| it == *root)
    }

    /// Returns the IDs that a recursive purge deletes, by the rules that the router follows.
    fn purged_with(&mut self, root: &str) -> BTreeSet<String> {
        let mut found = BTreeSet::from([root.to_owned()]);
        let own = self.candidates(root).own.into_keys().collect::<Vec<_>>();
        let mut branches = vec![(
            InstanceId::trusted(root),
            self.cluster.live(root).origin().clone(),
            own,
        )];
        while let Some((parent, origin, ids)) = branches.pop() {
            for id in ids {
                if self.cluster.instance(id.as_str()).is_none() {
                    continue;
                }
                let (view, candidates) =
                    (self.cluster.view(id.as_str()), self.candidates(id.as_str()));
                let replaced = candidates.replaced.into_iter();
                let replaced = replaced.filter(|it| {
                    it.parent == parent && it.ancestry.kinship(&origin) == Kinship::Child
                });
                branches.extend(replaced.map(|it| (id.clone(), it.origin, it.children)));
                if view.kinship(&parent, Some(&origin)) == Kinship::Child
                    && found.insert(id.as_str().to_owned())
                {
                    let origin = view.origin().expect("it has ties").clone();
                    branches.push((id, origin, candidates.own.into_keys().collect()));
                }
            }
        }
        found
    }

    fn candidates(&mut self, id: &str) -> Candidates {
        let key = Cluster::key(id);
        let home = self.cluster.home(&key);
        let mut candidates =
            Candidates::of_record(&mut self.cluster.partitions[home], &key).expect("readable");
        let frames = self
            .cluster
            .history_runs(id)
            .into_iter()
            .flat_map(Frames::new);
        candidates.add_history(frames.map(|it| it.expect("whole")));
        candidates
    }
}

fn child(id: &str) -> Action {
    Action::CreateChild {
        instance: id.to_owned(),
        name: "Tree".to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

fn activity() -> Action {
    Action::ScheduleTask {
        name: "Work".to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

fn ending(ending: Ending) -> Option<Action> {
    let complete = |status, failure| Action::Complete {
        status,
        result: None,
        failure,
    };
    Some(match ending {
        Ending::None => return None,
        Ending::Complete => complete(Status::Completed, None),
        Ending::Fail => complete(Status::Failed, Some(event::failure_details("E", "down"))),
        Ending::ContinueAsNew => Action::ContinueAsNew {
            input: None,
            version: None,
            carryover: Vec::new(),
        },
    })
}

fn decision(children: &[usize], ending: Ending) -> Decision {
    Decision {
        children: children.to_vec(),
        has_activity: false,
        ending,
    }
}

fn decisions() -> impl Strategy<Value = Decision> {
    let endings = prop_oneof![
        3 => Just(Ending::None),
        2 => Just(Ending::Complete),
        1 => Just(Ending::Fail),
        2 => Just(Ending::ContinueAsNew),
    ];
    (vec(0..IDS.len(), 0..4), any::<bool>(), endings).prop_map(
        |(children, has_activity, ending)| Decision {
            children,
            has_activity,
            ending,
        },
    )
}

fn cases() -> impl Strategy<Value = Case> {
    let step = prop_oneof![
        1 => (0..IDS.len()).prop_map(Step::Start),
        8 => (0..64_usize, decisions()).prop_map(|(pick, it)| Step::Turn(pick, it)),
        2 => (0..64_usize).prop_map(Step::FinishActivity),
        12 => (0..64_usize).prop_map(Step::Ship),
        1 => (0..64_usize).prop_map(Step::Rewind),
    ];
    let parts = (
        vec(step, 0..120),
        0..64_usize,
        any::<bool>(),
        vec(decisions(), 1..8),
    );
    parts.prop_map(|(steps, root, at_once, last_turns)| Case {
        steps,
        root,
        at_once,
        last_turns,
    })
}

fn play(case: &Case, level: FeatureLevel) -> Result<(), String> {
    let mut world = World::new(level);
    world.cluster.create(IDS[0], "Tree");
    for step in &case.steps {
        world.step(step);
    }
    let root_id = world.pick(case.root, |_| true).expect("one was started");
    let root = world.name(root_id);
    for id in world.purged_with(root_id) {
        if !world.descends_from(&id, &root) {
            return Err(format!(
                "a purge of {root_id} would delete the unrelated {id}"
            ));
        }
    }

    let live = world.ids(|it| !it.status.is_terminal());
    let leased = Vec::from_iter(live.into_iter().filter_map(|id| world.lease(id)));
    let mut last_turns = case.last_turns.iter().cycle();
    if case.at_once {
        world.cluster.terminate_at_once(root_id, true);
    } else {
        let (key, output, recurse) = (Cluster::key(root_id), None, true);
        world.apply(
            root_id,
            Command::Terminate {
                key,
                output,
                recurse,
            },
        );
    }
    for (turn, decision) in leased.iter().zip(&mut last_turns) {
        world.respond(turn, decision);
    }
    world.cluster.settle();
    while let Some(id) = world.pick(0, Instance::is_terminating) {
        if !world.descends_from(id, &root) {
            return Err(format!(
                "the termination of {root_id} has reached the unrelated {id}"
            ));
        }
        let turn = world.cluster.take(id).expect("a termination needs a turn");
        world.respond(&turn, last_turns.next().expect("they repeat"));
        world.cluster.settle();
    }
    for id in world.ids(|_| true) {
        let (instance, is_descendant) = (world.cluster.live(id), world.descends_from(id, &root));
        if is_descendant && (instance.is_active() || instance.open_detached() > 0) {
            return Err(format!(
                "{id} is still open after the termination of {root_id}"
            ));
        }
        if !is_descendant && instance.status == Status::Terminated {
            return Err(format!(
                "the termination of {root_id} has ended the unrelated {id}"
            ));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: ProptestConfig::default().cases * 4,
        rng_seed: RngSeed::Fixed(6),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_termination_stops_all_descendants_and_nothing_else_is_terminated_or_purged(case in cases()) {
        prop_assert_eq!(play(&case, FeatureLevel::CURRENT), Ok(()));
    }
}

#[test]
fn the_descendants_that_release_0_5_leaves_running_are_noticed() {
    let mut runner = TestRunner::deterministic();
    let mut drawn = (0..200).map(|_| cases().new_tree(&mut runner).expect("drawn").current());
    assert!(
        drawn
            .any(|case| play(&case, FeatureLevel::V0_5).is_err_and(|it| it.contains("still open")))
    );
}

impl World {
    fn turn(&mut self, id: &str, children: &[usize], ending: Ending) {
        let turn = self.lease(id).expect("it is live");
        self.respond(&turn, &decision(children, ending));
        self.cluster.settle();
    }

    fn purges(&mut self, root: &str) -> String {
        String::from_iter(self.purged_with(root))
    }
}

#[test]
fn an_eternal_orchestration_remembers_only_its_open_children() {
    let mut world = World::new(FeatureLevel::CURRENT);
    world.cluster.create("a", "Tree");
    world.turn("a", &[1], Ending::ContinueAsNew);
    for _ in 0..50 {
        world.turn("a", &[2], Ending::ContinueAsNew);
        world.turn("c", &[3], Ending::Complete);
        world.turn("d", &[], Ending::Complete);
    }
    let lineage = world
        .cluster
        .live("a")
        .lineage
        .as_ref()
        .expect("it has continued");
    assert_eq!((lineage.detached.len(), lineage.open), (1, 1));
    assert_eq!(
        world
            .cluster
            .live("c")
            .lineage
            .as_ref()
            .map_or(0, |it| it.replaced.len()),
        0
    );

    world.cluster.terminate_at_once("a", true);
    world.cluster.settle();
    assert_eq!(world.cluster.live("b").status, Status::Terminated);
    assert_eq!(world.purges("a"), "ab");
}

#[test]
fn a_purge_follows_an_id_only_to_the_parents_own_child() {
    let mut world = World::new(FeatureLevel::CURRENT);
    for parent in ["a", "b"] {
        world.cluster.create(parent, "Tree");
        world.turn(parent, &[2], Ending::None);
        world.turn("c", &[], Ending::Complete);
        world.turn(parent, &[], Ending::Complete);
    }
    assert_eq!([world.purges("a"), world.purges("b")], ["a", "bc"]);
}

#[test]
fn a_child_from_an_earlier_release_is_purged_only_if_its_link_proves_the_parent() {
    for (level, after_rewind) in [(FeatureLevel::V0_5, "a"), (FeatureLevel::CURRENT, "ab")] {
        let mut world = World::new(FeatureLevel::V0_5);
        world.cluster.create("a", "Tree");
        world.turn("a", &[1], Ending::None);
        world.turn("b", &[], Ending::Complete);
        world.turn("a", &[], Ending::Fail);
        assert_eq!(world.purges("a"), "ab");

        world.cluster.set_level(level);
        world.rewind("a");
        world.cluster.set_level(FeatureLevel::CURRENT);
        assert_eq!(world.purges("a"), after_rewind, "rewound at {level:?}");
    }
}

#[test]
fn a_recursive_termination_reaches_the_children_while_a_plain_one_waits() {
    let mut world = World::new(FeatureLevel::CURRENT);
    world.cluster.create("a", "Tree");
    world.turn("a", &[1], Ending::None);
    for recurse in [false, true] {
        let (key, output) = (Cluster::key("a"), None);
        world.apply(
            "a",
            Command::Terminate {
                key,
                output,
                recurse,
            },
        );
    }
    world.cluster.settle();
    assert_eq!(world.ids(|it| it.status == Status::Terminated), ["a", "b"]);
}
