//! Decides which instances hold a slot in their task queue, and counts them.
//!
//! ```text
//!                      ┌──── first turn given back or lost ────┐
//!                      ▼                                       │
//!   pending ──► waits for a slot ───permit, lease──► holds: `Leased` ──committed──► holds: `Begun` ──► ended
//!                      │                               ▲       │
//!                      │                             lease   lost after its response
//!                      │                               │       ▼
//!                      └────────── lent ───────────► holds: `Reserved`
//! ```
//!
//! Events only say which instance to look at. [`FlowControl::count_instance`] then derives its slot from the state.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use longhaul_engine::history::read::parent_name;
use longhaul_engine::outstanding::read_active;
use longhaul_engine::{Instance, InstanceKey, ReadBudget, Status, TableFault, Tables};
use longhaul_limiter::{Account, HubQueues, Need, Queue, Work};
use longhaul_types::{HubId, InstanceId};
use longhaul_waiting::{ClassKind, Index, Position, Stage};

use super::sorting::work;
use super::waiting_children::WaitingChildren;
use super::{FlowControl, LimitedHub};
use crate::lease::Body;
use crate::queue::tracker::ItemState;
use crate::{Class, Item, ItemTracker, LeaseTable};

/// Number of index rows that are read at a time.
const INDEX_PAGE_ROWS: usize = 4_096;

/// The reason why an instance holds a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holding {
    /// Its first turn is committed.
    Begun,
    /// A worker has its first turn, or the response is being committed.
    Leased,
    /// Its first turn waits for a worker, and needs no other slot: a response may still be committed, or the slot is lent.
    Reserved,
}

/// The progress of counting a hub's instances against their limits. Its gate stores the holders.
#[derive(Debug, Default)]
pub(crate) struct InstanceSlots {
    /// Whether any task queue of the hub has a limit for instances.
    are_limited: bool,
    /// The holders that are still pending.
    starting: BTreeMap<InstanceId, Holding>,
    uncounted: Option<Uncounted>,
    pub(crate) waiting: WaitingChildren,
}

/// The instances that may hold a slot and are not counted yet.
#[derive(Debug)]
enum Uncounted {
    /// All active ones after this key.
    After(InstanceKey),
    /// These.
    Among(IdStack),
}

/// Instance IDs in one buffer, because there may be millions of them.
#[derive(Debug, Default)]
struct IdStack {
    text: String,
    spans: Vec<Range<usize>>,
}

impl IdStack {
    fn push(&mut self, id: &InstanceId) {
        let start = self.text.len();
        self.text.push_str(id.as_str());
        self.spans.push(start..self.text.len());
    }

    /// Puts the lowest ID on top, which is the order of the stored records. In any other order, nearly every read of a record
    /// decompresses a whole block.
    fn sort(&mut self) {
        let text = self.text.as_bytes();
        self.spans
            .sort_unstable_by_key(|it| Reverse(&text[it.clone()]));
    }

    /// Returns the IDs from the top down.
    fn iter(&self) -> impl Iterator<Item = InstanceId> {
        let spans = self.spans.iter().rev();
        spans.map(|it| InstanceId::trusted(&self.text[it.clone()]))
    }
}

impl InstanceSlots {
    /// Returns whether a pending instance holds a slot.
    pub(super) fn is_starting(&self, id: &InstanceId) -> bool {
        self.starting.contains_key(id)
    }

    pub(super) fn are_counted(&self) -> bool {
        self.uncounted.is_none()
    }

    /// Returns why an instance that counts holds a slot; `None` if it does not.
    fn holding(
        &self,
        key: &InstanceKey,
        status: Status,
        (tracker, leases): (&ItemTracker, &LeaseTable),
    ) -> Option<Holding> {
        if status != Status::Pending {
            return (!status.is_terminal()).then_some(Holding::Begun);
        }
        match tracker.state(&Item::Turn(key.clone()))? {
            ItemState::Leased { lease } => {
                let has_turn = matches!(leases.by_number(lease)?.body, Body::Turn(_));
                has_turn.then_some(Holding::Leased)
            }
            ItemState::Queued { .. } | ItemState::Delayed { lost: Some(_), .. } => {
                let before = self.starting.get(&key.id).copied();
                before.filter(|it| *it == Holding::Reserved)
            }
            ItemState::Delayed { lost: None, .. } => None,
        }
    }
}

