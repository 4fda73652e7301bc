//! StartInstance and CreateInstance: starts an orchestration.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::message::Creation;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, CreateOrchestrationAction, OrchestrationIdReusePolicy, TraceContext,
};
use longhaul_types::{ExecutionId, HubId, InstanceId, Timestamp};
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use crate::limits::Limits;
use crate::user_agent;
use crate::validation::RuleViolation;
use crate::validation::fields::{
    START_AT, START_EXECUTION, START_ID, START_INPUT, START_NAME, START_REQUESTED, START_REUSE,
    START_TAGS, START_TRACE, START_VERSION,
};

/// How long a repeated request is recognised if it contains the time at which it was made, or an execution id.
const TIMED_RETRY_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// How long a repeated request is recognised by its content if the client's gRPC library marks it as a repetition.
/// Standard clients give up after ten attempts, at most 250 ms apart.
///
/// It is short because a caller may start the same orchestration again after it has ended. If the first attempt of the
/// new start is lost, its repetition looks like one of the old start.
const UNTIMED_RETRY_WINDOW: Duration = Duration::from_secs(5);

/// Converts the request. `attempted` is whether the client says that it has sent the request before. `fresh` returns
/// ids that were never used.
pub(crate) fn create_instance(
    request: CreateInstanceRequest,
    attempted: bool,
    hub: HubId,
    now: Timestamp,
    limits: &Limits,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> Result<CreateInstance, RuleViolation> {
    let request_fingerprint = fingerprint(&request);
    let retry_window = retry_window(&request, attempted);
    let key = if request.instance_id.is_empty() {
        InstanceKey::new(hub, InstanceId::trusted(fresh().as_str()))
    } else {
        START_ID.orchestration(hub, &request.instance_id)?
    };
    let execution = match execution(&request) {
        Some(id) => {
            START_EXECUTION.short(id)?;
            ExecutionId::new(id)
        }
        None => fresh(),
    };
    let version = START_VERSION.version(request.version, limits)?;
    let scheduled_start = START_AT.timestamp_if_any(request.scheduled_start_timestamp)?;
    START_REQUESTED.timestamp_if_any(request.request_time)?;
    let tags = START_TAGS.tags(request.tags, limits)?;
    let creation = Creation {
        execution,
        name: START_NAME.name(request.name, limits)?.into(),
        version: version.map(Into::into),
        input: START_INPUT.payload(request.input, limits)?,
        // Source: the JavaScript SDK always sends the field, 1970 if the caller gave none.
        scheduled_start: scheduled_start.filter(|start| *start > now),
        tags: (!tags.is_empty()).then(|| tags.into()),
        parent: None,
        parent_trace: START_TRACE.trace(request.parent_trace_context)?,
        request_fingerprint,
    };
    Ok(CreateInstance {
        key,
        creation,
        reuse: reuse_policy(request.orchestration_id_reuse_policy)?,
        retry_window,
    })
}

impl Limits {
    /// Checks the name, version, input and tags of an instance that will be started later. The name may be empty.
    ///
    /// # Errors
    /// The status with which StartInstance would reject them.
    pub fn check_start(&self, request: CreateInstanceRequest) -> Result<(), tonic::Status> {
        START_NAME.name_if_any(request.name, self)?;
        START_VERSION.version(request.version, self)?;
        START_INPUT.fits(request.input.as_deref(), self)?;
        START_TAGS.tags(request.tags, self)?;
        Ok(())
    }
}

/// Returns how long a repetition of the request is recognised. A request without an instance id creates a new instance
/// each time.
///
/// Source: the JavaScript and Python SDKs send neither a time nor an execution id, and repeat starts by themselves.
fn retry_window(request: &CreateInstanceRequest, attempted: bool) -> Duration {
    if request.instance_id.is_empty() {
        Duration::ZERO
    } else if request.request_time.is_some() || execution(request).is_some() {
        TIMED_RETRY_WINDOW
    } else if attempted {
        UNTIMED_RETRY_WINDOW
    } else {
        Duration::ZERO
    }
}

/// Returns the execution id that the caller requests, if there is one.
fn execution(request: &CreateInstanceRequest) -> Option<&str> {
    request.execution_id.as_deref().filter(|id| !id.is_empty())
}

/// Converts the reuse policy. An empty policy allows no replacement.
fn reuse_policy(policy: Option<OrchestrationIdReusePolicy>) -> Result<ReusePolicy, RuleViolation> {
    let Some(policy) = policy else {
        return Ok(ReusePolicy::Default);
    };
    let mut replaceable = Vec::with_capacity(policy.replaceable_status.len().min(8));
    for number in policy.replaceable_status {
        match START_REUSE.status(number)? {
            Some(status) if !replaceable.contains(&status) => replaceable.push(status),
            Some(_) | None => {}
        }
    }
    Ok(ReusePolicy::Replace(replaceable))
}

/// Returns the action of a reuse policy, which only older SDKs have.
///
/// `ERROR` is zero and therefore not sent, so it is recognized by the user agent of Go 0.6. An unknown action also counts as
/// `ERROR`, as it does in that SDK's own backend.
pub(crate) fn reuse_action(
    request: &CreateInstanceRequest,
    agent: &str,
) -> Option<CreateOrchestrationAction> {
    let policy = request.orchestration_id_reuse_policy.as_ref()?;
    let is_go_0_6 = user_agent::is_go(agent) && !user_agent::names_go_sdk(agent);
    (policy.action != 0 || is_go_0_6).then(|| policy.action())
}

/// Returns a hash of the request. It is never 0.
///
/// The instance id is not included, because only fingerprints for the same id are compared. Each text is preceded by
/// its length, so that different requests never produce the same bytes.
fn fingerprint(request: &CreateInstanceRequest) -> u64 {
    let mut hash = Xxh3::new();
    let mut put = |bytes: Option<&[u8]>| {
        hash.update(
            &bytes
                .map_or(u64::MAX, |bytes| bytes.len() as u64)
                .to_le_bytes(),
        );
        hash.update(bytes.unwrap_or_default());
    };
    let time = |at: prost_types::Timestamp| {
        let mut bytes = [0; 12];
        bytes[..8].copy_from_slice(&at.seconds.to_le_bytes());
        bytes[8..].copy_from_slice(&at.nanos.to_le_bytes());
        bytes
    };
    let requested = request.request_time.map(time);
    put(requested.as_ref().map(<[u8; 12]>::as_slice));
    put(execution(request).map(str::as_bytes));
    put(Some(request.name.as_bytes()));
    put(request.version.as_deref().map(str::as_bytes));
    put(request.input.as_deref().map(str::as_bytes));
    let start = request.scheduled_start_timestamp.map(time);
    put(start.as_ref().map(<[u8; 12]>::as_slice));
    let trace = request
        .parent_trace_context
        .as_ref()
        .map(TraceContext::encode_to_vec);
    put(trace.as_deref());
    for (key, value) in &request.tags {
        put(Some(key.as_bytes()));
        put(Some(value.as_bytes()));
    }
    hash.digest().max(1)
}

#[cfg(test)]
mod tests;
