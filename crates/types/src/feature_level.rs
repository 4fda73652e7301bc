//! The features that a cluster has taken into use for good.

use crate::Feature;

/// The version of the protocol between nodes that all nodes of a cluster have been seen to speak. It never falls.
///
/// The catalog records it, and each partition has a copy in its replicated state. All replicas must get the same result from a
/// command, also while they run different releases. So a release keeps the rules of the earlier ones, and applies its own only
/// after a command in the log has raised the level of the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The level of releases 0.1 and 0.2, which record no version. Every log begins at this level.
    pub const V0_2: Self = Self(0);

    /// The level of release 0.3, and the first that is recorded.
    pub const V0_3: Self = Self(6);

    /// The level of release 0.4.
    pub const V0_4: Self = Self(7);

    /// The level of release 0.5.
    pub const V0_5: Self = Self(8);

    /// The level of release 0.6.
    pub const V0_6: Self = Self(9);

    /// The level of the previous release. Leaders raise older data to it, so only the state machines and decoders see lower levels.
    pub const BASELINE: Self = Self::V0_5;

    /// The level with all features of this build.
    pub const CURRENT: Self = Self::V0_6;

    /// Returns the highest level that this build knows for nodes that all speak a protocol version.
    #[must_use]
    pub fn of_protocol(version: u32) -> Self {
        if version < Self::V0_3.0 {
            Self::V0_2
        } else {
            Self(version).min(Self::CURRENT)
        }
    }

    /// Returns the protocol version; 0 for [`Self::V0_2`].
    #[must_use]
    pub const fn protocol(self) -> u32 {
        self.0
    }

    /// Returns whether the level includes a feature.
    #[must_use]
    pub const fn has(self, feature: Feature) -> bool {
        self.0 >= feature.protocol()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_before_release_0_3_are_no_level_and_unknown_ones_count_as_the_newest() {
        assert_eq!(FeatureLevel::of_protocol(5), FeatureLevel::V0_2);
        assert_eq!(FeatureLevel::of_protocol(6), FeatureLevel::V0_3);
        assert_eq!(FeatureLevel::of_protocol(7), FeatureLevel::V0_4);
        assert_eq!(FeatureLevel::of_protocol(u32::MAX), FeatureLevel::CURRENT);
    }
}
