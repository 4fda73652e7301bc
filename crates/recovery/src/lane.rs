//! Puts the slices of one partition in order. Two leaders may have uploaded the same entries.

use std::collections::VecDeque;

use bytes::Bytes;
use longhaul_backup::in_bucket::{Damage, Millis, Slice};
use xxhash_rust::xxh3::xxh3_64;

/// The number of entries whose copies are compared.
const COMPARED: usize = 4_096;

/// A position at which the log of a partition does not go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Break {
    /// Index of the first entry after the missing ones.
    pub(crate) since: u64,
    /// The time of the segment that has shown it.
    pub(crate) found_at: Millis,
    /// `None` if the entries were never uploaded.
    pub(crate) damage: Option<Damage>,
}

/// The part of a partition's log that has been read.
#[derive(Debug)]
pub(crate) struct Lane {
    /// Index of the first entry that has not.
    pub(crate) next: u64,
    /// Everything that was acknowledged before this time is before `next`.
    pub(crate) through: Millis,
    /// Set if a slice after `next` was read, and the entries between cannot be.
    pub(crate) broken: Option<Break>,
    /// Hashes of the entries before `next`.
    hashes: VecDeque<u64>,
}

impl Lane {
    /// Begins after the entry at `index`.
    pub(crate) fn after(index: u64) -> Self {
        Self {
            next: index + 1,
            through: Millis::default(),
            broken: None,
            hashes: VecDeque::new(),
        }
    }

    /// Takes a slice that begins at `next` or before, of a segment of this `time`. Returns its new entries, or the index of one
    /// that differs from its earlier copy.
    pub(crate) fn take<'a>(&mut self, slice: &'a Slice, time: Millis) -> Result<&'a [Bytes], u64> {
        let known = usize::try_from(self.next - slice.first).unwrap_or(usize::MAX);
        let (old, new) = slice.entries.split_at(known.min(slice.entries.len()));
        for (index, entry) in (slice.first..).zip(old) {
            let at = (self.hashes.len() as u64).checked_sub(self.next - index);
            if at.is_some_and(|at| self.hashes[at as usize] != xxh3_64(entry)) {
                return Err(index);
            }
        }
        self.hashes.extend(new.iter().map(|entry| xxh3_64(entry)));
        self.hashes
            .drain(..self.hashes.len().saturating_sub(COMPARED));
        self.next += new.len() as u64;
        self.through = self.through.max(Millis(slice.through).min(time));
        self.broken.take_if(|_| !new.is_empty());
        Ok(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice(first: u64, entries: &str, through: u64) -> Slice {
        Slice {
            first,
            entries: entries.bytes().map(|it| vec![it].into()).collect(),
            through,
            ..Slice::default()
        }
    }

    #[test]
    fn copies_are_dropped_unless_they_differ() {
        let mut lane = Lane::after(10);
        for (slice, expected, through) in [
            (slice(9, "xyab", 100), Ok("ab"), 100),
            (slice(12, "bc", 0), Ok("c"), 100),
            (slice(11, "a", 90), Ok(""), 100),
            (slice(14, "", 5_000), Ok(""), 1_000),
            (slice(12, "bXd", 200), Err(13), 1_000),
        ] {
            let taken = lane.take(&slice, Millis(1_000)).map(|it| it.concat());
            assert_eq!(taken, expected.map(Vec::from));
            assert_eq!(lane.through, Millis(through));
        }
        assert_eq!(lane.next, 14);
    }
}
