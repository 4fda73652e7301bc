//! The releases of Longhaul, and the protocol versions that they speak.

use std::fmt;

use crate::Feature;

/// A release, without its last number, because patches add no feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Release 0.1.
    V0_1,
    /// Release 0.2.
    V0_2,
    /// Release 0.3.
    V0_3,
    /// Release 0.4.
    V0_4,
    /// Release 0.5.
    V0_5,
    /// The release of this build.
    Current,
}

impl Release {
    /// The releases before that of this build, the oldest first.
    pub const EARLIER: [Self; 5] = [Self::V0_1, Self::V0_2, Self::V0_3, Self::V0_4, Self::V0_5];

    /// Returns the newest version of the protocol between nodes that the release speaks. Two releases can have the same.
    #[must_use]
    pub const fn protocol(self) -> u32 {
        match self {
            Self::V0_1 => 1,
            Self::V0_2 => 5,
            Self::V0_3 => 6,
            Self::V0_4 => 7,
            Self::V0_5 => 8,
            Self::Current => Feature::NEWEST_PROTOCOL,
        }
    }

    /// Returns whether the release knows a feature.
    #[must_use]
    pub const fn has(self, feature: Feature) -> bool {
        self.protocol() >= feature.protocol()
    }
}

/// Prints the first two numbers, as `0.3`.
impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V0_1 => "0.1",
            Self::V0_2 => "0.2",
            Self::V0_3 => "0.3",
            Self::V0_4 => "0.4",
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

    /// Fails when the version of the workspace is raised, until the release that it leaves behind is listed.
    #[test]
    fn no_release_is_missing() {
        let releases = Release::EARLIER.into_iter().chain([Release::Current]);
        for (minor, release) in (1..).zip(releases) {
            assert_eq!(release.to_string(), format!("0.{minor}"));
        }
    }
}
