//! The server's address and the task hub, parsed from a URL or from a connection string of the SDKs.

use std::fmt;
use std::str::FromStr;

use tonic::transport::{Certificate, ClientTlsConfig, Uri};

use crate::connection_string;

const DEFAULT_TASK_HUB: &str = "default";
const KNOWN_KEYS: &str = "Endpoint, TaskHub, Authentication";
/// The ways to authenticate that connection strings of the SDKs name. This client needs [`Endpoint::with_credential`] for all
/// except `none` and [`MANAGED_IDENTITY`].
const AUTHENTICATIONS: [&str; 11] = [
    "none",
    "defaultazure",
    "managedidentity",
    "workloadidentity",
    "environment",
    "azurecli",
    "azurepowershell",
    "visualstudio",
    "visualstudiocode",
    "intellij",
    "interactivebrowser",
];
/// The ways with which the SDKs read the variable `IDENTITY_HEADER`.
const MANAGED_IDENTITY: [&str; 2] = ["managedidentity", "defaultazure"];
/// Begins every key of Longhaul. The same variable may hold a secret of Azure, which must not be sent to a server.
const KEY_PREFIX: &str = "lh_";
/// Keys with which the SDKs configure credentials. This client ignores them.
const CREDENTIAL_KEYS: [&str; 4] = [
    "clientid",
    "tenantid",
    "tokenfilepath",
    "additionallyallowedtenants",
];

/// The server's URL, the task hub, and the worker id and user agent that the caller sends.
///
/// Parsed from `http://host:port`, `host:port` or a connection string such as
/// `Endpoint=http://localhost:8080;TaskHub=default;Authentication=None`, which is read as the .NET SDK reads it. With
/// `Authentication=ManagedIdentity` or `DefaultAzure`, a key of Longhaul in the variable `IDENTITY_HEADER` is the credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    url: String,
    task_hub: Option<String>,
    worker_id: Option<String>,
    user_agent: String,
    credential: Option<Credential>,
    uses_managed_identity: bool,
    authorities: Option<Vec<u8>>,
}

/// A key or token. It is not printed.
#[derive(Clone, PartialEq, Eq)]
struct Credential(String);

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// Why a text is not a valid endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEndpoint {
    /// A part of a connection string that is not `Key=Value`.
    #[error("`{0}` in the connection string is not of the form Key=Value")]
    NotKeyValue(String),
    /// A key that no SDK knows. It is an error only if `TaskHub` is missing, because it may be a misspelt `TaskHub`.
    #[error("unknown key `{0}` in the connection string; known keys are {KNOWN_KEYS}")]
    UnknownKey(String),
    /// A key that occurs twice. No longer returned: the last value counts, as in the SDKs.
    #[error("key `{0}` occurs twice in the connection string")]
    RepeatedKey(String),
    /// A quoted value without a closing quote, or with text after the closing quote.
    #[error(
        "the value of `{0}` in the connection string has a misplaced quote; double the quotes inside of a quoted value"
    )]
    Quote(String),
    /// A connection string without `Endpoint`.
    #[error("the connection string has no Endpoint; write Endpoint=http://host:port")]
    NoUrl,
    /// An empty `Endpoint` or `TaskHub`.
    #[error("{0} is empty")]
    Empty(&'static str),
    /// An authentication method that no SDK knows.
    #[error("authentication `{0}` is not supported; use Authentication=None or ManagedIdentity")]
    Authentication(String),
    /// A URL without a host or otherwise malformed.
    #[error("`{url}` is not a URL of a server: {reason}")]
    Url {
        /// The text as given.
        url: String,
        /// The reason why the URL is invalid.
        reason: String,
    },
    /// Text that is not allowed in an HTTP header.
    #[error(
        "{field} `{text}` holds characters that are not allowed in a header; use printable ASCII"
    )]
    HeaderText {
        /// The part of the endpoint, such as `task hub`.
        field: &'static str,
        /// Its text.
        text: String,
    },
}

impl Endpoint {
    /// Creates an endpoint for the server at `url` (`https://host:port`, `http://host:port` or `host:port`) and the task hub
    /// `default`.
    ///
    /// # Errors
    /// [`InvalidEndpoint::Url`] if `url` has no host or another scheme.
    pub fn new(url: &str) -> Result<Self, InvalidEndpoint> {
        Ok(Self {
            url: normal_url(url.trim())?,
            task_hub: None,
            worker_id: None,
            user_agent: concat!("longhaul-client/", env!("CARGO_PKG_VERSION")).to_owned(),
            credential: None,
            uses_managed_identity: false,
            authorities: None,
        })
    }

    /// Returns the endpoint with another task hub.
    #[must_use]
    pub fn with_task_hub(self, task_hub: impl Into<String>) -> Self {
        Self {
            task_hub: Some(task_hub.into()),
            ..self
        }
    }

