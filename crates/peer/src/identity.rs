//! The identity of a node and the protocol versions that it speaks.

use std::fmt;

use longhaul_types::{FeatureLevel, NodeId, Release};

/// The versions of the inter-node protocol that a release speaks, from the oldest to the newest. Two nodes use the
/// newest version that both speak. [`longhaul_types::Feature`] lists what is new in the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    /// The oldest version.
    pub oldest: u32,
    /// The newest version.
    pub newest: u32,
}

impl Versions {
    /// The versions of this release.
    pub const OURS: Self = Self::of(Release::Current);

    /// Returns the versions that a release speaks. A node that offers only these uses nothing that the release does not know,
    /// also in its logs.
    #[must_use]
    pub const fn of(release: Release) -> Self {
        Self {
            oldest: FeatureLevel::BASELINE.protocol(),
            newest: release.protocol(),
        }
    }

    /// Returns the newest version that both nodes speak; `None` if there is none.
    #[must_use]
    pub fn common(self, other: Self) -> Option<u32> {
        let newest = self.newest.min(other.newest);
        (newest >= self.oldest.max(other.oldest)).then_some(newest)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            return write!(f, "version {}", self.newest);
        }
        write!(f, "versions {} to {}", self.oldest, self.newest)
    }
}

/// The id of a cluster, drawn when it is founded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterId(pub [u8; 16]);

/// The identity that a node sends in its hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster of the node.
    pub cluster: ClusterId,
    /// The id of the node.
    pub node: NodeId,
    /// Grows with every start of the node. A process with a smaller incarnation than a known one is rejected.
    pub incarnation: u64,
    /// Drawn at every start. Two processes on copies of one data directory can have the same incarnation; then the
    /// second one is rejected.
    pub process: u64,
    /// The protocol versions that the node speaks.
    pub speaks: Versions,
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}
