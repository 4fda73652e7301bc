//! The HTTP client of the command line and of the server: for the HTTP API, Kubernetes, issuers and collectors of traces.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Limited};
use reqwest::redirect::Policy;
use rustls::client::WantsClientCert;
use rustls::crypto::ring;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REDIRECTS_MAX: usize = 5;

/// A request has failed, or a client cannot be created. The text is the innermost cause.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

/// The certificates of servers that a client accepts.
#[derive(Debug)]
pub enum Trust {
    /// Those that this configuration accepts; see [`trusting`].
    Config(Box<ClientConfig>),
    /// All. Only for requests without a credential, whose response does not matter to security.
    Any,
}

/// How a client reaches its servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Directly, and without redirects: for servers nearby.
    Direct,
    /// Directly, and with redirects.
    Redirected,
    /// Through the proxy that `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` choose, and with redirects.
    Proxied,
}

/// Sends requests and reads the complete responses. Clones share their connections.
#[derive(Debug, Clone)]
pub struct HttpClient {
    client: reqwest::Client,
    response_bytes_max: usize,
}

impl Trust {
    /// Accepts the certificates of the authorities in this PEM text, or else those of the machine's authorities. These are
    /// read only if `url` needs them.
    ///
    /// # Errors
    /// As for [`trusting`].
    pub fn for_url(url: &str, authorities: Option<&[u8]>) -> Result<Self, Error> {
        let config = match authorities {
            None if !url.starts_with("https://") => with_roots(RootCertStore::empty())?,
            authorities => trusting(authorities)?,
        };
        Ok(Self::Config(Box::new(config.with_no_client_auth())))
    }
}

impl HttpClient {
    /// Creates a client.
    ///
    /// # Errors
    /// The configuration of TLS cannot be used.
    pub fn new(trust: Trust, route: Route) -> Result<Self, Error> {
        // Fails only if it is installed already.
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        drop(ring::default_provider().install_default());
        let builder = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .referer(false);
        let builder = match trust {
            Trust::Config(config) => builder.tls_backend_preconfigured(*config),
            Trust::Any => builder
                .tls_certs_only([])
                .tls_danger_accept_invalid_certs(true),
        };
        let builder = match route {
            Route::Direct => builder.no_proxy().redirect(Policy::none()),
            Route::Redirected => builder.no_proxy().redirect(redirects()),
            Route::Proxied => builder.redirect(redirects()),
        };
        Ok(Self {
            client: builder.build()?,
            response_bytes_max: usize::MAX,
        })
    }

    /// Rejects responses with a longer body.
    #[must_use]
    pub fn with_response_bytes_max(self, response_bytes_max: usize) -> Self {
        Self {
            response_bytes_max,
            ..self
        }
    }

    /// Sends a request. The caller limits the time.
    ///
    /// # Errors
    /// The server cannot be reached, the connection breaks, or the response is too long.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let response = self.client.execute(request.try_into()?).await?;
        let (head, body) = Response::from(response).into_parts();
        let body = Limited::new(body, self.response_bytes_max).collect().await;
        let body = body.map_err(|error| Error(format!("the response cannot be read: {error}")))?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}

/// Begins a TLS configuration that trusts the authorities in this PEM text, or else those of the machine.
///
/// # Errors
/// The text is not valid, or there are no authorities.
pub fn trusting(
    authorities: Option<&[u8]>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let mut roots = RootCertStore::empty();
    let Some(pem) = authorities else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            return Err(text(
                "the machine has no certificate authorities; install ca-certificates, or name a file with authorities",
            ));
        }
        return with_roots(roots);
    };
    for authority in CertificateDer::pem_slice_iter(pem) {
        roots.add(authority.map_err(text)?).map_err(text)?;
    }
    if roots.is_empty() {
        return Err(text("the file of authorities has no certificate in PEM"));
    }
    with_roots(roots)
}

/// Returns whether the environment names a proxy for [`Route::Proxied`].
#[must_use]
pub fn has_proxy() -> bool {
    let names = [
        "HTTPS_PROXY",
        "https_proxy",
        "HTTP_PROXY",
        "http_proxy",
        "ALL_PROXY",
        "all_proxy",
    ];
    names
        .iter()
        .any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
}

fn with_roots(roots: RootCertStore) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    Ok(builder
        .with_safe_default_protocol_versions()
        .map_err(text)?
        .with_root_certificates(roots))
}

/// Follows some redirects, but none that gives up TLS.
fn redirects() -> Policy {
    Policy::custom(|attempt| {
        let had_tls = attempt.previous().iter().any(|url| url.scheme() == "https");
        if had_tls && attempt.url().scheme() != "https" {
            attempt.error("a redirect leads from https:// to http://")
        } else if attempt.previous().len() > REDIRECTS_MAX {
            attempt.error("there are too many redirects")
        } else {
            attempt.follow()
        }
    })
}

fn text(error: impl ToString) -> Error {
    Error(error.to_string())
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        let causes = std::iter::successors(error.source(), |&cause| cause.source());
        causes.last().map_or_else(|| text(&error), text)
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::response::Redirect;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn redirects_and_lengths_are_limited() {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", socket.local_addr().expect("bound"));
        let routes = Router::new()
            .route("/moved", get(async || Redirect::temporary("/keys")))
            .route("/circle", get(async || Redirect::temporary("/circle")))
            .route("/keys", get(async || "keys"))
            .route("/long", get(async || "a long text"));
        tokio::spawn(async { axum::serve(socket, routes).await });
        let get = async |route, path: &str| {
            let client =
                HttpClient::new(Trust::for_url(&url, None)?, route)?.with_response_bytes_max(5);
            let request = Request::get(format!("{url}{path}"))
                .body(Bytes::new())
                .expect("valid");
            client
                .send(request)
                .await
                .map(|response| response.status().as_u16())
        };
        assert_eq!(get(Route::Direct, "/moved").await, Ok(307));
        assert_eq!(get(Route::Redirected, "/moved").await, Ok(200));
        assert_eq!(
            get(Route::Redirected, "/circle").await,
            Err(text("there are too many redirects"))
        );
        assert!(get(Route::Direct, "/long").await.is_err());
    }
}
