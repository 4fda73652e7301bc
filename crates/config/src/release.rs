//! Reads and writes the release to which an upgraded node can go back.

use longhaul_types::Release;

use super::value::{Value, quoted};

/// Stands for the release of this build, whose number is not accepted, because it would hold back the next upgrade.
const CURRENT: &str = "current";

impl Value for Release {
    const EXPECTED: &'static str =
        "current or 0.5 (only the previous release can share a cluster with this one)";

    /// Takes full versions too, as `0.5.3`.
    fn from_text(text: &str) -> Option<Self> {
        let without_patch = text
            .rsplit_once('.')
            .filter(|(minor, patch)| minor.contains('.') && patch.parse::<u32>().is_ok());
        match without_patch.map_or(text, |(minor, _)| minor) {
            CURRENT => Some(Self::Current),
            name => Some(Self::V0_5).filter(|it| it.to_string() == name),
        }
    }

    fn to_toml(&self) -> String {
        match self {
            Self::Current => quoted(CURRENT),
            earlier => quoted(earlier),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_read_with_and_without_their_last_number() {
        for (text, release) in [
            ("current", Some(Release::Current)),
            ("0.5", Some(Release::V0_5)),
            ("0.5.0", Some(Release::V0_5)),
            ("0.4", None),
            ("0.5.", None),
            ("0.5.x", None),
            ("0.50", None),
            (env!("CARGO_PKG_VERSION"), None),
            ("", None),
        ] {
            assert_eq!(Release::from_text(text), release, "{text:?}");
        }
    }

    #[test]
    fn the_previous_release_is_written_and_offered_by_its_number() {
        assert_eq!(Release::V0_5.to_toml(), "\"0.5\"");
        assert!(Release::EXPECTED.contains(&Release::V0_5.to_string()));
        assert_eq!(Release::Current.to_toml(), "\"current\"");
    }
}
