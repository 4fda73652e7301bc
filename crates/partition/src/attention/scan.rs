//! Visits the instances that need attention, a page at a time.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_dispatch::{Dispatcher, Source, StuckWork, Thresholds, UnreadSource};
use longhaul_engine::attention::{Flag, Reason, Selector, Summary};
use longhaul_engine::{InstanceKey, InstanceView, TableFault, Tables};
use longhaul_types::{HubId, Timestamp};
use tokio::time::Instant;

use super::entity_waits::{EntityName, UnacceptedEntities};
use super::symptoms::Symptoms;

/// Number of instances in a page.
const PAGE: usize = 512;

/// Number of the instances with unread items after which a scan lists only the first ones of each further class.
const UNREAD_MAX: usize = 4_096;

/// Number of unread rows in one read. Most of them are passed over if they belong to a fan-out.
const UNREAD_PAGE: usize = 64;

/// The parts of a leader's state from which flags follow.
#[derive(Clone, Copy)]
pub(crate) struct FlagInputs<'a> {
    pub(super) symptoms: &'a Symptoms,
    pub(super) dispatcher: &'a Dispatcher,
}

/// The leader's knowledge when a scan begins.
#[derive(Clone, Copy)]
pub(super) struct Beginning {
    pub(super) generation: Option<(u64, u64)>,
    pub(super) elected_at: Timestamp,
    pub(super) lacks_symptoms: bool,
}

/// A visit of the instances that a selector selects, each once.
#[derive(Debug)]
pub(crate) struct AttentionScan {
    /// The leader's [generation](super::LeaderView::generation_of_flags) at the beginning.
    generation: Option<(u64, u64)>,
    elected_at: Timestamp,
    stuck: StuckWork,
    unaccepted: UnacceptedEntities,
    thresholds: Thresholds,
    now: Timestamp,
    hub: Option<HubId>,
    selector: Selector,
    /// The symptoms after this key are left; `None` if none are.
    symptoms: Option<Option<InstanceKey>>,
    /// The names of entities whose waiting instances are left, each with the last of those that was listed.
    entities: Vec<(EntityName, Option<InstanceKey>)>,
    sources: Vec<Source>,
    unread: Vec<UnreadSource>,
    /// The flags that unread items give the instances which are being looked at.
    unread_flags: BTreeMap<InstanceKey, Flag>,
    unread_listed: usize,
    /// For each class that was not listed to its end: the last instance, and the number of further ones if that is known.
    unlisted: Vec<(InstanceKey, Flag, Option<u64>)>,
    lacks_symptoms: bool,
    /// An instance can be in several sources.
    visited: BTreeSet<InstanceKey>,
}

