//! Runs the past due times of a cron schedule that have no run.

use std::time::Duration;

use futures::future::try_join_all;
use longhaul_cron::{Schedule, Second, run_id};
use longhaul_engine::InstanceKey;
use longhaul_http_types::{BackfillRequest, Backfilled, ErrorCode, ScheduleOutcome};
use longhaul_types::{Feature, InstanceId};
use longhaul_work_reports::schedules::State;

use super::lookup;
use super::operations::{Change, rounded_up};
use super::outcome::Prepared;
use crate::api_error::ApiError;
use crate::state::{ApiState, Hub};

/// Number of instances that are looked up concurrently.
const AT_ONCE: usize = 32;

/// How long the schedule may take to accept a backfill.
const WAIT: Duration = Duration::from_secs(10);

/// Queues the runs, and waits until the schedule has accepted them.
pub(crate) async fn queue(
    api: &ApiState,
    hub: &Hub,
    name: &str,
    request: &BackfillRequest,
) -> Result<Backfilled, ApiError> {
    let entity = lookup::target(api, hub, name).await?;
    let schedule = match entity.stored.as_ref().map(|it| &it.state) {
        Some(State::Cron(it)) => it,
        Some(State::Interval(_) | State::External) => return Err(needs_cron()),
        None => return Err(lookup::not_found(hub, name)),
    };
    api.router().require(Feature::ScheduleQueues)?;
    if schedule.paused {
        let message = format!("schedule {name} is paused, so it starts no runs");
        return Err(ApiError::new(ErrorCode::FailedPrecondition, message).hint("resume it first"));
    }
    let to = Second(request.to.unwrap_or(request.from).parts().0);
    let now = api.timestamp().into();
    let mut backfill = schedule.backfill_of(rounded_up(request.from), to, now)?;
    let mut instance_ids = Vec::new();
    for times in std::mem::take(&mut backfill.to_run).chunks(AT_ONCE) {
        let ids = times
            .iter()
            .map(|due| InstanceId::trusted(run_id(&schedule.id, *due)));
        let keys = Vec::from_iter(ids.map(|id| InstanceKey::new(hub.id, id)));
        let found = try_join_all(keys.iter().map(|key| api.look_up(key))).await?;
        for (due, run) in times.iter().zip(found) {
            if run.is_some() {
                backfill.covered.push(*due);
            } else {
                backfill.to_run.push(*due);
                instance_ids.push(run_id(&schedule.id, *due));
            }
        }
    }
    if request.allow_repeats != Some(true) {
        check_repeats_nothing(schedule, &backfill.to_run)?;
    }
    let change = Change::Backfill(&backfill);
    let prepared = Prepared {
        hub,
        entity,
        change,
        operation: change.for_cron(),
    };
    let sent = prepared.send(api, WAIT).await?;
    let reason = sent.reason.unwrap_or_default();
    match sent.outcome {
        ScheduleOutcome::Applied => Ok(Backfilled {
            instance_ids,
            existing: backfill.covered.len() as u64,
        }),
        ScheduleOutcome::Rejected => Err(ApiError::new(ErrorCode::FailedPrecondition, reason)),
        ScheduleOutcome::Queued => {
            let message = format!("the backfill is stored, but {reason}");
            let rejection = ApiError::new(ErrorCode::Unavailable, message);
            Err(rejection.hint("repeat the request; no due time runs twice"))
        }
    }
}

/// Rejects due times that may have run although they have no instance.
fn check_repeats_nothing(schedule: &Schedule, times: &[Second]) -> Result<(), ApiError> {
    let doubtful = Vec::from_iter(times.iter().filter(|due| schedule.may_have_run(**due)));
    let which = match &doubtful[..] {
        [] => return Ok(()),
        [due] => format!("the due time {due}"),
        [first, .., last] => format!("{} due times from {first} to {last}", doubtful.len()),
    };
    let message = format!(
        "{which} may have run already, in an instance that was deleted, or before the schedule was created or changed"
    );
    let rejection = ApiError::new(ErrorCode::FailedPrecondition, message).about("allowRepeats");
    Err(rejection.hint("choose another range, or send \"allowRepeats\": true"))
}

pub(super) fn needs_cron() -> ApiError {
    let message = "an interval schedule does not support backfills";
    ApiError::new(ErrorCode::FailedPrecondition, message)
        .hint("start an extra run with `longhaul schedule run`, or create a cron schedule")
}
