//! Signs people in to the dashboard with an issuer: the authorization code flow of OpenID Connect, with PKCE.
//!
//! ```text
//!   browser ─► /sign-in ─► issuer ─► /sign-in/callback ─► token endpoint of the issuer ─► session
//! ```
//!
//! Between the first two steps, the browser keeps the state in a sealed cookie, so that any node can take the callback.

use std::sync::Arc;

use anyhow::{Context, ensure};
use axum::extract::{ConnectInfo, Query, State};
use axum::http::{HeaderMap, Request, StatusCode, Uri, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use longhaul_auth::{
    AuditNotes, Claims, Credential, CredentialKind, Derived, Identity, KeyHash, UnverifiedToken,
    Verified,
};
use longhaul_config::SignIn;
use longhaul_http_types::encoded;
use longhaul_partition::Randomness;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;

use super::Gate;
use super::identity::{is_secure, origin};
use super::issuers::{Discovery, Issuer, body_of};
use super::presented::{cookie, session_cookie};
use super::requests::Client;
use super::tokens::Purpose;

/// The cookie with the state of a sign-in in progress. It is sent when the issuer leads back here.
const COOKIE: &str = "longhaul-sign-in";
/// How long a sign-in may take.
const SECONDS: u64 = 600;
const CALLBACK: &str = "/sign-in/callback";
/// Maximum length of a session. Browsers drop a cookie whose name and value are longer than 4,096 bytes.
const SESSION_BYTES_MAX: usize = 4000;
/// Maximum length of the address of the page to show afterwards, which is kept in a cookie.
const BACK_BYTES_MAX: usize = 2000;

#[derive(Clone)]
struct Signing {
    gate: Gate,
    randomness: Arc<dyn Randomness>,
}

/// The state of a sign-in, until the issuer leads back here.
#[derive(Serialize, Deserialize)]
struct Progress {
    state: String,
    nonce: String,
    verifier: String,
    /// The page to show afterwards.
    back: String,
    expires: u64,
}

/// Returns the routes.
pub(crate) fn routes(gate: Gate, randomness: Arc<dyn Randomness>) -> Router {
    Router::new()
        .route("/sign-in", get(begin))
        .route(CALLBACK, get(callback))
        .with_state(Signing { gate, randomness })
}

#[derive(Deserialize)]
struct Begin {
    #[serde(default)]
    back: String,
}

async fn begin(
    State(signing): State<Signing>,
    ConnectInfo(client): ConnectInfo<Client>,
    Query(Begin { back }): Query<Begin>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let here = origin(&client, &uri, &headers);
    let begun = signing.begin(&here, back).await;
    begun.map_or_else(
        |error| failed(&error),
        |(url, state)| {
            let secure = if is_secure(&client, &headers) {
                "; Secure"
            } else {
                ""
            };
            let cookie = format!(
                "{COOKIE}={state}; Path=/sign-in; Max-Age={SECONDS}; HttpOnly; SameSite=Lax{secure}"
            );
            (
                AppendHeaders([(header::SET_COOKIE, cookie)]),
                Redirect::to(&url),
            )
                .into_response()
        },
    )
}

#[derive(Deserialize)]
struct Returned {
    code: Option<String>,
    state: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

async fn callback(
    State(signing): State<Signing>,
    ConnectInfo(client): ConnectInfo<Client>,
    Extension(notes): Extension<AuditNotes>,
    Query(returned): Query<Returned>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let here = origin(&client, &uri, &headers);
    let finished = signing.finish(&here, returned, &headers, &notes).await;
    finished.map_or_else(
        |error| {
            notes.rejected(format!("{error:#}"));
            failed(&error)
        },
        |(token, seconds, back)| {
            let session = session_cookie(&token, is_secure(&client, &headers), seconds);
            let done = format!("{COOKIE}=; Path=/sign-in; Max-Age=0; HttpOnly; SameSite=Lax");
            let cookies =
                AppendHeaders([(header::SET_COOKIE, session), (header::SET_COOKIE, done)]);
            (cookies, Redirect::to(&back)).into_response()
        },
    )
}

fn failed(error: &anyhow::Error) -> Response {
    tracing::info!(
        error = format!("{error:#}"),
        "a sign-in to the dashboard failed"
    );
    let text =
        format!("You could not be signed in: {error:#}\n\nOpen the dashboard to try again.\n");
    (StatusCode::BAD_REQUEST, text).into_response()
}

impl Signing {
    fn settings(&self) -> anyhow::Result<&SignIn> {
        let settings = self.gate.settings().sign_in.0.as_ref();
        settings.context("auth.sign_in is off; sign in with an API key")
    }

    fn random(&self) -> String {
        let mut bytes = [0; 32];
        self.randomness.fill(&mut bytes);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns the URL of the issuer, and the sealed state.
    async fn begin(&self, here: &str, back: String) -> anyhow::Result<(String, String)> {
        let settings = self.settings()?;
        let issuer = self.gate.issuers().named(&settings.issuer);
        let issuer = issuer.context("the issuer is not configured")?;
        let found = issuer.discover().await?;
        let endpoint = found
            .authorization_endpoint
            .context("the issuer announces no authorization endpoint")?;
        let progress = Progress {
            state: self.random(),
            nonce: self.random(),
            verifier: self.random(),
            back: own_page(&back).unwrap_or_else(|| "/".to_owned()),
            expires: self.gate.now() + SECONDS,
        };
        let challenge = URL_SAFE_NO_PAD.encode(KeyHash::of(progress.verifier.as_bytes()).0);
        let mut scopes = vec!["openid"];
        scopes.extend(settings.scopes.iter().map(String::as_str));
        let url = format!(
            "{endpoint}{}{}",
            if endpoint.contains('?') { '&' } else { '?' },
            form(&[
                ("response_type", "code"),
                ("client_id", &settings.client_id),
                ("redirect_uri", &format!("{here}{CALLBACK}")),
                ("scope", &scopes.join(" ")),
                ("state", &progress.state),
                ("nonce", &progress.nonce),
                ("code_challenge", &challenge),
                ("code_challenge_method", "S256"),
            ])
        );
        Ok((url, self.gate.tokens()?.seal(Purpose::SignIn, &progress)))
    }

    /// Returns the session, how long it lasts, and the page to show.
    async fn finish(
        &self,
        here: &str,
        returned: Returned,
        headers: &HeaderMap,
        notes: &AuditNotes,
    ) -> anyhow::Result<(String, u64, String)> {
        if let Some(error) = returned.error {
            let reason = returned.error_description.unwrap_or_default();
            anyhow::bail!("the issuer answered {error} {reason}");
        }
        let progress = cookie(headers, COOKIE).and_then(|sealed| {
            let tokens = self.gate.tokens().ok()?;
            tokens.open::<Progress>(Purpose::SignIn, sealed)
        });
        let progress = progress.filter(|it| it.expires > self.gate.now());
        let progress = progress.context("it took too long, or your browser has kept no cookie")?;
        ensure!(
            returned.state.as_deref() == Some(progress.state.as_str()),
            "the answer belongs to another sign-in"
        );
        let code = returned.code.context("the issuer has sent no code")?;
        let identity = self.identity(here, &code, &progress).await?;
        notes.signed_in(&identity);
        notes.object("sign in", "a session".to_owned());
        // The session lasts longer than the ID token, which only proves that the person has just signed in.
        let credential = Credential::original(identity, CredentialKind::Token, None);
        let caller = self.gate.accept(&self.gate.rules(), credential)?;
        let issued = self.gate.issue(Derived::Session, &caller)?;
        ensure!(
            issued.token.len() <= SESSION_BYTES_MAX,
            "too many grants apply to you for a cookie; an administrator can replace them by a grant for one group or role"
        );
        Ok((issued.token, issued.seconds, progress.back))
    }

    /// Exchanges the code for an ID token, and returns whom it is for.
    async fn identity(
        &self,
        here: &str,
        code: &str,
        progress: &Progress,
    ) -> anyhow::Result<Identity> {
        let settings = self.settings()?;
        let issuer = self.gate.issuers().named(&settings.issuer);
        let issuer = issuer.context("the issuer is not configured")?;
        let discovery = issuer.discover().await?;
        let redirect = format!("{here}{CALLBACK}");
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &redirect),
            ("code_verifier", &progress.verifier),
        ];
        let tokens = exchange(issuer, &discovery, settings, &fields).await?;
        let id_token = tokens["id_token"]
            .as_str()
            .context("the issuer has sent no ID token")?;
        let verified = self.verify(issuer, id_token, &settings.client_id).await;
        let verified = verified.and_then(|verified| {
            verified
                .check_id_token(&settings.client_id, &progress.nonce)
                .map(|()| verified)
        });
        let Verified {
            subject,
            mut claims,
            ..
        } = verified.map_err(anyhow::Error::msg)?;

        let rules = self.gate.rules();
        if let (Some(endpoint), Some(token)) = (
            &discovery.userinfo_endpoint,
            tokens["access_token"].as_str(),
        ) && rules.policy.misses_claims(&settings.issuer, &claims)
        {
            match user_info(issuer, endpoint, token).await {
                Ok(mut more) => {
                    // Source: OpenID Connect Core 1.0, section 5.3.2.
                    ensure!(
                        more.get("sub") == claims.get("sub"),
                        "UserInfo is about another person"
                    );
                    more.append(&mut claims);
                    claims = more;
                }
                Err(error) => tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot read UserInfo; using only the claims of the ID token"
                ),
            }
        }
        Ok(rules.policy.identity(&settings.issuer, &subject, &claims))
    }

    async fn verify(
        &self,
        issuer: &Issuer,
        token: &str,
        client_id: &str,
    ) -> Result<Verified, String> {
        let checks = longhaul_auth::Issuer {
            issuer: issuer.checks.issuer.clone(),
            // An ID token is for the client that has requested it. Source: OpenID Connect Core 1.0, section 3.1.3.7.
            audience: vec![client_id.to_owned()],
        };
        let unverified = UnverifiedToken::read(token)?;
        if issuer.keys_for(&unverified).is_none() {
            issuer.fetch_for_unknown_key().await?;
        }
        let keys = issuer
            .keys_for(&unverified)
            .ok_or("the issuer has not announced the key that has signed the ID token")?;
        checks.verify(token, &keys, self.gate.now())
    }
}

