//! One node: its configuration, its process, and what it reports about itself.

use std::{
    collections::BTreeSet,
    fmt::Write,
    fs,
    io::{Read, Seek, SeekFrom},
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use longhaul_process::{Child, log_tail};
use serde::Deserialize;

use super::{disk::Disk, http, network::NodeIndex};
use crate::command::{self, run};

/// Port for SDKs.
pub const GRPC_PORT: u16 = 8080;
/// Port for other nodes.
pub const PEER_PORT: u16 = 7070;
/// How long a worker may fail to respond to pings before others get its work. Shorter than the default, so that a round
/// of W2 takes less time.
pub const BUSY_WORKER_TIMEOUT: Duration = Duration::from_secs(40);

const LOOK_EVERY: Duration = Duration::from_millis(20);
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Settings that all nodes of a cluster share.
#[derive(Debug, Clone)]
pub struct Membership {
    /// Number of partitions.
    pub partitions: u32,
    /// Names and addresses of the first nodes, if there are several.
    pub peers: Vec<(String, Ipv4Addr)>,
    /// Further sections of the configuration.
    pub settings: &'static str,
}

/// A finding of `longhaul cluster health`.
#[derive(Debug, Deserialize)]
pub struct Finding {
    /// Its identifier, such as `disk-full`.
    pub kind: String,
    /// Its description.
    pub what: String,
    severity: String,
    affects_availability: bool,
}

impl Finding {
    /// Returns whether the cluster tolerates fewer faults than it should.
    pub fn is_weakness(&self) -> bool {
        self.affects_availability && self.severity != "note"
    }
}

/// A node, and its process if it is running.
#[derive(Debug)]
pub struct Node {
    index: NodeIndex,
    address: Ipv4Addr,
    enter: Vec<String>,
    binary: PathBuf,
    config: PathBuf,
    log: PathBuf,
    process: Option<Child>,
    // After `process`, because fields are dropped in order and the process has files open there.
    disk: Disk,
}

impl Node {
    /// Creates a node that is not running yet, with its files below `directory`.
    ///
    /// # Errors
    /// If the files cannot be written.
    pub fn prepare(
        index: NodeIndex,
        address: Ipv4Addr,
        enter: Vec<String>,
        binary: &Path,
        directory: &Path,
        disk: Disk,
        membership: &Membership,
    ) -> Result<Self> {
        let node = Self {
            index,
            address,
            enter,
            binary: binary.to_owned(),
            config: directory.join(format!("n{index}.toml")),
            log: directory.join(format!("n{index}.log")),
            process: None,
            disk,
        };
        let text = node.configuration(membership) + membership.settings;
        fs::write(&node.config, text)?;
        Ok(node)
    }

    /// Returns its name in the cluster.
    pub fn name(&self) -> String {
        name(self.index)
    }

    /// Returns its address, which is the same for every port.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// Returns its address for SDKs.
    pub fn grpc(&self) -> SocketAddr {
        (self.address, GRPC_PORT).into()
    }

    /// Returns its file system.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns its data directory.
    pub fn data(&self) -> PathBuf {
        self.disk.path().join("data")
    }

    /// Returns the path of its log.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Starts its process, and does not wait for it.
    ///
    /// # Errors
    /// If it is already running, or cannot be started.
    pub fn start(&mut self) -> Result<()> {
        if self.process.is_some() {
            bail!("{} is already running", self.name());
        }
        let config = self
            .config
            .to_str()
            .context("the path is not valid UTF-8")?;
        let binary = self
            .binary
            .to_str()
            .context("the path is not valid UTF-8")?;
        let server = [binary, "server", "--config", config].map(str::to_owned);
        let command = [self.enter.as_slice(), &server].concat();
        self.process = Some(command::start(&self.name(), &command, &self.log)?);
        Ok(())
    }

    /// Returns whether it was started, and neither ended nor found to have ended since.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the running process.
    ///
    /// # Errors
    /// If it was not started, or was killed.
    pub fn process(&mut self) -> Result<&mut Child> {
        let name = name(self.index);
        self.process
            .as_mut()
            .with_context(|| format!("{name} does not run"))
    }

    /// Kills it.
    ///
    /// # Errors
    /// If it has ended before.
    pub fn kill(&mut self) -> Result<()> {
        Ok(self.take_process()?.kill()?)
    }

    /// Stops it with SIGTERM.
    ///
    /// # Errors
    /// If it has ended before, does not end in time, or ends with an error.
    pub async fn stop(&mut self, within: Duration) -> Result<()> {
        let status = self.take_process()?.terminate(within).await?;
        ensure!(
            status.success(),
            "{} ended with {status} after SIGTERM",
            self.name()
        );
        Ok(())
    }

    /// Kills it, unless it has ended by itself.
    pub fn end(&mut self) {
        self.process = None;
    }

    /// Cuts the power of its disk, and kills the process, which must be stopped.
    ///
    /// # Errors
    /// If that fails, or the process was not stopped.
    pub fn lose_power(&mut self) -> Result<()> {
        let (name, process) = (self.name(), self.take_process()?);
        ensure!(process.process().is_stopped(), "{name} is not stopped");
        self.disk.lose_power(|| Ok(process.kill()?))
    }

    /// Waits until the node reports that it is ready.
    ///
    /// # Errors
    /// If it ends before that, or is not ready in time.
    pub async fn ready(&mut self, within: Duration) -> Result<()> {
        let address = self.address;
        let probe = || async move {
            let (status, page) = http::get(address, "/readyz", RESPONSE_TIMEOUT).await?;
            ensure!(status == 200, "{status}: {page}");
            Ok(())
        };
        let process = self.process()?;
        let ready = process.ready(within, LOOK_EVERY, probe).await;
        if ready.is_err() && process.ended().is_some() {
            self.end();
        }
        Ok(ready?)
    }

    /// Returns the partitions that it reports to lead; none if it does not respond.
    pub async fn led(&self) -> BTreeSet<u32> {
        led_partitions(&self.metrics().await)
    }

    /// Returns the sum of all series of a metric; 0 if it does not respond.
    pub async fn metric(&self, name: &str) -> f64 {
        sum_of(&self.metrics().await, name)
    }

    async fn metrics(&self) -> String {
        let response = http::get(self.address, "/metrics", RESPONSE_TIMEOUT).await;
        response.map(|(_, page)| page).unwrap_or_default()
    }

    /// Runs a command of the CLI against it, and returns the output.
    ///
    /// # Errors
    /// If the command fails.
    pub fn cli(&self, words: &[&str]) -> Result<String> {
        let binary = self
            .binary
            .to_str()
            .context("the path is not valid UTF-8")?;
        let endpoint = self.endpoint_option();
        let mut words = words.to_vec();
        words.push(&endpoint);
        run(binary, &words)
    }

    fn endpoint_option(&self) -> String {
        format!("--endpoint=http://{}", self.grpc())
    }

    /// Returns its report about the whole cluster, as JSON.
    ///
    /// # Errors
    /// If it does not respond.
    pub fn cluster_status(&self) -> Result<String> {
        self.cli(&["cluster", "status", "-o", "json"])
    }

    /// Returns its id in the cluster, which changes when it joins as a new node.
    ///
    /// # Errors
    /// If it does not respond.
    pub fn id(&self) -> Result<u64> {
        let status: serde_json::Value = serde_json::from_str(&self.cluster_status()?)?;
        let id = status["answered_by"].as_u64();
        id.context("the status does not say which node has answered")
    }

    /// Returns its findings about the health of the whole cluster.
    ///
    /// # Errors
    /// If it does not respond.
    pub fn findings(&self) -> Result<Vec<Finding>> {
        #[derive(Deserialize)]
        struct Health {
            findings: Vec<Finding>,
        }
        // The exit status is not 0 if there are problems.
        let output = Command::new(&self.binary)
            .args(["cluster", "health", "-o", "json"])
            .arg(self.endpoint_option())
            .output()?;
        let health: Health = serde_json::from_slice(&output.stdout)
            .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
        Ok(health.findings)
    }

    /// Returns what it has logged after the first `offset` bytes.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn log_after(&self, offset: u64) -> Result<String> {
        let (mut log, mut text) = (fs::File::open(&self.log)?, Vec::new());
        log.seek(SeekFrom::Start(offset))?;
        log.read_to_end(&mut text)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Returns the end of its log.
    pub fn log_tail(&self) -> String {
        format!("{} says:\n{}", self.name(), log_tail(&self.log))
    }

    fn take_process(&mut self) -> Result<Child> {
        let process = self.process.take();
        process.with_context(|| format!("{} does not run", self.name()))
    }

    fn configuration(&self, membership: &Membership) -> String {
        let data = self.data();
        let (address, name) = (self.address, self.name());
        let mut text = format!(
            "[node]\ndata_dir = {data:?}\n\n[listen]\ngrpc = \"{address}:{GRPC_PORT}\"\ndashboard = \"off\"\nmetrics = \"{address}:{}\"\n",
            http::PORT
        );
        let cluster = format!(
            "\n[grpc]\nbusy_timeout = \"{}s\"\n\n[auth]\nanonymous = \"admin\"\n\n[cluster]\npartitions = {}\n",
            BUSY_WORKER_TIMEOUT.as_secs(),
            membership.partitions
        );
        if membership.peers.is_empty() {
            return text + &cluster;
        }
        let peers: Vec<String> = membership
            .peers
            .iter()
            .map(|(name, address)| format!("\"{name}={address}:{PEER_PORT}\""))
            .collect();
        writeln!(text, "peers = \"{address}:{PEER_PORT}\"").expect("a string takes all");
        text += &cluster;
        write!(
            text,
            "name = \"{name}\"\npeers = [{}]\nadvertise = \"{address}:{PEER_PORT}\"\nplaintext = true\n",
            peers.join(", ")
        )
        .expect("a string takes all");
        text
    }
}

/// Returns the name of a node in the cluster.
pub fn name(index: NodeIndex) -> String {
    format!("n{}", index + 1)
}

/// Returns the partitions that a node leads, as its metrics say.
fn led_partitions(page: &str) -> BTreeSet<u32> {
    let lines = page.lines().filter_map(|line| {
        let labels = line.strip_prefix("longhaul_partition_leader{")?;
        let (labels, value) = labels.split_once("} ")?;
        let partition = labels.split_once("partition=\"")?.1.split('"').next()?;
        (value.trim() == "1").then(|| partition.parse().ok())?
    });
    lines.collect()
}

/// Returns the sum of all series of a metric.
fn sum_of(page: &str, name: &str) -> f64 {
    let values = page.lines().filter_map(|line| {
        let (series, value) = line.rsplit_once(' ')?;
        (series.split('{').next()? == name).then(|| value.parse::<f64>().ok())?
    });
    values.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_series_of_a_metric_are_summed() {
        let page = "# TYPE a counter\na{file=\"b c\"} 1\na 2\na_total 4\n";
        assert_eq!(sum_of(page, "a").to_string(), "3");
    }

    #[test]
    fn leadership_is_read_from_metrics() {
        let page = "# TYPE longhaul_partition_leader gauge\n\
            longhaul_partition_leader{partition=\"0\"} 1\n\
            longhaul_partition_leader{partition=\"1\"} 0\n\
            longhaul_partition_leader{hub=\"a\",partition=\"12\"} 1\n\
            longhaul_partition_pending_timers{partition=\"2\"} 1\n";
        assert_eq!(led_partitions(page), [0, 12].into());
    }
}
