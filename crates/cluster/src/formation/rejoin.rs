//! The parts of the formation for a member whose data is damaged: it has another member confirm that the cluster can rebuild its
//! replicas, and later joins that cluster as a new node.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use longhaul_peer::ClusterId;
use longhaul_types::NodeId;

use super::decide::{FormationStep, Seen};
use super::record::Record;
use super::{ClusterMembership, FormationError, Peer};
use crate::durable_file::DurableFile;

/// The request of a member that cannot use its data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamageReport {
    /// Its cluster.
    pub cluster_id: [u8; 16],
    /// Its name.
    pub name: Box<str>,
    /// The damaged file or directory.
    pub file: String,
    /// Whether it is configured to join again even if it was removed from the cluster.
    pub rejoins_if_removed: bool,
}

/// Decides on a running member whether the cluster can do without the data of a damaged one.
pub trait RebuildCheck: Send + Sync {
    /// Returns the other members if it can, and otherwise the reason why that is not certain now.
    fn confirm(&self, report: DamageReport) -> BoxFuture<'_, Result<Vec<Peer>, String>>;
}

/// A node's identity, and the addresses of the members at the time when it joined.
type Recorded = (ClusterMembership, BTreeMap<NodeId, Box<str>>);

/// Reads a formation record, if there is one.
///
/// # Errors
/// It cannot be read.
pub fn recorded_members(file: &DurableFile) -> Result<Option<Recorded>, FormationError> {
    Ok(Record::read(file)?.map(|record| (record.membership, record.nodes)))
}

/// Decides the next step of a node that may only join the cluster with this id.
pub(super) fn decide<'a>(cluster_id: [u8; 16], seen: &[Seen<'a>]) -> FormationStep<'a> {
    let members = seen.iter().filter_map(|Seen { peer, response }| {
        let membership = response.as_ref().ok()?.membership?;
        (membership.cluster_id == cluster_id).then_some(*peer)
    });
    let members = Vec::from_iter(members);
    if members.is_empty() {
        return FormationStep::Wait(vec![format!(
            "this node has set its damaged data aside, but no member of its cluster, {}, responds",
            ClusterId(cluster_id)
        )]);
    }
    FormationStep::Join(members)
}
