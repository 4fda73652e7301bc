//! Counts the syncs and round trips for which a lone `hello5` waits.

use std::time::Duration;

use anyhow::{Context, ensure};
use longhaul_bench::{orchestrators, output::rounded, servers::ScratchServer};
use longhaul_client::worker::Slots;
use serde::Serialize;

use super::{CountsArgs, SLOTS, run_alone, start_worker};
use crate::servers::leaders::{self, Lead};
use crate::servers::nodes::{self, Nodes};
use crate::servers::progress::Progress;

const SYNC_DELAY: Duration = Duration::from_millis(50);

/// Number of orchestrations before a measurement, and in it.
const WARMUP: u64 = 3;
const MEASURED: u64 = 9;

#[derive(Debug, Serialize)]
pub(super) struct Syncs {
    delay_ms: f64,
    /// The median latency, divided by the delay.
    in_a_row: f64,
    log_entries: f64,
}

#[derive(Debug, Serialize)]
pub(super) struct RoundTrips {
    round_trip_ms: f64,
    /// The median latency divided by the round trip, if client and worker are connected to the leader.
    led_here: f64,
    /// The same if they are connected to another node.
    led_elsewhere: f64,
}

impl Syncs {
    pub(super) async fn measure(args: &CountsArgs) -> anyhow::Result<Self> {
        let mut scratch = args.scratch.clone();
        let delay = *scratch.sync_delay.get_or_insert(SYNC_DELAY);
        ensure!(
            !delay.is_zero(),
            "syncs are counted by their delay, so --sync-delay must be above 0s"
        );
        let mut node = Nodes::single(&scratch).await?;
        let server = &node.servers()[0];
        let worker = start_worker(server, orchestrators::registry(), Slots::of_each(SLOTS)).await?;
        run_alone(server, WARMUP).await?;
        let before = Progress::of(node.servers()).await?.entries();
        let measured = run_alone(server, MEASURED).await?;
        let entries = Progress::of(node.servers()).await?.entries() - before;
        worker.stop().await;
        node.stop().await?;
        let delay_ms = delay.as_secs_f64() * 1e3;
        Ok(Self {
            delay_ms,
            in_a_row: rounded(measured.latency.p50 / delay_ms),
            log_entries: rounded(entries as f64 / MEASURED as f64),
        })
    }

    pub(super) fn row(&self) -> (&'static str, String) {
        let Self {
            delay_ms,
            in_a_row,
            log_entries,
        } = self;
        (
            "syncs",
            format!("{in_a_row:.1} of {delay_ms} ms in a row, {log_entries:.1} log entries"),
        )
    }
}

impl RoundTrips {
    pub(super) async fn measure(args: &CountsArgs) -> anyhow::Result<Self> {
        let mut cluster = Nodes::cluster(&args.scratch, args.link_delay).await?;
        let leading = leaders::arrange(&mut cluster.admin().await?, Lead::Some(1)).await?;
        let round_trip_ms = 2.0 * args.link_delay.as_secs_f64() * 1e3;
        let count_on = async |leads: bool| {
            let mut servers = cluster.servers().iter().enumerate();
            let found = servers.find(|(nth, _)| leading.contains(&nodes::name(*nth)) == leads);
            let (_, server) = found.context("there is no such node")?;
            anyhow::Ok(rounded(median_ms(server).await? / round_trip_ms))
        };
        let (led_here, led_elsewhere) = (count_on(true).await?, count_on(false).await?);
        cluster.stop().await?;
        Ok(Self {
            round_trip_ms,
            led_here,
            led_elsewhere,
        })
    }

    pub(super) fn row(&self) -> (&'static str, String) {
        let Self {
            round_trip_ms,
            led_here,
            led_elsewhere,
        } = self;
        let text = format!(
            "{led_elsewhere:.1} of {round_trip_ms} ms in a row if another node leads, {led_here:.1} if the worker's node does"
        );
        ("round trips", text)
    }
}

async fn median_ms(server: &ScratchServer) -> anyhow::Result<f64> {
    let worker = start_worker(server, orchestrators::registry(), Slots::of_each(SLOTS)).await?;
    run_alone(server, WARMUP).await?;
    let measured = run_alone(server, MEASURED).await?;
    worker.stop().await;
    Ok(measured.latency.p50)
}
