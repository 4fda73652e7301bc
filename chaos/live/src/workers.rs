//! The workload's worker processes.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result};
use longhaul_process::Child;

use crate::{
    command,
    lab::network::NodeIndex,
    service::{Front, Service},
    worker::{Way, WorkerArgs},
};

/// Worker processes, each with its own address of the service.
#[derive(Debug)]
pub struct Workers {
    service: Arc<Service>,
    ledger: PathBuf,
    log: PathBuf,
    ways: Vec<Way>,
    running: Vec<Running>,
    started: usize,
    lost: BTreeSet<String>,
}

/// The process comes before its front, because fields are dropped in order and it has to end first.
#[derive(Debug)]
struct Running {
    name: String,
    process: Child,
    _front: Front,
}

impl Workers {
    /// Creates an empty set. Its workers write runs of activities to `ledger`, share a log, and use the `ways` in turn.
    pub fn none(service: Arc<Service>, ledger: PathBuf, log: PathBuf, ways: Vec<Way>) -> Self {
        Self {
            service,
            ledger,
            log,
            ways,
            running: Vec::new(),
            started: 0,
            lost: BTreeSet::new(),
        }
    }

    /// Returns the number of running workers.
    pub fn count(&self) -> usize {
        self.running.len()
    }

    /// Returns whether some of them compute the events of their turns.
    pub fn compute_turns(&self) -> bool {
        self.ways.iter().any(|way| *way != Way::Sidecar)
    }

    /// Returns the file to which they write runs of activities.
    pub fn ledger(&self) -> &Path {
        &self.ledger
    }

    /// Starts one more worker, which prefers the node with its number.
    ///
    /// # Errors
    /// If it cannot be started.
    pub async fn start(&mut self, kind: Kind) -> Result<()> {
        self.start_at(kind, self.running.len()).await
    }

    /// Starts one more worker, which prefers this node.
    ///
    /// # Errors
    /// If it cannot be started.
    pub async fn start_at(&mut self, kind: Kind, preferred: NodeIndex) -> Result<()> {
        let way = self.ways[self.started % self.ways.len()];
        self.started += 1;
        let name = format!("w{}", self.started);
        let front = Front::open(Arc::clone(&self.service), preferred).await?;
        let address = front.address().to_string();
        let repeat = kind == Kind::Repeating;
        let command = WorkerArgs::command(&address, &self.ledger, &name, repeat, way)?;
        self.running.push(Running {
            process: command::start(&name, &command, &self.log)?,
            name,
            _front: front,
        });
        Ok(())
    }

    /// Stops a worker with SIGSTOP.
    ///
    /// # Errors
    /// If there is no such worker, or it does not stop.
    pub fn pause(&mut self, nth: usize) -> Result<()> {
        let running = self.running.get_mut(nth).context("no such worker")?;
        self.lost.insert(running.name.clone());
        Ok(running.process.pause()?)
    }

    /// Resumes a worker that was stopped.
    ///
    /// # Errors
    /// If there is no such worker, or it has ended.
    pub fn resume(&mut self, nth: usize) -> Result<()> {
        let running = self.running.get_mut(nth).context("no such worker")?;
        Ok(running.process.resume()?)
    }

    /// Returns the names of the workers that were killed or stopped.
    pub fn lost(&self) -> &BTreeSet<String> {
        &self.lost
    }

    /// Kills a worker.
    ///
    /// # Errors
    /// If it had ended by itself.
    pub fn kill(&mut self, nth: usize) -> Result<()> {
        let running = self.running.remove(nth);
        self.lost.insert(running.name);
        Ok(running.process.kill()?)
    }

    /// Checks that no worker has ended by itself.
    ///
    /// # Errors
    /// If one has.
    pub fn check_running(&mut self) -> Result<()> {
        let mut all = self.running.iter_mut();
        Ok(all.try_for_each(|it| it.process.check_running())?)
    }

    /// Returns everything that they have printed so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

/// How a worker behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Completes each work item once.
    Ordinary,
    /// Completes each activity several times.
    Repeating,
}