/// Returns whether an instance counts against the limits of its task queue.
pub(super) fn counts(
    queues: &HubQueues,
    queue: &Queue,
    work: &Work<'_>,
    instance: &Instance,
) -> bool {
    let parent = || instance.parent.as_ref().map(|it| parent_name(&it.info));
    queue.counts_instances && queues.counts(queue, work, parent().as_deref())
}

impl LimitedHub {
    /// Returns the account in which an instance counts while it holds a slot.
    fn account_of(&self, key: &InstanceKey, instance: &Instance) -> Option<Account> {
        let (item, queues) = (Item::Turn(key.clone()), self.gate.queues());
        let work = work(&item, &instance.name, Some(instance), None);
        let selection = queues.select(&work)?;
        counts(queues, &selection.queue, &work, instance).then(|| selection.account())
    }

    fn set_slot(&mut self, id: &InstanceId, slot: Option<(Account, Holding)>) {
        let (account, holding) = slot.unzip();
        match holding {
            Some(it @ (Holding::Leased | Holding::Reserved)) => {
                self.instance_slots.starting.insert(id.clone(), it)
            }
            Some(Holding::Begun) | None => self.instance_slots.starting.remove(id),
        };
        let before = self.gate.set_slot(id, account.as_ref());
        if let Some(totals) = before.and_then(|it| self.totals.get_mut(&it.queue)) {
            totals.instances = totals.instances.saturating_sub(1);
        }
        if let Some(account) = account {
            self.totals.entry(account.queue).or_default().instances += 1;
        }
    }

    /// Forgets the holders, to count them in slices, unless the `old` definitions have counted them alike. Returns the pending holders,
    /// which have to be counted at once.
    pub(super) fn begin_counting(&mut self, hub: HubId, old: &HubQueues) -> Vec<InstanceKey> {
        let key = |id: &InstanceId| InstanceKey::new(hub, id.clone());
        // Sorting the items finds them again.
        self.instance_slots.waiting = WaitingChildren::default();
        if self.gate.queues().counts_like(old) {
            return Vec::new();
        }
        let before = std::mem::take(&mut self.instance_slots);
        self.gate.clear_instance_slots();
        self.totals.values_mut().for_each(|it| it.instances = 0);
        if self.gate.queues().all().any(|it| it.counts_instances) {
            self.instance_slots = InstanceSlots {
                are_limited: true,
                starting: before.starting,
                uncounted: Some(Uncounted::After(key(&InstanceId::trusted("")))),
                ..InstanceSlots::default()
            };
        }
        self.instance_slots.starting.keys().map(key).collect()
    }
}

impl FlowControl {
    /// Notes that an instance has changed its status.
    pub(crate) fn note_instance(&mut self, key: &InstanceKey) {
        let limited = self.hubs.get(&key.hub);
        if limited.is_some_and(|it| it.instance_slots.are_limited) && !key.id.is_entity() {
            self.touched.insert(key.hub);
            self.uncounted_instances.push(key.clone());
        }
    }

    /// Notes that an item has lost its lease, or waits anew.
    pub(crate) fn note_item(&mut self, item: &Item) {
        if let Item::Turn(key) = item
            && let Some(limited) = self.hubs.get(&key.hub)
            && limited.instance_slots.is_starting(&key.id)
        {
            self.note_instance(key);
        }
    }

    /// Notes that the turn of an instance is no longer wanted. Another instance with its id does not inherit a reservation.
    pub(crate) fn note_voided_turn(&mut self, key: &InstanceKey) {
        if let Some(limited) = self.hubs.get_mut(&key.hub) {
            limited.instance_slots.starting.remove(&key.id);
        }
        self.note_instance(key);
    }

    /// Returns whether a pending instance holds a slot.
    pub(crate) fn is_starting(&self, key: &InstanceKey) -> bool {
        self.hubs
            .get(&key.hub)
            .is_some_and(|it| it.instance_slots.is_starting(&key.id))
    }

    /// Notes that the turn of an instance waits only on disk from now on.
    pub(crate) fn note_evicted(&mut self, key: &InstanceKey) {
        if let Some(limited) = self.hubs.get_mut(&key.hub) {
            limited.instance_slots.waiting.remove(&key.id);
        }
    }

    /// Keeps the slot of a first turn that waits for a worker again, because its response may still be committed.
    pub(crate) fn reserve_instance_slot(&mut self, item: &Item) {
        if let Item::Turn(key) = item
            && let Some(limited) = self.hubs.get_mut(&key.hub)
            && let Some(holding) = limited.instance_slots.starting.get_mut(&key.id)
        {
            *holding = Holding::Reserved;
        }
    }

