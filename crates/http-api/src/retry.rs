//! Retries now: fires the timers with which steps back off, offers parked and held work to workers, and on request forces a turn or
//! redelivers a running activity.

use std::collections::BTreeSet;

use bytes::Bytes;
use longhaul_dispatch::{ItemLocation, ItemStatus, NextMismatch};
use longhaul_engine::attention::Reason;
use longhaul_engine::history::Frames;
use longhaul_engine::history::read::{Stored, read, time_of};
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_http_types::{ErrorCode, Phrase, Retried, Time, phrase};
use longhaul_partition::Awaited;
use longhaul_types::Feature;

use crate::api_error::ApiError;
use crate::render;
use crate::state::ApiState;
use crate::steps::Run;

/// The action in the audit log when a caller gives up on held work.
pub(crate) const GIVE_UP: &str = "retry without holding";

/// Maximum number of running activities that an error lists.
const LISTED_MAX: usize = 10;

/// The timers that may fire before they are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timers {
    /// Those that continue the pauses of a retry policy. With a time, only those created until then, so that a repeated request does
    /// not end the next pause, too.
    OfPolicies(Option<Time>),
    /// All that follow a failure. The code may have handled it, and sleep for another reason. The time limits them likewise.
    AfterAnyFailure(Option<Time>),
}

/// Retries the work of an instance or entity that waits for another attempt.
///
/// # Errors
/// `failed_precondition` if it has no such work.
pub(crate) async fn now(
    api: &ApiState,
    key: &InstanceKey,
    timers: Timers,
) -> Result<Retried, ApiError> {
    if let Some(retried) = crate::cancellation::offer_again(api, key).await? {
        return Ok(retried);
    }
    match hasten(api, key, timers).await? {
        (retried, uncertain)
            if retried.steps + retried.parked == 0 && retried.mismatched.is_none() =>
        {
            let for_entity = waits_for_held_entity(api, key).await;
            Err(for_entity
                .filter(|_| uncertain.is_none())
                .unwrap_or_else(|| nothing_waits(uncertain)))
        }
        (retried, _) => Ok(retried),
    }
}

/// Retries the work that may be waiting for another attempt, or redelivers the running activity that `task` names. Without `task`, a
/// request that has come too late for its timer must not repeat the attempt that has begun meanwhile.
///
/// # Errors
/// `failed_precondition` if there is no such work.
pub(crate) async fn forced(
    api: &ApiState,
    key: &InstanceKey,
    task: Option<i32>,
) -> Result<Retried, ApiError> {
    let Some(task) = task else {
        return match now(api, key, Timers::AfterAnyFailure(None)).await {
            Err(nothing) if nothing.code() == ErrorCode::FailedPrecondition => {
                Err(only_activities_run(api, key).await?.unwrap_or(nothing))
            }
            retried => retried,
        };
    };
    api.router().require(Feature::ReleasingWork)?;
    if !api.router().client(key).release_activity(key, task).await? {
        let message = format!("no worker is running an activity with the task ID {task}");
        return Err(ApiError::new(ErrorCode::FailedPrecondition, message)
            .about("task")
            .hint("run `longhaul instance why` to see what the instance is waiting for"));
    }
    Ok(Retried {
        instance_id: key.id.as_str().to_owned(),
        steps: 0,
        parked: 0,
        mismatched: None,
        redelivered: Some(1),
        no_hold: None,
        replay: None,
    })
}

/// Returns the error that lists the running activities of an instance, if it has any.
async fn only_activities_run(
    api: &ApiState,
    key: &InstanceKey,
) -> Result<Option<ApiError>, ApiError> {
    let inspection = api.router().client(key).inspect(key).await?;
    let awaited = inspection.iter().flat_map(|it| &it.awaited);
    let mut running = Vec::from_iter(awaited.filter_map(|it| match it {
        Awaited::Activity {
            task_id,
            name,
            standing: Some(status),
            ..
        } if matches!(status.location, ItemLocation::Leased(_)) => {
            Some((status.since, *task_id, name))
        }
        _ => None,
    }));
    if running.is_empty() {
        return Ok(None);
    }
    running.sort();
    let listed = running.iter().take(LISTED_MAX).map(|(_, task, name)| {
        phrase!(
            "{task} ({name})",
            task = Phrase::value(task),
            name = Phrase::name(name)
        )
    });
    let message = "nothing is waiting for a retry, but activities are running";
    Ok(Some(ApiError::new(ErrorCode::FailedPrecondition, message)
        .about("task")
        .hint(phrase!(
            "to redeliver one, pass its task ID as --task, or as \"task\"; these have run the longest: {listed}",
            listed = Phrase::join(listed, ", ")
        ))))
}

