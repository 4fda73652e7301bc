//! Routes for sign-in, keys and lock-outs.

use std::net::IpAddr;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse};
use longhaul_auth::{Principal, SignIn};
use longhaul_http_types::{
    Key, KeyCreation, KeyList, KeyRotation, LockOut, LockOutList, NewKey, Session, SessionRequest,
};

use super::{Done, JsonResult, ok_json};
use crate::accounts::OverTls;
use crate::api_error::ApiError;
use crate::audit;
use crate::json::Body;
use crate::state::ApiState;

/// Returns the caller's identity and permissions, and how users can sign in.
#[utoipa::path(get, path = "/api/v1/session", tag = "access", responses((status = 200, body = Session)))]
pub(super) async fn session(
    State(api): State<ApiState>,
    Extension(caller): Extension<SignIn>,
) -> JsonResult<Session> {
    let mut session = api.accounts().session(&caller);
    session.cluster_id = Some(api.about().cluster_id.clone());
    ok_json(session)
}

/// Signs a browser in with an API key or token. The response sets a cookie.
#[utoipa::path(post, path = "/api/v1/session", tag = "access", request_body = SessionRequest,
    responses((status = 204)))]
pub(super) async fn sign_in(
    State(api): State<ApiState>,
    over: Option<Extension<OverTls>>,
    client: Option<Extension<IpAddr>>,
    Body(request): Body<SessionRequest>,
) -> Result<impl IntoResponse, ApiError> {
    let over = over.map_or(OverTls(false), |Extension(over)| over);
    let client = client.map(|Extension(client)| client);
    audit::notes().object("sign in", "a session".to_owned());
    let cookie = api
        .accounts()
        .sign_in(request.key, client, over, audit::notes())
        .await?;
    let cookie = AppendHeaders([(header::SET_COOKIE, cookie)]);
    Ok((StatusCode::NO_CONTENT, cookie))
}

/// Ends the caller's session on all nodes. The response removes the cookie, even on an error.
#[utoipa::path(delete, path = "/api/v1/session", tag = "access", responses((status = 204)))]
pub(super) async fn sign_out(
    State(api): State<ApiState>,
    Extension(SignIn(caller)): Extension<SignIn>,
    over: Option<Extension<OverTls>>,
) -> impl IntoResponse {
    let over = over.map_or(OverTls(false), |Extension(over)| over);
    let cookie = AppendHeaders([(header::SET_COOKIE, api.accounts().no_session_cookie(over))]);
    audit::notes().object("sign out", "a session".to_owned());
    let ended = match caller {
        Ok(caller) => api.accounts().sign_out(caller).await,
        Err(_) => Ok(()),
    };
    (cookie, ended.map(|()| Done).map_err(ApiError::from))
}

/// Revokes all sessions and access tokens for every caller. API keys remain valid.
#[utoipa::path(delete, path = "/api/v1/sessions", tag = "access", responses((status = 204)))]
pub(super) async fn end_all(State(api): State<ApiState>) -> Result<Done, ApiError> {
    api.accounts().end_sessions().await?;
    Ok(Done)
}

/// Lists the API keys, without their secrets.
#[utoipa::path(get, path = "/api/v1/keys", tag = "access", responses((status = 200, body = KeyList)))]
pub(super) async fn keys(State(api): State<ApiState>) -> JsonResult<KeyList> {
    ok_json(api.accounts().keys())
}

/// Creates an API key. The secret is returned only once.
#[utoipa::path(post, path = "/api/v1/keys", tag = "access", request_body = KeyCreation,
    responses((status = 200, body = NewKey)))]
pub(super) async fn create(
    State(api): State<ApiState>,
    Body(creation): Body<KeyCreation>,
) -> JsonResult<NewKey> {
    let created = api.accounts().create_key(creation).await?;
    audit::notes().object("create", described(&created.key));
    ok_json(created)
}

