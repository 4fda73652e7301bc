//! The lab, workload and workers that a fault acts on.

use std::{ops::RangeInclusive, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use crate::{
    command::run,
    lab::{
        Lab, READY_WITHIN,
        network::NodeIndex,
        node::{Node, PEER_PORT},
    },
    programs::Program,
    rng::Rng,
    workers::Workers,
    workload::Workload,
};

/// How often a connection is probed after its direction was cut or joined.
const PROBES: u32 = 20;
const PROBE_MILLIS: &str = "250";

/// The lab, the workload on it, and the run's random choices.
#[derive(Debug)]
pub struct FaultContext {
    /// The clients, which are busy during the fault.
    pub workload: Workload,
    /// Worker processes.
    pub workers: Workers,
    /// Programs that use official SDKs.
    pub programs: Vec<Program>,
    /// Nodes and network. Last, because fields are dropped in order and the others write into the lab's directory.
    pub lab: Lab,
    /// The run's random choices.
    pub rng: Rng,
    /// Whether pauses are short.
    pub brief: bool,
    /// Number of the current round, from 1.
    pub round: usize,
}

/// One round of a fault. Times are counted from the beginning of the workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Round {
    /// The nodes that were hit. Clients connected to other nodes should notice little.
    pub victims: Vec<NodeIndex>,
    /// When the fault began.
    pub began: Duration,
    /// When the fault had ended.
    pub healed: Duration,
    /// Short description of what happened.
    pub what: String,
}

impl FaultContext {
    /// Returns the time since the workload began.
    pub fn now(&self) -> Duration {
        self.workload.shared.began.elapsed()
    }

    /// Returns the number of nodes.
    pub fn count(&self) -> usize {
        self.lab.nodes.len()
    }

    /// Returns a node.
    pub fn node(&mut self, index: NodeIndex) -> &mut Node {
        &mut self.lab.nodes[index]
    }

    /// Returns the leader of a random partition.
    ///
    /// # Errors
    /// If no node reports that it leads a partition.
    pub async fn leader(&mut self) -> Result<NodeIndex> {
        let leaders: Vec<NodeIndex> = self.lab.leaders().await.into_values().collect();
        ensure!(
            !leaders.is_empty(),
            "no node reports that it leads a partition"
        );
        Ok(self.rng.pick(&leaders))
    }

    /// Returns a random node.
    pub fn any(&mut self) -> NodeIndex {
        self.rng.index(self.lab.nodes.len())
    }

    /// Returns the choice whose turn it is in this round.
    pub fn in_turn<T: Copy>(&self, choices: &[T]) -> T {
        choices[(self.round - 1) % choices.len()]
    }

    /// Returns every node but one.
    pub fn others(&self, than: NodeIndex) -> Vec<NodeIndex> {
        (0..self.count()).filter(|node| *node != than).collect()
    }

    /// Waits for a random time in this range, or a fifth of it if pauses are short. Returns the time.
    pub async fn linger(&mut self, millis: RangeInclusive<u64>) -> Duration {
        let mut time = self.rng.millis(millis);
        if self.brief {
            time /= 5;
        }
        sleep(time).await;
        time
    }

    /// Starts a node again and waits until it is ready.
    ///
    /// # Errors
    /// If it is not ready in time.
    pub async fn restart(&mut self, index: NodeIndex) -> Result<()> {
        let node = self.node(index);
        node.start()?;
        node.ready(READY_WITHIN).await
    }

    /// Returns a round that began at `began`, hit these nodes, and ends now.
    pub fn over(&self, began: Duration, victims: Vec<NodeIndex>, what: impl Into<String>) -> Round {
        Round {
            victims,
            began,
            healed: self.now(),
            what: what.into(),
        }
    }

    /// Cuts the direction from `from` to `to`, and waits until that has an effect.
    ///
    /// # Errors
    /// If it cannot be cut.
    pub async fn cut(&self, from: NodeIndex, to: NodeIndex) -> Result<()> {
        self.lab.network.cut(from, to)?;
        self.probe_until(from, to, false).await
    }

    /// Restores the direction from `from` to `to`. A connection needs the other direction, too, so nothing is probed
    /// here.
    ///
    /// # Errors
    /// If it cannot be restored.
    pub fn join(&self, from: NodeIndex, to: NodeIndex) -> Result<()> {
        self.lab.network.join(from, to)
    }

    /// Waits until `from` can connect to `to`, or until it cannot, as `reaches` says.
    ///
    /// # Errors
    /// If that does not happen in time.
    pub async fn probe_until(&self, from: NodeIndex, to: NodeIndex, reaches: bool) -> Result<()> {
        for _ in 0..PROBES {
            if self.reaches(from, to)? == reaches {
                return Ok(());
            }
            sleep(Duration::from_millis(10)).await;
        }
        anyhow::bail!("n{from} to n{to}: expected to reach it: {reaches}");
    }

    /// Returns whether `from` can open a connection to the peer port of `to`.
    fn reaches(&self, from: NodeIndex, to: NodeIndex) -> Result<bool> {
        let program = std::env::current_exe()?;
        let program = program.to_str().context("the path is not valid UTF-8")?;
        let address = format!("{}:{PEER_PORT}", self.lab.network.address(to));
        let mut command = self.lab.network.enter(from);
        command.extend([program, "probe", &address, "--millis", PROBE_MILLIS].map(str::to_owned));
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let said = run(words[0], &words[1..])?;
        Ok(said.trim() == "reached")
    }

    /// Kills a node if it is running, and empties its data directory.
    ///
    /// # Errors
    /// If it has ended by itself, or its directory cannot be emptied.
    pub fn empty(&mut self, index: NodeIndex) -> Result<()> {
        let node = self.node(index);
        if node.is_started() {
            node.kill()?;
        }
        let data = node.data();
        std::fs::remove_dir_all(&data).with_context(|| data.display().to_string())
    }
}
