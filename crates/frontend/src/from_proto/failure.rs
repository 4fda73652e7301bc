//! Encodes failure details for storage. Long ones are shortened, so that an instance with all its other parts does not
//! become too large for clients to receive.

use bytes::Bytes;
use longhaul_proto::sidecar::TaskFailureDetails;
use longhaul_types::limits::FAILURE_BYTES_MAX;
use prost::Message;

/// Minimum room for a cause, in bytes. A cause for which there is less is left out.
const CAUSE_BYTES_MIN: usize = 1 << 10;

/// Room for the note that a text was cut, in bytes.
const NOTE_BYTES: usize = 40;

/// Encodes a failure with its causes. If it is too long, the outermost failure keeps most.
pub(super) fn encoded_failure(failure: TaskFailureDetails) -> Bytes {
    let failure = match failure.encoded_len() {
        0..=FAILURE_BYTES_MAX => failure,
        _ => cut(failure, FAILURE_BYTES_MAX),
    };
    failure.encode_to_vec().into()
}

/// Shortens a failure to `room` bytes. Half of them are for the failure itself, and half for its causes.
fn cut(mut failure: TaskFailureDetails, room: usize) -> TaskFailureDetails {
    let own = room / 2;
    shorten(&mut failure.error_type, own / 8);
    shorten(&mut failure.error_message, own / 4);
    if let Some(stack) = &mut failure.stack_trace {
        shorten(stack, own / 4);
    }
    let properties = TaskFailureDetails {
        properties: std::mem::take(&mut failure.properties),
        ..Default::default()
    };
    if properties.encoded_len() <= own / 4 {
        failure.properties = properties.properties;
    }
    let cause = failure.inner_failure.take();
    failure.inner_failure = cause
        .filter(|_| room - own >= CAUSE_BYTES_MIN)
        .map(|cause| Box::new(cut(*cause, room - own)));
    failure
}

fn shorten(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        let all = text.len();
        let mut ends = (0..=bytes_max.saturating_sub(NOTE_BYTES)).rev();
        let end = ends.find(|at| text.is_char_boundary(*at));
        text.truncate(end.unwrap_or(0));
        text.push_str(&format!("… (cut, it had {all} bytes)"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(text: &str, cause: Option<TaskFailureDetails>) -> TaskFailureDetails {
        TaskFailureDetails {
            error_type: "E".into(),
            error_message: text.into(),
            stack_trace: Some(text.into()),
            inner_failure: cause.map(Box::new),
            is_non_retriable: true,
            properties: [("p".to_owned(), prost_types::Value::default())].into(),
        }
    }

    fn stored(failure: TaskFailureDetails) -> TaskFailureDetails {
        let bytes = encoded_failure(failure);
        assert!(bytes.len() <= FAILURE_BYTES_MAX, "{}", bytes.len());
        TaskFailureDetails::decode(bytes).expect("decodes")
    }

    #[test]
    fn usual_failures_stay_as_they_are() {
        let usual = failure(&"x".repeat(50_000), Some(failure("cause", None)));
        assert_eq!(stored(usual.clone()), usual);
    }

    #[test]
    fn long_texts_are_cut_and_causes_keep_their_position() {
        let long = "ä".repeat(2_000_000);
        let got = stored(failure(
            &long,
            Some(failure(&long, Some(failure("root", None)))),
        ));
        assert!(got.error_message.starts_with("ää"));
        assert!(got.error_message.ends_with("… (cut, it had 4000000 bytes)"));
        assert!(got.is_non_retriable && got.properties.len() == 1);
        let cause = got.inner_failure.expect("kept");
        assert!(cause.error_message.starts_with("ää"));
        assert_eq!(cause.inner_failure.expect("kept").error_message, "root");
    }

    #[test]
    fn long_chains_end_where_there_is_no_room() {
        let text = "x".repeat(10_000);
        let chain = (0..80).fold(None, |cause, _| Some(failure(&text, cause)));
        let got = stored(chain.expect("80 of them"));
        let mut depth = 0;
        let mut cause = got.inner_failure;
        while let Some(inner) = cause {
            depth += 1;
            cause = inner.inner_failure;
        }
        assert!((5..80).contains(&depth), "{depth}");
    }
}
