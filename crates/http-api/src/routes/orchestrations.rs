//! Routes that search, count and start instances.

use axum::Json;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderName, StatusCode, header};
use longhaul_auth::Right;
use longhaul_engine::InstanceKey;
use longhaul_engine::query::StatusSet;
use longhaul_engine::search::{Direction, Order};
use longhaul_http_types::{
    ErrorCode, InstanceRef, JsonText, Orchestration, Orchestrations, StartRequest, StatusCounts,
    Zone,
};
use longhaul_proto::sidecar::{CreateInstanceRequest, OrchestrationIdReusePolicy};
use longhaul_types::{HubId, InstanceId};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::{JsonResult, instance, ok_json};
use crate::api_error::ApiError;
use crate::attention;
use crate::caller_trace::CallerTrace;
use crate::cause_alias::CauseAliases;
use crate::cursor;
use crate::filter::{Clock, Filter};
use crate::json::{Body, Query};
use crate::permissions::Permitted;
use crate::render;
use crate::search::{self, search};
use crate::state::{ApiState, to_hub};
use crate::unmatched::{self, Report};

const LIMIT_DEFAULT: usize = 50;
const LIMIT_MAX: usize = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Filter, such as `status:running,failed name:Order* tag:team=pay created>-1h order-17`.
    q: Option<String>,
    /// Whether to exclude sub-orchestrations.
    root: Option<bool>,
    /// Time zone for dates and local times in the filter, such as `Europe/Berlin` or `+02:00`.
    /// Default: UTC.
    zone: Option<String>,
    /// Sort order. `-created` (newest first) and `created` (oldest first) sort by creation time.
    /// `-ended` and `ended` sort by end time and exclude unfinished instances. Default: `-ended` if
    /// the filter has an `ended` term, otherwise `-created`.
    sort: Option<String>,
    /// Maximum number of instances per page, 1 to 500. Default: 50.
    limit: Option<usize>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
    /// Maximum age of the data in seconds, which lets clients with the same query share one search.
    /// Default: no sharing.
    age: Option<u32>,
}

/// Parses the filter of a request that lists or counts instances.
///
/// # Errors
/// `permission_denied`, if the matches would reveal data that the caller cannot read.
pub(super) fn filter(
    api: &ApiState,
    (caller, hub): (&Permitted, &str),
    text: Option<&str>,
    root: Option<bool>,
    zone_name: Option<&str>,
) -> Result<Filter, ApiError> {
    let clock = Clock {
        now: api.now(),
        zone: zone(zone_name)?,
    };
    let aliases = CauseAliases::of_cluster(api);
    let filter = Filter::parse_with(text.unwrap_or_default(), &clock, Some(aliases))?;
    if filter.searches_payloads() {
        let hint = "leave out the terms that search payloads or errors; `longhaul instance causes` prints filters that you can use";
        caller.need(Right::Read, hub).map_err(|it| it.hint(hint))?;
    }
    Ok(match root {
        Some(true) => filter.of_roots(),
        Some(false) | None => filter,
    })
}

/// Parses the time zone of a request.
pub(super) fn zone(name: Option<&str>) -> Result<Zone, ApiError> {
    let zone = name.map(str::parse::<Zone>).transpose();
    let zone = zone.map_err(|unknown| ApiError::invalid(unknown.to_string()).about("zone"))?;
    Ok(zone.unwrap_or_default())
}

/// Returns one page of the instances that match a filter.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations", tag = "orchestrations",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Orchestrations)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
    RawQuery(asked): RawQuery,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Orchestrations> {
    let hub = api.hub(&hub)?;
    let age = parameters.age.filter(|_| parameters.cursor.is_none());
    let (q, zone) = (parameters.q.as_deref(), parameters.zone.as_deref());
    let filter = filter(&api, (&caller, &hub.name), q, parameters.root, zone)?;
    let found = find(&api, hub.id, filter, parameters);
    let lists = api.lists();
    let mut page = lists.get_for((hub.id, asked), age, found).await?;
    page.items = caller.shown(&hub.name, page.items);
    ok_json(page)
}

async fn find(
    api: &ApiState,
    hub: HubId,
    filter: Filter,
    parameters: Parameters,
) -> Result<Orchestrations, ApiError> {
    let (filter, direction) = sorted(filter, parameters.sort.as_deref())?;
    let sort = Some(sort_name(filter.order(), direction).to_owned());
    let limit = parameters
        .limit
        .unwrap_or(LIMIT_DEFAULT)
        .clamp(1, LIMIT_MAX);
    let as_of = api.now();
    let wanted = filter.wanted(hub);
    if let Some(id) = filter.only() {
        let found = search::only(api.router(), id, &wanted).await?;
        return Ok(Orchestrations {
            items: attention::rows(api, found.as_slice()).await,
            next: None,
            as_of,
            searched_to: None,
            sort,
            terms: filter.terms,
        });
    }
    let beyond = parameters
        .cursor
        .as_deref()
        .map(cursor::position)
        .transpose()?;
    let _permit = api.budget().take().await?;
    let found = search(api.router(), &wanted, direction, beyond, limit).await?;
    let mut terms = filter.terms.clone();
    if parameters.cursor.is_none() {
        let (router, report) = (api.router(), Report::Misspelled);
        unmatched::check(router, (hub, &filter), &found.views, report, &mut terms).await;
    }
    Ok(Orchestrations {
        items: attention::rows(api, &found.views).await,
        next: found.next.as_ref().map(cursor::of_position),
        as_of,
        searched_to: found.next.map(|next| render::time(next.at)),
        sort,
        terms,
    })
}

