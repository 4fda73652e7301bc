//! Index of the durable records: where each one is, and which segments are still needed.
//!
//! Recovery builds the index by applying every record, and the writer updates it by applying each
//! batch after its sync. Both call [`Index::apply`], so a restart finds the same state that the
//! writer had.
//!
//! Segments are freed oldest first, so recovery may see only a *suffix* of the records ever
//! written. A suffix results in the same state as long as no freed segment held a live record:
//! - a record that *sets* something (entry, vote, committed, purge mark, note) is live until
//!   replaced;
//! - a record that *removes* something (truncation, destruction) affects only earlier records.
//!   These are freed before it, so it is never live itself;
//! - an entry that was moved to the tail comes after its successors in the log. Gaps between
//!   entries are therefore allowed while records are applied, and checked at the end.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use crate::compression;
use crate::entry::GroupId;
use crate::record::{Kind, RECORD_HEADER_BYTES, Record};
use crate::segment::Segment;

/// Maximum gap between the entries of a group while the log is read. It is far larger than a
/// group's log ever is, and keeps a record with a wrong index from allocating unlimited memory.
const GAP_MAX: u64 = 1 << 24;

/// The location of a record. The index of an entry follows from its position in
/// [`GroupIndex::entries`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    /// Number of the segment; zero if the entry has not been read yet.
    pub(crate) segment: u64,
    pub(crate) offset: u32,
    /// Size of the payload on disk.
    pub(crate) payload_len: u32,
    /// Original size of the payload, if it is compressed.
    uncompressed_len: Option<u32>,
    pub(crate) term: u64,
}

impl Location {
    const UNSEEN: Location = Location {
        segment: 0,
        offset: 0,
        payload_len: 0,
        uncompressed_len: None,
        term: 0,
    };

    /// Returns the size of the record on disk.
    pub(crate) fn bytes(&self) -> u64 {
        RECORD_HEADER_BYTES as u64 + u64::from(self.payload_len)
    }

    /// Returns the size that the record would have without compression.
    pub(crate) fn uncompressed_bytes(&self) -> u64 {
        RECORD_HEADER_BYTES as u64 + u64::from(self.uncompressed_len.unwrap_or(self.payload_len))
    }
}

/// The latest record of one kind, kept with its payload because it is small and may have to be
/// moved.
#[derive(Clone, Debug)]
pub(crate) struct Latest {
    pub(crate) location: Location,
    pub(crate) index: u64,
    pub(crate) payload: Bytes,
}

/// The durable state of one group.
#[derive(Debug, Default)]
pub(crate) struct GroupIndex {
    /// Index of the first entry; meaningless without entries.
    pub(crate) first: u64,
    pub(crate) entries: VecDeque<Location>,
    pub(crate) vote: Option<Latest>,
    pub(crate) committed: Option<Latest>,
    pub(crate) purged: Option<Latest>,
    pub(crate) note: Option<Latest>,
}

/// A segment, and the size of its live records.
#[derive(Debug)]
struct Usage {
    segment: Arc<Segment>,
    live_bytes: u64,
}

/// The durable state of all groups on this node, and the segments that hold it.
#[derive(Debug, Default)]
pub(crate) struct Index {
    groups: BTreeMap<GroupId, GroupIndex>,
    segments: BTreeMap<u64, Usage>,
}

/// A live record that keeps an old segment from being freed.
#[derive(Clone, Debug)]
pub(crate) struct Laggard {
    pub(crate) group: GroupId,
    pub(crate) kind: Kind,
    pub(crate) index: u64,
    pub(crate) location: Location,
    /// `None` for an entry, whose payload must be read from the segment.
    pub(crate) payload: Option<Bytes>,
}

impl Index {
    /// Adds the newest segment.
    pub(crate) fn add_segment(&mut self, segment: Arc<Segment>) {
        self.segments.insert(
            segment.seq,
            Usage {
                segment,
                live_bytes: 0,
            },
        );
    }

    /// Returns whether the record's index is possible after the records applied so far. Only for
    /// records that are read from disk; those of the writer were checked when they were queued.
    pub(crate) fn admits(&self, record: &Record<'_>) -> bool {
        let gap = match self.groups.get(&record.group) {
            Some(group) if !group.entries.is_empty() => match record.kind {
                Kind::Append | Kind::CompressedAppend => record.index.saturating_sub(group.end()),
                Kind::Moved | Kind::CompressedMoved => {
                    let before = group.first.saturating_sub(record.index);
                    before.max(record.index.saturating_sub(group.end()))
                }
                _ => 0,
            },
            _ => 0,
        };
        record.index < u64::MAX && gap <= GAP_MAX
    }

