//! Routes of the API for a port that is already open before the node has started, and still open while it stops,
//! because health probes need a response during that time.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use http::Extensions;
use longhaul_auth::{AuditNotes, SignIn};
use longhaul_http_types::ErrorCode;
use parking_lot::RwLock;
use tower::ServiceExt;

use crate::access::Exposure;
use crate::accounts::OverTls;
use crate::api_error::ApiError;
use crate::{Api, routes};

/// Forwards requests to the API while it is available, and rejects them otherwise. Cheap to clone.
#[derive(Clone, Default)]
pub struct LateApi(Arc<RwLock<Option<Router>>>);

impl LateApi {
    /// Forwards requests to `api` from now on.
    pub fn open(&self, api: &Api) {
        *self.0.write() = Some(api.routes().fallback(routes::unknown));
    }

    /// Rejects requests from now on, and drops the API when its last request has ended.
    pub fn close(&self) {
        *self.0.write() = None;
    }

    /// Returns the routes of the API for one port. `reach` says which clients can reach the port.
    pub fn routes(&self, reach: Exposure) -> Router {
        let forward = any(forward);
        Router::new()
            .route("/openapi.json", forward.clone())
            .route("/api/{*rest}", forward.clone())
            .route("/v1/{*rest}", forward)
            .with_state((self.clone(), reach))
    }
}

impl std::fmt::Debug for LateApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LateApi")
    }
}

async fn forward(
    State((late, reach)): State<(LateApi, Exposure)>,
    mut request: Request,
) -> Response {
    // The extensions hold the path parameters that this router matched, which the routes of the API would read as
    // theirs.
    let extensions = request.extensions_mut();
    let mut earlier = std::mem::take(extensions);
    extensions.insert(reach);
    move_extension::<SignIn>(&mut earlier, extensions);
    move_extension::<OverTls>(&mut earlier, extensions);
    move_extension::<AuditNotes>(&mut earlier, extensions);
    move_extension::<IpAddr>(&mut earlier, extensions);
    let routes = late.0.read().clone();
    match routes {
        Some(routes) => routes.oneshot(request).await.into_response(),
        None => ApiError::new(ErrorCode::Unavailable, "this node is starting or stopping")
            .hint("retry in a moment, or use another node")
            .into_response(),
    }
}

fn move_extension<T: Clone + Send + Sync + 'static>(from: &mut Extensions, to: &mut Extensions) {
    if let Some(value) = from.remove::<T>() {
        to.insert(value);
    }
}

#[cfg(test)]
mod tests {
    use axum::Extension;
    use axum::body::Body;

    use super::*;

    #[tokio::test]
    async fn routes_get_the_audit_notes_and_the_address_of_the_client() {
        let handler = async |Extension(notes): Extension<AuditNotes>,
                             Extension(client): Extension<IpAddr>| {
            notes.rejected(client.to_string());
        };
        let late = LateApi(Arc::new(RwLock::new(Some(Router::new().fallback(handler)))));
        let (notes, mut request) = (AuditNotes::default(), Request::new(Body::empty()));
        request.extensions_mut().insert(notes.clone());
        request
            .extensions_mut()
            .insert(IpAddr::from([127, 0, 0, 2]));
        forward(State((late, Exposure::Machine)), request).await;
        assert_eq!(notes.take().rejection.as_deref(), Some("127.0.0.2"));
    }
}