/// Sends `fields` to the token endpoint, and returns its response.
///
/// The secret goes into the form if the issuer allows that, and else into a header. Some issuers announce both ways, but
/// accept only the one that the client was registered with, so a rejection of the client is tried the other way.
async fn exchange(
    issuer: &Issuer,
    discovery: &Discovery,
    settings: &SignIn,
    fields: &[(&str, &str)],
) -> anyhow::Result<Value> {
    let endpoint = discovery
        .token_endpoint
        .as_deref()
        .context("the issuer announces no token endpoint")?;
    let send = async |more: &[(&str, &str)], authorization: Option<String>| {
        let mut request = Request::post(endpoint)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json");
        if let Some(authorization) = authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        issuer
            .send(request.body(Bytes::from(form(&[fields, more].concat())))?)
            .await
    };
    let client_id = ("client_id", settings.client_id.as_str());
    let response = match &settings.client_secret_file {
        None => send(&[client_id], None).await?,
        Some(file) => {
            let secret = longhaul_config::text_file::read_trimmed(file).await?;
            let methods = &discovery.token_endpoint_auth_methods_supported;
            let allows = |method: &str| methods.is_empty() || methods.iter().any(|it| it == method);
            // Source: RFC 6749, section 2.3.1.
            let basic = STANDARD.encode(format!(
                "{}:{}",
                encoded(client_id.1),
                encoded(secret.trim())
            ));
            let in_header = send(&[], Some(format!("Basic {basic}")));
            if allows("client_secret_post") {
                let response = send(&[client_id, ("client_secret", secret.trim())], None).await?;
                let error = serde_json::from_slice::<Value>(response.body()).unwrap_or_default();
                let rejects_client = response.status() == StatusCode::UNAUTHORIZED
                    || error["error"] == "invalid_client";
                if rejects_client && allows("client_secret_basic") {
                    in_header.await?
                } else {
                    response
                }
            } else {
                in_header.await?
            }
        }
    };
    Ok(serde_json::from_slice(&body_of(endpoint, response)?)?)
}

