//! `longhaul bench`: measures throughput, latency and resource usage of a server.
//!
//! `bench run` puts load on a server from a native client and worker. It uses the public protocol over real sockets, so
//! it can measure any server that implements it. If there is no `--endpoint` and no server at the default address, it
//! starts `longhaul dev` on a temporary directory, and stops it at the end.
//!
//! The modules are public for `benches/measure`, which builds the developers' benchmarks from them.
//!
//! # The unit
//! CPU time is also reported in *units*: one unit is the server CPU time of one empty unary gRPC call, measured in the
//! same run with as many calls in flight (see [`empty_call`]). Units depend less than microseconds on the machine and
//! its other load.
//!
//! # JSON of `run`
//! All rates are per second over the measured window. Values that could not be measured are `null`.
//!
//! | field | meaning |
//! |---|---|
//! | `service`, `extended_sessions` | the gRPC service that client and worker use, and whether the worker keeps instances in memory |
//! | `scenario`, `count`, `payload_bytes` | the work of one orchestration; for `hello` and `entity-signals`, of one call or signal |
//! | `document_bytes`, `random_ids`, `activity_delay_ms` | the options that make the work more realistic |
//! | `mode`, `concurrency`, `rate` | `closed` loop, `counted` (a fixed number), or `open` loop with `rate` starts per second |
//! | `duration_s`, `warmup_s`, `endpoint`, `spawned` | the conditions of the run; `spawned`: the server was started for it |
//! | `orchestrations`, `orchestrations_per_s` | completed within the window |
//! | `actions`, `actions_per_s` | work items that the worker in this process completed within the window |
//! | `latency_ms` | `p50 p90 p99 p999 max mean count`, from the *scheduled* start to the observed completion |
//! | `errors` | `count`, `unfinished` (orchestrations due but never finished), `by_kind` |
//! | `operations_per_s`, `operations_per_batch` | entity operations that the worker in this process applied within the window |
//! | `entities` | `count asked acknowledged applied queued behind_ms right`: the check of the final states, see [`load`] |
//! | `server` | `pid cpu_us_per_orchestration cpu_us_per_action cpu_cores rss_before_bytes rss_after_bytes` |
//! | `client_cpu_us_per_orchestration` | CPU time of this process, including its worker |
//! | `empty_call` | `cpu_us calls_per_s in_flight`: the unit |
//! | `units_per_orchestration`, `units_per_action` | server CPU time in units |
//! | `orchestrations_to_empty_calls`, `actions_to_empty_calls` | rate per second, divided by the rate of empty calls |
//! | `retention` | with `--retention`: `period_s stored_instances`, as the server reports them after the load |
//! | `nodes` | for each measured process: `pid cpu_us_per_orchestration written_bytes_per_orchestration disk_bytes_per_orchestration threads` |
//! | `nodes[].threads` | by kind (`runtime wal flush compaction other`): `count cpu_us_per_orchestration written_bytes_per_orchestration` |
//! | `timeline` | intervals from the start of the warm-up, summed over `nodes`: `start_s end_s orchestrations orchestrations_per_s cpu_us_per_orchestration disk_bytes_per_orchestration rss_bytes` |

pub mod empty_call;
pub mod load;
pub mod orchestrators;
pub mod output;
pub mod servers;

use std::{future::Future, process::ExitCode};

use anyhow::Context;
use clap::{Args, Subcommand};
use longhaul_types::build::{FULL_SPEED_ADVICE, IS_UNOPTIMIZED};
use tokio::runtime::{self, Runtime};

/// Arguments of `longhaul bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a load test and report throughput, latency and CPU time
    Run(Box<load::RunArgs>),
    /// Serve an empty gRPC call, the unit of cost, until standard input is closed
    #[command(hide = true)]
    EmptyServer(empty_call::ServerArgs),
}

/// Runs the subcommand on its own runtime. Must be called outside any async runtime.
///
/// Returns a failure exit code, after printing the report, if any call to the server failed.
///
/// # Errors
/// Fails if there is no report, for example because the server did not start or the benchmark was interrupted.
pub fn run(args: BenchArgs) -> anyhow::Result<ExitCode> {
    if IS_UNOPTIMIZED && !matches!(args.command, Command::EmptyServer(_)) {
        eprintln!(
            "warning: this build is unoptimized, so the results are not representative; {FULL_SPEED_ADVICE}"
        );
    }
    let runtime = args.command.runtime()?;
    let outcome = runtime.block_on(async {
        match args.command {
            Command::Run(args) => load::run(*args).await,
            Command::EmptyServer(args) => empty_call::serve(args).await,
        }
    });
    // Do not wait for a thread that reads standard input, because it cannot be interrupted. Nothing else is running.
    runtime.shutdown_background();
    outcome
}

impl Command {
    fn runtime(&self) -> std::io::Result<Runtime> {
        let mut builder = runtime::Builder::new_multi_thread();
        if let Self::Run(args) = self {
            builder.worker_threads(args.threads().get());
        }
        builder.enable_all().build()
    }
}

/// Stops `work` on Ctrl-C or SIGTERM. Dropping it kills the child processes that it has started.
pub async fn unless_interrupted<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        outcome = work => outcome,
        interrupt = interrupted() => {
            interrupt?;
            anyhow::bail!("interrupted")
        }
    }
}

/// Resolves on Ctrl-C or SIGTERM.
async fn interrupted() -> anyhow::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for SIGTERM")?;
    tokio::select! {
        interrupt = tokio::signal::ctrl_c() => interrupt.context("cannot listen for Ctrl-C"),
        _ = terminate.recv() => Ok(()),
    }
}
