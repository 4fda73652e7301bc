//! Guards `/metrics` on the metrics port. That port has no TLS, so it has a key of its own, which is good for nothing else.

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use longhaul_auth::Right;
use longhaul_config::{Config, ListenTls, Plaintext};

use super::Gate;
use super::presented::{Presented, Sessions};
use super::requests::Client;

const NEEDS_KEY: &str = "this port requires the metrics key as a bearer token. The key is in the file auth.metrics_key_file, or \
                         else in credentials/metrics.key in the data directory. To let anyone read the metrics, set \
                         auth.anonymous_metrics = true\n";

/// Decides who can read the metrics.
#[derive(Clone)]
pub(crate) struct Scrapers {
    gate: Gate,
    /// The clients that can send other credentials without TLS, as on the other ports.
    plaintext: Plaintext,
}

impl Scrapers {
    pub(crate) fn new(gate: Gate, config: &Config) -> Self {
        let plaintext = match &config.listen.tls {
            ListenTls::Off => Plaintext::Accepted,
            ListenTls::Files(tls) if tls.plaintext == Plaintext::Accepted => Plaintext::Accepted,
            _ => Plaintext::FromLoopback,
        };
        Self { gate, plaintext }
    }

    /// Middleware that rejects everyone else.
    pub(crate) async fn require(
        State(this): State<Self>,
        ConnectInfo(client): ConnectInfo<Client>,
        request: Request,
        next: Next,
    ) -> Response {
        let presented = Presented::of(request.headers(), None, Sessions::Ignored);
        if this.accepts(&client, presented).await {
            return next.run(request).await;
        }
        if !matches!(presented, Presented::Nothing) {
            this.gate
                .limits()
                .delay_after_failure(client.address.ip())
                .await;
        }
        (
            StatusCode::UNAUTHORIZED,
            [(header::WWW_AUTHENTICATE, "Bearer")],
            NEEDS_KEY,
        )
            .into_response()
    }

    async fn accepts(&self, client: &Client, presented: Presented<'_>) -> bool {
        let settings = self.gate.settings();
        if settings.anonymous_metrics || settings.anonymous.observes() {
            return true;
        }
        if matches!(presented, Presented::Bearer(key) if self.gate.rules().is_metrics_key(key)) {
            return true;
        }
        self.plaintext.allows(client.address.ip())
            && self
                .gate
                .sign_in(presented)
                .await
                .is_ok_and(|it| it.permissions.on_cluster().has(Right::Observe))
    }
}
