//! The changes that wait in the queue of a schedule's entity, and the status that the schedule will have after them.

use longhaul_http_types::{ActionPermit, ScheduleActions, ScheduleOperation, ScheduleStatus};
use longhaul_partition::Recorded;
use longhaul_work_reports::schedules::Stored;

/// The queued changes of a schedule.
#[derive(Debug, Default)]
pub(crate) struct Queued {
    /// The known changes, oldest first.
    pub(crate) changes: Vec<ScheduleOperation>,
    /// Whether there are operations that the leader has not listed.
    is_incomplete: bool,
}

/// A schedule after its queued changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Missing,
    /// It exists, and only the worker knows its status.
    Unknown,
    Status(ScheduleStatus),
}

impl Queued {
    pub(crate) fn of(record: Option<&Recorded>) -> Self {
        record.map_or_else(Self::default, |it| Self {
            changes: Vec::from_iter(it.next_operations.iter().filter_map(|it| change(&it.name))),
            is_incomplete: (it.next_operations.len() as u64) < it.pending,
        })
    }

    /// Returns whether the schedule will exist.
    pub(crate) fn leaves_schedule(&self, stored: Option<&Stored>) -> bool {
        self.expected(stored) != Expected::Missing
    }

    /// Returns the actions that will be valid.
    pub(crate) fn actions(&self, stored: Option<&Stored>) -> ScheduleActions {
        let expected = self.expected(stored);
        let only_if = |wanted, reason, being: (ScheduleOperation, &'static str)| match expected {
            Expected::Missing => ActionPermit::no("it is being deleted"),
            Expected::Status(status) if status != wanted => match self.changes.contains(&being.0) {
                true => ActionPermit::no(being.1),
                false => ActionPermit::no(reason),
            },
            Expected::Status(_) | Expected::Unknown => ActionPermit::yes(),
        };
        ScheduleActions {
            pause: only_if(
                ScheduleStatus::Active,
                "it is not active",
                (ScheduleOperation::Pause, "it is already being paused"),
            ),
            resume: only_if(
                ScheduleStatus::Paused,
                "it is not paused",
                (ScheduleOperation::Resume, "it is already being resumed"),
            ),
            delete: ActionPermit::yes(),
        }
    }

    fn expected(&self, stored: Option<&Stored>) -> Expected {
        let present = stored.map_or(Expected::Missing, |it| {
            it.status().map_or(Expected::Unknown, Expected::Status)
        });
        let expected = self
            .changes
            .iter()
            .fold(present, |before, change| match (change, before) {
                (ScheduleOperation::Create, Expected::Missing) => {
                    Expected::Status(ScheduleStatus::Active)
                }
                // The SDKs disagree on whether this resumes a paused schedule.
                (ScheduleOperation::Create, _) => Expected::Unknown,
                (ScheduleOperation::Delete, _) | (_, Expected::Missing) => Expected::Missing,
                (ScheduleOperation::Pause, _) => Expected::Status(ScheduleStatus::Paused),
                (ScheduleOperation::Resume, _) => Expected::Status(ScheduleStatus::Active),
                (ScheduleOperation::Update, _) => before,
            });
        match expected {
            Expected::Status(_) if self.is_incomplete => Expected::Unknown,
            _ => expected,
        }
    }
}

/// Recognizes a change by the name of its operation, such as `pause`, `pause_schedule` or `PauseSchedule`.
fn change(operation: &str) -> Option<ScheduleOperation> {
    let name = operation.to_ascii_lowercase();
    Some(
        match name.trim_end_matches("schedule").trim_end_matches('_') {
            "create" => ScheduleOperation::Create,
            "update" => ScheduleOperation::Update,
            "pause" => ScheduleOperation::Pause,
            "resume" => ScheduleOperation::Resume,
            "delete" => ScheduleOperation::Delete,
            _ => return None,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_depend_on_the_queued_changes() {
        for (names, is_incomplete, expected) in [
            ("create_schedule run_schedule", false, (true, true, false)),
            (
                "CreateSchedule PauseSchedule UpdateSchedule",
                false,
                (true, false, true),
            ),
            ("create pause resume", false, (true, true, false)),
            ("create pause", true, (true, true, true)),
            ("create delete pause", false, (false, false, false)),
            ("resume", false, (false, false, false)),
        ] {
            let changes = names.split(' ').filter_map(change).collect();
            let queued = Queued {
                changes,
                is_incomplete,
            };
            let actions = queued.actions(None);
            let found = (
                queued.leaves_schedule(None),
                actions.pause.allowed,
                actions.resume.allowed,
            );
            assert_eq!(found, expected, "{names}");
        }
    }
}
