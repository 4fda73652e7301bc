//! Ranges of the hash of instance ids.

use std::fmt;

use xxhash_rust::xxh3::Xxh3;

use crate::{HubId, InstanceId};

/// All hashes that begin with the same bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HashRange {
    first: u64,
    bits: u8,
}

impl HashRange {
    /// Returns the range of the hashes that begin with the same `bits` as this one; at most 64 of them count.
    #[must_use]
    pub fn around(hash: u64, bits: u8) -> Self {
        let bits = bits.min(64);
        Self {
            first: hash & !rest(bits),
            bits,
        }
    }

    /// Returns the range with only the hash of an instance: `xxh3_64(hub id (4 bytes, little-endian), 0, instance id)`.
    ///
    /// Part of the on-disk format: the tests hold vectors that must never change.
    #[must_use]
    pub fn of(hub: HubId, instance: &InstanceId) -> Self {
        let mut hasher = Xxh3::new();
        hasher.update(&hub.0.to_le_bytes());
        hasher.update(&[0]);
        hasher.update(instance.as_str().as_bytes());
        Self::around(hasher.digest(), 64)
    }

    /// Returns the lowest hash.
    #[must_use]
    pub fn first(self) -> u64 {
        self.first
    }

    /// Returns the highest hash.
    #[must_use]
    pub fn last(self) -> u64 {
        self.first | rest(self.bits)
    }

    /// Returns the number of bits that all its hashes have in common.
    #[must_use]
    pub fn bits(self) -> u8 {
        self.bits
    }

    /// Returns whether all hashes of `other` are in this range.
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        self.first <= other.first && other.last() <= self.last()
    }

    /// Returns the smallest range that covers both.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let common = (self.first ^ other.first).leading_zeros() as u8;
        Self::around(self.first, common.min(self.bits).min(other.bits))
    }

    /// Returns the lower and the upper half. A single hash is both of its halves.
    #[must_use]
    pub fn halves(self) -> [Self; 2] {
        [self.first, self.last()].map(|hash| Self::around(hash, self.bits + 1))
    }
}

/// Returns the mask of the bits after the first ones.
fn rest(bits: u8) -> u64 {
    u64::MAX.checked_shr(bits.into()).unwrap_or(0)
}

impl fmt::Display for HashRange {
    /// Writes the first 16 bits of both ends, such as `4000-5fff`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}-{:04x}", self.first >> 48, self.last() >> 48)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_divide_a_range_and_join_to_it() {
        let all = HashRange::around(7, 0);
        let [lower, upper] = all.halves();
        assert_eq!(
            [all, lower, upper].map(|it| it.to_string()),
            ["0000-ffff", "0000-7fff", "8000-ffff"]
        );
        assert!(
            all.covers(upper) && upper.covers(upper) && !upper.covers(all) && !upper.covers(lower)
        );
        assert_eq!(lower.and(upper), all);
        let one = HashRange::around(u64::MAX, 64);
        assert_eq!(
            (one.and(one), one.and(upper), one.halves()),
            (one, upper, [one; 2])
        );
    }
}
