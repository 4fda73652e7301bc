//! Types that many requests and responses share.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Phrase;

/// Status of an orchestration instance.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
pub enum Status {
    /// Created; the orchestrator has not run yet.
    Pending,
    /// The orchestrator has started.
    Running,
    /// Suspended until it is resumed.
    Suspended,
    /// The orchestrator returned.
    Completed,
    /// The orchestrator failed.
    Failed,
    /// Terminated by a request.
    Terminated,
    /// Ended by the orchestrator as canceled.
    Canceled,
}

impl Status {
    /// All statuses, non-terminal ones first.
    pub const ALL: [Self; 7] = [
        Self::Pending,
        Self::Running,
        Self::Suspended,
        Self::Completed,
        Self::Failed,
        Self::Terminated,
        Self::Canceled,
    ];

    /// Returns the name used in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Suspended => "Suspended",
            Self::Completed => "Completed",
            Self::Failed => "Failed",
            Self::Terminated => "Terminated",
            Self::Canceled => "Canceled",
        }
    }

    /// Parses a name, ignoring case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|status| status.name().eq_ignore_ascii_case(name))
    }

    /// Whether the instance has ended.
    #[must_use]
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Pending | Self::Running | Self::Suspended => false,
            Self::Completed | Self::Failed | Self::Terminated | Self::Canceled => true,
        }
    }
}

/// Kind of work item.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum WorkKind {
    /// One turn of an orchestration.
    Orchestration,
    /// An activity.
    Activity,
    /// A batch of operations on one entity.
    Entity,
}

impl WorkKind {
    /// Returns the name used in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Orchestration => "orchestration",
            Self::Activity => "activity",
            Self::Entity => "entity",
        }
    }
}

/// One page of a list.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Page<T> {
    /// Items in this page. There may be fewer than `limit`, or none, even if more pages follow.
    pub items: Vec<T>,
    /// Value of `cursor` for the next page; absent on the last page.
    pub next: Option<String>,
}

/// A payload provided by an application, such as an input or a result. It is usually JSON, but can
/// be any text.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Payload {
    /// The text, or its beginning if `truncated`.
    pub text: String,
    /// Size of the full payload in UTF-8 bytes.
    pub bytes: u64,
    /// Whether `text` holds only the beginning of the payload.
    pub truncated: Option<bool>,
    /// Path for downloading the full payload, if `truncated`.
    pub href: Option<String>,
    /// Whether `text` is only a reference to a large payload that the SDK stored elsewhere.
    pub external: Option<bool>,
}

/// An error reported by an application.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// Name of the error type in the application's programming language.
    #[serde(rename = "type")]
    pub kind: String,
    /// Error message.
    pub message: String,
    /// Stack trace.
    pub stack_trace: Option<String>,
    /// Whether the application marked the error as non-retriable.
    pub non_retriable: Option<bool>,
    /// Additional properties that the application attached.
    #[schema(value_type = Option<Object>)]
    pub properties: Option<serde_json::Map<String, serde_json::Value>>,
    /// The error that caused this one.
    #[schema(no_recursion)]
    pub inner: Option<Box<Failure>>,
}

/// Whether an action is currently allowed.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActionPermit {
    /// Whether the action is allowed.
    pub allowed: bool,
    /// Reason why the action is not allowed.
    pub reason: Option<String>,
}

impl ActionPermit {
    /// Creates a permit that allows the action.
    #[must_use]
    pub fn yes() -> Self {
        Self {
            allowed: true,
            reason: None,
        }
    }

    /// Creates a permit that rejects the action, with the reason.
    #[must_use]
    pub fn no(reason: impl Into<String>) -> Self {
        Self {
            allowed: false,
            reason: Some(reason.into()),
        }
    }
}

/// Body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErrorBody {
    /// The error.
    pub error: Error,
}

/// An error that the API returns.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Error {
    /// Machine-readable error code.
    pub code: ErrorCode,
    /// Human-readable error message. It can contain user-supplied text, so display it verbatim.
    pub message: String,
    /// How to solve the problem.
    pub hint: Option<String>,
    /// `hint`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub hint_parts: Phrase,
    /// Name of the parameter or field that caused the error.
    pub field: Option<String>,
}

/// Code of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The request is malformed or has an invalid value: HTTP 400.
    InvalidArgument,
    /// The request needs a credential, or has one that is not valid: HTTP 401.
    Unauthenticated,
    /// The caller or the configuration does not permit the request: HTTP 403.
    PermissionDenied,
    /// The server rejects changes over HTTP, see `dashboard.read_only`: HTTP 403.
    ReadOnly,
    /// The request comes from a page of another site: HTTP 403.
    ForbiddenOrigin,
    /// The resource does not exist: HTTP 404.
    NotFound,
    /// A resource with this name or id exists already: HTTP 409.
    AlreadyExists,
    /// The current state of the resource does not allow the request: HTTP 409.
    FailedPrecondition,
    /// A request that changes something does not have a JSON body: HTTP 415.
    UnsupportedMediaType,
    /// A rate limit is exceeded, retry later: HTTP 429.
    TooManyRequests,
    /// An internal error occurred: HTTP 500.
    Internal,
    /// The server does not support the request: HTTP 501.
    Unimplemented,
    /// The responsible node or partition leader is not available, retry later: HTTP 503.
    Unavailable,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_the_json() {
        for status in Status::ALL {
            let json = serde_json::to_value(status).expect("a text");
            assert_eq!(json, status.name());
            assert_eq!(Status::parse(&status.name().to_uppercase()), Some(status));
        }
        assert_eq!(Status::parse("Done"), None);
    }

    #[test]
    fn absent_fields_are_omitted() {
        let payload = Payload {
            text: "1".to_owned(),
            bytes: 1,
            ..Payload::default()
        };
        let json = serde_json::to_string(&payload).expect("JSON");
        assert_eq!(json, r#"{"text":"1","bytes":1}"#);
        assert_eq!(serde_json::from_str::<Payload>(&json).ok(), Some(payload));
    }
}
