//! Parses a request to change the settings of a task hub. Values are written as in the configuration.

use longhaul_cluster::catalog::{HubSetting, Keep};
use longhaul_config::{AGE_MAX, Age, ByteCount, Value};
use longhaul_http_api::HubChangeError;
use longhaul_http_types::HubChange;
use longhaul_types::{OnCodeMismatch, duration, excerpt};

/// The value by which a setting follows the configuration of the nodes again.
const DEFAULT: &str = "default";

/// Returns the settings in a request. `message_max` is the value of `limits.message`.
///
/// # Errors
/// A value is invalid, or there is none.
pub(crate) fn parse(
    change: &HubChange,
    message_max: ByteCount,
) -> Result<Vec<HubSetting>, HubChangeError> {
    let mut settings = Vec::new();
    // This comes first, because it needs the latest release. A cluster that rejects it has then changed nothing.
    if let Some(text) = &change.on_code_mismatch {
        let choice = unless_default(text, on_code_mismatch);
        let choice = choice.map_err(|reason| HubChangeError::Invalid {
            field: "onCodeMismatch",
            reason,
        })?;
        settings.push(HubSetting::OnCodeMismatch(choice));
    }
    if let Some(text) = &change.payload_limit {
        let bytes = unless_default(text, |text| payload_bytes(text, message_max));
        let bytes = bytes.map_err(|reason| HubChangeError::Invalid {
            field: "payloadLimit",
            reason,
        })?;
        settings.push(HubSetting::PayloadBytes(bytes));
    }
    if let Some(text) = &change.retention {
        let keep = unless_default(text, retention);
        let keep = keep.map_err(|reason| HubChangeError::Invalid {
            field: "retention",
            reason,
        })?;
        settings.push(HubSetting::Retention(keep));
    }
    if settings.is_empty() {
        return Err(HubChangeError::Invalid {
            field: "payloadLimit",
            reason: "the request changes nothing; send payloadLimit, retention or onCodeMismatch"
                .to_owned(),
        });
    }
    Ok(settings)
}

fn unless_default<T>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, String> {
    (!text.eq_ignore_ascii_case(DEFAULT))
        .then(|| parse(text))
        .transpose()
}

fn payload_bytes(text: &str, message_max: ByteCount) -> Result<u64, String> {
    match ByteCount::from_text(text) {
        None | Some(ByteCount(0)) => Err(format!(
            "`{}` is not a limit for payloads; write it as 16MiB, 512KiB or {DEFAULT}",
            excerpt::of(text)
        )),
        Some(size) if size >= message_max => Err(format!(
            "the limit for payloads must be below limits.message, which is {message_max}; raise that on all nodes first"
        )),
        Some(size) => Ok(size.0),
    }
}

fn on_code_mismatch(text: &str) -> Result<OnCodeMismatch, String> {
    OnCodeMismatch::parse(text).ok_or_else(|| {
        format!(
            "invalid setting `{}` for code mismatches; use hold, fail or {DEFAULT}",
            excerpt::of(text)
        )
    })
}

fn retention(text: &str) -> Result<Keep, String> {
    duration::check_unambiguous(text).map_err(|ambiguous| ambiguous.to_string())?;
    match Age::from_text(text) {
        Some(Age::Never) => Ok(Keep::Forever),
        Some(Age::After(age)) if age <= AGE_MAX && age.subsec_nanos() == 0 => {
            Ok(Keep::Seconds(age.as_secs()))
        }
        _ => Err(format!(
            "`{}` is not a retention time; write whole seconds up to 100 years, as 30days or 12h, or never or {DEFAULT}",
            excerpt::of(text)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(
        payload_limit: Option<&str>,
        retention: Option<&str>,
    ) -> Result<Vec<HubSetting>, HubChangeError> {
        let change = HubChange {
            payload_limit: payload_limit.map(str::to_owned),
            retention: retention.map(str::to_owned),
            on_code_mismatch: None,
            confirm: None,
        };
        parse(&change, ByteCount::mib(64))
    }

    #[test]
    fn values_are_written_as_in_the_configuration() {
        use HubSetting::{PayloadBytes, Retention};
        assert_eq!(
            parsed(Some("16MiB"), Some("2h")),
            Ok(vec![
                PayloadBytes(Some(16 << 20)),
                Retention(Some(Keep::Seconds(7_200)))
            ])
        );
        assert_eq!(
            parsed(None, Some("never")),
            Ok(vec![Retention(Some(Keep::Forever))])
        );
        assert_eq!(
            parsed(Some("default"), Some("Default")),
            Ok(vec![PayloadBytes(None), Retention(None)])
        );
    }

    #[test]
    fn the_setting_for_code_mismatches_is_applied_first() {
        let first = |text: &str| {
            let change = HubChange {
                payload_limit: Some("1MiB".to_owned()),
                retention: Some("0s".to_owned()),
                on_code_mismatch: Some(text.to_owned()),
                confirm: None,
            };
            parse(&change, ByteCount::mib(64)).map(|settings| settings[0])
        };
        for (text, choice) in [
            ("hold", Some(OnCodeMismatch::Hold)),
            ("Fail", Some(OnCodeMismatch::Fail)),
            ("default", None),
        ] {
            assert_eq!(first(text), Ok(HubSetting::OnCodeMismatch(choice)));
        }
        let rejected = first("park").expect_err("unknown").to_string();
        assert!(rejected.contains("use hold, fail or default"), "{rejected}");
    }

    #[test]
    fn one_wrong_value_rejects_the_whole_change() {
        for (payload_limit, retention, advice) in [
            (Some("16 apples"), Some("2h"), "write it as 16MiB"),
            (Some("0B"), None, "write it as 16MiB"),
            (Some("64MiB"), None, "below limits.message, which is 64MiB"),
            (Some("1MiB"), Some("7"), "as 30days"),
            (None, Some("500ms"), "whole seconds"),
            (None, Some("6M"), "or 6months"),
            (None, Some("200years"), "up to 100 years"),
            (None, None, "changes nothing"),
        ] {
            let rejected = parsed(payload_limit, retention).expect_err("wrong");
            assert!(rejected.to_string().contains(advice), "{rejected}");
        }
    }
}
