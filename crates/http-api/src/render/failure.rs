//! Converts failures of user programs, including their causes.

use longhaul_engine::cause::Cause;
use longhaul_http_types::Failure;
use longhaul_proto::sidecar::TaskFailureDetails;
use longhaul_types::excerpt;
use prost::Message;
use prost_types::value::Kind;
use serde_json::{Map, Number, Value};

/// Maximum length of a chain of causes. Further causes are dropped.
const CAUSES_MAX: usize = 50;

/// Converts a failure and its causes.
pub(crate) fn failure(details: TaskFailureDetails) -> Failure {
    let mut chain = Vec::new();
    let mut next = Some(details);
    while let Some(mut details) = next.take().filter(|_| chain.len() < CAUSES_MAX) {
        next = details.inner_failure.take().map(|inner| *inner);
        chain.push(details);
    }
    let causes = chain.into_iter().rev();
    let whole = causes.fold(None, |inner: Option<Failure>, details| {
        let properties: Map<String, Value> = details
            .properties
            .into_iter()
            .map(|(key, value)| (key, json(value)))
            .collect();
        Some(Failure {
            kind: details.error_type,
            message: details.error_message,
            stack_trace: details.stack_trace.filter(|trace| !trace.is_empty()),
            non_retriable: details.is_non_retriable.then_some(true),
            properties: (!properties.is_empty()).then_some(properties),
            inner: inner.map(Box::new),
        })
    });
    whole.unwrap_or_default()
}

/// Decodes and converts a stored failure. Returns `None` if it is damaged.
pub(crate) fn decoded(encoded: &[u8]) -> Option<Failure> {
    TaskFailureDetails::decode(encoded).ok().map(failure)
}

/// Returns a stored failure as `Type: message`, shortened to 200 characters.
pub(crate) fn in_short(encoded: &[u8]) -> Option<String> {
    let details = TaskFailureDetails::decode(encoded).ok()?;
    let text = match details.error_type.as_str() {
        "" => details.error_message,
        kind => format!("{kind}: {}", details.error_message),
    };
    Some(excerpt::beginning(&text, 200).into_owned())
}

/// Returns the innermost error of a failure.
pub(crate) fn cause(mut details: &TaskFailureDetails) -> Cause {
    while let Some(inner) = &details.inner_failure {
        details = inner;
    }
    Cause::new(&details.error_type, &details.error_message)
}

fn json(value: prost_types::Value) -> Value {
    match value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::BoolValue(value)) => Value::Bool(value),
        Some(Kind::NumberValue(value)) => {
            Number::from_f64(value).map_or(Value::Null, Value::Number)
        }
        Some(Kind::StringValue(value)) => Value::String(value),
        Some(Kind::ListValue(list)) => list.values.into_iter().map(json).collect(),
        Some(Kind::StructValue(object)) => {
            let fields = object.fields.into_iter();
            Value::Object(fields.map(|(key, value)| (key, json(value))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn details(kind: &str, inner: Option<TaskFailureDetails>) -> TaskFailureDetails {
        TaskFailureDetails {
            error_type: kind.to_owned(),
            error_message: "why".to_owned(),
            inner_failure: inner.map(Box::new),
            ..TaskFailureDetails::default()
        }
    }

    #[test]
    fn causes_stay_in_order() {
        let failure = failure(details("Outer", Some(details("Inner", None))));
        assert_eq!(failure.kind, "Outer");
        assert_eq!(failure.inner.expect("a cause").kind, "Inner");
    }

    #[test]
    fn long_chains_are_cut() {
        let mut chain = None;
        for _ in 0..2 * CAUSES_MAX {
            chain = Some(details("E", chain));
        }
        let mut depth = 0;
        let mut next = Some(Box::new(failure(chain.expect("long"))));
        while let Some(failure) = next {
            depth += 1;
            next = failure.inner;
        }
        assert_eq!(depth, CAUSES_MAX);
    }

    #[test]
    fn short_forms_have_type_and_message() {
        let encoded = details("E", None).encode_to_vec();
        assert_eq!(in_short(&encoded).as_deref(), Some("E: why"));
        assert_eq!(in_short(b"\xff"), None);
    }
}
