//! `longhaul-measure idle`: measures the startup time of a server, and its CPU and memory while it is idle.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use clap::Args;
use longhaul_bench::{
    output::{self, Measured, Output, Rows, mebibytes, milliseconds, rounded},
    servers::{ScratchArgs, ScratchServer, Stop},
};
use serde::Serialize;
use tokio::time::sleep;

/// Arguments of `longhaul-measure idle`.
#[derive(Debug, Args)]
pub(crate) struct IdleArgs {
    /// Duration of the measurement
    #[arg(short, long, default_value = "10s", value_parser = longhaul_cli::typed::duration)]
    duration: Duration,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

/// Measurements of a server with an empty data directory.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// Time from the start of the process to its first response, ms.
    ready_ms: f64,
    /// Length of the measurement, s.
    duration_s: f64,
    /// CPU usage during the measurement, in percent of one core.
    cpu_percent: f64,
    /// Resident memory at the end.
    rss_bytes: Option<u64>,
    /// Number of threads at the end.
    threads: Option<u64>,
    /// Size of the data directory, which contains no instances.
    data_bytes: u64,
}

pub(super) async fn run(args: IdleArgs) -> anyhow::Result<ExitCode> {
    let mut server = ScratchServer::create(&args.scratch)?;
    let ready = server.start().await?;
    // Even an unused connection would cost the server some CPU.
    drop(ready.client);
    let process = server.process().context("the server has ended")?;
    let before = process.cpu().context("cannot read the server's CPU")?;
    sleep(args.duration).await;
    let spent = process
        .cpu()
        .context("the server has ended")?
        .saturating_sub(before);
    let report = Report {
        ready_ms: milliseconds(ready.after),
        duration_s: rounded(args.duration.as_secs_f64()),
        cpu_percent: rounded(100.0 * spent.as_secs_f64() / args.duration.as_secs_f64()),
        rss_bytes: process.rss_bytes(),
        threads: process.threads(),
        data_bytes: server.data_bytes(),
    };
    server.stop(Stop::Gracefully).await?;
    output::print(args.output, &report)
}

impl Measured for Report {
    fn rows(&self) -> Rows {
        vec![
            (
                "ready",
                format!(
                    "{:.0} ms after its start on an empty directory",
                    self.ready_ms
                ),
            ),
            (
                "CPU",
                format!(
                    "{:.2}% of a core over {} s",
                    self.cpu_percent, self.duration_s
                ),
            ),
            ("memory", mebibytes(self.rss_bytes)),
            (
                "threads",
                self.threads
                    .map_or_else(|| "-".to_owned(), |threads| threads.to_string()),
            ),
            ("data directory", mebibytes(Some(self.data_bytes))),
        ]
    }
}
