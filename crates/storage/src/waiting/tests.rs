//! Applies commands with checkpoints, crashes, splits and changes of tenants in between. The index must then have exactly the work that
//! a new leader would derive from all records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_engine::command::{CreateInstance, DueTimer, ReusePolicy};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::history::event;
use longhaul_engine::instance::{Activity, Timer};
use longhaul_engine::lists::map;
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{
    Command, Effect, InstanceKey, Status, Tables, apply, dispatch, outstanding, split,
};
use longhaul_limiter::{Change, Definition, HubQueues};
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, PartitionMap};
use longhaul_waiting::{ClassKind, Group};
use proptest::prelude::*;

use super::*;
use crate::records::PartitionRow;
use crate::tables::{Checkpoint, Unindexed};
use crate::{Division, MemStore, OpenGroup, PartitionTables, Store};

const HUB: HubId = HubId(1);
const INSTANCES: u8 = 6;
const TENANT_KEYS: [&str; 3] = ["", "id-prefix::", "instance"];

/// A work item, or an alarm.
type Work = (InstanceKey, Unindexed);

#[derive(Clone, Copy, Debug)]
enum Step {
    Start {
        instance: u8,
        delay: u64,
    },
    /// Completes a turn with this many activities and timers, or ends the execution in one of two ways.
    Turn {
        instance: u8,
        steps: i32,
        end: u8,
    },
    /// Completes an activity and fires a timer.
    Finish {
        instance: u8,
        nth: usize,
    },
    Raise(u8),
    Terminate(u8),
    Remove(u8),
    Signal {
        entity: u8,
        delay: u64,
    },
    Wait,
    Upgrade,
    Define(usize),
    Freeze,
    Write,
    Crash,
    Split,
}

fn any_step() -> impl Strategy<Value = Step> {
    let instance = || 0..INSTANCES;
    let steps = prop::sample::select(vec![0, 1, 1, 2, 17, 131]);
    prop_oneof![
        8 => (instance(), 0..3_u64).prop_map(|(instance, delay)| Step::Start { instance, delay }),
        10 => (instance(), steps, 0..8_u8).prop_map(|(instance, steps, end)| Step::Turn { instance, steps, end }),
        6 => (instance(), any::<usize>()).prop_map(|(instance, nth)| Step::Finish { instance, nth }),
        2 => instance().prop_map(Step::Raise),
        1 => instance().prop_map(Step::Terminate),
        1 => instance().prop_map(Step::Remove),
        3 => (0..2_u8, 0..3_u64).prop_map(|(entity, delay)| Step::Signal { entity, delay }),
        2 => Just(Step::Wait),
        2 => Just(Step::Upgrade),
        2 => (0..TENANT_KEYS.len()).prop_map(Step::Define),
        6 => Just(Step::Freeze),
        6 => Just(Step::Write),
        1 => Just(Step::Crash),
        1 => Just(Step::Split),
    ]
}

fn key(instance: u8) -> InstanceKey {
    InstanceKey::new(
        HUB,
        InstanceId::trusted(format!("{}:{instance}", instance % 2)),
    )
}

struct World {
    store: MemStore,
    tables: PartitionTables,
    slice: usize,
    frozen: Option<Checkpoint>,
    now: Timestamp,
    definitions: Option<Arc<Definitions>>,
    numbers: u64,
}

fn open(store: &MemStore, slice: usize) -> PartitionTables {
    let map: PartitionMap = PartitionCount::new(1).unwrap().into();
    let state = PartitionState {
        level: FeatureLevel::V0_3,
        ..PartitionState::new(PartitionId(0), map)
    };
    let mut tables =
        PartitionTables::open(store.partition(PartitionId(0)).unwrap(), state, 0).unwrap();
    tables.limit_index_upkeep(slice);
    tables
}

impl World {
    fn new(slice: usize) -> Self {
        let store = MemStore::new();
        Self {
            tables: open(&store, slice),
            store,
            slice,
            frozen: None,
            now: Timestamp::EPOCH + Duration::from_secs(1_000),
            definitions: None,
            numbers: 0,
        }
    }