    /// Returns the endpoint with a worker id, which identifies the caller as that worker. Without it, each worker generates its
    /// own.
    ///
    /// The server keeps running activities for a worker that reconnects with its id. So the id must be unique: a restarted
    /// process needs a new one.
    #[must_use]
    pub fn with_worker_id(self, worker_id: impl Into<String>) -> Self {
        Self {
            worker_id: Some(worker_id.into()),
            ..self
        }
    }

    /// Returns the endpoint with another user agent, the name of the calling program in the server's logs.
    #[must_use]
    pub fn with_user_agent(self, user_agent: impl Into<String>) -> Self {
        Self {
            user_agent: user_agent.into(),
            ..self
        }
    }

    /// Returns the endpoint with a credential that every call has: a key of Longhaul, or a token of an issuer.
    #[must_use]
    pub fn with_credential(self, credential: impl Into<String>) -> Self {
        Self {
            credential: Some(Credential(credential.into())),
            ..self
        }
    }

    /// Returns the endpoint with the authorities, in PEM, that the client trusts instead of those of the machine.
    #[must_use]
    pub fn with_authorities(self, pem: impl Into<Vec<u8>>) -> Self {
        Self {
            authorities: Some(pem.into()),
            ..self
        }
    }

    /// Returns the credential, if there is one.
    pub fn credential(&self) -> Option<&str> {
        self.credential
            .as_ref()
            .map(|Credential(text)| text.as_str())
    }

    /// Returns the credential, or else the value of `IDENTITY_HEADER` if the connection string asks for it.
    pub(crate) fn credential_or_variable(&self, variable: Option<String>) -> Option<String> {
        let variable =
            variable.filter(|it| self.uses_managed_identity && it.starts_with(KEY_PREFIX));
        let variable = variable.map(|key| key.trim().to_owned());
        self.credential().map(str::to_owned).or(variable)
    }

    /// Returns the authorities in PEM; `None` for those of the machine.
    pub fn authorities(&self) -> Option<&[u8]> {
        self.authorities.as_deref()
    }

    /// Returns the TLS settings for connections to the server; `None` if the URL is not one of `https`.
    pub fn tls(&self) -> Option<ClientTlsConfig> {
        let settings = ClientTlsConfig::new();
        self.url
            .starts_with("https://")
            .then(|| match &self.authorities {
                Some(pem) => settings.ca_certificate(Certificate::from_pem(pem)),
                None => settings.with_native_roots(),
            })
    }

    /// Returns the server's URL, `http://host:port` or `https://host:port`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the task hub that calls use; `default` unless another one was given.
    pub fn task_hub(&self) -> &str {
        self.task_hub.as_deref().unwrap_or(DEFAULT_TASK_HUB)
    }

    /// Returns whether a task hub was given explicitly.
    pub fn names_task_hub(&self) -> bool {
        self.task_hub.is_some()
    }

    /// Returns the worker id, if the caller is a worker.
    pub fn worker_id(&self) -> Option<&str> {
        self.worker_id.as_deref()
    }

    /// Returns the name of the calling program, `longhaul-client/VERSION` by default.
    pub fn user_agent(&self) -> &str {
        &self.user_agent
    }
}

impl FromStr for Endpoint {
    type Err = InvalidEndpoint;

    fn from_str(text: &str) -> Result<Self, InvalidEndpoint> {
        if text.contains('=') {
            parse_connection_string(text)
        } else {
            Self::new(text)
        }
    }
}

fn parse_connection_string(text: &str) -> Result<Endpoint, InvalidEndpoint> {
    let mut values = connection_string::parse(text)?;
    let url = values.remove("endpoint").ok_or(InvalidEndpoint::NoUrl)?;
    let task_hub = values.remove("taskhub");
    let authentication = values.remove("authentication");
    let mut others = values.into_keys();
    let unknown = others.find(|key| !CREDENTIAL_KEYS.contains(&key.as_str()));
    if let (Some(key), None) = (unknown, &task_hub) {
        return Err(InvalidEndpoint::UnknownKey(key));
    }
    let authentication = authentication.filter(|way| !way.is_empty());
    let is_managed = |way: &String| MANAGED_IDENTITY.contains(&way.to_ascii_lowercase().as_str());
    let uses_managed_identity = authentication.as_ref().is_some_and(is_managed);
    let is_unknown = |way: &String| !AUTHENTICATIONS.contains(&way.to_ascii_lowercase().as_str());
    if let Some(way) = authentication.filter(is_unknown) {
        return Err(InvalidEndpoint::Authentication(way));
    }
    let endpoint = Endpoint {
        uses_managed_identity,
        ..Endpoint::new(&url)?
    };
    match task_hub {
        Some(task_hub) if task_hub.is_empty() => Err(InvalidEndpoint::Empty("TaskHub")),
        Some(task_hub) => Ok(endpoint.with_task_hub(task_hub)),
        None => Ok(endpoint),
    }
}

