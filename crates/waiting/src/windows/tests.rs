//! Drives windows with an index and queues in memory.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_engine::{InstanceKey, TableFault};
use longhaul_types::{InstanceId, Timestamp, WorkKind};
use proptest::prelude::*;

use super::*;
use crate::{Alarm, ClassKind};

const HUB: HubId = HubId(1);

fn class(number: u8) -> RowClass {
    let kind = ClassKind::Work(WorkKind::Orchestration);
    RowClass::new(HUB, kind, number.to_string().into())
}

fn at(seconds: i64) -> Timestamp {
    Timestamp { seconds, nanos: 0 }
}

/// The class and the position of each item.
type Rows = BTreeMap<ItemId, (u8, Position)>;

#[derive(Debug, Default)]
struct Disk(Rows);

impl Disk {
    fn of(&self, id: ClassId) -> BTreeSet<&Position> {
        let number = (0..3).find(|it| class(*it).id() == id);
        let rows = self.0.values().filter(|(of, _)| Some(*of) == number);
        rows.map(|(_, row)| row).collect()
    }
}

impl Index for Disk {
    fn classes(&self) -> Result<Vec<(RowClass, u64)>, TableFault> {
        let all = (0..3).map(|it| (class(it), self.of(class(it).id()).len() as u64));
        Ok(all.filter(|(_, rows)| *rows > 0).collect())
    }

    fn rows(
        &self,
        class: ClassId,
        from: &Position,
        group: Option<&Group>,
        limit: usize,
    ) -> Result<Vec<Position>, TableFault> {
        let rows = self.of(class).into_iter();
        let rows = rows.filter(|it| *it >= from && group.is_none_or(|group| it.group == *group));
        Ok(rows.take(limit).cloned().collect())
    }

    fn count_groups(
        &self,
        _: ClassId,
        _: Option<&Group>,
        _: &mut dyn FnMut(Group, u64),
    ) -> Result<(), TableFault> {
        unreachable!("windows count no groups")
    }

    fn alarms(&self, _: &Alarm, _: Option<&Alarm>, _: usize) -> Result<Vec<Alarm>, TableFault> {
        unreachable!("windows read no alarms")
    }
}

/// The records, and the items in memory.
#[derive(Debug, Default)]
struct Memory {
    records: Rows,
    items: BTreeMap<ItemId, Presence>,
    watched: BTreeSet<ItemId>,
    has_room_for_given_back: bool,
}

impl Queues for Memory {
    fn presence(&self, item: &ItemId) -> Presence {
        self.items.get(item).copied().unwrap_or(Presence::Absent)
    }

    fn load(&mut self, item: &ItemId) -> Result<(), TableFault> {
        if self.records.contains_key(item) {
            self.items.entry(item.clone()).or_insert(Presence::Queued);
        }
        Ok(())
    }

    fn load_given_back(&mut self, item: &ItemId) -> Result<bool, TableFault> {
        let is_queued = self.records.contains_key(item) && !self.items.contains_key(item);
        if is_queued {
            self.items.insert(item.clone(), Presence::Pinned);
        }
        Ok(is_queued)
    }

    fn evict_given_back(&mut self, item: &ItemId) -> bool {
        assert!(self.watched.remove(item), "{item:?} is not queued");
        self.items.remove(item).is_some()
    }

    fn has_room_for_given_back(&self) -> bool {
        self.has_room_for_given_back
    }

    fn is_budget_spent(&self) -> bool {
        false
    }

    fn watch(&mut self, item: &ItemId) {
        self.watched.insert(item.clone());
    }

    fn evict(&mut self, items: Vec<ItemId>) {
        for item in items {
            assert_eq!(self.items.remove(&item), Some(Presence::Queued), "{item:?}");
            self.watched.remove(&item);
        }
    }
}

#[derive(Debug, Default)]
struct Leader {
    size: usize,
    windows: Windows,
    disk: Disk,
    memory: Memory,
    /// The items whose records have changed since the last freeze, and in the checkpoint that is written and not reported.
    changed: BTreeSet<ItemId>,
    written: Option<Report>,
    seconds: i64,
}

impl Leader {
    fn new(size: usize) -> Self {
        Self {
            size,
            windows: Windows::open(Vec::new(), size),
            ..Self::default()
        }
    }

    fn add(&mut self, class: u8, group: &str) {
        self.seconds += 1;
        let id = InstanceId::trusted(format!("{group}-{}", self.seconds));
        self.put(&(InstanceKey::new(HUB, id), 0), class, group);
    }