impl AttentionScan {
    pub(super) fn new(
        beginning: Beginning,
        stuck: StuckWork,
        unaccepted: UnacceptedEntities,
        thresholds: Thresholds,
        now: Timestamp,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Self {
        let has_symptoms = [
            Reason::Suspended,
            Reason::Retrying,
            Reason::IgnoredEvent,
            Reason::CancelIgnored,
            Reason::CancelDeferred,
            Reason::CancelOverdue,
        ]
        .into_iter()
        .any(|it| selector.may_admit(it, None));
        let entities = unaccepted.names().filter(|((of, name), reason)| {
            hub.is_none_or(|hub| hub == *of) && selector.may_admit(*reason, Some(name))
        });
        Self {
            entities: entities.map(|(name, _)| (name.clone(), None)).collect(),
            generation: beginning.generation,
            elected_at: beginning.elected_at,
            sources: stuck.sources(hub, selector),
            unread: stuck.unread_sources(hub, selector),
            unread_flags: BTreeMap::new(),
            unread_listed: 0,
            unlisted: Vec::new(),
            lacks_symptoms: beginning.lacks_symptoms,
            symptoms: has_symptoms.then_some(None),
            stuck,
            unaccepted,
            thresholds,
            now,
            hub,
            selector: selector.clone(),
            visited: BTreeSet::new(),
        }
    }

    /// Returns the task hub that is scanned; `None` for all.
    pub(super) fn hub(&self) -> Option<HubId> {
        self.hub
    }

    /// Returns whether the leader's flags were complete at the beginning, and still have this generation.
    pub(super) fn is_of(&self, generation: Option<(u64, u64)>) -> bool {
        self.generation.is_some() && self.generation == generation
    }

    /// Returns [`Selector::is_outdated`] for a leader that has last learned of a changed pause at this time.
    pub(super) fn is_outdated(&self, pauses_changed: Option<Instant>) -> bool {
        let changed = pauses_changed.map(|it| self.now - it.elapsed());
        self.selector.is_outdated(self.elected_at, changed)
    }

    /// Returns whether the pages have all instances that it [selects](Self::selects).
    pub(crate) fn selects_only_flagged(&self) -> bool {
        self.selector.needs_flag()
            && self.selector.unknown_since(self.elected_at).is_none()
            && !self.lacks_symptoms
            && self.unlisted.is_empty()
    }

    /// Adds the instances to a summary that the pages have left out, or marks it as partial.
    pub(super) fn count_unlisted(self, summary: &mut Summary) {
        summary.is_partial |= self.lacks_symptoms;
        for (key, flag, count) in self.unlisted {
            summary.is_partial |= count.is_none();
            summary.count_like(&key, flag, count.unwrap_or(0));
        }
    }

    /// Reads the records of instances that may have unread items, so that their flags are known.
    pub(super) fn read_records(
        &mut self,
        leader: FlagInputs<'_>,
        tables: &mut dyn Tables,
        keys: &[InstanceKey],
    ) -> Result<(), TableFault> {
        for key in keys {
            let flag = self.stuck.flag_of_unread(leader.dispatcher, tables, key)?;
            self.unread_flags
                .extend(flag.map(|flag| (key.clone(), flag)));
        }
        Ok(())
    }

    /// Returns whether the selector selects an instance.
    pub(crate) fn selects(&self, leader: FlagInputs<'_>, view: &InstanceView) -> bool {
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
    pub(crate) fn flag_of(&self, leader: FlagInputs<'_>, key: &InstanceKey) -> Option<Flag> {
        let flags = leader
            .symptoms
            .get(key)
            .cloned()
            .into_iter()
            .chain(self.flag_of_work(leader, key));
        let is_raised = |flag: &Flag| match self.selector.as_of {
            Some(as_of) => self.thresholds.ends(flag) <= as_of,
            // The leader keeps these before they count.
            None => {
                !matches!(flag.reason, Reason::IgnoredEvent | Reason::CancelOverdue)
                    || self.thresholds.ends(flag) <= self.now
            }
        };
        flags.filter(is_raised).min()
    }

    /// Returns the flag that the instance's own work items give, or else the entities that it waits for. An entity may have
    /// responded already if the instance's turn is stuck.
    fn flag_of_work(&self, leader: FlagInputs<'_>, key: &InstanceKey) -> Option<Flag> {
        let own = self.stuck.flag_of(leader.dispatcher, key);
        let own = own
            .into_iter()
            .chain(self.unread_flags.get(key).cloned())
            .min();
        own.or_else(|| leader.symptoms.entity_waits.flag_of(&self.unaccepted, key))
    }

    /// Calls `visit` for the selected instances of the next page. Returns whether there are more pages.
    pub(crate) fn read_page(
        &mut self,
        leader: FlagInputs<'_>,
        mut visit: impl FnMut(InstanceKey, Flag),
    ) -> Result<bool, TableFault> {
        let mut room = PAGE;
        while room > 0 {
            let (keys, cost) = match self.next_keys(leader, room) {
                Some(keys) => (keys, 0),
                None if self.unread.is_empty() => return Ok(false),
                None => (self.next_unread(leader)?, UNREAD_PAGE),
            };
            room = room.saturating_sub(keys.len().max(cost));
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
        Ok(true)
    }

    /// Returns the next instances with unread items, and notes their flags.
    fn next_unread(&mut self, leader: FlagInputs<'_>) -> Result<Vec<InstanceKey>, TableFault> {
        let Some(mut source) = self.unread.pop() else {
            return Ok(Vec::new());
        };
        let found = self
            .stuck
            .list_unread(leader.dispatcher, &mut source, UNREAD_PAGE)?;
        self.unread_listed += found.len();
        match found.last().cloned() {
            _ if source.is_done() => {}
            Some((key, flag)) if self.unread_listed >= UNREAD_MAX => {
                self.unlisted.push((key, flag, source.instances_left()));
            }
            Some(_) | None => self.unread.push(source),
        }
        let keys = found.iter().map(|(key, _)| key.clone()).collect();
        // Of several rows of an instance, the first one stays.
        self.unread_flags = found.into_iter().rev().collect();
        Ok(keys)
    }

    /// Returns up to `limit` instances of the current source, and moves to the next one if there are none. Returns `None` after
    /// the last one.
    fn next_keys(&mut self, leader: FlagInputs<'_>, limit: usize) -> Option<Vec<InstanceKey>> {
        if let Some(after) = self.symptoms.take() {
            let keys = Vec::from_iter(leader.symptoms.after(after.as_ref()).take(limit).cloned());
            self.symptoms = keys.last().cloned().map(Some);
            return Some(keys);
        }
        if let Some((name, after)) = self.entities.pop() {
            let waiting = leader.symptoms.entity_waits.after(&name, after.as_ref());
            let keys = Vec::from_iter(waiting.take(limit).cloned());
            self.entities
                .extend(keys.last().map(|last| (name, Some(last.clone()))));
            return Some(keys);
        }
        let keys = self
            .stuck
            .list(leader.dispatcher, self.sources.last_mut()?, limit);
        if keys.is_empty() {
            self.sources.pop();
        }
        Some(keys)
    }
}