    fn run(&mut self, command: Command) {
        apply(&mut self.tables, self.now, command).unwrap();
    }

    fn after(&self, seconds: u64) -> Option<Timestamp> {
        (seconds > 0).then(|| self.now + Duration::from_secs(seconds))
    }

    fn take(&mut self, step: Step) {
        self.numbers += 1;
        match step {
            Step::Start { instance, delay } => self.start(instance, delay),
            Step::Turn {
                instance,
                steps,
                end,
            } => self.turn(instance, steps, end),
            Step::Finish { instance, nth } => self.finish(instance, nth),
            Step::Raise(instance) => {
                let event = event::event_raised(self.now, "Go", None);
                self.run(Command::RaiseEvent {
                    key: key(instance),
                    event,
                });
            }
            Step::Terminate(instance) => self.run(Command::Terminate {
                key: key(instance),
                output: None,
                recurse: false,
            }),
            Step::Remove(instance) => self.run(Command::Remove {
                keys: vec![key(instance)],
            }),
            Step::Signal { entity, delay } => self.signal(entity, delay),
            Step::Wait => self.now = self.now + Duration::from_secs(1),
            Step::Upgrade => self.run(Command::RaiseFeatureLevel(FeatureLevel::V0_4)),
            Step::Define(tenant_key) => {
                let definition = Definition {
                    tenant: TENANT_KEYS[tenant_key].parse().ok(),
                    ..Definition::default()
                };
                let queues = [("default".into(), Some(definition))].into();
                let queues = HubQueues::default().changed(Change {
                    queues,
                    pause: None,
                });
                self.definitions = Some(Arc::new([(HUB, Arc::new(queues))].into()));
            }
            Step::Freeze => {
                self.tables
                    .prepare_index(self.now, self.definitions.clone());
                self.frozen = self.frozen.take().or(self.tables.freeze());
            }
            Step::Write => {
                if let Some(frozen) = self.frozen.take() {
                    self.tables.complete(frozen.write().unwrap());
                    self.tables.durability().flush().unwrap();
                    verify(&*self.tables.rows().view().unwrap()).unwrap();
                }
            }
            Step::Crash => {
                self.store.crash();
                (self.frozen, self.tables) = (None, open(&self.store, self.slice));
            }
            Step::Split => self.split(),
        }
    }

    fn start(&mut self, instance: u8, delay: u64) {
        let creation = Creation {
            execution: ExecutionId::new(self.numbers.to_string()),
            name: ["A", "B"][self.numbers as usize % 2].into(),
            version: (instance > 3).then(|| "2".into()),
            input: None,
            scheduled_start: self.after(delay),
            tags: None,
            parent: None,
            parent_trace: None,
            request_fingerprint: 0,
        };
        self.run(Command::CreateInstance(Box::new(CreateInstance {
            key: key(instance),
            creation,
            reuse: ReusePolicy::Default,
            retry_window: Duration::ZERO,
        })));
    }

    fn turn(&mut self, instance: u8, steps: i32, end: u8) {
        let Some(turn) =
            dispatch::take_turn(&mut self.tables, &key(instance), self.now, false).unwrap()
        else {
            return;
        };
        let activity = Action::ScheduleTask {
            name: "X".into(),
            version: None,
            input: None,
            tags: Default::default(),
            trace: None,
        };
        // A timer that is due already would fire with the turn.
        let fire_at = self.now + Duration::from_secs(1);
        let mut actions = Vec::from_iter(
            (0..steps).flat_map(|_| [activity.clone(), Action::CreateTimer { fire_at }]),
        );
        actions.extend(match end {
            0 => Some(Action::Complete {
                status: Status::Completed,
                result: None,
                failure: None,
            }),
            1 => Some(Action::ContinueAsNew {
                input: None,
                version: Some("2".into()),
                carryover: Vec::new(),
            }),
            _ => None,
        });
        let ids = self.numbers as i32 * 1_000..;
        let response = TurnResponse {
            actions: ids
                .zip(actions)
                .map(|(id, action)| Decided { id, action })
                .collect(),
            ..TurnResponse::default()
        };
        let turn = decide(&turn.context, response, self.now, &mut || {
            ExecutionId::new(self.numbers.to_string())
        });
        self.run(Command::CompleteTurn(Box::new(turn)));
    }

