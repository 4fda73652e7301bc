//! Routes about this server and node.

use axum::extract::State;
use longhaul_http_types::{About, Diagnostics, LogLevel};

use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::json::Body;
use crate::state::ApiState;

/// Returns this server's identity, limits and addresses.
#[utoipa::path(get, path = "/api/v1/about", tag = "server", responses((status = 200, body = About)))]
pub(super) async fn about(State(api): State<ApiState>) -> JsonResult<About> {
    ok_json(About {
        partitions: api.partition_count(),
        ..api.about().clone()
    })
}

/// Returns the responding node's configuration, metrics and most recent warnings.
#[utoipa::path(get, path = "/api/v1/diagnostics", tag = "server",
    responses((status = 200, body = Diagnostics)))]
pub(super) async fn diagnostics(State(api): State<ApiState>) -> JsonResult<Diagnostics> {
    ok_json(api.diagnose())
}

/// Changes the log level of the responding node until it stops.
#[utoipa::path(post, path = "/api/v1/log-level", tag = "server", request_body = LogLevel,
    responses((status = 200, body = LogLevel)))]
pub(super) async fn log_level(
    State(api): State<ApiState>,
    Body(wanted): Body<LogLevel>,
) -> JsonResult<LogLevel> {
    crate::audit::notes().object("set log level", wanted.level.clone());
    api.set_log_level(&wanted.level)
        .map_err(|why| ApiError::invalid(why).about("level"))?;
    ok_json(wanted)
}
