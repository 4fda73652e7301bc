//! Heartbeats of running activities.

use longhaul_dispatch::ItemStatus;
use longhaul_http_types::{ActivityHeartbeat, Heartbeat};
use longhaul_partition::{Awaited, Inspection};

/// Returns the latest heartbeat of a work item.
pub(crate) fn of_item(status: &ItemStatus) -> Option<Heartbeat> {
    status.heartbeat.as_ref().map(|it| Heartbeat {
        at: super::time(it.at),
        progress: it.progress.as_deref().map(str::to_owned),
    })
}

/// Returns the activities of an instance that have sent a heartbeat.
pub(crate) fn of_instance(inspection: &Inspection) -> Vec<ActivityHeartbeat> {
    let heartbeats = inspection.awaited.iter().filter_map(|awaited| {
        let Awaited::Activity {
            task_id,
            name,
            standing,
            ..
        } = awaited
        else {
            return None;
        };
        Some(ActivityHeartbeat {
            heartbeat: of_item(standing.as_ref()?)?,
            task_id: *task_id,
            name: name.to_string(),
        })
    });
    heartbeats.collect()
}
