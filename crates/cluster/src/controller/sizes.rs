//! Tells from the sizes of all partitions whether a split would make one of them smaller.
//!
//! Hashing spreads instances evenly, so all partitions have about the same number of bytes for each hash. A partition with many
//! times that number has a few large instances or entities, and no split divides one of these. This needs no record of earlier
//! splits, so every controller, and the health report, come to the same result.

/// A split is useful up to this multiple of the usual density. It then takes at least an eighth of the bytes away.
const DENSITY_FACTOR_MAX: u128 = 4;

/// The size of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// It owns one in 2^`bits` of the hashes.
    pub bits: u8,
    /// Size of its leader's files.
    pub bytes: u64,
}

impl Size {
    /// Returns the bytes that the cluster would have if all hashes were like those of this partition.
    fn density(self) -> u128 {
        u128::from(self.bytes) << self.bits
    }

    fn hashes(self) -> u128 {
        (1 << u64::BITS) >> self.bits
    }
}

/// The density of the partitions without a large instance or entity.
#[derive(Clone, Copy, Debug)]
pub struct UsualDensity(u128);

impl UsualDensity {
    /// Returns the lower quartile by hashes, so that the result holds even if most partitions have a large instance.
    #[must_use]
    pub fn of(sizes: impl IntoIterator<Item = Size>) -> Self {
        let mut sizes = Vec::from_iter(sizes);
        sizes.sort_unstable_by_key(|it| it.density());
        let all: u128 = sizes.iter().map(|it| it.hashes()).sum();
        let mut passed = 0;
        let quartile = sizes.into_iter().find(|it| {
            passed += it.hashes();
            passed * 4 >= all
        });
        Self(quartile.map_or(0, Size::density))
    }

    /// Returns whether a split would make a partition of this size smaller.
    #[must_use]
    pub fn split_helps(self, size: Size) -> bool {
        size.density() <= self.0 * DENSITY_FACTOR_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_helps_unless_a_partition_is_far_denser_than_usual() {
        // The bits and the bytes of each partition, and whether a split helps the first.
        let cases: [(&[(u8, u64)], bool); 8] = [
            (&[(0, 100)], true),
            (&[(1, 100), (1, 25)], true),
            (&[(1, 100), (1, 24)], false),
            // It has not been split as often as the others.
            (&[(1, 100), (3, 20), (3, 20), (3, 20), (3, 20)], true),
            (&[(3, 100), (3, 20), (2, 40), (1, 80)], false),
            // Several partitions have a large entity.
            (&[(1, 100), (2, 100), (2, 0)], false),
            (&[(2, 100), (2, 100), (2, 100), (2, 1)], false),
            // Narrow ranges may be empty by chance.
            (&[(1, 100), (2, 50), (3, 25), (4, 0), (5, 0), (5, 0)], true),
        ];
        for (sizes, expected) in cases {
            let sizes = Vec::from_iter(sizes.iter().map(|&(bits, bytes)| Size { bits, bytes }));
            let usual = UsualDensity::of(sizes.iter().copied());
            assert_eq!(usual.split_helps(sizes[0]), expected, "{sizes:?}");
        }
    }
}
