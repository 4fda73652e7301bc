//! Decides which task hubs and orchestration names have labels of their own, and removes the series of deleted task hubs.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use longhaul_telemetry::hub_metrics;
use longhaul_types::{HubId, HubName};
use parking_lot::{Mutex, MutexGuard};

/// Maximum number of hubs whose names are used as labels of metrics.
const LABELLED_HUBS_MAX: usize = 200;

/// Common label of everything beyond a limit. It bounds the number of series, whose memory clients could otherwise fill.
pub const OTHERS: &str = "_other";

/// Returns all hubs with their names.
pub(crate) type HubNames = Box<dyn Fn() -> Vec<(HubId, HubName)> + Send + Sync>;

/// The labels of a node's metrics. Clones refer to the same ones.
#[derive(Clone)]
pub struct MetricLabels(Arc<(HubNames, Mutex<Labels>)>);

/// The labels that are in use.
pub struct Labels {
    existing: HashSet<HubId>,
    hubs: HashMap<HubId, HubName>,
    names: HashSet<(HubId, Arc<str>)>,
    names_max: usize,
    /// The series of running instances that have been set.
    pub(super) running: HashSet<(HubId, Option<Arc<str>>)>,
}

impl MetricLabels {
    pub(crate) fn new(hubs: HubNames, names_max: u32) -> Self {
        let labels = Labels {
            existing: HashSet::new(),
            hubs: HashMap::new(),
            names: HashSet::new(),
            names_max: names_max as usize,
            running: HashSet::new(),
        };
        Self(Arc::new((hubs, Mutex::new(labels))))
    }

    /// Removes the series of deleted task hubs, and returns the labels. Callers hold them while they record, so that no series
    /// comes back after its removal.
    pub fn lock(&self) -> MutexGuard<'_, Labels> {
        let (hubs, labels) = &*self.0;
        let mut labels = labels.lock();
        labels.follow(hubs());
        labels
    }
}

impl Labels {
    fn follow(&mut self, hubs: Vec<(HubId, HubName)>) {
        self.existing = hubs.iter().map(|(hub, _)| *hub).collect();
        let labelled = hubs.into_iter().take(LABELLED_HUBS_MAX).collect();
        for (hub, name) in std::mem::replace(&mut self.hubs, labelled) {
            if !self.hubs.contains_key(&hub) {
                hub_metrics::forget(name.as_str());
            }
        }
        self.names.retain(|(hub, _)| self.existing.contains(hub));
    }

    /// Returns whether a task hub exists.
    #[must_use]
    pub fn exists(&self, hub: HubId) -> bool {
        self.existing.contains(&hub)
    }

    /// Returns the task hubs that have a label of their own.
    #[must_use]
    pub fn hubs(&self) -> &HashMap<HubId, HubName> {
        &self.hubs
    }

    /// Returns the name under which an orchestration is counted, or `None` if it is counted with the others. A name keeps its
    /// slot until its task hub is deleted or the node stops.
    pub fn name(&mut self, hub: HubId, name: Option<Arc<str>>) -> Option<Arc<str>> {
        let key = (hub, name.filter(|name| &**name != OTHERS)?);
        if self.names.len() < self.names_max {
            self.names.insert(key.clone());
        }
        self.names.contains(&key).then_some(key.1)
    }
}

/// Returns a name that a client has chosen as the value of a label. Backslashes are doubled, because the recorder takes them for
/// escapes and would otherwise render two names as the same series.
#[must_use]
pub fn label_value(name: &str) -> String {
    name.replace('\\', r"\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_beyond_the_limit_get_the_slots_of_a_deleted_hub() {
        let hub = |id| {
            (
                HubId(id),
                HubName::parse(&format!("labels{id}")).expect("valid"),
            )
        };
        let shared = MetricLabels::new(Box::new(move || vec![hub(1), hub(2)]), 2);
        let mut labels = shared.lock();
        let mut has_slot = |hub, name: &str| labels.name(HubId(hub), Some(name.into())).is_some();
        assert!(!has_slot(1, OTHERS));
        assert!(has_slot(1, "A") && has_slot(2, "A") && has_slot(1, "A"));
        assert!(!has_slot(2, "B"));
        labels.follow(vec![hub(2)]);
        assert!(labels.name(HubId(2), Some("B".into())).is_some());
    }
}
