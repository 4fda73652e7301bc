//! Explains why an instance cannot be rewound, and what to do instead.

use longhaul_engine::InstanceKey;
use longhaul_engine::rewind::{self, Obstacle, RewindOptions, Step};
use longhaul_http_types::{ErrorCode, Phrase, phrase};
use longhaul_routing::{Compensations, Hazard, RewindRejection};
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
    mut rejection: RewindRejection,
) -> ApiError {
    // The rewind of the parent is rejected as well if its own parent has its result.
    for _ in 0..ANCESTORS_MAX {
        let RewindRejection::ParentHasResult { parent, .. } = &rejection else {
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
            Ok(Err(above @ RewindRejection::ParentHasResult { .. })) => rejection = above,
            _ => break,
        }
    }
    let mut steps = Vec::new();
    // Without the steps, the hint is only less precise, so an error is ignored.
    let is_canceled =
        matches!(&rejection, RewindRejection::Unsafe(it) if matches!(**it, Hazard::Canceled(_)));
    if (is_canceled
        || matches!(
            rejection,
            RewindRejection::Obstacle(Obstacle::NeedsStep | Obstacle::NoSuchStep)
        ))
        && let Ok(Some((_, subject))) = api.router().rewind_subject(key).await
    {
        steps = rewind::steps(&subject.events);
    }
    let mut advice = None;
    if let RewindRejection::Unsafe(_) = rejection
        && !is_canceled
        && let Ok(situation) = Situation::read(api.router(), key).await
    {
        advice = situation.advice(hub, &key.id);
    }
    let rejection = describe((hub, &key.id), options, rejection, &steps);
    match advice {
        Some(advice) => rejection.hint(advice),
        None => rejection,
    }
}

/// Does the same as [`explain`], except that an unknown step is an invalid parameter of a plan.
pub(super) async fn explain_for_plan(
    api: &ApiState,
    instance: (&str, &InstanceKey),
    options: &RewindOptions,
    rejection: RewindRejection,
) -> ApiError {
    let is_unknown = matches!(rejection, RewindRejection::Obstacle(Obstacle::NoSuchStep));
    let rejection = explain(api, instance, options, rejection).await;
    match is_unknown {
        true => rejection
            .with_code(ErrorCode::InvalidArgument)
            .about("from"),
        false => rejection,
    }
}

pub(super) fn describe(
    (hub, id): (&str, &InstanceId),
    options: &RewindOptions,
    rejection: RewindRejection,
    steps: &[Step],
) -> ApiError {
    let reject = |why: &str| {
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
    let obstacle = match rejection {
        RewindRejection::Obstacle(obstacle) => obstacle,
        RewindRejection::NotFound => {
            return ApiError::not_found(format!("instance {:?} does not exist", id.as_str()));
        }
        RewindRejection::NeedsUpgrade(rejection) => return rejection.into(),
        RewindRejection::Unsafe(hazard) if !steps.is_empty() => {
            let hint = phrase!("its steps are {steps}", steps = list(steps));
            return reject(&hazard.to_string()).hint(hint);
        }
        RewindRejection::Unsafe(hazard) => return reject(&hazard.to_string()),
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
            return reject(&format!("{:?} already has its result", parent.as_str())).hint(phrase!(
                "{first}rewind {parent} from its call with {command}; add --dry-run to see which steps repeat",
                first,
                parent = Phrase::name(&parent),
                command
            ));
        }
    };
    match obstacle {
        Obstacle::NotFailed(status) => reject(
            &allowed_actions::of(render::status(status))
                .rewind
                .reason
                .unwrap_or_default(),
        ),
        Obstacle::Open(_) => reject("it has not finished").hint(phrase!(
            "terminate it first with `longhaul instance terminate {instance} --hub {in_hub}`",
            instance,
            in_hub
        )),
        Obstacle::NeedsStep if steps.is_empty() => {
            reject("it has finished without calling any step").hint(restart)
        }
        Obstacle::NeedsStep => reject("it has completed, so a step to start from is required")
            .hint(phrase!(
                "add --from with one of its steps: {steps}",
                steps = list(steps)
            )),
        Obstacle::NeverRan => reject("it was terminated before it started running").hint(restart),
        Obstacle::NoSuchStep => {
            let message = format!(
                "instance '{id}' has not called an activity or sub-orchestration named '{name}'"
            );
            let rejection = ApiError::new(ErrorCode::FailedPrecondition, message);
            match steps.is_empty() {
                true => rejection,
                false => rejection.hint(phrase!("its steps are {steps}", steps = list(steps))),
            }
        }
        Obstacle::NoSuchCall { calls: 1 } => {
            reject(&format!("it has called '{name}' only once")).about("call")
        }
        Obstacle::NoSuchCall { calls } => {
            reject(&format!("it has called '{name}' only {calls} times")).about("call")
        }
        Obstacle::ExecutionChanged => reject("it has been rewound or restarted in the meantime")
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
