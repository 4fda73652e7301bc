//! Derives the work of a new leader from the replicated state, a page at a time, while it already accepts commands.
//!
//! A command may change an instance before its page is read. Its work is then offered twice, and its timers are armed twice.
//! The dispatcher ignores the second offer, and the engine the second firing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use longhaul_dispatch::{Dispatcher, Item};
use longhaul_engine::history::read::time_of;
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{
    Effect, InstanceKey, Now, TableFault, Tables, outstanding, outstanding_messages, outstanding_of,
};
use longhaul_types::Timestamp;

use super::{EarlierLeases, Leader, Notifications};
use crate::attention::{Signs, Surveys};
use crate::memory::Budget;
use crate::task_queues::limiters::Limiters;
use crate::timers::Timers;
use crate::waiters::Waiters;

/// The instances and entities that a leader has not read yet.
#[derive(Debug, Default)]
pub(super) struct Unread {
    /// Their keys come after this one.
    after: Option<InstanceKey>,
    /// Those among them that were read out of turn.
    read_early: BTreeSet<InstanceKey>,
}

impl Leader {
    /// Creates a leader that knows its outbox, but no instance: see [`Leader::read_page`].
    pub(crate) fn new(
        term: u64,
        dispatcher: Dispatcher,
        memory: &Budget,
        tables: &mut dyn Tables,
        earlier: EarlierLeases,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<Self, TableFault> {
        let mut leader = Self {
            term,
            dispatcher,
            timers: Timers::default(),
            memory: memory.share(),
            waiters: Waiters::default(),
            signs: Signs::default(),
            surveys: Surveys::default(),
            outbox: BTreeMap::new(),
            delivered: BTreeMap::new(),
            unread: Some(Unread::default()),
            earlier,
            withheld: Vec::new(),
            ahead: now.ahead,
            definitions: Arc::default(),
            limiters: Limiters::default(),
            last_session: 0,
            next_tending: None,
        };
        leader.dispatcher.time_is(now.at);
        for effect in outstanding_messages(tables)? {
            leader.run(tables, effect, notifications)?;
        }
        Ok(leader)
    }

    /// Offers the work and arms the timers of the next active instances and entities: at most `limit`, and fewer if they are
    /// large. Returns their keys.
    pub(crate) fn read_page(
        &mut self,
        tables: &mut dyn Tables,
        limit: usize,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let Some(unread) = self.unread.take() else {
            return Ok(Vec::new());
        };
        self.dispatcher.time_is(now.at);
        let page = outstanding(tables, unread.after.as_ref(), limit, now)?;
        self.unread = page.next.map(|next| Unread {
            after: Some(next),
            ..unread
        });
        self.run_outstanding(tables, page.effects, now, notifications)?;
        for key in page.keys.iter().filter(|key| !key.id.is_entity()) {
            self.follow_instance(tables, key)?;
        }
        self.count_memory();
        Ok(page.keys)
    }

    /// Returns the key after which the next page begins; `None` before the first page and after the last one.
    pub(crate) fn last_read(&self) -> Option<&InstanceKey> {
        self.unread.as_ref()?.after.as_ref()
    }

    /// Returns whether some work from before this leadership is not known yet.
    pub(crate) fn is_reading(&self) -> bool {
        self.unread.is_some()
    }

    /// Reads an instance or entity out of turn if a command arms one of its timers, which could otherwise fire before an earlier
    /// one. Returns whether the effect was carried out with that.
    pub(super) fn read_early(
        &mut self,
        tables: &mut dyn Tables,
        effect: &Effect,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<bool, TableFault> {
        let (Some(unread), Effect::TimerArmed { key, .. } | Effect::OperationArmed { key, .. }) =
            (&mut self.unread, effect)
        else {
            return Ok(false);
        };
        if Some(key) <= unread.after.as_ref() || !unread.read_early.insert(key.clone()) {
            return Ok(false);
        }
        let mut effects = Vec::new();
        outstanding_of(tables, key, now, &mut effects)?;
        effects.retain(|it| {
            matches!(
                it,
                Effect::TimerArmed { .. } | Effect::OperationArmed { .. }
            )
        });
        self.run_outstanding(tables, effects, now, notifications)?;
        Ok(true)
    }

    fn run_outstanding(
        &mut self,
        tables: &mut dyn Tables,
        effects: Vec<Effect>,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        for effect in effects {
            let since = ready_since(tables, &effect)?;
            self.dispatcher
                .ready_since(since.map(|since| since + now.ahead));
            match effect {
                Effect::ActivityReady {
                    key,
                    seq,
                    name,
                    version,
                } if self.awaits_leases() => {
                    let class = self.activity_class(tables, (&key, seq), name, version)?;
                    let item = Item::Activity(key, seq);
                    self.withheld.extend(self.dispatcher.withhold(item, class));
                }
                // An earlier leader may have lost this batch.
                Effect::BatchReady { key } => {
                    self.dispatcher.batch_limits.shrink(&key);
                    self.dispatcher.offer_batch(key);
                }
                other => self.run(tables, other, notifications)?,
            }
        }
        self.dispatcher.ready_since(None);
        notifications.work.extend(self.dispatcher.take_woken());
        Ok(())
    }

    /// Returns whether it is still unknown which activities from before this leadership are leased.
    pub(crate) fn is_withholding(&self) -> bool {
        self.awaits_leases() && (self.unread.is_some() || !self.withheld.is_empty())
    }

    /// Returns whether the leases of earlier leaders are still missing.
    pub(crate) fn awaits_leases(&self) -> bool {
        self.earlier != EarlierLeases::None
    }

    /// Returns whether another leader has taken over work of this one.
    pub(crate) fn is_superseded(&self) -> bool {
        self.earlier == EarlierLeases::Yielded
    }

    /// Offers the activities from before this leadership that are not leased, now and when they are read.
    pub(crate) fn offer_withheld(&mut self, notifications: &mut Notifications) {
        if self.is_superseded() {
            return;
        }
        self.earlier = EarlierLeases::None;
        for offer in std::mem::take(&mut self.withheld) {
            self.dispatcher.offer_withheld(offer);
        }
        notifications.work.extend(self.dispatcher.take_woken());
    }
}

/// Returns since when the work of an effect has been ready, in real time; `None` if it is not known.
fn ready_since(tables: &mut dyn Tables, effect: &Effect) -> Result<Option<Timestamp>, TableFault> {
    Ok(match effect {
        Effect::ActivityReady { key, seq, .. } => {
            let activity = map::get::<Activity>(tables, key, *seq)?;
            activity.map(|activity| activity.scheduled_at)
        }
        Effect::TurnReady { key, .. } => {
            let instance = tables.instance(key)?;
            instance.map(|instance| {
                let message = instance.inbox.front();
                let arrived = message.and_then(|message| time_of(&message.event));
                // A rewound instance has work without a message.
                let arrived = arrived.unwrap_or(instance.updated_at);
                arrived.max(instance.scheduled_start.unwrap_or(arrived))
            })
        }
        _ => None,
    })
}
