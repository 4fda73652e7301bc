//! The error type of all routes, and its mapping to HTTP status codes.

use axum::Json;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use longhaul_http_types::{Error, ErrorBody, ErrorCode, Phrase};
use longhaul_routing::{ProposeError, ReadError};
use longhaul_types::NeedsUpgrade;
use longhaul_types::excerpt;
use tonic::{Code, Status};

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError(Box<Error>);

/// Value of the header `retry-after` for errors that allow a retry.
const RETRY_SECONDS: u16 = 1;

impl ApiError {
    /// Creates a rejection. A long message is shortened, because those of libraries quote whole values.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self(Box::new(Error {
            code,
            message: excerpt::message(&message.into()).into_owned(),
            hint: None,
            hint_parts: Phrase::default(),
            field: None,
        }))
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidArgument, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::NotFound, message)
    }

    pub(crate) fn not_json() -> Self {
        Self::new(
            ErrorCode::UnsupportedMediaType,
            "requests that change something must have a JSON body",
        )
        .hint("send the header content-type: application/json, and the body {} if there are no parameters")
    }

    /// Adds advice on how to solve the problem.
    #[must_use]
    pub(crate) fn hint(mut self, hint: impl Into<Phrase>) -> Self {
        self.0.hint_parts = hint.into();
        self.0.hint = Some(self.0.hint_parts.plain());
        self
    }

    /// Adds the name of the parameter or field that caused the error.
    #[must_use]
    pub(crate) fn about(mut self, field: &str) -> Self {
        self.0.field = Some(excerpt::of(field).into_owned());
        self
    }

    /// Replaces the code.
    #[must_use]
    pub(crate) fn with_code(mut self, code: ErrorCode) -> Self {
        self.0.code = code;
        self
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.0.code
    }

    pub(crate) fn message(&self) -> &str {
        &self.0.message
    }

    pub(crate) fn hint_text(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }
}

fn status(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::InvalidArgument => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::PermissionDenied | ErrorCode::ReadOnly | ErrorCode::ForbiddenOrigin => {
            StatusCode::FORBIDDEN
        }
        ErrorCode::NotFound => StatusCode::NOT_FOUND,
        ErrorCode::AlreadyExists | ErrorCode::FailedPrecondition => StatusCode::CONFLICT,
        ErrorCode::UnsupportedMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        ErrorCode::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
        ErrorCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let code = self.0.code;
        let body = ErrorBody { error: *self.0 };
        let mut response = (status(code), Json(&body)).into_response();
        // For the audit log.
        response.extensions_mut().insert(body.error);
        if code == ErrorCode::Unauthenticated {
            let challenge = HeaderValue::from_static("Bearer");
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, challenge);
        }
        if matches!(code, ErrorCode::TooManyRequests | ErrorCode::Unavailable) {
            let after = HeaderValue::from(RETRY_SECONDS);
            response.headers_mut().insert(header::RETRY_AFTER, after);
        }
        response
    }
}

impl ApiError {
    /// Converts the error of a start. If the ID is taken, `hint` replaces the advice, which is meant for SDKs.
    pub(crate) fn of_start(status: Status, hint: &'static str) -> Self {
        match (status.code(), status.message().rsplit_once(": ")) {
            (Code::AlreadyExists, Some((cause, _))) => {
                Self::new(ErrorCode::AlreadyExists, cause).hint(hint)
            }
            _ => status.into(),
        }
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let code = match status.code() {
            Code::InvalidArgument | Code::OutOfRange => ErrorCode::InvalidArgument,
            Code::NotFound => ErrorCode::NotFound,
            Code::AlreadyExists => ErrorCode::AlreadyExists,
            Code::PermissionDenied => ErrorCode::PermissionDenied,
            Code::Unauthenticated => ErrorCode::Unauthenticated,
            Code::FailedPrecondition | Code::Aborted => ErrorCode::FailedPrecondition,
            Code::ResourceExhausted => ErrorCode::TooManyRequests,
            Code::Unimplemented => ErrorCode::Unimplemented,
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => ErrorCode::Unavailable,
            Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => ErrorCode::Internal,
        };
        Self::new(code, status.message())
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable(why) => Self::new(ErrorCode::Unavailable, why)
                .hint("try again; if the error persists, run `longhaul cluster health`"),
            ReadError::Lost => Self::new(ErrorCode::Internal, error.to_string()).hint(
                "restore the cluster from a backup; `longhaul cluster health` lists the lost partitions",
            ),
            ReadError::Outdated => Self::new(
                ErrorCode::FailedPrecondition,
                "it is no longer known which instances needed attention when they were selected, because a partition has a new \
                 leader or was split, or work was paused or resumed",
            )
            .hint("repeat the action once they are listed again, which can take attention.waiting_after or attention.hanging_after"),
            ReadError::Fault(why) => Self::new(ErrorCode::Internal, why),
        }
    }
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        let code = match error {
            ProposeError::NotApplied(_) | ProposeError::Overloaded | ProposeError::Unknown(_) => {
                ErrorCode::Unavailable
            }
            ProposeError::NoRoom(_) | ProposeError::Full { .. } | ProposeError::DiskFull { .. } => {
                ErrorCode::TooManyRequests
            }
            ProposeError::Lost => ErrorCode::Internal,
        };
        Self::new(code, error.to_string())
    }
}

impl From<NeedsUpgrade> for ApiError {
    fn from(error: NeedsUpgrade) -> Self {
        Self::new(ErrorCode::FailedPrecondition, error.to_string())
    }
}

impl From<JsonRejection> for ApiError {
    fn from(rejection: JsonRejection) -> Self {
        match rejection {
            JsonRejection::MissingJsonContentType(_) => Self::not_json(),
            rejection => Self::invalid(rejection.body_text()),
        }
    }
}

impl From<QueryRejection> for ApiError {
    fn from(rejection: QueryRejection) -> Self {
        Self::invalid(rejection.body_text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_errors_have_matching_http_status_codes() {
        for (code, expected) in [
            (Code::InvalidArgument, StatusCode::BAD_REQUEST),
            (Code::NotFound, StatusCode::NOT_FOUND),
            (Code::AlreadyExists, StatusCode::CONFLICT),
            (Code::FailedPrecondition, StatusCode::CONFLICT),
            (Code::PermissionDenied, StatusCode::FORBIDDEN),
            (Code::ResourceExhausted, StatusCode::TOO_MANY_REQUESTS),
            (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
            (Code::Internal, StatusCode::INTERNAL_SERVER_ERROR),
        ] {
            let rejection = ApiError::from(Status::new(code, "why"));
            assert_eq!(rejection.message(), "why");
            let response = rejection.into_response();
            assert_eq!(response.status(), expected, "{code}");
            let later = matches!(code, Code::ResourceExhausted | Code::Unavailable);
            assert_eq!(response.headers().contains_key(header::RETRY_AFTER), later);
        }
    }
}
