//! A queue for work of one kind in one hub. Items that no stream accepts do not block others, and an instance with much
//! work does not delay others.
//!
//! ```text
//!   class ─► flows by rank:   a ─► a1 a2 a3 …      take the first item of the first flow;
//!                             b ─► b1              the rest of this flow moves to the end
//!                             c ─► c1 c2
//! ```
//!
//! A flow contains the items of one instance. Items are taken from one flow after the other, in the order in which the
//! flows became ready. So a new flow waits for one item of each existing flow, however many items these have, and later
//! flows cannot overtake it again and again. A flow without items is removed. Adding or taking an item costs the
//! logarithm of the number of flows.
//!
//! Classes with an earlier priority go before all of this.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use longhaul_engine::{Dialect, InstanceKey};
use longhaul_limiter::{Priority, QueueName};
use longhaul_types::Timestamp;

use crate::Capabilities;
use crate::lease::suspicion::Suspicion;

/// The properties of an item that decide which streams may take it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Class {
    pub(crate) name: Arc<str>,
    pub(crate) version: Option<Arc<str>>,
    /// The dialect of its history; `None` if it has no history.
    pub(crate) dialect: Option<Dialect>,
    /// Streams that have abandoned it and do not get it again for a while, in ascending order; `None` for most items.
    rejected_by: Option<Arc<[u64]>>,
    /// Whether it is [held](crate::holds), so that streams take it only at the pace of their trials.
    is_held: bool,
    /// How strongly it is suspected of ending its workers.
    pub(crate) suspicion: Suspicion,
    /// Whether it is known to refer to payloads in an external store. Items are examined only when a worker without one claims them.
    pub(crate) has_references: bool,
    /// Whether it is the first turn of an instance, or an activity of that turn.
    is_first: bool,
    /// Whether its permit passes those of larger tenants. Only set in the classes with which streams are woken.
    pub(crate) passes: bool,
    pub(crate) priority: Priority,
    /// Its task queue.
    pub(crate) queue: Option<QueueName>,
}

/// Leaves out the fields that have few values, because each work item is looked up several times.
impl Hash for Class {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.name.as_bytes());
        self.version.iter().for_each(|it| it.hash(state));
        self.rejected_by.iter().for_each(|it| it.hash(state));
        self.queue.iter().for_each(|it| it.hash(state));
    }
}

impl Class {
    /// Creates a class with the default priority, which no stream has abandoned.
    pub fn new(name: Arc<str>, version: Option<Arc<str>>, dialect: Option<Dialect>) -> Self {
        Self {
            name,
            version,
            dialect,
            rejected_by: None,
            is_held: false,
            suspicion: Suspicion::default(),
            has_references: false,
            is_first: false,
            passes: false,
            priority: Priority::DEFAULT,
            queue: None,
        }
    }

    /// Returns the class with the mark of an instance's first work, or without it.
    pub fn first(self, is_first: bool) -> Self {
        Self { is_first, ..self }
    }

    pub(crate) fn is_first(&self) -> bool {
        self.is_first
    }

    pub(crate) fn with_references(self) -> Self {
        Self {
            has_references: true,
            ..self
        }
    }

    /// Creates the class of an entity's batches.
    pub fn of_entity(key: &InstanceKey) -> Self {
        Self::new(key.id.entity_name().unwrap_or_default().into(), None, None)
    }

    /// Returns the class that the items have after this stream has abandoned them, too.
    pub(crate) fn also_rejected_by(self, stream: u64) -> Self {
        let mut streams = self.rejected_by.as_deref().unwrap_or_default().to_vec();
        if let Err(index) = streams.binary_search(&stream) {
            streams.insert(index, stream);
        }
        Self {
            rejected_by: Some(streams.into()),
            ..self
        }
    }

    /// Returns the class that the items have when they are offered to every stream again.
    pub(crate) fn for_all_streams(self) -> Self {
        Self {
            rejected_by: None,
            is_held: false,
            ..self
        }
    }

    /// Returns the class that the items have while they are held. It keeps its rejections.
    pub(crate) fn held(self) -> Self {
        Self {
            rejected_by: Some(self.rejected_by.unwrap_or_default()),
            is_held: true,
            is_first: false,
            suspicion: Suspicion::default(),
            ..self
        }
    }

