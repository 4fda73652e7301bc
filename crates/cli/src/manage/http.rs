//! The client of a node's HTTP API, and the conversion of its errors to failures.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use longhaul_client::Endpoint;
use longhaul_http_client::{HttpClient, Route, Trust};
use longhaul_http_types::{ErrorBody, ErrorCode, Page, encoded};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exit_code::{Failure, FailureKind};
use crate::target::{InHub, Target};

/// Longer than any call takes, even one that searches very many instances.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of retries of a request that the server rejected with status 429 (too many requests).
const RETRIES_MAX: u32 = 10;
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Maximum length of a text that is taken for the reason of a rejection.
const REASON_MAX: usize = 200;

/// The most entities that the API returns per page.
const PAGE_MAX: usize = 200;

/// A client of the HTTP API for one command.
#[derive(Clone)]
pub struct Api {
    client: HttpClient,
    url: String,
    credential: Option<String>,
    /// How long one request may take.
    timeout: Duration,
    /// The selected task hub.
    pub(crate) hub: String,
}

/// Query parameters of a request. Parameters with an empty value are not sent.
pub(crate) type Parameters<'a> = &'a [(&'a str, &'a str)];

impl Api {
    pub(crate) fn open(target: &Target) -> Result<Self, Failure> {
        Self::of(&target.endpoint()?)
    }

    /// Creates a client for the API at `endpoint`, which the server offers on the port for SDKs.
    pub fn of(endpoint: &Endpoint) -> Result<Self, Failure> {
        let client = Trust::for_url(endpoint.url(), endpoint.authorities())
            .and_then(|trust| HttpClient::new(trust, Route::Direct));
        let client = client.map_err(|error| {
            Failure::mistyped(format!("cannot use the CA certificates: {error}"))
        })?;
        Ok(Self {
            client,
            credential: endpoint.credential().map(str::to_owned),
            timeout: CALL_TIMEOUT,
            url: endpoint.url().trim_end_matches('/').to_owned(),
            hub: endpoint.task_hub().to_owned(),
        })
    }

    /// Returns a client for requests that the server holds for up to `wait` before it responds.
    pub(crate) fn waiting(&self, wait: Duration) -> Self {
        Self {
            timeout: CALL_TIMEOUT.saturating_add(wait),
            ..self.clone()
        }
    }

    /// Returns the name of the task hub.
    pub(crate) fn hub(&self) -> &str {
        &self.hub
    }

    pub(crate) fn open_hub(target: &InHub) -> Result<Self, Failure> {
        Self::of(&target.endpoint()?)
    }

    /// Returns the API path of a resource in the selected task hub.
    pub fn in_hub(&self, parts: &[&str]) -> String {
        let parts = parts.iter().map(|part| format!("/{}", encoded(part)));
        format!(
            "/api/v1/hubs/{}{}",
            encoded(&self.hub),
            parts.collect::<String>()
        )
    }

