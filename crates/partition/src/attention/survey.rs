//! Visits the instances that need attention, a page at a time.

use std::collections::BTreeSet;

use longhaul_dispatch::{Patience, Source, StuckWork};
use longhaul_engine::attention::{Flag, Reason, Selector};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_types::{HubId, Timestamp};

use super::entity_waits::{EntityName, UnacceptedEntities};
use crate::leader::Leader;

/// Number of instances in a page.
const PAGE: usize = 512;

/// A visit of the instances that a selector selects, each once.
#[derive(Debug)]
pub(super) struct Survey {
    /// The leader's [generation](Leader::generation_of_flags) at the beginning.
    generation: Option<(u64, u64)>,
    elected_at: Timestamp,
    stuck: StuckWork,
    unaccepted: UnacceptedEntities,
    patience: Patience,
    now: Timestamp,
    hub: Option<HubId>,
    selector: Selector,
    /// The signs after this key are left; `None` if none are.
    signs: Option<Option<InstanceKey>>,
    /// The names of entities whose waiting instances are left, each with the last of those that was listed.
    entities: Vec<(EntityName, Option<InstanceKey>)>,
    sources: Vec<Source>,
    /// An instance can be in several sources.
    visited: BTreeSet<InstanceKey>,
}

impl Survey {
    pub(super) fn new(
        leader: &Leader,
        stuck: StuckWork,
        unaccepted: UnacceptedEntities,
        patience: Patience,
        now: Timestamp,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Self {
        let has_signs = [Reason::Suspended, Reason::Retrying, Reason::IgnoredEvent]
            .into_iter()
            .any(|it| selector.may_admit(it, None));
        let entities = unaccepted.names().filter(|(of, name)| {
            hub.is_none_or(|hub| hub == *of) && selector.may_admit(Reason::NoWorker, Some(name))
        });
        Self {
            entities: entities.map(|name| (name.clone(), None)).collect(),
            generation: leader.generation_of_flags(hub),
            elected_at: leader.surveys.elected_at(now),
            sources: stuck.sources(hub, selector),
            signs: has_signs.then_some(None),
            stuck,
            unaccepted,
            patience,
            now,
            hub,
            selector: selector.clone(),
            visited: BTreeSet::new(),
        }
    }

    /// Returns whether the leader has known all flags from the beginning of the survey until now.
    pub(super) fn is_complete(&self, leader: &Leader) -> bool {
        self.generation.is_some() && self.generation == leader.generation_of_flags(self.hub)
    }

    /// Returns [`Selector::is_outdated`] for this leader.
    pub(super) fn is_outdated(&self, leader: &Leader) -> bool {
        let changed = self
            .hub
            .and_then(|hub| leader.surveys.pauses_changed.get(&hub));
        self.selector
            .is_outdated(self.elected_at, changed.map(|it| self.now - it.elapsed()))
    }

    /// Returns whether the pages have all instances that it [selects](Self::selects).
    pub(super) fn selects_only_flagged(&self) -> bool {
        self.selector.needs_flag() && self.selector.unknown_since(self.elected_at).is_none()
    }

    /// Returns whether the selector selects an instance.
    pub(super) fn selects(&self, leader: &Leader, view: &InstanceView) -> bool {
        let unknown_since = self.selector.unknown_since(self.elected_at);
        let may_still_match = || {
            let early = self.flag_of_work(leader, &view.key);
            self.selector.may_admit_forgotten() || self.selector.admits(early.as_ref())
        };
        self.selector
            .admits(self.flag_of(leader, &view.key).as_ref())
            || unknown_since.is_some_and(|it| view.updated_at <= it && may_still_match())
    }

    /// Returns why an instance needs attention. Reads no records.
    pub(super) fn flag_of(&self, leader: &Leader, key: &InstanceKey) -> Option<Flag> {
        let flags = leader
            .signs
            .get(key)
            .cloned()
            .into_iter()
            .chain(self.flag_of_work(leader, key));
        let is_raised = |flag: &Flag| match self.selector.as_of {
            Some(as_of) => self.patience.ends(flag) <= as_of,
            // The leader keeps an ignored event before it counts.
            None => flag.reason != Reason::IgnoredEvent || self.patience.ends(flag) <= self.now,
        };
        flags.filter(is_raised).min()
    }

    /// Returns the flag that the instance's own work items give, or else the entities that it waits for. An entity may have
    /// answered already if the instance's turn is stuck.
    fn flag_of_work(&self, leader: &Leader, key: &InstanceKey) -> Option<Flag> {
        let own = leader.dispatcher.flag_of(&self.stuck, key);
        own.or_else(|| leader.signs.entity_waits.flag_of(&self.unaccepted, key))
    }

    /// Calls `visit` for the selected instances of the next page. Returns whether there are more pages.
    pub(super) fn read_page(
        &mut self,
        leader: &Leader,
        mut visit: impl FnMut(InstanceKey, Flag),
    ) -> bool {
        let mut room = PAGE;
        while room > 0 {
            let Some(keys) = self.next_keys(leader, room) else {
                return false;
            };
            room -= keys.len();
            for key in keys {
                if self.hub.is_none_or(|hub| hub == key.hub)
                    && let Some(flag) = self.flag_of(leader, &key)
                    && self.selector.admits(Some(&flag))
                    && self.visited.insert(key.clone())
                {
                    visit(key, flag);
                }
            }
        }
        true
    }

    /// Returns up to `limit` instances of the current source, and moves to the next one if there are none. Returns `None` after
    /// the last one.
    fn next_keys(&mut self, leader: &Leader, limit: usize) -> Option<Vec<InstanceKey>> {
        if let Some(after) = self.signs.take() {
            let keys = Vec::from_iter(leader.signs.after(after.as_ref()).take(limit).cloned());
            self.signs = keys.last().cloned().map(Some);
            return Some(keys);
        }
        if let Some((name, after)) = self.entities.pop() {
            let waiting = leader.signs.entity_waits.after(&name, after.as_ref());
            let keys = Vec::from_iter(waiting.take(limit).cloned());
            self.entities
                .extend(keys.last().map(|last| (name, Some(last.clone()))));
            return Some(keys);
        }
        let keys = leader
            .dispatcher
            .list_stuck(&self.stuck, self.sources.last_mut()?, limit);
        if keys.is_empty() {
            self.sources.pop();
        }
        Some(keys)
    }
}
