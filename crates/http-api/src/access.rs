//! Rejects HTTP requests that are caused by pages of other sites. Such a page could
//! otherwise use the permissions of anonymous callers, or a user's session, through the browser of a user who can reach the server.
//!
//! ```text
//! every request      must name a host that belongs to this server, not one that another site resolves to it
//!                    (DNS rebinding)
//! a change           must come from a page of this server, or from no page; and must send JSON, which HTML forms
//!                    cannot send, and pages of other sites only after a preflight request
//! ```
//!
//! A page belongs to this server if its `Origin` equals the requested `Host`. Behind a proxy that rewrites `Host`,
//! which is the default of nginx, they differ. Then one of two headers proves that the page and the request have the
//! same origin: `sec-fetch-site: same-origin`, which browsers send over HTTPS and on localhost, or `x-longhaul-cluster`
//! with the id of the cluster, which only pages of the same origin can read.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::{self, HeaderMap, HeaderValue};
use http::uri::Authority;
use http::{Method, Uri};
use longhaul_http_types::{About, ErrorCode, Phrase, phrase};
use longhaul_types::excerpt;

use crate::api_error::ApiError;
use crate::state::{ApiState, Settings};

/// The clients that can reach the port on which a request arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// Clients on this machine only. A host name that is neither local nor configured is a sign of DNS rebinding.
    Machine,
    /// Clients on the network, which may use host names that the server does not know.
    Network,
}

/// Decides which HTTP requests are allowed.
#[derive(Clone, Debug)]
pub struct AllowedHosts {
    /// Configured names of this server.
    hosts: Vec<String>,
    /// Whether a port on the network accepts every name.
    accepts_any: bool,
    read_only: bool,
    cluster_id: String,
}

/// The request header with the id of the cluster, which pages of this server send with every change.
const CLUSTER: &str = "x-longhaul-cluster";

/// People sign in and out here, also on a server that rejects changes.
const SESSION: &str = "/api/v1/session";

impl AllowedHosts {
    pub(crate) fn new(settings: &Settings, about: &About) -> Self {
        Self {
            read_only: about.read_only,
            cluster_id: about.cluster_id.clone(),
            ..Self::for_reading(&settings.hosts, settings.allows_anonymous)
        }
    }

    /// Returns the rules for pages that change nothing. `hosts` is the setting `dashboard.hosts`.
    #[must_use]
    pub fn for_reading(hosts: &[String], allows_anonymous: bool) -> Self {
        let (any, hosts): (Vec<_>, Vec<_>) = hosts.iter().cloned().partition(|it| it == "*");
        Self {
            // A page under a foreign name gets no cookie, so only the permissions of anonymous callers are at stake.
            accepts_any: !any.is_empty() || (hosts.is_empty() && !allows_anonymous),
            hosts,
            read_only: true,
            cluster_id: String::new(),
        }
    }

    /// Checks a request before it is handled.
    ///
    /// # Errors
    /// A [`ApiError`] with the reason, if the request is not allowed.
    pub(crate) fn let_in(
        &self,
        reach: Exposure,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        let host = host(uri, headers);
        self.check_host(reach, host.as_ref())?;
        if method.is_safe() {
            return Ok(());
        }
        self.check_origin(host.as_ref(), headers)?;
        // Only POST needs this check, because forms send no other unsafe method, and for those browsers send a
        // preflight request first.
        if method == Method::POST && !is_json(headers) {
            return Err(ApiError::not_json());
        }
        if self.read_only && uri.path() != SESSION {
            return Err(ApiError::new(
                ErrorCode::ReadOnly,
                "this server is read-only: it rejects changes over HTTP",
            )
            .hint("dashboard.read_only is true in the configuration"));
        }
        Ok(())
    }