    /// Applies one record, which begins at `offset` in the segment `segment`.
    pub(crate) fn apply(&mut self, record: &Record<'_>, segment: u64, offset: u64) {
        let location = Location {
            segment,
            offset: u32::try_from(offset).expect("segments are at most 1 GiB, or one batch"),
            payload_len: u32::try_from(record.payload.len()).expect("payloads are limited"),
            uncompressed_len: record.kind.is_compressed().then(|| {
                compression::uncompressed_len(record.payload).expect("recovery checks the size")
            }),
            term: record.term,
        };
        let Index { groups, segments } = self;
        let group = groups.entry(record.group).or_default();
        let latest = || {
            Some(Latest {
                location,
                index: record.index,
                payload: Bytes::copy_from_slice(record.payload),
            })
        };
        let mut dead = vec![];
        match record.kind {
            Kind::Append | Kind::CompressedAppend => {
                dead.extend(group.truncate_from(record.index));
                dead.extend(group.set_location(record.index, location));
            }
            Kind::Moved | Kind::CompressedMoved => {
                dead.extend(group.set_location(record.index, location))
            }
            Kind::Vote => {
                dead.extend(std::mem::replace(&mut group.vote, latest()).map(|old| old.location))
            }
            Kind::Committed => dead
                .extend(std::mem::replace(&mut group.committed, latest()).map(|old| old.location)),
            Kind::Note => {
                dead.extend(std::mem::replace(&mut group.note, latest()).map(|old| old.location))
            }
            Kind::TruncateAfter => dead.extend(group.truncate_from(record.index.saturating_add(1))),
            Kind::TruncateAll => dead.extend(group.truncate_from(0)),
            Kind::PurgedUpTo => {
                dead.extend(group.purge(record.index));
                dead.extend(std::mem::replace(&mut group.purged, latest()).map(|old| old.location));
            }
            Kind::GroupDestroyed => {
                dead.extend(group.truncate_from(0));
                dead.extend(
                    [&group.vote, &group.committed, &group.purged, &group.note]
                        .into_iter()
                        .flatten()
                        .map(|l| l.location),
                );
                groups.remove(&record.group);
            }
        }
        let sets = match record.kind {
            Kind::Append
            | Kind::Moved
            | Kind::CompressedAppend
            | Kind::CompressedMoved
            | Kind::Vote
            | Kind::Committed
            | Kind::PurgedUpTo
            | Kind::Note => true,
            Kind::TruncateAfter | Kind::TruncateAll | Kind::GroupDestroyed => false,
        };
        if sets && let Some(usage) = segments.get_mut(&segment) {
            usage.live_bytes += location.bytes();
        }
        for old in dead {
            if let Some(usage) = segments.get_mut(&old.segment) {
                usage.live_bytes -= old.bytes();
            }
        }
    }

    /// Returns the group and index of an entry that is missing although later ones exist; `None` if
    /// there is no gap.
    pub(crate) fn hole(&self) -> Option<(GroupId, u64)> {
        self.groups.iter().find_map(|(id, group)| {
            let at = group
                .entries
                .iter()
                .position(|location| *location == Location::UNSEEN)?;
            Some((*id, group.first + at as u64))
        })
    }

