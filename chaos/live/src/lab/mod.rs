//! Everything that a run creates on the machine: network, disks and nodes. It is removed when the lab is dropped.

pub mod disk;
pub mod http;
mod leftovers;
mod members;
pub mod network;
pub mod node;
pub mod run_id;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

use disk::Disk;
use members::Cluster;
use network::{Network, NodeIndex};
use node::{Finding, Membership, Node};
use run_id::RunId;

/// How long nodes may take to form a cluster, or to become ready again.
pub const READY_WITHIN: Duration = Duration::from_secs(60);

/// How long it may take until all replicas are in place again.
const SETTLED_WITHIN: Duration = Duration::from_secs(90);
const LOOK_EVERY: Duration = Duration::from_millis(300);

/// Settings of a lab.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The `longhaul` binary.
    pub binary: PathBuf,
    /// Number of nodes.
    pub nodes: usize,
    /// Number of partitions.
    pub partitions: u32,
    /// Whether to use only loopback addresses and directories, even where more is possible.
    pub plain: bool,
    /// Further sections of each node's configuration.
    pub settings: &'static str,
}

/// Nodes with a network between them.
#[derive(Debug)]
pub struct Lab {
    /// The nodes, by index.
    pub nodes: Vec<Node>,
    /// The network between them.
    pub network: Network,
    /// Further sections of each node's configuration.
    pub settings: &'static str,
    id: RunId,
    directory: Directory,
}

/// A directory that is removed when it is dropped.
#[derive(Debug)]
struct Directory(PathBuf);

impl Drop for Directory {
    fn drop(&mut self) {
        if let Err(failure) = fs::remove_dir_all(&self.0) {
            eprintln!("left behind: {}: {failure}", self.0.display());
        }
    }
}

impl Lab {
    /// Creates the lab. No node is running yet.
    ///
    /// # Errors
    /// If not even loopback addresses and directories are available.
    pub fn build(plan: &Plan) -> Result<Self> {
        let parent = std::env::temp_dir();
        leftovers::remove(&parent);
        let (id, directory) = RunId::claim(&parent)?;
        let directory = Directory(directory);
        leftovers::own(&directory.0)?;
        let network = network(id, plan);
        let membership = Membership {
            partitions: plan.partitions,
            settings: plan.settings,
            peers: if plan.nodes == 1 {
                vec![]
            } else {
                (0..plan.nodes)
                    .map(|index| (node::name(index), network.address(index)))
                    .collect()
            },
        };
        let mut nodes = Vec::with_capacity(plan.nodes);
        for index in 0..plan.nodes {
            let disk = disk(id, index, &directory.0, plan.plain)?;
            nodes.push(Node::prepare(
                index,
                network.address(index),
                network.enter(index),
                &plan.binary,
                &directory.0,
                disk,
                &membership,
            )?);
        }
        Ok(Self {
            nodes,
            network,
            settings: plan.settings,
            id,
            directory,
        })
    }

    /// Returns the number of the run.
    pub fn id(&self) -> RunId {
        self.id
    }

    /// Returns the directory of its files.
    pub fn directory(&self) -> &Path {
        &self.directory.0
    }

    /// Starts all nodes and waits until they are ready.
    ///
    /// # Errors
    /// If one is not ready in time.
    pub async fn start_all(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.start()?;
        }
        self.all_ready().await
    }

    /// Waits until all nodes are ready.
    ///
    /// # Errors
    /// If one is not ready in time.
    pub async fn all_ready(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.ready(READY_WITHIN).await?;
        }
        Ok(())
    }

    /// Returns the leader of each partition, as the nodes report it.
    pub async fn leaders(&self) -> BTreeMap<u32, NodeIndex> {
        let mut leaders = BTreeMap::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let led = node.led().await;
            leaders.extend(led.into_iter().map(|partition| (partition, index)));
        }
        leaders
    }

    /// Waits until every partition has its replicas on the existing nodes, and no emptied node is a voter any more.
    /// From then on, the loss of any minority is tolerated.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn settled(&self) -> Result<()> {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let Some(unsettled) = self.unsettled() else {
                return Ok(());
            };
            ensure!(
                Instant::now() < deadline,
                "after {SETTLED_WITHIN:?}: {unsettled}"
            );
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until all nodes are ready, and health reports nothing that makes the cluster tolerate fewer faults.
    ///
    /// # Errors
    /// If that takes too long, or a node ends.
    pub async fn healthy(&mut self) -> Result<()> {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            self.all_ready().await?;
            let findings = match self.nodes[0].findings() {
                Ok(all) if !all.iter().any(Finding::is_weakness) => return Ok(()),
                findings => findings,
            };
            ensure!(
                Instant::now() < deadline,
                "after {SETTLED_WITHIN:?}, health reports {findings:?}"
            );
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Returns why the cluster is not settled, as the first node reports it.
    fn unsettled(&self) -> Option<String> {
        let printed = self.nodes.first()?.cluster_status();
        let cluster = printed.and_then(|printed| Cluster::parse(&printed));
        match cluster {
            Ok(cluster) => cluster.unsettled(self.nodes.len()),
            Err(failure) => Some(format!("{failure:#}")),
        }
    }

    /// Returns whether more than half of any node's disk is used.
    ///
    /// # Errors
    /// If a disk cannot be queried.
    pub fn is_half_full(&self) -> Result<bool> {
        for node in &self.nodes {
            if node.disk().is_half_full()? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Copies all logs to a directory that is not removed with the lab.
    ///
    /// # Errors
    /// If they cannot be copied.
    pub fn keep_logs(&self, to: &Path) -> Result<()> {
        fs::create_dir_all(to).with_context(|| to.display().to_string())?;
        for file in fs::read_dir(&self.directory.0)? {
            let file = file?;
            if file.file_type()?.is_file() {
                fs::copy(file.path(), to.join(file.file_name()))?;
            }
        }
        Ok(())
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // Processes must end before their disks and namespaces are removed, and those before the directory.
        self.nodes.clear();
    }
}

fn network(id: RunId, plan: &Plan) -> Network {
    if plan.plain {
        return Network::loopback(id, plan.nodes);
    }
    Network::namespaces(id, plan.nodes).unwrap_or_else(|why| {
        println!("no network namespaces, so faults of the network are skipped: {why:#}");
        Network::loopback(id, plan.nodes)
    })
}

fn disk(id: RunId, index: NodeIndex, directory: &Path, plain: bool) -> Result<Disk> {
    let path = directory.join(format!("n{index}"));
    if plain {
        return Disk::directory(path);
    }
    let [in_memory, on_disk] = disk::images(id, index, directory);
    let has_memory = in_memory.parent().is_some_and(Path::is_dir);
    let image = if has_memory { in_memory } else { on_disk };
    match Disk::image(path.clone(), image) {
        Ok(disk) => Ok(disk),
        Err(why) => {
            println!("no disk image for node {index}, so faults of its disk are skipped: {why:#}");
            Disk::directory(path)
        }
    }
}
