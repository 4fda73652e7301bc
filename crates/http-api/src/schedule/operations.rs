//! The entity operations that change a schedule. For an interval schedule, their names and inputs depend on the SDK.

use longhaul_cron::{Backfill, Changes, Overlap, Request, Second, abbreviate_names};
use longhaul_http_types::{ScheduleOverlap, ScheduleRequest, ScheduleSetting, Time};
use longhaul_work_reports::schedules::{Interval, LocalTime, Sdk};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::api_error::ApiError;
use crate::render;

/// A change of a schedule.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Change<'a> {
    Create(&'a ScheduleRequest),
    Update(&'a ScheduleRequest),
    Pause,
    Resume,
    Delete,
    /// Only for cron schedules.
    Backfill(&'a Backfill),
    /// Only for cron schedules.
    CancelBackfills,
}

/// The entity operation for a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) input: Option<String>,
    /// Describes an effect that the user may not expect.
    pub(crate) warning: Option<&'static str>,
}

const STRING_INPUT: &str = "interval schedules in .NET can only pass a string, so the orchestration receives this JSON as text; \
                            to pass it as a value, use a cron schedule";

impl<'a> Change<'a> {
    pub(crate) fn settings(self) -> Option<&'a ScheduleRequest> {
        match self {
            Self::Create(settings) | Self::Update(settings) => Some(settings),
            Self::Pause
            | Self::Resume
            | Self::Delete
            | Self::Backfill(_)
            | Self::CancelBackfills => None,
        }
    }

    pub(crate) fn for_cron(self) -> Operation {
        let request = match self {
            Self::Create(settings) => Request::Create(cron_changes(settings)),
            Self::Update(settings) => Request::Update(cron_changes(settings)),
            Self::Pause => Request::Pause,
            Self::Resume => Request::Resume,
            Self::Delete => Request::Delete,
            Self::Backfill(backfill) => Request::Backfill(backfill.clone()),
            Self::CancelBackfills => Request::CancelBackfills,
        };
        request.into()
    }

    /// `present` is the schedule that is changed, if it exists.
    pub(crate) fn for_sdk(
        self,
        sdk: Sdk,
        present: Option<&Interval>,
    ) -> Result<Operation, ApiError> {
        let [python, others] = match self {
            Self::Create(_) => ["create_schedule", "CreateSchedule"],
            Self::Update(_) => ["update_schedule", "UpdateSchedule"],
            Self::Pause => ["pause_schedule", "PauseSchedule"],
            Self::Resume => ["resume_schedule", "ResumeSchedule"],
            Self::Delete => ["delete", "delete"],
            Self::Backfill(_) | Self::CancelBackfills => return Err(super::backfill::needs_cron()),
        };
        let options = self.settings().map(|it| match sdk {
            Sdk::Python => python_options(it, present),
            Sdk::Dotnet => Ok(dotnet_options(
                it,
                it.input_text.as_deref().map(render::unquoted),
            )),
            Sdk::Go => Ok(dotnet_options(it, it.input_text.clone())),
        });
        let input = self.settings().and_then(|it| it.input_text.as_deref());
        let value = input.and_then(|it| serde_json::from_str::<Value>(it).ok());
        let becomes_text = sdk == Sdk::Dotnet && value.is_some_and(|it| !it.is_string());
        Ok(Operation {
            name: if sdk == Sdk::Python { python } else { others },
            input: options.transpose()?,
            warning: becomes_text.then_some(STRING_INPUT),
        })
    }
}

impl From<Request> for Operation {
    fn from(request: Request) -> Self {
        let (name, input) = request.signal();
        Self {
            name,
            input,
            warning: None,
        }
    }
}

/// Converts the settings of a cron schedule.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
pub(crate) fn cron_changes(request: &ScheduleRequest) -> Changes {
    let clears = |setting| {
        request
            .clear
            .as_ref()
            .is_some_and(|it| it.contains(&setting))
    };
    let text =
        |given: &Option<String>, setting| given.clone().or(clears(setting).then(String::new));
    Changes {
        cron: request.cron.as_deref().map(abbreviate_names),
        time_zone: request.time_zone.clone(),
        orchestration: request.orchestration.clone(),
        input: text(&request.input_text, ScheduleSetting::Input),
        version: text(&request.version, ScheduleSetting::Version),
        tags: request.tags.clone(),
        start_at: request.start_at.map(rounded_up),
        end_at: request.end_at.map(|it| Second(it.parts().0)),
        clear_start: clears(ScheduleSetting::StartAt),
        clear_end: clears(ScheduleSetting::EndAt),
        overlap: request.overlap.map(|it| match it {
            ScheduleOverlap::Skip => Overlap::Skip,
            ScheduleOverlap::Allow => Overlap::Allow,
            ScheduleOverlap::Queue => Overlap::Queue,
        }),
        // The conversion saturates.
        catch_up_seconds: request.catch_up_seconds.map(|it| it as u32),
    }
}

pub(super) fn rounded_up(time: Time) -> Second {
    let (seconds, nanos) = time.parts();
    Second(seconds + i64::from(nanos > 0))
}

/// Returns the input that a run gets for the input that an interval schedule stores.
pub(crate) fn input_of_run(sdk: Sdk, stored: String) -> String {
    match sdk {
        Sdk::Python | Sdk::Go => stored,
        Sdk::Dotnet => Value::String(stored).to_string(),
    }
}

