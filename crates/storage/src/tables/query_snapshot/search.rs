//! Searches for instances by properties that no index has. A search checks record by record, in either direction, and
//! stops after a limited effort.

use bytes::Bytes;
use longhaul_engine::Instance;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::query::TimePosition;
use longhaul_engine::search::{Direction, InstanceSearch, Order, SearchPage};
use longhaul_engine::tables::TableFault;
use longhaul_engine::view::InstanceView;
use longhaul_types::limits;

use super::merge::{Merge, Next};
use super::order::{ById, ByTime};
use super::{QuerySnapshot, Record, decode_entry, decode_key};
use crate::fault::fault;
use crate::keys::{self, Kind};

/// Maximum number of index entries that one search passes. A search blocks only its caller, but this also limits how
/// long the caller waits for a page.
pub(in crate::tables) const EFFORT_MAX: usize = 32_768;

/// The cost of reading a record, in index entries.
const RECORD_EFFORT: usize = 8;

/// Number of bytes of a record that cost as much as one index entry, if conditions may scan its payloads.
const SCANNED_BYTES_PER_EFFORT: usize = 1 << 10;

/// Number of index entries with other IDs after which a search looks up its ID prefix directly.
const MISSES_BEFORE_LOOKUP: usize = 256;

/// The effort after which that lookup gives up, because the prefix is too common.
const LOOKUP_EFFORT_MAX: usize = EFFORT_MAX / 4;

impl QuerySnapshot {
    /// Returns up to `limit` matching instances beyond a position, by time and id in one direction. Ends early
    /// if their payloads have [`limits::SEARCH_BYTES_MAX`] bytes, or after a limited effort.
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
        let mut browsed = SearchPage::default();
        let (mut effort, mut bytes, mut misses) = (0, 0, 0);
        while browsed.found.len() < limit && effort < EFFORT_MAX && bytes < limits::SEARCH_BYTES_MAX
        {
            effort += 1;
            let (position, view) = match merge.next()? {
                Next::Row { key, .. } => {
                    let entry = decode_entry(kind, key)?;
                    let is_near = entry.id.as_str().starts_with(&wanted.id_prefix);
                    let named = InstanceKey::new(entry.hub, entry.id.clone());
                    let view = if is_near {
                        effort += RECORD_EFFORT;
                        self.read_wanted(&named, wanted, &mut effort)?
                    } else {
                        misses += 1;
                        if misses == MISSES_BEFORE_LOOKUP
                            && let Some(keys) = self.keys_with_rare_prefix(wanted)?
                        {
                            return self.search_among(&keys, wanted, direction, beyond, limit);
                        }
                        None
                    };
                    let position = TimePosition {
                        at: entry.at,
                        id: entry.id,
                    };
                    (position, view)
                }
                Next::Unwritten { key, record } => {
                    let Some(instance) = record.as_instance() else {
                        continue;
                    };
                    let at = match wanted.order {
                        Order::Created => Some(instance.created_at),
                        Order::Ended => instance.completed_at,
                    };
                    let Some(at) = at else {
                        continue;
                    };
                    let id = key.id.clone();
                    (TimePosition { at, id }, judge(key, instance, wanted))
                }
                Next::Paused => continue,
                Next::End => {
                    browsed.reached = None;
                    return Ok(browsed);
                }
            };
            browsed.reached = Some(position);
            if let Some(view) = view {
                bytes += view.payload_bytes();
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
        let mut found = Vec::new();
        for key in among {
            let record = self.record(key)?;
            found.extend(record.and_then(|(it, _)| judge(key, it.as_instance()?, wanted)));
        }
        let position = |view: &InstanceView| wanted.order.position(view);
        found.retain(|view| {
            beyond.is_none_or(|beyond| direction.compare(beyond, &position(view)).is_lt())
        });
        found.sort_by(|a, b| direction.compare(&position(a), &position(b)));
        let mut bytes = 0;
        let fitting = found.iter().take_while(|view| {
            let before = bytes;
            bytes += view.payload_bytes();
            before < limits::SEARCH_BYTES_MAX
        });
        let limit = limit.min(fitting.count());
        Ok(SearchPage {
            found,
            reached: None,
        }
        .cut(wanted.order, limit))
    }

    /// Returns all instances with the search's ID prefix, or `None` if there are too many to read.
    fn keys_with_rare_prefix(
        &self,
        wanted: &InstanceSearch,
    ) -> Result<Option<Vec<InstanceKey>>, TableFault> {
        let order = ById {
            kinds: &[Kind::Instance],
            hub: wanted.hub,
            id_prefix: &wanted.id_prefix,
            after: None,
        };
        let mut merge = Merge::by_id(self, &order)?;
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

    fn read_wanted(
        &self,
        key: &InstanceKey,
        wanted: &InstanceSearch,
        effort: &mut usize,
    ) -> Result<Option<InstanceView>, TableFault> {
        let record = self.rows.get(&keys::instance::record(key))?;
        let record: Bytes = record
            .ok_or_else(|| fault(format!("index entry of {key:?}"), "the record is missing"))?;
        if !wanted.conditions.is_empty() {
            *effort += record.len() / SCANNED_BYTES_PER_EFFORT;
        }
        let record = Record::decode(key, record)?;
        Ok(record
            .as_instance()
            .and_then(|instance| judge(key, instance, wanted)))
    }
}

fn judge(key: &InstanceKey, instance: &Instance, wanted: &InstanceSearch) -> Option<InstanceView> {
    let is_wanted = wanted.admits(&key.id, instance);
    is_wanted.then(|| InstanceView::of(key, instance).in_short())
}
