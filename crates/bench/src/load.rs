//! `longhaul bench run`: puts load on a server and measures it.
//!
//! ```text
//! Pace ──scheduled starts──► runners (fixed number) ──► Scenario over Client ──► Recorder
//!                                                       Host (same process, own connections)
//! ```
//!
//! In scenarios with entities, every operation adds one to a counter. In the report, `right` is true if the sum of the
//! counters at the end is at least the number of acknowledged operations and at most the number of started ones, and no
//! operation is still queued.

mod args;
mod combinations;
mod counts;
mod entities;
mod measurements;
mod monitor;
mod node_cost;
mod pace;
mod process_reading;
mod report;
mod runners;
mod scenario;
mod service;
mod timeline;
mod units;
mod window;

use std::{process::ExitCode, time::Duration};

use longhaul_client::{
    Client,
    worker::{Registry, Slots, Totals},
};
use longhaul_process::Process;

pub use args::RunArgs;
pub use args::{connections_for, positive_rate, threads_default, worker_slots_for};
pub use counts::{Counts, Failure, Recorder};
pub use measurements::{Done, Errors, Latency, Measurements, Usage};
pub use pace::Pace;
pub use runners::{Load, Readings, drive};
pub use scenario::{Run, Scenario, called, run_prefix};
pub use service::Caller;
pub use units::Units;
pub use window::Window;

use super::{interrupted, orchestrators, servers::Target, unless_interrupted};
use node_cost::NodeCost;
use process_reading::ProcessReading;
use report::{Details, Report};
use scenario::Realism;
use service::{Host, Hosts};

/// Runs the scenario against the selected server, or against a scratch server.
pub(super) async fn run(args: RunArgs) -> anyhow::Result<ExitCode> {
    combinations::check(&args)?;
    if args.worker_only {
        return serve_as_worker(&args).await;
    }
    let mut target = unless_interrupted(Target::find(&args.target)).await?;
    let prepared = match args.retention {
        Some(period) => target.use_expiring_hub(period).await,
        // A worker in another process would not know the task hub.
        None if args.no_worker => Ok(()),
        None => {
            target = target.with_own_hub(&args.target).await;
            Ok(())
        }
    };
    let report = match prepared {
        Ok(()) => unless_interrupted(measure(&args, &target)).await,
        Err(error) => Err(error),
    };
    target.release().await?;
    let report = report?;
    crate::output::print(args.output, &report)
}

/// Runs a worker for all scenarios until it is interrupted.
async fn serve_as_worker(args: &RunArgs) -> anyhow::Result<ExitCode> {
    let worker = start_hosts(args, &Target::attach(&args.target).await?).await?;
    eprintln!("serving work items until interrupted");
    interrupted().await?;
    let Totals {
        turns,
        activities,
        operations,
        unanswered,
        streams,
        ..
    } = worker.stop().await;
    eprintln!(
        "completed {turns} turns, {activities} activities and {operations} entity operations, \
         gave back {unanswered} work items, opened {streams} streams"
    );
    Ok(ExitCode::SUCCESS)
}

async fn measure(args: &RunArgs, target: &Target) -> anyhow::Result<Report> {
    let unit_duration = match target.process {
        Some(_) => args.unit_duration,
        // If the server's CPU time is unknown, there is nothing to report in units.
        None => Duration::ZERO,
    };
    let in_flight = args.calls_in_flight();
    let connections = args.connections_for(in_flight);
    let unit = Units::start(
        &std::env::current_exe()?,
        unit_duration,
        in_flight,
        connections,
    )
    .await?;
    let first = unit.measure().await?;

    let worker = match args.no_worker || !args.scenario.needs_worker() {
        true => None,
        false => Some(start_hosts(args, target).await?),
    };
    let client = Client::connect_many(&target.endpoint, args.client_connections()).await?;
    let run = Run::with_realism(
        vec![Caller::over(args.service, client)],
        args.scenario,
        args.plan(),
        args.entities(),
        args.timeout,
        Realism {
            random_ids: args.random_ids,
            document_bytes: args.document_bytes,
        },
    );
    let rss_before = target.process.and_then(Process::rss_bytes);
    let load = Load {
        pace: pace(args),
        runners: args.runners(),
        drain_max: args.timeout,
    };
    let nodes = target.processes();
    let read = || {
        let usage = Usage::read(target.process, worker.as_ref().map(Hosts::totals));
        let by_node: Vec<_> = nodes.iter().copied().map(ProcessReading::of).collect();
        (usage, by_node)
    };
    let driving = drive(load, || run.runner(), read);
    let (readings, samples) = monitor::watch(args, &run, &nodes, driving).await;
    let (readings, (before, after)) = readings.split();
    let entities = run.settle_entities().await?;
    let details = Details {
        retention: match args.retention {
            Some(_) => target.retained().await,
            None => None,
        },
        nodes: std::iter::zip(&before, &after)
            .map(|(before, after)| NodeCost::between(before, after, readings.counts.completed))
            .collect(),
        timeline: timeline::intervals(&samples),
    };
    if let Some(worker) = worker {
        worker.stop().await;
    }

    let unit = first.plus(unit.measure().await?);
    Ok(Report::of(
        args,
        target,
        rss_before,
        &Measurements::of(&readings),
        entities,
        unit.report(),
        details,
    ))
}

fn pace(args: &RunArgs) -> Pace {
    let name = args.scenario.name();
    if let Some(count) = args.orchestrations {
        eprintln!("measuring {name}, {count} in all");
        return Pace::counted(count.get() as u64);
    }
    eprintln!(
        "measuring {name} for {} s after {} s of warm-up",
        args.duration.as_secs_f64(),
        args.warmup.as_secs_f64()
    );
    if let Some(period) = args.retention.filter(|period| *period >= args.warmup) {
        eprintln!(
            "the results include time before any instance expires; to measure only the steady state, \
             set --warmup to more than {period:?}"
        );
    }
    let window = Window::starting_now(args.warmup, args.duration);
    match args.rate {
        Some(rate) => Pace::open(window, rate),
        None => Pace::closed(window),
    }
}

async fn start_hosts(args: &RunArgs, target: &Target) -> anyhow::Result<Hosts> {
    let mut hosts = Vec::new();
    for number in 0..args.workers.get() {
        let name = match number {
            0 => format!("longhaul-bench,{}", std::process::id()),
            _ => format!("longhaul-bench-{number},{}", std::process::id()),
        };
        let endpoint = target.endpoint.clone().with_worker_id(name);
        let client = Client::connect_many(&endpoint, args.worker_connections).await?;
        let slots = Slots::of_each(args.worker_slots());
        hosts.push(Host::start(
            args.service,
            client,
            registry(args),
            slots,
            args.extended_sessions,
        ));
    }
    Ok(Hosts(hosts))
}

/// Returns the worker's orchestrators and activities. Each name becomes a work item filter on the server, so the chain is
/// only registered if it may be used.
fn registry(args: &RunArgs) -> Registry {
    let mut registry = orchestrators::registry();
    if let Some(delay) = args.activity_delay {
        registry = orchestrators::with_slow_echo(registry, delay);
    }
    if args.document_bytes.is_some() || args.worker_only {
        registry = orchestrators::with_chain(registry, args.activity_delay.unwrap_or_default());
    }
    registry
}
