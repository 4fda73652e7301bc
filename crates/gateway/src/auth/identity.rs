//! The identity endpoints that Azure's libraries for credentials call, so that programs written for Azure sign in here
//! without a change.
//!
//! ```text
//!   managed identity of App Service    GET /identity/token, with a key in a header
//!   token endpoint of Entra            POST /{tenant}/oauth2/token, with a key as client secret, or with a token of an
//!                                      issuer as client assertion
//! ```
//!
//! The tenant `adfs` keeps the libraries from asking Microsoft about this host. Source: azure-identity and MSAL.

use std::collections::HashMap;

use axum::extract::{ConnectInfo, Path, Query, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Form, Json, Router};
use longhaul_auth::{AuditNotes, Caller, CredentialKind, Derived, SignInError};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Gate;
use super::gate::Issued;
use super::presented::Presented;
use super::requests::Client;

/// Returns the routes, for both ports.
pub(crate) fn routes(gate: Gate) -> Router {
    Router::new()
        .route("/identity/token", get(managed_identity))
        .route("/.well-known/webfinger", get(webfinger))
        .route("/{tenant}/.well-known/openid-configuration", get(discovery))
        .route(
            "/{tenant}/v2.0/.well-known/openid-configuration",
            get(discovery),
        )
        .route("/{tenant}/oauth2/token", post(token))
        .route("/{tenant}/oauth2/v2.0/token", post(token))
        // These requests are not authenticated, and do not count against the memory for messages.
        .layer(axum::extract::DefaultBodyLimit::max(64 << 10))
        .with_state(gate)
}

#[derive(Deserialize)]
struct Resource {
    #[serde(default)]
    resource: String,
}

/// Issues an access token to the holder of a key.
async fn managed_identity(
    State(gate): State<Gate>,
    ConnectInfo(client): ConnectInfo<Client>,
    Extension(notes): Extension<AuditNotes>,
    Query(Resource { resource }): Query<Resource>,
    headers: HeaderMap,
) -> Response {
    // The second name belongs to the older version of the protocol.
    let key = ["x-identity-header", "secret"]
        .iter()
        .find_map(|name| headers.get(*name));
    let key = key.and_then(|key| key.to_str().ok()).unwrap_or_default();
    match issue(&gate, &client, &notes, key, Accepted::Keys).await {
        Ok(issued) => Json(json!({
            "access_token": issued.token,
            // As text, because one of the libraries expects that.
            "expires_on": issued.expires.to_string(),
            "resource": resource,
            "token_type": "Bearer",
        }))
        .into_response(),
        Err(error) => {
            let status = status(&error);
            let body = json!({ "statusCode": status.as_u16(), "message": error.to_string() });
            (status, Json(body)).into_response()
        }
    }
}

#[derive(Deserialize)]
struct TokenRequest {
    #[serde(default)]
    grant_type: String,
    client_secret: Option<String>,
    client_assertion: Option<String>,
}

/// Issues an access token to the holder of a key, or of a token of an issuer. Source: RFC 6749, section 4.4, and RFC 7523.
async fn token(
    State(gate): State<Gate>,
    ConnectInfo(client): ConnectInfo<Client>,
    Extension(notes): Extension<AuditNotes>,
    Form(request): Form<TokenRequest>,
) -> Response {
    let rejection = |status: StatusCode, error: &str, reason: String| {
        let body = json!({ "error": error, "error_description": reason });
        (status, Json(body)).into_response()
    };
    if request.grant_type != "client_credentials" {
        let reason = format!(
            "the grant type {:?} is not client_credentials",
            request.grant_type
        );
        return rejection(StatusCode::BAD_REQUEST, "unsupported_grant_type", reason);
    }
    let issued = match (&request.client_assertion, &request.client_secret) {
        (Some(assertion), _) => issue(&gate, &client, &notes, assertion, Accepted::Tokens).await,
        (None, Some(secret)) => issue(&gate, &client, &notes, secret, Accepted::Keys).await,
        (None, None) => {
            let reason = "the request has neither client_secret nor client_assertion";
            return rejection(
                StatusCode::BAD_REQUEST,
                "invalid_request",
                reason.to_owned(),
            );
        }
    };
    match issued {
        Ok(issued) => Json(json!({
            "token_type": "Bearer",
            "expires_in": issued.seconds,
            "access_token": issued.token,
        }))
        .into_response(),
        Err(error) => rejection(status(&error), "invalid_client", error.to_string()),
    }
}

