//! Tells a cron schedule whether one of its runs is in progress.

use longhaul_types::Feature;

use super::context::Context;
use super::delivery;
use crate::entity::{cron_entity_id, schedule_of_run};
use crate::key::InstanceKey;
use crate::tables::TableFault;

/// Tells the schedule that a finished run is in progress again, so that later runs wait for it. Only the ID marks an instance as a
/// run, so there may be no such schedule. The signal then has no effect.
pub(crate) fn reopened(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    if !context.has(Feature::ScheduleQueues) {
        return Ok(());
    }
    let Some(schedule) = schedule_of_run(key.id.as_str()) else {
        return Ok(());
    };
    delivery::check_instance(context, key, cron_entity_id(schedule))
}
