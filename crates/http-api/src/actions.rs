//! Calls that change instances, shared by the HTTP routes, batch jobs and the routes for Azure's tools. They go through
//! the gRPC service of the SDKs, so all checks of that service apply.

use std::time::Duration;

use longhaul_engine::{InstanceKey, trace};
use longhaul_http_types::ErrorCode;
use longhaul_proto::TERMINATE_AT_ONCE_HEADER;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, OrchestrationIdReusePolicy, PurgeInstancesRequest, RaiseEventRequest,
    RestartInstanceRequest, ResumeRequest, SuspendRequest, TerminateRequest, TraceContext,
    purge_instances_request,
};
use prost::Message;
use tokio::time::Instant;
use tonic::metadata::MetadataValue;

use crate::api_error::ApiError;
use crate::caller_trace::CallerTrace;
use crate::state::{ApiState, to_hub};

/// How long a termination waits for the descendants, and how often it checks.
const END_TIMEOUT: Duration = Duration::from_secs(3);
const END_POLL: Duration = Duration::from_millis(10);

/// Every method returns the error of the gRPC service as a [`ApiError`].
impl ApiState {
    pub(crate) async fn raise_event(
        &self,
        hub: &str,
        instance_id: String,
        name: String,
        input: Option<String>,
    ) -> Result<(), ApiError> {
        let raise = RaiseEventRequest {
            instance_id,
            name,
            input,
        };
        self.calls().raise_event(to_hub(hub, raise)?).await?;
        Ok(())
    }

    pub(crate) async fn suspend(
        &self,
        hub: &str,
        instance_id: String,
        reason: Option<String>,
    ) -> Result<(), ApiError> {
        let suspend = SuspendRequest {
            instance_id,
            reason,
        };
        self.calls().suspend_instance(to_hub(hub, suspend)?).await?;
        Ok(())
    }

    /// Suspends an instance. Unlike the call of the SDKs, this fails if the instance has ended meanwhile.
    pub(crate) async fn suspend_live(
        &self,
        hub: &str,
        key: &InstanceKey,
        reason: Option<String>,
    ) -> Result<(), ApiError> {
        self.suspend(hub, key.id.as_str().to_owned(), reason)
            .await?;
        // The suspension is stored, so an error of this check is ignored.
        match self.look_up(key).await {
            Ok(Some(view)) if view.status.is_terminal() => Err(ApiError::new(
                ErrorCode::FailedPrecondition,
                "the instance finished before it could be suspended",
            )),
            _ => Ok(()),
        }
    }

    pub(crate) async fn resume(
        &self,
        hub: &str,
        instance_id: String,
        reason: Option<String>,
    ) -> Result<(), ApiError> {
        let resume = ResumeRequest {
            instance_id,
            reason,
        };
        self.calls().resume_instance(to_hub(hub, resume)?).await?;
        Ok(())
    }

    /// Ends an instance without a worker, and returns when it has ended. Also waits briefly for its descendants, so that a purge can
    /// follow. `output` must be JSON.
    pub(crate) async fn end(
        &self,
        hub: &str,
        key: &InstanceKey,
        output: Option<String>,
        recursive: bool,
    ) -> Result<(), ApiError> {
        let before = self.look_up(key).await?.map(|view| view.created_at);
        let terminate = TerminateRequest {
            instance_id: key.id.as_str().to_owned(),
            output,
            recursive,
        };
        let mut request = to_hub(hub, terminate)?;
        request
            .metadata_mut()
            .insert(TERMINATE_AT_ONCE_HEADER, MetadataValue::from_static("1"));
        self.calls().terminate_instance(request).await?;
        let until = Instant::now() + END_TIMEOUT;
        while recursive
            && Instant::now() < until
            && let Some(view) = self.look_up(key).await?
            && Some(view.created_at) == before
            && view.has_left_work()
        {
            tokio::time::sleep(END_POLL).await;
        }
        Ok(())
    }

    /// Asks for the termination of an instance as an SDK does. `output` must be JSON.
    pub(crate) async fn terminate(
        &self,
        hub: &str,
        instance_id: String,
        output: Option<String>,
        recursive: bool,
    ) -> Result<(), ApiError> {
        let terminate = TerminateRequest {
            instance_id,
            output,
            recursive,
        };
        self.calls()
            .terminate_instance(to_hub(hub, terminate)?)
            .await?;
        Ok(())
    }

    /// Restarts an instance and returns the id of the new one.
    pub(crate) async fn restart(
        &self,
        hub: &str,
        instance_id: String,
        restart_with_new_instance_id: bool,
        trace: CallerTrace,
    ) -> Result<String, ApiError> {
        let restart = RestartInstanceRequest {
            instance_id,
            restart_with_new_instance_id,
        };
        let mut request = to_hub(hub, restart)?;
        trace.add_to(request.metadata_mut());
        let restarted = self.calls().restart_instance(request).await?;
        Ok(restarted.into_inner().instance_id)
    }

    /// Starts a new instance with the name, version, input and tags of another one. If `copy` exists already, it is left
    /// as it is. Returns its id. The copy of a traced instance starts a new trace.
    pub(crate) async fn copy(
        &self,
        hub: &str,
        original: &InstanceKey,
        copy: String,
    ) -> Result<String, ApiError> {
        // Search results have no inputs.
        let view = self.look_up(original).await?;
        let view = view.ok_or_else(|| ApiError::not_found("it has been purged"))?;
        let kept = self
            .router()
            .keep_blob(original, view.input.as_deref())
            .await;
        kept.map_err(|error| ApiError::new(ErrorCode::Unavailable, error.to_string()))?;
        let inspection = self.router().client(original).inspect(original).await?;
        let trace = inspection.and_then(|it| trace::successor(&it.parent_trace?, &copy));
        let input = view.input.map(|input| String::from_utf8(input.into()));
        let start = CreateInstanceRequest {
            instance_id: copy.clone(),
            name: view.name.to_string(),
            version: view.version.as_deref().map(str::to_owned),
            input: input
                .transpose()
                .map_err(|_| ApiError::invalid("its input is not text"))?,
            // An empty list replaces no instance.
            orchestration_id_reuse_policy: Some(OrchestrationIdReusePolicy::default()),
            tags: view.tags.as_deref().cloned().unwrap_or_default(),
            parent_trace_context: trace.and_then(|it| TraceContext::decode(it).ok()),
            ..CreateInstanceRequest::default()
        };
        match self.calls().start_instance(to_hub(hub, start)?).await {
            Err(status) if status.code() != tonic::Code::AlreadyExists => Err(status.into()),
            _ => Ok(copy),
        }
    }

    /// Purges an instance and returns the number of deleted instances.
    pub(crate) async fn purge(
        &self,
        hub: &str,
        instance_id: String,
        recursive: bool,
    ) -> Result<u64, ApiError> {
        let purge = PurgeInstancesRequest {
            request: Some(purge_instances_request::Request::InstanceId(instance_id)),
            recursive,
            is_orchestration: true,
        };
        let purged = self.calls().purge_instances(to_hub(hub, purge)?).await?;
        Ok(u64::try_from(purged.into_inner().deleted_instance_count).unwrap_or(0))
    }
}

/// Converts the reason of a termination to JSON, because it becomes the output of the instance.
pub(crate) fn as_output(reason: &str) -> String {
    serde_json::Value::from(reason).to_string()
}
