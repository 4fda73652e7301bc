//! Signs in the callers of the HTTP ports. The rights are checked where the routes are known: in the HTTP API, and by
//! [`require`] for the other pages.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use longhaul_auth::{AuditNotes, Caller, Needs, Route, SignIn, SignInError, calls};
use longhaul_http_api::OverTls;

use super::Gate;
use super::audit::{AuditedCall, Outcome};
use super::identity::is_secure;
use super::presented::{Presented, Sessions};
use crate::http::is_probe;
use crate::tls::ClientCertificate;

/// Tells browsers to use only TLS with this host for a week. Not longer, because it holds for all its ports.
const STRICT_TRANSPORT: HeaderValue = HeaderValue::from_static("max-age=604800");

/// The error for a client without TLS.
pub(super) const NEEDS_TLS: &str = "this port needs TLS: use https:// instead of http://, and if the CA is private, trust its certificate; see \
                                    https://github.com/longhaul/longhaul/blob/main/docs/operate/security.md#trust-a-certificate";

/// Maximum length of the text that is kept of `x-forwarded-for`.
const FORWARDED_BYTES_MAX: usize = 64;

/// The client of an HTTP connection.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    pub(crate) certificate: Option<Arc<ClientCertificate>>,
    pub(crate) transport: Transport,
}

/// The origin of a call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Origin {
    pub(super) address: IpAddr,
    /// The last address in `x-forwarded-for`. Behind a proxy it is the client's; otherwise the client has made it up.
    pub(super) forwarded_for: Option<String>,
}

impl Origin {
    pub(super) fn of(client: SocketAddr, headers: &HeaderMap) -> Self {
        let forwarded = headers.get_all("x-forwarded-for").iter().next_back();
        let last = forwarded.and_then(|list| list.to_str().ok()?.rsplit(',').next());
        let last = last
            .map(str::trim)
            .filter(|last| last.len() <= FORWARDED_BYTES_MAX);
        Self {
            address: client.ip(),
            forwarded_for: last.map(str::to_owned),
        }
    }
}

/// Whether a connection uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// It does, and the port accepts nothing else.
    OnlyTls,
    /// It does.
    Tls,
    /// It does not.
    Plain,
    /// It does not, although this port needs TLS: the client is told so.
    PlainButNeedsTls,
}

impl Transport {
    pub(crate) fn is_tls(self) -> bool {
        matches!(self, Self::OnlyTls | Self::Tls)
    }
}

/// Adds the caller to each request, or the reason why its credential was not accepted.
pub(crate) async fn sign_in(
    State(gate): State<Gate>,
    ConnectInfo(client): ConnectInfo<Client>,
    mut request: Request,
    next: Next,
) -> Response {
    let signed_in = SignedIn::of(&gate, client, &mut request).await;
    let mut response = next.run(request).await;
    signed_in.end(&mut response);
    response
}

/// A request whose caller was signed in.
pub(super) struct SignedIn {
    audited: AuditedCall,
    /// Why its credential was not accepted.
    error: Option<SignInError>,
    wants_strict_transport: bool,
}

impl SignedIn {
    /// Signs the caller in, and adds it to the request.
    pub(super) async fn of<B>(
        gate: &Gate,
        client: Client,
        request: &mut axum::http::Request<B>,
    ) -> Self {
        let certificate = client.certificate.as_deref();
        let presented = Presented::of(request.headers(), certificate, Sessions::Accepted);
        let caller = gate.sign_in(presented).await;
        let is_guess = !matches!(presented, Presented::Session(_));
        if matches!(caller, Err(SignInError::Invalid(_))) && is_guess {
            gate.limits().delay_after_failure(client.address.ip()).await;
        }
        let signed_in = Self {
            audited: AuditedCall {
                gate: gate.clone(),
                caller: caller.clone().ok(),
                origin: Origin::of(client.address, request.headers()),
                name: format!("{} {}", request.method(), request.uri().path()),
                notes: AuditNotes::default(),
            },
            error: caller.clone().err(),
            wants_strict_transport: client.transport == Transport::OnlyTls
                && !is_for_localhost(request),
        };
        let over_tls = OverTls(is_secure(&client, request.headers()));
        let extensions = request.extensions_mut();
        extensions.insert(SignIn(caller));
        extensions.insert(signed_in.audited.notes.clone());
        extensions.insert(over_tls);
        extensions.insert(client.address.ip());
        extensions.insert(ConnectInfo(client));
        signed_in
    }

