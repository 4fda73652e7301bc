//! The operations that clients send to a schedule, and the IDs that belong to it.

use longhaul_engine::entity::schedule_of_run;
use longhaul_types::InstanceId;

use crate::{Backfill, CRON_ENTITY, Changes, Second};

/// A client's operation on a schedule. A rejected one is recorded as a failure of the entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Creates the schedule, with the default settings where none are given.
    Create(Changes),
    /// Changes some settings.
    Update(Changes),
    /// Stops starting runs. Queued runs stay queued, but times that pass during the pause are not caught up.
    Pause,
    /// Continues with the next due time.
    Resume,
    /// Deletes the schedule. Its runs continue.
    Delete,
    /// Counts an instance that was started manually as a run, so that the overlap policy covers it.
    Watch(String),
    /// Queues runs for past due times. Needs [`longhaul_types::Feature::ScheduleQueues`].
    Backfill(Backfill),
    /// Removes the runs of backfills that have not started. Needs the same feature.
    CancelBackfills,
}

impl Request {
    /// Returns the name and the input of the entity operation. Queued operations are stored, so these are part of the data format.
    #[must_use]
    pub fn signal(&self) -> (&'static str, Option<String>) {
        let json = |changes| serde_json::to_string(changes).expect("keys are strings");
        match self {
            Self::Create(changes) => ("create", Some(json(changes))),
            Self::Update(changes) => ("update", Some(json(changes))),
            Self::Pause => ("pause", None),
            Self::Resume => ("resume", None),
            Self::Delete => ("delete", None),
            Self::CancelBackfills => ("cancel-backfills", None),
            Self::Watch(instance) => ("watch", Some(instance.clone())),
            Self::Backfill(backfill) => {
                let json = serde_json::to_string(backfill).expect("keys are strings");
                ("backfill", Some(json))
            }
        }
    }

    /// Reverses [`Request::signal`].
    pub(crate) fn parse(name: &str, input: &str) -> Result<Self, String> {
        let changes = || {
            serde_json::from_str(input)
                .map_err(|error| format!("the settings are invalid: {error}"))
        };
        Ok(match name {
            "create" => Self::Create(changes()?),
            "update" => Self::Update(changes()?),
            "pause" => Self::Pause,
            "resume" => Self::Resume,
            "delete" => Self::Delete,
            "cancel-backfills" => Self::CancelBackfills,
            "backfill" => Self::Backfill(
                serde_json::from_str(input)
                    .map_err(|error| format!("the backfill is invalid: {error}"))?,
            ),
            "watch" => {
                InstanceId::parse(input).map_err(|invalid| invalid.to_string())?;
                Self::Watch(input.to_owned())
            }
            _ => {
                return Err(format!(
                    "the entity name {CRON_ENTITY} is reserved for cron schedules, which have no operation {name:?}"
                ));
            }
        })
    }
}

/// Returns the instance ID of the run that is due at this time, such as `nightly-2027-01-04T05:00:00Z`.
#[must_use]
pub fn run_id(schedule: &str, due: Second) -> String {
    format!("{schedule}-{due}")
}

/// Returns the schedule's ID if an instance ID has the form of [`run_id`].
#[must_use]
pub fn schedule_of_due_run(instance: &str) -> Option<&str> {
    schedule_of_run(instance).filter(|_| instance.ends_with('Z'))
}