    fn finish(&mut self, instance: u8, nth: usize) {
        let key = key(instance);
        let activities = map::first::<Activity>(&mut self.tables, &key, usize::MAX).unwrap();
        if let Some((seq, activity)) = activities.get(nth % activities.len().max(1)).cloned() {
            let event = event::task_completed(self.now, activity.task_id, None);
            let (key, execution) = (key.clone(), activity.execution);
            self.run(Command::CompleteActivity {
                key,
                execution,
                seq,
                event,
            });
        }
        let timers = map::first::<Timer>(&mut self.tables, &key, usize::MAX).unwrap();
        if let Some((seq, _)) = timers.get(nth % timers.len().max(1)).cloned() {
            let execution = self
                .tables
                .instance(&key)
                .unwrap()
                .unwrap()
                .execution
                .clone();
            self.run(Command::FireTimers(vec![DueTimer {
                key,
                execution,
                seq,
            }]));
        }
    }

    fn signal(&mut self, entity: u8, delay: u64) {
        let (id, request_id, due) = (
            format!("@counter@{entity}:a"),
            self.numbers.to_string(),
            self.after(delay),
        );
        let text = OperationText {
            request_id: &request_id,
            operation: "add",
            scheduled: due,
            input: None,
            target: &id,
        };
        let event = entity_event::operation_signaled(event::INBOUND, self.now, text);
        let key = InstanceKey::new(HUB, InstanceId::trusted(id));
        self.run(Command::SignalEntity {
            key,
            request_id: request_id.into(),
            event,
            due,
        });
    }

    /// Splits the partition, with a checkpoint after the rows were copied, and goes on with the parent.
    fn split(&mut self) {
        let map = self.tables.partition().map.clone().split(PartitionId(0));
        let Some(map) = map.filter(|it| it.count() <= 3) else {
            return;
        };
        let mut division = Division::begin(&self.store, self.tables.whole(), &map).unwrap();
        while !division.step().unwrap() {}
        [Step::Write, Step::Freeze, Step::Write]
            .into_iter()
            .for_each(|it| self.take(it));
        let halves = split::halves(&mut self.tables, &map).unwrap().unwrap();
        let child = halves[1].id;
        let rows = halves.map(|state| PartitionRow {
            applied: None,
            membership: None,
            state,
            indexes_version: keys::index::VERSION,
            instance_counts: None,
        });
        self.tables = self
            .tables
            .reopen(division.finish(rows, true).unwrap())
            .unwrap();
        for rows in [
            self.tables.rows().clone(),
            self.store.partition(child).unwrap(),
        ] {
            verify(&*rows.view().unwrap()).unwrap();
        }
    }

    /// Writes checkpoints until the index needs no more.
    fn settle(&mut self) {
        [Step::Write, Step::Upgrade, Step::Freeze]
            .into_iter()
            .for_each(|it| self.take(it));
        while self.frozen.is_some() {
            self.take(Step::Write);
            self.take(Step::Freeze);
        }
    }

    fn outstanding(&mut self) -> BTreeSet<Work> {
        let effects = outstanding(&mut self.tables, None, usize::MAX, self.now)
            .unwrap()
            .effects;
        let work = effects.into_iter().filter_map(|effect| match effect {
            Effect::TurnReady { key, .. } | Effect::BatchReady { key } => {
                Some((key, Unindexed::Item(0)))
            }
            Effect::ActivityReady { key, seq, .. } => Some((key, Unindexed::Item(seq))),
            Effect::TimerArmed { key, seq, .. } => {
                Some((key, Unindexed::Alarm(AlarmKind::Fire, seq)))
            }
            Effect::OperationArmed { key, seq, .. } => {
                Some((key, Unindexed::Alarm(AlarmKind::Release, seq)))
            }
            Effect::TerminationArmed { key, .. } => {
                Some((key, Unindexed::Alarm(AlarmKind::Terminate, 0)))
            }
            Effect::StartArmed { key, .. } => Some((key, Unindexed::Alarm(AlarmKind::Start, 0))),
            // The entities here are never empty, so their expiries have no rows.
            _ => None,
        });
        work.collect()
    }

