//! Reads the headers of calls.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderName;
use longhaul_types::HubName;
use tonic::Request;
use tonic::metadata::MetadataMap;

use crate::validation::RuleViolation;
use crate::validation::fields::HUB;
use crate::validation::rules::{HUB_SEVERAL, HUB_UNREADABLE};

/// The header that names the task hub of a call. Unlike a text, it is not parsed for each lookup.
pub static TASK_HUB_HEADER: HeaderName = HeaderName::from_static("taskhub");

/// Maximum length of a worker's name in a history, in bytes.
const WORKER_BYTES_MAX: usize = 128;

/// The connection on which a call arrived. It is an extension of the request, if the server that hosts the gRPC service
/// adds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientConnection {
    /// Its number, unique within the process.
    pub number: u64,
    /// Address of the client.
    pub client: SocketAddr,
}

/// Cancelled when the connection of a call has ended.
#[derive(Debug, Clone)]
pub struct ConnectionClosed(pub tokio_util::sync::CancellationToken);

/// Returns the task hub that the call names; `None` if it names none.
///
/// # Errors
/// [`RuleViolation`] if the name is invalid, or if the call has several different ones.
pub(crate) fn task_hub(metadata: &MetadataMap) -> Result<Option<HubName>, RuleViolation> {
    let mut named = metadata.as_ref().get_all(&TASK_HUB_HEADER).iter();
    let Some(first) = named.next() else {
        return Ok(None);
    };
    if named.any(|other| other != first) {
        return Err(HUB.reject(&HUB_SEVERAL, ""));
    }
    let name = first
        .to_str()
        .map_err(|_| HUB.reject(&HUB_UNREADABLE, ""))?;
    HUB.hub_name(name).map(Some)
}

/// Returns the name that the worker gives itself. It is ignored if it cannot be read.
pub(crate) fn worker_id(metadata: &MetadataMap) -> Option<String> {
    text(metadata, "workerid").map(str::to_owned)
}

/// Returns how histories name the worker that makes a call: by its own name, or else by its IP address.
pub(crate) fn worker<M>(request: &Request<M>) -> Option<Arc<str>> {
    // The text of a header is ASCII, so it can be cut anywhere.
    let name =
        text(request.metadata(), "workerid").map(|it| it[..it.len().min(WORKER_BYTES_MAX)].into());
    name.or_else(|| {
        let connection: &ClientConnection = request.extensions().get()?;
        Some(connection.client.ip().to_string().into())
    })
}

/// Returns whether a proxy that ends HTTP/2 has passed the call on, as far as its headers show.
pub(crate) fn is_proxied(metadata: &MetadataMap) -> bool {
    let mut names = metadata.as_ref().keys().map(HeaderName::as_str);
    names.any(|name| {
        matches!(name, "forwarded" | "via" | "x-real-ip")
            || ["x-forwarded-", "x-envoy-", "l5d-"]
                .iter()
                .any(|it| name.starts_with(it))
    })
}

/// Returns the address that the first proxy reports for the client. A client can send any, so it only tells workers apart.
pub(crate) fn forwarded_for(metadata: &MetadataMap) -> Option<IpAddr> {
    let first = text(metadata, "x-forwarded-for")?.split(',').next()?;
    first.trim().parse().ok()
}

/// Returns the name and version of the SDK. They are informational.
pub(crate) fn user_agent(metadata: &MetadataMap) -> Option<&str> {
    text(metadata, "x-user-agent").or_else(|| text(metadata, "user-agent"))
}

fn text<'a>(metadata: &'a MetadataMap, name: &'static str) -> Option<&'a str> {
    metadata
        .get(name)?
        .to_str()
        .ok()
        .filter(|text| !text.is_empty())
}