    /// Gives an instance its slot or takes it away, as its record and the state of its turn demand. Returns whether it needs a slot
    /// and has none.
    pub(crate) fn count_instance(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        items: (&ItemTracker, &LeaseTable),
    ) -> Result<bool, TableFault> {
        let Some(limited) = self
            .hubs
            .get_mut(&key.hub)
            .filter(|it| it.instance_slots.are_limited)
        else {
            return Ok(false);
        };
        self.touched.insert(key.hub);
        let instance = tables.instance(key)?.filter(|it| !it.status.is_terminal());
        let account = instance.and_then(|it| limited.account_of(key, it));
        let holding = instance.and_then(|it| limited.instance_slots.holding(key, it.status, items));
        let needs_instance_slot = account.is_some() && holding.is_none();
        limited.set_slot(&key.id, account.zip(holding));
        if !needs_instance_slot {
            limited.instance_slots.waiting.remove(&key.id);
        }
        Ok(needs_instance_slot)
    }

    /// Reserves a slot above the limit for a sub-orchestration that waits for one. Returns the class of its turn.
    pub(crate) fn lend_slot(&mut self, key: &InstanceKey) -> Option<Class> {
        let instance_slots = &mut self.hubs.get_mut(&key.hub)?.instance_slots;
        let class = instance_slots.waiting.class_of(&key.id)?.clone();
        instance_slots
            .starting
            .insert(key.id.clone(), Holding::Reserved);
        Some(class)
    }

    /// Returns up to `limit` of the instances from before a change of the definitions, and loads their records. The caller must count
    /// them.
    pub(crate) fn next_uncounted(
        &mut self,
        tables: &mut dyn Tables,
        hub: HubId,
        limit: usize,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let instance_slots = &mut self
            .hub_mut(hub)
            .expect("it has definitions")
            .instance_slots;
        let mut page = Vec::new();
        let load = |tables: &mut dyn Tables, key: &InstanceKey| {
            if key.hub == hub && !key.id.is_entity() {
                tables.instance(key)?;
                page.push(key.clone());
            }
            Ok(())
        };
        instance_slots.uncounted = match instance_slots.uncounted.take() {
            None => None,
            Some(Uncounted::After(after)) => {
                let (_, next) = read_active(tables, Some(&after), limit, load)?;
                next.filter(|it| it.hub == hub).map(Uncounted::After)
            }
            Some(Uncounted::Among(mut ids)) => {
                let next = ids.iter().take(limit);
                let keys = Vec::from_iter(next.map(|id| InstanceKey::new(hub, id)));
                let count = ReadBudget::read_some(tables, &keys, load)?;
                ids.spans.truncate(ids.spans.len() - count);
                (!ids.spans.is_empty()).then_some(Uncounted::Among(ids))
            }
        };
        Ok(page)
    }

    /// Finds the holders of slots in the index of waiting work, for the hubs that would otherwise read all their active instances.
    /// The index must be complete. `unwritten` returns the instances whose last changes it may lack.
    pub fn find_holders_in_index(
        &mut self,
        index: &dyn Index,
        mut unwritten: impl FnMut() -> BTreeSet<InstanceKey>,
    ) -> Result<(), TableFault> {
        for (hub, limited) in &mut self.hubs {
            if !matches!(limited.instance_slots.uncounted, Some(Uncounted::After(_))) {
                continue;
            }
            let mut ids = IdStack::default();
            let keys = unwritten().into_iter().filter(|it| it.hub == *hub);
            keys.for_each(|it| ids.push(&it.id));
            for (class, _) in index.classes()? {
                let has_begun =
                    (class.hub, class.kind, class.stage) == (*hub, ClassKind::Open, Stage::Begun);
                if has_begun
                    && class
                        .select(limited.gate.queues())
                        .is_some_and(|(_, need)| need == Need::Start)
                {
                    let mut from = Some(Position::first());
                    while let Some(position) = from {
                        let rows = index.rows(class.id(), &position, None, INDEX_PAGE_ROWS)?;
                        rows.iter().for_each(|it| ids.push(&it.id));
                        from = rows.last().map(Position::next);
                    }
                }
            }
            ids.sort();
            limited.instance_slots.uncounted = Some(Uncounted::Among(ids));
        }
        Ok(())
    }
}
