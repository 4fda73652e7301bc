//! Finds pages of instances by creation time, in one of two ways.
//!
//! ```text
//!   by time   walks the index entries in order, and skips those with other ids    until the page is full
//!   by id     reads all records whose ids match, and keeps the first ones         until there are no more
//! ```
//!
//! Which way is faster depends on how many ids match and on when these instances were created, which is not known in
//! advance. A search with an id prefix therefore alternates between both, in rounds of equal cost, and returns the
//! result of the first to finish. So a page costs at most twice as much as with the faster way alone.
//!
//! A page ends early if its payloads have [`limits::SEARCH_BYTES_MAX`] bytes.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::query::TimePosition;
use longhaul_engine::tables::TableFault;
use longhaul_engine::view::InstanceView;
use longhaul_types::limits;

use super::merge::{Merge, Next};
use super::order::ByTime;
use super::{QuerySnapshot, Record, decode_key};
use crate::keys::Kind;

/// Number of index entries that are passed per round.
pub(in crate::tables) const ENTRIES: usize = 256;

/// Number of records that are read per round. Reading a record costs about as much as passing eight index entries.
pub(in crate::tables) const RECORDS: usize = ENTRIES / 8;

/// Returns the first `limit` instances in this order.
pub(super) fn first(
    look: &QuerySnapshot,
    order: &ByTime<'_>,
    limit: usize,
) -> Result<Vec<InstanceView>, TableFault> {
    let mut by_time = TimeWalk::new(look, order, limit)?;
    if order.id_prefix.is_empty() {
        by_time.go_on()?;
        return by_time.into_views();
    }
    let mut by_id = IdWalk::new(look, order, limit)?;
    loop {
        by_id.merge.allow(RECORDS);
        if by_id.go_on()? {
            return Ok(by_id.into_views());
        }
        by_time.merge.allow(ENTRIES);
        if by_time.go_on()? {
            return by_time.into_views();
        }
    }
}

struct TimeWalk<'a> {
    look: &'a QuerySnapshot,
    merge: Merge<'a>,
    limit: usize,
    found: Vec<Found>,
}

/// An instance on the page. The records of entries are read only if the walk by time finishes first.
enum Found {
    Entry(Box<[u8]>),
    Instance(Box<InstanceView>),
}

impl<'a> TimeWalk<'a> {
    fn new(look: &'a QuerySnapshot, order: &ByTime<'_>, limit: usize) -> Result<Self, TableFault> {
        Ok(Self {
            look,
            merge: Merge::by_time(look, order)?,
            limit,
            found: Vec::new(),
        })
    }

    /// Walks until the page is complete or the allowance is used up. Returns whether the page is complete.
    fn go_on(&mut self) -> Result<bool, TableFault> {
        while self.found.len() < self.limit {
            match self.merge.next()? {
                Next::Row { key, .. } => self.found.push(Found::Entry(key.into())),
                Next::Unwritten { key, record } => {
                    let instance = record.as_instance();
                    let view = instance.map(|instance| Box::new(InstanceView::of(key, instance)));
                    self.found.extend(view.map(Found::Instance));
                }
                Next::Paused => return Ok(false),
                Next::End => break,
            }
        }
        Ok(true)
    }

    fn into_views(self) -> Result<Vec<InstanceView>, TableFault> {
        let (mut views, mut bytes) = (Vec::new(), 0);
        for found in self.found {
            let view = match found {
                Found::Entry(entry) => self.look.read_indexed(&entry)?,
                Found::Instance(view) => *view,
            };
            bytes += view.payload_bytes();
            views.push(view);
            if bytes >= limits::SEARCH_BYTES_MAX {
                break;
            }
        }
        Ok(views)
    }
}

struct IdWalk<'a> {
    merge: Merge<'a>,
    order: &'a ByTime<'a>,
    first: First,
}

/// Collects the first instances in the order of the search, while they are found in another order.
struct First {
    limit: usize,
    found: BTreeMap<TimePosition, InstanceView>,
    /// Size of the payloads in `found`.
    bytes: usize,
    /// The first position that did not fit on the page. Instances from there on are ignored.
    end: Option<TimePosition>,
}

impl<'a> IdWalk<'a> {
    fn new(
        look: &'a QuerySnapshot,
        order: &'a ByTime<'a>,
        limit: usize,
    ) -> Result<Self, TableFault> {
        Ok(Self {
            merge: Merge::by_id_prefix(look, order.hub, order.id_prefix)?,
            order,
            first: First {
                limit,
                found: BTreeMap::new(),
                bytes: 0,
                end: None,
            },
        })
    }

    /// Walks until the page is complete or the allowance is used up. Returns whether the page is complete.
    fn go_on(&mut self) -> Result<bool, TableFault> {
        loop {
            match self.merge.next()? {
                Next::Row { key, value } => {
                    let key = decode_key(Kind::Instance, key)?;
                    let record = Record::decode(&key, Bytes::copy_from_slice(value))?;
                    self.first.offer(self.order, &key, &record);
                }
                Next::Unwritten { key, record } => self.first.offer(self.order, key, record),
                Next::Paused => return Ok(false),
                Next::End => return Ok(true),
            }
        }
    }

    fn into_views(self) -> Vec<InstanceView> {
        self.first.found.into_values().collect()
    }
}

impl First {
    fn offer(&mut self, order: &ByTime<'_>, key: &InstanceKey, record: &Record) {
        let Some(instance) = record.as_instance() else {
            return;
        };
        let Some(position) = order.position(key, record) else {
            return;
        };
        if self.end.as_ref().is_some_and(|end| *end <= position) {
            return;
        }
        let view = InstanceView::of(key, instance);
        self.bytes += view.payload_bytes();
        self.found.insert(position, view);
        while let Some((_, last)) = self.found.last_key_value() {
            let rest = self.bytes - last.payload_bytes();
            if self.found.len() <= self.limit && rest < limits::SEARCH_BYTES_MAX {
                break;
            }
            self.bytes = rest;
            self.end = self.found.pop_last().map(|(position, _)| position);
        }
    }
}
