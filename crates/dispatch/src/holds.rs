//! The work items that are held because the deployed code cannot run them, or because they are signals that cannot be applied.
//!
//! ```text
//!   leased ──mismatch──► waiting ──► offered ──claim──► on trial ──committed──► removed
//!                           ▲                              │
//!                           └───── another mismatch ───────┘
//! ```
//!
//! A bad deployment can hold every instance of a task hub, so a waiting item has only a small record here, and none in the
//! [tracker](crate::ItemTracker). Items are grouped by their class, which includes the streams that have rejected them. Each group offers
//! a few items at a time to all other streams, and [`Trials`] limits how fast a stream takes them.

mod errors;
mod trials;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use foldhash::HashSet;
use longhaul_engine::InstanceKey;
use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_types::{HashRange, HubId, Timestamp};
use longhaul_waiting::ItemId;

use self::errors::Errors;
pub(crate) use self::trials::{TrialTurn, Trials};
use crate::{Class, Item, WorkKind};

/// Estimated size of a held item and of a group, in bytes. This includes an ID of the length of a UUID, and the item's row in a window.
const HOLD_BYTES: usize = 300;
const GROUP_BYTES: usize = 1_000;

/// Number of groups with one name from which an item remembers only the last stream that has rejected it.
const GROUPS_OF_NAME_MAX: usize = 16;

/// The task hub, kind and name of work.
type Name = (HubId, WorkKind, Arc<str>);

/// The held items of a partition.
#[derive(Debug)]
pub struct Holds {
    items: BTreeMap<ItemId, Hold>,
    groups: BTreeMap<u64, Group>,
    groups_by_name: BTreeMap<Name, Vec<u64>>,
    /// The groups that may have room to offer more items.
    low: BTreeSet<u64>,
    errors: Errors,
    /// The items whose next response is applied even if it reports a mismatch.
    given_up: HashSet<Item>,
    pub(crate) trials: Trials,
    /// When the rejections were last forgotten, or else when the first item was held.
    pub(crate) renewed_at: Timestamp,
    last_number: u64,
}

/// The record of a held item.
#[derive(Clone, Debug)]
pub(crate) struct Hold {
    /// When it was first held.
    pub(crate) since: Timestamp,
    /// The latest error.
    pub(crate) error: Arc<CodeMismatch>,
    /// Whether a worker may have run it before it was held.
    pub(crate) is_redelivered: bool,
    /// Whether its instance has ended. Activities still run after that.
    pub(crate) has_ended: bool,
    group: u64,
    /// Its position in the group.
    number: u64,
}

/// The circumstances in which an item is held.
pub(crate) struct HoldCause {
    /// The class with which it was leased.
    pub(crate) class: Class,
    /// The stream whose worker cannot run it; `None` if that has been closed.
    pub(crate) stream: Option<u64>,
    pub(crate) mismatch: CodeMismatch,
    pub(crate) at: Timestamp,
    pub(crate) is_redelivered: bool,
    pub(crate) has_ended: bool,
}

/// Held items of one class.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) hub: HubId,
    pub(crate) kind: WorkKind,
    pub(crate) class: Class,
    /// The items that are not active, by their numbers.
    waiting: BTreeMap<u64, ItemId>,
    active: BTreeMap<u64, Active>,
}

#[derive(Debug)]
struct Active {
    id: ItemId,
    state: State,
    /// Whether it was already in this state at the last tick.
    is_old: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It has an entry in a queue.
    Offered,
    /// A worker has it, or it is queued like any other item.
    OnTrial,
    /// A worker has abandoned it. It waits again from the next tick.
    Resting,
}

