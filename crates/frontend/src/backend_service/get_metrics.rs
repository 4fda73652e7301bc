//! GetMetrics: the number of work items in a task hub, for autoscalers.

use futures::future::try_join_all;
use longhaul_dispatch::{Load, WorkKind};
use longhaul_proto::backend::v1::{
    BackendMetrics, ConnectedWorkerMetrics, GetMetricsRequest, GetMetricsResponse, WorkItemMetrics,
};
use tonic::{Request, Status};

use crate::status;
use crate::task_hub_service::TaskHubService;

/// Requests the numbers from the leaders of all partitions concurrently. The leaders have these numbers in memory.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<GetMetricsRequest>,
) -> Result<GetMetricsResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let router = &service.dependencies.router;
    let homes = router.all();
    let loads = try_join_all(homes.iter().map(|client| client.load(hub)));
    let (loads, workers) = tokio::join!(loads, router.count_workers(hub));
    let loads = loads.map_err(|error| status::of_read_error(&error))?;
    let load = loads.into_iter().fold(Load::default(), Load::and);
    let of = |kind: WorkKind| {
        Some(WorkItemMetrics {
            pending: number(load.pending[kind as usize]),
            active: number(load.active[kind as usize]),
            oldest_age_in_seconds: number(load.oldest_secs[kind as usize]),
        })
    };
    Ok(GetMetricsResponse {
        metrics: Some(BackendMetrics {
            activity_work_items: of(WorkKind::Activity),
            orchestrator_work_items: of(WorkKind::Orchestration),
            entity_work_items: of(WorkKind::Entity),
            connected_workers: Some(ConnectedWorkerMetrics {
                count: i32::try_from(workers).unwrap_or(i32::MAX),
            }),
        }),
    })
}

fn number(count: u64) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}
