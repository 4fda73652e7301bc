//! Classes of rows. All items of a class wait for the same workers, in the same task queue and with the same priority, under any
//! definitions of task queues. So limits, priorities and pauses change no row, and work that is held back hides no other work.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::{Dialect, Instance, InstanceKey, Status};
use longhaul_limiter::{HubQueues, Need, Priority, QUEUE_TAG, Queue, Tags, TenantKey, Work};
use longhaul_types::{HubId, WorkKind};
use xxhash_rust::xxh3::xxh3_64;

/// The task queues of the hubs that have ever had any, or a pause.
pub type Definitions = BTreeMap<HubId, Arc<HubQueues>>;

/// The kind of thing that each row of a class stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClassKind {
    /// A work item that is ready. It may be leased.
    Work(WorkKind),
    /// An instance that has not ended.
    Open,
    /// An instance whose record [may show](crate::shows_symptoms) that it needs attention.
    Marked,
}

/// How far an instance has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// It has had a turn. Entities are always in this stage.
    #[default]
    Begun = 0,
    /// It has had none.
    Pending = 1,
    /// It has ended, but its activities still run.
    Ended = 2,
}

/// The properties that the rows of a class share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowClass {
    /// The task hub.
    pub hub: HubId,
    /// The kind of its rows.
    pub kind: ClassKind,
    /// Name of the orchestration, activity or entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Dialect of the history, for a turn that has one.
    pub dialect: Option<Dialect>,
    /// How far the instances have got.
    pub stage: Stage,
    /// Whether it is the first work of its instances, which may be a backlog.
    pub is_first: bool,
    /// The orchestration that has scheduled the activities, or started the instances.
    pub caller: Option<Arc<str>>,
    /// The activities' own tag for the task queue.
    pub own_queue: Option<Arc<str>>,
    /// The same tag of the instances.
    pub instance_queue: Option<Arc<str>>,
    /// The priority that a tag gives.
    pub priority: Option<Priority>,
    /// Divides its rows into groups. Without a key, only fan-outs have groups of their own.
    pub tenant_key: Option<TenantKey>,
}

/// Identifies a class in the keys of rows. If the hashes of two classes collide, these share their rows, and still get all their work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClassId {
    /// The task hub.
    pub hub: HubId,
    /// Hash of all properties but the hub and the tenant key.
    pub hash: u64,
    /// Hash of the tenant key; 0 without one. Classes that differ only in this exist together while their rows are regrouped.
    pub grouping: u64,
}

impl ClassId {
    /// A bound before all classes.
    pub const FIRST: Self = Self {
        hub: HubId(0),
        hash: 0,
        grouping: 0,
    };
}

impl Stage {
    pub(crate) fn of(instance: &Instance) -> Self {
        match instance.status {
            Status::Pending => Self::Pending,
            status if status.is_terminal() => Self::Ended,
            _ => Self::Begun,
        }
    }
}

impl RowClass {
    /// Creates a class with no properties but these.
    #[must_use]
    pub fn new(hub: HubId, kind: ClassKind, name: Arc<str>) -> Self {
        Self {
            hub,
            kind,
            name,
            version: None,
            dialect: None,
            stage: Stage::default(),
            is_first: false,
            caller: None,
            own_queue: None,
            instance_queue: None,
            priority: None,
            tenant_key: None,
        }
    }

    /// Returns its id. Ids are stored, so they never change within a [`VERSION`](crate::VERSION).
    #[must_use]
    pub fn id(&self) -> ClassId {
        let kind = match self.kind {
            ClassKind::Work(kind) => kind as u8,
            ClassKind::Open => 3,
            ClassKind::Marked => 4,
        };
        let mut bytes = Vec::with_capacity(128);
        bytes.extend([
            kind,
            self.dialect.map_or(0, |it| it as u8 + 1),
            self.stage as u8,
            self.is_first.into(),
            self.priority.map_or(0, |it| it.number() as u8),
        ]);
        let texts = [
            Some(&*self.name),
            self.version.as_deref(),
            self.caller.as_deref(),
            self.own_queue.as_deref(),
            self.instance_queue.as_deref(),
        ];
        for text in texts {
            bytes.extend(text.map_or(0, |it| it.len() as u64 + 1).to_le_bytes());
            bytes.extend(text.unwrap_or_default().bytes());
        }
        let key = self.tenant_key.as_ref();
        ClassId {
            hub: self.hub,
            hash: xxh3_64(&bytes),
            grouping: key.map_or(0, |it| xxh3_64(it.to_string().as_bytes()).max(1)),
        }
    }

    /// Returns the kind of its work items; `None` if its rows are instances.
    #[must_use]
    pub fn work_kind(&self) -> Option<WorkKind> {
        match self.kind {
            ClassKind::Work(kind) => Some(kind),
            ClassKind::Open | ClassKind::Marked => None,
        }
    }

