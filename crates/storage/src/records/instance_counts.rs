//! Numbers of instances by task hub and status, which are a part of the partition's row.

use std::collections::BTreeMap;

use longhaul_engine::Status;
use longhaul_proto::storage::v1::{self as wire, instance_counts as w};
use longhaul_types::HubId;

use super::{Corrupt, values};

/// Number of instances by task hub and status as clients see it. Hubs and statuses without instances are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceCounts(BTreeMap<HubId, BTreeMap<Status, u64>>);

impl InstanceCounts {
    /// Adds instances with the same hub and status.
    pub fn add(&mut self, hub: HubId, status: Status, count: u64) {
        if count > 0 {
            *self.0.entry(hub).or_default().entry(status).or_default() += count;
        }
    }

    /// Removes one instance.
    pub fn remove(&mut self, hub: HubId, status: Status) {
        let of_hub = self.0.entry(hub).or_default();
        let count = of_hub.entry(status).or_default();
        debug_assert!(*count > 0, "the instance was counted");
        *count = count.saturating_sub(1);
        if *count == 0 {
            of_hub.remove(&status);
        }
        if of_hub.is_empty() {
            self.0.remove(&hub);
        }
    }

    /// Returns the number of instances that have not ended for each hub.
    pub fn not_ended(&self) -> impl Iterator<Item = (HubId, u64)> {
        self.0.iter().map(|(hub, of_hub)| {
            let counts = of_hub.iter().filter(|(status, _)| !status.is_terminal());
            (*hub, counts.map(|(_, count)| count).sum())
        })
    }

    /// Returns the counts of one hub.
    #[must_use]
    pub fn of_hub(&self, hub: HubId) -> BTreeMap<Status, u64> {
        self.0.get(&hub).cloned().unwrap_or_default()
    }
}

pub(super) fn to_wire(counts: &InstanceCounts) -> wire::InstanceCounts {
    let counts = counts.0.iter().flat_map(|(hub, of_hub)| {
        of_hub.iter().map(|(status, count)| w::Count {
            hub: hub.0,
            status: status.to_wire(),
            count: *count,
        })
    });
    wire::InstanceCounts {
        counts: counts.collect(),
    }
}

pub(super) fn from_wire(wire: wire::InstanceCounts) -> Result<InstanceCounts, Corrupt> {
    let mut counts = InstanceCounts::default();
    for w::Count { hub, status, count } in wire.counts {
        counts.add(HubId(hub), values::status(status)?, count);
    }
    Ok(counts)
}
