//! Derives the entries of the index from a record, or from a row of one of its lists.
//!
//! Entries depend on nothing else, not on the time either. So those of an old record can be derived again to remove them.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::entity::is_built_in;
use longhaul_engine::history::progress::may_need_attention;
use longhaul_engine::history::read::{activity_tags, parent_name, time_of};
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::ListRow;
use longhaul_engine::{Entity, Instance, InstanceKey, Status};
use longhaul_limiter::{QUEUE_TAG, Tags, TenantKey, Work};
use longhaul_types::{Timestamp, WorkKind};

use crate::alarm::{Alarm, AlarmKind};
use crate::class::{ClassKind, RowClass, Stage, work};
use crate::position::{Group, Position};

/// The activities of an instance with more than this many are a group of their own, so that they do not delay other instances.
const FAN_OUT_MIN: usize = 16;

/// Number of turns at which [`shows_symptoms`] glances. A retry takes two.
const RECENT_TURNS: usize = 4;

/// The record of an instance or an entity.
#[derive(Clone, Copy, Debug)]
pub enum Owner<'a> {
    /// An instance.
    Instance(&'a Instance),
    /// An entity.
    Entity(&'a Entity),
}

/// An entry of the index.
#[derive(Debug)]
pub enum Entry<'a> {
    /// Waits for its time.
    Alarm(Alarm),
    /// Belongs to a class.
    Class(ClassEntry<'a>),
}

/// An entry of a class, whose group depends on the tenant key under which it is stored.
#[derive(Debug)]
pub struct ClassEntry<'a> {
    /// Its class, without a tenant key.
    pub class: RowClass,
    /// As in [`crate::ItemId`].
    pub number: u64,
    key: &'a InstanceKey,
    instance: Option<&'a Instance>,
    own_tags: Tags,
    since: Timestamp,
    is_fan_out: bool,
    scheduled_start: Option<Timestamp>,
}

impl<'a> ClassEntry<'a> {
    fn new(key: &'a InstanceKey, kind: ClassKind, name: Arc<str>, since: Timestamp) -> Self {
        Self {
            class: RowClass::new(key.hub, kind, name),
            number: 0,
            key,
            instance: None,
            own_tags: Tags::new(),
            since,
            is_fan_out: false,
            scheduled_start: None,
        }
    }

    /// Adds the properties of the entry's instance that select a task queue.
    fn of(mut self, instance: &'a Instance) -> Self {
        let tags = instance.tags.as_deref();
        self.instance = Some(instance);
        self.class.stage = Stage::of(instance);
        self.class.instance_queue = tags.and_then(queue_tag);
        self.class.own_queue = queue_tag(&self.own_tags);
        self.class.priority = self.work().and_then(|work| work.tagged_priority()?.ok());
        self
    }

    fn work(&self) -> Option<Work<'_>> {
        let item = (self.class.work_kind()?, self.key);
        Some(work(
            item,
            &self.class.name,
            self.instance,
            Some(&self.own_tags),
        ))
    }

    /// Returns its position in a class with this tenant key.
    #[must_use]
    pub fn position(&self, tenant_key: Option<&TenantKey>) -> Position {
        let group = match tenant_key.zip(self.work()) {
            Some((tenant_key, work)) => work.tenant(tenant_key),
            None if self.is_fan_out => self.key.id.as_str().into(),
            None => Group::default(),
        };
        Position {
            group,
            since: self.since,
            id: self.key.id.clone(),
            number: self.number,
        }
    }

    /// Returns the alarm as which a scheduled start is stored until it is due.
    #[must_use]
    pub fn start(&self) -> Option<Alarm> {
        Some(alarm(self.key, AlarmKind::Start, self.scheduled_start?, 0))
    }
}

