//! The task queues of one task hub, and their changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_types::WorkKind;

use crate::definition::{Definition, Invalid, NAME_FIELDS, Pause};
use crate::protocol::Need;
use crate::values::QueueName;

/// Maximum number of task queues in a task hub.
pub const QUEUES_PER_HUB_MAX: usize = 1_000;

/// Maximum number of task queues in a cluster.
pub const QUEUES_MAX: usize = 10_000;

/// A task queue.
#[derive(Debug, PartialEq, Eq)]
pub struct Queue {
    /// Its name.
    pub name: QueueName,
    /// Its settings.
    pub definition: Definition,
    /// Whether it or one of its tenants has a limit for instances.
    pub counts_instances: bool,
}

/// The task queues of a task hub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HubQueues {
    revision: u64,
    sorted_at: u64,
    pause: Option<Pause>,
    by_name: BTreeMap<QueueName, Arc<Queue>>,
    /// The names that task queues list, by kind and in lower case. Prefixes end with `*`.
    listed: [BTreeMap<String, Arc<Queue>>; 3],
    /// The lengths of the prefixes among them, without `*`, by kind and the longest first.
    prefix_lengths: [Vec<usize>; 3],
}

/// A change of the task queues of a task hub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// New settings; `None` deletes a task queue.
    pub queues: BTreeMap<QueueName, Option<Definition>>,
    /// The new pause of the whole task hub, if that changes.
    pub pause: Option<Option<Pause>>,
}

impl Queue {
    fn new(name: QueueName, definition: Definition) -> Arc<Self> {
        Arc::new(Self {
            counts_instances: definition.counts_instances(),
            name,
            definition,
        })
    }

    /// Returns whether both put all work into the same lanes and accounts.
    fn sorts_like(&self, other: &Self) -> bool {
        let (this, that) = (&self.definition, &other.definition);
        (&self.name, self.counts_instances) == (&other.name, other.counts_instances)
            && (&this.names, &this.tenant, this.priority)
                == (&that.names, &that.tenant, that.priority)
            && Need::ALL
                .into_iter()
                .all(|need| this.holds(need) == that.holds(need))
    }
}

impl HubQueues {
    /// Creates the task queues from their stored form.
    #[must_use]
    pub fn stored(revision: u64, sorted_at: u64, content: Change) -> Self {
        Self {
            revision,
            sorted_at,
            ..Self::default().changed(content)
        }
    }

    /// Returns the change that gives these task queues to a task hub without any.
    #[must_use]
    pub fn content(&self) -> Change {
        Change {
            queues: self
                .all()
                .map(|it| (it.name.clone(), Some(it.definition.clone())))
                .collect(),
            pause: self.pause.clone().map(Some),
        }
    }

    /// Returns the number of changes so far.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the last revision after which waiting work had to be sorted again.
    #[must_use]
    pub fn sorted_at(&self) -> u64 {
        self.sorted_at
    }

    /// Returns the pause of the whole task hub.
    #[must_use]
    pub fn pause(&self) -> Option<&Pause> {
        self.pause.as_ref()
    }

    /// Returns the pause of the task hub, if it [is that of a restore](Pause::is_of_restore).
    #[must_use]
    pub fn pause_of_restore(&self) -> Option<&Pause> {
        self.pause().filter(|it| it.is_of_restore())
    }

