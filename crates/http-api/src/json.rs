//! Extractors for JSON bodies and query parameters that report errors as [`ApiError`].

use std::sync::Arc;

use axum::RequestExt;
use axum::body::HttpBody;
use axum::extract::{DefaultBodyLimit, FromRequest, FromRequestParts, RawPathParams, Request};
use http::request::Parts;
use longhaul_frontend::BodyPermit;
use serde::de::DeserializeOwned;

use crate::api_error::ApiError;
use crate::body::{self, HasPayload};
use crate::permissions::Permitted;
use crate::state::ApiState;

/// Extracts a JSON body.
pub(crate) struct Body<T>(pub(crate) T);

/// Extracts a JSON body, or the default value if the body is empty.
pub(crate) struct OptionalBody<T>(pub(crate) T);

/// Extracts query parameters.
pub(crate) struct Query<T>(pub(crate) T);

impl<T: DeserializeOwned> FromRequest<ApiState> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &ApiState) -> Result<Self, ApiError> {
        let request = buffer(request, state).await?;
        let axum::Json(body) = axum::Json::from_request(request, state).await?;
        Ok(Self(body))
    }
}

impl<T: DeserializeOwned + Default> FromRequest<ApiState> for OptionalBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &ApiState) -> Result<Self, ApiError> {
        let request = buffer(request, state).await?;
        if request.body().size_hint().exact() == Some(0) {
            return Ok(Self(T::default()));
        }
        let axum::Json(body) = axum::Json::<Option<T>>::from_request(request, state).await?;
        Ok(Self(body.unwrap_or_default()))
    }
}

/// Reads the body of a request into memory, within the limits of its route.
async fn buffer(mut request: Request, api: &ApiState) -> Result<Request, ApiError> {
    let permit = request.extensions().get::<Arc<BodyPermit>>().cloned();
    let is_public = request.extensions().get::<Permitted>().is_none();
    let has_payload = request.extensions().get::<HasPayload>().is_some();
    let (bytes_max, permit) = if is_public {
        // Unauthenticated clients must not be able to reserve the memory that other clients need.
        (body::PUBLIC_BYTES_MAX, None)
    } else if has_payload {
        let parameters = request.extract_parts::<RawPathParams>().await;
        let hub = parameters.iter().flatten().find(|(name, _)| *name == "hub");
        let hub = hub.map_or("", |(_, value)| value);
        (api.payload_body_limit(hub), permit)
    } else {
        (body::PLAIN_BYTES_MAX, permit)
    };
    let unread = std::mem::take(request.body_mut());
    let content = body::read(unread, bytes_max, permit.as_deref()).await?;
    *request.body_mut() = content.into();
    DefaultBodyLimit::disable().apply(&mut request);
    Ok(request)
}

impl<T, S> FromRequestParts<S> for Query<T>
where
    T: DeserializeOwned,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let axum::extract::Query(query) =
            axum::extract::Query::from_request_parts(parts, state).await?;
        Ok(Self(query))
    }
}
