//! Measures how long a node needs to catch up after a downtime, and the latency of calls meanwhile.
//!
//! The node leads no partitions when it is stopped, so that changes of leadership do not affect the measurement. It has
//! caught up when it has applied, for every partition, the entries that the other nodes had applied when it started.
//! Clients and workers are connected to the other nodes.

use std::{
    slice,
    time::{Duration, Instant},
};

use anyhow::ensure;
use longhaul_bench::{
    output::{Measured, Rows, ratio, rounded},
    servers::Stop,
};
use serde::Serialize;
use tokio::time::sleep;

use super::{
    ClusterArgs,
    traffic::{Fared, Traffic},
};
use crate::rounds::{Ratio, Round};
use crate::servers::{
    leaders::{self, Lead},
    nodes::{Nodes, last_name},
    progress::Progress,
};

/// The interval between checks of the number of written entries.
const WRITE_FOR: Duration = Duration::from_secs(1);
/// The interval between checks whether the node has caught up, and thus the precision of the result.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(300);

/// The measurements of a node that was down.
#[derive(Debug, Clone, Serialize)]
pub(super) struct CaughtUp {
    /// Time from the node's start until it had caught up, s.
    after_s: f64,
    /// The p99 latency meanwhile, divided by that before the node was stopped.
    p99: Option<f64>,
    /// Number of log entries that the node lacked when it started.
    entries: u64,
    before: Fared,
    meanwhile: Fared,
}

pub(super) async fn round(args: &ClusterArgs, nodes: &mut Nodes) -> anyhow::Result<CaughtUp> {
    let mut admin = nodes.admin().await?;
    leaders::arrange(&mut admin, Lead::AllBut(last_name())).await?;
    let (_, others) = nodes.servers().split_last().expect("there are three");
    let traffic = Traffic::start(args, others).await?;
    traffic.with_background_load(sleep(args.warmup)).await;
    let ((), before) = traffic.with_background_load(sleep(args.duration)).await;

    let had = Progress::of(nodes.servers()).await?.entries();
    nodes.last()?.stop(Stop::Gracefully).await?;
    let entries = write(args, nodes, &traffic, had).await?;
    let (after, meanwhile) = traffic.with_background_load(catch_up(nodes)).await;
    let after = after?;
    traffic.stop().await;
    leaders::arrange(&mut admin, Lead::All).await?;
    Ok(CaughtUp::of(after, entries, before, meanwhile))
}

/// Runs orchestrations on the other nodes until they have written `--entries` more log entries. Returns their number.
async fn write(
    args: &ClusterArgs,
    nodes: &Nodes,
    traffic: &Traffic<'_>,
    had: u64,
) -> anyhow::Result<u64> {
    let (_, others) = nodes.servers().split_last().expect("there are three");
    loop {
        let written = Progress::of(others).await?.entries().saturating_sub(had);
        if written >= args.entries.get() {
            return Ok(written);
        }
        let seen = traffic.saturate(&[], Duration::ZERO, WRITE_FOR).await;
        ensure!(
            seen.orchestrations > 0,
            "two of three nodes complete nothing: {}",
            seen.text()
        );
    }
}

/// Starts the stopped node and waits until it has caught up with the others.
async fn catch_up(nodes: &mut Nodes) -> anyhow::Result<Duration> {
    let began = Instant::now();
    nodes.last()?.start().await?;
    let (last, others) = nodes.servers().split_last().expect("there are three");
    let mut missing = Progress::of(others).await?;
    loop {
        missing.retain_missing(&Progress::of(slice::from_ref(last)).await?);
        if missing.is_empty() {
            return Ok(began.elapsed());
        }
        ensure!(
            began.elapsed() < CAUGHT_UP_WITHIN,
            "after {CAUGHT_UP_WITHIN:?} the node still lacks {missing:?}"
        );
        sleep(LOOK_INTERVAL).await;
    }
}

impl CaughtUp {
    fn of(after: Duration, entries: u64, before: Fared, meanwhile: Fared) -> Self {
        Self {
            after_s: rounded(after.as_secs_f64()),
            p99: ratio(meanwhile.latency_ms.p99, before.latency_ms.p99),
            entries,
            before,
            meanwhile,
        }
    }
}

impl Round for CaughtUp {
    fn ratios(&self) -> Vec<Ratio> {
        vec![
            Ratio {
                label: "catch-up: done after",
                value: Some(self.after_s),
                of: "s",
            },
            Ratio {
                label: "  p99 meanwhile",
                value: self.p99,
                of: "of that before",
            },
        ]
    }
}

impl Measured for CaughtUp {
    fn rows(&self) -> Rows {
        vec![
            ("  missed", format!("{} entries", self.entries)),
            ("  before", self.before.text()),
            ("  meanwhile", self.meanwhile.text()),
        ]
    }

    fn is_clean(&self) -> bool {
        self.before.failed() + self.meanwhile.failed() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_meanwhile_is_compared_with_that_before() {
        let caught_up = CaughtUp::of(
            Duration::from_millis(2_500),
            100_000,
            Fared::of_test(10.0),
            Fared::of_test(15.0),
        );
        assert_eq!((caught_up.after_s, caught_up.p99), (2.5, Some(1.5)));
        assert!(caught_up.is_clean());
    }
}
