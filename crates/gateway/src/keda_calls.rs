//! Recognises the calls of KEDA, which sends no headers, and copies task hub and key from their messages to headers.
//!
//! All other clients have them there, so that the rights of callers are checked, limited and logged in one place. The service reads
//! the name of the task hub from the header, too. So it cannot be another one than that for which the rights were checked.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes};
use http::{HeaderValue, Request, header};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use longhaul_proto::keda::{GetMetricsRequest, ScaledObjectRef};
use longhaul_types::HubName;
use prost::Message;
use tonic::Status;

/// The name of KEDA's service.
pub const NAME: &str = longhaul_proto::keda::external_scaler_server::SERVICE_NAME;

/// The key of a trigger's metadata with the name of the task hub.
pub const TASK_HUB: &str = "taskhubName";
/// The key with the credential. KEDA replaces the name of an environment variable by its value.
pub const KEY: &str = "keyFromEnv";

/// The reason for the rejection of a caller without a credential, if the server needs one.
pub(crate) const NO_CREDENTIAL: &str = "this server requires authentication: set keyFromEnv in the trigger metadata \
     to the name of an environment variable on the workers that contains an API key, or give KEDA a client \
     certificate; see https://github.com/longhaul/longhaul/blob/main/docs/operate/autoscaling.md";

/// Maximum size of a message, in bytes. It has the metadata of one trigger.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// How long a client may take to send it.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The message of a call, with its gRPC prefix. It is an extension of the request after it was read from the body.
#[derive(Clone)]
struct ReadMessage(Bytes);

/// Returns whether `path` is a call of the service.
pub(crate) fn serves(path: &str) -> bool {
    let service = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    service.is_some_and(|(service, _)| service == NAME)
}

/// Returns whether `path` is the call that lasts until KEDA no longer needs it.
pub fn is_stream(path: &str) -> bool {
    serves(path) && path.ends_with("/StreamIsActive")
}

/// Returns whether [`with_headers`] has seen this request.
pub(crate) fn has_message<B>(request: &Request<B>) -> bool {
    request.extensions().get::<ReadMessage>().is_some()
}

/// Reads the message of a call, and adds the headers `taskhub` and `authorization` if the message has their values.
///
/// # Errors
/// The message is too long or does not arrive, or its key cannot be one.
pub(crate) async fn with_headers(request: Request<Incoming>) -> Result<Request<Incoming>, Status> {
    let (mut head, mut body) = request.into_parts();
    let message = Limited::new(&mut body, MESSAGE_BYTES_MAX).collect();
    let message = tokio::time::timeout(MESSAGE_TIMEOUT, message).await;
    let message = message.map_err(|_| Status::deadline_exceeded("the request has not arrived"))?;
    let message = message.map_err(|error| {
        Status::resource_exhausted(format!(
            "the request cannot be read; the metadata of a trigger has at most {MESSAGE_BYTES_MAX} bytes: {error}"
        ))
    })?;
    let message = message.to_bytes();
    if let Some(metadata) = metadata(head.uri.path(), message.clone()) {
        add_headers(&mut head.headers, &metadata)?;
    }
    head.extensions.insert(ReadMessage(message));
    Ok(Request::from_parts(head, body))
}

/// Gives the service the message that was read before.
pub async fn restore_message(mut request: Request<Body>) -> Request<Body> {
    if let Some(ReadMessage(message)) = request.extensions_mut().remove() {
        *request.body_mut() = Body::from(message);
    }
    request
}

/// Returns the metadata of the trigger in a message; `None` if it cannot be decoded. The service rejects such a message.
fn metadata(path: &str, mut message: Bytes) -> Option<BTreeMap<String, String>> {
    let is_compressed = message.try_get_u8().ok()? != 0;
    let length = usize::try_from(message.try_get_u32().ok()?).ok()?;
    if is_compressed || length > message.len() {
        return None;
    }
    let message = message.split_to(length);
    let reference = match path.ends_with("/GetMetrics") {
        true => GetMetricsRequest::decode(message).ok()?.scaled_object_ref?,
        false => ScaledObjectRef::decode(message).ok()?,
    };
    Some(reference.scaler_metadata)
}

