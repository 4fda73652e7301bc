//! Explains why an instance cannot be rewound, and what to do instead.

use longhaul_engine::InstanceKey;
use longhaul_engine::rewind::{self, Obstacle, RewindOptions, Step};
use longhaul_http_types::{ErrorCode, Phrase, phrase};
use longhaul_routing::{Compensations, RewindRejection};
use longhaul_types::{InstanceId, excerpt};

use super::advice::Situation;
use super::words;
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::render;
use crate::state::ApiState;

/// Maximum number of step names in a hint.
const NAMES_MAX: usize = 20;
/// Maximum number of ancestors that are checked for a hint.
const ANCESTORS_MAX: usize = 20;

pub(super) async fn explain(
    api: &ApiState,
    (hub, key): (&str, &InstanceKey),
    options: &RewindOptions,
    mut refusal: RewindRejection,
) -> ApiError {
    // The rewind of the parent is refused as well if its own parent has its result.
    for _ in 0..ANCESTORS_MAX {
        let RewindRejection::ParentHasResult { parent, .. } = &refusal else {
            break;
        };
        let parent = InstanceKey::new(key.hub, parent.clone());
        let reopen = RewindOptions {
            reopen: true,
            ..RewindOptions::default()
        };
        match api
            .router()
            .preview_rewind(&parent, (&reopen, Compensations::Possible), api.timestamp())
            .await
        {
            Ok(Err(above @ RewindRejection::ParentHasResult { .. })) => refusal = above,
            _ => break,
        }
    }
    let mut steps = Vec::new();
    // Without the steps, the hint is only less precise, so an error is ignored.
    if let RewindRejection::Obstacle(Obstacle::NeedsStep | Obstacle::NoSuchStep) = refusal
        && let Ok(Some((_, subject))) = api.router().rewind_subject(key).await
    {
        steps = rewind::steps(&subject.events);
    }
    let mut advice = None;
    if let RewindRejection::Unsafe(_) = refusal
        && let Ok(situation) = Situation::read(api.router(), key).await
    {
        advice = situation.advice(hub, &key.id);
    }
    let refusal = describe((hub, &key.id), options, refusal, &steps);
    match advice {
        Some(advice) => refusal.hint(advice),
        None => refusal,
    }
}

/// Does the same as [`explain`], except that an unknown step is an invalid parameter of a plan.
pub(super) async fn explain_for_plan(
    api: &ApiState,
    instance: (&str, &InstanceKey),
    options: &RewindOptions,
    refusal: RewindRejection,
) -> ApiError {
    let is_unknown = matches!(refusal, RewindRejection::Obstacle(Obstacle::NoSuchStep));
    let refusal = explain(api, instance, options, refusal).await;
    match is_unknown {
        true => refusal.with_code(ErrorCode::InvalidArgument).about("from"),
        false => refusal,
    }
}

pub(super) fn describe(
    (hub, id): (&str, &InstanceId),
    options: &RewindOptions,
    refusal: RewindRejection,
    steps: &[Step],
) -> ApiError {
    let refuse = |why: &str| {
        ApiError::new(
            ErrorCode::FailedPrecondition,
            format!("cannot rewind instance {:?}: {why}", id.as_str()),
        )
    };
    let name = excerpt::of(options.from.as_ref().map_or("", |it| &it.name));
    let (instance, in_hub) = (Phrase::name(id), Phrase::name(hub));
    let restart = phrase!(
        "run it again with `longhaul instance restart {instance} --hub {in_hub}`",
        instance,
        in_hub
    );
    let obstacle = match refusal {
        RewindRejection::Obstacle(obstacle) => obstacle,
        RewindRejection::NotFound => {
            return ApiError::not_found(format!("instance {:?} does not exist", id.as_str()));
        }
        RewindRejection::NeedsUpgrade(refusal) => return refusal.into(),
        RewindRejection::Unsafe(hazard) => return refuse(&hazard.to_string()),
        RewindRejection::ParentHasResult {
            parent,
            status,
            step,
        } => {
            let first = (!status.is_terminal()).then(|| {
                phrase!(
                    "run `longhaul instance terminate {parent} --hub {hub}`, then ",
                    parent = Phrase::name(&parent),
                    hub = Phrase::name(hub)
                )
            });
            let command = words::command(hub, &parent, Some(&step.as_start()), true);
            return refuse(&format!("{:?} already has its result", parent.as_str())).hint(phrase!(
                "{first}rewind {parent} from its call with {command}; add --dry-run to see which steps repeat",
                first,
                parent = Phrase::name(&parent),
                command
            ));
        }
    };
    match obstacle {
        Obstacle::NotFailed(status) => refuse(
            &allowed_actions::of(render::status(status))
                .rewind
                .reason
                .unwrap_or_default(),
        ),
        Obstacle::Open(_) => refuse("it has not finished").hint(phrase!(
            "terminate it first with `longhaul instance terminate {instance} --hub {in_hub}`",
            instance,
            in_hub
        )),
        Obstacle::NeedsStep if steps.is_empty() => {
            refuse("it has finished without calling any step").hint(restart)
        }
        Obstacle::NeedsStep => refuse("it has completed, so a step to start from is required")
            .hint(phrase!(
                "add --from with one of its steps: {steps}",
                steps = list(steps)
            )),
        Obstacle::NeverRan => refuse("it was terminated before it started running").hint(restart),
        Obstacle::NoSuchStep => {
            let message = format!(
                "instance '{id}' has not called an activity or sub-orchestration named '{name}'"
            );
            let refusal = ApiError::new(ErrorCode::FailedPrecondition, message);
            match steps.is_empty() {
                true => refusal,
                false => refusal.hint(phrase!("its steps are {steps}", steps = list(steps))),
            }
        }
        Obstacle::NoSuchCall { calls: 1 } => {
            refuse(&format!("it has called '{name}' only once")).about("call")
        }
        Obstacle::NoSuchCall { calls } => {
            refuse(&format!("it has called '{name}' only {calls} times")).about("call")
        }
        Obstacle::ExecutionChanged => refuse("it has been rewound or restarted in the meantime")
            .hint("check its current state before you rewind it again"),
    }
}

/// Lists the names that `--from` accepts.
fn list(steps: &[Step]) -> Phrase {
    let counts = words::count_calls(steps);
    let names = counts.iter().map(|(name, calls)| {
        Phrase::name(name) + (*calls > 1).then(|| phrase!(" ({calls} calls)", calls))
    });
    match counts.is_empty() {
        // Only entity calls, which need a number.
        true => words::some(
            steps.iter().map(|it| {
                phrase!(
                    "{name} --call {call}",
                    name = Phrase::name(&it.name),
                    call = it.call.get()
                )
            }),
            NAMES_MAX,
        ),
        false => words::some(names, NAMES_MAX),
    }
}