    /// Writes the request to the audit log if it belongs there, and completes the headers of its response.
    pub(super) fn end<B>(self, response: &mut axum::http::Response<B>) {
        let status = response.status();
        // Only the errors of the HTTP API have this.
        let error = response.extensions().get::<longhaul_http_types::Error>();
        let in_words = || {
            status
                .canonical_reason()
                .unwrap_or(status.as_str())
                .to_ascii_lowercase()
        };
        let outcome = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                let reason = self.error.map(|error| error.to_string());
                let reason = reason.or_else(|| error.map(|error| error.message.clone()));
                Outcome::Rejected(reason.unwrap_or_else(in_words))
            }
            _ if status.is_success() || status.is_redirection() => Outcome::Ok,
            _ => error.map_or_else(
                || Outcome::Failed(in_words()),
                |error| Outcome::failed(error.code),
            ),
        };
        self.audited.end_http(status.as_u16(), outcome);
        let headers = response.headers_mut();
        // Tokens, keys and payloads must not stay in a cache. The dashboard's files say otherwise themselves.
        headers
            .entry(header::CACHE_CONTROL)
            .or_insert(HeaderValue::from_static("no-store"));
        if self.wants_strict_transport {
            headers.insert(header::STRICT_TRANSPORT_SECURITY, STRICT_TRANSPORT);
        }
    }
}

/// Returns whether a request names `localhost`, where a browser would reject every other program's plain HTTP after
/// `strict-transport-security`.
fn is_for_localhost<B>(request: &axum::http::Request<B>) -> bool {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    host.or(request.uri().host())
        .is_some_and(|host| host.split(':').next() == Some("localhost"))
}

/// Lets a request through if its caller has the rights that the table names for its route. It is for routes outside the
/// HTTP API, none of which is about a task hub.
pub(crate) async fn require(route: MatchedPath, request: Request, next: Next) -> Response {
    let rejection = |status: StatusCode, reason: &str| {
        let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
        (status, challenge, format!("{reason}\n")).into_response()
    };
    let Some(rule) = calls::http(request.method().as_str(), route.as_str()) else {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    };
    if let Some(notes) = request.extensions().get::<AuditNotes>() {
        notes.route(Route {
            rule,
            hub: String::new(),
            instance: None,
        });
    }
    match request.extensions().get::<SignIn>() {
        _ if rule.needs == Needs::Nothing => next.run(request).await,
        Some(SignIn(Ok(caller))) => match caller.check(rule.needs, "") {
            Ok(()) => next.run(request).await,
            Err(forbidden) => rejection(StatusCode::FORBIDDEN, &forbidden.0),
        },
        Some(SignIn(Err(SignInError::Unavailable(reason)))) => {
            rejection(StatusCode::SERVICE_UNAVAILABLE, reason)
        }
        Some(SignIn(Err(error))) => rejection(StatusCode::UNAUTHORIZED, &error.to_string()),
        None => rejection(
            StatusCode::UNAUTHORIZED,
            "the request has not been authenticated",
        ),
    }
}

/// Returns the error for a call without a credential that needs one.
pub(super) fn missing(caller: &Caller, needs: Needs, hub: &str) -> SignInError {
    SignInError::Missing(match caller.permissions.is_empty() {
        true => "this server requires authentication: set IDENTITY_ENDPOINT and IDENTITY_HEADER, and \
                 Authentication=ManagedIdentity in the connection string, or --key-file for the CLI; with Longhaul's \
                 NuGet packages, add Key=… to the connection string instead; to get a key, run `longhaul key create` \
                 with the server's admin.key; see https://github.com/longhaul/longhaul/blob/main/docs/operate/security.md"
            .to_owned(),
        false => caller.forbidden(needs, hub).0,
    })
}

/// Tells clients without TLS that this port needs it. Browsers are sent to the same page over HTTPS.
pub(crate) async fn need_tls(
    ConnectInfo(client): ConnectInfo<Client>,
    request: Request,
    next: Next,
) -> Response {
    match lacks_tls(client.transport, &request) {
        true => only_tls(&request),
        false => next.run(request).await,
    }
}

/// Returns whether a request must be rejected because it is unencrypted. Probes never are, because load balancers send them that way.
pub(super) fn lacks_tls<B>(transport: Transport, request: &axum::http::Request<B>) -> bool {
    transport == Transport::PlainButNeedsTls && !is_probe(request.uri().path())
}

/// Returns the response for a client without TLS on a port that needs it.
pub(crate) fn only_tls<B>(request: &axum::http::Request<B>) -> Response {
    let headers = request.headers();
    let is_grpc = headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
    if is_grpc {
        return tonic::Status::failed_precondition(NEEDS_TLS).into_http();
    }
    if request.uri().path() == "/identity/token" {
        // Azure's libraries follow no redirect here, and show only errors in this format.
        let body = serde_json::json!({ "statusCode": 400, "message": format!("IDENTITY_ENDPOINT: {NEEDS_TLS}") });
        return (StatusCode::BAD_REQUEST, axum::Json(body)).into_response();
    }
    let host = headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let path = request.uri().path_and_query().map_or("/", |it| it.as_str());
    match host.filter(|_| request.method().is_safe()) {
        Some(host) => {
            let location = [(header::LOCATION, format!("https://{host}{path}"))];
            (StatusCode::TEMPORARY_REDIRECT, location, NEEDS_TLS).into_response()
        }
        None => (StatusCode::BAD_REQUEST, NEEDS_TLS).into_response(),
    }
}
