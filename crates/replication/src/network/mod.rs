//! Connects replicas of one group on different nodes.

mod fast_election;
mod known_commit;
mod peer;
mod remote;
mod rollback_detection;

use std::{any::Any, fmt, sync::Arc};

use longhaul_wal::GroupId;
use openraft::{network::RaftNetworkFactory, raft::SnapshotResponse};
use tokio::{sync::watch, time};

pub(crate) use self::peer::{Peer, PeerClient, Responses, unreachable};
pub use self::remote::{HeartbeatClock, Network, Offer, RemoteConfig};
pub(crate) use self::rollback_detection::MatchIndexes;
use self::{fast_election::ElectionTrigger, peer::StateSnapshot};
use crate::{
    comparison,
    divergence::{Check, Finished},
    election_guard::ElectionGuard,
    followers::SentSnapshots,
    log_store::LogStore,
    machine::Staging,
    quiet_periods::QuietPeriods,
    types::{NodeId, Raft, TypeConfig, Vote},
};

impl Network {
    /// Returns the factory from which openraft gets the connections of one replica.
    pub(crate) fn of(
        &self,
        group: GroupId,
        node: NodeId,
        match_indexes: MatchIndexes,
        snapshots: SentSnapshots,
    ) -> Connections {
        Connections {
            network: self.clone(),
            group,
            node,
            match_indexes,
            snapshots,
        }
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

/// The parts of a replica that serve the requests of its peers.
#[derive(Clone)]
pub(crate) struct Attached {
    pub(crate) raft: Raft,
    pub(crate) guard: ElectionGuard,
    quiet: QuietPeriods,
    pub(crate) staging: Arc<dyn Staging>,
    pub(crate) log: LogStore,
    finished: watch::Receiver<Finished>,
    candidacy: ElectionTrigger,
}

impl Attached {
    pub(crate) fn new(
        raft: Raft,
        guard: ElectionGuard,
        quiet: QuietPeriods,
        staging: Arc<dyn Staging>,
        log: LogStore,
        finished: watch::Receiver<Finished>,
    ) -> Self {
        Self {
            raft,
            guard,
            quiet,
            staging,
            log,
            finished,
            candidacy: ElectionTrigger::default(),
        }
    }

    /// Installs a snapshot from the leader with this vote. Returns once the entries that the log has in common with it
    /// are durable.
    ///
    /// The leader relies on these entries from then on. A replica that has already applied them keeps its own state,
    /// but its log may still have them in memory only.
    ///
    /// # Errors
    /// The replica has stopped.
    pub(crate) async fn install(
        &self,
        vote: Vote,
        snapshot: StateSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, String> {
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        let response = installed.map_err(|fatal| fatal.to_string())?;
        let flushed = self.log.flush().await;
        flushed.map_err(|fault| fault.to_string())?;
        Ok(response)
    }

    /// Returns the replica's digest of the range of the log that ends with entry `through`, once that entry has been
    /// applied.
    ///
    /// # Errors
    /// The replica has not applied the whole range since it started, or takes longer than five seconds.
    pub(crate) async fn check(mut self, through: u64) -> Result<Check, &'static str> {
        let reached = self.finished.wait_for(|finished| {
            let mut reached = finished.after(through.checked_sub(1));
            reached.next().is_some()
        });
        let finished = time::timeout(comparison::TIMEOUT, reached).await;
        let finished = finished.map_err(|_| "the replica has not applied these entries in time")?;
        let finished = finished.map_err(|_| "the replica has stopped")?;
        let found = finished.find(through);
        found.ok_or("the replica has not applied all of these entries since it started")
    }
}

/// Keeps a replica reachable. Dropping it removes the replica from the network.
pub(crate) type Attachment = Box<dyn Any + Send + Sync>;

/// Creates the connections of one replica.
pub(crate) struct Connections {
    network: Network,
    group: GroupId,
    node: NodeId,
    match_indexes: MatchIndexes,
    snapshots: SentSnapshots,
}

impl RaftNetworkFactory<TypeConfig> for Connections {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, _node: &()) -> PeerClient {
        PeerClient {
            target,
            peer: self.network.connect(self.group, self.node, target),
            match_indexes: self.match_indexes.clone(),
            snapshots: self.snapshots.clone(),
        }
    }
}
