//! The servers that are compared: a cluster, and a single node. Each node is a process.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use longhaul_bench::servers::{ScratchArgs, ScratchServer, Stop, free_port};
use longhaul_cli::operate::Connection;
use longhaul_process::Process;

use super::leaders::{self, Lead};
use super::slow_link;

/// The number of partitions of the cluster and of the single node, the default of `longhaul server`.
const PARTITIONS: u32 = 8;
const NODES: usize = 3;

/// The running nodes of one cluster.
#[derive(Debug)]
pub(crate) struct Nodes(Vec<ScratchServer>);

impl Nodes {
    /// Starts a single node.
    pub(crate) async fn single(args: &ScratchArgs) -> anyhow::Result<Self> {
        let mut server = ScratchServer::with_settings(args, settings(PARTITIONS, []))?;
        server.start().await?;
        Ok(Self(vec![server]))
    }

    /// Starts three nodes and waits until they have formed a cluster in which every partition has its preferred leader.
    /// Messages between them take `link_delay` longer.
    pub(crate) async fn cluster(args: &ScratchArgs, link_delay: Duration) -> anyhow::Result<Self> {
        Self::of_size(args, (NODES, PARTITIONS), link_delay).await
    }

    /// Does the same with any numbers of nodes and partitions.
    pub(crate) async fn of_size(
        args: &ScratchArgs,
        (nodes, partitions): (usize, u32),
        link_delay: Duration,
    ) -> anyhow::Result<Self> {
        let ports = (0..nodes)
            .map(|_| free_port())
            .collect::<anyhow::Result<Vec<_>>>()?;
        let mut entrances = ports.clone();
        for port in entrances.iter_mut().filter(|_| !link_delay.is_zero()) {
            *port = slow_link::open(*port, link_delay)?;
        }
        let peers = entrances.iter().enumerate();
        let peers = peers.map(|(nth, port)| format!("{}=127.0.0.1:{port}", name(nth)));
        let peers = peers.collect::<Vec<_>>().join(",");
        let server = |nth: usize| {
            let membership = [
                ("LONGHAUL_CLUSTER__NAME", name(nth)),
                ("LONGHAUL_CLUSTER__PEERS", peers.clone()),
                (
                    "LONGHAUL_LISTEN__PEERS",
                    format!("127.0.0.1:{}", ports[nth]),
                ),
            ];
            ScratchServer::with_settings(args, settings(partitions, membership))
        };
        let mut servers: Vec<_> = (0..nodes).map(server).collect::<Result<_, _>>()?;
        // Start them concurrently, because no node serves calls before the cluster is formed.
        try_join_all(servers.iter_mut().map(ScratchServer::start)).await?;
        let nodes = Self(servers);
        leaders::arrange(&mut nodes.admin().await?, Lead::All).await?;
        Ok(nodes)
    }

    pub(crate) fn servers(&self) -> &[ScratchServer] {
        &self.0
    }

    /// Returns the nodes with these names.
    pub(crate) fn named(&self, names: &[String]) -> Vec<&ScratchServer> {
        let servers = self.0.iter().enumerate();
        servers
            .filter(|(nth, _)| names.contains(&name(*nth)))
            .map(|(_, server)| server)
            .collect()
    }

    /// Returns the last node, so that the caller can stop and start it.
    pub(crate) fn last(&mut self) -> anyhow::Result<&mut ScratchServer> {
        self.0.last_mut().context("there is no node")
    }

    pub(crate) fn processes(&self) -> Vec<Option<Process>> {
        self.0.iter().map(ScratchServer::process).collect()
    }

    /// Opens a connection to the Admin service of the first node. Do not keep it open while idle nodes are measured.
    pub(crate) async fn admin(&self) -> anyhow::Result<Connection> {
        let first = self.0.first().context("there is no node")?;
        Ok(Connection::open(&first.endpoint()?).await?)
    }

    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        // Stop them concurrently, because a node without a majority cannot hand over its leadership and would wait for
        // it.
        let stops = self
            .0
            .iter_mut()
            .map(|server| server.stop(Stop::Gracefully));
        try_join_all(stops).await?;
        Ok(())
    }
}

/// Returns the name of the cluster's node number `nth`.
pub(crate) fn name(nth: usize) -> String {
    format!("n{}", nth + 1)
}

/// Returns the name of the node that [`Nodes::last`] returns.
pub(crate) fn last_name() -> String {
    name(NODES - 1)
}

fn settings<const COUNT: usize>(
    partitions: u32,
    more: [(&'static str, String); COUNT],
) -> Vec<(&'static str, String)> {
    let partitions = ("LONGHAUL_CLUSTER__PARTITIONS", partitions.to_string());
    std::iter::once(partitions).chain(more).collect()
}
