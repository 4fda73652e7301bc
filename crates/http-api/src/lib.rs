//! The HTTP API, and the pages of the dashboard, which use only this API.
//!
//! ```text
//!   browser, command line, Azure's tools
//!        │ HTTP, JSON, server-sent events
//!   access ─► routes ─┬─► gRPC service of the SDKs   changes of instances, with all checks of that service
//!                     ├─► admin service              nodes, partitions, workers, time series
//!                     └─► routing                    searches and single instances, at the partition leaders
//!             why, filter, render                    pure functions: explanations, filter syntax, type conversion
//! ```
//!
//! `access` rejects requests that other sites cause, and `permissions` those for which the caller has no right.
//!
//! Every node serves the data of the whole cluster. Searches have a budget on each node, because dashboards must not
//! slow down orchestrations. Payloads are passed on as text, without interpretation.

mod access;
mod accounts;
mod actions;
mod agent;
mod allowed_actions;
mod api_error;
mod assets;
mod attention;
mod audit;
mod batches;
mod body;
mod breakdown;
mod budget;
mod cache;
mod caller_trace;
mod cancellation;
mod cause_alias;
mod cluster_admin;
mod comparison;
mod connecting;
mod cursor;
mod filter;
mod history;
mod json;
mod late;
mod new_hub;
mod permissions;
mod queues;
mod recent_failures;
mod render;
mod retry;
mod rewinds;
mod routes;
mod schedule;
mod search;
mod state;
mod steps;
mod unmatched;
mod versions;
mod why;
mod wrong_hub;

pub use access::{AllowedHosts, Exposure, check_host};
pub use accounts::{AccountError, Accounts, JobChange, OverTls};
pub use assets::{has_pages, pages};
pub use batches::run as run_jobs;
pub use cluster_admin::ClusterAdmin;
pub use connecting::{Connecting, PortTls, trust};
pub use late::LateApi;
pub use state::{
    Calls, Diagnose, HubChangeError, Hubs, OwnSettings, RenewBases, SetLogLevel, Settings, Setup,
};

use axum::{Router, middleware};

use crate::state::ApiState;

/// The HTTP API of a node. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    state: ApiState,
    routes: Router,
}

impl Api {
    /// Creates the API from the services that it calls.
    #[must_use]
    pub fn new(setup: Setup) -> Self {
        let memory = setup.messages.clone();
        let state = ApiState::new(setup);
        let admit: permissions::Admit = {
            let state = state.clone();
            std::sync::Arc::new(move |caller, hub| state.accounts().admit(caller, hub))
        };
        let (routes, openapi) = routes::all();
        let routes = routes
            .merge(routes::description(openapi))
            .route_layer(middleware::from_fn_with_state(memory, body::hold_memory))
            .route_layer(middleware::from_fn_with_state(
                state.clone(),
                new_hub::catch_up,
            ))
            .route_layer(middleware::from_fn_with_state(admit, permissions::check))
            .route_layer(middleware::from_fn_with_state(state.clone(), access::guard))
            .with_state(state.clone());
        Self { state, routes }
    }

    /// Returns its routes: `/api`, `/v1/taskhubs` and `/openapi.json`.
    pub fn routes(&self) -> Router {
        self.routes.clone()
    }

    pub(crate) fn state(&self) -> &ApiState {
        &self.state
    }
}

/// Returns the OpenAPI description, as served at `/openapi.json`.
#[must_use]
pub fn openapi() -> String {
    let (_, openapi) = routes::all();
    openapi
        .to_pretty_json()
        .expect("the OpenAPI description is serializable")
}
