//! The gauge for the load of each version, for autoscalers that read Prometheus.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_dispatch::{Backlog, RecentWork, WorkKind};
use longhaul_types::HubName;
use metrics::gauge;

use super::work::HELD_LOAD;

const LOAD: &str = "longhaul_version_load";

/// Maximum number of series in a task hub that have their own version.
const SERIES_MAX: usize = 100;

/// The label value of the versions that are counted together.
const OTHER: &str = "_other";

/// The work of a task hub by kind and version. The version is empty for work that has none.
#[derive(Default)]
pub(super) struct VersionLoads(BTreeMap<(WorkKind, Arc<str>), Counted>);

#[derive(Default)]
struct Counted {
    /// The number of pending and in-flight items.
    now: u64,
    /// The mean number of items at workers in the last seconds.
    recent: f64,
    has_held: bool,
}

impl VersionLoads {
    pub(super) fn add_backlog(&mut self, row: &Backlog) {
        let counted = self.entry(row.kind, row.version.clone());
        counted.now += row.queued + row.out;
        counted.has_held |= row.mismatched > 0;
    }

    pub(super) fn add_recent(&mut self, work: &RecentWork) {
        let version = match work.name {
            Some(_) => work.version.clone(),
            None => Some(OTHER.into()),
        };
        self.entry(work.kind, version).recent += work.mean_out;
    }

    pub(super) fn set_gauges(&self, hub: &HubName) {
        for ((kind, version), load) in self.series() {
            let labels = [
                ("hub", hub.to_string()),
                ("kind", kind.name().to_owned()),
                ("version", version.to_owned()),
            ];
            gauge!(LOAD, &labels).set(load);
        }
    }

    fn entry(&mut self, kind: WorkKind, version: Option<Arc<str>>) -> &mut Counted {
        let key = (kind, version.unwrap_or_default());
        self.0.entry(key).or_default()
    }

    /// Returns the loads above zero. If there are too many, the smallest are added up.
    #[allow(clippy::cast_precision_loss)]
    fn series(&self) -> BTreeMap<(WorkKind, &str), f64> {
        let loads = self.0.iter().map(|(key, it)| {
            let least = if it.has_held { HELD_LOAD } else { 0.0 };
            (key, it.recent.max(it.now as f64).max(least))
        });
        let mut loads = Vec::from_iter(loads.filter(|(_, load)| *load > 0.0));
        loads.sort_by(|a, b| b.1.total_cmp(&a.1));
        let mut series = BTreeMap::new();
        for (rank, ((kind, version), load)) in loads.into_iter().enumerate() {
            let version = if rank < SERIES_MAX { &**version } else { OTHER };
            *series.entry((*kind, version)).or_default() += load;
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_versions_have_a_series_and_idle_ones_have_none() {
        let (mut loads, kind) = (VersionLoads::default(), WorkKind::Activity);
        for now in 0..=SERIES_MAX as u64 + 2 {
            loads.entry(kind, Some(now.to_string().into())).now = now;
        }
        loads.entry(kind, Some("3".into())).recent = 3.5;
        loads.entry(kind, Some("4".into())).recent = 0.5;
        let series = loads.series();
        assert_eq!(series.len(), SERIES_MAX + 1);
        let found = ["0", "2", "3", "4", OTHER].map(|it| series.get(&(kind, it)).copied());
        assert_eq!(found, [None, None, Some(3.5), Some(4.0), Some(3.0)]);
    }

    #[test]
    fn a_version_with_only_held_work_keeps_a_series() {
        let (mut loads, kind) = (VersionLoads::default(), WorkKind::Activity);
        loads.entry(kind, Some("1".into())).has_held = true;
        assert_eq!(loads.series(), BTreeMap::from([((kind, "1"), HELD_LOAD)]));
    }
}
