//! Starts and changes instances.

use longhaul_http_types::{
    InstanceRef, Orchestration, Pending, PendingKind, PendingState, PurgeRequest, Purged,
    RaiseEventRequest, ReasonRequest, RestartRequest, Retried, RetryRequest, Rewound, StartRequest,
    TerminateRequest,
};
use serde::Serialize;

use super::super::input::{Input, time};
use super::super::rewind::{self, RewindArgs};
use super::super::wait::until;
use super::tables::late_events;
use super::{Api, Goal, Identified, Reasoned, StartArgs, explain, shown};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::text::one_line;

pub(super) async fn start(args: StartArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&args.target)?;
    let output = args.target.target.output;
    let scheduled_start = args.at.map(|at| time(&at, session.now())).transpose()?;
    let request = StartRequest {
        name: args.name,
        instance_id: args.id,
        version: args.version,
        input: None,
        input_text: args.input.text()?,
        scheduled_start,
        tags: (!args.tags.is_empty()).then(|| args.tags.into_iter().collect()),
        replace_finished: args.replace_finished.then_some(true),
        replace: args.replace.then_some(true),
    };
    let path = api.in_hub(&["orchestrations"]);
    let started: InstanceRef = api.post(&path, &request).await?;
    if args.wait {
        session.tell(format!("started {}", started.instance_id));
        let id = &started.instance_id;
        return until(&api, id, Goal::Completed, args.timeout, output, session).await;
    }
    session.say(output, shown(&started, one_line(&started.instance_id)))?;
    Ok(Outcome::Done)
}

pub(super) async fn raise_event(
    named: Identified,
    event: String,
    input: &Input,
    keep_for_rewind: bool,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut done = format!("raised {event}");
    let request = RaiseEventRequest {
        name: event,
        input: None,
        input_text: input.text()?,
        keep_for_rewind: keep_for_rewind.then_some(true),
    };
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "raise-event"]);
    let raised: InstanceRef = api.post(&path, &request).await?;
    if keep_for_rewind {
        // The event is stored, even if the caller may not read the instance.
        let path = api.in_hub(&["orchestrations", &named.id]);
        let instance: Option<Orchestration> = api.get(&path, &[]).await.ok();
        if let Some(events) = instance.and_then(|it| it.late_events) {
            done = format!(
                "{done}; the instance has failed (late events: {})",
                late_events(&events)
            );
        }
    }
    let table = format!("{}: {done}", one_line(&raised.instance_id));
    session.say(named.target.target.output, shown(&raised, table))?;
    Ok(Outcome::Done)
}

pub(super) async fn terminate(
    reasoned: Reasoned,
    keep_children: bool,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let request = TerminateRequest {
        reason: reasoned.reason,
        recursive: Some(!keep_children),
    };
    ask(reasoned.named, "terminate", &request, "terminated", session).await
}

pub(super) async fn restart(
    named: Identified,
    same_id: bool,
    yes: bool,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    // Under the same id, the server rejects to replace an instance that runs.
    if !same_id && !yes {
        let api = Api::open_hub(&named.target)?;
        let path = api.in_hub(&["orchestrations", &named.id]);
        let instance: Orchestration = api.get(&path, &[]).await?;
        let status = instance.row.status;
        if !status.is_terminal() {
            let what = format!(
                "{} has not ended ({}), so this would start a second instance with the same input",
                named.id,
                status.name()
            );
            session.agree(&what, named.target.target.output).await?;
        }
    }
    let request = RestartRequest {
        new_instance_id: same_id.then_some(false),
    };
    ask(named, "restart", &request, "started again", session).await
}

pub(super) async fn purge(
    named: Identified,
    recursive: bool,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "purge"]);
    let request = PurgeRequest {
        recursive: Some(recursive),
    };
    let purged: Purged = api.post(&path, &request).await?;
    session.say(
        named.target.target.output,
        shown(&purged, format!("deleted {}", purged.deleted)),
    )?;
    Ok(Outcome::Done)
}