/// Retries only the work that is held because of a code mismatch. The status of the instance does not matter, because activities
/// still run after it has been suspended or has ended.
///
/// # Errors
/// `failed_precondition` if it has no such work.
pub(crate) async fn held(
    api: &ApiState,
    key: &InstanceKey,
    next: NextMismatch,
) -> Result<Retried, ApiError> {
    let Some(mismatched) = redeliver_held(api, key, next).await? else {
        let for_entity = waits_for_held_entity(api, key).await;
        return Err(for_entity.unwrap_or_else(|| nothing_is_held(key)));
    };
    Ok(Retried {
        instance_id: key.id.as_str().to_owned(),
        steps: 0,
        parked: 0,
        mismatched: Some(mismatched),
        redelivered: None,
        no_hold: (next == NextMismatch::Fails).then_some(true),
        replay: None,
    })
}

/// Returns whether an instance has held work, or has too many activities to tell.
pub(crate) async fn may_have_held_work(
    api: &ApiState,
    key: &InstanceKey,
) -> Result<bool, ApiError> {
    if !hub_holds(api, key) {
        return Ok(false);
    }
    let Some(inspection) = api.router().client(key).inspect(key).await? else {
        return Ok(false);
    };
    let is_held = |it: &Option<ItemStatus>| it.as_ref().is_some_and(|it| it.mismatch.is_some());
    let mut awaited = inspection.awaited.iter();
    Ok(inspection.more > 0
        || is_held(&inspection.work)
        || awaited.any(|it| matches!(it, Awaited::Activity { standing, .. } if is_held(standing))))
}

fn hub_holds(api: &ApiState, key: &InstanceKey) -> bool {
    api.router().partitions().hold_policy().holds(key.hub)
}

/// Returns the number of held items that are delivered again; `None` if there are none.
async fn redeliver_held(
    api: &ApiState,
    key: &InstanceKey,
    next: NextMismatch,
) -> Result<Option<u64>, ApiError> {
    let items = api.router().client(key).retry_held(key, next).await?;
    Ok((items > 0).then_some(items.into()))
}

/// Returns the error for an instance without held work of its own, if it waits for an entity that has some.
async fn waits_for_held_entity(api: &ApiState, key: &InstanceKey) -> Option<ApiError> {
    if key.id.is_entity() || !hub_holds(api, key) {
        return None;
    }
    let mut flags = api.router().flags(std::slice::from_ref(key)).await;
    let flag = flags.remove(key).filter(|it| it.reason == Reason::Held)?;
    let message =
        "nothing is held in this instance, but it waits for an entity whose operations are held";
    Some(ApiError::new(ErrorCode::FailedPrecondition, message).hint(phrase!(
        "run `longhaul instance why` to see the ID of the {name} entity, and pass that to `longhaul entity retry`",
        name = Phrase::name(&flag.name)
    )))
}

fn nothing_is_held(key: &InstanceKey) -> ApiError {
    let (noun, hint) = match key.id.is_entity() {
        true => (
            "entity",
            "run `longhaul entity why` to see what the entity is waiting for",
        ),
        false => (
            "instance",
            "run `longhaul instance why` to see what the instance is waiting for; if a sub-orchestration is held, retry that one",
        ),
    };
    let message = format!("nothing is held in {noun} {:?}", key.id.as_str());
    ApiError::new(ErrorCode::FailedPrecondition, message).hint(hint)
}

/// Has a worker replay a running instance, and also retries any of its work that waits for another attempt.
///
/// # Errors
/// `failed_precondition` if the instance cannot take a turn without new events.
pub(crate) async fn with_replay(
    api: &ApiState,
    key: &InstanceKey,
    timers: Timers,
) -> Result<Retried, ApiError> {
    let force = Command::ForceTurn { key: key.clone() };
    if api.router().client(key).propose(force).await? != Reply::Done {
        let id = key.id.as_str();
        let message = format!(
            "cannot replay instance {id:?}: only running instances can be replayed, and not those of Durable Functions"
        );
        return Err(ApiError::new(ErrorCode::FailedPrecondition, message)
            .about("replay")
            .hint("run `longhaul instance why` to see what the instance is waiting for"));
    }
    let (retried, _) = hasten(api, key, timers).await?;
    Ok(Retried {
        replay: Some(true),
        ..retried
    })
}