impl Group {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.active.len()
    }

    /// Returns the instance or entity of one of its items.
    pub(crate) fn example(&self) -> Option<&InstanceKey> {
        let active = self.active.values().map(|it| &it.id);
        let (key, _) = active.chain(self.waiting.values()).next()?;
        Some(key)
    }

    fn name(&self) -> Name {
        (self.hub, self.kind, self.class.name.clone())
    }

    fn offered(&self) -> usize {
        let active = self.active.values();
        active.filter(|it| it.state == State::Offered).count()
    }

    fn activate(&mut self, number: u64, id: ItemId, state: State) {
        self.waiting.remove(&number);
        let is_old = false;
        self.active.insert(number, Active { id, state, is_old });
    }
}

/// Lookups.
impl Holds {
    /// Returns the number of held items, by [`WorkKind`].
    #[must_use]
    pub fn counts(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for group in self.groups.values() {
            counts[group.kind as usize] += group.len() as u64;
        }
        counts
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub(crate) fn get(&self, item: &Item) -> Option<&Hold> {
        if self.is_empty() {
            return None;
        }
        self.items.get(&item.id())
    }

    pub(crate) fn contains(&self, item: &Item) -> bool {
        self.get(item).is_some()
    }

    /// Returns whether any item with this name is held.
    pub(crate) fn has_name(&self, hub: HubId, kind: WorkKind, name: &Arc<str>) -> bool {
        !self.is_empty() && self.groups_by_name.contains_key(&(hub, kind, name.clone()))
    }

    pub(crate) fn is_given_up(&self, item: &Item) -> bool {
        self.given_up.contains(item)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    /// Returns the held items of an instance or entity, with their classes.
    pub(crate) fn of(&self, key: &InstanceKey) -> impl Iterator<Item = (Item, &Hold, &Class)> {
        let range = (key.clone(), 0)..=(key.clone(), u64::MAX);
        let holds = self.items.range(range);
        holds.map(|(id, it)| (id.clone().into(), it, &self.groups[&it.group].class))
    }

    /// Returns the first instance or entity with a held item, after a key if there is one.
    pub(crate) fn key_after(&self, key: Option<&InstanceKey>) -> Option<&InstanceKey> {
        let after = key.map_or(Unbounded, |it| Excluded((it.clone(), u64::MAX)));
        let ((key, _), _) = self.items.range((after, Unbounded)).next()?;
        Some(key)
    }

    /// Returns the estimated size in bytes, without the entries of offered items.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.items.len() * HOLD_BYTES + self.groups.len() * GROUP_BYTES + self.errors.bytes()
    }
}

/// Changes.
impl Holds {
    /// Creates the holds of a partition with this range of instances.
    pub(crate) fn new(range: HashRange) -> Self {
        Self {
            items: BTreeMap::new(),
            groups: BTreeMap::new(),
            groups_by_name: BTreeMap::new(),
            low: BTreeSet::new(),
            errors: Errors::default(),
            given_up: HashSet::default(),
            trials: Trials::new(range),
            renewed_at: Timestamp::EPOCH,
            last_number: 0,
        }
    }

    /// Holds an item, or records another rejection of it. Returns false if that would take more than `bytes_max`.
    pub(crate) fn add(&mut self, item: &Item, rejection: HoldCause, bytes_max: usize) -> bool {
        if self.is_empty() {
            self.renewed_at = rejection.at;
        }
        let earlier = self.take(&item.id());
        if earlier.is_none() && self.memory_bytes() + HOLD_BYTES > bytes_max {
            return false;
        }
        let name = (item.key().hub, item.kind(), rejection.class.name.clone());
        // Streams that have only abandoned the item, or were slow, may well be able to run it.
        let class = match rejection.class.is_held() {
            true => rejection.class,
            false => rejection.class.for_all_streams(),
        };
        let rejected = |class: Class| match rejection.stream {
            Some(stream) => class.held().also_rejected_by(stream),
            None => class.held(),
        };
        let mut class = rejected(class);
        let groups = self.groups_by_name.get(&name).map_or(0, Vec::len);
        if groups >= GROUPS_OF_NAME_MAX && self.find_group(&name, &class).is_none() {
            class = rejected(class.for_all_streams());
        }
        let hold = Hold {
            since: earlier.map_or(rejection.at, |it| it.since),
            error: self.errors.share(rejection.mismatch, bytes_max / 4),
            is_redelivered: rejection.is_redelivered,
            has_ended: rejection.has_ended,
            group: self.group_of(name, class),
            number: self.next_number(),
        };
        self.put(item.id(), hold);
        true
    }

