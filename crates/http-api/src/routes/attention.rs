//! Route that counts the instances that need attention.

use axum::extract::{Path, State};
use longhaul_engine::attention::Reason;
use longhaul_http_types::Attention;

use super::{JsonResult, ok_json};
use crate::attention::shown;
use crate::state::ApiState;

/// Counts the instances that are unlikely to finish without help, by reason. If a partition has
/// thousands of them, its counts may be up to 30 seconds old.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/attention", tag = "orchestrations",
    params(("hub" = String, Path)), responses((status = 200, body = Attention)))]
pub(super) async fn attention(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<Attention> {
    let hub = api.hub(&hub)?;
    let as_of = api.now();
    let summary = api.router().attention(Some(hub.id)).await;
    // The work only refines the remedy for missing workers, so the response does not depend on it.
    let work = match summary.reasons.contains_key(&(hub.id, Reason::NoWorker)) {
        true => api.work(Some(hub.id)).await.ok(),
        false => None,
    };
    let mut attention = shown(&summary, &work.unwrap_or_default(), as_of, |_| {
        Some(hub.name.clone())
    });
    attention
        .groups
        .iter_mut()
        .for_each(|group| group.hub = None);
    ok_json(attention)
}
