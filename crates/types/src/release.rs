//! The releases that can form a cluster together.

use std::fmt;

use crate::{Feature, FeatureLevel};

/// A release, without its last number, because patches add no feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// The previous release.
    V0_5,
    /// The release of this build.
    Current,
}

impl Release {
    /// Returns the level with all features of the release.
    #[must_use]
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::V0_5 => FeatureLevel::BASELINE,
            Self::Current => FeatureLevel::CURRENT,
        }
    }

    /// Returns the newest version of the protocol between nodes that the release speaks.
    #[must_use]
    pub const fn protocol(self) -> u32 {
        self.level().protocol()
    }

    /// Returns whether the release knows a feature.
    #[must_use]
    pub const fn has(self, feature: Feature) -> bool {
        self.level().has(feature)
    }
}

/// Prints the first two numbers, as `0.5`.
impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V0_5 => "0.5",
            Self::Current => concat!(
                env!("CARGO_PKG_VERSION_MAJOR"),
                ".",
                env!("CARGO_PKG_VERSION_MINOR")
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails when the version of the workspace is raised, until the baseline has moved.
    #[test]
    fn the_baseline_is_the_previous_release() {
        let minor: u32 = env!("CARGO_PKG_VERSION_MINOR").parse().expect("a number");
        assert_eq!(Release::V0_5.to_string(), format!("0.{}", minor - 1));
        assert_eq!(Release::V0_5.protocol() + 1, Release::Current.protocol());
    }
}
