//! The releases to which an upgraded node can go back.

use longhaul_peer::Versions;

use super::value::{Value, quoted};

/// A release that must be able to continue with the data of this node, and to be in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// This release: all features are used.
    Current,
    /// Release 0.1.
    V0_1,
    /// Release 0.2.
    V0_2,
}

impl Release {
    /// Returns the versions of the protocol between nodes that this node may use. They decide which commands are in the
    /// log, too.
    pub fn versions(self) -> Versions {
        match self {
            Self::Current => Versions::OURS,
            Self::V0_1 => Versions::OF_0_1,
            Self::V0_2 => Versions::OF_0_2,
        }
    }
}

impl Value for Release {
    const EXPECTED: &'static str = "current, 0.2 or 0.1";

    /// Takes full versions too, as `0.1.3`.
    fn from_text(text: &str) -> Option<Self> {
        let without_patch = text
            .rsplit_once('.')
            .filter(|(minor, patch)| minor.contains('.') && patch.parse::<u32>().is_ok());
        match without_patch.map_or(text, |(minor, _)| minor) {
            "current" => Some(Self::Current),
            "0.1" => Some(Self::V0_1),
            "0.2" => Some(Self::V0_2),
            _ => None,
        }
    }

    fn to_toml(&self) -> String {
        quoted(match self {
            Self::Current => "current",
            Self::V0_1 => "0.1",
            Self::V0_2 => "0.2",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_read_with_and_without_their_last_number() {
        for (text, release) in [
            ("current", Some(Release::Current)),
            ("0.1", Some(Release::V0_1)),
            ("0.1.0", Some(Release::V0_1)),
            ("0.2", Some(Release::V0_2)),
            ("0.2.1", Some(Release::V0_2)),
            ("0.1.", None),
            ("0.1.x", None),
            ("0.10", None),
            ("0.3", None),
            ("", None),
        ] {
            assert_eq!(Release::from_text(text), release, "{text:?}");
        }
    }
}
