//! CompleteActivityTask: the result of an activity.

use longhaul_engine::history::event;
use longhaul_partition::ActivityResult;
use longhaul_proto::sidecar::ActivityResponse;

use super::failure::encoded_failure;
use crate::limits::Limits;
use crate::validation::fields::ACTIVITY_RESULT;

/// Converts the result of an activity. A result over the limit fails the activity, and not the call: after an error,
/// the worker would drop the item, and the orchestration would wait forever.
pub(crate) fn activity_result(response: ActivityResponse, limits: &Limits) -> ActivityResult {
    if let Some(failure) = response.failure_details {
        return ActivityResult::Failed(encoded_failure(failure));
    }
    match ACTIVITY_RESULT.payload(response.result, limits) {
        Ok(result) => ActivityResult::Completed(result),
        Err(rejection) => {
            let failure = event::failure_details("PayloadTooLarge", &rejection.to_string());
            ActivityResult::Failed(failure)
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::TaskFailureDetails;
    use prost::Message;

    use super::*;

    fn result(result: Option<&str>, failure_details: Option<TaskFailureDetails>) -> ActivityResult {
        let result = result.map(str::to_owned);
        activity_result(
            ActivityResponse {
                result,
                failure_details,
                ..Default::default()
            },
            &Limits::of_payload(4),
        )
    }

    fn failure(result: ActivityResult) -> TaskFailureDetails {
        match result {
            ActivityResult::Failed(bytes) => TaskFailureDetails::decode(bytes).expect("decodes"),
            ActivityResult::Completed(result) => panic!("completed: {result:?}"),
        }
    }

    #[test]
    fn results_keep_absent_and_empty_apart() {
        for text in [None, Some(""), Some("null")] {
            match result(text, None) {
                ActivityResult::Completed(got) => {
                    assert_eq!(got.as_deref(), text.map(str::as_bytes));
                }
                ActivityResult::Failed(_) => panic!("failed: {text:?}"),
            }
        }
    }

    #[test]
    fn failure_details_win_and_keep_every_part() {
        let inner = TaskFailureDetails {
            error_type: "Inner".into(),
            ..Default::default()
        };
        let details = TaskFailureDetails {
            error_type: "Outer".into(),
            stack_trace: Some("at x".into()),
            inner_failure: Some(Box::new(inner)),
            properties: [("p".to_owned(), prost_types::Value::default())].into(),
            ..Default::default()
        };
        assert_eq!(failure(result(Some("r"), Some(details.clone()))), details);
    }

    #[test]
    fn too_large_a_result_fails_the_activity_for_good() {
        let failure = failure(result(Some("12345"), None));
        assert_eq!(failure.error_type, "PayloadTooLarge");
        assert!(
            failure.error_message.contains("result has 5 bytes"),
            "{failure:?}"
        );
        assert!(failure.is_non_retriable);
    }
}
