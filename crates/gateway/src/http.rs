//! The HTTP ports: the dashboard with its API, probes, metrics and a status page.

mod listener;
mod page;

use std::future::IntoFuture;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use futures::future::join_all;
use listener::HttpListener;
use longhaul_http_api::{AllowedHosts, Exposure, LateApi, check_host};
use longhaul_node::gauges::NodeGauges;
use longhaul_node::readiness::Readiness;
use longhaul_telemetry::metrics::MetricsPage;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::auth::requests::{Client, need_tls, require, sign_in};
use crate::auth::{Gate, Scrapers};
use crate::tls::ClientTls;
pub use page::{About, Formed};

/// The data that the pages show.
#[derive(Clone)]
pub(crate) struct Pages {
    /// For probes.
    pub(crate) readiness: Readiness,
    /// For `/metrics`.
    pub(crate) metrics: Metrics,
    /// For the status page.
    pub(crate) about: About,
    /// The HTTP API, once the node serves.
    pub(crate) api: LateApi,
    /// The names under which pages outside the API are served.
    pub(crate) hosts: AllowedHosts,
    /// Signs callers in.
    pub(crate) gate: Gate,
    /// The routes for sign-in.
    pub(crate) sign_in: Router,
}

/// The sources of `/metrics`.
#[derive(Debug, Clone)]
pub struct Metrics {
    /// Metrics that the process records.
    pub(crate) page: MetricsPage,
    /// Gauges of the node; set once it has recovered.
    pub(crate) gauges: Arc<OnceLock<NodeGauges>>,
}

impl Metrics {
    /// Returns the page with the present values.
    pub fn text(&self) -> String {
        if let Some(gauges) = self.gauges.get() {
            gauges.refresh();
        }
        self.page.render()
    }
}

/// The paths of the liveness probe. `/health` and `/ping` exist because Azure's emulator has them.
const ALIVE: [&str; 4] = ["/healthz", "/health", "/ping", "/livez"];
const READY: &str = "/readyz";

pub(crate) fn is_probe(path: &str) -> bool {
    path == READY || ALIVE.contains(&path)
}

/// Returns the routes of the probes alone, for the gRPC port.
pub(crate) fn probes(readiness: Readiness) -> Router {
    let routes = Router::new().route(READY, get(ready));
    let routes = ALIVE
        .iter()
        .fold(routes, |routes, path| routes.route(path, get(alive)));
    routes.with_state(readiness)
}

/// Returns the routes of the probes and `/metrics`, for the separate port. Probes need no credential.
pub(crate) fn metrics_routes(pages: Pages, scrapers: Scrapers) -> Router {
    let metrics = Router::new()
        .route("/metrics", get(metrics))
        .route_layer(from_fn_with_state(scrapers, Scrapers::require))
        .with_state(pages.clone());
    metrics.merge(probes(pages.readiness))
}

/// Returns the routes of the probes, `/metrics`, the status page and the HTTP API, and the dashboard at every other
/// path.
pub(crate) fn dashboard_routes(pages: Pages, reach: Exposure) -> Router {
    let observed = Router::new()
        .route("/status", get(status_page))
        .route("/metrics", get(metrics))
        .route_layer(from_fn(require))
        .route_layer(from_fn_with_state((pages.hosts.clone(), reach), check_host))
        .with_state(pages.clone());
    let (about, readiness) = (pages.about.clone(), pages.readiness.clone());
    longhaul_http_api::pages(move || about.notice(readiness.is_ready()))
        .merge(observed)
        .merge(probes(pages.readiness))
        .merge(pages.api.routes(reach))
        .merge(pages.sign_in)
        .layer(from_fn_with_state(pages.gate, sign_in))
        .layer(from_fn(need_tls))
}

/// Serves `routes` on every socket until `stopped` is cancelled, and returns when the sockets are closed. Each
/// connection needs a permit of `free`.
pub(crate) async fn serve(
    sockets: Vec<TcpListener>,
    routes: Router,
    free: Arc<Semaphore>,
    tls: Option<ClientTls>,
    stopped: CancellationToken,
) {
    let servers = sockets.into_iter().map(|socket| {
        let listener = HttpListener::new(socket, free.clone(), tls.clone());
        let routes = routes
            .clone()
            .into_make_service_with_connect_info::<Client>();
        let server = axum::serve(listener, routes);
        // The server retries after errors, so it ends only when it is dropped.
        stopped
            .clone()
            .run_until_cancelled_owned(server.into_future())
    });
    join_all(servers).await;
}

/// Reports that the process runs and its async runtime works. Does not check storage or other nodes.
async fn alive() -> &'static str {
    "ok\n"
}

async fn ready(State(readiness): State<Readiness>) -> (StatusCode, String) {
    match readiness.explanation() {
        None => (StatusCode::OK, "ready\n".to_owned()),
        Some(why) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {why}\n"),
        ),
    }
}

async fn metrics(State(pages): State<Pages>) -> impl IntoResponse {
    let content_type = (
        header::CONTENT_TYPE,
        "text/plain; version=0.0.4; charset=utf-8",
    );
    ([content_type], pages.metrics.text())
}

async fn status_page(State(pages): State<Pages>) -> impl IntoResponse {
    let headers = [
        (
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
        ),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    (headers, Html(pages.about.page(pages.readiness.is_ready())))
}
