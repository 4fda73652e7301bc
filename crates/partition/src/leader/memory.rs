//! Drops the alarms that can have no effect any more, and counts the memory of the work that still waits.

use longhaul_dispatch::report::memory;
use longhaul_engine::{Entity, Instance, InstanceKey, TableFault, Tables};
use longhaul_types::Timestamp;

use super::Leader;
use crate::timers::Alarm;

/// Estimated size of an activity in the list of those that are withheld, in bytes.
const WITHHELD_BYTES: usize = 140;

impl Leader {
    /// Returns the estimated size of its waiting work in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let work = memory::total_bytes(&self.dispatcher) + self.withheld.len() * WITHHELD_BYTES;
        work + self.timers.memory_bytes() + self.symptoms.memory_bytes()
    }

    /// Updates this leader's share of the node's memory for waiting work. Work that the next checkpoint can evict counts as
    /// [unwritten](Leader::unwritten_bytes) instead.
    pub(crate) fn count_memory(&mut self) {
        let bytes = self.memory_bytes();
        let pinned = memory::lease_bytes(&self.dispatcher)
            + memory::instance_slot_bytes(&self.dispatcher)
            + memory::hold_bytes(&self.dispatcher);
        let written = self.indexed.written_bytes.max(pinned).min(bytes);
        self.unwritten_bytes = (bytes - written) as u64;
        self.memory.set(written);
        self.dispatcher
            .memory_counted(self.memory.budget().is_nearly_full());
    }

    /// Drops the alarms of an instance or entity that its record no longer needs.
    pub(super) fn drop_stale_alarms(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        if !self.timers.has_alarms(key) {
            return Ok(());
        }
        if key.id.is_entity() {
            let entity = tables.entity(key)?;
            self.timers.drop_stale(key, |at, alarm| {
                !entity.is_some_and(|it| entity_needs(it, at, alarm))
            });
        } else {
            let instance = tables.instance(key)?;
            self.timers.drop_stale(key, |at, alarm| {
                !instance.is_some_and(|it| instance_needs(it, at, alarm))
            });
        }
        Ok(())
    }
}

fn instance_needs(instance: &Instance, at: Timestamp, alarm: &Alarm) -> bool {
    match alarm {
        Alarm::Cancel(_) => instance.needs_cancellation_step(),
        _ if instance.status.is_terminal() => false,
        Alarm::Fire(timer, _) => timer.execution == instance.execution,
        Alarm::Start(_) => instance.scheduled_start == Some(at),
        Alarm::Terminate(_) | Alarm::Release(_) | Alarm::Expire(_) | Alarm::Run(..) => true,
    }
}

fn entity_needs(entity: &Entity, at: Timestamp, alarm: &Alarm) -> bool {
    match alarm {
        Alarm::Release(_) => !entity.scheduled.is_empty(),
        Alarm::Run(_, batch) => *batch == entity.batches,
        // An expiry that moves is armed again. One before 1970 has failed, and is being repeated.
        Alarm::Expire(_) => at < Timestamp::EPOCH || entity.expires_at().is_some_and(|it| it <= at),
        Alarm::Fire(..) | Alarm::Start(_) | Alarm::Terminate(_) | Alarm::Cancel(_) => true,
    }
}
