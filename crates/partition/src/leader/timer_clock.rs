//! Decides which time the timers of an instance go by.

use longhaul_engine::{InstanceKey, Now, TableFault, Tables};

/// Returns whether the timers of an instance use the partition's time.
pub(super) fn uses_partition_time(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: Now,
) -> Result<bool, TableFault> {
    if now.ahead.is_zero() {
        return Ok(true);
    }
    let last = tables.instance(key)?.and_then(|it| it.turn_started_at);
    Ok(now.of_instance(last) == now.at)
}
