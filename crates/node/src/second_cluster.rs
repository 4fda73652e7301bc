//! Notices a node of `cluster.peers` that serves another cluster instead of joining this one. That happens if a node of the old
//! cluster comes back after a restore, and both clusters then run the same orchestrations.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::formation::{FormationTransport, Peer};
use longhaul_http_types::{Phrase, phrase};
use longhaul_peer::ClusterId;
use longhaul_proto::admin::v1::{Finding, Severity};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::findings::{FindingKind, finding};
use crate::other_peers::{self, PeerStatus};

/// Time between two calls to a listed node that has never joined.
const INTERVAL: Duration = Duration::from_secs(5);

const ADVICE: &str = "after a restore, both clusters may run the same orchestrations: stop the nodes of one of them now, and empty \
                      their data directories; otherwise, correct cluster.peers";

/// The findings about such nodes. Clones share them.
#[derive(Clone, Default)]
pub struct SecondCluster(Arc<Mutex<Vec<Finding>>>);

impl SecondCluster {
    /// Returns the result of the last calls.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        self.0.lock().clone()
    }

    /// Calls the nodes of `peers` until all of them have joined.
    pub(crate) async fn watch(
        self,
        calls: Arc<dyn FormationTransport>,
        mut peers: Vec<Peer>,
        catalog: watch::Receiver<Arc<Catalog>>,
    ) {
        while !peers.is_empty() {
            let catalog = catalog.borrow().clone();
            peers.retain(|peer| !catalog.members.has_ever_had(&peer.name));
            let statuses = other_peers::ask(&*calls, &peers).await;
            let ours = catalog.spec.cluster_id;
            let found: Vec<_> = statuses.iter().filter_map(|it| judge(ours, it)).collect();
            if found != self.findings() {
                for Finding { what, advice, .. } in &found {
                    tracing::warn!("{what}; {advice}");
                }
                *self.0.lock() = found;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn judge(ours: [u8; 16], status: &PeerStatus) -> Option<Finding> {
    let theirs = status.cluster.clone().ok()?.filter(|it| *it != ours)?;
    let what = phrase!(
        "the peer {name} runs, but belongs to another cluster, {id}",
        name = Phrase::name(&status.name),
        id = Phrase::name(ClusterId(theirs))
    );
    Some(finding(
        Severity::Critical,
        FindingKind::SecondCluster,
        what,
        ADVICE,
    ))
}
