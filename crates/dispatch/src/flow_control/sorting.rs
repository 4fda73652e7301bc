//! Gives items their task queue and priority, and puts them into the ordinary queue or to the gate.

use std::collections::{BTreeMap, VecDeque};

use longhaul_engine::history::read::activity_tags;
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{Instance, Status, TableFault, Tables};
use longhaul_limiter::{
    Hold, LaneKey, Need, Priority, QUEUE_TAG, QueuePosition, Selection, Tags, Work,
};
use longhaul_types::{HubId, Timestamp};

use super::instance_slots::counts;
use super::{FlowControl, LimitedHub};
use crate::lease::redelivery_policy::FAILED_DELIVERIES_FOR_LEFTOVERS;
use crate::queue::{End, Entry, Queued};
use crate::{BatchLimits, Class, Item, ItemTracker};

/// Maximum length of a tag's value in a message, in characters.
const SHOWN_CHARS_MAX: usize = 64;

/// Items that are not claimable until they are sorted again.
#[derive(Default)]
pub(super) struct Resorting(VecDeque<Box<dyn Iterator<Item = (Class, Queued)> + Send>>);

impl Resorting {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn next(&mut self) -> Option<(Class, Queued)> {
        loop {
            if let Some(next) = self.0.front_mut()?.next() {
                return Some(next);
            }
            self.0.pop_front();
        }
    }
}

impl std::fmt::Debug for Resorting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} queues to sort again", self.0.len())
    }
}

/// Returns the properties of an item that select its task queue.
pub(super) fn work<'a>(
    item: &'a Item,
    name: &'a str,
    instance: Option<&'a Instance>,
    own_tags: Option<&'a Tags>,
) -> Work<'a> {
    longhaul_waiting::work((item.kind(), item.key()), name, instance, own_tags)
}

