//! `longhaul-measure scale`: what one `hello5` costs in clusters of several sizes, whose nodes all run on this machine.
//!
//! Clients and workers are spread over the nodes, and each node has the same number of orchestrations in flight. Costs that stay
//! level mean that nodes on machines of their own add throughput in proportion.

use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use futures::future::join_all;
use longhaul_bench::{
    orchestrators,
    output::{self, Measured, Output, Rows, rounded},
    servers::{ScratchArgs, ScratchServer},
};
use longhaul_client::worker::Slots;
use serde::Serialize;

use crate::counts::{SLOTS, run_hello5, start_worker};
use crate::servers::nodes::Nodes;
use crate::servers::progress::metrics;

/// For how long a cluster is watched without load.
const REST: Duration = Duration::from_secs(5);

/// Arguments of `longhaul-measure scale`.
#[derive(Debug, Args)]
pub(crate) struct ScaleArgs {
    /// Numbers of nodes; each cluster has 4 to 8 partitions for each node
    #[arg(value_name = "NODES", default_values = ["3", "6", "12"], value_parser = value_parser!(u16).range(3..=256))]
    nodes: Vec<u16>,

    /// Number of orchestrations in flight for each node
    #[arg(long, default_value = "32", value_name = "N")]
    concurrency: NonZeroUsize,

    /// Number of orchestrations that are measured in each cluster
    #[arg(long, default_value = "5000", value_name = "N", value_parser = value_parser!(u64).range(1..))]
    orchestrations: u64,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

/// The costs in each cluster.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    version: &'static str,
    clusters: Vec<Costs>,
}

#[derive(Debug, Serialize)]
struct Costs {
    nodes: u16,
    partitions: u16,
    /// For one orchestration, in all nodes together. They include what the nodes do at rest meanwhile.
    hello5: Counts,
    /// For one node and second, without load.
    at_rest: Counts,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize)]
struct Counts {
    /// Frames with calls, claims, work items and notices.
    forward_frames: f64,
    /// All other frames, mostly those of Raft groups.
    raft_frames: f64,
    empty_claims: f64,
    /// Each entry is counted once for all replicas.
    log_entries: f64,
    syncs: f64,
    /// How often a thread was woken.
    wake_ups: f64,
    cpu_ms: f64,
}

pub(super) async fn run(args: ScaleArgs) -> anyhow::Result<ExitCode> {
    let mut clusters = Vec::new();
    for &nodes in &args.nodes {
        eprintln!("measuring {nodes} nodes");
        clusters.push(measure(&args, nodes).await?);
    }
    let report = Report {
        version: env!("CARGO_PKG_VERSION"),
        clusters,
    };
    output::print(args.output, &report)
}

async fn measure(args: &ScaleArgs, nodes: u16) -> anyhow::Result<Costs> {
    let partitions = (4 * nodes).next_power_of_two();
    let mut cluster = Nodes::of_size(
        &args.scratch,
        (nodes.into(), partitions.into()),
        Duration::ZERO,
    )
    .await?;
    let (servers, mut workers) = (cluster.servers(), Vec::new());
    for server in servers {
        workers.push(start_worker(server, orchestrators::registry(), Slots::of_each(SLOTS)).await?);
    }
    let in_flight = args
        .concurrency
        .saturating_mul(NonZeroUsize::new(nodes.into()).unwrap_or(NonZeroUsize::MIN));
    // Each node learns the leaders of the partitions from its first calls.
    run_hello5(
        servers,
        in_flight,
        2 * u64::from(nodes) * u64::from(partitions),
    )
    .await?;

    let (before, began) = (Counts::read(servers).await?, Instant::now());
    tokio::time::sleep(REST).await;
    let rested = Counts::read(servers).await?;
    let at_rest = rested.since(before, began.elapsed().as_secs_f64() * f64::from(nodes));
    run_hello5(servers, in_flight, args.orchestrations).await?;
    let hello5 = Counts::read(servers)
        .await?
        .since(rested, args.orchestrations as f64);

    join_all(workers.into_iter().map(|it| it.stop())).await;
    cluster.stop().await?;
    Ok(Costs {
        nodes,
        partitions,
        hello5,
        at_rest,
    })
}

