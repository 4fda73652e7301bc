//! Derives the work of a new leader from the replicated state, a page at a time, while it already accepts commands.
//!
//! The leader reads only the records with unwritten changes, because the index of waiting work has the rest, or reports it as it is
//! built.
//!
//! A command may change an instance before its page is read. Its work is then offered twice, and its timers are armed twice. Neither
//! has an effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use longhaul_dispatch::{Activities, Dispatcher, Item, WorkKind};
use longhaul_engine::{
    Effect, InstanceKey, Now, ReadBudget, TableFault, Tables, outstanding_messages, outstanding_of,
};
use longhaul_storage::{PartitionTables, Unindexed};

use super::alarms::stored_alarm;
use super::index_state::Indexed;
use super::{EarlierLeases, Leader, Notifications, WaitingLimits};
use crate::attention::{AttentionScans, Symptoms};
use crate::limiters::Limiters;
use crate::memory::Budget;
use crate::timers::Timers;
use crate::waiters::Waiters;

impl Leader {
    /// Creates a leader that knows its outbox and the classes of its index, but no instance: see [`Leader::read_next_page`].
    pub(crate) fn new(
        term: u64,
        mut dispatcher: Dispatcher,
        (memory, limits): (&Budget, WaitingLimits),
        tables: &mut PartitionTables,
        earlier: EarlierLeases,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<Self, TableFault> {
        let indexed = Indexed::open(tables, limits, now);
        dispatcher.open_index(
            indexed.index.clone(),
            limits.items,
            limits.given_back_items_min,
        )?;
        let mut leader = Self {
            term,
            dispatcher,
            timers: Timers::default(),
            memory: memory.share(),
            waiters: Waiters::default(),
            symptoms: Symptoms::default(),
            attention_scans: AttentionScans::default(),
            outbox: BTreeMap::new(),
            delivered: BTreeMap::new(),
            unwritten_bytes: 0,
            unread: Some(tables.unwritten_keys()),
            read_early: Some(BTreeSet::new()),
            indexed,
            earlier,
            withheld: Vec::new(),
            ahead: now.ahead,
            definitions: Arc::default(),
            limiters: Limiters::default(),
            last_session: 0,
            next_tending: None,
        };
        leader.symptoms.limit(limits.spare_bytes);
        leader.follow_state()?;
        for effect in outstanding_messages(tables)? {
            leader.run(tables, effect, notifications)?;
        }
        Ok(leader)
    }

    /// Reads the next page of the work from before this leadership: at most `limit` records, and fewer if they are large.
    pub(crate) fn read_next_page(
        &mut self,
        tables: &mut PartitionTables,
        limit: usize,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        match self.unread.take() {
            Some(unread) => self.read_unwritten(tables, unread, limit, now, notifications),
            None => self.read_marks(tables, limit),
        }
    }

    /// Offers the work and arms the timers that unwritten changes have given the next instances and entities.
    fn read_unwritten(
        &mut self,
        tables: &mut PartitionTables,
        mut unread: BTreeSet<InstanceKey>,
        limit: usize,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.dispatcher.time_is(now.at);
        let (mut keys, budget) = (Vec::new(), ReadBudget::begin(tables));
        while keys.len() < limit
            && !budget.is_spent(tables)
            && let Some(key) = unread.pop_first()
        {
            for work in tables.unindexed(&key)? {
                match work {
                    Unindexed::Item(number) => {
                        self.offer_stored(tables, (key.clone(), number).into(), now)?
                    }
                    Unindexed::Alarm(kind, number) => {
                        if let Some(effect) = stored_alarm(tables, &key, (kind, number), now)?
                            && !self.read_early(tables, &effect, now, notifications)?
                        {
                            self.run(tables, effect, notifications)?;
                        }
                    }
                }
            }
            keys.push(key);
        }
        notifications.timers |= unread.is_empty();
        self.unread = (!unread.is_empty()).then_some(unread);
        for key in keys.iter().filter(|key| !key.id.is_entity()) {
            self.follow_instance(tables, key)?;
        }
        self.count_memory();
        Ok(())
    }

    /// Offers an item if its record has it.
    pub(crate) fn offer_stored(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        now: Now,
    ) -> Result<(), TableFault> {
        let withheld = self
            .dispatcher
            .offer_stored(tables, item, now, self.activities())?;
        self.withheld.extend(withheld);
        Ok(())
    }

    /// Returns whether [`Leader::read_next_page`] has something to read.
    pub(crate) fn has_next_page(&self) -> bool {
        self.unread.is_some() || self.has_marks_to_read()
    }

    /// Returns whether unwritten alarms are not read yet. No alarm is due meanwhile, because one of these may be earlier.
    pub(super) fn is_reading_unwritten(&self) -> bool {
        self.unread.is_some()
    }

    /// Reads an instance or entity out of turn if one of its timers is armed while the index is incomplete, because it could otherwise fire
    /// before an earlier one. Returns whether the effect was carried out with that.
    pub(super) fn read_early(
        &mut self,
        tables: &mut dyn Tables,
        effect: &Effect,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<bool, TableFault> {
        let (Some(read_early), Effect::TimerArmed { key, .. } | Effect::OperationArmed { key, .. }) =
            (&mut self.read_early, effect)
        else {
            return Ok(false);
        };
        if !read_early.insert(key.clone()) {
            return Ok(false);
        }
        let mut effects = Vec::new();
        outstanding_of(tables, key, now, &mut effects)?;
        for effect in effects {
            if matches!(
                effect,
                Effect::TimerArmed { .. } | Effect::OperationArmed { .. }
            ) {
                self.run_alarm(tables, effect, notifications)?;
            }
        }
        Ok(true)
    }

    /// Returns whether it is still unknown which activities and batches from before this leadership are leased.
    pub(crate) fn is_withholding(&self) -> bool {
        self.awaits_leases()
            && (self.unread.is_some()
                || self.read_early.is_some()
                || !self.withheld.is_empty()
                || [WorkKind::Activity, WorkKind::Entity]
                    .into_iter()
                    .any(|kind| self.dispatcher.paging().has_unread(Some(kind))))
    }

    pub(super) fn activities(&self) -> Activities {
        if self.awaits_leases() {
            Activities::Withheld
        } else {
            Activities::Offered
        }
    }

    /// Returns whether the leases of earlier leaders are still missing.
    pub(crate) fn awaits_leases(&self) -> bool {
        self.earlier != EarlierLeases::None
    }

    /// Returns whether another leader has taken over work of this one.
    pub(crate) fn is_superseded(&self) -> bool {
        self.earlier == EarlierLeases::Yielded
    }

    /// Offers the activities and batches from before this leadership that are not leased, now and when they are read.
    pub(crate) fn offer_withheld(&mut self) {
        if self.is_superseded() {
            return;
        }
        self.earlier = EarlierLeases::None;
        for offer in std::mem::take(&mut self.withheld) {
            self.dispatcher.offer_delayed(offer);
        }
        self.dispatcher.wake_windows();
    }
}
