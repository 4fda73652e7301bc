//! Lets a request use a task hub that another node has just created.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use longhaul_auth::Route;
use longhaul_types::HubName;

use crate::state::ApiState;

/// Catches up with the cluster before a permitted request about a task hub that this node does not know.
pub(crate) async fn catch_up(
    State(api): State<ApiState>,
    request: Request,
    next: Next,
) -> Response {
    let route = request.extensions().get::<Route>();
    let name = route.and_then(|it| HubName::parse(&it.hub).ok());
    if let Some(name) = name.filter(|it| api.hubs().resolve(it).is_none()) {
        api.hubs().catch_up(name).await;
    }
    next.run(request).await
}
