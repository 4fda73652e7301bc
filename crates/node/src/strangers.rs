//! Finds members at whose address another node runs under their name. They only look down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::formation::FormationTransport;
use longhaul_types::NodeId;

/// The time that a node has to respond.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that runs in place of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stranger {
    /// It has a new data directory. Without a majority, it cannot join.
    Empty,
    /// It belongs to the cluster with this id.
    OfCluster([u8; 16]),
}

/// Asks nodes at the addresses of members.
#[derive(Clone)]
pub struct Strangers(pub(crate) Arc<dyn FormationTransport>);

impl Strangers {
    /// Returns those in place of the members that `is_silent` selects.
    pub async fn ask(
        &self,
        catalog: &Catalog,
        is_silent: impl Fn(NodeId) -> bool,
    ) -> BTreeMap<NodeId, Stranger> {
        let silent = catalog
            .members
            .present()
            .filter(|(node, _)| is_silent(*node));
        let asked = silent.map(|(node, member)| async move {
            let member = &member.described;
            let described = self.0.describe(&member.addresses.peers);
            let found = tokio::time::timeout(DESCRIBE_TIMEOUT, described)
                .await
                .ok()?
                .ok()?;
            let stranger = match found.membership.map(|it| it.cluster_id) {
                Some(id) if id != catalog.spec.cluster_id => Stranger::OfCluster(id),
                _ => Stranger::Empty,
            };
            let is_stranger =
                found.node.name == member.name && found.node.directory != member.directory;
            is_stranger.then_some((node, stranger))
        });
        join_all(Vec::from_iter(asked))
            .await
            .into_iter()
            .flatten()
            .collect()
    }
}
