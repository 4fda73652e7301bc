//! The formats of data directories and backups, which follow the feature level of their cluster.

use longhaul_backup::manifest::{OLDEST_ROWS_FORMAT, ROWS_FORMAT};
use longhaul_cluster::catalog::Command;
use longhaul_types::FeatureLevel;

/// The formats that a cluster writes from a feature level on. Releases without that level reject them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Formats {
    /// The lowest level that has them.
    pub level: FeatureLevel,
    /// The format of the data directory.
    pub directory: u32,
    /// The format of the rows in backups.
    pub rows: u32,
}

impl Formats {
    /// The oldest formats that can be read.
    pub(crate) const OLDEST: Self = Self::new(FeatureLevel::V0_2, 2, OLDEST_ROWS_FORMAT);

    /// The formats of the previous release. A new directory begins with them, and an older one is converted to them.
    pub(crate) const BASELINE: Self = Self::new(FeatureLevel::V0_5, 5, 4);

    /// The formats of this build.
    pub(crate) const NEWEST: Self = Self::new(FeatureLevel::V0_6, 6, ROWS_FORMAT);

    const ALL: [Self; 5] = [
        Self::OLDEST,
        Self::new(FeatureLevel::V0_3, 3, 2),
        Self::new(FeatureLevel::V0_4, 4, 3),
        Self::BASELINE,
        Self::NEWEST,
    ];

    const fn new(level: FeatureLevel, directory: u32, rows: u32) -> Self {
        Self {
            level,
            directory,
            rows,
        }
    }

    /// Returns the formats of a cluster at a level.
    #[must_use]
    pub fn at(level: FeatureLevel) -> Self {
        Self::newest_that(|it| it.level <= level)
    }

    /// Returns the formats of a cluster whose backups have rows of this format.
    pub(crate) fn with_rows(rows: u32) -> Self {
        Self::newest_that(|it| it.rows <= rows)
    }

    /// Returns the formats that a cluster with these formats has after applying `commands` to its catalog.
    pub(crate) fn raised_by(self, commands: &[Command]) -> Self {
        let levels = commands.iter().filter_map(|command| match command {
            Command::RaiseProtocol(version) => Some(FeatureLevel::of_protocol(*version)),
            _ => None,
        });
        Self::at(levels.fold(self.level, Ord::max))
    }

    fn newest_that(fits: impl Fn(&Self) -> bool) -> Self {
        Self::ALL.into_iter().rfind(fits).unwrap_or(Self::OLDEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_keeps_its_formats() {
        for (level, directory, rows) in [
            (FeatureLevel::V0_2, 2, 1),
            (FeatureLevel::V0_3, 3, 2),
            (FeatureLevel::V0_4, 4, 3),
            (FeatureLevel::V0_5, 5, 4),
            (FeatureLevel::V0_6, 6, 5),
        ] {
            let formats = Formats::new(level, directory, rows);
            assert_eq!(Formats::at(level), formats);
            assert_eq!(Formats::with_rows(rows), formats);
        }
    }

    /// Earlier releases take a level that they do not know for damage. A new format gives them a clear error instead.
    #[test]
    fn the_current_level_has_formats_of_its_own() {
        assert_eq!(Formats::NEWEST.level, FeatureLevel::CURRENT);
        assert_eq!(Formats::BASELINE.level, FeatureLevel::BASELINE);
    }
}