impl<'a> Owner<'a> {
    /// Returns the entries of the record. Leaves out activities, timers and operations that have the same entry in `other`, which is
    /// another version of the record. So the change of one item in a large fan-out costs little.
    #[must_use]
    pub fn entries(self, key: &'a InstanceKey, other: Option<Owner<'_>>) -> Vec<Entry<'a>> {
        match self {
            Self::Instance(instance) if instance.is_active() => {
                let other = other.and_then(Owner::instance);
                of_instance(key, instance, other.filter(|it| it.is_active()))
            }
            Self::Entity(entity) if entity.is_active() => {
                of_entity(key, entity, other.and_then(Owner::entity))
            }
            Self::Instance(_) | Self::Entity(_) => Vec::new(),
        }
    }

    /// Returns the entry of a row of one of the record's lists.
    #[must_use]
    pub fn spilled_entry(
        self,
        key: &'a InstanceKey,
        number: u64,
        row: &ListRow,
    ) -> Option<Entry<'a>> {
        let alarm = |kind, at| Some(Entry::Alarm(alarm(key, kind, at, number)));
        match row {
            ListRow::Activity(activity) => Some(Entry::Class(ClassEntry {
                is_fan_out: true,
                ..of_activity(key, self.instance()?, number, activity)
            })),
            ListRow::Timer(timer) => alarm(AlarmKind::Fire, timer.fire_at),
            ListRow::Scheduled(scheduled) => alarm(AlarmKind::Release, scheduled.due),
            ListRow::Messages(_)
            | ListRow::Queued(_)
            | ListRow::Numbers(_)
            | ListRow::Child(_)
            | ListRow::Detached(_)
            | ListRow::Blob(_) => None,
        }
    }

    /// Returns whether the record has spilled activities whose entries differ in `other`, a later version of the record.
    #[must_use]
    pub fn moves_spilled_activities(self, other: Owner<'_>) -> bool {
        let both = self.instance().zip(other.instance());
        both.is_some_and(|(old, new)| old.activities.spilled > 0 && !selects_alike(old, new))
    }

    fn instance(self) -> Option<&'a Instance> {
        match self {
            Self::Instance(instance) => Some(instance),
            Self::Entity(_) => None,
        }
    }

    fn entity(self) -> Option<&'a Entity> {
        match self {
            Self::Entity(entity) => Some(entity),
            Self::Instance(_) => None,
        }
    }
}

fn of_instance<'a>(
    key: &'a InstanceKey,
    instance: &'a Instance,
    other: Option<&Instance>,
) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    if !instance.status.is_terminal() {
        let open = of_orchestration(key, instance, ClassKind::Open, instance.created_at);
        entries.push(Entry::Class(open));
        if shows_symptoms(instance) {
            let mark = ClassEntry::new(key, ClassKind::Marked, "".into(), instance.created_at);
            entries.push(Entry::Class(mark));
        }
    }
    if turn_ready(instance, Timestamp::MAX) {
        entries.push(Entry::Class(of_turn(key, instance)));
    }
    if instance.is_terminating() {
        let termination = alarm(key, AlarmKind::Terminate, instance.updated_at, 0);
        entries.push(Entry::Alarm(termination));
    }
    if instance.needs_cancellation_step() {
        entries.push(Entry::Alarm(alarm(
            key,
            AlarmKind::Cancel,
            Timestamp::EPOCH,
            0,
        )));
    }
    let timers = without(&instance.timers.inline, other.map(|it| &it.timers.inline));
    entries.extend(
        timers.map(|(number, it)| Entry::Alarm(alarm(key, AlarmKind::Fire, it.fire_at, number))),
    );
    let shape = |it: &Instance| (it.turns == 1, it.activities.len() > FAN_OUT_MIN);
    let alike = other.filter(|it| selects_alike(it, instance) && shape(it) == shape(instance));
    let alike = alike.map(|it| &it.activities.inline);
    for (number, activity) in without(&instance.activities.inline, alike) {
        let mut entry = of_activity(key, instance, number, activity);
        (entry.class.is_first, entry.is_fan_out) = shape(instance);
        entries.push(Entry::Class(entry));
    }
    entries
}

fn of_orchestration<'a>(
    key: &'a InstanceKey,
    instance: &'a Instance,
    kind: ClassKind,
    since: Timestamp,
) -> ClassEntry<'a> {
    let mut entry = ClassEntry::new(key, kind, instance.name.clone(), since).of(instance);
    let parent = instance.parent.as_ref();
    entry.class.version.clone_from(&instance.version);
    entry.class.caller = parent.map(|it| parent_name(&it.info).into());
    entry
}

fn of_turn<'a>(key: &'a InstanceKey, instance: &'a Instance) -> ClassEntry<'a> {
    let kind = ClassKind::Work(WorkKind::Orchestration);
    let mut entry = of_orchestration(key, instance, kind, turn_since(instance));
    entry.class.dialect = instance.history_dialect();
    if instance.turns == 0 {
        entry.class.is_first = instance.parent.is_none();
        entry.scheduled_start = instance.scheduled_start;
    }
    entry
}

