//! Reads one schedule together with its queued operations and its problems.

use longhaul_engine::InstanceKey;
use longhaul_http_types::{ErrorCode, Schedule};
use longhaul_partition::Recorded;
use longhaul_types::InstanceId;
use longhaul_work_reports::schedules::{Check, Kind, Mailbox, Runs, Stored, duplicate_id};

use super::queued::Queued;
use crate::api_error::ApiError;
use crate::state::{ApiState, Hub};

/// The entity for one kind of schedule and one ID. It may contain no schedule.
pub(crate) struct Entity {
    pub(crate) kind: Kind,
    pub(crate) key: InstanceKey,
    pub(crate) stored: Option<Stored>,
    pub(crate) record: Option<Recorded>,
}

impl Entity {
    pub(crate) async fn read(
        api: &ApiState,
        kind: Kind,
        key: InstanceKey,
    ) -> Result<Self, ApiError> {
        let client = api.router().client(&key);
        // In this order, a change that is applied in between is seen twice instead of not at all.
        let record = client.inspect(&key).await?.map(|it| it.record);
        let view = match record {
            Some(_) => client.entity(&key, false).await?,
            None => None,
        };
        let stored = view.as_ref().and_then(super::read);
        Ok(Self {
            kind,
            key,
            stored,
            record,
        })
    }

    pub(crate) fn queued(&self) -> Queued {
        Queued::of(self.record.as_ref())
    }

    /// Returns whether there will be a schedule after the queued changes.
    pub(crate) fn will_exist(&self) -> bool {
        self.queued().leaves_schedule(self.stored.as_ref())
    }
}

/// Reads the entities that a name refers to. A schedule ID refers to one of each kind, and an entity ID only to that entity.
pub(crate) async fn entities(
    api: &ApiState,
    hub: &Hub,
    name: &str,
) -> Result<Vec<Entity>, ApiError> {
    let named = Kind::of_entity(name);
    let kinds = Kind::ALL.into_iter();
    let kinds = kinds.filter(|kind| named.is_none_or(|(only, _)| only == *kind));
    let id = named.map_or(name, |(_, id)| id);
    let read = |kind: Kind| Entity::read(api, kind, InstanceKey::new(hub.id, kind.entity_id(id)));
    futures::future::try_join_all(kinds.map(read)).await
}

/// Returns the entity of the schedule that a request changes or runs.
pub(crate) async fn target(api: &ApiState, hub: &Hub, name: &str) -> Result<Entity, ApiError> {
    let entities = entities(api, hub, name).await?;
    let (mut lasting, others): (Vec<_>, Vec<_>) =
        entities.into_iter().partition(Entity::will_exist);
    if lasting.len() > 1 {
        let duplicate = duplicate_id(name, &hub.name);
        let rejection = ApiError::new(ErrorCode::FailedPrecondition, duplicate.what);
        return Err(rejection.about("id").hint(duplicate.advice_parts));
    }
    let being_deleted = others.into_iter().find(|it| it.stored.is_some());
    lasting
        .pop()
        .or(being_deleted)
        .ok_or_else(|| not_found(hub, name))
}

/// Returns whether an instance is the run for a due time of an existing cron schedule.
pub(crate) async fn is_scheduled_run(api: &ApiState, run: &InstanceKey) -> Result<bool, ApiError> {
    let Some(schedule) = longhaul_cron::schedule_of_due_run(run.id.as_str()) else {
        return Ok(false);
    };
    let key = InstanceKey::new(run.hub, Kind::Cron.entity_id(schedule));
    let entity = api.router().client(&key).entity(&key, false).await?;
    Ok(entity.is_some())
}

/// Returns the rejection of a restart that would give a scheduled run a new ID.
pub(crate) fn loses_due_time() -> ApiError {
    let message =
        "it is a run of a cron schedule, and would lose its due time with a new instance ID";
    ApiError::new(ErrorCode::FailedPrecondition, message).hint("restart it under the same ID")
}

pub(crate) fn not_found(hub: &Hub, name: &str) -> ApiError {
    let message = format!("there is no schedule {name} in task hub {}", hub.name);
    ApiError::not_found(message).about("id")
}

/// Returns a schedule with its problems, but without its runs. Reads the entity's record if it matters and is not given.
pub(crate) async fn describe(
    api: &ApiState,
    hub: &Hub,
    stored: &Stored,
    record: Option<&Recorded>,
) -> Result<Schedule, ApiError> {
    let check = Check {
        schedule: stored,
        hub: &hub.name,
        now: api.timestamp(),
        threshold: api.settings().overdue_after,
    };
    let mut inspected = None;
    if record.is_none() && (stored.backlog > 0 || check.needs_mailbox()) {
        let key = InstanceKey::new(hub.id, stored.entity.clone());
        inspected = api.router().client(&key).inspect(&key).await?;
    }
    let record = record.or(inspected.as_ref().map(|it| &it.record));
    let mailbox = record.map(|it| Mailbox {
        changed_at: it.changed_at,
        pending: it.pending,
        next_due: it.scheduled_start,
        failures: &it.failures,
    });
    let read = |id: Option<InstanceId>| async move {
        match id {
            Some(id) => api.look_up(&InstanceKey::new(hub.id, id)).await,
            None => Ok(None),
        }
    };
    let needed = check.needed_runs();
    let runs = Runs {
        blocker: read(needed.blocker).await?,
        // An unavailable partition must not hide a healthy schedule.
        sample: read(needed.sample).await.unwrap_or_default(),
    };
    Ok(Schedule {
        problems: check.problems(mailbox, &runs),
        ..super::shown(stored, &Queued::of(record))
    })
}
