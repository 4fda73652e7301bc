//! The features that a cluster has taken into use for good.

use crate::{Feature, Release};

/// The version of the protocol between nodes that all nodes of a cluster have been seen to speak. It never falls.
///
/// The catalog records it, and each partition has a copy in its replicated state. All replicas must get the same result from a
/// command, also while they run different releases. So a release keeps the rules of the earlier ones, and applies its own only
/// after a command in the log has raised the level of the partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The rules of releases 0.1 and 0.2, and the default. These releases record no version, so the level vouches for no feature.
    pub const V0_2: Self = Self(0);

    /// The level of release 0.3, and the first that is recorded.
    pub const V0_3: Self = Self(Release::V0_3.protocol());

    /// The level of release 0.4.
    pub const V0_4: Self = Self(Release::V0_4.protocol());

    /// The level of release 0.5.
    pub const V0_5: Self = Self(Release::V0_5.protocol());

    /// The level of release 0.6.
    pub const V0_6: Self = Self(Feature::DataFormat6.protocol());

    /// The level of the previous release. New data starts here, and older data is raised to it.
    pub const BASELINE: Self = Self::V0_5;

    /// The level with all features of this build.
    pub const CURRENT: Self = Self(Release::Current.protocol());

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
        assert_eq!(FeatureLevel::of_protocol(5), FeatureLevel::default());
        assert_eq!(FeatureLevel::of_protocol(6), FeatureLevel::V0_3);
        assert_eq!(FeatureLevel::of_protocol(7), FeatureLevel::V0_4);
        assert_eq!(FeatureLevel::of_protocol(u32::MAX), FeatureLevel::CURRENT);
    }

    #[test]
    fn the_lowest_level_has_no_feature_and_the_current_one_has_all() {
        for feature in Feature::ALL {
            assert!(!FeatureLevel::V0_2.has(*feature), "{feature:?}");
            assert!(FeatureLevel::CURRENT.has(*feature), "{feature:?}");
        }
    }
}
