//! Rewinds: their options, plans, warnings and advice. Dry runs, explanations, batch jobs and the dashboard all use these, and the
//! engine derives a plan from the same code as the rewind itself.

pub(crate) mod advice;
pub(crate) mod batch;
mod events;
mod plan;
mod rejections;
#[cfg(test)]
mod tests;
mod warnings;
mod words;

use std::num::NonZeroU32;

use longhaul_engine::InstanceKey;
use longhaul_engine::rewind::{self, FromStep, RewindOptions, StepOutcome};
use longhaul_http_types::{BatchRequest, ErrorCode, ReasonRequest, RewindPlan};
use longhaul_proto::sidecar::RewindInstanceRequest;
use longhaul_routing::Compensations;
use longhaul_types::{ExecutionId, Feature, excerpt};
use serde::{Deserialize, Serialize};

use self::events::Events;
use crate::api_error::ApiError;
use crate::state::{ApiState, to_hub};

/// The options of a rewind as a request gives them. Batch jobs store them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Wanted {
    pub(crate) from: Option<String>,
    pub(crate) call: Option<u32>,
    pub(crate) failed_call: bool,
    pub(crate) drop_events: bool,
    #[serde(default)]
    pub(crate) only_failed: bool,
    pub(crate) reopen: bool,
}

impl From<&ReasonRequest> for Wanted {
    fn from(request: &ReasonRequest) -> Self {
        Self {
            from: request.from.clone(),
            call: request.call,
            failed_call: request.failed_call == Some(true),
            drop_events: request.drop_events == Some(true),
            only_failed: request.only_failed == Some(true),
            reopen: request.reopen == Some(true),
        }
    }
}

impl From<&BatchRequest> for Wanted {
    fn from(request: &BatchRequest) -> Self {
        Self {
            from: request.from.clone(),
            call: request.call,
            failed_call: request.failed_call == Some(true),
            drop_events: request.drop_events == Some(true),
            only_failed: request.only_failed == Some(true),
            reopen: request.reopen == Some(true),
        }
    }
}

impl Wanted {
    /// Returns the names of the fields that are set.
    fn fields(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            ("from", self.from.is_some()),
            ("call", self.call.is_some()),
            ("failedCall", self.failed_call),
            ("dropEvents", self.drop_events),
            ("onlyFailed", self.only_failed),
            ("reopen", self.reopen),
        ];
        all.into_iter()
            .filter_map(|(field, is_set)| is_set.then_some(field))
    }

    /// Returns whether it selects a single call, drops events or reopens the instance.
    pub(crate) fn is_refined(&self) -> bool {
        self.fields()
            .any(|it| !["from", "onlyFailed"].contains(&it))
    }

    fn compensations(&self) -> Compensations {
        match self.only_failed {
            true => Compensations::RuledOut,
            false => Compensations::Possible,
        }
    }

    /// Rejects all options, for a request with another action.
    pub(crate) fn forbid(&self) -> Result<(), ApiError> {
        self.fields().next().map_or(Ok(()), |field| {
            Err(
                ApiError::invalid(format!("{field} is only valid with the rewind action"))
                    .about(field),
            )
        })
    }

    /// Rejects options that contradict each other, or that the cluster does not support yet.
    pub(crate) fn check(&self, api: &ApiState) -> Result<(), ApiError> {
        self.check_fields()?;
        if self.drop_events && self.from.is_none() {
            api.router().require(Feature::AcknowledgedEvents)?;
        }
        Ok(())
    }

    fn check_fields(&self) -> Result<(), ApiError> {
        if let Some(field) = self
            .fields()
            .next()
            .filter(|it| ["call", "failedCall"].contains(it))
        {
            let rejection = ApiError::invalid(format!("{field} requires from")).about(field);
            return Err(rejection.hint("set from to the name of the step"));
        }
        if self.only_failed && self.from.is_some() {
            return Err(
                ApiError::invalid("from and onlyFailed cannot be combined").about("onlyFailed")
            );
        }
        match (self.call, self.failed_call) {
            (Some(0), _) => Err(ApiError::invalid("calls are numbered from 1").about("call")),
            (Some(_), true) => {
                Err(ApiError::invalid("call and failedCall cannot be combined").about("call"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the options for one instance.
    async fn resolve(&self, api: &ApiState, key: &InstanceKey) -> Result<RewindOptions, ApiError> {
        let mut options = RewindOptions {
            from: self.from.clone().map(|name| FromStep {
                name,
                call: self.call.and_then(NonZeroU32::new),
                drop_events: self.drop_events,
            }),
            reopen: self.reopen,
            if_execution: None,
            drop_kept_events: self.drop_events
                && (self.from.is_none() || api.router().has(Feature::AcknowledgedEvents)),
        };
        if let Some(from) = options.from.as_mut().filter(|_| self.failed_call)
            && let Some((view, subject)) = api.router().rewind_subject(key).await?
        {
            let mut steps = rewind::steps(&subject.events).into_iter();
            let failed =
                steps.rfind(|it| *it.name == from.name && it.outcome == StepOutcome::Failed);
            let failed = failed.ok_or_else(|| {
                let (id, name) = (key.id.as_str(), excerpt::of(&from.name));
                let message =
                    format!("cannot rewind instance {id:?}: it has no failed call named '{name}'");
                ApiError::new(ErrorCode::FailedPrecondition, message)
                    .hint("check the name, or select the call by its number")
            })?;
            from.call = Some(failed.call);
            options.if_execution = Some(view.execution);
        }
        Ok(options)
    }
}

/// Rewinds an instance, and returns the late events that this delivers and drops. If an `execution` is given, it must be the current one.
pub(crate) async fn rewind(
    api: &ApiState,
    (hub, key): (&str, &InstanceKey),
    wanted: &Wanted,
    execution: Option<ExecutionId>,
    reason: Option<String>,
) -> Result<Events, ApiError> {
    let mut options = wanted.resolve(api, key).await?;
    options.if_execution = execution.or(options.if_execution);
    let scope = (&options, wanted.compensations());
    let preview = api.router().preview_rewind(key, scope, api.timestamp());
    let accepted = preview.await?.and_then(|preview| {
        let events = Events::of(&preview, &options);
        Ok((events, preview.accept(options.clone())?))
    });
    let (events, checked) = match accepted {
        Ok(accepted) => accepted,
        Err(rejection) => {
            return Err(rejections::explain(api, (hub, key), &options, rejection).await);
        }
    };
    let instance_id = key.id.as_str().to_owned();
    let mut request = to_hub(
        hub,
        RewindInstanceRequest {
            instance_id,
            reason,
        },
    )?;
    request.extensions_mut().insert(checked);
    api.calls().rewind_instance(request).await?;
    Ok(events)
}

/// Returns the plan of a rewind. The caller must hold a permit for reading histories.
pub(crate) async fn plan(
    api: &ApiState,
    (hub, key): (&str, &InstanceKey),
    wanted: &Wanted,
) -> Result<RewindPlan, ApiError> {
    let options = wanted.resolve(api, key).await?;
    let router = api.router();
    let preview = match router
        .preview_rewind(key, (&options, wanted.compensations()), api.timestamp())
        .await?
    {
        Ok(preview) => preview,
        Err(rejection) => {
            return Err(rejections::explain_for_plan(api, (hub, key), &options, rejection).await);
        }
    };
    let situation = advice::Situation::read(router, key).await?;
    let facts = plan::Facts {
        hub,
        id: &key.id,
        options: &options,
        preview: &preview,
        situation: &situation,
    };
    Ok(plan::render(&facts, api.now()))
}
