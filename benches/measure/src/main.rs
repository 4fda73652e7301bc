//! `longhaul-measure`: the benchmarks behind the manual's numbers, other than `longhaul bench run`.
//!
//! Each starts its own servers from the given `longhaul` binary, on temporary directories, and stops them at the end.
//! The JSON output is the `Report` of its module. [`longhaul_bench`] explains the unit of CPU time.

mod cluster;
mod counts;
mod idle;
mod restart;
mod rounds;
mod scale;
mod sequence;
mod servers;
mod stored;
mod waiting;

use std::{num::NonZeroUsize, path::PathBuf, process::ExitCode};

use clap::{Parser, Subcommand};
use longhaul_bench::{load::threads_default, servers::ScratchArgs, unless_interrupted};
use tokio::runtime;

/// Run a benchmark against temporary Longhaul servers
#[derive(Debug, Parser)]
struct Args {
    /// The `longhaul` binary to measure
    #[arg(long, env = "LONGHAUL_BIN", default_value = "longhaul", global = true)]
    binary: PathBuf,

    #[command(subcommand)]
    benchmark: Benchmark,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// Measure CPU and memory of an idle server
    Idle(idle::IdleArgs),
    /// Measure the memory of many waiting instances, and how long a restart takes with them
    Restart(restart::RestartArgs),
    /// Measure memory and the time to resume after a kill, while millions of work items or timers wait
    Waiting(waiting::WaitingArgs),
    /// Measure whether many stored instances slow down orchestrations and queries
    Stored(stored::StoredArgs),
    /// Measure whether an activity costs more when the history is long
    Sequence(sequence::SequenceArgs),
    /// Compare a cluster of three nodes with a single node
    Cluster(cluster::ClusterArgs),
    /// Count the syncs and round trips of an orchestration, and how fairly work is shared
    Counts(counts::CountsArgs),
    /// Count what an orchestration costs in clusters of several sizes on this machine
    Scale(scale::ScaleArgs),
}

fn main() -> anyhow::Result<ExitCode> {
    let Args {
        binary,
        mut benchmark,
    } = Args::parse();
    if cfg!(debug_assertions) {
        eprintln!(
            "warning: this load generator is unoptimized, so the results are not representative; build it with --release"
        );
    }
    benchmark.scratch().binary = Some(binary);
    let mut builder = runtime::Builder::new_multi_thread();
    if let Some(threads) = benchmark.threads() {
        builder.worker_threads(threads.get());
    }
    let runtime = builder.enable_all().build()?;
    runtime.block_on(unless_interrupted(benchmark.run()))
}

impl Benchmark {
    /// Prints the report, and returns a failure exit code if any call to a server failed.
    async fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Idle(args) => idle::run(args).await,
            Self::Restart(args) => restart::run(args).await,
            Self::Waiting(args) => waiting::run(args).await,
            Self::Stored(args) => stored::run(args).await,
            Self::Sequence(args) => sequence::run(args).await,
            Self::Cluster(args) => cluster::run(args).await,
            Self::Counts(args) => counts::run(args).await,
            Self::Scale(args) => scale::run(args).await,
        }
    }

    fn scratch(&mut self) -> &mut ScratchArgs {
        match self {
            Self::Idle(args) => &mut args.scratch,
            Self::Restart(args) => &mut args.scratch,
            Self::Waiting(args) => &mut args.scratch,
            Self::Stored(args) => &mut args.scratch,
            Self::Sequence(args) => &mut args.scratch,
            Self::Cluster(args) => &mut args.scratch,
            Self::Counts(args) => &mut args.scratch,
            Self::Scale(args) => &mut args.scratch,
        }
    }

    /// Returns the number of threads that generate the load, or `None` for one per core.
    fn threads(&self) -> Option<NonZeroUsize> {
        match self {
            Self::Stored(args) => Some(args.threads()),
            Self::Cluster(args) => Some(args.threads()),
            Self::Counts(_) | Self::Scale(_) => Some(threads_default()),
            Self::Idle(_) | Self::Restart(_) | Self::Waiting(_) | Self::Sequence(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_options_of_all_benchmarks_are_consistent() {
        Args::command().debug_assert();
    }
}