/// Sets the order that a request names, and returns the direction.
fn sorted(filter: Filter, sort: Option<&str>) -> Result<(Filter, Direction), ApiError> {
    let Some(sort) = sort else {
        return Ok((filter, Direction::Backwards));
    };
    let (name, direction) = match sort.strip_prefix('-') {
        Some(name) => (name, Direction::Backwards),
        None => (sort, Direction::Forwards),
    };
    let order = match name {
        "created" => Order::Created,
        "ended" => Order::Ended,
        _ => {
            return Err(ApiError::invalid(format!("unknown order {sort}"))
                .about("sort")
                .hint("use -created, created, -ended or ended"));
        }
    };
    Ok((filter.ordered_by(order), direction))
}

fn sort_name(order: Order, direction: Direction) -> &'static str {
    match (order, direction) {
        (Order::Created, Direction::Backwards) => "-created",
        (Order::Created, Direction::Forwards) => "created",
        (Order::Ended, Direction::Backwards) => "-ended",
        (Order::Ended, Direction::Forwards) => "ended",
    }
}

/// The instance id whose path is also the path of the counts.
const COUNTS: &str = "counts";

/// The counts, merged with the instance that has the id `counts`. The two have no field in common.
#[derive(Serialize)]
pub(super) struct Counts {
    #[serde(flatten)]
    by_status: StatusCounts,
    #[serde(flatten)]
    instance: Option<Orchestration>,
}

/// Counts a task hub's instances by status. If an instance has the ID `counts`, the response also
/// includes that instance's fields.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/counts", tag = "orchestrations",
    params(("hub" = String, Path)), responses((status = 200, body = StatusCounts)))]
pub(super) async fn counts(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
) -> JsonResult<Counts> {
    let id = api.hub(&hub)?.id;
    let by_status = api.counts(id).await?;
    let key = InstanceKey::new(id, InstanceId::trusted(COUNTS));
    let mut instance = None;
    // Reading a missing instance would also look for it in other task hubs.
    if api.look_up(&key).await?.is_some() {
        instance = match instance::get(State(api), caller, Path((hub, COUNTS.to_owned()))).await {
            Ok(Json(instance)) => Some(instance),
            Err(rejection) if rejection.code() == ErrorCode::NotFound => None,
            Err(rejection) => return Err(rejection),
        };
    }
    ok_json(Counts {
        by_status,
        instance,
    })
}

/// Starts an orchestration. If `hubs.dynamic` is on, this also creates the task hub if it does not exist.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations", tag = "steering",
    params(("hub" = String, Path)), request_body = StartRequest,
    responses((status = 201, body = InstanceRef, headers(("location" = String)))))]
pub(super) async fn start(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
    trace: CallerTrace,
    Body(start): Body<StartRequest>,
) -> Result<(StatusCode, [(HeaderName, String); 1], Json<InstanceRef>), ApiError> {
    let replaceable = replaceable(&start)?;
    if start.replace == Some(true) {
        caller.need(Right::Manage, &hub)?;
    }
    let input = input(start.input, start.input_text)?;
    let reuse = OrchestrationIdReusePolicy {
        replaceable_status: replaceable.iter().map(|it| it.to_wire()).collect(),
        ..OrchestrationIdReusePolicy::default()
    };
    let request = CreateInstanceRequest {
        instance_id: start.instance_id.unwrap_or_default(),
        name: start.name,
        version: start.version,
        input,
        scheduled_start_timestamp: start.scheduled_start.map(render::to_wire),
        orchestration_id_reuse_policy: Some(reuse),
        tags: start.tags.unwrap_or_default(),
        parent_trace_context: trace.0,
        ..CreateInstanceRequest::default()
    };
    let started = api.calls().start_instance(to_hub(&hub, request)?).await;
    let started = started.map_err(|status| {
        ApiError::of_start(
            status,
            "to run it again, use --replace-finished or send \"replaceFinished\": true; to replace a running instance too, \
             use --replace or send \"replace\": true",
        )
    })?;
    let instance_id = started.into_inner().instance_id;
    let location = instance::path(&hub, &instance_id);
    let started = Json(InstanceRef { instance_id });
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], started))
}

/// Returns the statuses in which an existing instance is replaced.
fn replaceable(start: &StartRequest) -> Result<StatusSet, ApiError> {
    match (start.replace, start.replace_finished) {
        (Some(true), Some(true)) => Err(ApiError::invalid(
            "replace and replaceFinished cannot be combined",
        )
        .about("replace")
        .hint("send replaceFinished to keep a running instance, or replace to replace it too")),
        (Some(true), _) => Ok(StatusSet::ALL),
        (_, Some(true)) => Ok(StatusSet::ALL.terminal()),
        _ => Ok(StatusSet::NONE),
    }
}

/// Returns the input of a request, which is either any JSON value or text that is passed on unchanged.
///
/// # Errors
/// `invalid_argument`, if the request has both.
pub(super) fn input(
    json: Option<JsonText>,
    text: Option<String>,
) -> Result<Option<String>, ApiError> {
    match (json, text) {
        (Some(_), Some(_)) => Err(ApiError::invalid("input and inputText cannot be combined")
            .about("input")
            .hint("send either input or inputText")),
        (json, text) => Ok(json.map(String::from).or(text)),
    }
}