    fn check_host(&self, reach: Exposure, host: Option<&Authority>) -> Result<(), ApiError> {
        let Some(host) = host else {
            return Ok(());
        };
        let name = host.host();
        let is_known_on_network =
            reach == Exposure::Network && (self.accepts_any || is_private(name));
        if is_known_on_network || is_local(name) || self.is_listed(name) {
            return Ok(());
        }
        Err(ApiError::new(
            ErrorCode::ForbiddenOrigin,
            format!("{name} is not a known host name of this server"),
        )
        .hint(phrase!(
            "add \"{name}\" to dashboard.hosts if it is yours; otherwise another site uses it to reach this server",
            name = Phrase::name(excerpt::of(name)),
        )))
    }

    fn is_listed(&self, name: &str) -> bool {
        self.hosts.iter().any(|it| it.eq_ignore_ascii_case(name))
    }

    /// Checks that a change comes from a page of this server, or from no page.
    fn check_origin(&self, host: Option<&Authority>, headers: &HeaderMap) -> Result<(), ApiError> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        // Only browsers send this header.
        let site = text("sec-fetch-site");
        if site.is_some_and(|site| !matches!(site, "same-origin" | "none")) {
            let from = text("origin").unwrap_or("another site");
            return Err(foreign(from).hint("open the dashboard directly, not from another site"));
        }
        let Some(origin) = headers.get(header::ORIGIN) else {
            return Ok(());
        };
        let origin = origin.to_str().unwrap_or("?");
        let page = origin.parse::<Uri>().ok();
        let Some(page) = page.as_ref().and_then(Uri::authority) else {
            return Err(foreign(origin).hint("open the dashboard directly, not from another site"));
        };
        let is_host = |host: &Authority| page.as_str().eq_ignore_ascii_case(host.as_str());
        if host.is_some_and(is_host) {
            return Ok(());
        }
        let name = page.host();
        let is_same_origin = site == Some("same-origin") || text(CLUSTER) == Some(&self.cluster_id);
        // Another port of the same host is another program, not a proxy of this server.
        let is_proxied = host.is_some_and(|host| !host.host().eq_ignore_ascii_case(name));
        let allowed = match self.is_listed(name) {
            true => is_same_origin || is_proxied,
            false => is_same_origin && (self.hosts.is_empty() || is_local(name)),
        };
        if allowed {
            return Ok(());
        }
        Err(foreign(origin).hint(match is_proxied {
            true => phrase!(
                "if a proxy serves this dashboard there, add \"{name}\" to dashboard.hosts",
                name = Phrase::name(excerpt::of(name)),
            ),
            false => "if a proxy serves this dashboard there, have it pass on the header Host with the port".into(),
        }))
    }
}

fn foreign(origin: &str) -> ApiError {
    ApiError::new(
        ErrorCode::ForbiddenOrigin,
        format!("pages of {origin} may not change anything on this server"),
    )
}

/// Returns the host name and port that the client used for this server.
fn host(uri: &Uri, headers: &HeaderMap) -> Option<Authority> {
    let named = headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let named = named.and_then(|host| host.parse().ok());
    named.or_else(|| uri.authority().cloned())
}

fn is_local(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']');
    // IP addresses are safe, because another site cannot redirect them as it can redirect a name.
    host.eq_ignore_ascii_case("localhost")
        || host.to_ascii_lowercase().ends_with(".localhost")
        || address.parse::<std::net::IpAddr>().is_ok()
}

/// Returns whether a name is one of a container or a local network, which no other site can own.
fn is_private(host: &str) -> bool {
    !host.contains('.') || host.eq_ignore_ascii_case("host.docker.internal")
}

fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    kind.eq_ignore_ascii_case("application/json")
}

/// Middleware for pages outside the API, which rejects unknown host names.
pub async fn check_host(
    State((allowed, reach)): State<(AllowedHosts, Exposure)>,
    request: Request,
    next: Next,
) -> Response {
    match allowed.check_host(reach, host(request.uri(), request.headers()).as_ref()) {
        Ok(()) => next.run(request).await,
        Err(rejection) => rejection.into_response(),
    }
}

