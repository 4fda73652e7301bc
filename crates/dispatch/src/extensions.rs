//! Optional features of the SDKs that a worker announces, and the work that depends on them.

use longhaul_engine::batch::BatchContext;

use crate::{Class, WorkKind};

/// The name of the entity in which the SDKs keep a schedule.
pub const SCHEDULE_ENTITY: &str = "schedule";

/// The orchestrations that the SDKs register along with that entity.
const SCHEDULE_ORCHESTRATIONS: [&str; 3] = [
    "ExecuteScheduleOperationOrchestrator",
    "ExecuteScheduledTaskOrchestrator",
    "execute_schedule_operation_orchestrator",
];

/// The names of the signal with which a schedule wakes itself for its next run.
const WAKE_UP_SIGNALS: [&str; 2] = ["run_schedule", "RunSchedule"];

/// Returns whether a batch has the signal for the next run of an SDK's schedule, without which that schedule stops for good.
#[must_use]
pub fn wakes_schedule(batch: &BatchContext) -> bool {
    let is_wake_up = |name: &String| {
        WAKE_UP_SIGNALS
            .iter()
            .any(|it| it.eq_ignore_ascii_case(name))
    };
    batch.key.id.entity_name() == Some(SCHEDULE_ENTITY) && batch.names.iter().any(is_wake_up)
}

/// A set of optional SDK features.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// The SDK's scheduled tasks.
    pub schedules: bool,
    /// A store for large payloads, with which the worker resolves references to them.
    pub large_payloads: bool,
}

impl Extensions {
    /// The empty set.
    pub const NONE: Self = Self {
        schedules: false,
        large_payloads: false,
    };

    /// Returns those without which a worker would fail the items of a class.
    pub(crate) fn needed_for(kind: WorkKind, class: &Class) -> Self {
        let is_named = |name: &str| class.name.eq_ignore_ascii_case(name);
        Self {
            schedules: match kind {
                WorkKind::Entity => is_named(SCHEDULE_ENTITY),
                WorkKind::Orchestration => SCHEDULE_ORCHESTRATIONS.into_iter().any(is_named),
                WorkKind::Activity => false,
            },
            large_payloads: class.has_references,
        }
    }

    pub(crate) fn include(self, needed: Self) -> bool {
        (self.schedules || !needed.schedules) && (self.large_payloads || !needed.large_payloads)
    }
}