    /// Changes a record, whose effect offers its item.
    fn put(&mut self, item: &ItemId, class: u8, group: &str) {
        let before = self.memory.records.get(item).map(|(_, it)| it.since);
        let row = Position {
            group: group.into(),
            since: before.unwrap_or(at(self.seconds)),
            id: item.0.id.clone(),
            number: 0,
        };
        self.memory.records.insert(item.clone(), (class, row));
        self.memory.load(item).unwrap();
        self.changed.insert(item.clone());
    }

    fn leave(&mut self, item: &ItemId, presence: Presence) {
        match presence {
            Presence::Absent => self.memory.items.remove(item),
            presence => self.memory.items.insert(item.clone(), presence),
        };
        if self.memory.watched.remove(item) {
            self.windows.vacate(item);
        }
    }

    fn end(&mut self, item: &ItemId) {
        self.memory.records.remove(item);
        self.changed.insert(item.clone());
        self.leave(item, Presence::Absent);
    }

    fn write(&mut self) {
        self.report();
        let mut changes = [0, 1, 2].map(|it| ClassChange {
            class: class(it),
            rows: 0,
            removed: Vec::new(),
            present: Vec::new(),
        });
        for item in std::mem::take(&mut self.changed) {
            let (old, new) = (self.disk.0.remove(&item), self.memory.records.get(&item));
            if let Some((class, row)) = old.filter(|it| Some(it) != new) {
                changes[usize::from(class)].removed.push(row);
            }
            if let Some((class, row)) = new {
                changes[usize::from(*class)].present.push(row.clone());
                self.disk.0.insert(item, (*class, row.clone()));
            }
        }
        for change in &mut changes {
            change.rows = self.disk.of(change.class.id()).len() as u64;
        }
        self.written = Some(Report {
            classes: changes.into(),
            ..Report::default()
        });
    }

    fn report(&mut self) {
        if let Some(report) = self.written.take() {
            self.windows.follow(&report, self.size, &mut self.memory);
        }
    }

    fn checkpoint(&mut self) {
        self.write();
        self.report();
        self.read_all();
    }

    fn read(&mut self, limit: usize) {
        self.windows
            .read(&self.disk, limit, |_| true, &mut self.memory)
            .unwrap();
    }

    fn read_all(&mut self) {
        for _ in 0..10_000 {
            self.read(3);
            if !self.windows.wants_to_read() {
                return;
            }
        }
        panic!("reading does not end: {:#?}", self.windows);
    }

    fn tick(&mut self) {
        self.windows.tick(|_| true, &mut self.memory);
        self.read_all();
    }

    fn elect(&mut self) {
        self.memory.items.clear();
        self.memory.watched.clear();
        self.windows = Windows::open(self.disk.classes().unwrap(), self.size);
        for item in &self.changed {
            self.memory.load(item).unwrap();
        }
    }

    /// Returns the items in a state, the oldest first.
    fn items(&self, presence: Presence) -> Vec<ItemId> {
        let items = self.memory.items.iter().filter(|(_, it)| **it == presence);
        let mut items = Vec::from_iter(items.map(|(item, _)| item.clone()));
        items.sort_by_key(|it| self.memory.records[it].1.since);
        items
    }

    /// Ends the oldest queued item whose id `accepts` accepts, and returns that id.
    fn serve(&mut self, accepts: impl Fn(&str) -> bool) -> Option<String> {
        let mut queued = self.items(Presence::Queued).into_iter();
        let item = queued.find(|it| accepts(it.0.id.as_str()))?;
        self.end(&item);
        self.read_all();
        Some(item.0.id.to_string())
    }

    /// Lets a worker give an item back for which there is no room.
    fn set_aside(&mut self, item: &ItemId) {
        self.leave(item, Presence::Absent);
        assert!(self.windows.set_aside(item));
        self.read_all();
    }

    /// Lets a worker give back all items, until none is in memory.
    fn set_all_aside(&mut self) {
        while let Some(item) = self.memory.items.keys().next().cloned() {
            self.set_aside(&item);
        }
    }

    /// Ends all items of a group that are in memory or come into it without a tick. Returns their number.
    fn drain(&mut self, group: &str) -> usize {
        let mut ended = 0;
        while let Some(item) = self.first_of(group) {
            self.end(&item);
            self.read_all();
            ended += 1;
        }
        ended
    }

    fn first_of(&self, group: &str) -> Option<ItemId> {
        let mut items = self.memory.items.keys();
        let first = items.find(|it| &*self.memory.records[*it].1.group == group);
        first.cloned()
    }

    fn note_vacancy(&mut self, group: &str, items: u32) {
        self.note_room(group, true, items);
    }