    /// Forgets an item that is done, or no longer wanted.
    pub(crate) fn remove(&mut self, item: &Item) {
        if !self.is_empty() {
            self.take(&item.id());
        }
        if !self.given_up.is_empty() {
            self.given_up.remove(item);
        }
    }

    /// Does the same for all activities of an instance.
    pub(crate) fn remove_activities(&mut self, key: &InstanceKey) {
        let is_activity = |it: &Item| it.kind() == WorkKind::Activity && it.key() == key;
        if !self.is_empty() {
            let held = self.of(key).map(|(item, ..)| item);
            for item in Vec::from_iter(held.filter(is_activity)) {
                self.take(&item.id());
            }
        }
        self.given_up.retain(|it| !is_activity(it));
    }

    /// Ends the hold of an item, and lets its next response be applied.
    pub(crate) fn give_up(&mut self, item: &Item) {
        self.take(&item.id());
        self.given_up.insert(item.clone());
    }

    /// Records whether an instance has ended.
    pub(crate) fn set_ended(&mut self, key: &InstanceKey, has_ended: bool) {
        if !self.is_empty() {
            let range = (key.clone(), 0)..=(key.clone(), u64::MAX);
            for (_, hold) in self.items.range_mut(range) {
                hold.has_ended = has_ended;
            }
        }
    }

    /// Records that an item is on its way to a worker, if it is held.
    pub(crate) fn begin_trial(&mut self, item: &Item) {
        self.activate(item, State::OnTrial);
    }

    /// Keeps an item back until the next tick, because its worker has abandoned it. Returns false if it is not held.
    pub(crate) fn rest(&mut self, item: &Item) -> bool {
        self.activate(item, State::Resting)
    }

    /// Marks an item as offered if its group offers fewer than `window`. Returns its class if it has.
    pub(crate) fn offer_now(&mut self, item: &Item, window: usize) -> Option<Class> {
        let group = &self.groups[&self.get(item)?.group];
        let class = (group.offered() < window).then(|| group.class.clone())?;
        self.activate(item, State::Offered);
        Some(class)
    }

    /// Marks waiting items as offered until their groups offer as many as `window` returns for their task hub, and returns them.
    pub(crate) fn next_to_offer(&mut self, window: impl Fn(HubId) -> usize) -> Vec<(Item, Class)> {
        let mut offers = Vec::new();
        while let Some(id) = self.low.pop_first() {
            let group = self.groups.get_mut(&id).expect("low groups exist");
            for _ in group.offered()..window(group.hub) {
                let Some((number, id)) = group.waiting.pop_first() else {
                    break;
                };
                offers.push((id.clone().into(), group.class.clone()));
                group.activate(number, id, State::Offered);
            }
        }
        offers
    }

    /// Must be called every few seconds. Ends the holds of the items that a worker has kept since the last call. In the task hubs for
    /// which `takes_turns` is true, it also replaces the items that have been offered for as long, and returns them.
    pub(crate) fn tick(&mut self, takes_turns: impl Fn(HubId) -> bool) -> Vec<Item> {
        let (mut accepted, mut to_back, mut withdrawn) = (Vec::new(), Vec::new(), Vec::new());
        for group in self.groups.values_mut() {
            let has_successors = !group.waiting.is_empty() && takes_turns(group.hub);
            for active in group.active.values_mut() {
                match (active.state, std::mem::replace(&mut active.is_old, true)) {
                    (State::OnTrial, true) => accepted.push(active.id.clone()),
                    (State::Resting, _) => to_back.push(active.id.clone()),
                    (State::Offered, true) if has_successors => {
                        to_back.push(active.id.clone());
                        withdrawn.push(active.id.clone().into());
                    }
                    (State::OnTrial | State::Offered, _) => {}
                }
            }
        }
        for id in accepted {
            self.take(&id);
        }
        for id in to_back {
            let class = self.groups[&self.items[&id].group].class.clone();
            let number = self.next_number();
            self.move_to(id, class, number);
        }
        self.errors.drop_unused();
        withdrawn
    }

