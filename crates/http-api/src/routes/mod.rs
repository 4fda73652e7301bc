//! The routes of the API, with one module for each kind of resource. `/openapi.json` is generated from their doc
//! comments.

mod about;
mod access;
mod actions;
mod agents;
mod attention;
mod azure;
mod batches;
mod breakdown;
mod cluster;
mod connect;
mod entities;
mod history;
mod hubs;
mod instance;
mod live;
mod orchestrations;
mod overview;
mod past_rewinds;
mod queues;
mod runs;
mod schedules;
mod time_skipping;
mod versions;
mod work;
mod workers;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Json};
use longhaul_http_types::ErrorBody;
use utoipa::OpenApi;
use utoipa::openapi::{RefOr, Responses};
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

use crate::api_error::ApiError;
use crate::body::HasPayload;
use crate::state::ApiState;

pub(crate) use live::{LISTENERS_MAX, live_status};

/// General part of the OpenAPI description.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Longhaul",
        description = "The API used by the dashboard and the CLI. To make changes, send `POST` or \
                       `DELETE` with `content-type: application/json`. Error responses contain an \
                       `ErrorBody`.",
        license(name = "Apache-2.0"),
    ),
    components(schemas(
        ErrorBody,
        longhaul_http_types::LiveHello,
        longhaul_http_types::LiveOverview,
        longhaul_http_types::ListChanged,
        longhaul_http_types::InstanceChanged,
    )),
    tags(
        (name = "server", description = "The server and its health"),
        (name = "hubs", description = "Task hubs, their workers and their backlog"),
        (name = "queues", description = "Task queues, and pausing work"),
        (name = "orchestrations", description = "Search and inspect instances"),
        (name = "steering", description = "Start and change instances"),
        (name = "batches", description = "Batch jobs, which apply one action to many instances"),
        (name = "entities", description = "Entities, agent sessions and schedules"),
        (name = "cluster", description = "Nodes and partitions"),
        (name = "access", description = "Authentication and API keys"),
    ),
)]
struct Described;

/// Returns all routes and their OpenAPI description.
pub(crate) fn all() -> (axum::Router<ApiState>, utoipa::openapi::OpenApi) {
    let large = Extension(HasPayload);
    let (routes, mut openapi) = OpenApiRouter::with_openapi(Described::openapi())
        .routes(routes!(about::about))
        .routes(routes!(about::diagnostics))
        .routes(routes!(about::log_level))
        .routes(routes!(connect::connect))
        .routes(routes!(overview::overview))
        .routes(routes!(overview::health))
        .routes(routes!(hubs::list, hubs::create))
        .routes(routes!(hubs::get, hubs::delete))
        .routes(routes!(hubs::change))
        .routes(routes!(time_skipping::advance))
        .routes(routes!(hubs::names))
        .routes(routes!(workers::list))
        .routes(routes!(workers::get))
        .routes(routes!(workers::release))
        .routes(routes!(versions::list))
        .routes(routes!(work::backlog))
        .routes(routes!(work::load))
        .routes(routes!(queues::list, queues::apply))
        .routes(routes!(queues::get, queues::set, queues::delete))
        .routes(routes!(queues::pause))
        .routes(routes!(queues::resume))
        .routes(routes!(queues::series))
        .routes(routes!(queues::tenants))
        .routes(routes!(queues::pause_hub))
        .routes(routes!(queues::resume_hub))
        .routes(routes!(orchestrations::list, orchestrations::start).layer(large))
        .routes(routes!(orchestrations::counts))
        .routes(routes!(breakdown::breakdown))
        .routes(routes!(attention::attention))
        .routes(routes!(instance::get))
        .routes(routes!(instance::payload))
        .routes(routes!(instance::why))
        .routes(routes!(time_skipping::completion))
        .routes(routes!(instance::pending))
        .routes(routes!(instance::children))
        .routes(routes!(runs::steps))
        .routes(routes!(runs::rewind_plan))
        .routes(routes!(runs::comparison))
        .routes(routes!(history::page))
        .routes(routes!(history::payload))
        .routes(routes!(history::export))
        .routes(routes!(past_rewinds::list))
        .routes(routes!(past_rewinds::page))
        .routes(routes!(past_rewinds::payload))
        .routes(routes!(past_rewinds::export))
        .routes(routes!(actions::raise_event).layer(large))
        .routes(routes!(actions::suspend))
        .routes(routes!(actions::resume))
        .routes(routes!(actions::cancel))
        .routes(routes!(actions::terminate))
        .routes(routes!(actions::restart))
        .routes(routes!(actions::rewind))
        .routes(routes!(actions::retry))
        .routes(routes!(actions::purge))
        .routes(routes!(batches::list, batches::create))
        .routes(routes!(batches::get))
        .routes(routes!(batches::failures))
        .routes(routes!(batches::outcome))
        .routes(routes!(batches::cancel))
        .routes(routes!(entities::list))
        .routes(routes!(entities::get))
        .routes(routes!(entities::state))
        .routes(routes!(entities::why))
        .routes(routes!(entities::signal).layer(large))
        .routes(routes!(entities::clean))
        .routes(routes!(entities::retry))
        .routes(routes!(entities::delete))
        .routes(routes!(entities::delete_all))
        .routes(routes!(agents::list))
        .routes(routes!(agents::get))
        .routes(routes!(agents::message).layer(large))
        .routes(routes!(schedules::list, schedules::create))
        .routes(routes!(schedules::get, schedules::update))
        .routes(routes!(schedules::run))
        .routes(routes!(schedules::backfill))
        .routes(routes!(schedules::cancel_backfill))
        .routes(routes!(schedules::preview))
        .routes(routes!(schedules::pause))
        .routes(routes!(schedules::resume))
        .routes(routes!(schedules::delete))
        .routes(routes!(cluster::get))
        .routes(routes!(cluster::backup))
        .routes(routes!(cluster::renew_bases))
        .routes(routes!(cluster::transfer))
        .routes(routes!(cluster::set_state))
        .routes(routes!(live::live))
        .routes(routes!(access::session, access::sign_in, access::sign_out))
        .routes(routes!(access::end_all))
        .routes(routes!(access::keys, access::create))
        .routes(routes!(access::rotate))
        .routes(routes!(access::enable))
        .routes(routes!(access::revoke))
        .routes(routes!(access::lock_outs, access::lock_out))
        .routes(routes!(access::let_in))
        .split_for_parts();
    complete_operations(&mut openapi);
    let routes = routes
        .nest("/api/v1/taskhubs", azure::routes())
        .nest("/v1/taskhubs", azure::routes());
    (routes, openapi)
}