impl Counts {
    /// Returns the counts of all nodes since their starts.
    async fn read(servers: &[ScratchServer]) -> anyhow::Result<Self> {
        let mut counts = Self::default();
        for server in servers {
            counts.add_metrics(&metrics(server.dashboard_port()).await?);
            let process = server.process();
            counts.wake_ups += process.and_then(|it| it.wake_ups()).unwrap_or(0) as f64;
            counts.cpu_ms += process
                .and_then(|it| it.cpu())
                .unwrap_or_default()
                .as_secs_f64()
                * 1e3;
        }
        Ok(counts)
    }

    fn add_metrics(&mut self, page: &str) {
        /// The default of `cluster.replicas`.
        const REPLICAS: f64 = 3.0;
        let samples = page.lines().filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            Some((series, value.parse::<f64>().ok()?))
        });
        for (series, value) in samples {
            let has = |label: &str| series.contains(&format!("=\"{label}\""));
            match series.split('{').next() {
                Some("longhaul_peer_frames_total") if has("received") => {}
                Some("longhaul_peer_frames_total") if has("forward") => {
                    self.forward_frames += value
                }
                Some("longhaul_peer_frames_total") => self.raft_frames += value,
                Some("longhaul_claims_total") if has("empty") => self.empty_claims += value,
                Some("longhaul_partition_entries_applied_total") => {
                    self.log_entries += value / REPLICAS
                }
                Some("longhaul_wal_batches_total") => self.syncs += value,
                _ => {}
            }
        }
    }

    /// Returns the growth since `before`, divided by `units`.
    fn since(self, before: Self, units: f64) -> Self {
        // The wake-ups of threads that have ended are missing.
        let each =
            |count: fn(&Self) -> f64| rounded((count(&self) - count(&before)).max(0.0) / units);
        Self {
            forward_frames: each(|it| it.forward_frames),
            raft_frames: each(|it| it.raft_frames),
            empty_claims: each(|it| it.empty_claims),
            log_entries: each(|it| it.log_entries),
            syncs: each(|it| it.syncs),
            wake_ups: each(|it| it.wake_ups),
            cpu_ms: each(|it| it.cpu_ms),
        }
    }
}

impl Measured for Report {
    fn rows(&self) -> Rows {
        let row = |cell: &dyn Fn(&Costs) -> String| {
            self.clusters
                .iter()
                .map(|it| format!("{:>9}", cell(it)))
                .collect::<Vec<_>>()
                .concat()
        };
        let counted = |count: fn(&Costs) -> f64| row(&|it| format!("{:.1}", count(it)));
        vec![
            (
                "nodes:partitions",
                row(&|it| format!("{}:{}", it.nodes, it.partitions)),
            ),
            (
                "hello5: forward frames",
                counted(|it| it.hello5.forward_frames),
            ),
            ("  Raft frames", counted(|it| it.hello5.raft_frames)),
            ("  empty claims", counted(|it| it.hello5.empty_claims)),
            ("  log entries", counted(|it| it.hello5.log_entries)),
            ("  syncs", counted(|it| it.hello5.syncs)),
            ("  wake-ups", counted(|it| it.hello5.wake_ups)),
            ("  CPU of all nodes, ms", counted(|it| it.hello5.cpu_ms)),
            (
                "a node at rest: frames/s",
                counted(|it| it.at_rest.forward_frames + it.at_rest.raft_frames),
            ),
            ("  CPU, ms/s", counted(|it| it.at_rest.cpu_ms)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_count_at_their_sender_and_entries_once_for_all_replicas() {
        let mut counts = Counts::default();
        counts.add_metrics(
            r#"# TYPE longhaul_peer_frames_total counter
longhaul_peer_frames_total{class="forward",direction="sent"} 5
longhaul_peer_frames_total{class="forward",direction="received"} 50
longhaul_peer_frames_total{class="raft",direction="sent"} 7
longhaul_claims_total{outcome="items"} 70
longhaul_claims_total{outcome="empty"} 2
longhaul_partition_entries_applied_total{partition="0"} 6
longhaul_partition_entries_applied_total{partition="1"} 3
longhaul_wal_batches_total 4
"#,
        );
        let expected = Counts {
            forward_frames: 5.0,
            raft_frames: 7.0,
            empty_claims: 2.0,
            log_entries: 3.0,
            syncs: 4.0,
            ..Counts::default()
        };
        assert_eq!(counts, expected);
    }
}
