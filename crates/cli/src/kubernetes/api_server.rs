//! A client of the API server of Kubernetes, for commands that run in a pod.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use http::{Method, Request, StatusCode, header};
use longhaul_http_client::{HttpClient, Route, Trust};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

/// The directory with the token, the authority and the namespace of the pod's service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The variables with the address of the API server, which the kubelet sets in every container.
const HOST_VARIABLE: &str = "KUBERNETES_SERVICE_HOST";
const PORT_VARIABLE: &str = "KUBERNETES_SERVICE_PORT";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Requests that may succeed later are repeated for this long.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Selects the API server. Pods need neither of the options; they are for tests.
#[derive(Debug, Clone, Args)]
pub struct ApiServerArgs {
    /// URL of the API server [default: that of the pod's cluster]
    #[arg(long, value_name = "URL", hide = true)]
    api_server: Option<String>,

    /// Directory with the token, the authority and the namespace of the service account
    #[arg(long, value_name = "DIR", hide = true, default_value = SERVICE_ACCOUNT)]
    service_account: PathBuf,
}

/// A kind of objects in the namespace of the pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    /// `statefulsets` of the group `apps`.
    StatefulSets,
    /// `secrets`.
    Secrets,
}

impl Resource {
    /// Returns the path of the API that has these objects, and their name in it.
    fn path(self) -> (&'static str, &'static str) {
        match self {
            Self::StatefulSets => ("/apis/apps/v1", "statefulsets"),
            Self::Secrets => ("/api/v1", "secrets"),
        }
    }
}

/// The reason why a request to the API server failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// The process does not run in a pod, or the pod has no service account.
    #[error("{0}")]
    NoServiceAccount(String),
    /// The API server does not respond.
    #[error("cannot reach the Kubernetes API server at {url}: {reason}")]
    Unreachable {
        /// The address of the API server.
        url: String,
        /// The innermost cause.
        reason: String,
    },
    /// The service account lacks a right.
    #[error("{0}; grant this permission in a Role")]
    Forbidden(String),
    /// The object exists already, or has changed since it was read.
    #[error("{0}")]
    Conflict(String),
    /// Any other rejection.
    #[error("the Kubernetes API server returned status {status}: {message}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The server's reason.
        message: String,
    },
}

/// The API server of the cluster in which this process runs.
pub struct ApiServer {
    client: HttpClient,
    url: String,
    token: String,
    namespace: String,
}

impl ApiServer {
    /// Reads the address and the credential that Kubernetes gives to each pod.
    ///
    /// # Errors
    /// [`ApiError::NoServiceAccount`].
    pub fn of_pod(args: &ApiServerArgs) -> Result<Self, ApiError> {
        let read = |name: &str| {
            let path = args.service_account.join(name);
            std::fs::read_to_string(&path).map_err(|error| {
                ApiError::NoServiceAccount(format!(
                    "cannot read {}: {error}; the pod needs a service account with \
                     `automountServiceAccountToken: true`",
                    path.display()
                ))
            })
        };
        let url = match &args.api_server {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => url_of_pod(|name| std::env::var(name).ok()).ok_or_else(|| {
                ApiError::NoServiceAccount(format!(
                    "this command must run in a Kubernetes pod: {HOST_VARIABLE} is not set"
                ))
            })?,
        };
        let authority = read("ca.crt")?;
        let client = Trust::for_url(
            &url,
            url.starts_with("https://").then_some(authority.as_bytes()),
        )
        .and_then(|trust| HttpClient::new(trust, Route::Direct));
        Ok(Self {
            client: client
                .map_err(|error| ApiError::NoServiceAccount(format!("ca.crt: {error}")))?,
            url,
            token: read("token")?.trim().to_owned(),
            namespace: read("namespace")?.trim().to_owned(),
        })
    }

