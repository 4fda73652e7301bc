//! Connects the queues to their [windows](Windows) on the index of waiting work: evicts items, and loads them again.
//!
//! An evicted item is not tracked at all. So only items without a history of leases and failures are evicted.

mod attention;
mod figures;

use std::sync::Arc;

use foldhash::HashSet;
use longhaul_engine::{Now, ReadBudget, TableFault, Tables};
use longhaul_types::WorkKind;
use longhaul_waiting::{Index, ItemId, Presence, Queues, Report, RowClass, Windows};

pub use self::attention::UnreadSource;
pub use self::figures::UnreadTenants;
use super::{Activities, Dispatcher};
use crate::Item;
use crate::tracker::ItemState;

/// Number of items with one setback, and with several, that a leader keeps at least, however small its windows are.
const DELAYED_MIN: usize = 64;

/// The dispatcher as its windows use it during one step.
struct Step<'a> {
    dispatcher: &'a mut Dispatcher,
    tables: &'a mut dyn Tables,
    now: Now,
    budget: ReadBudget,
}

impl Queues for Step<'_> {
    fn presence(&self, id: &ItemId) -> Presence {
        self.dispatcher.presence(&Item::from(id.clone()))
    }

    fn load(&mut self, id: &ItemId) -> Result<(), TableFault> {
        let item = Item::from(id.clone());
        if self.dispatcher.tracker.place(&item).is_none() {
            self.dispatcher
                .offer_stored(self.tables, item, self.now, Activities::Offered)?;
        }
        Ok(())
    }

    fn load_given_back(&mut self, id: &ItemId) -> Result<(), TableFault> {
        let item = Item::from(id.clone());
        self.dispatcher
            .offer_given_back(self.tables, item, self.now)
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

impl Dispatcher {
    /// Begins to keep only about `size` of the items of an index in memory. Reads its classes, but no row yet.
    pub fn open_windows(&mut self, index: Arc<dyn Index>, size: usize) -> Result<(), TableFault> {
        self.windows = Windows::open(index.classes()?, size);
        self.index = Some(index);
        Ok(())
    }

    /// Follows a checkpoint, and evicts the written items beyond `size`.
    pub fn follow_checkpoint(
        &mut self,
        tables: &mut dyn Tables,
        report: &Report,
        size: usize,
        now: Now,
    ) {
        self.with_windows(tables, now, |windows, step| {
            windows.follow(report, size, step)
        });
    }

    /// Returns whether [`Dispatcher::read_windows`] may have something to do.
    pub fn wants_rows(&self) -> bool {
        self.tracker.has_vacated() || self.windows.wants_to_read()
    }

    /// Reads up to `limit` rows for which the windows have room, and queues their items. Leaves withheld activities on disk until the
    /// next [`Dispatcher::wake_windows`].
    pub fn read_windows(
        &mut self,
        tables: &mut dyn Tables,
        limit: usize,
        now: Now,
        activities: Activities,
    ) -> Result<(), TableFault> {
        self.vacate();
        let Some(index) = self.index.clone().filter(|_| self.windows.wants_to_read()) else {
            return Ok(());
        };
        let is_wanted = |class: &RowClass| {
            activities == Activities::Offered || class.work_kind() != Some(WorkKind::Activity)
        };
        self.with_windows(tables, now, |windows, step| {
            windows.read(&*index, limit, is_wanted, step)
        })
    }

    /// Lets the windows look at all classes again.
    pub fn wake_windows(&mut self) {
        self.windows.wake();
    }

    /// Returns whether items of this kind, or of any, wait only on disk.
    pub fn has_unread(&self, kind: Option<WorkKind>) -> bool {
        let mut unread = self.windows.unread();
        unread.any(|it| kind.is_none() || it.class.work_kind() == kind)
    }

    /// Must be called about once a second while it [has unread items](Dispatcher::has_unread): see [`Windows::tick`].
    pub fn tick_windows(&mut self, tables: &mut dyn Tables, now: Now) {
        let limited = Vec::from_iter(
            self.unread_work()
                .filter(|it| self.waits_for_tenant_limits(it))
                .map(|it| it.id),
        );
        let is_limited = |class: &RowClass| limited.binary_search(&class.id()).is_ok();
        self.with_windows(tables, now, |windows, step| windows.tick(is_limited, step));
    }

    /// Returns the items that could be evicted, and that no window has.
    pub fn outside_windows(&self) -> Vec<Item> {
        let items = self.tracker.all().map(|(item, _)| item);
        items
            .filter(|it| self.presence(it) == Presence::Queued && !self.windows.has_item(&it.id()))
            .collect()
    }

    fn presence(&self, item: &Item) -> Presence {
        let is_in_use = || {
            let key = item.key();
            item.kind() == WorkKind::Orchestration
                && (self.early.contains_key(key)
                    || self.ballots.contains_key(key)
                    || self.task_queues.is_starting(key))
        };
        match self.tracker.is_plainly_queued(item) {
            None => Presence::Absent,
            Some(true) if !is_in_use() => Presence::Queued,
            Some(_) => Presence::Pinned,
        }
    }

    fn with_windows<R>(
        &mut self,
        tables: &mut dyn Tables,
        now: Now,
        act: impl FnOnce(&mut Windows, &mut Step<'_>) -> R,
    ) -> R {
        self.vacate();
        let mut windows = std::mem::take(&mut self.windows);
        let mut step = Step {
            budget: ReadBudget::begin(tables),
            dispatcher: self,
            tables,
            now,
        };
        let result = act(&mut windows, &mut step);
        self.windows = windows;
        result
    }

    /// Tells the windows which items have left their queues. Returns whether a class has run out of items that are in memory.
    pub(super) fn vacate(&mut self) -> bool {
        let mut is_dry = false;
        for item in self.tracker.take_vacated() {
            is_dry |= self.windows.vacate(&item.id());
        }
        is_dry
    }

    /// Forgets an item that a worker has given back, if too many others have been. Returns whether it has. Its window offers it again.
    pub(super) fn set_aside_if_too_many(&mut self, item: &Item) -> bool {
        let limit = (self.windows.size() / 2).max(DELAYED_MIN);
        let is_forgotten =
            self.tracker.would_exceed(item, limit) && self.windows.set_aside(&item.id());
        if is_forgotten {
            self.untrack(item);
            self.task_queues.note_item(item);
        }
        is_forgotten
    }

    /// Removes an item that still waits from all tables but the queues. Returns the state that it was in.
    fn untrack(&mut self, item: &Item) -> Option<ItemState> {
        match item {
            Item::Turn(key) => self.task_queues.note_evicted(key),
            Item::Batch(key) => self.batch_limits.remove(key),
            Item::Activity(..) => {}
        }
        self.tracker.unwatch(item);
        self.tracker.remove(item)
    }
}