fn add_headers(
    headers: &mut http::HeaderMap,
    metadata: &BTreeMap<String, String>,
) -> Result<(), Status> {
    // The service rejects invalid names.
    let hub = metadata.get(TASK_HUB).map(|name| HubName::parse(name));
    if let Some(Ok(hub)) = hub {
        let hub = HeaderValue::from_str(hub.as_str()).expect("letters, digits, '-', '_' and '.'");
        headers.insert("taskhub", hub);
    }
    let key = metadata.get(KEY).map(|key| key.trim());
    if let Some(key) = key.filter(|key| !key.is_empty())
        && !headers.contains_key(header::AUTHORIZATION)
    {
        let mut value = HeaderValue::from_str(&format!("Bearer {key}")).map_err(|_| {
            Status::unauthenticated(format!("the variable in {KEY} does not contain an API key"))
        })?;
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use http::HeaderMap;

    use super::*;

    fn of(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
        let entries = entries.iter();
        entries
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn both_kinds_of_messages_have_metadata() {
        let reference = ScaledObjectRef {
            scaler_metadata: of(&[(TASK_HUB, "orders")]),
            ..ScaledObjectRef::default()
        };
        let request = GetMetricsRequest {
            scaled_object_ref: Some(reference.clone()),
            metric_name: "m".to_owned(),
        };
        let framed = |flag: u8, message: &[u8]| {
            let mut framed = vec![flag];
            framed.put_u32(u32::try_from(message.len()).expect("short"));
            framed.extend(message);
            Bytes::from(framed)
        };
        let (short, long) = (reference.encode_to_vec(), request.encode_to_vec());
        let found = Some(reference.scaler_metadata);
        assert_eq!(metadata("/S/IsActive", framed(0, &short)), found);
        assert_eq!(metadata("/S/GetMetrics", framed(0, &long)), found);
        assert_eq!(metadata("/S/IsActive", framed(1, &short)), None);
        let cut = framed(0, &short).slice(..8);
        assert_eq!(metadata("/S/IsActive", cut), None);
        assert_eq!(metadata("/S/IsActive", Bytes::new()), None);
    }

    #[test]
    fn headers_name_the_hub_of_the_message_and_keep_their_own_credential() {
        let mut headers = HeaderMap::new();
        headers.insert("taskhub", HeaderValue::from_static("other"));
        let metadata = of(&[(TASK_HUB, "orders"), (KEY, " lh_secret\n")]);
        add_headers(&mut headers, &metadata).expect("valid");
        assert_eq!(headers["taskhub"], "orders");
        assert_eq!(headers[header::AUTHORIZATION], "Bearer lh_secret");
        assert!(!format!("{headers:?}").contains("lh_secret"));
        add_headers(&mut headers, &of(&[(KEY, "lh_other")])).expect("valid");
        assert_eq!(headers[header::AUTHORIZATION], "Bearer lh_secret");
    }

    #[test]
    fn a_value_that_is_no_key_is_not_shown() {
        let rejected = add_headers(&mut HeaderMap::new(), &of(&[(KEY, "two\nlines")]));
        let rejected = rejected.expect_err("rejected");
        assert_eq!(rejected.code(), tonic::Code::Unauthenticated);
        assert!(!rejected.message().contains("lines"), "{rejected}");
    }

    #[test]
    fn calls_are_recognized_by_their_path() {
        for (path, is_served, streams) in [
            ("/externalscaler.ExternalScaler/IsActive", true, false),
            ("/externalscaler.ExternalScaler/StreamIsActive", true, true),
            ("/externalscaler.ExternalScaler", false, false),
            ("/externalscaler.Other/StreamIsActive", false, false),
            ("/TaskHubSidecarService/Hello", false, false),
        ] {
            assert_eq!(
                (serves(path), is_stream(path)),
                (is_served, streams),
                "{path}"
            );
        }
    }
}
