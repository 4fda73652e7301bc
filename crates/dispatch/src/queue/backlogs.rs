//! Finds backlogs: the first work of many new instances with one name. It gives way to running instances, so that these end.
//!
//! *First work* is the first turn of an instance without a parent, and the activities of any first turn. The partitions that a node
//! leads count it together, and the node scales the threshold by its share of all instances. So a backlog begins at a similar size with
//! any number of partitions and nodes, without a message.
//!
//! A backlog lasts until the node has handed out all of it. Otherwise new instances in a partition with little of it would overtake
//! the older ones in other partitions.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::HashMap;
use longhaul_types::{HashRange, HubId, Timestamp};
use parking_lot::Mutex;

use crate::{Class, ReadyCounts, WorkKind};

/// The first work of up to this many instances of the cluster is no backlog. It waits in order with all other work.
const BACKLOG_MIN: u64 = 64;

/// Instances hash unevenly, so a node's threshold exceeds its expected part of [`BACKLOG_MIN`] by this many standard deviations.
const DEVIATIONS: u64 = 5;

/// The share of a node that leads all partitions.
const WHOLE: u64 = 1 << 32;

/// Number of classes up to which a queue keeps those without items, so that it rarely needs the node's lock.
const CACHED_MAX: usize = 8;

/// The first work that waits in the partitions that this node leads. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Backlogs(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The node's share of all instances.
    share: AtomicU64,
    counts: Mutex<HashMap<(HubId, WorkKind, Class), Weak<Count>>>,
}

/// The first work of one class on this node.
#[derive(Debug, Default)]
struct Count {
    instances: AtomicUsize,
    is_backlog: AtomicBool,
}

/// Counts a partition among those that the node leads, until it is dropped.
#[derive(Debug)]
pub struct LedPartition {
    node: Arc<Shared>,
    share: u64,
}

/// The first work in one queue of a partition.
#[derive(Debug, Default)]
pub(crate) struct FirstWork {
    classes: HashMap<Class, Part>,
    /// When an item of a backlog was last taken.
    served_at: Option<Timestamp>,
}

/// A partition's part of a [`Count`].
#[derive(Debug)]
struct Part {
    count: Arc<Count>,
    instances: usize,
    items: usize,
    /// Number of its items if they are part of a backlog, and otherwise 0.
    backlog: usize,
}

impl Backlogs {
    /// Adds a partition with this range, which the node has begun to lead.
    #[must_use]
    pub fn lead(&self, range: HashRange) -> LedPartition {
        let share = WHOLE.checked_shr(range.bits().into()).unwrap_or(0);
        self.0.share.fetch_add(share, Ordering::Relaxed);
        LedPartition {
            node: self.0.clone(),
            share,
        }
    }
}

impl LedPartition {
    fn count_of(&self, key: (HubId, WorkKind, Class)) -> Arc<Count> {
        let mut counts = self.node.counts.lock();
        if let Some(count) = counts.get(&key).and_then(Weak::upgrade) {
            return count;
        }
        if counts.len().is_power_of_two() {
            counts.retain(|_, it| it.strong_count() > 0);
        }
        let count = Arc::default();
        counts.insert(key, Arc::downgrade(&count));
        count
    }

    /// Returns the number of instances on this node above which their first work is a backlog.
    fn backlog_min(&self) -> usize {
        let share = self.node.share.load(Ordering::Relaxed).min(WHOLE);
        let variance = BACKLOG_MIN * (share * (WHOLE - share) / WHOLE);
        let margin = (DEVIATIONS.pow(2) * variance / WHOLE).isqrt();
        let threshold = (BACKLOG_MIN * share).div_ceil(WHOLE) + margin;
        usize::try_from(threshold.min(BACKLOG_MIN)).unwrap_or(usize::MAX)
    }
}

impl Drop for LedPartition {
    fn drop(&mut self) {
        self.node.share.fetch_sub(self.share, Ordering::Relaxed);
    }
}

impl Part {
    fn set_instances(&mut self, instances: usize, backlog_min: usize) {
        let change = instances.wrapping_sub(std::mem::replace(&mut self.instances, instances));
        let before = self.count.instances.fetch_add(change, Ordering::Relaxed);
        let all = before.wrapping_add(change);
        if all == 0 || all > backlog_min {
            self.count.is_backlog.store(all > 0, Ordering::Relaxed);
        }
    }

    /// Tells streams whether its items are part of a backlog.
    fn publish(&mut self, kind: WorkKind, class: &Class, ready: &ReadyCounts) {
        let is_backlog = self.count.is_backlog.load(Ordering::Relaxed);
        let backlog = if is_backlog { self.items } else { 0 };
        let before = std::mem::replace(&mut self.backlog, backlog);
        ready.replace_backlog(kind, class.priority, before, backlog);
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.set_instances(0, usize::MAX);
    }
}

impl FirstWork {
    /// Returns whether the items of a class are part of a backlog.
    pub(crate) fn is_backlog(&self, class: &Class) -> bool {
        class.is_first() && self.classes.get(class).is_some_and(|it| it.backlog > 0)
    }

    /// Returns the classes that have items.
    pub(crate) fn classes(&self) -> Vec<Class> {
        let classes = self.classes.iter().filter(|(_, it)| it.instances > 0);
        classes.map(|(class, _)| class.clone()).collect()
    }

    /// Follows a change of the numbers of instances and items in a class of first work.
    pub(crate) fn update(
        &mut self,
        (hub, kind, class): (HubId, WorkKind, &Class),
        (instances, items): (usize, usize),
        partition: &LedPartition,
        ready: &ReadyCounts,
    ) {
        let part = match self.classes.get_mut(class) {
            Some(part) => part,
            None => self.classes.entry(class.clone()).or_insert(Part {
                count: partition.count_of((hub, kind, class.clone())),
                instances: 0,
                items: 0,
                backlog: 0,
            }),
        };
        part.items = items;
        part.set_instances(instances, partition.backlog_min());
        part.publish(kind, class, ready);
        if instances == 0 && self.classes.len() > CACHED_MAX {
            self.classes.remove(class);
        }
    }

    /// Joins the backlogs that have begun in other partitions since the last change here.
    pub(crate) fn join_backlogs(&mut self, kind: WorkKind, ready: &ReadyCounts) {
        for (class, part) in &mut self.classes {
            part.publish(kind, class, ready);
        }
    }

    /// Records that an item of a backlog is taken. Returns the time since the last one.
    pub(crate) fn serve_backlog(&mut self, now: Timestamp) -> Duration {
        let last = self.served_at.replace(now);
        last.map_or(Duration::MAX, |it| now.since(it))
    }

    /// Stops counting all items, because their queue is dissolved.
    pub(crate) fn end(self, kind: WorkKind, ready: &ReadyCounts) {
        for (class, part) in &self.classes {
            ready.replace_backlog(kind, class.priority, part.backlog, 0);
        }
    }
}
