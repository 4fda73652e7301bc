//! `longhaul-measure counts`: measurements of `hello5` that depend little on the speed of the machine.
//!
//! A delay that is far longer than all work turns a latency into a count: an orchestration that takes 350 ms with syncs of 50 ms
//! waits for seven of them in a row.

mod sharing;
mod waits;

use std::num::{NonZeroU32, NonZeroUsize};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use longhaul_bench::{
    load::{Errors, Load, Measurements, Pace, Run, Scenario, Usage, drive},
    orchestrators::Plan,
    output::{self, Measured, Output, Rows},
    servers::{ScratchArgs, ScratchServer},
};
use longhaul_client::worker::{History, Registry, Slots};
use longhaul_client::{Client, Worker};
use serde::Serialize;

use self::sharing::{Backlog, Fairness, Workers};
use self::waits::{RoundTrips, Syncs};

/// Maximum time for one orchestration.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Number of a worker's slots of each kind.
pub(crate) const SLOTS: NonZeroU32 = NonZeroU32::new(100).expect("not zero");

/// Arguments of `longhaul-measure counts`.
#[derive(Debug, Args)]
pub(crate) struct CountsArgs {
    /// Parts to measure [default: all]
    #[arg(value_enum, ignore_case = true, value_name = "PART")]
    parts: Vec<Part>,

    /// Extra network latency between nodes in the `round-trips` part, in each direction
    #[arg(long, default_value = "20ms", value_parser = positive_duration)]
    link_delay: Duration,

    /// Number of workers in the `workers` part; the baseline uses 1% of this number
    #[arg(long, default_value = "100")]
    workers: NonZeroUsize,

    /// Number of waiting instances in the `backlog` part
    #[arg(long, default_value = "100000", value_name = "N")]
    backlog: NonZeroUsize,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

/// A part of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Sequential disk syncs and log entries for a single hello5; --sync-delay defaults to 50ms
    Syncs,
    /// Sequential round trips for a single hello5 on three nodes
    RoundTrips,
    /// CPU time for a single hello5 with many workers, compared with few workers
    Workers,
    /// Activities of the least served instance, with a busy worker on one of three nodes
    Fairness,
    /// Turns until the first instance of a backlog ends
    Backlog,
}

/// The counts. Parts that were not measured are `null`.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    version: &'static str,
    syncs: Option<Syncs>,
    round_trips: Option<RoundTrips>,
    workers: Option<Workers>,
    fairness: Option<Fairness>,
    backlog: Option<Backlog>,
}

impl Measured for Report {
    fn rows(&self) -> Rows {
        let parts = [
            self.syncs.as_ref().map(Syncs::row),
            self.round_trips.as_ref().map(RoundTrips::row),
            self.workers.as_ref().map(Workers::row),
            self.fairness.as_ref().map(Fairness::row),
            self.backlog.as_ref().map(Backlog::row),
        ];
        parts.into_iter().flatten().collect()
    }
}

pub(super) async fn run(args: CountsArgs) -> anyhow::Result<ExitCode> {
    let mut report = Report {
        version: env!("CARGO_PKG_VERSION"),
        ..Report::default()
    };
    let parts = Part::value_variants().iter();
    for part in parts.filter(|part| args.parts.is_empty() || args.parts.contains(part)) {
        if let Some(value) = part.to_possible_value() {
            eprintln!("measuring {}", value.get_name());
        }
        match part {
            Part::Syncs => report.syncs = Some(Syncs::measure(&args).await?),
            Part::RoundTrips => report.round_trips = Some(RoundTrips::measure(&args).await?),
            Part::Workers => report.workers = Some(Workers::measure(&args).await?),
            Part::Fairness => report.fairness = Some(Fairness::measure(&args).await?),
            Part::Backlog => report.backlog = Some(Backlog::measure(&args).await?),
        }
    }
    output::print(args.output, &report)
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    let duration = longhaul_cli::typed::duration(text)?;
    match duration.is_zero() {
        true => Err("round trips are counted by their delay, so it must be above 0s".to_owned()),
        false => Ok(duration),
    }
}

pub(crate) async fn start_worker(
    server: &ScratchServer,
    registry: Registry,
    slots: Slots,
) -> anyhow::Result<Worker> {
    let client = Client::connect(&server.endpoint()?).await?;
    Ok(Worker::start(client, registry, slots, History::Streamed))
}

/// Runs `count` hello5 orchestrations, one after the other.
async fn run_alone(server: &ScratchServer, count: u64) -> anyhow::Result<Measurements> {
    run_hello5(std::slice::from_ref(server), NonZeroUsize::MIN, count).await
}

/// Runs `count` hello5 orchestrations through these servers in rotation. The measurements have the CPU time of the first one.
pub(crate) async fn run_hello5(
    servers: &[ScratchServer],
    at_a_time: NonZeroUsize,
    count: u64,
) -> anyhow::Result<Measurements> {
    let mut clients = Vec::new();
    for server in servers {
        clients.push(Client::connect(&server.endpoint()?).await?.into());
    }
    let process = servers.first().and_then(ScratchServer::process);
    let plan = Plan {
        count: 5,
        ..Plan::default()
    };
    let run = Run::new(clients, Scenario::Hello5, plan, 0, TIMEOUT);
    let load = Load {
        pace: Pace::counted(count),
        runners: at_a_time,
        drain_max: TIMEOUT,
    };
    let readings = drive(load, || run.runner(), || Usage::read(process, None)).await;
    check(&Errors::of(&readings.counts))?;
    Ok(Measurements::of(&readings))
}

fn check(errors: &Errors) -> anyhow::Result<()> {
    ensure!(errors.is_none(), "calls have failed: {:?}", errors.by_kind);
    Ok(())
}
