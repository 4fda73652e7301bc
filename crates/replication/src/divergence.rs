//! Finds replicas whose state has diverged, by comparing digests.
//!
//! Every replica computes a digest of each range of 1,000 log entries. It covers the entries and what
//! [`crate::Machine::outcome`] returned after each. Digests are kept in memory only, and a replica has none for a range
//! that it has not applied completely since it started. The leader asks the other voters for theirs and writes the
//! majority's digest into the log. Every replica compares it with its own, the leader too, and stops if they differ.

use std::{collections::VecDeque, fmt};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::{Content, EntryPayload, Position};

/// Number of entries in a range.
pub(crate) const STRETCH: u64 = 1_000;

/// Number of ranges whose digests are kept: one is compared while the next are being applied.
const REMEMBERED: usize = 8;

/// The digest of one range of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Check {
    /// Index of the last entry of the range.
    pub(crate) through: u64,
    /// Version of the algorithm that digests outcomes.
    pub(crate) scheme: u32,
    pub(crate) digest: u64,
}

/// A range for which this replica's digest differs from the majority's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Divergence {
    /// Index of the last entry of the range.
    pub(crate) through: u64,
    pub(crate) ours: u64,
    pub(crate) theirs: u64,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            through,
            ours,
            theirs,
        } = self;
        write!(
            f,
            "the state differs from that of most replicas: the digest of the {STRETCH} entries up to {through} is {ours:016x} \
             here and {theirs:016x} there"
        )
    }
}

/// Computes the digest of the current range.
#[derive(Debug)]
pub(crate) struct DigestChain {
    scheme: u32,
    /// The index of the next entry, and the digest of the earlier entries of its range. `None` if an entry was missed.
    next: Option<(u64, u64)>,
}

impl DigestChain {
    pub(crate) fn new(scheme: u32) -> Self {
        Self { scheme, next: None }
    }

    /// Adds an entry and its outcome. Returns the digest of the range if this is its last entry.
    pub(crate) fn add(&mut self, position: Position, content: u64, outcome: u64) -> Option<Check> {
        let begins = position.index.is_multiple_of(STRETCH);
        let digest = match self.next.take() {
            Some((next, digest)) if next == position.index && !begins => digest,
            _ if begins => 0,
            _ => return None,
        };
        let link = [position.term, position.index, content, outcome].map(u64::to_le_bytes);
        let digest = xxh3_64_with_seed(link.as_flattened(), digest);
        self.next = Some((position.index + 1, digest));
        if position.index % STRETCH != STRETCH - 1 {
            return None;
        }
        Some(Check {
            through: position.index,
            scheme: self.scheme,
            digest,
        })
    }

    /// Starts anew, because the state was replaced with another replica's.
    pub(crate) fn restart(&mut self) {
        *self = Self::new(self.scheme);
    }
}

/// The digests of the last ranges that a replica has applied completely.
#[derive(Debug, Clone, Default)]
pub(crate) struct Finished(VecDeque<Check>);

impl Finished {
    pub(crate) fn push(&mut self, check: Check) {
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(check);
    }

    /// Returns the digests of the ranges that end after `index`.
    pub(crate) fn after(&self, index: Option<u64>) -> impl Iterator<Item = Check> + '_ {
        let checks = self.0.iter().copied();
        checks.filter(move |check| Some(check.through) > index)
    }

    /// Returns the digest of the range that ends with entry `through`.
    pub(crate) fn find(&self, through: u64) -> Option<Check> {
        let mut checks = self.0.iter().copied();
        checks.find(|check| check.through == through)
    }

    /// Compares the majority's digest with this replica's. Returns `None` if they are equal or cannot be compared.
    pub(crate) fn compare(&self, theirs: Check) -> Option<Divergence> {
        let ours = self.find(theirs.through)?;
        (ours.scheme == theirs.scheme && ours.digest != theirs.digest).then_some(Divergence {
            through: theirs.through,
            ours: ours.digest,
            theirs: theirs.digest,
        })
    }
}

/// Returns a digest of an entry's payload.
pub(crate) fn digest_of(payload: &EntryPayload) -> u64 {
    match payload {
        EntryPayload::Normal(Content::Commands(commands)) => xxh3_64_with_seed(commands, 1),
        EntryPayload::Normal(Content::Check(check)) => check.digest,
        EntryPayload::Normal(Content::InLog) => unreachable!("the commands have been loaded"),
        EntryPayload::Blank => 2,
        EntryPayload::Membership(_) => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the digests of the ranges that end while these entries are added.
    fn add(chain: &mut DigestChain, indexes: std::ops::Range<u64>, odd: Option<u64>) -> Finished {
        let mut finished = Finished::default();
        for index in indexes {
            let outcome = u64::from(odd == Some(index));
            if let Some(check) = chain.add(Position { term: 1, index }, index, outcome) {
                finished.push(check);
            }
        }
        finished
    }

    fn through(checks: impl Iterator<Item = Check>) -> Vec<u64> {
        checks.map(|check| check.through).collect()
    }

    #[test]
    fn equal_replicas_agree_on_every_range_that_both_applied() {
        let first = add(&mut DigestChain::new(1), 0..3 * STRETCH, None);
        assert_eq!(through(first.after(None)), [999, 1_999, 2_999]);
        let second = add(&mut DigestChain::new(1), 500..3 * STRETCH, None);
        assert_eq!(through(second.after(None)), [1_999, 2_999]);
        for check in first.after(None) {
            assert_eq!(second.compare(check), None);
        }
    }

    #[test]
    fn one_odd_outcome_changes_its_range_only() {
        let good = add(&mut DigestChain::new(1), 0..3 * STRETCH, None);
        let bad = add(&mut DigestChain::new(1), 0..3 * STRETCH, Some(1_234));
        let found = good.after(None).filter_map(|check| bad.compare(check));
        let found: Vec<u64> = found.map(|diverged| diverged.through).collect();
        assert_eq!(found, [1_999]);
    }

    #[test]
    fn incomparable_digests_are_not_compared() {
        let old = add(&mut DigestChain::new(1), 0..STRETCH, None);
        let new = add(&mut DigestChain::new(2), 0..STRETCH, Some(7));
        let check = old.find(STRETCH - 1).expect("finished");
        assert_eq!(new.compare(check), None, "another scheme");

        let mut replaced = DigestChain::new(1);
        add(&mut replaced, 0..600, Some(7));
        replaced.restart();
        let rest = add(&mut replaced, 600..STRETCH, None);
        assert_eq!(rest.compare(check), None, "not all of it was seen");

        let mut gap = DigestChain::new(1);
        add(&mut gap, 0..600, None);
        let rest = add(&mut gap, 700..STRETCH, None);
        assert_eq!(rest.after(None).count(), 0);
    }

    #[test]
    fn only_the_last_ranges_are_remembered() {
        let finished = add(&mut DigestChain::new(1), 0..10 * STRETCH, None);
        assert_eq!(finished.after(None).count(), REMEMBERED);
        assert_eq!(finished.find(STRETCH - 1), None, "forgotten");
        assert_eq!(through(finished.after(Some(8 * STRETCH))), [8_999, 9_999]);
    }
}