/// Middleware that rejects disallowed requests and adds security headers to every response.
pub(crate) async fn guard(State(api): State<ApiState>, request: Request, next: Next) -> Response {
    let reach = request.extensions().get::<Exposure>().copied();
    let let_in = api.allowed_hosts().let_in(
        reach.unwrap_or(Exposure::Machine),
        request.method(),
        request.uri(),
        request.headers(),
    );
    let mut response = match let_in {
        Ok(()) => next.run(request).await,
        Err(rejection) => rejection.into_response(),
    };
    // Payloads contain text of user programs: browsers must not render it as a page, and other sites must not embed it.
    for (name, value) in [
        (
            "content-security-policy",
            "default-src 'none'; frame-ancestors 'none'",
        ),
        ("cross-origin-resource-policy", "same-origin"),
        ("x-content-type-options", "nosniff"),
    ] {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUR_CLUSTER: (&str, &str) = (CLUSTER, "c1");

    fn allowed_hosts(hosts: &[&str], read_only: bool) -> AllowedHosts {
        AllowedHosts {
            hosts: hosts.iter().map(|&host| host.to_owned()).collect(),
            accepts_any: hosts.is_empty(),
            read_only,
            cluster_id: OUR_CLUSTER.1.to_owned(),
        }
    }

    fn ask(
        allowed_hosts: &AllowedHosts,
        method: Method,
        headers: &[(&'static str, &str)],
    ) -> Option<ErrorCode> {
        ask_at(allowed_hosts, Exposure::Network, method, headers)
    }

    fn ask_at(
        allowed_hosts: &AllowedHosts,
        reach: Exposure,
        method: Method,
        headers: &[(&'static str, &str)],
    ) -> Option<ErrorCode> {
        let rejection = rejection(allowed_hosts, reach, method, headers);
        rejection.map(|rejection| rejection.code())
    }

    fn rejection(
        allowed_hosts: &AllowedHosts,
        reach: Exposure,
        method: Method,
        headers: &[(&'static str, &str)],
    ) -> Option<ApiError> {
        let headers: HeaderMap = headers
            .iter()
            .map(|(name, value)| {
                let name = header::HeaderName::from_static(name);
                (name, value.parse().expect("a header"))
            })
            .collect();
        let uri = Uri::from_static("/api/v1/hubs");
        allowed_hosts.let_in(reach, &method, &uri, &headers).err()
    }

    const JSON: (&str, &str) = ("content-type", "application/json; charset=utf-8");

    #[test]
    fn a_local_port_accepts_only_local_and_configured_names() {
        let get = |allowed_hosts: &AllowedHosts, reach, host| {
            ask_at(allowed_hosts, reach, Method::GET, &[("host", host)])
        };
        let named = allowed_hosts(&["dash.example"], false);
        let unnamed = allowed_hosts(&[], false);
        for host in [
            "localhost:8082",
            "127.0.0.1:8082",
            "[::1]:8082",
            "app.localhost",
            "Dash.Example:80",
        ] {
            assert_eq!(get(&named, Exposure::Machine, host), None, "{host}");
        }
        for host in ["evil.example:8082", "localhost.evil.example"] {
            let rejected = Some(ErrorCode::ForbiddenOrigin);
            assert_eq!(get(&named, Exposure::Machine, host), rejected, "{host}");
            assert_eq!(get(&named, Exposure::Network, host), rejected, "{host}");
            assert_eq!(get(&unnamed, Exposure::Machine, host), rejected, "{host}");
            assert_eq!(get(&unnamed, Exposure::Network, host), None, "{host}");
        }
    }

    #[test]
    fn changes_need_json_and_a_page_of_this_server() {
        let allowed_hosts = allowed_hosts(&[], false);
        let host = ("host", "dash:8082");
        let post = |headers: &[(&'static str, &str)]| ask(&allowed_hosts, Method::POST, headers);
        assert_eq!(post(&[host, JSON]), None, "a program");
        let same = ("origin", "http://dash:8082");
        assert_eq!(post(&[host, JSON, same]), None);
        assert_eq!(
            post(&[host, JSON, same, ("sec-fetch-site", "same-origin")]),
            None
        );
        for (name, value) in [
            ("origin", "http://evil.example"),
            ("origin", "http://dash:80"),
            ("origin", "null"),
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-site", "same-site"),
        ] {
            let rejected = post(&[host, JSON, (name, value)]);
            assert_eq!(
                rejected,
                Some(ErrorCode::ForbiddenOrigin),
                "{name}: {value}"
            );
        }
        for kind in ["text/plain", "application/x-www-form-urlencoded"] {
            let rejected = post(&[host, same, ("content-type", kind)]);
            assert_eq!(rejected, Some(ErrorCode::UnsupportedMediaType), "{kind}");
        }
        assert_eq!(post(&[host, same]), Some(ErrorCode::UnsupportedMediaType));
    }

    /// A proxy that rewrites the header `Host`, as nginx does with only `proxy_pass` configured.
    #[test]
    fn pages_behind_a_proxy_may_make_changes_if_they_prove_the_same_origin() {
        const ASKED: (&str, &str) = ("host", "localhost:8082");
        const SAME: (&str, &str) = ("sec-fetch-site", "same-origin");
        let post = |hosts: &[&str], origin, proof: &[(&'static str, &str)]| {
            let headers = [&[ASKED, JSON, ("origin", origin)], proof].concat();
            let rejected = rejection(
                &allowed_hosts(hosts, false),
                Exposure::Machine,
                Method::POST,
                &headers,
            );
            rejected.map(|rejection| rejection.hint_text().unwrap_or_default().to_owned())
        };
        for origin in [
            "https://dash.example",
            "http://localhost",
            "http://10.0.0.1",
        ] {
            for proof in [SAME, OUR_CLUSTER] {
                assert_eq!(post(&[], origin, &[proof]), None, "{origin} {proof:?}");
            }
            for proof in [&[][..], &[(CLUSTER, "c2")], &[("sec-fetch-site", "none")]] {
                assert!(post(&[], origin, proof).is_some(), "{origin} {proof:?}");
            }
            let other_site = [("sec-fetch-site", "cross-site"), OUR_CLUSTER];
            assert!(post(&["dash.example"], origin, &other_site).is_some());
        }
        // If names are configured, all others are rejected.
        let page = "http://dash.example";
        let hint = "add \"dash.example\" to dashboard.hosts";
        for hosts in [&[][..], &["other.example"]] {
            assert!(post(hosts, page, &[]).is_some_and(|it| it.contains(hint)));
        }
        assert!(post(&["other.example"], page, &[SAME]).is_some_and(|it| it.contains(hint)));
        assert_eq!(post(&["dash.example"], page, &[]), None);
    }

    #[test]
    fn another_port_of_a_listed_host_is_another_site() {
        let allowed_hosts = allowed_hosts(&["dash.example"], false);
        let headers = [
            ("host", "dash.example:8082"),
            JSON,
            ("origin", "http://dash.example:3000"),
        ];
        let rejected = ask(&allowed_hosts, Method::POST, &headers);
        assert_eq!(rejected, Some(ErrorCode::ForbiddenOrigin));
        let proxied = [&headers[..], &[OUR_CLUSTER]].concat();
        assert_eq!(ask(&allowed_hosts, Method::POST, &proxied), None);
    }

    #[test]
    fn a_read_only_server_rejects_changes() {
        let allowed_hosts = allowed_hosts(&[], true);
        assert_eq!(ask(&allowed_hosts, Method::GET, &[]), None);
        assert_eq!(
            ask(&allowed_hosts, Method::DELETE, &[JSON]),
            Some(ErrorCode::ReadOnly)
        );
        let headers = HeaderMap::new();
        let sign_out = Uri::from_static(SESSION);
        let allowed = allowed_hosts.let_in(Exposure::Network, &Method::DELETE, &sign_out, &headers);
        assert!(allowed.is_ok());
    }
}