    fn note_room(&mut self, group: &str, was_full: bool, items: u32) {
        let room = Room { was_full, items };
        self.windows
            .note_vacancy(class(0).id(), &group.into(), room);
        self.read_all();
    }

    fn unread(&self) -> usize {
        self.windows.unread().map(|it| it.items as usize).sum()
    }
}

#[test]
fn a_backlog_is_served_oldest_first_through_a_small_window() {
    let mut leader = Leader::new(4);
    (0..50).for_each(|_| leader.add(0, ""));
    leader.checkpoint();
    assert_eq!((leader.memory.items.len(), leader.unread()), (4, 46));
    for number in 1..=100 {
        assert_eq!(leader.serve(|_| true), Some(format!("-{number}")));
        if number <= 50 {
            leader.add(0, "");
            leader.checkpoint();
        }
        if number % 30 == 0 {
            leader.elect();
            leader.read_all();
        }
        assert!(leader.memory.items.len() <= 4);
    }
}

#[test]
fn nothing_is_evicted_while_all_rows_fit() {
    let mut leader = Leader::new(20);
    (0..18).for_each(|number| leader.add(0, &number.to_string()));
    (0..2).for_each(|_| leader.add(1, ""));
    leader.write();
    leader.report();
    assert_eq!(
        (leader.memory.items.len(), leader.windows.wants_to_read()),
        (20, false)
    );
    leader.elect();
    leader.read_all();
    assert_eq!(leader.memory.items.len(), 20);
}

#[test]
fn events_for_evicted_items_do_not_fill_the_memory() {
    let mut leader = Leader::new(4);
    (0..50).for_each(|_| leader.add(0, ""));
    leader.checkpoint();
    for item in Vec::from_iter(leader.memory.records.keys().cloned()) {
        leader.put(&item, 0, "");
    }
    leader.checkpoint();
    assert_eq!((leader.memory.items.len(), leader.unread()), (4, 46));
}

#[test]
fn a_small_class_and_a_new_tenant_do_not_wait_for_a_backlog() {
    let mut leader = Leader::new(32);
    (0..200).for_each(|_| leader.add(0, "large"));
    leader.checkpoint();
    leader.add(0, "small");
    leader.add(1, "other");
    leader.checkpoint();
    for _ in 0..2 {
        let ids = leader.items(Presence::Queued).into_iter();
        let last = Vec::from_iter(ids.rev().take(2).map(|it| it.0.id.to_string()));
        assert_eq!(last, ["other-202", "small-201"]);
        leader.elect();
        leader.read_all();
    }
}

#[test]
fn more_groups_than_lines_take_turns() {
    let mut leader = Leader::new(16);
    for group in ["a", "b", "c", "d", "e"] {
        (0..40).for_each(|_| leader.add(0, group));
    }
    leader.checkpoint();
    let mut served = BTreeSet::new();
    // Two lines are open at a time, and the queues serve them in turns.
    for _ in 0..3 {
        for item in leader.items(Presence::Queued) {
            served.insert(item.0.id.as_str()[..1].to_owned());
            leader.end(&item);
        }
        leader.read_all();
    }
    assert_eq!(served.len(), 5);
}

#[test]
fn tenants_at_their_limits_make_room_for_others() {
    let mut leader = Leader::new(16);
    for group in ["a", "b", "c", "d", "e"] {
        (0..40).for_each(|_| leader.add(0, group));
    }
    leader.checkpoint();
    let is_free = |id: &str| id.starts_with('e');
    assert_eq!(leader.serve(is_free), None);
    let ticks = (1..10).find(|_| {
        leader.tick();
        leader.serve(is_free).is_some()
    });
    assert_eq!(ticks, Some(4));
    let served = std::iter::from_fn(|| leader.serve(is_free));
    assert_eq!(served.count(), 39, "it does not wait for further laps");
}

#[test]
fn items_that_are_set_aside_hide_no_others_and_return_ever_more_rarely() {
    let mut leader = Leader::new(4);
    (0..30).for_each(|_| leader.add(0, ""));
    leader.checkpoint();
    for _ in 0..20 {
        leader.set_aside(&leader.items(Presence::Queued)[0]);
    }
    let served = Vec::from_iter(std::iter::from_fn(|| leader.serve(|_| true)));
    assert_eq!(served, Vec::from_iter((21..=30).map(|it| format!("-{it}"))));
    leader.checkpoint();
    let mut sweeps = Vec::new();
    for tick in 1..=200 {
        leader.tick();
        let mut offered = 0;
        while let Some(item) = leader.items(Presence::Pinned).first() {
            assert_eq!(leader.memory.items.len(), 1);
            leader.set_aside(item);
            offered += 1;
        }
        sweeps.extend((offered > 0).then_some((tick, offered)));
    }
    assert_eq!(sweeps, [1, 4, 9, 18, 35, 68, 129, 190].map(|it| (it, 20)));
}

