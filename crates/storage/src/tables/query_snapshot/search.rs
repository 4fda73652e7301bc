//! Searches for instances by any property. A search scans an index by time in either direction, checks each record, and stops
//! after a limited effort. The [search index](super::terms) and rare ID prefixes provide shortcuts.

use longhaul_engine::key::InstanceKey;
use longhaul_engine::query::TimePosition;
use longhaul_engine::search::{Direction, InstanceSearch, Order, SearchPage};
use longhaul_engine::tables::TableFault;
use longhaul_types::limits;

use super::matcher::{Matcher, RECORD_EFFORT, SCANNED_BYTES_PER_EFFORT};
use super::merge::{Merge, Next};
use super::order::ByTime;
use super::terms::Terms;
use super::{QuerySnapshot, Record, decode_entry, decode_key};
use crate::keys::Kind;

/// Maximum number of index entries that one search passes. A search blocks only its caller, but this also limits how
/// long the caller waits for a page.
pub(in crate::tables) const EFFORT_MAX: usize = 32_768;

/// Number of index entries with other IDs after which a search looks up its ID prefix directly.
const MISSES_BEFORE_LOOKUP: usize = 256;

/// The effort after which that lookup gives up, because the prefix is too common.
const LOOKUP_EFFORT_MAX: usize = EFFORT_MAX / 4;

impl QuerySnapshot {
    /// Returns up to `limit` matching instances beyond a position, by time and id in one direction. Ends early
    /// if their payloads and tags have [`limits::SEARCH_BYTES_MAX`] bytes, or after a limited effort.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn search(
        &self,
        wanted: &InstanceSearch,
        direction: Direction,
        beyond: Option<&TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, TableFault> {
        let (kind, statuses, span) = match wanted.order {
            Order::Created => (Kind::Created, wanted.statuses, wanted.created),
            Order::Ended => (Kind::Finished, wanted.statuses.terminal(), wanted.ended),
        };
        let order = ByTime {
            kind,
            hub: wanted.hub,
            statuses,
            span,
            // The ids are compared below, so that entries with other ids count as effort.
            id_prefix: "",
            after: beyond,
        };
        let mut merge = match direction {
            Direction::Forwards => Merge::by_time(self, &order)?,
            Direction::Backwards => Merge::by_time_back(self, &order)?,
        };
        let mut terms = Terms::new(self, wanted, direction)?;
        let mut matcher = Matcher::new(self, wanted);
        let mut browsed = SearchPage::default();
        let (mut effort, mut bytes, mut misses, mut id_misses) = (0, 0, 0, 0);
        while has_room(&browsed, limit, effort, bytes) {
            effort += 1;
            let (position, view) = match merge.next()? {
                Next::Row { key, .. } => {
                    let entry = decode_entry(kind, key)?;
                    let view = if entry.id.as_str().starts_with(&wanted.id_prefix) {
                        matcher.read(&InstanceKey::new(entry.hub, entry.id.clone()), &mut effort)?
                    } else {
                        id_misses += 1;
                        if id_misses == MISSES_BEFORE_LOOKUP
                            && let Some(keys) = self.keys_with_rare_prefix(wanted)?
                        {
                            return self.search_among(&keys, wanted, direction, beyond, limit);
                        }
                        None
                    };
                    if view.is_none() {
                        misses += 1;
                        if let Some(mut keys) = terms.list(misses, &mut effort)? {
                            keys.extend(self.unwritten_candidates(wanted, &matcher));
                            let keys = Vec::from_iter(keys);
                            return self.search_among(&keys, wanted, direction, beyond, limit);
                        }
                    }
                    terms.skip(&mut merge, misses, &mut effort)?;
                    let position = TimePosition {
                        at: entry.at,
                        id: entry.id,
                    };
                    (position, view)
                }
                Next::Unwritten { key, record } => {
                    let Some(position) = position_of(key, record, wanted.order) else {
                        continue;
                    };
                    (position, matcher.view(key, record, &mut effort)?)
                }
                Next::Paused => continue,
                Next::End => {
                    browsed.reached = None;
                    return Ok(browsed);
                }
            };
            browsed.reached = Some(position);
            if let Some(view) = view {
                bytes += view.listed_bytes();
                browsed.found.push(view);
            }
        }
        Ok(browsed)
    }

    /// Does the same among the given instances, without an index. Those that do not exist are left out.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn search_among(
        &self,
        among: &[InstanceKey],
        wanted: &InstanceSearch,
        direction: Direction,
        beyond: Option<&TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, TableFault> {
        let mut matcher = Matcher::new(self, wanted);
        let mut candidates = Vec::new();
        for key in among {
            if let Some((outline, _)) = self.record(key, false)?
                && matcher.may_match(key, &outline)
                && let Some(position) = position_of(key, &outline, wanted.order)
                && beyond.is_none_or(|beyond| direction.compare(beyond, &position).is_lt())
            {
                candidates.push((position, key));
            }
        }
        candidates.sort_unstable_by(|a, b| direction.compare(&a.0, &b.0));
        let mut page = SearchPage::default();
        let (mut effort, mut bytes) = (0, 0);
        for (position, key) in candidates {
            if !has_room(&page, limit, effort, bytes) {
                return Ok(page);
            }
            page.reached = Some(position);
            if let Some(view) = matcher.read(key, &mut effort)? {
                bytes += view.listed_bytes();
                page.found.push(view);
            }
        }
        page.reached = None;
        Ok(page)
    }

    /// Returns the instances with unwritten changes that may match. The search index does not have them yet.
    fn unwritten_candidates(
        &self,
        wanted: &InstanceSearch,
        matcher: &Matcher<'_>,
    ) -> Vec<InstanceKey> {
        let changes = self.layers().iter().flat_map(|it| it.records.values());
        let matching = changes.filter(|(key, record)| {
            key.hub == wanted.hub && record.as_ref().is_some_and(|it| matcher.may_match(key, it))
        });
        matching.map(|(key, _)| key.clone()).collect()
    }

    /// Returns all instances with the search's ID prefix, or `None` if there are too many to read.
    fn keys_with_rare_prefix(
        &self,
        wanted: &InstanceSearch,
    ) -> Result<Option<Vec<InstanceKey>>, TableFault> {
        let mut merge = Merge::by_id_prefix(self, wanted.hub, &wanted.id_prefix)?;
        let (mut keys, mut effort) = (Vec::new(), 0);
        while effort < LOOKUP_EFFORT_MAX {
            effort += RECORD_EFFORT;
            match merge.next()? {
                Next::Row { key, value } => {
                    effort += value.len() / SCANNED_BYTES_PER_EFFORT;
                    keys.push(decode_key(Kind::Instance, key)?);
                }
                Next::Unwritten { key, .. } => keys.push(key.clone()),
                Next::Paused => {}
                Next::End => return Ok(Some(keys)),
            }
        }
        Ok(None)
    }
}

/// Returns whether a search may add to a page, given its effort and payload bytes so far.
fn has_room(page: &SearchPage, limit: usize, effort: usize, bytes: usize) -> bool {
    page.found.len() < limit && effort < EFFORT_MAX && bytes < limits::SEARCH_BYTES_MAX
}

fn position_of(key: &InstanceKey, record: &Record, order: Order) -> Option<TimePosition> {
    let instance = record.as_instance()?;
    let at = match order {
        Order::Created => instance.created_at,
        Order::Ended => instance.completed_at?,
    };
    let id = key.id.clone();
    Some(TimePosition { at, id })
}
