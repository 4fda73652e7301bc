//! The report of `longhaul-measure cluster`.

use longhaul_bench::output::{Measured, Rows};
use serde::Serialize;

use super::{
    ClusterArgs, capacity::Shared, catch_up::CaughtUp, hello5::Both, idle::Idleness, moves::Moved,
};
use crate::rounds::Rounds;

/// The comparison of three nodes with one. Parts that were not measured are missing.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    version: &'static str,
    /// Length of each measurement, s.
    duration_s: f64,
    /// Number of hello5 orchestrations in flight in the parts that measure throughput.
    concurrency: usize,
    /// Number of hello5 orchestrations started per second in the parts that measure latency.
    rate: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hello5: Option<Rounds<Both>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) idle: Option<Rounds<Idleness>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) moves: Option<Rounds<Moved>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) capacity: Option<Rounds<Shared>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) catch_up: Option<Rounds<CaughtUp>>,
}

impl Report {
    /// Creates a report without any part.
    pub(super) fn of(args: &ClusterArgs) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION"),
            duration_s: args.duration.as_secs_f64(),
            concurrency: args.concurrency.get(),
            rate: args.rate,
            hello5: None,
            idle: None,
            moves: None,
            capacity: None,
            catch_up: None,
        }
    }
}

impl Measured for Report {
    /// Returns whether all parts completed work without failures.
    fn is_clean(&self) -> bool {
        self.hello5.as_ref().is_none_or(Rounds::is_clean)
            && self.idle.as_ref().is_none_or(Rounds::is_clean)
            && self.moves.as_ref().is_none_or(Rounds::is_clean)
            && self.capacity.as_ref().is_none_or(Rounds::is_clean)
            && self.catch_up.as_ref().is_none_or(Rounds::is_clean)
    }

    fn rows(&self) -> Rows {
        let parts = [
            self.hello5.as_ref().map(Rounds::rows),
            self.idle.as_ref().map(Rounds::rows),
            self.moves.as_ref().map(Rounds::rows),
            self.capacity.as_ref().map(Rounds::rows),
            self.catch_up.as_ref().map(Rounds::rows),
        ];
        parts.into_iter().flatten().flatten().collect()
    }
}