/// Returns the claims that the issuer has about the holder of an access token.
async fn user_info(issuer: &Issuer, endpoint: &str, token: &str) -> anyhow::Result<Claims> {
    let request = Request::get(endpoint)
        .header(header::ACCEPT, "application/json")
        .header(header::AUTHORIZATION, format!("Bearer {token}"));
    let response = issuer.send(request.body(Bytes::new())?).await?;
    Ok(serde_json::from_slice(&body_of(endpoint, response)?)?)
}

/// Returns an address as a path of this server; `None` if a browser would leave the server for it.
fn own_page(address: &str) -> Option<String> {
    // This parser reads addresses as browsers do: it drops tabs, and takes a backslash for a slash.
    let here = Url::parse("http://server.invalid").ok()?;
    let page = here
        .join(address)
        .ok()
        .filter(|page| page.origin() == here.origin())?;
    let path = &page[url::Position::BeforePath..];
    (address.starts_with('/') && !path.starts_with("//") && path.len() <= BACK_BYTES_MAX)
        .then(|| path.to_owned())
}

fn form(fields: &[(&str, &str)]) -> String {
    let fields = fields
        .iter()
        .map(|(name, value)| format!("{name}={}", encoded(value)));
    fields.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sign_in_leads_back_to_this_server_only() {
        for (address, expected) in [
            ("/hubs/orders?q=a%20b#top", Some("/hubs/orders?q=a%20b#top")),
            ("/é\n", Some("/%C3%A9")),
            ("/\t/other.example/", None),
            ("//other.example", None),
            ("/\\other.example", None),
            ("/.//other.example", None),
            ("https://other.example", None),
            ("javascript:alert(1)", None),
            ("", None),
        ] {
            assert_eq!(own_page(address).as_deref(), expected, "{address:?}");
        }
    }
}