    /// Returns the namespace of the pod.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns an object, or `None` if it does not exist.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn get<T: DeserializeOwned>(
        &self,
        resource: Resource,
        name: &str,
    ) -> Result<Option<T>, ApiError> {
        match self.send(Method::GET, resource, Some(name), None).await {
            Err(ApiError::Rejected { status: 404, .. }) => Ok(None),
            sent => sent.and_then(|body| self.parse(&body)).map(Some),
        }
    }

    /// Creates an object.
    ///
    /// # Errors
    /// [`ApiError::Conflict`] if it exists, and others.
    pub async fn create(&self, resource: Resource, object: &Value) -> Result<(), ApiError> {
        let sent = self.send(Method::POST, resource, None, Some(object)).await;
        sent.map(drop)
    }

    /// Changes the fields that `patch` has, as a JSON merge patch (RFC 7396).
    ///
    /// # Errors
    /// [`ApiError::Conflict`] if `patch` has the `resourceVersion` of an older state, and others.
    pub async fn patch(
        &self,
        resource: Resource,
        name: &str,
        patch: &Value,
    ) -> Result<(), ApiError> {
        let sent = self.send(Method::PATCH, resource, Some(name), Some(patch));
        sent.await.map(drop)
    }

    fn parse<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, ApiError> {
        serde_json::from_slice(body).map_err(|error| ApiError::Unreachable {
            url: self.url.clone(),
            reason: format!("unexpected response: {error}"),
        })
    }

    /// Sends a request, and repeats it while the API server is unreachable or overloaded.
    async fn send(
        &self,
        method: Method,
        resource: Resource,
        name: Option<&str>,
        body: Option<&Value>,
    ) -> Result<Bytes, ApiError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let sent = self.send_once(&method, resource, name, body).await;
            let may_retry = match &sent {
                Err(ApiError::Unreachable { .. }) => true,
                Err(ApiError::Rejected { status, .. }) => {
                    *status == StatusCode::TOO_MANY_REQUESTS || *status >= 500
                }
                _ => false,
            };
            if !may_retry || Instant::now() + RETRY_INTERVAL >= deadline {
                return sent;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn send_once(
        &self,
        method: &Method,
        resource: Resource,
        name: Option<&str>,
        body: Option<&Value>,
    ) -> Result<Bytes, ApiError> {
        let unreachable = |reason: String| ApiError::Unreachable {
            url: self.url.clone(),
            reason,
        };
        let (api, kind) = resource.path();
        let (url, namespace) = (&self.url, &self.namespace);
        let name = name.map(|name| format!("/{name}")).unwrap_or_default();
        let content_type = match *method {
            Method::PATCH => "application/merge-patch+json",
            _ => "application/json",
        };
        let body = body.map(|body| serde_json::to_vec(body).expect("plain values"));
        let request = Request::builder()
            .method(method)
            .uri(format!("{url}{api}/namespaces/{namespace}/{kind}{name}"))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
            .header(header::CONTENT_TYPE, content_type)
            .body(Bytes::from(body.unwrap_or_default()))
            .map_err(|error| unreachable(error.to_string()))?;
        let sent = tokio::time::timeout(REQUEST_TIMEOUT, self.client.send(request)).await;
        let response = sent
            .map_err(|_| unreachable("the request timed out".to_owned()))?
            .map_err(|error| unreachable(error.0))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        /// The object with which the API server explains a rejection.
        #[derive(Deserialize)]
        struct StatusObject {
            message: String,
        }
        let message = match serde_json::from_slice(response.body()) {
            Ok(StatusObject { message }) => message,
            Err(_) => String::from_utf8_lossy(response.body()).trim().to_owned(),
        };
        Err(match status {
            StatusCode::FORBIDDEN => ApiError::Forbidden(message),
            StatusCode::CONFLICT => ApiError::Conflict(message),
            _ => ApiError::Rejected {
                status: status.as_u16(),
                message,
            },
        })
    }
}

/// Returns the URL of the API server, from the variables in every container.
fn url_of_pod(variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let host = variable(HOST_VARIABLE).filter(|host| !host.is_empty())?;
    let host = match host.contains(':') {
        true => format!("[{host}]"),
        false => host,
    };
    let port = variable(PORT_VARIABLE).filter(|port| !port.is_empty());
    Some(format!(
        "https://{host}:{}",
        port.as_deref().unwrap_or("443")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_in_the_variables_of_the_pod() {
        let url = |host: &str| {
            url_of_pod(|name| match name {
                HOST_VARIABLE => Some(host.to_owned()),
                _ => Some("6443".to_owned()),
            })
        };
        assert_eq!(url("10.0.0.1").as_deref(), Some("https://10.0.0.1:6443"));
        assert_eq!(url("fd00::1").as_deref(), Some("https://[fd00::1]:6443"));
        assert_eq!(url(""), None);
    }
}