fn python_options(it: &ScheduleRequest, present: Option<&Interval>) -> Result<String, ApiError> {
    // Python compares the start with the end, and fails unless both or neither have an offset.
    let kept = match (it.start_at, it.end_at) {
        (Some(_), Some(_)) => None,
        (Some(_), None) => present.and_then(|it| it.end_at),
        (None, _) => present.and_then(|it| it.start_at),
    };
    let time = |time: Time| match kept {
        Some(LocalTime { offset: None, .. }) => time.to_string().replace('Z', ""),
        _ => time.to_string(),
    };
    let mut text = without_nulls(json!({
        "schedule_id": it.id,
        "orchestration_name": it.orchestration,
        "interval_seconds": it.interval_seconds,
        "orchestration_instance_id": it.orchestration_instance_id,
        "start_at": it.start_at.map(time),
        "end_at": it.end_at.map(time),
        "start_immediately_if_late": it.start_immediately_if_late,
    }));
    if let Some(input) = &it.input_text {
        serde_json::from_str::<IgnoredAny>(input).map_err(|error| {
            ApiError::invalid(format!("the input is not JSON: {error}")).about("inputText")
        })?;
        // As text, because parsing would round large numbers and sort keys.
        let comma = if text == "{}" { "" } else { "," };
        text.insert_str(1, &format!("\"orchestration_input\":{input}{comma}"));
    }
    Ok(text)
}

/// Returns the options in the format of .NET, which Go also uses.
fn dotnet_options(it: &ScheduleRequest, input: Option<String>) -> String {
    without_nulls(json!({
        "ScheduleId": it.id,
        "OrchestrationName": it.orchestration,
        "Interval": it.interval_seconds.map(time_span),
        "OrchestrationInput": input,
        "OrchestrationInstanceId": it.orchestration_instance_id,
        "StartAt": it.start_at,
        "EndAt": it.end_at,
        "StartImmediatelyIfLate": it.start_immediately_if_late,
    }))
}

fn without_nulls(mut options: Value) -> String {
    if let Value::Object(fields) = &mut options {
        fields.retain(|_, value| !value.is_null());
    }
    options.to_string()
}

/// Converts seconds to a .NET `TimeSpan`.
fn time_span(seconds: f64) -> String {
    let duration = std::time::Duration::from_secs_f64(seconds);
    let (whole, ticks) = (duration.as_secs(), duration.subsec_nanos() / 100);
    format!(
        "{}.{:02}:{:02}:{:02}.{ticks:07}",
        whole / 86_400,
        whole / 3_600 % 24,
        whole / 60 % 60,
        whole % 60
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nightly(input: &str) -> ScheduleRequest {
        ScheduleRequest {
            id: Some("nightly".to_owned()),
            orchestration: Some("Report".to_owned()),
            interval_seconds: Some(90_061.5),
            input_text: Some(input.to_owned()),
            ..ScheduleRequest::default()
        }
    }

    fn operation(sdk: Sdk, change: Change<'_>) -> (&'static str, Value) {
        let Operation { name, input, .. } = change.for_sdk(sdk, None).expect("valid");
        (
            name,
            input.map_or(Value::Null, |it| serde_json::from_str(&it).expect("JSON")),
        )
    }

    #[test]
    fn each_sdk_gets_its_own_names_and_forms() {
        let request = nightly("[1]");
        let options = json!({ "schedule_id": "nightly", "orchestration_name": "Report", "interval_seconds": 90_061.5, "orchestration_input": [1] });
        assert_eq!(
            operation(Sdk::Python, Change::Create(&request)),
            ("create_schedule", options)
        );
        let options = json!({ "ScheduleId": "nightly", "OrchestrationName": "Report", "Interval": "1.01:01:01.5000000", "OrchestrationInput": "[1]" });
        assert_eq!(
            operation(Sdk::Dotnet, Change::Create(&request)),
            ("CreateSchedule", options)
        );
        assert_eq!(
            operation(Sdk::Python, Change::Pause),
            ("pause_schedule", Value::Null)
        );
        assert_eq!(
            operation(Sdk::Dotnet, Change::Resume),
            ("ResumeSchedule", Value::Null)
        );
        assert_eq!(operation(Sdk::Go, Change::Delete), ("delete", Value::Null));
    }

    #[test]
    fn runs_get_the_given_input_or_the_user_gets_a_warning() {
        for (sdk, given, received, warns) in [
            (Sdk::Dotnet, r#""sales""#, r#""sales""#, false),
            (Sdk::Dotnet, "sales", r#""sales""#, false),
            (Sdk::Dotnet, "[1]", r#""[1]""#, true),
            (Sdk::Go, r#""sales""#, r#""sales""#, false),
            (Sdk::Go, "[1]", "[1]", false),
        ] {
            let request = nightly(given);
            let change = Change::Create(&request);
            let options = operation(sdk, change).1;
            let stored = options["OrchestrationInput"].as_str().expect("a string");
            assert_eq!(input_of_run(sdk, stored.to_owned()), received);
            assert_eq!(
                change.for_sdk(sdk, None).expect("valid").warning.is_some(),
                warns
            );
        }
    }

    #[test]
    fn the_input_for_python_keeps_its_text() {
        let input = r#"{"b": 123456789012345678901234567890, "a": 1}"#;
        let request = ScheduleRequest {
            input_text: Some(input.to_owned()),
            ..ScheduleRequest::default()
        };
        let operation = Change::Update(&request).for_sdk(Sdk::Python, None);
        let expected = format!(r#"{{"orchestration_input":{input}}}"#);
        assert_eq!(operation.expect("valid").input, Some(expected));
    }
}