fn normal_url(text: &str) -> Result<String, InvalidEndpoint> {
    if text.is_empty() {
        return Err(InvalidEndpoint::Empty("Endpoint"));
    }
    let invalid = |reason: String| InvalidEndpoint::Url {
        url: text.to_owned(),
        reason,
    };
    let with_scheme = if text.contains("://") {
        text.to_owned()
    } else {
        format!("http://{text}")
    };
    let uri: Uri = with_scheme
        .parse()
        .map_err(|fault: tonic::codegen::http::uri::InvalidUri| invalid(fault.to_string()))?;
    // `grpc` and `grpcs` are accepted by the SDK for Python.
    let scheme = match uri.scheme_str() {
        Some("http" | "grpc") => "http",
        Some("https" | "grpcs") => "https",
        _ => return Err(invalid("the scheme must be http or https".to_owned())),
    };
    let authority = uri
        .authority()
        .ok_or_else(|| invalid("it has no host".to_owned()))?;
    if uri.path() != "/" || uri.query().is_some() {
        return Err(invalid("it must not have a path or a query".to_owned()));
    }
    Ok(format!("{scheme}://{authority}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_strings() {
        for (text, url, task_hub) in [
            (
                "Endpoint=http://localhost:8080;TaskHub=default;Authentication=None",
                "http://localhost:8080",
                "default",
            ),
            (
                "endpoint=http://localhost:8080;TASKHUB=Orders;authentication=NONE;",
                "http://localhost:8080",
                "Orders",
            ),
            (
                " TaskHub = orders ; Endpoint = http://h:1/ ",
                "http://h:1",
                "orders",
            ),
            (
                "Endpoint=localhost:8080",
                "http://localhost:8080",
                "default",
            ),
            (
                "Endpoint=\"http://h:1\";TaskHub='orders';Authentication=None",
                "http://h:1",
                "orders",
            ),
            (
                "Endpoint=http://h:1;Authentication=None;ClientID=;TenantId=t",
                "http://h:1",
                "default",
            ),
            ("Endpoint=http://h:1;TaskHub=a;Other=b", "http://h:1", "a"),
            (
                "Endpoint=https://h:1;TaskHub=a;Authentication=ManagedIdentity",
                "https://h:1",
                "a",
            ),
            ("grpcs://h:1", "https://h:1", "default"),
            ("http://[::1]:8080", "http://[::1]:8080", "default"),
            ("127.0.0.1:9", "http://127.0.0.1:9", "default"),
        ] {
            let endpoint: Endpoint = text.parse().expect(text);
            assert_eq!(
                (endpoint.url(), endpoint.task_hub()),
                (url, task_hub),
                "{text}"
            );
        }
    }

    #[test]
    fn credentials_are_not_printed() {
        let endpoint = Endpoint::new("https://h:1").expect("valid");
        let endpoint = endpoint.with_credential("lh_secret");
        assert_eq!(endpoint.credential(), Some("lh_secret"));
        assert!(!format!("{endpoint:?}").contains("secret"));
    }

    #[test]
    fn rejected_texts_say_what_to_do() {
        for (text, says) in [
            ("", "Endpoint is empty"),
            ("Endpoint=", "Endpoint is empty"),
            ("TaskHub=default", "has no Endpoint"),
            ("Endpoint=http://h:1;TaskHub=", "TaskHub is empty"),
            (
                "Endpoint=http://h:1;TaskHub",
                "`TaskHub` in the connection string is not of the form Key=Value",
            ),
            ("Endpoint=http://h:1;TaskHb=x", "unknown key `taskhb`"),
            (
                "Endpoint='http://h:1",
                "the value of `endpoint` in the connection string has a misplaced quote",
            ),
            (
                "Endpoint=http://h:1;Authentication=Password",
                "authentication `Password` is not supported",
            ),
            ("ftp://h:1", "the scheme must be http"),
            ("http://h:1/hub", "it must not have a path or a query"),
            ("http://", "not a URL"),
        ] {
            let rejection = text.parse::<Endpoint>().expect_err(text).to_string();
            assert!(rejection.contains(says), "{text}: {rejection}");
        }
    }

    #[test]
    fn a_managed_identity_is_a_key_in_the_environment_and_never_a_secret_of_azure() {
        let credential = |authentication: &str, variable: &str| {
            let text =
                format!("Endpoint=http://node:8080;TaskHub=orders;Authentication={authentication}");
            let endpoint: Endpoint = text.parse().expect("accepted");
            endpoint.credential_or_variable(Some(variable.to_owned()))
        };
        for authentication in ["ManagedIdentity", "DefaultAzure"] {
            assert_eq!(
                credential(authentication, "lh_key\n").as_deref(),
                Some("lh_key")
            );
            assert_eq!(credential(authentication, "853b9a84"), None);
        }
        assert_eq!(credential("None", "lh_key"), None);
    }
}