    /// Returns the class of held items that any stream may take at full speed.
    pub(crate) fn released(self) -> Self {
        Self {
            rejected_by: Some(Arc::default()),
            is_held: false,
            ..self
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.is_held
    }

    /// Returns whether streams have abandoned the items of this class, while others may still take them.
    pub(crate) fn is_given_back(&self) -> bool {
        self.rejected_by.is_some()
    }

    pub(crate) fn is_rejected_by(&self, stream: u64) -> bool {
        let streams = self.rejected_by.as_deref();
        streams.is_some_and(|streams| streams.binary_search(&stream).is_ok())
    }

    /// Returns whether workers with these capabilities can replay the histories of this class.
    pub(crate) fn is_spoken_by(&self, worker: Capabilities) -> bool {
        self.dialect
            .is_none_or(|it| it.is_written_by_clients() == worker.computes_turns)
    }
}

/// Items of type `T` in flows `F`. They are added at either end, and taken fairly from all classes that a stream
/// accepts.
#[derive(Debug)]
pub(crate) struct FairQueue<F, T> {
    classes: HashMap<Class, ClassQueue<F, T>>,
    /// Each class by its priority and the rank of its first flow.
    heads: BTreeMap<(Priority, Rank), Class>,
    /// The number in the last rank that was given.
    last_number: u64,
    len: usize,
}

/// The position of a flow among those of its priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// It was added at the front: the last one first.
    Front(Reverse<u64>),
    /// By the time since which it has waited. A new leader adds flows by their keys, not by their age.
    Since(Timestamp, u64),
}

/// An item that was taken from the queue.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Taken<T> {
    pub(crate) class: Class,
    pub(crate) item: T,
    /// For how long its flow had waited for this turn.
    pub(crate) waited: Duration,
}

/// The flows of one class, at least one.
#[derive(Debug)]
struct ClassQueue<F, T> {
    flows: BTreeMap<Rank, Flow<F, T>>,
    ranks: HashMap<F, Rank>,
    /// Number of items in all flows.
    len: usize,
}

#[derive(Debug)]
struct Flow<F, T> {
    of: F,
    /// At least one.
    items: VecDeque<T>,
    /// Number of items that were added at the front. They are taken before the flow moves to the end.
    urgent: usize,
    /// When it was added, or had its last turn.
    since: Timestamp,
}

impl<F, T> Default for FairQueue<F, T> {
    fn default() -> Self {
        Self {
            classes: HashMap::default(),
            heads: BTreeMap::new(),
            last_number: 0,
            len: 0,
        }
    }
}

impl<F, T> Default for ClassQueue<F, T> {
    fn default() -> Self {
        Self {
            flows: BTreeMap::new(),
            ranks: HashMap::default(),
            len: 0,
        }
    }
}