    /// Returns all groups that have durable records.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (GroupId, &GroupIndex)> {
        self.groups.iter().map(|(id, group)| (*id, group))
    }

    /// Returns the location of an entry and the segment that holds it.
    pub(crate) fn locate(&self, group: GroupId, index: u64) -> Option<(Location, Arc<Segment>)> {
        let group = self.groups.get(&group)?;
        let at = usize::try_from(index.checked_sub(group.first)?).ok()?;
        let location = *group.entries.get(at)?;
        Some((
            location,
            self.segments.get(&location.segment)?.segment.clone(),
        ))
    }

    /// Returns the uncompressed size of a group's entries, starting at the index `from`.
    pub(crate) fn bytes_of(&self, group: GroupId, from: u64) -> u64 {
        let Some(group) = self.groups.get(&group) else {
            return 0;
        };
        let skipped = usize::try_from(from.saturating_sub(group.first)).unwrap_or(usize::MAX);
        let entries = group.entries.iter().skip(skipped);
        entries.map(Location::uncompressed_bytes).sum()
    }

    /// Returns the number of segments and their size on disk.
    pub(crate) fn in_use(&self) -> (usize, u64) {
        (
            self.segments.len(),
            self.segments
                .values()
                .map(|usage| usage.segment.bytes)
                .sum(),
        )
    }

    /// Returns the number of the oldest segment.
    pub(crate) fn first_segment(&self) -> Option<u64> {
        self.segments.first_key_value().map(|(seq, _)| *seq)
    }

    /// Returns the segments in use, oldest first.
    pub(crate) fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.segments.values().map(|usage| &*usage.segment)
    }

    /// Removes the oldest segments as long as they hold no live records, and returns them. Never
    /// removes the newest segment.
    pub(crate) fn take_dead(&mut self) -> Vec<Arc<Segment>> {
        let mut dead = vec![];
        while self.segments.len() > 1
            && let Some(oldest) = self.segments.first_entry()
            && oldest.get().live_bytes == 0
        {
            dead.push(oldest.remove().segment);
        }
        dead
    }

    /// Returns whether to move the live records of the oldest segment to the tail. This is the case
    /// if at least two segments are full and at most half of the bytes in all full segments are
    /// live. Over time, at most as many bytes are moved as were appended.
    pub(crate) fn worth_moving(&self) -> bool {
        let full = self.segments.len().saturating_sub(1);
        let (bytes, live) = self
            .segments
            .values()
            .take(full)
            .fold((0, 0), |(bytes, live), usage| {
                (bytes + usage.segment.bytes, live + usage.live_bytes)
            });
        full >= 2 && live * 2 <= bytes
    }

    /// Returns live records of the oldest segment: at least one if there is any, and more until
    /// they have `bytes_max` bytes.
    pub(crate) fn laggards(&self, bytes_max: u64) -> Vec<Laggard> {
        let Some((&oldest, usage)) = self.segments.first_key_value() else {
            return vec![];
        };
        let enough = usage.live_bytes.min(bytes_max);
        let mut found = vec![];
        let mut bytes = 0;
        for (&id, group) in &self.groups {
            let singles = [
                (Kind::Vote, &group.vote),
                (Kind::Committed, &group.committed),
                (Kind::PurgedUpTo, &group.purged),
                (Kind::Note, &group.note),
            ];
            let singles = singles.into_iter().filter_map(|(kind, latest)| {
                let Latest {
                    location,
                    index,
                    payload,
                } = latest.clone()?;
                Some(Laggard {
                    group: id,
                    kind,
                    index,
                    location,
                    payload: Some(payload),
                })
            });
            let entries = group
                .entries
                .iter()
                .zip(group.first..)
                .map(|(&location, index)| Laggard {
                    group: id,
                    kind: match location.uncompressed_len {
                        Some(_) => Kind::CompressedMoved,
                        None => Kind::Moved,
                    },
                    index,
                    location,
                    payload: None,
                });
            for laggard in singles
                .chain(entries)
                .filter(|laggard| laggard.location.segment == oldest)
            {
                bytes += laggard.location.bytes();
                found.push(laggard);
                if bytes >= enough {
                    return found;
                }
            }
        }
        found
    }
}

impl GroupIndex {
    /// Returns the index after the last entry.
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Sets the location of an entry and returns the old one.
    fn set_location(&mut self, index: u64, location: Location) -> Option<Location> {
        if self.entries.is_empty() {
            self.first = index;
        }
        while index < self.first {
            self.entries.push_front(Location::UNSEEN);
            self.first -= 1;
        }
        let at = usize::try_from(index - self.first).expect("a group's entries fit into memory");
        if at >= self.entries.len() {
            self.entries.resize(at + 1, Location::UNSEEN);
        }
        Some(std::mem::replace(&mut self.entries[at], location))
            .filter(|old| *old != Location::UNSEEN)
    }

    /// Removes the entries from `index` on and returns their locations.
    fn truncate_from(&mut self, index: u64) -> Vec<Location> {
        let keep = index
            .saturating_sub(self.first)
            .min(self.entries.len() as u64);
        self.entries
            .split_off(usize::try_from(keep).expect("at most the length"))
            .into()
    }

    /// Removes the entries up to and including `index` and returns their locations.
    fn purge(&mut self, index: u64) -> Vec<Location> {
        let gone = index
            .saturating_add(1)
            .saturating_sub(self.first)
            .min(self.entries.len() as u64);
        self.first += gone;
        self.entries
            .drain(..usize::try_from(gone).expect("at most the length"))
            .collect()
    }
}
