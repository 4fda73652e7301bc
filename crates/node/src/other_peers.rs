//! Asks the other nodes of `cluster.peers` whether they belong to a cluster, without responding to their calls.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use longhaul_cluster::formation::{FormationTransport, GrpcFormationTransport, Peer};
use longhaul_config::Config;
use longhaul_peer::{GrpcConfig, Port, PortSetup, Tcp};
use tokio::net::TcpListener;

use crate::{membership, peer_port};

/// Time between two calls to nodes that do not respond.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// The time that a node has to respond.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The response of one node.
pub(crate) struct PeerStatus {
    pub(crate) name: Box<str>,
    /// The id of its cluster, if it belongs to one; or the reason why that is unknown.
    pub(crate) cluster: Result<Option<[u8; 16]>, String>,
}

/// The other nodes.
pub(crate) struct OtherPeers {
    peers: Vec<Peer>,
    calls: GrpcFormationTransport,
    _port: Port,
}

impl OtherPeers {
    /// Prepares the calls. Returns `None` if the configuration names no other node.
    ///
    /// # Errors
    /// The certificates cannot be used.
    pub(crate) async fn of(config: &Config) -> anyhow::Result<Option<Self>> {
        let (me, mut peers) = (config.node_name(), membership::peers(config));
        peers.retain(|peer| *peer.name != *me);
        if peers.is_empty() {
            return Ok(None);
        }
        // The port is only needed for its calls. No node calls this address.
        let port = Port::open(PortSetup {
            config: GrpcConfig::default(),
            security: peer_port::security(config),
            dial: Arc::new(Tcp),
            listen: Box::new(TcpListener::bind("127.0.0.1:0").await?),
        })?;
        let calls = GrpcFormationTransport(port.calls());
        Ok(Some(Self {
            peers,
            calls,
            _port: port,
        }))
    }

    /// Calls each of them once.
    pub(crate) fn ask(&self) -> impl Future<Output = Vec<PeerStatus>> + Send {
        ask(&self.calls, &self.peers)
    }
}

/// Calls each of `peers` once.
pub(crate) async fn ask(calls: &dyn FormationTransport, peers: &[Peer]) -> Vec<PeerStatus> {
    let asked = peers.iter().map(|peer| async {
        let described = calls.describe(&peer.address);
        let cluster = match tokio::time::timeout(DESCRIBE_TIMEOUT, described).await {
            Ok(Ok(found)) if found.node.name == peer.name => {
                Ok(found.membership.map(|it| it.cluster_id))
            }
            Ok(Ok(found)) => Err(format!(
                "{} has its address, {}",
                found.node.name, peer.address
            )),
            Ok(Err(failure)) => Err(failure.to_string()),
            Err(_) => Err("no answer in time".to_owned()),
        };
        PeerStatus {
            name: peer.name.clone(),
            cluster,
        }
    });
    join_all(asked).await
}
