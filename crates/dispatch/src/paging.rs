//! Connects the queues to their [windows](Windows) on the index of waiting work: evicts items, and loads them again.
//!
//! An evicted item is not tracked at all. So items with a history of leases and failures are evicted only if they were set aside.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use foldhash::HashSet;
use longhaul_engine::{Now, ReadBudget, TableFault, Tables};
use longhaul_limiter::{Account, Need, QueueName, Vacancy};
use longhaul_types::{HubId, WorkKind};
use longhaul_waiting::{ClassId, Index, ItemId, Presence, Queues, Report, Room, RowClass, Windows};

use crate::queue::tracker::ItemState;
use crate::report::on_disk::unread_work;
use crate::{Activities, Dispatcher, Item, ItemTracker};

/// The part of the index of waiting work that is in memory.
#[derive(Debug, Default)]
pub struct Paging {
    /// `None` before [`Paging::open`].
    index: Option<Arc<dyn Index>>,
    windows: Windows,
    /// The lower bound of [`Paging::delayed_max`].
    delayed_min: usize,
    /// The classes with tenant limits and unread rows, with their needs, by task queue, as of the last checkpoint or tick.
    crowded: BTreeMap<(HubId, QueueName), Vec<(ClassId, Need)>>,
}

/// One step in which the windows evict items from the queues, or load them.
pub struct Pager<'a> {
    dispatcher: &'a mut Dispatcher,
    tables: &'a mut dyn Tables,
    now: Now,
    budget: ReadBudget,
    /// See [`Paging::delayed_max`]. The windows are unavailable during a step.
    delayed_max: usize,
}

impl Paging {
    /// Begins to keep only about `size` of the items of an index in memory. Reads its classes, but no row yet. Up to `delayed_min`
    /// items that workers have given back are never set aside.
    pub fn open(
        &mut self,
        index: Arc<dyn Index>,
        size: usize,
        delayed_min: usize,
    ) -> Result<(), TableFault> {
        self.delayed_min = delayed_min;
        self.windows = Windows::open(index.classes()?, size);
        self.index = Some(index);
        Ok(())
    }

    pub(crate) fn index(&self) -> Option<&Arc<dyn Index>> {
        self.index.as_ref()
    }

    pub(crate) fn windows(&self) -> &Windows {
        &self.windows
    }

    /// Returns whether [`Pager::read`] may have something to do.
    pub fn wants_rows(&self, tracker: &ItemTracker) -> bool {
        tracker.has_vacated() || self.windows.wants_to_read()
    }

    /// Lets the windows look at all classes again.
    pub fn wake(&mut self) {
        self.windows.wake();
    }

    /// Returns whether items of this kind, or of any, wait only on disk.
    pub fn has_unread(&self, kind: Option<WorkKind>) -> bool {
        let mut unread = self.windows.unread();
        unread.any(|it| kind.is_none() || it.class.work_kind() == kind)
    }

    /// Returns whether [`Pager::tick`] has to be called even if no item is unread.
    pub fn needs_ticks(&self) -> bool {
        self.windows.has_set_aside() || !self.crowded.is_empty()
    }

    /// Returns whether a class of written work ends with this item.
    pub fn is_last_of_class(&self, item: &Item) -> bool {
        self.windows.is_last_of_class(&item.id())
    }

    /// Tells the windows which items have left their queues. Returns whether a class has run out of items that are in memory.
    pub(crate) fn vacate(&mut self, tracker: &mut ItemTracker) -> bool {
        let mut is_dry = false;
        for item in tracker.take_vacated() {
            is_dry |= self.windows.vacate(&item.id());
        }
        is_dry
    }

    /// Takes on an item that a worker has given back, if too many others are delayed in memory. Returns whether it has. The caller
    /// then forgets the item, and its window offers it again.
    pub(crate) fn set_aside(&mut self, tracker: &ItemTracker, item: &Item) -> bool {
        tracker.would_exceed(item, self.delayed_max()) && self.windows.set_aside(&item.id())
    }

