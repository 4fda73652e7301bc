//! Reads schedules from the state of their entities, and finds out why they don't run as intended.

mod interval;
mod problems;

use longhaul_cron::CRON_ENTITY;
use longhaul_dispatch::SCHEDULE_ENTITY;
use longhaul_engine::query::{EntityQuery, EntityView, Span};
use longhaul_http_types::{ScheduleStatus, Time};
use longhaul_types::{HubId, InstanceId, Timestamp};

pub use self::interval::{Interval, LocalTime, SCHEDULE_ID_CHARS_MAX, Sdk, manual_run_id};
pub use self::problems::{Check, Mailbox, Runs, duplicate_id, last_error};

/// The two kinds of schedules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The server runs it.
    Cron,
    /// A worker runs it, with the scheduled tasks of its SDK.
    Interval,
}

/// A schedule as its entity stores it.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    /// ID of the entity.
    pub entity: InstanceId,
    /// When the entity last ran an operation.
    pub changed_at: Timestamp,
    /// Number of operations that wait for the entity.
    pub backlog: u32,
    /// Settings and state.
    pub state: State,
}

/// The settings and state of a schedule.
#[derive(Clone, Debug, PartialEq)]
pub enum State {
    /// A cron schedule.
    Cron(Box<longhaul_cron::Schedule>),
    /// An interval schedule.
    Interval(Box<Interval>),
    /// An interval schedule in the worker's large payload store, which the server cannot read.
    External,
}

impl Kind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Cron, Self::Interval];

    /// Returns the kind of schedule that an entity ID belongs to, and the schedule's ID.
    #[must_use]
    pub fn of_entity(entity: &str) -> Option<(Self, &str)> {
        let (name, id) = entity.strip_prefix('@')?.split_once('@')?;
        let kind = Self::ALL.into_iter().find(|it| it.entity_name() == name)?;
        Some((kind, id))
    }

    /// Returns the ID of the entity that stores a schedule.
    #[must_use]
    pub fn entity_id(self, schedule: &str) -> InstanceId {
        InstanceId::trusted(format!("@{}@{schedule}", self.entity_name()))
    }

    /// Returns the query for all schedules of this kind in a task hub.
    #[must_use]
    pub fn query(self, hub: HubId) -> EntityQuery {
        EntityQuery {
            hub,
            id_prefix: format!("@{}@", self.entity_name()),
            modified: Span::default(),
            transient: false,
        }
    }

    fn entity_name(self) -> &'static str {
        match self {
            Self::Cron => CRON_ENTITY,
            Self::Interval => SCHEDULE_ENTITY,
        }
    }
}

impl Stored {
    /// Reads the state of an entity. Returns `None` if it is not a readable schedule.
    #[must_use]
    pub fn read(view: &EntityView) -> Option<Self> {
        let json = view.state.as_ref()?;
        let state = match Kind::of_entity(view.id.as_str())?.0 {
            Kind::Cron => State::Cron(longhaul_cron::Schedule::parse(json)?.into()),
            Kind::Interval => State::Interval(Interval::parse(json)?.into()),
        };
        Some(Self::with_state(view, state))
    }

    /// Creates the schedule of an entity whose state is already known.
    #[must_use]
    pub fn with_state(view: &EntityView, state: State) -> Self {
        Self {
            entity: view.id.clone(),
            changed_at: view.modified_at,
            backlog: view.backlog,
            state,
        }
    }

    /// Returns the ID of the schedule.
    #[must_use]
    pub fn id(&self) -> &str {
        Kind::of_entity(self.entity.as_str()).map_or("", |(_, id)| id)
    }

    /// Returns the status; `None` if the server cannot read it.
    #[must_use]
    pub fn status(&self) -> Option<ScheduleStatus> {
        match &self.state {
            State::Cron(it) if it.paused => Some(ScheduleStatus::Paused),
            State::Cron(_) => Some(ScheduleStatus::Active),
            State::Interval(it) => Some(it.status),
            State::External => None,
        }
    }

    /// Returns the instance IDs of up to `count` of the most recent scheduled runs, newest first. For an interval schedule,
    /// they assume that it was neither paused nor changed.
    #[must_use]
    pub fn recent_runs(&self, count: usize) -> Vec<String> {
        match &self.state {
            State::Cron(it) => {
                let runs = it.runs.iter().take(count);
                Vec::from_iter(runs.map(|due| longhaul_cron::run_id(self.id(), *due)))
            }
            State::Interval(it) => it.recent_runs(self.id(), count),
            State::External => Vec::new(),
        }
    }
}

fn timestamp(time: Time) -> Timestamp {
    let (seconds, nanos) = time.parts();
    Timestamp { seconds, nanos }
}