/// Rotates an API key by creating a replacement. The old key remains valid for an overlap period.
#[utoipa::path(post, path = "/api/v1/keys/{name}/rotate", tag = "access", params(("name" = String, Path)),
    request_body = KeyRotation, responses((status = 200, body = NewKey)))]
pub(super) async fn rotate(
    State(api): State<ApiState>,
    Path(name): Path<String>,
    Body(rotation): Body<KeyRotation>,
) -> JsonResult<NewKey> {
    let rotated = api.accounts().rotate_key(name, rotation.overlap_seconds);
    let rotated = rotated.await?;
    audit::notes().object(
        "rotate",
        format!(
            "{}, with an overlap of {} s",
            described(&rotated.key),
            rotation.overlap_seconds
        ),
    );
    ok_json(rotated)
}

fn described(key: &Key) -> String {
    let hubs = if key.hubs.is_empty() {
        String::new()
    } else {
        format!(" in {}", key.hubs.join(", "))
    };
    format!("key {} ({}), role {}{hubs}", key.name, key.id, key.role)
}

/// Enables the API keys with the given name that a restore has disabled.
#[utoipa::path(post, path = "/api/v1/keys/{name}/enable", tag = "access", params(("name" = String, Path)),
    responses((status = 204)))]
pub(super) async fn enable(
    State(api): State<ApiState>,
    Path(name): Path<String>,
) -> Result<Done, ApiError> {
    audit::notes().object("enable", format!("key {name}"));
    api.accounts().enable_key(name).await?;
    Ok(Done)
}

/// Revokes all API keys with the given name, and closes their connections immediately.
#[utoipa::path(delete, path = "/api/v1/keys/{name}", tag = "access", params(("name" = String, Path)),
    responses((status = 204)))]
pub(super) async fn revoke(
    State(api): State<ApiState>,
    Path(name): Path<String>,
) -> Result<Done, ApiError> {
    audit::notes().object("revoke", format!("key {name}"));
    api.accounts().revoke_key(name).await?;
    Ok(Done)
}

/// Lists the users, pods and certificates that are locked out.
#[utoipa::path(get, path = "/api/v1/lock-outs", tag = "access", responses((status = 200, body = LockOutList)))]
pub(super) async fn lock_outs(State(api): State<ApiState>) -> JsonResult<LockOutList> {
    ok_json(api.accounts().lock_outs())
}

/// Locks out a subject or name, so that all nodes reject its credentials. This also ends its
/// streams, waiting calls and batch jobs.
#[utoipa::path(post, path = "/api/v1/lock-outs", tag = "access", request_body = LockOut,
    responses((status = 200, body = LockOut)))]
pub(super) async fn lock_out(
    State(api): State<ApiState>,
    Body(wanted): Body<LockOut>,
) -> JsonResult<LockOut> {
    audit::notes().object(
        "lock out",
        format!("{} ({})", wanted.subject, wanted.issuer),
    );
    let principal = Principal {
        issuer: wanted.issuer.clone(),
        subject: wanted.subject.clone(),
    };
    api.accounts().lock_out(principal).await?;
    let mut all = api.accounts().lock_outs().items.into_iter();
    let made = all.find(|it| it.issuer == wanted.issuer && it.subject == wanted.subject);
    ok_json(made.unwrap_or(LockOut {
        since: None,
        ..wanted
    }))
}

/// Lifts a lockout. Sessions and access tokens issued before the lockout remain invalid.
#[utoipa::path(delete, path = "/api/v1/lock-outs/{issuer}/{subject}", tag = "access",
    params(("issuer" = String, Path), ("subject" = String, Path)), responses((status = 204)))]
pub(super) async fn let_in(
    State(api): State<ApiState>,
    Path((issuer, subject)): Path<(String, String)>,
) -> Result<Done, ApiError> {
    audit::notes().object("let in", format!("{subject} ({issuer})"));
    api.accounts().let_in(Principal { issuer, subject }).await?;
    Ok(Done)
}