    /// Sends `GET path`, and reads the JSON of the response.
    pub async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: Parameters<'_>,
    ) -> Result<T, Failure> {
        let given = parameters.iter().filter(|(_, value)| !value.is_empty());
        let given = given.map(|(name, value)| format!("{name}={}", encoded(value)));
        let given = given.collect::<Vec<_>>().join("&");
        let path = match given.is_empty() {
            true => path.to_owned(),
            false => format!("{path}?{given}"),
        };
        self.call(Method::GET, &path, None).await
    }

    /// Reads up to `limit` items of a list, page by page; all for 0.
    pub(crate) async fn pages<T>(
        &self,
        path: &str,
        parameters: Parameters<'_>,
        limit: usize,
    ) -> Result<Page<T>, Failure>
    where
        Page<T>: DeserializeOwned,
    {
        let limit = if limit == 0 { usize::MAX } else { limit };
        let (mut items, mut cursor) = (Vec::new(), String::new());
        loop {
            let left = (limit - items.len()).min(PAGE_MAX).to_string();
            let paging = [("limit", left.as_str()), ("cursor", cursor.as_str())];
            let page: Page<T> = self.get(path, &[parameters, &paging].concat()).await?;
            items.extend(page.items);
            match page.next {
                Some(next) if items.len() < limit => cursor = next,
                next => return Ok(Page { items, next }),
            }
        }
    }

    /// Returns the response body of `path` as text.
    pub(crate) async fn text(&self, path: &str) -> Result<String, Failure> {
        let response = self.send(Method::GET, path, None).await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }

    /// Sends `POST path` with JSON, and reads the JSON of the response.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        self.call(Method::POST, path, Some(json(body))).await
    }

    /// Sends `POST path` with JSON, for a route that responds with no content.
    pub(crate) async fn post_for_no_content(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<(), Failure> {
        self.send(Method::POST, path, Some(json(body)))
            .await
            .map(drop)
    }

    /// Sends `DELETE path` with JSON.
    pub async fn delete(&self, path: &str, body: &impl Serialize) -> Result<(), Failure> {
        let response = self.send(Method::DELETE, path, Some(json(body))).await?;
        drop(response);
        Ok(())
    }

    /// Sends a change with JSON, and reads the JSON of the response.
    pub(crate) async fn change<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        self.call(method, path, Some(json(body))).await
    }

    /// Does the same, but returns the server's reason as the inner error if it rejects the change because of this field or
    /// parameter, with which the user can confirm it.
    pub(crate) async fn try_change<T: DeserializeOwned>(
        &self,
        field: &str,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Result<T, String>, Failure> {
        let (status, response) = self.exchange(method, path, Some(json(body))).await?;
        if status.is_success() {
            return self.read(path, &response).map(Ok);
        }
        match serde_json::from_slice(&response) {
            Ok(ErrorBody { error }) if error.field.as_deref() == Some(field) => {
                Ok(Err(error.message))
            }
            _ => Err(self.rejected(path, status, &response)),
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<T, Failure> {
        let response = self.send(method, path, body).await?;
        self.read(path, &response)
    }

    fn read<T: DeserializeOwned>(&self, path: &str, response: &[u8]) -> Result<T, Failure> {
        serde_json::from_slice(response).map_err(|error| {
            let url = &self.url;
            Failure::failed(format!("unexpected response from {url}{path}: {error}"))
        })
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<Bytes, Failure> {
        let (status, response) = self.exchange(method, path, body).await?;
        if status.is_success() {
            Ok(response)
        } else {
            Err(self.rejected(path, status, &response))
        }
    }

    /// Sends a request, again if there were too many requests, and returns status and body.
    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let mut tries = 0;
        loop {
            let sent = self.send_once(&method, path, body.clone());
            let sent = tokio::time::timeout(self.timeout, sent).await;
            let (status, wait, response) = sent.unwrap_or_else(|_| {
                let limit = humantime::format_duration(self.timeout);
                Err(self.unreachable(&format!("no response within {limit}")))
            })?;
            if status == StatusCode::TOO_MANY_REQUESTS && tries < RETRIES_MAX {
                tries += 1;
                tokio::time::sleep(wait.min(WAIT_MAX)).await;
                continue;
            }
            return Ok((status, response));
        }
    }

    /// Sends a request and returns status and body, and how long to wait before a retry if there were too many
    /// requests.
    async fn send_once(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<(StatusCode, Duration, Bytes), Failure> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header(header::CONTENT_TYPE, "application/json");
        if let Some(credential) = &self.credential {
            request = request.header(header::AUTHORIZATION, format!("Bearer {credential}"));
        }
        let request = request
            .body(body.unwrap_or_default())
            .map_err(|error| Failure::mistyped(error.to_string()))?;
        let response = self.client.send(request).await;
        let response = response.map_err(|reason| self.unreachable(&reason.0))?;
        let status = response.status();
        let seconds = response.headers().get(header::RETRY_AFTER);
        let seconds = seconds.and_then(|it| it.to_str().ok()?.parse().ok());
        let wait = Duration::from_secs(seconds.unwrap_or(1));
        Ok((status, wait, response.into_body()))
    }

    fn unreachable(&self, reason: &str) -> Failure {
        let url = &self.url;
        Failure::new(
            FailureKind::Unreachable,
            format!(
                "cannot reach a server at {url}: {reason}{}",
                crate::exit_code::connection_advice(reason)
            ),
        )
    }

    /// Converts an error response to a failure with an exit code and a message for the user.
    fn rejected(&self, path: &str, status: StatusCode, response: &[u8]) -> Failure {
        let url = &self.url;
        let unsupported =
            format!("the server at {url} does not support {path}: it is a different release");
        let Ok(ErrorBody { error }) = serde_json::from_slice(response) else {
            let message = match status {
                StatusCode::NOT_FOUND => format!("{unsupported}, or not a Longhaul server"),
                _ => match plain_text(response) {
                    Some(reason) => format!("{url}{path} returned status {status}: {reason}"),
                    None => format!("{url}{path} returned status {status}"),
                },
            };
            return Failure::failed(message);
        };
        let kind = match error.code {
            ErrorCode::InvalidArgument => FailureKind::Mistyped,
            ErrorCode::NotFound => FailureKind::NotFound,
            ErrorCode::AlreadyExists
            | ErrorCode::FailedPrecondition
            | ErrorCode::PermissionDenied
            | ErrorCode::Unauthenticated
            | ErrorCode::ReadOnly
            | ErrorCode::ForbiddenOrigin => FailureKind::Rejected,
            ErrorCode::Unavailable => FailureKind::Unreachable,
            ErrorCode::UnsupportedMediaType
            | ErrorCode::TooManyRequests
            | ErrorCode::Internal
            | ErrorCode::Unimplemented => FailureKind::Failed,
        };
        let message = match error.hint {
            _ if error.message == "unknown route" => format!("{unsupported}; upgrade it"),
            None if error.message.contains("unknown field") => format!(
                "{}; the server at {url} may run an earlier release that lacks this option, so upgrade it",
                error.message
            ),
            Some(hint) => format!("{}; {hint}", error.message),
            None => error.message,
        };
        Failure::new(kind, message)
    }
}

/// Returns the text of a short response, such as that of a port that needs TLS. Pages of proxies are left out.
fn plain_text(response: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(response).ok()?.trim();
    let is_reason = !text.is_empty() && text.len() <= REASON_MAX && !text.starts_with(['<', '{']);
    is_reason.then_some(text)
}

fn json(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body).expect("plain values").into()
}