/// Returns how often the client's gRPC library has sent this call before. Source: gRFC A6.
pub(crate) fn previous_attempts(metadata: &MetadataMap) -> u32 {
    text(metadata, "grpc-previous-rpc-attempts")
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

/// Returns how long the caller waits for a response; `None` if the header is missing, or does not have the form that
/// the gRPC protocol requires.
pub(crate) fn timeout(metadata: &MetadataMap) -> Option<Duration> {
    parse_timeout(metadata.get("grpc-timeout")?.to_str().ok()?)
}

/// Returns the duration in a header `grpc-timeout`; `None` if it does not have the form that the protocol requires.
#[must_use]
pub fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(count * 3600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use tonic::metadata::MetadataValue;

    use super::*;
    use crate::validation::rules::{HUB_CHARACTER, HUB_EMPTY, HUB_LENGTH};

    fn with(entries: &[(&'static str, &str)]) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        for (name, value) in entries {
            metadata.append(*name, value.parse().expect("a header value"));
        }
        metadata
    }

    #[test]
    fn the_hub_is_absent_named_once_or_rejected() {
        let hub = |entries: &[_]| task_hub(&with(entries)).map(|hub| hub.map(|it| it.to_string()));
        assert_eq!(hub(&[]), Ok(None));
        assert_eq!(hub(&[("taskhub", "Orders")]), Ok(Some("Orders".to_owned())));
        assert_eq!(
            hub(&[("taskhub", "a"), ("taskhub", "a")]),
            Ok(Some("a".to_owned()))
        );
        assert_eq!(
            hub(&[("taskhub", "a"), ("taskhub", "b")]),
            Err(HUB.reject(&HUB_SEVERAL, ""))
        );
        let long = "x".repeat(2048);
        let cases = [
            ("", &HUB_EMPTY),
            ("a b", &HUB_CHARACTER),
            (&long, &HUB_LENGTH),
        ];
        for (bad, rule) in cases {
            let rejection = hub(&[("taskhub", bad)]).expect_err(bad);
            assert!(rejection.is(&HUB, rule), "{rejection}");
        }
        let mut foreign = MetadataMap::new();
        foreign.insert(
            "taskhub",
            MetadataValue::try_from(&b"h\xC3\xBCb"[..]).expect("opaque bytes"),
        );
        let unreadable = HUB.reject(&HUB_UNREADABLE, "");
        assert_eq!(task_hub(&foreign), Err(unreadable));
    }

    #[test]
    fn workers_and_sdks_may_be_silent_about_themselves() {
        assert_eq!(worker_id(&with(&[])), None);
        assert_eq!(
            worker_id(&with(&[("workerid", "host,1,ab")])),
            Some("host,1,ab".to_owned())
        );
        let both = with(&[("user-agent", "grpc/1"), ("x-user-agent", "sdk/2")]);
        assert_eq!(user_agent(&both), Some("sdk/2"));
        assert_eq!(
            user_agent(&with(&[("user-agent", "grpc/1")])),
            Some("grpc/1")
        );
    }

    #[test]
    fn proxies_are_recognized_by_their_headers() {
        assert!(!is_proxied(&with(&[
            ("workerid", "a"),
            ("x-user-agent", "b")
        ])));
        for name in ["via", "x-forwarded-proto", "x-envoy-internal"] {
            assert!(is_proxied(&with(&[(name, "1")])), "{name}");
        }
        let chain = with(&[("x-forwarded-for", "10.0.0.7, 10.0.0.1")]);
        assert_eq!(forwarded_for(&chain), Some([10, 0, 0, 7].into()));
        assert_eq!(
            forwarded_for(&with(&[("x-forwarded-for", "unknown")])),
            None
        );
    }

    #[test]
    fn a_call_without_an_attempt_count_is_the_first_attempt() {
        assert_eq!(previous_attempts(&with(&[])), 0);
        for (text, expected) in [("0", 0), ("3", 3), ("-1", 0), ("", 0), ("many", 0)] {
            let header = with(&[("grpc-previous-rpc-attempts", text)]);
            assert_eq!(previous_attempts(&header), expected, "{text:?}");
        }
    }

    #[test]
    fn timeouts_have_eight_digits_and_a_unit() {
        let cases = [
            ("1H", Some(Duration::from_secs(3600))),
            ("2M", Some(Duration::from_secs(120))),
            ("30S", Some(Duration::from_secs(30))),
            ("99999999m", Some(Duration::from_millis(99_999_999))),
            ("5u", Some(Duration::from_micros(5))),
            ("1n", Some(Duration::from_nanos(1))),
            ("123456789m", None),
            ("m", None),
            ("5", None),
            ("-5m", None),
            ("5x", None),
            ("", None),
        ];
        for (text, expected) in cases {
            assert_eq!(
                timeout(&with(&[("grpc-timeout", text)])),
                expected,
                "{text:?}"
            );
        }
    }
}
