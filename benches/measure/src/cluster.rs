//! `longhaul-measure cluster`: compares throughput and cost of three nodes with those of one.
//!
//! | part | measures | compared with |
//! |---|---|---|
//! | `hello5` | throughput and CPU time under full load | a single node |
//! | `idle` | CPU usage of all nodes without clients | one core |
//! | `moves` | latency while leadership is transferred between nodes | latency without transfers |
//! | `capacity` | CPU time of the busiest node while one, two or all nodes lead partitions | a node that leads all partitions |
//! | `catch-up` | how long a node needs to catch up after a downtime, and latency meanwhile | latency before |
//!
//! Every round measures both sides of a ratio one after the other, and the next round does so in the opposite order, so
//! that changes of the machine's speed affect both sides. The report shows the median round and the ratios of all
//! rounds. Clients and workers are connected to all nodes, as behind a load balancer; for `capacity`, only to the nodes
//! that lead partitions.

mod background_load;
mod capacity;
mod catch_up;
mod hello5;
mod idle;
mod moves;
mod report;
mod traffic;

use std::{
    num::{NonZeroU64, NonZeroUsize},
    process::ExitCode,
    time::Duration,
};

use clap::{Args, ValueEnum};
use longhaul_bench::{
    load::{positive_rate, threads_default},
    output::{self, Output},
    servers::ScratchArgs,
};

use crate::{rounds::Rounds, servers::nodes::Nodes};
pub(crate) use report::Report;

/// Arguments of `longhaul-measure cluster`.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    /// Parts to measure [default: all]
    #[arg(value_enum, ignore_case = true, value_name = "PART")]
    parts: Vec<Part>,

    /// Duration of each measurement; a comparison takes one measurement per side
    #[arg(short, long, default_value = "20s", value_parser = longhaul_cli::typed::duration)]
    duration: Duration,

    /// Number of times to measure each part
    #[arg(long, default_value = "3")]
    rounds: NonZeroUsize,

    /// Warm-up time before each measurement
    #[arg(short, long, default_value = "5s", value_parser = longhaul_cli::typed::duration)]
    warmup: Duration,

    /// Number of hello5 orchestrations in flight in the parts that measure throughput
    #[arg(short, long, default_value = "256")]
    concurrency: NonZeroUsize,

    /// Number of hello5 orchestrations started per second in the parts that measure latency
    #[arg(short, long, default_value = "200", value_name = "PER_SECOND", value_parser = positive_rate)]
    rate: f64,

    /// Number of workers on each node
    #[arg(long, default_value = "1")]
    workers: NonZeroUsize,

    /// Extra network latency between nodes, in each direction
    #[arg(long, default_value = "0s", value_parser = longhaul_cli::typed::duration)]
    link_delay: Duration,

    /// Interval between leadership transfers in the `moves` part
    #[arg(long, default_value = "1s", value_parser = longhaul_cli::typed::duration)]
    move_every: Duration,

    /// Number of log entries to write while a node is down in the `catch-up` part
    #[arg(long, default_value = "100000", value_name = "N")]
    entries: NonZeroU64,

    /// Count an orchestration as an error if it takes longer than this
    #[arg(long, default_value = "60s", value_parser = longhaul_cli::typed::duration)]
    timeout: Duration,

    /// Number of load generator threads [default: half of the CPU cores, leaving the rest for the server]
    #[arg(long)]
    threads: Option<NonZeroUsize>,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

/// A part of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Throughput and CPU time of three nodes, compared with one
    Hello5,
    /// CPU usage of three idle nodes
    Idle,
    /// Latency and errors while leadership is transferred
    Moves,
    /// CPU time of the busiest node while one, two or three nodes lead partitions
    Capacity,
    /// Time for a node to catch up after an outage, and the latency during that time
    CatchUp,
}

impl ClusterArgs {
    /// Returns the number of threads for clients and workers together.
    pub(super) fn threads(&self) -> NonZeroUsize {
        self.threads.unwrap_or_else(threads_default)
    }

    fn asks_for(&self, part: Part) -> bool {
        self.parts.is_empty() || self.parts.contains(&part)
    }
}

pub(super) async fn run(args: ClusterArgs) -> anyhow::Result<ExitCode> {
    eprintln!("starting three nodes");
    let mut cluster = Nodes::cluster(&args.scratch, args.link_delay).await?;
    let mut report = Report::of(&args);
    // Measure this first, before any load whose background work would still use CPU.
    if args.asks_for(Part::Idle) {
        let round = async |_| idle::round(&args, &cluster).await;
        report.idle = Some(Rounds::measure("idle", args.rounds, round).await?);
    }
    if args.asks_for(Part::Hello5) {
        let mut single = Nodes::single(&args.scratch).await?;
        let round = async |order| hello5::round(&args, [&single, &cluster], order).await;
        report.hello5 = Some(Rounds::measure("hello5", args.rounds, round).await?);
        single.stop().await?;
    }
    if args.asks_for(Part::Moves) {
        let round = async |_| moves::round(&args, &cluster).await;
        report.moves = Some(Rounds::measure("moves", args.rounds, round).await?);
    }
    if args.asks_for(Part::Capacity) {
        let round = async |order| capacity::round(&args, &cluster, order).await;
        report.capacity = Some(Rounds::measure("capacity", args.rounds, round).await?);
    }
    if args.asks_for(Part::CatchUp) {
        let round = async |_| catch_up::round(&args, &mut cluster).await;
        report.catch_up = Some(Rounds::measure("catch-up", args.rounds, round).await?);
    }
    cluster.stop().await?;
    output::print(args.output, &report)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: ClusterArgs,
    }

    fn parse(line: &str) -> Result<ClusterArgs, String> {
        Cli::try_parse_from(line.split(' '))
            .map(|cli| cli.args)
            .map_err(|rejection| rejection.to_string())
    }

    #[test]
    fn parts_are_named_or_all() {
        let some = parse("cluster idle catch-up --rounds 1 --duration 2s").expect("well-formed");
        let asked = |args: &ClusterArgs| {
            Part::value_variants()
                .iter()
                .filter(|part| args.asks_for(**part))
                .count()
        };
        assert!(some.asks_for(Part::Idle) && some.asks_for(Part::CatchUp));
        assert_eq!(asked(&some), 2);
        assert_eq!(asked(&parse("cluster").expect("well-formed")), 5);
        for (line, says) in [
            ("cluster speed", "possible values"),
            ("cluster --entries 0", "entries"),
            ("cluster --rate=-1", "rate"),
        ] {
            let rejection = parse(line).expect_err(line);
            assert!(rejection.contains(says), "{line}: {rejection}");
        }
    }
}