/// Gives each operation a unique id from its method and path. Generated clients need it, and the default, the name of
/// the function, is not unique. Also describes its responses.
fn complete_operations(openapi: &mut utoipa::openapi::OpenApi) {
    for (path, item) in &mut openapi.paths.paths {
        let operations = [
            ("get", &mut item.get),
            ("post", &mut item.post),
            ("delete", &mut item.delete),
        ];
        for (method, operation) in operations {
            if let Some(operation) = operation {
                let words = path
                    .split(['/', '-'])
                    .filter(|word| !matches!(*word, "" | "api" | "v1"));
                let words = words.map(|word| word.trim_matches(['{', '}']));
                let name = std::iter::once(method).chain(words);
                operation.operation_id = Some(name.collect::<Vec<_>>().join("_"));
                describe_responses(&mut operation.responses);
            }
        }
    }
}

/// Describes responses by their status unless they have a description, which OpenAPI 3.1 requires.
fn describe_responses(responses: &mut Responses) {
    for (status, response) in &mut responses.responses {
        if let RefOr::T(response) = response
            && response.description.is_empty()
            && let Some(reason) = status
                .parse()
                .ok()
                .and_then(|it: StatusCode| it.canonical_reason())
        {
            response.description = reason.to_owned();
        }
    }
}

/// Returns the route `/openapi.json`.
pub(crate) fn description(openapi: utoipa::openapi::OpenApi) -> axum::Router<ApiState> {
    let handler = move || {
        let openapi = openapi.clone();
        async move { Json(openapi) }
    };
    axum::Router::new().route("/openapi.json", get(handler))
}

/// Responds to unknown paths below `/api`.
pub(crate) async fn unknown() -> ApiError {
    ApiError::not_found("unknown route").hint("GET /openapi.json lists all routes")
}

/// A successful response without a body.
struct Done;

impl IntoResponse for Done {
    fn into_response(self) -> Response {
        StatusCode::NO_CONTENT.into_response()
    }
}

/// The return type of most routes.
type JsonResult<T> = Result<Json<T>, ApiError>;

fn ok_json<T>(value: T) -> JsonResult<T> {
    Ok(Json(value))
}

#[cfg(test)]
mod tests;