#[test]
fn an_item_that_is_set_aside_returns_while_another_tenant_is_at_its_limit() {
    let mut leader = Leader::new(16);
    (0..100).for_each(|_| leader.add(0, "a"));
    leader.add(0, "b");
    leader.checkpoint();
    let item = leader.items(Presence::Queued).pop().unwrap();
    assert_eq!(item.0.id.as_str(), "b-101");
    leader.set_aside(&item);
    leader.tick();
    assert_eq!(leader.items(Presence::Pinned), [item]);
}

/// Returns a leader with windows of 64 items, and with this many rows for each of the tenants `t00`, `t01` and so on.
fn with_tenants(tenants: usize, rows: usize) -> Leader {
    let mut leader = Leader::new(64);
    for tenant in 0..tenants {
        (0..rows).for_each(|_| leader.add(0, &format!("t{tenant:02}")));
    }
    leader.checkpoint();
    leader
}

#[test]
fn given_back_items_of_full_tenants_do_not_hide_those_of_another_one() {
    for (tenants, ticks_max) in [(2, 1), (10, 10)] {
        let mut leader = with_tenants(tenants, 40);
        leader.set_all_aside();
        assert_eq!(leader.unread(), tenants * 40);
        let last = format!("t{:02}", tenants - 1);
        let served = (0..ticks_max).map(|_| {
            leader.tick();
            assert!(leader.memory.items.len() <= 16);
            leader.drain(&last)
        });
        assert_eq!(served.sum::<usize>(), 40, "{tenants} tenants");
    }
}

#[test]
fn a_tenant_that_is_stuck_in_its_round_does_not_delay_the_rounds_of_another_one() {
    let mut leader = with_tenants(2, 40);
    leader.set_all_aside();
    let mut rounds = Vec::new();
    for tick in 1..=20 {
        leader.tick();
        rounds.extend(leader.first_of("t01").map(|_| tick));
        while let Some(item) = leader.first_of("t01") {
            leader.set_aside(&item);
        }
    }
    assert_eq!(rounds, [1, 4, 9, 18]);
}

#[test]
fn a_pause_ends_when_the_leader_has_room_for_given_back_items_again() {
    let mut leader = with_tenants(1, 100);
    for _ in 0..70 {
        leader.set_all_aside();
        leader.tick();
    }
    assert_eq!(leader.drain("t00"), 0);
    leader.memory.has_room_for_given_back = true;
    leader.tick();
    assert_eq!(leader.drain("t00"), 100);
}

#[test]
fn a_tenant_with_a_vacancy_gets_as_many_items_as_it_has_room_for_at_once() {
    for room in [1, 20] {
        let mut leader = with_tenants(50, 30);
        assert_eq!(leader.first_of("t40"), None);
        leader.note_vacancy("t40", room);
        assert_eq!(leader.drain("t40"), room as usize);
    }
}

#[test]
fn a_vacancy_of_a_tenant_with_an_open_line_takes_effect_when_that_closes() {
    for was_full in [true, false] {
        let mut leader = with_tenants(50, 30);
        leader.note_vacancy("t40", 1);
        leader.note_room("t40", was_full, 20);
        assert_eq!(leader.drain("t40"), 1 + LINE_SIZE_MIN);
    }
}

#[test]
fn a_tenant_that_was_full_does_not_wait_for_the_extra_lines_of_the_others() {
    let mut leader = with_tenants(50, 3);
    (20..49).for_each(|it| leader.note_room(&format!("t{it}"), false, 1));
    leader.note_vacancy("t49", 1);
    assert_eq!(leader.first_of("t48"), None);
    assert_eq!(leader.drain("t49"), 1);
}

#[test]
fn vacancies_beyond_the_extra_lines_wait_for_one_and_do_not_stop_the_lap() {
    let mut leader = with_tenants(100, 3);
    let tenants = Vec::from_iter((20..100).map(|it| format!("t{it}")));
    tenants.iter().for_each(|it| leader.note_vacancy(it, 1));
    assert_eq!(leader.memory.items.len(), 8 * 3 + 64);
    assert_eq!(leader.drain("t00"), 3);
    assert!(leader.first_of("t08").is_some(), "the lap has moved on");
    assert!(tenants.iter().all(|it| leader.drain(it) == 1));
}