/// The credentials that an endpoint accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Accepted {
    Keys,
    Tokens,
}

async fn issue(
    gate: &Gate,
    client: &Client,
    notes: &AuditNotes,
    credential: &str,
    accepted: Accepted,
) -> Result<Issued, SignInError> {
    let checked = async {
        let caller = gate.sign_in(Presented::Bearer(credential)).await?;
        notes.signed_in(caller.identity());
        check(&caller, accepted, gate.is_open())?;
        gate.issue(Derived::AccessToken, &caller)
    };
    let issued = checked.await;
    match &issued {
        Ok(_) => notes.object("sign in", "an access token".to_owned()),
        Err(SignInError::Invalid(reason)) => {
            notes.rejected(reason.clone());
            gate.note_rejected(None, client.address.ip(), reason);
            gate.limits().delay_after_failure(client.address.ip()).await;
        }
        Err(_) => {}
    }
    issued
}

/// Checks the kind of a credential.
fn check(caller: &Caller, accepted: Accepted, is_open: bool) -> Result<(), SignInError> {
    let (kind, expected) = match accepted {
        Accepted::Keys => (CredentialKind::Key, "a Longhaul API key"),
        Accepted::Tokens => (CredentialKind::Token, "a token from an identity provider"),
    };
    if caller.credential.kind == kind || is_open {
        return Ok(());
    }
    Err(SignInError::Invalid(format!("this is not {expected}")))
}

fn status(error: &SignInError) -> StatusCode {
    match error {
        SignInError::Missing(_) | SignInError::Invalid(_) => StatusCode::UNAUTHORIZED,
        SignInError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Tells libraries that this host may be the authority.
async fn webfinger(Query(parameters): Query<HashMap<String, String>>) -> Json<Value> {
    let of = |name: &str| parameters.get(name).cloned().unwrap_or_default();
    Json(json!({
        "subject": of("resource"),
        "links": [{ "rel": of("rel"), "href": of("resource") }],
    }))
}

/// Tells libraries where the token endpoint is.
async fn discovery(
    ConnectInfo(client): ConnectInfo<Client>,
    Path(tenant): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Json<Value> {
    let base = format!(
        "{}/{}",
        origin(&client, &uri, &headers),
        longhaul_http_types::encoded(&tenant)
    );
    Json(json!({
        "issuer": base,
        "authorization_endpoint": format!("{base}/oauth2/authorize"),
        "token_endpoint": format!("{base}/oauth2/token"),
        "jwks_uri": format!("{base}/discovery/keys"),
        "response_types_supported": ["token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": ["RS256"],
        "token_endpoint_auth_methods_supported": ["client_secret_post", "private_key_jwt"],
    }))
}

/// Returns the URL under which the client has reached this server, without a path.
pub(super) fn origin(client: &Client, uri: &Uri, headers: &HeaderMap) -> String {
    let host = headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let host = host.or_else(|| uri.authority().map(|it| it.as_str()));
    let scheme = match is_secure(client, headers) {
        true => "https",
        false => "http",
    };
    format!("{scheme}://{}", host.unwrap_or("localhost"))
}

/// Returns whether the client uses TLS, here or at a proxy in front of this server.
pub(super) fn is_secure(client: &Client, headers: &HeaderMap) -> bool {
    let forwarded = headers.get("x-forwarded-proto").map(|it| it.as_bytes());
    client.transport.is_tls() || forwarded == Some(b"https")
}
