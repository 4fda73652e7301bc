//! Retries now: fires the timers with which steps back off, offers parked work to workers, and forces a turn on request.

use bytes::Bytes;
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_http_types::{ErrorCode, Phrase, Retried, Time, phrase};
use longhaul_types::Feature;

use crate::refusal::Refusal;
use crate::state::Dashboard;
use crate::steps::Run;

/// The timers that may fire before they are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timers {
    /// Those that continue the pauses of a retry policy. With a time, only those created until then, so that a repeated request does
    /// not end the next pause, too.
    OfPolicies(Option<Time>),
    /// All that follow a failure. The code may have handled it, and sleep for another reason.
    AfterAnyFailure,
}

/// Retries the work of an instance or entity that waits for another attempt.
///
/// # Errors
/// `failed_precondition` if it has no such work.
pub(crate) async fn now(
    dashboard: &Dashboard,
    key: &InstanceKey,
    timers: Timers,
) -> Result<Retried, Refusal> {
    match hasten(dashboard, key, timers).await? {
        (retried, uncertain) if retried.steps + retried.parked == 0 => {
            Err(nothing_waits(uncertain))
        }
        (retried, _) => Ok(retried),
    }
}

/// Has a worker replay a running instance, and also retries any of its work that waits for another attempt.
///
/// # Errors
/// `failed_precondition` if the instance cannot take a turn without new events.
pub(crate) async fn with_replay(
    dashboard: &Dashboard,
    key: &InstanceKey,
    timers: Timers,
) -> Result<Retried, Refusal> {
    dashboard.router().require(Feature::ForcedTurns)?;
    let force = Command::ForceTurn { key: key.clone() };
    if dashboard.router().client(key).propose(force).await? != Reply::Done {
        let id = key.id.as_str();
        let message = format!(
            "cannot replay instance {id:?}: only running instances can be replayed, and not those of Durable Functions"
        );
        return Err(Refusal::new(ErrorCode::FailedPrecondition, message)
            .about("replay")
            .hint("run `longhaul instance why` to see what the instance is waiting for"));
    }
    let (retried, _) = hasten(dashboard, key, timers).await?;
    Ok(Retried {
        replay: Some(true),
        ..retried
    })
}

/// Fires the timers and offers the parked work. Also returns the name of a step whose timer is not known to be one of a policy.
async fn hasten(
    dashboard: &Dashboard,
    key: &InstanceKey,
    timers: Timers,
) -> Result<(Retried, Option<Phrase>), Refusal> {
    dashboard.router().require(Feature::RetryNow)?;
    let client = dashboard.router().client(key);
    let (mut steps, mut uncertain) = (0, None);
    if !key.id.is_entity()
        && let Some(history) = client.history(key).await?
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
    } = Run::of(runs);
    let Timers::OfPolicies(until) = timers else {
        return (after_failures.into_keys().collect(), None);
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

fn nothing_waits(uncertain: Option<Phrase>) -> Refusal {
    let refusal = |message| Refusal::new(ErrorCode::FailedPrecondition, message);
    match uncertain {
        Some(name) => refusal(
            "its timer follows a failure, but is not known to be the backoff before a retry",
        )
        .about("force")
        .hint(phrase!(
            "if the code retries {name}, repeat the request with --force, or with \"force\": true",
            name
        )),
        None => refusal("the instance has no step waiting for a retry, and no parked work")
            .hint("check what the instance is waiting for; if a sub-orchestration is the cause, retry that one"),
    }
}