    /// Returns the task queue with this name, ignoring case.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<Queue>> {
        self.by_name
            .get(name)
            .or_else(|| self.by_name.get(&*name.to_ascii_lowercase()))
    }

    /// Returns all task queues, in order of names.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &Arc<Queue>> {
        self.by_name.values()
    }

    /// Returns whether there is neither a task queue nor a pause.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty() && self.pause.is_none()
    }

    /// Returns whether any work needs permits.
    #[must_use]
    pub fn needs_limiter(&self) -> bool {
        self.all().any(|it| it.definition.needs_limiter())
    }

    /// Returns the task queue that lists a name: exactly, or else with the longest prefix.
    #[must_use]
    pub fn listing(&self, kind: WorkKind, name: &str) -> Option<&Arc<Queue>> {
        let listed = &self.listed[kind as usize];
        if listed.is_empty() {
            return None;
        }
        let name = folded(name);
        let mut prefixes = self.prefix_lengths[kind as usize]
            .iter()
            .filter_map(|length| name.get(..*length));
        listed
            .get(&name)
            .or_else(|| prefixes.find_map(|prefix| listed.get(&format!("{prefix}*"))))
    }

    /// Returns the task queues after a change. If it changes nothing, they keep their revision.
    #[must_use]
    pub fn changed(&self, change: Change) -> Self {
        let mut by_name = self.by_name.clone();
        for (name, definition) in change.queues {
            match definition {
                Some(definition) => by_name.insert(name.clone(), Queue::new(name, definition)),
                None => by_name.remove(&name),
            };
        }
        let pause = change.pause.unwrap_or_else(|| self.pause.clone());
        if (&by_name, &pause) == (&self.by_name, &self.pause) {
            return self.clone();
        }
        let sorts_alike = by_name.len() == self.by_name.len()
            && by_name
                .values()
                .zip(self.all())
                .all(|(new, old)| new.sorts_like(old));
        let listed = WorkKind::ALL.map(|kind| {
            let names = by_name.values().flat_map(|queue| {
                let names = queue.definition.names[kind as usize].iter();
                names.map(|name| (folded(name), queue.clone()))
            });
            names.collect::<BTreeMap<_, _>>()
        });
        let prefix_lengths = listed.each_ref().map(|listed| {
            let mut lengths = Vec::from_iter(
                listed
                    .keys()
                    .filter_map(|it| Some(it.strip_suffix('*')?.len())),
            );
            lengths.sort_unstable_by(|a, b| b.cmp(a));
            lengths.dedup();
            lengths
        });
        let revision = self.revision + 1;
        let sorted_at = if sorts_alike {
            self.sorted_at
        } else {
            revision
        };
        Self {
            revision,
            sorted_at,
            pause,
            by_name,
            listed,
            prefix_lengths,
        }
    }

    /// Checks the task queues that a change would lead to.
    ///
    /// # Errors
    /// A wrong value, too many task queues, or a name that two of them list.
    pub fn check(&self, change: &Change) -> Result<(), Invalid> {
        let kept = self
            .all()
            .filter(|it| !change.queues.contains_key(&it.name));
        let kept = kept.map(|it| (&it.name, &it.definition));
        let new = change
            .queues
            .iter()
            .filter_map(|(name, definition)| Some((name, definition.as_ref()?)));
        for (name, definition) in new.clone() {
            definition
                .check()
                .map_err(|it| Invalid::new(it.field, format!("task queue {name}: {it}")))?;
            if let Some((written, tenant)) = definition.entity_prefixed_tenants(name).next() {
                let reason = format!(
                    "task queue {name}: no work belongs to the tenant {written}, because an entity's tenant is the prefix of \
                     its key; use {tenant} instead"
                );
                return Err(Invalid::new("tenants", reason));
            }
        }
        let all = Vec::from_iter(kept.chain(new));
        if all.len() > QUEUES_PER_HUB_MAX {
            let reason = format!(
                "a task hub has at most {QUEUES_PER_HUB_MAX} task queues; tenants divide the work of one"
            );
            return Err(Invalid::new("name", reason));
        }
        for kind in WorkKind::ALL {
            let mut owners = BTreeMap::new();
            for (queue, definition) in &all {
                for name in &definition.names[kind as usize] {
                    if let Some(owner) =
                        owners.insert(folded(name), queue).filter(|it| *it != queue)
                    {
                        let reason = format!(
                            "task queue {owner} lists the {} {name} already; remove it there first",
                            kind.name()
                        );
                        return Err(Invalid::new(NAME_FIELDS[kind as usize], reason));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns a name in the form in which the filters of workers compare it.
pub(crate) fn folded(name: &str) -> String {
    match name.is_ascii() {
        true => name.to_ascii_lowercase(),
        false => name.chars().flat_map(char::to_lowercase).collect(),
    }
}
