//! A node's wall clock. It follows simulated time, runs fast or slow, and is set forwards or back now and then.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use longhaul_partition::Clock;
use longhaul_types::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Unix time in seconds at which the simulation begins.
const ORIGIN_SECONDS: i128 = 1_700_000_000;
const NANOS: i128 = 1_000_000_000;
/// Speed of a partition's time while it is ahead of real time, with a margin for rounding.
const RUNS_ON: f64 = 0.950_001;

/// A wall clock that outlives the node's processes. Clones share it.
#[derive(Clone, Debug)]
pub struct SimClock(Arc<Mutex<State>>);

/// Simulated time of a cluster, for clocks that do not follow the runtime they are read in.
#[derive(Clone, Debug, Default)]
pub struct TrueTime(Arc<AtomicU64>);

impl TrueTime {
    /// Returns the time since the simulation began.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }

    /// Advances the time.
    pub fn advance(&self, by: Duration) {
        let nanos = u64::try_from(by.as_nanos()).expect("a run is short");
        self.0.fetch_add(nanos, Ordering::Relaxed);
    }
}

#[derive(Debug)]
struct State {
    source: TimeSource,
    /// Parts per million by which the clock runs fast.
    drift_ppm: i64,
    /// Sum of the adjustments made by [`SimClock::set_by`], in nanoseconds.
    offset: i128,
    /// The latest time that a partition can have reached: the latest that the clock has shown, advanced by `RUNS_ON`
    /// since.
    high: Timestamp,
    /// Time since the simulation began when `high` was updated.
    high_since: Duration,
}

/// The time source of a clock.
#[derive(Debug)]
enum TimeSource {
    /// The runtime in which the clock is read. A node has one runtime after another.
    Lives {
        /// Time from the beginning of the simulation to the start of the current process.
        before: Duration,
        /// When the current process started; absent while the node is down.
        since: Option<Instant>,
    },
    /// Simulated time that all nodes share.
    True(TrueTime),
}

impl SimClock {
    /// Creates a clock that follows the current runtime, and runs fast by `drift_ppm` parts per million.
    #[must_use]
    pub fn new(drift_ppm: i64) -> Self {
        Self::on(
            TimeSource::Lives {
                before: Duration::ZERO,
                since: None,
            },
            drift_ppm,
        )
    }

    /// Creates a clock that follows `time`, and runs fast by `drift_ppm` parts per million.
    #[must_use]
    pub fn following(time: TrueTime, drift_ppm: i64) -> Self {
        Self::on(TimeSource::True(time), drift_ppm)
    }

    fn on(source: TimeSource, drift_ppm: i64) -> Self {
        Self(Arc::new(Mutex::new(State {
            source,
            drift_ppm,
            offset: 0,
            high: Timestamp::EPOCH,
            high_since: Duration::ZERO,
        })))
    }

    /// Starts the clock after the node was down for this long. Must be called within the node's runtime.
    pub fn boot(&self, down: Duration) {
        if let TimeSource::Lives { before, since } = &mut self.0.lock().source {
            *before += down;
            *since = Some(Instant::now());
        }
    }

    /// Stops the clock until the node boots again. Must be called within the node's runtime.
    pub fn halt(&self) {
        let mut state = self.0.lock();
        let elapsed = state.source.elapsed();
        if let TimeSource::Lives { before, since } = &mut state.source {
            *before = elapsed;
            *since = None;
        }
    }

    /// Sets the clock forwards, or back if `nanos` is negative.
    pub fn set_by(&self, nanos: i128) {
        self.0.lock().offset += nanos;
    }

    /// Returns the time since the simulation began, without drift and adjustments.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.lock().source.elapsed()
    }

    /// Returns the latest time that a partition of this node can have reached. A partition's time never goes back:
    /// after the clock was set back, it continues from the latest time shown, a little slower than real time.
    #[must_use]
    pub fn high(&self) -> Timestamp {
        self.now();
        self.0.lock().high
    }
}

impl TimeSource {
    fn elapsed(&self) -> Duration {
        match self {
            Self::Lives { before, since } => {
                *before + since.map_or(Duration::ZERO, |since| since.elapsed())
            }
            Self::True(time) => time.elapsed(),
        }
    }
}

impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        let mut state = self.0.lock();
        let elapsed = state.source.elapsed();
        let nanos = i128::try_from(elapsed.as_nanos()).expect("a run is short");
        let drift = nanos * i128::from(state.drift_ppm) / 1_000_000;
        let now = Timestamp::from_nanos(ORIGIN_SECONDS * NANOS + nanos + drift + state.offset);
        let passed = elapsed.saturating_sub(state.high_since);
        let runs_on = state.high + passed.mul_f64(RUNS_ON);
        state.high = runs_on.max(now);
        state.high_since = elapsed;
        now
    }

    fn elapsed(&self) -> Duration {
        self.elapsed()
    }
}