#[test]
fn a_tenant_with_a_vacancy_gets_the_next_sweep() {
    let mut leader = with_tenants(20, 10);
    leader.set_all_aside();
    leader.tick();
    leader.note_vacancy("t15", 1);
    assert_eq!(leader.drain("t15"), 0);
    (0..2).for_each(|_| leader.tick());
    assert_eq!(leader.drain("t15"), 10);
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Add(u8, u8),
    /// Changes the record of any item, so that it has this class and group.
    Move(usize, u8, u8),
    Lease(usize),
    Hold(usize),
    End(usize),
    Write,
    Report,
    Read(usize),
    Tick,
    Elect,
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..3_u8, 0..5_u8).prop_map(|(class, group)| Step::Add(class, group)),
        2 => (any::<usize>(), 0..3_u8, 0..5_u8).prop_map(|(at, class, group)| Step::Move(at, class, group)),
        2 => any::<usize>().prop_map(Step::Lease),
        1 => any::<usize>().prop_map(Step::Hold),
        2 => any::<usize>().prop_map(Step::End),
        2 => Just(Step::Write),
        2 => Just(Step::Report),
        3 => (1..5_usize).prop_map(Step::Read),
        1 => Just(Step::Tick),
        1 => Just(Step::Elect),
    ]
}

fn pick(items: Vec<ItemId>, at: usize) -> Option<ItemId> {
    items.get(at % items.len().max(1)).cloned()
}

impl Leader {
    fn take(&mut self, step: Step) {
        let all = Vec::from_iter(self.memory.records.keys().cloned());
        match step {
            Step::Add(class, group) => self.add(class, &group.to_string()),
            Step::Move(at, class, group) => pick(all, at)
                .iter()
                .for_each(|it| self.put(it, class, &group.to_string())),
            Step::Lease(at) => pick(self.items(Presence::Queued), at)
                .iter()
                .for_each(|it| self.leave(it, Presence::Pinned)),
            Step::Hold(at) => {
                if let Some(item) = pick(self.items(Presence::Pinned), at) {
                    self.leave(&item, Presence::Held);
                    self.windows.note_held(&item);
                    assert!(!self.windows.has_item(&item));
                }
            }
            Step::End(at) => pick(all, at).iter().for_each(|it| self.end(it)),
            Step::Write => self.write(),
            Step::Report => self.report(),
            Step::Read(limit) => self.read(limit),
            Step::Tick => self.tick(),
            Step::Elect => self.elect(),
        }
    }
}

proptest! {
    #[test]
    fn no_item_is_lost_among_vacancies_and_items_that_are_set_aside(
        size in prop_oneof![1..5_usize, 16..80_usize],
        steps in prop::collection::vec((any_step(), 0..4_u8, any::<usize>()), 0..200),
    ) {
        let mut leader = Leader::new(size);
        for (step, other, at) in steps {
            leader.take(step);
            let written = leader.memory.items.keys().filter(|it| leader.windows.has_item(it));
            match (other, pick(written.cloned().collect(), at)) {
                (0, Some(item)) => leader.set_aside(&item),
                (1, _) => leader.note_room(&(at % 5).to_string(), at % 2 == 0, 1 + (at % 3) as u32),
                _ => {}
            }
        }
        leader.checkpoint();
        prop_assert_eq!(leader.memory.items.len() + leader.unread(), leader.memory.records.len());
        for _ in 0..130 {
            while let Some(item) = leader.memory.items.keys().next().cloned() {
                leader.end(&item);
                leader.read_all();
            }
            leader.tick();
        }
        prop_assert_eq!(leader.memory.records.len(), 0);
    }

    /// The drain needs no tick, so no cursor and no lap has missed a row.
    #[test]
    fn every_item_is_served_and_the_unread_ones_are_counted(
        size in prop_oneof![1..5_usize, 16..40_usize],
        steps in prop::collection::vec(any_step(), 0..200),
    ) {
        let mut leader = Leader::new(size);
        for step in steps {
            leader.take(step);
        }
        leader.write();
        leader.report();
        let Memory { records, items, .. } = &leader.memory;
        prop_assert_eq!(items.len() + leader.unread(), records.len());
        prop_assert!(leader.items(Presence::Queued).len() <= size.max(3));
        leader.read_all();
        while leader.serve(|_| true).is_some() {}
        let kept = [leader.items(Presence::Pinned), leader.items(Presence::Held)].concat();
        prop_assert_eq!(leader.memory.records.len(), kept.len());
        kept.iter().for_each(|it| leader.end(it));
        leader.checkpoint();
        prop_assert_eq!(leader.windows.memory_bytes(), 0);
    }
}