    /// Records that an item has become [held](crate::holds), so that its row is never loaded or evicted.
    pub(crate) fn note_held(&mut self, item: &Item) {
        self.windows.note_held(&item.id());
    }

    /// Returns the maximum number of items with one failed delivery, and with several.
    fn delayed_max(&self) -> usize {
        (self.windows.size() / 2).max(self.delayed_min)
    }
}

impl<'a> Pager<'a> {
    /// Begins a step.
    pub fn new(dispatcher: &'a mut Dispatcher, tables: &'a mut dyn Tables, now: Now) -> Self {
        Self {
            budget: ReadBudget::begin(tables),
            delayed_max: dispatcher.paging.delayed_max(),
            dispatcher,
            tables,
            now,
        }
    }

    /// Follows a checkpoint, and evicts the written items beyond `size`.
    pub fn follow_checkpoint(mut self, report: &Report, size: usize) {
        self.with_windows(|windows, queues| windows.follow(report, size, queues));
        self.publish_crowded();
    }

    /// Lets the windows read the work of tenants whose limits have room, and loads the items that the limiter looks up.
    /// Leaves the vacancies for which the read budget does not suffice.
    pub fn follow_vacancies(
        mut self,
        hub: HubId,
        vacancies: &mut VecDeque<Vacancy>,
    ) -> Result<(), TableFault> {
        let Some(index) = self.dispatcher.paging.index.clone() else {
            vacancies.clear();
            return Ok(());
        };
        self.with_windows(|windows, queues| {
            while let Some(vacancy) = vacancies.pop_front() {
                let Account { queue, tenant } = &vacancy.account;
                let classes = queues.dispatcher.paging.crowded.get(&(hub, queue.clone()));
                let classes = classes.into_iter().flatten();
                let classes =
                    classes.filter_map(|(id, need)| (*need == vacancy.need).then_some(*id));
                let room = Room {
                    was_full: vacancy.was_full,
                    items: vacancy.room,
                };
                for class in Vec::from_iter(classes) {
                    match vacancy.is_lookup() {
                        true => windows.load_oldest(&*index, (class, tenant), queues)?,
                        false => windows.note_vacancy(class, tenant, room),
                    }
                }
                if queues.is_budget_spent() {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Reads up to `limit` rows for which the windows have room, and queues their items. Leaves withheld activities on disk until the
    /// next [`Paging::wake`].
    pub fn read(mut self, limit: usize, activities: Activities) -> Result<(), TableFault> {
        let Dispatcher {
            paging, tracker, ..
        } = &mut *self.dispatcher;
        paging.vacate(tracker);
        let Some(index) = paging
            .index
            .clone()
            .filter(|_| paging.windows.wants_to_read())
        else {
            return Ok(());
        };
        let is_wanted = |class: &RowClass| {
            activities == Activities::Offered
                || !matches!(
                    class.work_kind(),
                    Some(WorkKind::Activity | WorkKind::Entity)
                )
        };
        self.with_windows(|windows, queues| windows.read(&*index, limit, is_wanted, queues))
    }

    /// Must be called about once a second while there are [unread items](Paging::has_unread), or [`Paging::needs_ticks`] says so: see
    /// [`Windows::tick`].
    pub fn tick(mut self) {
        let flow_control = &self.dispatcher.flow_control;
        let limited =
            unread_work(self.dispatcher).filter(|it| it.waits_for_tenant_limits(flow_control));
        let limited = Vec::from_iter(limited.map(|it| it.id));
        let is_limited = |class: &RowClass| limited.binary_search(&class.id()).is_ok();
        self.with_windows(|windows, queues| windows.tick(is_limited, queues));
        self.publish_crowded();
    }

    /// Tells the limiters in which task queues they do not see all work. They must learn that when a session opens, and together with evictions.
    pub fn publish_crowded(&mut self) {
        let flow_control = &self.dispatcher.flow_control;
        let mut crowded = BTreeMap::<_, Vec<_>>::new();
        for work in unread_work(self.dispatcher).filter(|it| it.has_tenant_limits(flow_control)) {
            if let (Some(queue), Some(need)) = (&work.queue, work.need) {
                let classes = crowded.entry((work.hub(), queue.name.clone()));
                classes.or_default().push((work.id, need));
            }
        }
        self.dispatcher.flow_control.set_crowded(crowded.keys());
        self.dispatcher.paging.crowded = crowded;
    }

    fn with_windows<R>(&mut self, act: impl FnOnce(&mut Windows, &mut Self) -> R) -> R {
        let Dispatcher {
            paging, tracker, ..
        } = &mut *self.dispatcher;
        paging.vacate(tracker);
        let mut windows = std::mem::take(&mut paging.windows);
        let result = act(&mut windows, self);
        self.dispatcher.paging.windows = windows;
        result
    }
}

impl Queues for Pager<'_> {
    fn presence(&self, id: &ItemId) -> Presence {
        presence(self.dispatcher, &Item::from(id.clone()))
    }

    fn load(&mut self, id: &ItemId) -> Result<(), TableFault> {
        let item = Item::from(id.clone());
        if self.dispatcher.tracker.state(&item).is_none() {
            self.dispatcher
                .offer_stored(self.tables, item, self.now, Activities::Offered)?;
        }
        Ok(())
    }

    fn load_given_back(&mut self, id: &ItemId) -> Result<bool, TableFault> {
        let item = Item::from(id.clone());
        self.dispatcher
            .offer_given_back(self.tables, item, self.now)
    }

    fn evict_given_back(&mut self, id: &ItemId) -> bool {
        let item = Item::from(id.clone());
        let state = self.dispatcher.tracker.state(&item);
        let may_go = matches!(state, Some(ItemState::Queued { lost: None, .. }))
            && !is_in_use(self.dispatcher, &item);
        if may_go {
            self.evict(vec![id.clone()]);
        }
        may_go
    }

    fn has_room_for_given_back(&self) -> bool {
        self.dispatcher
            .tracker
            .kept_after_several_failed_deliveries()
            < self.delayed_max / 2
    }

    fn is_budget_spent(&self) -> bool {
        self.budget.is_spent(self.tables)
    }

    fn watch(&mut self, id: &ItemId) {
        self.dispatcher.tracker.watch(&Item::from(id.clone()));
    }

    fn evict(&mut self, mut ids: Vec<ItemId>) {
        // Each purge passes all items of the instance.
        ids.sort_unstable();
        for ids in ids.chunk_by(|a, b| a.0 == b.0 && (a.1 == 0) == (b.1 == 0)) {
            let items = ids.iter().map(|id| Item::from(id.clone()));
            let states = items.filter_map(|item| self.dispatcher.untrack(&item));
            let tickets = HashSet::from_iter(states.filter_map(|it| match it {
                ItemState::Queued { ticket, .. } => Some(ticket),
                ItemState::Delayed { .. } | ItemState::Leased { .. } => None,
            }));
            let first = Item::from(ids[0].clone());
            self.dispatcher
                .purge(first.key(), first.kind(), |it| tickets.contains(&it));
        }
    }
}

/// Returns whether an item is in memory, and whether it may be evicted.
pub(crate) fn presence(dispatcher: &Dispatcher, item: &Item) -> Presence {
    match dispatcher.tracker.is_plainly_queued(item) {
        _ if dispatcher.holds.contains(item) => Presence::Held,
        // An evicted item would be read again like any other.
        Some(_) if dispatcher.holds.is_given_up(item) => Presence::Pinned,
        None => Presence::Absent,
        Some(true) if !is_in_use(dispatcher, item) => Presence::Queued,
        Some(_) => Presence::Pinned,
    }
}

/// Returns whether another component depends on a queued turn.
fn is_in_use(dispatcher: &Dispatcher, item: &Item) -> bool {
    let key = item.key();
    item.kind() == WorkKind::Orchestration
        && (dispatcher.early.message(key).is_some()
            || dispatcher.tokenless.has_ballot(key)
            || dispatcher.flow_control.is_starting(key))
}
