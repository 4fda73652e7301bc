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
mod names;
mod ring;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{DispatchStats, NameStats};
use longhaul_node::gauges::{CountedName, MetricLabels};
use longhaul_partition::{Clock, Partitions};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::{HubId, Timestamp};
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;

use self::failing::FailureCounts;
use self::meters::Meters;
use self::names::EndedCounts;
use self::ring::Ring;

pub(crate) use failing::merge as merge_failing;
pub(crate) use names::merge as merge_names;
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
    failing_workers: FailureCounts,
    ended: EndedCounts,
    /// The labels of the node's metrics, once it records.
    labels: Option<MetricLabels>,
}

impl RecentStats {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Rings {
            since: None,
            short: Ring::new(SHORT, STEPS_MAX),
            long: Ring::new(LONG, STEPS_MAX),
            failing: FailureCounts::default(),
            failing_workers: FailureCounts::default(),
            ended: EndedCounts::default(),
            labels: None,
        })))
    }

    fn record(
        &self,
        now: Timestamp,
        stats: DispatchStats,
        by_name: HashMap<CountedName, NameStats>,
        workers: &[(HubId, ring::Workers)],
    ) {
        let mut remembered = self.0.lock();
        let Rings {
            since,
            short,
            long,
            failing,
            failing_workers,
            ended,
            labels: _,
        } = &mut *remembered;
        since.get_or_insert(now);
        short.record(now, &stats, workers);
        long.record(now, &stats, workers);
        failing.record(now, stats.failing, stats.activities);
        failing_workers.record(now, stats.failing_workers, []);
        ended.record(now, by_name);
    }

    /// Returns the requested steps, failures and stats by name.
    pub(crate) fn to_wire(
        &self,
        request: wire::GetCourseRequest,
        now: Timestamp,
        partitions: &Partitions,
    ) -> wire::Course {
        let labels = self.0.lock().labels.clone().filter(|_| request.names);
        let running = labels.map(|labels| labels.lock().count_running(partitions));
        let hub = (request.hub_id != 0).then_some(HubId(request.hub_id));
        let remembered = self.0.lock();
        let ring = match request.step_seconds {
            ..=SHORT => &remembered.short,
            _ => &remembered.long,
        };
        let steps = usize::try_from(request.steps).unwrap_or(usize::MAX);
        let window = Duration::from_secs(u64::from(request.steps) * u64::from(ring.step_seconds()));
        wire::Course {
            steps: match hub.filter(|_| request.queues) {
                Some(hub) => ring.newest_of_queues(steps, now, hub),
                None => ring.newest(steps, now, hub),
            },
            failing_workers: remembered.failing_workers.within(window, now, hub),
            failing: remembered.failing.within(window, now, hub),
            names: running.map(|running| remembered.ended.within(window, now, hub, running)),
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
    labels: MetricLabels,
) {
    series.0.lock().labels = Some(labels.clone());
    let mut meters = Meters::register();
    let mut interval = tokio::time::interval(Duration::from_secs(SHORT.into()));
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let mut stats = DispatchStats::default();
        for partition in partitions.all_hosted() {
            if let Some(taken) = partition.diagnostics().take_stats() {
                stats.merge(taken);
            }
        }
        let workers = ring::workers(&partitions.worker_streams().streams(None));
        let by_name = {
            let mut labels = labels.lock();
            meters.record(&stats, &labels);
            labels.record_ended(stats.ended.drain())
        };
        series.record(clock.now(), stats, by_name, &workers);
    }
}
