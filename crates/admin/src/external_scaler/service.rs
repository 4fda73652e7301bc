//! The calls of KEDA.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use longhaul_dispatch::WorkSelector;
use longhaul_frontend::Hubs;
use longhaul_http_types::{Load, Time};
use longhaul_node::RETRY_TIMEOUT;
use longhaul_partition::Clock;
use longhaul_proto::keda::external_scaler_server::ExternalScaler;
use longhaul_proto::keda::{
    GetMetricSpecResponse, GetMetricsRequest, GetMetricsResponse, IsActiveResponse, MetricSpec,
    MetricValue, ScaledObjectRef,
};
use longhaul_types::{HubId, HubName};
use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::activity;
use super::trigger::Trigger;
use crate::ClusterWork;

/// Pause before the load is requested again from partitions without a leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The service.
pub(crate) struct Scaler {
    pub(super) loads: Loads,
    pub(super) hubs: Arc<dyn Hubs>,
}

/// Computes the load of workers from the work of all nodes. Cheap to clone.
#[derive(Clone)]
pub(super) struct Loads {
    pub(super) work: ClusterWork,
    /// The number of partitions of the cluster.
    pub(super) partitions: u16,
    pub(super) clock: Arc<dyn Clock>,
}

impl Loads {
    /// Returns the load of the workers that take the selected work; `None` if a part of the cluster does not respond.
    pub(super) async fn now(&self, hub: HubId, selected: &WorkSelector) -> Option<Load> {
        let work = self.work.of_hub(hub.0).await;
        let now = self.clock.now();
        let now = Time::new(now.seconds, now.nanos);
        longhaul_work_reports::load(&work, self.partitions, selected, now)
    }

    /// Returns the same. While a partition has no leader, waits for one like other calls.
    async fn get(&self, hub: HubId, selected: &WorkSelector) -> Result<Load, Status> {
        let latest = Instant::now() + RETRY_TIMEOUT;
        loop {
            if let Some(load) = self.now(hub, selected).await {
                return Ok(load);
            }
            if Instant::now() >= latest {
                return Err(Status::unavailable(
                    "some partitions are not responding, so the load is unknown; `longhaul cluster health` says why",
                ));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// A trigger with its task hub.
struct Scaled {
    hub: HubId,
    name: HubName,
    trigger: Trigger,
}

impl Scaler {
    /// Reads the trigger of a call, and looks up its task hub. Creates the task hub if workers may do so, too.
    async fn scaled(
        &self,
        headers: &MetadataMap,
        reference: &ScaledObjectRef,
    ) -> Result<Scaled, Status> {
        let trigger = Trigger::read(&reference.scaler_metadata);
        let trigger = trigger.map_err(|invalid| Status::invalid_argument(invalid.to_string()))?;
        let name = headers.get("taskhub").and_then(|name| name.to_str().ok());
        let name = name.and_then(|name| HubName::parse(name).ok());
        let name = name.ok_or_else(|| Status::internal("the call has lost its task hub"))?;
        let hub = match self.hubs.resolve(&name) {
            Ok(hub) => hub,
            Err(_) => match self.hubs.first_use(name.clone()).await? {
                Some(hub) => hub,
                None => return Err(unknown_hub(&name)),
            },
        };
        Ok(Scaled { hub, name, trigger })
    }
}

/// Returns the status for a task hub that does not exist.
pub(super) fn unknown_hub(name: &HubName) -> Status {
    Status::not_found(format!(
        "there is no task hub named {name}: check taskhubName in the trigger metadata, or create the task hub with \
         `longhaul hub create {name}`"
    ))
}

#[tonic::async_trait]
impl ExternalScaler for Scaler {
    type StreamIsActiveStream =
        Pin<Box<dyn Stream<Item = Result<IsActiveResponse, Status>> + Send>>;
    type StreamMetricSpecStream = futures::stream::Empty<Result<GetMetricSpecResponse, Status>>;

    async fn is_active(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<IsActiveResponse>, Status> {
        let Scaled { hub, trigger, .. } =
            self.scaled(request.metadata(), request.get_ref()).await?;
        let load = self.loads.get(hub, &trigger.work).await?;
        let result = trigger.is_active(&load);
        Ok(Response::new(IsActiveResponse { result }))
    }

    async fn stream_is_active(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamIsActiveStream>, Status> {
        let Scaled { hub, trigger, .. } =
            self.scaled(request.metadata(), request.get_ref()).await?;
        let changes = activity::changes(self.loads.clone(), hub, trigger);
        let changes = changes.map(|result| Ok(IsActiveResponse { result }));
        Ok(Response::new(Box::pin(changes)))
    }

    async fn get_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<GetMetricSpecResponse>, Status> {
        let Scaled { name, trigger, .. } =
            self.scaled(request.metadata(), request.get_ref()).await?;
        let spec = MetricSpec {
            metric_name: trigger.metric(&name),
            target_size: trigger.per_worker.into(),
            target_size_float: trigger.per_worker.into(),
        };
        Ok(Response::new(GetMetricSpecResponse {
            metric_specs: vec![spec],
        }))
    }

    #[allow(clippy::cast_precision_loss)]
    async fn get_metrics(
        &self,
        request: Request<GetMetricsRequest>,
    ) -> Result<Response<GetMetricsResponse>, Status> {
        let reference = request.get_ref().scaled_object_ref.as_ref();
        let reference = reference.ok_or_else(|| {
            Status::invalid_argument("the request has no scaledObjectRef with the trigger")
        })?;
        let Scaled { hub, name, trigger } = self.scaled(request.metadata(), reference).await?;
        let load = self.loads.get(hub, &trigger.work).await?;
        let value = MetricValue {
            metric_name: trigger.metric(&name),
            metric_value: i64::try_from(load.total).unwrap_or(i64::MAX),
            metric_value_float: load.total as f64,
        };
        Ok(Response::new(GetMetricsResponse {
            metric_values: vec![value],
        }))
    }

    async fn stream_metric_spec(
        &self,
        _: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamMetricSpecStream>, Status> {
        Err(Status::unimplemented(
            "the target value changes only with the trigger; call GetMetricSpec",
        ))
    }
}
