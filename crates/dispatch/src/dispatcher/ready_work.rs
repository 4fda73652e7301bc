//! Gives ready work its class, and offers it: after an effect, before a commit, or when it is found in a record.

use std::sync::Arc;

use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::early::{expected_message, may_reach};
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{Command, Dialect, Now, TableFault, Tables};
use longhaul_types::Timestamp;
use longhaul_waiting::{batch_since, turn_since};

use super::{Dispatcher, Position};
use crate::lease::redelivery_policy::FAILED_DELIVERIES_FOR_LEFTOVERS;
use crate::{Class, Item, Offer};

/// Whether a new leader may queue activities and batches yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activities {
    /// It does not know which of them workers have.
    Withheld,
    /// It knows.
    Offered,
}

impl Dispatcher {
    /// Queues a turn or an activity that an effect has announced, unless it is known already.
    pub fn offer_ready(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        (name, version): (Arc<str>, Option<Arc<str>>),
        dialect: Option<Dialect>,
    ) -> Result<(), TableFault> {
        let class = mark_first(tables, &item, Class::new(name, version, dialect))?;
        let class = self
            .flow_control
            .prioritize(tables, &item, class, self.now)?;
        self.offer(item, class);
        Ok(())
    }

    /// Offers the early turn that begins with the message of a command, unless one of the commands that are applied
    /// `before` it may reach the instance. Returns whether it has.
    pub fn offer_early<'a>(
        &mut self,
        tables: &mut dyn Tables,
        (entry, command): (u64, &Command),
        mut before: impl Iterator<Item = &'a Command>,
    ) -> Result<bool, TableFault> {
        let Some((key, message)) = expected_message(tables, command)? else {
            return Ok(false);
        };
        let item = Item::Turn(key.clone());
        if self.tracker.state(&item).is_some() || self.tokenless.has_worker(key.hub) {
            return Ok(false);
        }
        let instance = tables.instance(key)?;
        let Some(instance) = instance.filter(|it| !before.any(|other| may_reach(other, key, it)))
        else {
            return Ok(false);
        };
        let (name, version) = (instance.name.clone(), instance.version.clone());
        let class = Class::new(name, version, instance.history_dialect());
        // A held turn has no response to commit, so the message would wait for it in vain.
        if self.holds.has_name(key.hub, item.kind(), &class.name)
            || self.flow_control.is_limited(tables, &item, &class.name)?
        {
            return Ok(false);
        }
        let class = self
            .flow_control
            .prioritize(tables, &item, class, self.now)?;
        self.early.insert(key.clone(), entry, message);
        self.offer(item, class);
        Ok(true)
    }

    /// Queues an item with the time since which it has been ready, unless it is known or its record does not have it. Returns an
    /// item that is withheld. A turn that is not due yet is released.
    pub fn offer_stored(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        now: Now,
        activities: Activities,
    ) -> Result<Option<Offer>, TableFault> {
        if self.holds.contains(&item) {
            return Ok(None);
        }
        let Some((class, since)) = self.read_stored(tables, &item, now)? else {
            return Ok(None);
        };
        let (key, since) = (item.key().clone(), since + now.ahead);
        if matches!(item, Item::Batch(_))
            && since <= self.led_since
            && self.tracker.state(&item).is_none()
        {
            // An earlier leader may have lost this batch.
            self.batch_limits.shrink(&key);
        }
        let may_be_leased = activities == Activities::Withheld && !matches!(item, Item::Turn(_));
        let withheld = if may_be_leased && self.tracker.state(&item).is_none() {
            self.withhold(item, class, since)
        } else {
            self.offer_at(item, class, Position::Since(since));
            None
        };
        if tables
            .instance(&key)?
            .is_some_and(|it| it.status.is_terminal())
        {
            self.tracker.set_ended(&key, true);
        }
        Ok(withheld)
    }

    /// Queues an item that was set aside, like one whose delay has ended after several failed deliveries. Returns whether it has.
    pub(crate) fn offer_given_back(
        &mut self,
        tables: &mut dyn Tables,
        item: Item,
        now: Now,
    ) -> Result<bool, TableFault> {
        let stored = self.read_stored(tables, &item, now)?;
        let is_known = self.tracker.state(&item).is_some() || self.holds.contains(&item);
        let Some((class, _)) = stored.filter(|_| !is_known) else {
            return Ok(false);
        };
        if let Item::Batch(key) = &item {
            self.batch_limits.shrink(key);
        }
        self.offer(item.clone(), class);
        if let Some(entry) = self.tracker.get_mut(&item) {
            entry.inherit();
            while entry.count_failed_delivery() < FAILED_DELIVERIES_FOR_LEFTOVERS {}
        }
        if tables
            .instance(item.key())?
            .is_some_and(|it| it.status.is_terminal())
        {
            self.tracker.set_ended(item.key(), true);
        }
        Ok(true)
    }

    /// Returns the class of an item that is ready, and since when it has been, in real time.
    fn read_stored(
        &mut self,
        tables: &mut dyn Tables,
        item: &Item,
        now: Now,
    ) -> Result<Option<(Class, Timestamp)>, TableFault> {
        let (class, since) = match item {
            Item::Turn(key) => {
                let now = now.not_before(tables.partition().clock).real();
                let Some(instance) = tables
                    .instance(key)?
                    .filter(|it| turn_ready(it, Timestamp::MAX))
                else {
                    return Ok(None);
                };
                if !turn_ready(instance, now) {
                    self.effects.released.push(key.clone());
                    return Ok(None);
                }
                let (name, version) = (instance.name.clone(), instance.version.clone());
                let class = Class::new(name, version, instance.history_dialect());
                (class, turn_since(instance))
            }
            Item::Activity(key, seq) => {
                let Some(activity) = map::get::<Activity>(tables, key, *seq)? else {
                    return Ok(None);
                };
                let class = Class::new(activity.name, activity.version, None);
                (class, activity.scheduled_at)
            }
            Item::Batch(key) => {
                let entity = tables.entity(key)?.filter(|it| it.batch_ready());
                return Ok(entity.map(|it| (Class::of_entity(key), batch_since(it))));
            }
        };
        let class = mark_first(tables, item, class)?;
        let class = self
            .flow_control
            .prioritize(tables, item, class, self.now)?;
        Ok(Some((class, since)))
    }
}

/// Marks the class of first work. A turn is first work if its instance has neither a history nor a parent, because a child continues
/// the work of a running instance. An activity is if its instance has had exactly one turn.
fn mark_first(tables: &mut dyn Tables, item: &Item, class: Class) -> Result<Class, TableFault> {
    let is_first = match item {
        Item::Turn(key) => {
            class.dialect.is_none() && tables.instance(key)?.is_some_and(|it| it.parent.is_none())
        }
        Item::Activity(key, _) => tables.instance(key)?.is_some_and(|it| it.turns == 1),
        Item::Batch(_) => false,
    };
    Ok(class.first(is_first))
}
