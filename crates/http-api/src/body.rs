//! Reads request bodies within limits on their size, memory and time.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt;
use longhaul_frontend::{BodyPermit, MessageMemory};
use longhaul_http_types::ErrorCode;
use tokio::time::timeout;

use crate::api_error::ApiError;

/// The size limit for a body without a payload.
pub(crate) const PLAIN_BYTES_MAX: usize = 2 << 20;

/// The size limit for a body on a route that requires no authentication.
pub(crate) const PUBLIC_BYTES_MAX: usize = 32 << 10;

/// The longest that a slow client can hold memory while it sends a body.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to discard a rejected body. Many clients read the response only after they have sent the whole request.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// A request extension that marks the routes whose bodies contain a payload.
#[derive(Clone, Copy)]
pub(crate) struct HasPayload;

/// Returns the size of the largest body that a valid payload needs. JSON can escape one byte as six, as in `\u0022`.
pub(crate) fn bytes_for_payload(payload_bytes: u64) -> usize {
    let escaped = usize::try_from(payload_bytes.saturating_mul(6)).unwrap_or(usize::MAX);
    escaped.saturating_add(PLAIN_BYTES_MAX)
}

/// Gives a request an empty permit, and keeps it until the handler returns, because the parsed body lives that long.
pub(crate) async fn hold_memory(
    State(memory): State<Arc<MessageMemory>>,
    mut request: Request,
    next: Next,
) -> Response {
    let permit = Arc::new(BodyPermit::new(memory));
    request.extensions_mut().insert(Arc::clone(&permit));
    let response = next.run(request).await;
    drop(permit);
    response
}

/// Reads a body. Reserves its declared length up front, or each chunk as it arrives if the length is unknown.
pub(crate) async fn read(
    body: Body,
    bytes_max: usize,
    permit: Option<&BodyPermit>,
) -> Result<Vec<u8>, ApiError> {
    let declared = usize::try_from(HttpBody::size_hint(&body).lower()).unwrap_or(usize::MAX);
    let mut chunks = body.into_data_stream();
    let collecting = collect(&mut chunks, declared, bytes_max, permit);
    let collected = timeout(READ_TIMEOUT, collecting).await.map_err(|_| {
        let seconds = READ_TIMEOUT.as_secs();
        ApiError::invalid(format!(
            "the request body did not arrive within {seconds} seconds"
        ))
    })?;
    if collected.is_err() {
        if let Some(permit) = permit {
            permit.release();
        }
        let discarding = async { while let Some(Ok(_)) = chunks.next().await {} };
        _ = timeout(DISCARD_TIMEOUT, discarding).await;
    }
    collected
}

async fn collect(
    chunks: &mut BodyDataStream,
    declared: usize,
    bytes_max: usize,
    permit: Option<&BodyPermit>,
) -> Result<Vec<u8>, ApiError> {
    admit(declared, bytes_max, permit)?;
    let mut content = Vec::with_capacity(declared);
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk
            .map_err(|error| ApiError::invalid(format!("cannot read the request body: {error}")))?;
        admit(content.len() + chunk.len(), bytes_max, permit)?;
        content.extend_from_slice(&chunk);
    }
    Ok(content)
}

fn admit(bytes: usize, bytes_max: usize, permit: Option<&BodyPermit>) -> Result<(), ApiError> {
    if bytes > bytes_max {
        let message =
            format!("the body of the request is too large: the limit is {bytes_max} bytes");
        return Err(ApiError::invalid(message).hint(
            "starts, events and signals must fit the task hub's payload limit and limits.message; most other requests are limited to 2 MiB",
        ));
    }
    if permit.is_some_and(|it| !it.grow_to(bytes as u64)) {
        let message = "this node has no memory available for the request body";
        return Err(ApiError::new(ErrorCode::TooManyRequests, message)
            .hint("retry with fewer concurrent requests, or raise memory.messages"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::{Extension, Router, middleware};
    use futures::{FutureExt, Stream, stream};
    use tower::ServiceExt;

    use super::*;

    const CHUNK: usize = 10_000;
    /// Bodies can use a quarter of this, which is four chunks.
    const MEMORY: u64 = 160_000;

    fn chunks(count: usize) -> impl Stream<Item = Result<Vec<u8>, Infallible>> {
        stream::repeat(Ok(vec![0; CHUNK])).take(count)
    }

    #[tokio::test]
    async fn limits_apply_with_and_without_a_declared_length() {
        let memory = MessageMemory::new(MEMORY);
        let other = BodyPermit::new(memory.clone());
        assert!(other.grow_to(10_000));
        for (count, count_max, expected) in [
            (3, 3, Ok(3 * CHUNK)),
            (4, 3, Err(ErrorCode::InvalidArgument)),
            (4, 4, Err(ErrorCode::TooManyRequests)),
        ] {
            let declared = Body::from(vec![0_u8; count * CHUNK]);
            for body in [declared, Body::from_stream(chunks(count))] {
                let permit = BodyPermit::new(memory.clone());
                let found = read(body, count_max * CHUNK, Some(&permit)).await;
                assert_eq!(found.map(|it| it.len()).map_err(|it| it.code()), expected);
                assert_eq!(memory.used(), 10_000 + expected.unwrap_or(0) as u64);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_sender_times_out_and_its_memory_is_released() {
        async fn handler(
            Extension(permit): Extension<Arc<BodyPermit>>,
            body: Body,
        ) -> Result<Vec<u8>, ApiError> {
            read(body, PLAIN_BYTES_MAX, Some(&*permit)).await
        }
        let memory = MessageMemory::new(MEMORY);
        let layer = middleware::from_fn_with_state(memory.clone(), hold_memory);
        let routes: Router = Router::new().fallback(handler).layer(layer);
        let body = Body::from_stream(chunks(1).chain(stream::pending()));
        let mut response = Box::pin(routes.oneshot(Request::new(body)));
        assert!(response.as_mut().now_or_never().is_none());
        assert_eq!(memory.used(), 10_000);
        assert_eq!(
            response.await.unwrap().status(),
            http::StatusCode::BAD_REQUEST
        );
        assert_eq!(memory.used(), 0);
    }
}