    /// Returns the work in the index, with the groups of the items.
    fn indexed(&self) -> Vec<(Work, Option<Group>)> {
        let (index, _) = self.tables.index().unwrap();
        let mut all = Vec::new();
        for (class, _) in index.classes().unwrap() {
            let rows = index
                .rows(class.id(), &Position::first(), None, usize::MAX)
                .unwrap();
            for row in rows
                .into_iter()
                .filter(|_| matches!(class.kind, ClassKind::Work(_)))
            {
                all.push((
                    (row.item(HUB).0, Unindexed::Item(row.number)),
                    Some(row.group),
                ));
            }
        }
        for kind in AlarmKind::ALL {
            let before =
                |end: Option<&Alarm>| index.alarms(&Alarm::first(kind), end, usize::MAX).unwrap();
            let alarms = before(None);
            if let Some(last) = alarms.last() {
                let earlier = alarms.partition_point(|it| it.at < last.at);
                assert_eq!(
                    before(Some(&Alarm::bound(kind, last.at))),
                    alarms[..earlier]
                );
            }
            let alarms = alarms.into_iter();
            all.extend(alarms.map(|it| ((it.key, Unindexed::Alarm(kind, it.number)), None)));
        }
        all
    }

    /// Checks that a new leader would find all work, in the index or among the unwritten changes.
    fn check_new_leader(&mut self) {
        if !self
            .tables
            .index()
            .is_some_and(|(_, state)| state.is_complete)
        {
            return;
        }
        // A start is an item or an alarm, depending on the time.
        let as_item = |(key, work): Work| match work {
            Unindexed::Alarm(AlarmKind::Start, _) => (key, Unindexed::Item(0)),
            work => (key, work),
        };
        let mut found = BTreeSet::from_iter(self.indexed().into_iter().map(|(it, _)| as_item(it)));
        for key in self.tables.unwritten_keys() {
            found.extend(
                self.tables
                    .unindexed(&key)
                    .unwrap()
                    .into_iter()
                    .map(|it| (key.clone(), it)),
            );
        }
        for work in self.outstanding().into_iter().map(as_item) {
            assert!(found.contains(&work), "{work:?}");
        }
    }

    /// Checks that a new leader, which may get to a key after its checkpoint, leaves written work to the index.
    fn check_written_work(&mut self) {
        let unwritten = self.tables.unwritten_keys();
        for (key, _) in self.outstanding() {
            if !unwritten.contains(&key) {
                assert_eq!(self.tables.unindexed(&key).unwrap(), [], "{key:?}");
            }
        }
    }

    /// Checks that the counts by name and version are those of the records, or else are lower and say so.
    fn check_open_instances(&mut self) {
        let (activities, of_a) = (self.activities_of(&["A", "B"]), self.activities_of(&["A"]));
        let mut expected = BTreeMap::new();
        for key in (0..INSTANCES).map(key) {
            let instance = self.tables.instance(&key).unwrap();
            if let Some(it) = instance.filter(|it| !it.status.is_terminal()) {
                let (count, oldest) = (0, it.created_at);
                let group = expected
                    .entry((it.name.clone(), it.version.clone()))
                    .or_insert(OpenGroup { count, oldest });
                (group.count, group.oldest) = (group.count + 1, group.oldest.min(oldest));
            }
        }
        let snapshot = self.tables.query_snapshot().unwrap();
        let count = |hub, name| {
            let spilled = self.tables.spilled_changes(hub);
            snapshot.count_open(hub, name, &spilled).unwrap()
        };
        let open = count(HUB, None);
        assert_eq!(
            open.is_unindexed,
            self.tables.index().is_none_or(|(_, it)| !it.is_complete)
        );
        assert!(
            [0, 2]
                .iter()
                .all(|hub| count(HubId(*hub), None).groups.is_empty())
        );
        assert_eq!(open.activities.gap.is_some(), open.is_unindexed);
        if open.is_unindexed {
            let mut counts = open.activities.counts.iter();
            assert!(counts.all(|(key, count)| *count <= activities[key]));
            assert!(
                open.groups
                    .iter()
                    .all(|(key, it)| it.count <= expected[key].count)
            );
            return;
        }
        assert_eq!(open.groups, expected);
        expected.retain(|(name, _), _| &**name == "A");
        assert_eq!(count(HUB, Some("a")).groups, expected);
        assert_eq!(open.activities.counts, activities);
        assert_eq!(count(HUB, Some("a")).activities.counts, of_a);
    }