    /// Gives groups the classes that `change` returns. Returns the items that were offered with the old ones.
    pub(crate) fn reclassify(&mut self, change: impl Fn(&Group) -> Option<Class>) -> Vec<Item> {
        let (mut moves, mut withdrawn) = (Vec::new(), Vec::new());
        for group in self.groups.values() {
            let Some(class) = change(group).filter(|it| *it != group.class) else {
                continue;
            };
            let active = group.active.iter();
            let idle = active.filter(|(_, it)| it.state != State::OnTrial);
            let offered = idle.clone().filter(|(_, it)| it.state == State::Offered);
            withdrawn.extend(offered.map(|(_, it)| Item::from(it.id.clone())));
            let idle = idle.map(|(number, it)| (number, &it.id));
            let items = idle.chain(&group.waiting);
            let items = Vec::from_iter(items.map(|(number, id)| (*number, id.clone())));
            moves.push((class, items));
        }
        for (class, items) in moves {
            for (number, id) in items {
                self.move_to(id, class.clone(), number);
            }
        }
        withdrawn
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn find_group(&self, name: &Name, class: &Class) -> Option<u64> {
        let mut groups = self.groups_by_name.get(name)?.iter().copied();
        groups.find(|it| self.groups[it].class == *class)
    }

    /// Returns the group of a class, which it creates if necessary. The caller must add an item to it.
    fn group_of(&mut self, name: Name, class: Class) -> u64 {
        if let Some(id) = self.find_group(&name, &class) {
            return id;
        }
        let (id, (hub, kind, _)) = (self.next_number(), &name);
        let group = Group {
            hub: *hub,
            kind: *kind,
            class,
            waiting: BTreeMap::new(),
            active: BTreeMap::new(),
        };
        self.groups.insert(id, group);
        self.groups_by_name.entry(name).or_default().push(id);
        id
    }

    fn put(&mut self, id: ItemId, hold: Hold) {
        let group = self.groups.get_mut(&hold.group).expect("just created");
        group.waiting.insert(hold.number, id.clone());
        self.low.insert(hold.group);
        self.items.insert(id, hold);
    }

    /// Removes an item from its group, and the group with its last item.
    fn take(&mut self, id: &ItemId) -> Option<Hold> {
        let hold = self.items.remove(id)?;
        let group = self.groups.get_mut(&hold.group).expect("it has an item");
        group.waiting.remove(&hold.number);
        group.active.remove(&hold.number);
        if group.len() > 0 {
            self.low.insert(hold.group);
            return Some(hold);
        }
        let name = group.name();
        self.groups.remove(&hold.group);
        self.low.remove(&hold.group);
        let of_name = self.groups_by_name.get_mut(&name).expect("it had a group");
        of_name.retain(|it| *it != hold.group);
        if of_name.is_empty() {
            self.groups_by_name.remove(&name);
        }
        Some(hold)
    }

    /// Makes a held item wait in the group of a class, at this position.
    fn move_to(&mut self, id: ItemId, class: Class, number: u64) {
        let name = self.groups[&self.items[&id].group].name();
        let hold = self.take(&id).expect("just seen");
        let group = self.group_of(name, class);
        self.put(
            id,
            Hold {
                group,
                number,
                ..hold
            },
        );
    }

    fn activate(&mut self, item: &Item, state: State) -> bool {
        let Some(&Hold { group, number, .. }) = self.get(item) else {
            return false;
        };
        self.low.insert(group);
        let group = self.groups.get_mut(&group).expect("it has an item");
        group.activate(number, item.id(), state);
        true
    }
}
