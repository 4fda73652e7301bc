//! Signs callers in, and lets through the calls that they may make. `longhaul-auth` decides; this module has the keys, the
//! clock, and the places where calls arrive.
//!
//! ```text
//!   gRPC port ──► guard ─────┐                       ┌─► rules      configuration, catalog and files, as one policy
//!   HTTP port ──► requests ──┴─► gate: who is this? ─┼─► tokens     access tokens and sessions of this cluster
//!                                                    └─► issuers    public keys of other issuers
//!   streams     ends work streams and waiting calls whose credential is no longer valid
//!   identity    issues access tokens to the identity libraries of Azure
//!   sign_in     lets people sign in to the dashboard with an issuer
//!   accounts    sessions, keys and lock-outs, for the HTTP API
//!   scrapers    guards the metrics port
//!   audit       logs who did what; limits: slows down those who guess
//! ```

mod accounts;
mod audit;
mod gate;
mod guard;
mod identity;
mod issuers;
mod limits;
#[cfg(test)]
mod measure;
mod presented;
mod rejected_workers;
pub(crate) mod requests;
mod rules;
mod scrapers;
mod sign_in;
mod streams;
mod tokens;

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use longhaul_partition::Randomness;

use crate::tls::ClientTls;

pub use accounts::NodeAccounts;
pub use gate::Gate;
pub(crate) use guard::Guard;
pub use rules::GeneratedKeys;
pub(crate) use scrapers::Scrapers;
pub use streams::LongCallCredential;

/// Returns the routes with which programs and people sign in, for the gRPC port and the dashboard's.
pub(crate) fn routes(
    gate: &Gate,
    randomness: Arc<dyn Randomness>,
    tls: Option<ClientTls>,
) -> Router {
    let authority = move || std::future::ready(authority(tls.as_ref()));
    Router::new()
        .route("/ca.pem", get(authority))
        .merge(identity::routes(gate.clone()))
        .merge(sign_in::routes(gate.clone(), randomness))
        .route_layer(axum::middleware::from_fn(requests::require))
}

/// Returns the certificate of the authority that has issued this server's, for clients that have to trust it.
fn authority(tls: Option<&ClientTls>) -> Response {
    match tls.and_then(ClientTls::authority) {
        Some(pem) => ([(header::CONTENT_TYPE, "application/x-pem-file")], pem).into_response(),
        None => (
            StatusCode::NOT_FOUND,
            "the certificate file of this server does not contain a CA certificate\n",
        )
            .into_response(),
    }
}
