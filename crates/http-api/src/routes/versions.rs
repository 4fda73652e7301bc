//! The route for open instances, activities and workers by version.

use std::time::Duration;

use axum::extract::{Path, State};
use futures::future::join_all;
use longhaul_http_types::Versions;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::json::Query;
use crate::state::ApiState;
use crate::versions;

/// Maximum time for the count of a partition. Without it, the response is incomplete.
const COUNT_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Includes only the orchestration with this name (case-insensitive), and the activities that it
    /// scheduled.
    name: Option<String>,
}

/// Counts open instances and queued or running activities by version, with the workers that accept
/// them. Each request queries every partition leader.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/versions", tag = "hubs", params(("hub" = String, Path), Parameters),
    responses((status = 200, body = Versions)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(Parameters { name }): Query<Parameters>,
) -> JsonResult<Versions> {
    let (hub, name) = (api.hub(&hub)?.id, name.as_deref());
    if name == Some("") {
        let rejection = ApiError::invalid("the name is empty").about("name");
        return Err(rejection.hint("leave it out to count all orchestrations"));
    }
    let permit = api.budget().take().await?;
    let as_of = api.now();
    let counts = api.router().all().into_iter().map(|client| async move {
        let counted = tokio::time::timeout(COUNT_TIMEOUT, client.count_open(hub, name));
        counted.await.ok()?.ok()
    });
    let counts = join_all(counts).await;
    drop(permit);
    let work = api.work(Some(hub)).await?;
    ok_json(versions::summarize(counts, &work, name, as_of))
}