    /// Counts the activities of the orchestrations with these names in their records and lists.
    fn activities_of(&mut self, names: &[&str]) -> BTreeMap<(Arc<str>, Option<Arc<str>>), u64> {
        let mut counts = BTreeMap::new();
        for key in (0..INSTANCES).map(key) {
            let instance = self.tables.instance(&key).unwrap();
            if instance.is_some_and(|it| names.contains(&&*it.name)) {
                for (_, it) in map::first::<Activity>(&mut self.tables, &key, usize::MAX).unwrap() {
                    *counts.entry((it.name, it.version)).or_default() += 1;
                }
            }
        }
        counts
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn the_index_has_the_work_of_all_records_in_the_groups_of_its_tenants(
        slice in prop::sample::select(vec![2, 50, SLICE_ROWS]),
        steps in prop::collection::vec(any_step(), 0..70),
    ) {
        let mut world = World::new(slice);
        for step in steps {
            world.take(step);
            world.check_new_leader();
            world.check_written_work();
            world.check_open_instances();
        }
        world.take(Step::Define(1));
        world.tables.limit_index_upkeep(slice.max(50));
        world.settle();
        let indexed = world.indexed();
        for ((key, _), group) in &indexed {
            let tenant = key.id.as_str().trim_start_matches("@counter@").split(':').next();
            prop_assert!(group.is_none() || group.as_deref() == tenant, "{key:?} {group:?}");
        }
        let mut indexed = Vec::from_iter(indexed.into_iter().map(|(work, _)| work));
        indexed.sort();
        prop_assert_eq!(indexed, Vec::from_iter(world.outstanding()));
    }
}

fn world_with_three_instances() -> World {
    let mut world = World::new(1);
    for instance in 0..3 {
        world.take(Step::Start { instance, delay: 0 });
    }
    world.take(Step::Freeze);
    world.take(Step::Write);
    world
}

#[test]
fn the_index_begins_with_the_upgrade_and_its_build_resumes_after_a_crash() {
    let mut world = world_with_three_instances();
    let rows = |world: &World| {
        Kind::OF_WAITING_WORK.map(|it| {
            world
                .tables
                .rows()
                .scan(&it.prefix(), None, 9)
                .unwrap()
                .len()
        })
    };
    assert_eq!(rows(&world), [0; 3], "release 0.3 can read these rows");
    world.take(Step::Upgrade);
    for (items, is_complete) in [(1, false), (2, false), (3, true)] {
        [Step::Freeze, Step::Write, Step::Crash]
            .into_iter()
            .for_each(|it| world.take(it));
        let (_, state) = world.tables.index().unwrap();
        assert_eq!(
            (world.indexed().len(), state.is_complete),
            (items, is_complete)
        );
    }
    assert!(world.tables.freeze().is_none());
}

#[test]
fn an_index_of_another_version_is_built_again() {
    let mut world = world_with_three_instances();
    world.settle();
    let mut batch = RowBatch::default();
    let other = IndexRow {
        version: VERSION + 1,
        unbuilt_from: None,
        alarms: 1,
    };
    batch.put_with(keys::waiting::STATE, |out| {
        records::put_index_row(&other, out)
    });
    batch.put(b"t of another form", &[]);
    world.tables.rows().write(batch).unwrap();
    world.tables = open(&world.store, 1);
    assert!(world.tables.index().is_none());
    world.settle();
    assert_eq!(world.indexed().len(), 3);
}

#[test]
fn open_instances_are_counted_by_name_from_the_index_and_the_unwritten_changes() {
    let mut world = world_with_three_instances();
    world.settle();
    world.take(Step::Crash);
    world.take(Step::Remove(0));
    world.numbers = 0;
    world.start(3, 0);
    world.tables.count_running_by_index().unwrap();
    world.start(4, 0);
    let running = world.tables.running().into_iter();
    let running = BTreeSet::from_iter(running.map(|it| (it.name.unwrap().to_string(), it.count)));
    assert_eq!(running, [("A".into(), 3), ("B".into(), 1)].into());
}

#[test]
fn the_oldest_open_instance_is_found_in_every_phase_of_a_checkpoint() {
    let mut world = World::new(SLICE_ROWS);
    for instance in 0..INSTANCES {
        world.take(Step::Start { instance, delay: 0 });
        world.take(Step::Wait);
    }
    world.settle();
    for step in [
        Step::Remove(0),
        Step::Raise(1),
        Step::Freeze,
        Step::Remove(1),
    ] {
        world.take(step);
        world.check_open_instances();
    }
    // The frozen changes are in the rows now, and still in memory.
    let written = world.frozen.take().unwrap().write().unwrap();
    world.check_open_instances();
    world.tables.complete(written);
    world.check_open_instances();
}

#[test]
fn the_activities_of_a_completed_fan_out_are_counted_in_every_phase_of_a_checkpoint() {
    let mut world = World::new(SLICE_ROWS);
    world.settle();
    world.start(4, 0);
    world.turn(4, 300, 0);
    let (instance, nth) = (4, 200);
    for (step, remaining) in [
        (Step::Wait, 300),
        (Step::Freeze, 300),
        (Step::Finish { instance, nth }, 299),
        (Step::Write, 299),
        (Step::Freeze, 299),
        (Step::Write, 299),
        (Step::Crash, 299),
        (Step::Finish { instance, nth }, 298),
        (Step::Remove(4), 0),
        (Step::Freeze, 0),
    ] {
        world.take(step);
        world.check_open_instances();
        let counted: u64 = world.activities_of(&["A", "B"]).values().sum();
        assert_eq!(counted, remaining, "{step:?}");
    }
    // The frozen changes are in the rows now, and still in memory.
    let written = world.frozen.take().unwrap().write().unwrap();
    world.check_open_instances();
    world.tables.complete(written);
    world.check_open_instances();
}

#[test]
fn the_rows_of_long_lists_go_with_their_instance() {
    let mut world = World::new(SLICE_ROWS);
    world.start(0, 0);
    world.turn(0, 300, 2);
    world.settle();
    assert_eq!(world.indexed().len(), 600);
    world.take(Step::Remove(0));
    world.settle();
    assert_eq!(world.indexed(), []);
}

#[test]
fn regrouping_waits_for_a_split_that_has_much_to_copy() {
    let mut world = World::new(4);
    world.start(0, 0);
    world.turn(0, 300, 2);
    world.settle();
    let map = world.tables.partition().map.clone().split(PartitionId(0));
    let mut division = Division::begin(&world.store, world.tables.whole(), &map.unwrap()).unwrap();
    world.take(Step::Define(1));
    let has_more_upkeep = |world: &mut World| {
        world.take(Step::Freeze);
        world.take(Step::Write);
        let definitions = world.definitions.clone();
        world.tables.prepare_index(world.now, definitions)
    };
    assert!((0..10).all(|_| has_more_upkeep(&mut world)));
    let noted = world.tables.whole().changes.noted_keys();
    assert!((0..100).all(|_| has_more_upkeep(&mut world)));
    assert_eq!(world.tables.whole().changes.noted_keys(), noted);
    let has_ended = (0..100).any(|_| {
        division.step().unwrap();
        !has_more_upkeep(&mut world)
    });
    assert!(has_ended);
}