    /// Returns the task queue of its items or instances, and their need. That is [`Need::Start`] for first turns and for instances
    /// that count against a limit for instances.
    #[must_use]
    pub fn select(&self, queues: &HubQueues) -> Option<(Arc<Queue>, Need)> {
        let kind = self.work_kind().unwrap_or(WorkKind::Orchestration);
        let tags = |queue: &Option<Arc<str>>| {
            let tag = queue.iter().map(|it| (QUEUE_TAG.into(), it.to_string()));
            Tags::from_iter(tag)
        };
        let (own_tags, instance_tags) = (tags(&self.own_queue), tags(&self.instance_queue));
        let caller = self.caller.as_deref();
        let work = Work {
            kind,
            name: &self.name,
            id: "",
            parent: None,
            orchestration: caller.filter(|_| kind == WorkKind::Activity),
            own_tags: Some(&own_tags),
            instance_tags: Some(&instance_tags),
        };
        let queue = queues.select(&work)?.queue;
        let may_count = self.stage == Stage::Pending || self.kind == ClassKind::Open;
        let need = match kind {
            WorkKind::Activity | WorkKind::Entity => Need::Run,
            WorkKind::Orchestration if may_count && queues.counts(&queue, &work, caller) => {
                Need::Start
            }
            WorkKind::Orchestration => Need::Turn,
        };
        Some((queue, need))
    }

    /// Returns the key by which its rows have to be grouped under these definitions.
    #[must_use]
    pub fn wanted_tenant_key(&self, definitions: &Definitions) -> Option<TenantKey> {
        self.work_kind()?;
        let (queue, _) = self.select(definitions.get(&self.hub)?)?;
        queue.definition.tenant.clone()
    }
}

/// Returns the properties of an item that select its task queue. `instance` is `None` for an entity.
#[must_use]
pub fn work<'a>(
    (kind, key): (WorkKind, &'a InstanceKey),
    name: &'a str,
    instance: Option<&'a Instance>,
    own_tags: Option<&'a Tags>,
) -> Work<'a> {
    Work {
        kind,
        name,
        id: key.id.as_str(),
        parent: instance
            .and_then(|it| it.parent.as_deref())
            .map(|it| (it.instance.as_str(), it.execution.as_str())),
        orchestration: instance
            .filter(|_| kind == WorkKind::Activity)
            .map(|it| &*it.name),
        own_tags,
        instance_tags: instance.and_then(|it| it.tags.as_deref()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use longhaul_limiter::{Change, Definition, Limits};

    use super::*;

    fn class(kind: WorkKind, name: &str) -> RowClass {
        RowClass::new(HubId(1), ClassKind::Work(kind), name.into())
    }

    #[test]
    fn every_property_changes_the_id_and_the_tenant_key_only_its_grouping() {
        let changes: [fn(&mut RowClass); 12] = [
            |_| {},
            |it| it.kind = ClassKind::Open,
            |it| it.name = "b".into(),
            |it| it.version = Some("".into()),
            |it| it.dialect = Some(Dialect::Portable),
            |it| it.stage = Stage::Pending,
            |it| it.is_first = true,
            |it| it.caller = Some("".into()),
            |it| it.own_queue = Some("".into()),
            |it| it.instance_queue = Some("".into()),
            |it| it.priority = Some(Priority::DEFAULT),
            |it| it.tenant_key = Some(TenantKey::Instance),
        ];
        let ids = changes.map(|change| {
            let mut class = class(WorkKind::Activity, "a");
            change(&mut class);
            class.id()
        });
        assert_eq!(BTreeSet::from(ids).len(), 12);
        assert_eq!(BTreeSet::from(ids.map(|it| it.hash)).len(), 11);
        let stored = 16_863_855_692_576_060_102;
        assert_eq!(ids[0].hash, stored, "ids are stored, so they never change");
    }

    #[test]
    fn a_class_selects_the_task_queue_and_the_need_of_its_items() {
        let mut imports = Definition {
            limits: Limits {
                instances: Some(1),
                ..Limits::default()
            },
            ..Definition::default()
        };
        imports.names[WorkKind::Orchestration as usize] = vec!["Import".into()];
        let queues = HubQueues::default().changed(Change {
            queues: [("imports", imports), ("tagged", Definition::default())]
                .map(|(name, it)| (name.into(), Some(it)))
                .into(),
            pause: None,
        });
        let pending = |caller: Option<&str>| RowClass {
            stage: Stage::Pending,
            caller: caller.map(Arc::from),
            ..class(WorkKind::Orchestration, "Import")
        };
        let activity = |own_queue: Option<&str>| RowClass {
            caller: Some("Import".into()),
            own_queue: own_queue.map(Arc::from),
            ..class(WorkKind::Activity, "Read")
        };
        let open = RowClass::new(HubId(1), ClassKind::Open, "Import".into());
        let begun = class(WorkKind::Orchestration, "Import");
        for (class, expected) in [
            (pending(None), Some(("imports", Need::Start))),
            (pending(Some("Order")), Some(("imports", Need::Start))),
            (pending(Some("Import")), Some(("imports", Need::Turn))),
            (begun, Some(("imports", Need::Turn))),
            (open, Some(("imports", Need::Start))),
            (activity(None), Some(("imports", Need::Run))),
            (activity(Some("tagged")), Some(("tagged", Need::Run))),
            (class(WorkKind::Entity, "Import"), None),
        ] {
            let selected = class.select(&queues);
            let selected = selected.as_ref().map(|(it, need)| (&*it.name, *need));
            assert_eq!(selected, expected, "{class:?}");
        }
    }
}
