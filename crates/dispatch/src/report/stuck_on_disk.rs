//! Finds the instances with items that wait only on disk, and that no worker accepts.

use std::ops::ControlFlow;

use longhaul_engine::attention::{Flag, Reason, Selector};
use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::{HubId, Timestamp, WorkKind};
use longhaul_waiting::{ClassId, Position, Stage, turn_since};

use super::on_disk::unread_work;
use super::stuck::{StuckWork, Unaccepted};
use crate::{Class, Dispatcher, Item};

/// Number of an instance's activities among which one without a worker is looked for.
const ACTIVITIES_MAX: usize = 256;

/// The unread rows of a class that no worker accepts, and how far they have been listed.
#[derive(Clone, Debug)]
pub struct UnreadSource {
    id: ClassId,
    unaccepted: Unaccepted,
    /// `None` at its end.
    from: Option<Position>,
    /// Number of the rows that are left.
    items: u64,
}

impl UnreadSource {
    /// Returns whether all its instances have been listed.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.from.is_none()
    }

    /// Returns how many instances are left, including those that have not waited for long yet; `None` if that is unknown, because
    /// an instance can have many activities.
    #[must_use]
    pub fn instances_left(&self) -> Option<u64> {
        (self.unaccepted.kind == WorkKind::Orchestration).then_some(self.items)
    }
}

impl StuckWork {
    /// Returns the unread rows of all instances that `selector` may select, of one hub or of all.
    #[must_use]
    pub fn unread_sources(&self, hub: Option<HubId>, selector: &Selector) -> Vec<UnreadSource> {
        let wanted = self.unread.iter().filter(|it| {
            hub.is_none_or(|hub| hub == it.id.hub)
                && selector.may_admit(Reason::NoWorker, Some(&it.unaccepted.class.name))
        });
        wanted.cloned().collect()
    }

    /// Returns the flag for an item of a class that has been ready since a real time, if that is long.
    fn flag_since(&self, of: &Unaccepted, since: Timestamp) -> Option<Flag> {
        let since = of.since.max(since + self.now.ahead);
        self.is_long(since)
            .then(|| self.flag(Reason::NoWorker, since, &of.class.name))
    }

    /// Reads up to `limit` further rows of a source. Returns their instances that have waited for long, each with its flag.
    pub fn list_unread(
        &self,
        dispatcher: &Dispatcher,
        source: &mut UnreadSource,
        limit: usize,
    ) -> Result<Vec<(InstanceKey, Flag)>, TableFault> {
        let (Some(index), Some(mut from)) = (dispatcher.paging.index(), source.from.take()) else {
            return Ok(Vec::new());
        };
        let (rows, mut found) = (index.rows(source.id, &from, None, limit)?, Vec::new());
        for row in &rows {
            if *row < from {
                continue;
            }
            from = row.next();
            let flag = self.flag_since(&source.unaccepted, row.since);
            if flag.is_some() && dispatcher.paging.windows().is_known(source.id, row) {
                continue;
            }
            // The later rows of the group are younger, or of the same instance.
            if flag.is_none() || *row.group == *row.id.as_str() {
                from = Position::after(row.group.clone());
            }
            source.items = source.items.saturating_sub(1);
            found.extend(flag.map(|flag| (row.item(source.id.hub).0, flag)));
        }
        source.from = (rows.len() == limit).then_some(from);
        Ok(found)
    }

    /// Returns the flag that the unread items of an instance give. Reads its record only if some class has such items and no worker.
    pub fn flag_of_unread(
        &self,
        dispatcher: &Dispatcher,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<Flag>, TableFault> {
        let sources = || {
            self.unread
                .iter()
                .map(|it| &it.unaccepted)
                .filter(|it| it.hub == key.hub)
        };
        let flag = |item: Item, class: Class, since| {
            let of = sources().find(|it| (it.kind, &it.class) == (item.kind(), &class))?;
            self.flag_since(of, since)
                .filter(|_| dispatcher.tracker.state(&item).is_none())
        };
        if sources().next().is_none() {
            return Ok(None);
        }
        let Some(instance) = tables.instance(key)?.filter(|it| !it.status.is_terminal()) else {
            return Ok(None);
        };
        let class = Class::new(
            instance.name.clone(),
            instance.version.clone(),
            instance.history_dialect(),
        );
        let mut first = flag(Item::Turn(key.clone()), class, turn_since(instance))
            .filter(|_| turn_ready(instance, self.now.real()));
        let mut left = ACTIVITIES_MAX;
        map::visit(tables, key, |seq, activity: &Activity| {
            let class = Class::new(activity.name.clone(), activity.version.clone(), None);
            let found = flag(
                Item::Activity(key.clone(), seq),
                class,
                activity.scheduled_at,
            );
            first = first.take().into_iter().chain(found).min();
            left -= 1;
            if left == 0 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        Ok(first)
    }
}

/// Returns the classes with unread rows that `unaccepted` returns.
pub(super) fn unread_sources(
    dispatcher: &Dispatcher,
    unaccepted: impl Fn((HubId, WorkKind, Class)) -> Option<Unaccepted>,
) -> Vec<UnreadSource> {
    let live = unread_work(dispatcher)
        .filter(|it| it.rows.stage != Stage::Ended && !it.is_in_paused_queue());
    let sources = live.filter_map(|work| {
        Some(UnreadSource {
            id: work.id,
            unaccepted: unaccepted((work.hub(), work.kind, work.class()))?,
            from: Some(Position::first()),
            items: work.items,
        })
    });
    sources.collect()
}