/// Fires the timers and offers the parked and held work. Also returns the name of a step whose timer is not known to be one of a policy.
async fn hasten(
    api: &ApiState,
    key: &InstanceKey,
    timers: Timers,
) -> Result<(Retried, Option<Phrase>), ApiError> {
    let client = api.router().client(key);
    let (mut steps, mut uncertain) = (0, None);
    if !key.id.is_entity()
        && let Some(history) = client.outline(key).await?
    {
        let timer_ids;
        (timer_ids, uncertain) = pauses(history.runs, timers);
        let count = timer_ids.len() as u64;
        let fire = Command::FireEarly {
            key: key.clone(),
            execution: history.execution,
            timer_ids,
        };
        if count > 0 && client.propose(fire).await? == Reply::Done {
            steps = count;
        }
    }
    let parked = u64::from(client.offer_parked(key).await?);
    let retried = Retried {
        instance_id: key.id.as_str().to_owned(),
        steps,
        parked,
        mismatched: redeliver_held(api, key, NextMismatch::Holds).await?,
        redelivered: None,
        no_hold: None,
        replay: None,
    };
    Ok((retried, uncertain))
}

/// Returns the action ids of the timers to fire, and the name of a step whose timer is not known to be one of a policy.
fn pauses(runs: Vec<Bytes>, timers: Timers) -> (Vec<i32>, Option<Phrase>) {
    let Run {
        mut after_failures,
        policy_timers,
        ..
    } = Run::of(runs.clone());
    let until = match timers {
        Timers::OfPolicies(until) => until,
        Timers::AfterAnyFailure(until) => {
            let mut ids = BTreeSet::from_iter(after_failures.into_keys());
            for id in until.map_or_else(Vec::new, |it| timers_created_after(runs, it)) {
                ids.remove(&id);
            }
            return (Vec::from_iter(ids), None);
        }
    };
    let mut chosen = Vec::new();
    for (id, created) in policy_timers {
        after_failures.remove(&id);
        if until.is_none_or(|until| created <= until) {
            chosen.push(id);
        }
    }
    let uncertain = after_failures.values().next();
    (chosen, uncertain.map(Phrase::name))
}

/// Returns the action IDs of the timers that were created after a time.
fn timers_created_after(runs: Vec<Bytes>, time: Time) -> Vec<i32> {
    let events = runs.into_iter().flat_map(Frames::new).flatten();
    let later = events.filter_map(|event| match read(&event) {
        Stored::TimerCreated(id, _) if render::time(time_of(&event)?) > time => Some(id),
        _ => None,
    });
    later.collect()
}

fn nothing_waits(uncertain: Option<Phrase>) -> ApiError {
    let rejection = |message| ApiError::new(ErrorCode::FailedPrecondition, message);
    match uncertain {
        Some(name) => rejection(
            "its timer follows a failure, but is not known to be the backoff before a retry, so it only fires if you force it",
        )
        .about("force")
        .hint(phrase!(
            "if the code retries {name}, repeat the request with --force, or with \"force\": true",
            name
        )),
        None => rejection("the instance has no step waiting for a retry, and no parked or held work")
            .hint("check what the instance is waiting for; if a sub-orchestration is the cause, retry that one"),
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use longhaul_engine::history::{event, frame};
    use longhaul_engine::instance::Tags;
    use longhaul_types::Timestamp;

    use super::*;

    #[test]
    fn a_forced_job_fires_a_first_backoff_unless_it_began_after_the_plan() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let mut run = BytesMut::new();
        for event in [
            event::orchestrator_started(at(1)),
            event::task_scheduled(1, at(1), "Charge", None, None, None, &Tags::new()),
            event::orchestrator_started(at(5)),
            event::task_failed(at(5), 1, &event::failure_details("Error", "503")),
            event::timer_created(2, at(5), at(3_605)),
        ] {
            frame(&mut run, &event);
        }
        let run = run.freeze();
        for (timers, fired) in [
            (Timers::OfPolicies(None), vec![]),
            (Timers::AfterAnyFailure(None), vec![2]),
            (Timers::AfterAnyFailure(Some(Time::new(6, 0))), vec![2]),
            (Timers::AfterAnyFailure(Some(Time::new(4, 0))), vec![]),
        ] {
            assert_eq!(pauses(vec![run.clone()], timers).0, fired, "{timers:?}");
        }
    }
}
