//! Routes for the sessions of AI agents.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{
    AGENT_PREFIX, AgentMessageRequest, AgentSession, InstanceRef, Page, StateSize, Time, Tokens,
    Transcript,
};
use longhaul_proto::sidecar::{EntityQuery, SignalEntityRequest};
use longhaul_types::{InstanceId, excerpt};
use serde::Deserialize;
use utoipa::IntoParams;

use super::entities::{entity_id, find, no_entity, parts};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::json::{Body, Query};
use crate::state::{ApiState, to_hub};
use crate::{agent, render};

const LIMIT_DEFAULT: i32 = 50;
const LIMIT_MAX: i32 = 200;
/// Length of the beginning of the last text, in characters.
const LAST_TEXT_CHARS: usize = 120;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Name of the agent's entities, such as `dafx-assistant`.
    name: Option<String>,
    /// Session key prefix. Requires `name`.
    key: Option<String>,
    /// Maximum number of sessions per page, 1 to 200. Default: 50.
    limit: Option<i32>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
}

/// Lists agent sessions, sorted by ID. A page contains fewer sessions if their states are large.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/agents", tag = "entities",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Page<AgentSession>)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Page<AgentSession>> {
    let hub = api.hub(&hub)?;
    let begin = match (parameters.name, parameters.key) {
        (None, None) => format!("@{AGENT_PREFIX}"),
        (Some(name), key) => format!("@{name}@{}", key.unwrap_or_default()),
        (None, Some(_)) => {
            let rejection = ApiError::invalid("a search by key requires the name of the entities");
            return Err(rejection.about("key").hint("add the parameter name"));
        }
    };
    let query = EntityQuery {
        instance_id_starts_with: Some(begin),
        include_state: true,
        page_size: Some(
            parameters
                .limit
                .unwrap_or(LIMIT_DEFAULT)
                .clamp(1, LIMIT_MAX),
        ),
        continuation_token: parameters.cursor,
        ..EntityQuery::default()
    };
    let (entities, next) = find(&api, &hub, query).await?;
    let limit = api.payload_limit(&hub);
    let sessions = entities.into_iter().filter_map(|it| {
        let state = it.serialized_state?;
        let modified_at =
            render::time(render::from_wire(it.last_modified_time.unwrap_or_default()));
        let backlog = u64::try_from(it.backlog_queue_size).unwrap_or(0);
        let size = StateSize::new(state.len() as u64, limit);
        let read = transcript(it.instance_id, modified_at, backlog, size, state.as_bytes());
        Some(read?.session)
    });
    ok_json(Page {
        items: sessions.collect(),
        next,
    })
}

/// Returns a session and its messages. `id` is the ID of the session's entity.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/agents/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Transcript)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Transcript> {
    let hub = api.hub(&hub)?;
    let key = InstanceKey::new(hub.id, session_id(&id)?);
    let _permit = api.budget().take().await?;
    let view = api.router().client(&key).entity(&key, false).await?;
    let (state, view) = view
        .and_then(|it| Some((it.state.clone()?, it)))
        .ok_or_else(|| no_entity(&hub, &key.id))?;
    let size = StateSize::new(state.len() as u64, api.payload_limit(&hub));
    let (id, modified_at) = (key.id.as_str().to_owned(), render::time(view.modified_at));
    let read = transcript(id, modified_at, view.backlog.into(), size, &state);
    ok_json(read.ok_or_else(|| {
        ApiError::not_found(format!(
            "the state of entity {} is not a conversation",
            key.id
        ))
    })?)
}

/// Sends a message to an agent, which replies asynchronously in the session. Creates the session if
/// it does not exist.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/agents/{id}/message", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = AgentMessageRequest,
    responses((status = 202, body = InstanceRef)))]
pub(super) async fn message(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(AgentMessageRequest { text }): Body<AgentMessageRequest>,
) -> Result<(StatusCode, Json<InstanceRef>), ApiError> {
    let hub = api.hub(&hub)?;
    let instance_id = session_id(&id)?.as_str().to_owned();
    if text.trim().is_empty() {
        return Err(ApiError::invalid("the message is empty").about("text"));
    }
    // The agent runs each correlation id once, so it must differ from those of all earlier messages of the session.
    let correlation_id = format!(
        "longhaul-{}-{}",
        api.about().node.id,
        render::timestamp(api.now()).as_nanos()
    );
    let signal = SignalEntityRequest {
        instance_id: instance_id.clone(),
        name: agent::RUN.to_owned(),
        input: Some(agent::request(&text, &correlation_id)),
        ..SignalEntityRequest::default()
    };
    api.calls()
        .signal_entity(to_hub(&hub.name, signal)?)
        .await?;
    Ok((StatusCode::ACCEPTED, Json(InstanceRef { instance_id })))
}

fn session_id(id: &str) -> Result<InstanceId, ApiError> {
    let id = entity_id(id).ok().filter(|it| {
        it.entity_name()
            .is_some_and(|name| name.starts_with(AGENT_PREFIX))
    });
    id.ok_or_else(|| {
        ApiError::invalid(format!("the ID of a session is @{AGENT_PREFIX}-AGENT@KEY")).about("id")
    })
}

/// Reads the state of a session; `None` if it is not a conversation.
fn transcript(
    id: String,
    modified_at: Time,
    backlog: u64,
    size: StateSize,
    state: &[u8],
) -> Option<Transcript> {
    let is_external = render::is_external(state);
    let messages = match is_external {
        true => Vec::new(),
        false => agent::messages(state)?,
    };
    let (name, key) = parts(&id);
    let last_text = messages
        .iter()
        .rev()
        .find_map(|it| it.error.as_ref().or(it.text.as_ref()));
    let tokens = messages.iter().filter_map(|it| it.tokens);
    let session = AgentSession {
        agent: agent::name(&name).to_owned(),
        id,
        key,
        modified_at,
        backlog,
        size,
        messages: messages.len() as u64,
        tool_calls: messages.iter().map(|it| it.calls.len() as u64).sum(),
        tokens: tokens.fold(Tokens::default(), |sum, it| Tokens {
            input: sum.input.saturating_add(it.input),
            output: sum.output.saturating_add(it.output),
        }),
        last_text: last_text.map(|it| excerpt::beginning(it, LAST_TEXT_CHARS).into_owned()),
        external: is_external.then_some(true),
    };
    Some(Transcript { session, messages })
}