impl<F: Clone + Eq + Hash, T> FairQueue<F, T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn class_count(&self) -> usize {
        self.classes.len()
    }

    /// Returns the numbers of the flows and of the items in a class.
    pub(crate) fn size(&self, class: &Class) -> (usize, usize) {
        self.classes
            .get(class)
            .map_or((0, 0), |it| (it.flows.len(), it.len))
    }

    /// Adds an item that has been ready since this time.
    pub(crate) fn push_back(&mut self, class: &Class, of: &F, item: T, since: Timestamp) {
        self.len += 1;
        if let Some(queue) = self.classes.get_mut(class)
            && let Some(rank) = queue.ranks.get(of)
        {
            let flow = queue.flows.get_mut(rank).expect("a ranked flow is there");
            queue.len += 1;
            return flow.items.push_back(item);
        }
        let rank = Rank::Since(since, self.next_number());
        let flow = Flow {
            of: of.clone(),
            items: VecDeque::from([item]),
            urgent: 0,
            since,
        };
        self.insert(class, rank, flow);
    }

    /// Adds an item in front of all others.
    pub(crate) fn push_front(&mut self, class: &Class, of: &F, item: T, since: Timestamp) {
        self.len += 1;
        let rank = self
            .classes
            .get(class)
            .and_then(|it| it.ranks.get(of))
            .copied();
        let mut flow = rank
            .and_then(|rank| self.remove(class, rank))
            .unwrap_or_else(|| Flow {
                of: of.clone(),
                items: VecDeque::new(),
                urgent: 0,
                since,
            });
        flow.items.push_front(item);
        flow.urgent += 1;
        let rank = Rank::Front(Reverse(self.next_number()));
        self.insert(class, rank, flow);
    }

    /// Takes the next item of the classes that `admit` accepts.
    pub(crate) fn pop(
        &mut self,
        now: Timestamp,
        mut admit: impl FnMut(&Class) -> bool,
    ) -> Option<Taken<T>> {
        let ((_, rank), class) = self.heads.iter().find(|(_, class)| admit(class))?;
        let (rank, class) = (*rank, class.clone());
        let mut flow = self.remove(&class, rank).expect("a head is in its class");
        let since = std::mem::replace(&mut flow.since, now);
        let item = flow.items.pop_front().expect("a flow has items");
        flow.urgent = flow.urgent.saturating_sub(1);
        if !flow.items.is_empty() {
            let rank = if flow.urgent > 0 {
                rank
            } else {
                Rank::Since(now.max(since), self.next_number())
            };
            self.insert(&class, rank, flow);
        }
        self.len -= 1;
        Some(Taken {
            class,
            item,
            waited: now.since(since),
        })
    }

    /// Removes the items of a flow for which `matches` returns true, in all classes. Returns how many there were.
    pub(crate) fn purge(&mut self, of: &F, mut matches: impl FnMut(&T) -> bool) -> usize {
        let ranks = |(class, queue): (&Class, &ClassQueue<F, T>)| {
            let rank = queue.ranks.get(of)?;
            Some((class.clone(), *rank))
        };
        let found: Vec<(Class, Rank)> = self.classes.iter().filter_map(ranks).collect();
        let before = self.len;
        for (class, rank) in found {
            let mut flow = self.remove(&class, rank).expect("a ranked flow is there");
            let mut kept = VecDeque::with_capacity(flow.items.len());
            let mut urgent = 0;
            for (index, item) in flow.items.into_iter().enumerate() {
                if matches(&item) {
                    self.len -= 1;
                } else {
                    urgent += usize::from(index < flow.urgent);
                    kept.push_back(item);
                }
            }
            flow.items = kept;
            flow.urgent = urgent;
            if !flow.items.is_empty() {
                self.insert(&class, rank, flow);
            }
        }
        before - self.len
    }

    /// Returns each class, the number of its items, and its next item, in the order of these items.
    pub(crate) fn classes(&self) -> impl Iterator<Item = (&Class, usize, &T)> {
        self.heads.values().filter_map(|class| {
            let queue = self.classes.get(class)?;
            let (_, flow) = queue.flows.first_key_value()?;
            Some((class, queue.len, flow.items.front()?))
        })
    }

    /// Returns the classes in which a flow has items.
    pub(crate) fn classes_of(&self, of: &F) -> impl Iterator<Item = &Class> {
        let has_flow = move |it: &&Class| self.classes[*it].ranks.contains_key(of);
        self.heads.values().filter(has_flow)
    }

    /// Returns the flows of a class after a rank, in order.
    pub(crate) fn flows(
        &self,
        class: &Class,
        after: Option<Rank>,
    ) -> impl Iterator<Item = (Rank, &F)> {
        let range = (
            after.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        );
        let flows = self
            .classes
            .get(class)
            .into_iter()
            .flat_map(move |queue| queue.flows.range(range));
        flows.map(|(rank, flow)| (*rank, &flow.of))
    }

    /// Returns since when a flow has waited in a class; `None` if it has no items there.
    pub(crate) fn waits_since(&self, class: &Class, of: &F) -> Option<Timestamp> {
        let queue = self.classes.get(class)?;
        Some(queue.flows.get(queue.ranks.get(of)?)?.since)
    }

    /// Returns all items, in no particular order.
    #[cfg(test)]
    pub(crate) fn items(&self) -> impl Iterator<Item = &T> {
        let flows = self.classes.values().flat_map(|queue| queue.flows.values());
        flows.flat_map(|flow| &flow.items)
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn insert(&mut self, class: &Class, rank: Rank, flow: Flow<F, T>) {
        let queue = match self.classes.get_mut(class) {
            Some(queue) => queue,
            None => self.classes.entry(class.clone()).or_default(),
        };
        let head = queue.flows.keys().next().copied();
        queue.len += flow.items.len();
        queue.ranks.insert(flow.of.clone(), rank);
        queue.flows.insert(rank, flow);
        if head.is_none_or(|head| rank < head) {
            if let Some(head) = head {
                self.heads.remove(&(class.priority, head));
            }
            self.heads.insert((class.priority, rank), class.clone());
        }
    }

    fn remove(&mut self, class: &Class, rank: Rank) -> Option<Flow<F, T>> {
        let queue = self.classes.get_mut(class)?;
        let flow = queue.flows.remove(&rank)?;
        queue.len -= flow.items.len();
        queue.ranks.remove(&flow.of);
        let next = queue.flows.keys().next().copied();
        if let Some(head) = self.heads.remove(&(class.priority, rank))
            && let Some(next) = next
        {
            self.heads.insert((class.priority, next), head);
        }
        if next.is_none() {
            self.classes.remove(class);
        }
        Some(flow)
    }
}

#[cfg(test)]
mod tests;