/// Calls `decide` with these properties, and with the item's instance unless that is an entity.
pub(super) fn with_work<R>(
    tables: &mut dyn Tables,
    item: &Item,
    name: &str,
    decide: impl FnOnce(&Work<'_>, Option<&Instance>) -> R,
) -> Result<R, TableFault> {
    let own_tags = match item {
        Item::Activity(key, seq) => {
            map::get::<Activity>(tables, key, *seq)?.map(|it| activity_tags(&it.event))
        }
        Item::Turn(_) | Item::Batch(_) => None,
    };
    let instance = match item {
        Item::Turn(key) | Item::Activity(key, _) => tables.instance(key)?,
        Item::Batch(_) => None,
    };
    Ok(decide(
        &work(item, name, instance, own_tags.as_ref()),
        instance,
    ))
}

/// Returns the value of the tag for the priority if that is invalid: of an activity, or else of the instance's turn.
pub(crate) fn ignored_priority(
    item: &Item,
    instance: &Instance,
    activity: Option<&Activity>,
) -> Option<String> {
    let own_tags = activity.map(|it| activity_tags(&it.event));
    let value = work(item, "", Some(instance), own_tags.as_ref())
        .tagged_priority()?
        .err()?;
    Some(value.chars().take(SHOWN_CHARS_MAX).collect())
}

impl LimitedHub {
    /// Returns the task queue of an item, and its need if it has to wait at the gate.
    fn select(
        &self,
        item: &Item,
        work: &Work<'_>,
        instance: Option<&Instance>,
    ) -> Option<(Selection, Option<Need>)> {
        let queues = self.gate.queues();
        let selection = queues.select(work)?;
        let needs_instance_slot = |it: &Instance| {
            it.status == Status::Pending
                && !self.instance_slots.is_starting(&item.key().id)
                && counts(queues, &selection.queue, work, it)
        };
        let need = match item {
            Item::Turn(_) if instance.is_some_and(needs_instance_slot) => Need::Start,
            Item::Turn(_) => Need::Turn,
            Item::Activity(..) | Item::Batch(_) => Need::Run,
        };
        let waits = selection.queue.definition.holds(need);
        Some((selection, waits.then_some(need)))
    }

    /// Takes all items out of the gate, to sort them and the `queued` ones in slices.
    pub(super) fn begin_resorting(
        &mut self,
        queued: impl Iterator<Item = (Class, Queued)> + Send + 'static,
    ) {
        let gated = self
            .gate
            .drain()
            .map(|((_, class), queued)| (class, queued));
        self.resorting.0.push_back(Box::new(gated.chain(queued)));
    }
}

impl FlowControl {
    /// Returns where an item would wait at the gate.
    pub(crate) fn hold_of(
        &self,
        item: &Item,
        work: &Work<'_>,
        instance: Option<&Instance>,
    ) -> Option<Hold> {
        let (selection, need) = self
            .hubs
            .get(&item.key().hub)?
            .select(item, work, instance)?;
        Some(Hold {
            account: selection.account(),
            need: need?,
        })
    }

    /// Returns the class of a new item with the priority of its tags.
    pub(crate) fn prioritize(
        &mut self,
        tables: &mut dyn Tables,
        item: &Item,
        mut class: Class,
        now: Timestamp,
    ) -> Result<Class, TableFault> {
        let hub = item.key().hub;
        if self.gate(hub).is_none() {
            class.priority = with_work(tables, item, &class.name, |work, _| {
                self.note_unknown_tag(hub, work, now);
                work.tagged_priority()
                    .and_then(Result::ok)
                    .unwrap_or_default()
            })?;
        }
        Ok(class)
    }

    fn note_unknown_tag(&mut self, hub: HubId, work: &Work<'_>, now: Timestamp) {
        let is_unknown = |name: &&str| {
            self.gate(hub)
                .is_none_or(|it| it.queues().get(name).is_none())
        };
        if let Some(name) = work.tag(QUEUE_TAG).filter(is_unknown) {
            let name = name.chars().take(SHOWN_CHARS_MAX).collect();
            self.unknown_tags.insert(hub, (name, now));
        }
    }

    /// Returns the last tag of each hub that has named no task queue, and when it was seen.
    pub(crate) fn unknown_tags(&self) -> &BTreeMap<HubId, (String, Timestamp)> {
        &self.unknown_tags
    }

    /// Returns whether an item has to pass the gate, or its hub is paused.
    pub(crate) fn is_limited(
        &self,
        tables: &mut dyn Tables,
        item: &Item,
        name: &str,
    ) -> Result<bool, TableFault> {
        let Some(limited) = self.hubs.get(&item.key().hub) else {
            return Ok(false);
        };
        let selected = with_work(tables, item, name, |work, instance| {
            limited.select(item, work, instance)
        })?;
        Ok(limited.gate.queues().pause().is_some()
            || selected.is_some_and(|(_, need)| need.is_some()))
    }

    /// Keeps an entry whose task queue has to be selected. Returns it if its hub has no task queues.
    pub(crate) fn intercept(&mut self, entry: Entry) -> Option<Entry> {
        if self.hub_mut(entry.item.key().hub).is_none() {
            return Some(entry);
        }
        self.unsorted.push(entry);
        None
    }

    /// Returns the entries that were intercepted since the last call.
    pub(crate) fn take_unsorted(&mut self) -> Vec<Entry> {
        std::mem::take(&mut self.unsorted)
    }

    /// Returns the next entry from before a change of a hub's definitions.
    pub(crate) fn next_to_resort(&mut self, hub: HubId) -> Option<(Class, Queued)> {
        self.hub_mut(hub)?.resorting.next()
    }

    /// Selects the task queue and the priority of an entry, and holds it at the gate. Returns it if it needs no permit.
    pub(crate) fn sort(
        &mut self,
        tables: &mut dyn Tables,
        mut entry: Entry,
        (tracker, batch_limits): (&ItemTracker, &BatchLimits),
        now: Timestamp,
    ) -> Result<Option<Entry>, TableFault> {
        let (hub, item) = (entry.item.key().hub, &entry.item);
        let (selected, tagged, created_at) =
            with_work(tables, item, &entry.class.name, |work, instance| {
                self.note_unknown_tag(hub, work, now);
                let selected = self
                    .hubs
                    .get(&hub)
                    .and_then(|it| it.select(item, work, instance));
                let created_at = instance.map(|it| {
                    it.created_at
                        .max(it.scheduled_start.unwrap_or(it.created_at))
                });
                (
                    selected,
                    work.tagged_priority().and_then(Result::ok),
                    created_at,
                )
            })?;
        let queue = selected.as_ref().map(|(selection, _)| &selection.queue);
        entry.class.priority = tagged
            .or(queue.and_then(|it| it.definition.priority))
            .unwrap_or(Priority::DEFAULT);
        entry.class.queue = queue.map(|it| it.name.clone());
        let is_given_back = self.note_first_turn(tables, &entry, selected.as_ref(), tracker)?;
        let (Some((Selection { queue, tenant }, Some(need))), Some(limited)) =
            (selected, self.hub_mut(hub))
        else {
            return Ok(Some(entry));
        };
        let position = match (need, entry.end) {
            (Need::Start, _) if is_given_back => QueuePosition::Since(micros(entry.since)),
            (Need::Start, _) => QueuePosition::Since(micros(created_at.unwrap_or(entry.since))),
            (_, End::Front) => QueuePosition::First,
            // Turns from disk go before newer ones.
            (Need::Turn, End::Back) => QueuePosition::Since(micros(entry.since)),
            (Need::Run, End::Back) => QueuePosition::InTurn,
        };
        let (class, mut queued) = entry.into_queued();
        if let Item::Batch(key) = &queued.item {
            queued.operations = batch_limits.next_size(tables, key)?;
        }
        let key = LaneKey {
            priority: class.priority,
            class: (queued.item.kind(), class.first(false)),
            queue: queue.name.clone(),
            need,
            is_given_back,
        };
        limited.gate.hold(key, tenant, position, queued);
        Ok(None)
    }

    /// Notes whether an entry is the first turn of a sub-orchestration that waits for a slot. Returns whether it is a first turn that
    /// has come back so often that other work goes first. Otherwise the oldest instances, which no worker begins, would use up the
    /// slots and the rate again and again.
    fn note_first_turn(
        &mut self,
        tables: &mut dyn Tables,
        entry: &Entry,
        selected: Option<&(Selection, Option<Need>)>,
        tracker: &ItemTracker,
    ) -> Result<bool, TableFault> {
        let (Item::Turn(key), Some(limited)) =
            (&entry.item, self.hubs.get_mut(&entry.item.key().hub))
        else {
            return Ok(false);
        };
        let Some(instance) = tables
            .instance(key)?
            .filter(|it| it.status == Status::Pending)
        else {
            return Ok(false);
        };
        let instance_slots = &mut limited.instance_slots;
        match selected {
            Some((selection, Some(Need::Start))) if instance.parent.is_some() => {
                instance_slots
                    .waiting
                    .insert(&key.id, selection.account(), entry.class.clone());
            }
            _ => instance_slots.waiting.remove(&key.id),
        }
        let (failed_deliveries, _) = tracker.failures(&entry.item);
        Ok(failed_deliveries >= FAILED_DELIVERIES_FOR_LEFTOVERS
            && !instance_slots.is_starting(&key.id))
    }

    /// Returns how often items were sorted again; `None` while that keeps items out of the queues, of one hub or of any.
    pub fn resortings(&self, hub: Option<HubId>) -> Option<u64> {
        let mut hubs = self.hubs.iter();
        hubs.all(|(of, it)| it.resorting.is_empty() || hub.is_some_and(|hub| hub != *of))
            .then_some(self.resortings)
    }
}

fn micros(at: Timestamp) -> i64 {
    i64::try_from(at.since(Timestamp::EPOCH).as_micros()).unwrap_or(i64::MAX)
}
