//! Statistics of the last hours about the partitions that this node led, for charts and metrics.
//!
//! ```text
//!   partitions ── counts, every 5 s ───────────┬─► rings: 1 h in steps of 5 s, 6 h in steps of 30 s ─► GetCourse
//!                                              └─► counters and histograms of `/metrics`
//! ```
//!
//! The statistics are kept in memory only, and are lost when the node stops.

mod failing;
mod meters;
mod ring;

use std::sync::Arc;
use std::time::Duration;

use longhaul_node::gauges::HubNames;
use longhaul_partition::{Clock, DispatchStats, Partitions};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::{HubId, Timestamp};
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;

use self::failing::FailureCounts;
use self::meters::Meters;
use self::ring::Ring;

pub(crate) use failing::merge as merge_failing;
pub(crate) use ring::merge;

/// Length of a short step, in seconds.
const SHORT: u32 = 5;
/// Length of a long step, in seconds.
const LONG: u32 = 30;
/// Number of steps of each length that are kept.
const STEPS_MAX: usize = 720;

/// The statistics of the last hours. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RecentStats(Arc<Mutex<Rings>>);

struct Rings {
    /// Time of the first measurement.
    since: Option<Timestamp>,
    short: Ring,
    long: Ring,
    failing: FailureCounts,
}

impl RecentStats {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Rings {
            since: None,
            short: Ring::new(SHORT, STEPS_MAX),
            long: Ring::new(LONG, STEPS_MAX),
            failing: FailureCounts::default(),
        })))
    }

    fn record(&self, now: Timestamp, stats: DispatchStats, workers: &[(HubId, ring::Workers)]) {
        let mut remembered = self.0.lock();
        let Rings {
            since,
            short,
            long,
            failing,
        } = &mut *remembered;
        since.get_or_insert(now);
        short.record(now, &stats, workers);
        long.record(now, &stats, workers);
        failing.record(now, stats.failing, stats.activities);
    }

    /// Returns the requested steps and failures.
    pub(crate) fn to_wire(&self, request: wire::GetCourseRequest, now: Timestamp) -> wire::Course {
        let hub = (request.hub_id != 0).then_some(HubId(request.hub_id));
        let remembered = self.0.lock();
        let ring = match request.step_seconds {
            ..=SHORT => &remembered.short,
            _ => &remembered.long,
        };
        let steps = usize::try_from(request.steps).unwrap_or(usize::MAX);
        let window = Duration::from_secs(u64::from(request.steps) * u64::from(ring.step_seconds()));
        wire::Course {
            steps: ring.newest(steps, now, hub),
            failing: remembered.failing.within(window, now, hub),
            known_since_ms: remembered.since.map_or(0, |since| {
                let oldest = now - ring.window();
                let since = since.max(oldest).since(Timestamp::EPOCH);
                u64::try_from(since.as_millis()).unwrap_or(0)
            }),
        }
    }
}

/// Records the statistics of the partitions that this node leads every 5 s. Never returns.
pub(crate) async fn run(
    series: RecentStats,
    partitions: Partitions,
    clock: Arc<dyn Clock>,
    hubs: HubNames,
) {
    let mut meters = Meters::register();
    let mut interval = tokio::time::interval(Duration::from_secs(SHORT.into()));
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let mut stats = DispatchStats::default();
        for partition in partitions.all_hosted() {
            if let Some(taken) = partition.take_stats() {
                stats.merge(taken);
            }
        }
        let workers = ring::workers(&partitions.worker_streams().streams(None));
        meters.record(&stats, &hubs());
        series.record(clock.now(), stats, &workers);
    }
}