fn of_activity<'a>(
    key: &'a InstanceKey,
    instance: &'a Instance,
    number: u64,
    activity: &Activity,
) -> ClassEntry<'a> {
    let kind = ClassKind::Work(WorkKind::Activity);
    let entry = ClassEntry {
        number,
        own_tags: activity_tags(&activity.event),
        ..ClassEntry::new(key, kind, activity.name.clone(), activity.scheduled_at)
    };
    let mut entry = entry.of(instance);
    entry.class.version.clone_from(&activity.version);
    entry.class.caller = Some(instance.name.clone());
    entry
}

/// Returns whether two versions of an instance give their activities the same class and tenant.
fn selects_alike(one: &Instance, other: &Instance) -> bool {
    (&one.name, &one.tags, &one.parent) == (&other.name, &other.tags, &other.parent)
        && Stage::of(one) == Stage::of(other)
}

fn of_entity<'a>(key: &'a InstanceKey, entity: &Entity, other: Option<&Entity>) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    if entity.batch_ready() && is_built_in(&key.id) {
        let run = alarm(key, AlarmKind::Run, Timestamp::EPOCH, entity.batches);
        entries.push(Entry::Alarm(run));
    } else if entity.batch_ready() {
        let name = key.id.entity_name().unwrap_or_default().into();
        let kind = ClassKind::Work(WorkKind::Entity);
        entries.push(Entry::Class(ClassEntry::new(
            key,
            kind,
            name,
            batch_since(entity),
        )));
    }
    let expiry = entity.expires_at().filter(|_| entity.is_empty());
    entries.extend(expiry.map(|at| Entry::Alarm(alarm(key, AlarmKind::Expire, at, 0))));
    let other = other.map(|it| &it.scheduled.inline);
    entries.extend(
        without(&entity.scheduled.inline, other)
            .map(|(number, it)| Entry::Alarm(alarm(key, AlarmKind::Release, it.due, number))),
    );
    entries
}

/// Returns the values of a map that are not in another one under the same number.
fn without<'m, T: PartialEq>(
    map: &'m BTreeMap<u64, T>,
    other: Option<&'m BTreeMap<u64, T>>,
) -> impl Iterator<Item = (u64, &'m T)> {
    let values = map.iter().map(|(number, value)| (*number, value));
    values.filter(move |(number, value)| other.and_then(|it| it.get(number)) != Some(*value))
}

fn alarm(key: &InstanceKey, kind: AlarmKind, at: Timestamp, number: u64) -> Alarm {
    let key = key.clone();
    Alarm {
        at,
        key,
        kind,
        number,
    }
}

fn queue_tag(tags: &Tags) -> Option<Arc<str>> {
    tags.get(QUEUE_TAG).map(|it| it.as_str().into())
}

/// Returns since when the next turn of an instance has been ready, in real time.
#[must_use]
pub fn turn_since(instance: &Instance) -> Timestamp {
    let arrived = instance.inbox.front().and_then(|it| time_of(&it.event));
    // A rewound instance has work without a message.
    let arrived = arrived.unwrap_or(instance.updated_at);
    arrived.max(instance.scheduled_start.unwrap_or(arrived))
}

/// Returns since when the next batch of an entity has been ready, in real time. That is not before its last batch, so that entities
/// with long queues take turns with the others.
#[must_use]
pub fn batch_since(entity: &Entity) -> Timestamp {
    let first = match entity.lock {
        Some(_) => entity.owner_lane.front(),
        None => entity.queue.front().and_then(|it| it.operation()),
    };
    let arrived = first.and_then(|it| time_of(&it.event));
    arrived.max(entity.modified_at).unwrap_or(entity.created_at)
}

/// Returns whether an instance is suspended. A pending one keeps its status until its first turn.
#[must_use]
pub fn is_suspended(instance: &Instance) -> bool {
    instance
        .queued_suspension()
        .unwrap_or(instance.status == Status::Suspended)
}

/// Returns whether an instance is suspended, or its last turns may show a failure. Reads no sealed history.
#[must_use]
pub fn shows_symptoms(instance: &Instance) -> bool {
    let tail = &instance.history.tail;
    let recent = &tail[tail.len().saturating_sub(RECENT_TURNS)..];
    let is_just_sealed = instance.history.sealed > 0 && recent.len() < RECENT_TURNS;
    is_suspended(instance)
        || instance.cancellation.is_some()
        || is_just_sealed
        || may_need_attention(recent)
}
