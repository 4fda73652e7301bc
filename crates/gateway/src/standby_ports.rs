//! The ports of a standby: probes and metrics respond, and every call is told to try again.

use anyhow::Context;
use axum::Router;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use longhaul_config::Config;
use longhaul_node::readiness::{NotReady, Readiness};
use longhaul_telemetry::metrics::MetricsPage;

use crate::auth::{Gate, Scrapers};
use crate::http::probes;
use crate::ports::{Bound, HttpServers, PlainGrpc, Ports};
use crate::tls::ClientTls;

/// The served ports. They close when this is dropped.
pub struct StandbyPorts {
    /// The addresses.
    pub ports: Ports,
    _servers: HttpServers,
}

impl StandbyPorts {
    /// Binds the ports of a server, and serves them. Metrics are only on their own port, and `gate` knows only the keys in files.
    ///
    /// # Errors
    /// A port is taken, or a certificate cannot be used.
    pub async fn serve(config: &Config, gate: Gate, page: MetricsPage) -> anyhow::Result<Self> {
        let bound = Bound::bind(config, PlainGrpc::Off).await?;
        let tls = ClientTls::load(config).context("listen.tls")?;
        let readiness = Readiness::default();
        readiness.set(Some(NotReady::Standby)).await;
        let routes = probes(readiness).fallback(reject);
        let metrics = Router::new().route("/metrics", get(async move || page.render()));
        let metrics = metrics.route_layer(from_fn_with_state(
            Scrapers::new(gate, config),
            Scrapers::require,
        ));
        Ok(Self {
            ports: bound.ports(),
            _servers: bound.serve_only(&routes, metrics.merge(routes.clone()), tls.as_ref())?,
        })
    }
}

async fn reject(headers: HeaderMap) -> Response {
    let (why, kind) = (
        NotReady::Standby.to_string(),
        headers.get(header::CONTENT_TYPE),
    );
    match kind.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
        true => tonic::Status::unavailable(why).into_http(),
        false => (StatusCode::SERVICE_UNAVAILABLE, why + "\n").into_response(),
    }
}
