//! Gives ready work its class, and offers work that is found in records instead of effects.

use std::sync::Arc;

use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{Dialect, InstanceKey, Now, TableFault, Tables};
use longhaul_types::Timestamp;
use longhaul_waiting::{batch_since, turn_since};

use super::{Dispatcher, Offer};
use crate::redelivery_policy::SETBACKS_FOR_LEFTOVERS;
use crate::{Class, Item};

/// Whether a new leader may queue activities yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activities {
    /// It does not know which of them workers have.
    Withheld,
    /// It knows.
    Offered,
}

impl Dispatcher {
    /// Returns the class of an instance's turn. It is first work if the instance has neither a history nor a parent, because a child
    /// continues the work of a running instance.
    pub fn class_of_turn(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        (name, version): (Arc<str>, Option<Arc<str>>),
        dialect: Option<Dialect>,
    ) -> Result<Class, TableFault> {
        let is_first =
            dialect.is_none() && tables.instance(key)?.is_some_and(|it| it.parent.is_none());
        let class = Class::new(name, version, dialect).first(is_first);
        self.prioritize(tables, &Item::Turn(key.clone()), class)
    }

    /// Returns the class of an instance's activity. It is first work if the instance has had exactly one turn.
    pub fn class_of_activity(
        &mut self,
        tables: &mut dyn Tables,
        (key, seq): (&InstanceKey, u64),
        (name, version): (Arc<str>, Option<Arc<str>>),
    ) -> Result<Class, TableFault> {
        let is_first = tables.instance(key)?.is_some_and(|it| it.turns == 1);
        let class = Class::new(name, version, None).first(is_first);
        self.prioritize(tables, &Item::Activity(key.clone(), seq), class)
    }

    /// Queues an item with the time since which it has been ready, unless it is known or its record does not have it. Returns an
    /// activity that is withheld. A turn that is not due yet is [released](Dispatcher::take_released).
    pub fn offer_stored(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        now: Now,
        activities: Activities,
    ) -> Result<Option<Offer>, TableFault> {
        let Some((class, since)) = self.read_stored(tables, &item, now)? else {
            return Ok(None);
        };
        let (key, since) = (item.key().clone(), since + now.ahead);
        if matches!(item, Item::Batch(_))
            && since <= self.led_since
            && self.tracker.place(&item).is_none()
        {
            // An earlier leader may have lost this batch.
            self.batch_limits.shrink(&key);
        }
        self.ready_since(Some(since));
        let withheld = if matches!(item, Item::Activity(..)) && activities == Activities::Withheld {
            self.withhold(item, class)
        } else {
            self.offer(item, class);
            None
        };
        self.ready_since(None);
        self.note_if_ended(tables, &key)?;
        Ok(withheld)
    }

    /// Queues an item that was set aside, like one whose delay has ended after several setbacks.
    pub(super) fn offer_given_back(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        now: Now,
    ) -> Result<(), TableFault> {
        let stored = self.read_stored(tables, &item, now)?;
        let Some((class, _)) = stored.filter(|_| self.tracker.place(&item).is_none()) else {
            return Ok(());
        };
        if let Item::Batch(key) = &item {
            self.batch_limits.shrink(key);
        }
        self.offer(item.clone(), class);
        if let Some(entry) = self.tracker.get_mut(&item) {
            entry.inherit();
            while entry.count_setback() < SETBACKS_FOR_LEFTOVERS {}
        }
        self.note_if_ended(tables, item.key())
    }

    fn note_if_ended(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        if tables
            .instance(key)?
            .is_some_and(|it| it.status.is_terminal())
        {
            self.note_ended(key);
        }
        Ok(())
    }

    /// Returns the class of an item that is ready, and since when it has been, in real time.
    fn read_stored(
        &mut self,
        tables: &mut dyn Tables,
        item: &Item,
        now: Now,
    ) -> Result<Option<(Class, Timestamp)>, TableFault> {
        match item {
            Item::Turn(key) => {
                let now = now.not_before(tables.partition().clock).real();
                let Some(instance) = tables
                    .instance(key)?
                    .filter(|it| turn_ready(it, Timestamp::MAX))
                else {
                    return Ok(None);
                };
                if !turn_ready(instance, now) {
                    self.released.push(key.clone());
                    return Ok(None);
                }
                let (since, dialect) = (turn_since(instance), instance.history_dialect());
                let name = (instance.name.clone(), instance.version.clone());
                Ok(Some((
                    self.class_of_turn(tables, key, name, dialect)?,
                    since,
                )))
            }
            Item::Activity(key, seq) => {
                let Some(activity) = map::get::<Activity>(tables, key, *seq)? else {
                    return Ok(None);
                };
                let class =
                    self.class_of_activity(tables, (key, *seq), (activity.name, activity.version))?;
                Ok(Some((class, activity.scheduled_at)))
            }
            Item::Batch(key) => {
                let entity = tables.entity(key)?.filter(|it| it.batch_ready());
                Ok(entity.map(|it| (Class::of_entity(key), batch_since(it))))
            }
        }
    }
}