pub(super) async fn rewind(
    reasoned: Reasoned,
    options: &RewindArgs,
    yes: bool,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let Reasoned { named, reason } = reasoned;
    let mut plan = match explain::read_plan(&named, options).await {
        Ok(plan) => Some(plan),
        // With `--yes`, the plan only supplies warnings. For an unknown step, the rewind has the better error.
        Err(failure) if yes || failure.kind == FailureKind::Mistyped => None,
        Err(failure) => return Err(failure),
    };
    let mut request = ReasonRequest {
        reason,
        ..options.request()
    };
    if let Some(plan) = plan.as_mut().filter(|it| !yes && it.rejection.is_none())
        && let Some(question) = rewind::take_question(plan)
    {
        session.agree(&question, named.target.target.output).await?;
        // The instance may have changed while the user was reading.
        request.execution_id.clone_from(&plan.execution_id);
    }
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "rewind"]);
    let rewound: Rewound = api.post(&path, &request).await?;
    let table = rewind::done(&rewound);
    session.say(named.target.target.output, shown(&rewound, table))?;
    if let Some(warnings) = plan.as_ref().and_then(rewind::warnings) {
        session.tell(warnings);
    }
    Ok(Outcome::Done)
}

/// Retries the work of an instance or entity now. `kind` is the part of its path in the API.
pub(in super::super) async fn retry(
    named: Identified,
    kind: &str,
    request: RetryRequest,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&[kind, &named.id, "retry"]);
    let may_redeliver =
        request.force.is_some() && request.task.is_none() && request.replay.is_none();
    let retried: Retried = match api.post(&path, &request).await {
        Err(nothing) if may_redeliver && nothing.kind == FailureKind::Rejected => {
            let task = Some(
                only_running_activity(&api, &named.id)
                    .await
                    .ok_or(nothing)?,
            );
            api.post(&path, &RetryRequest { task, ..request }).await?
        }
        retried => retried?,
    };
    let counts = [
        (retried.steps, "steps retried"),
        (retried.parked, "parked items offered"),
        (retried.mismatched.unwrap_or(0), "held items retried"),
        (
            retried.redelivered.unwrap_or(0),
            "running activities redelivered",
        ),
    ];
    let done = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{what}: {count}"));
    let replay = (retried.replay == Some(true)).then(|| "replay requested".to_owned());
    let outlook = match retried.no_hold {
        Some(true) => "; the work will fail if the problem persists",
        _ => "",
    };
    let table = format!(
        "{}: {}{outlook}",
        one_line(&retried.instance_id),
        Vec::from_iter(done.chain(replay)).join(", ")
    );
    session.say(named.target.target.output, shown(&retried, table))?;
    Ok(Outcome::Done)
}

/// Returns the task ID of an instance's running activity, if it is known to have exactly one.
async fn only_running_activity(api: &Api, id: &str) -> Option<i32> {
    let path = api.in_hub(&["orchestrations", id, "pending"]);
    let pending: Pending = api.get(&path, &[]).await.ok()?;
    let mut running = pending
        .items
        .iter()
        .filter(|it| it.kind == PendingKind::Activity && it.state == PendingState::AtWorker);
    let task = running.next()?.task_id;
    task.filter(|_| running.next().is_none() && pending.more.is_none())
}

/// Runs `suspend` and `resume`, whose only argument is a reason.
pub(super) async fn for_reason(
    reasoned: Reasoned,
    action: &str,
    done: &str,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let Reasoned { named, reason } = reasoned;
    ask(
        named,
        action,
        &ReasonRequest {
            reason,
            ..ReasonRequest::default()
        },
        done,
        session,
    )
    .await
}

/// Requests an action on an instance and prints `done` when it has succeeded.
async fn ask(
    named: Identified,
    action: &str,
    request: &impl Serialize,
    done: &str,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, action]);
    let changed: InstanceRef = api.post(&path, request).await?;
    session.say(
        named.target.target.output,
        shown(
            &changed,
            format!("{}: {done}", one_line(&changed.instance_id)),
        ),
    )?;
    Ok(Outcome::Done)
}
