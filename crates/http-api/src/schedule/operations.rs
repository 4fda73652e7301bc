//! The entity operations that change a schedule. Their names and inputs depend on the SDK of the worker that runs them.

use longhaul_http_types::{Schedule, ScheduleRequest, Time};
use longhaul_types::InstanceId;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::refusal::Refusal;

/// Maximum length of an interval, in seconds: a hundred years. Much longer ones overflow the times of the SDKs.
const INTERVAL_SECONDS_MAX: f64 = 100.0 * 365.0 * 86_400.0;

/// An example of the longest text that the SDKs add to the id of a schedule for a run.
const RUN_SUFFIX: &str = "-2026-12-31T00:00:00.0000000+00:00";

/// An implementation of schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sdk {
    Python,
    /// .NET, and all that follow its names.
    Dotnet,
}

/// A change of a schedule.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Change<'a> {
    Create(&'a ScheduleRequest),
    Update(&'a ScheduleRequest),
    Pause,
    Resume,
    Delete,
}

impl Sdk {
    pub(crate) fn of(user_agent: &str) -> Self {
        if user_agent.to_ascii_lowercase().contains("python") {
            Self::Python
        } else {
            Self::Dotnet
        }
    }

    /// Returns the name and the input of the operation.
    pub(crate) fn operation(
        self,
        change: Change<'_>,
    ) -> Result<(&'static str, Option<String>), Refusal> {
        let ([python, dotnet], settings) = match change {
            Change::Create(settings) => (["create_schedule", "CreateSchedule"], Some(settings)),
            Change::Update(settings) => (["update_schedule", "UpdateSchedule"], Some(settings)),
            Change::Pause => (["pause_schedule", "PauseSchedule"], None),
            Change::Resume => (["resume_schedule", "ResumeSchedule"], None),
            Change::Delete => (["delete", "delete"], None),
        };
        let input = settings.map(|it| self.options(it)).transpose()?;
        Ok((if self == Self::Python { python } else { dotnet }, input))
    }

    /// Returns the input that a run gets for the input in a schedule.
    pub(crate) fn input_of_run(self, stored: String) -> String {
        match self {
            Self::Python => stored,
            Self::Dotnet => Value::String(stored).to_string(),
        }
    }

    fn options(self, it: &ScheduleRequest) -> Result<String, Refusal> {
        let mut options = match self {
            Self::Python => {
                json!({
                    "schedule_id": it.id,
                    "orchestration_name": it.orchestration,
                    "interval_seconds": it.interval_seconds,
                    "orchestration_instance_id": it.orchestration_instance_id,
                    "start_at": it.start_at,
                    "end_at": it.end_at,
                    "start_immediately_if_late": it.start_immediately_if_late,
                })
            }
            Self::Dotnet => json!({
                "ScheduleId": it.id,
                "OrchestrationName": it.orchestration,
                "Interval": it.interval_seconds.map(time_span),
                "OrchestrationInput": it.input_text,
                "OrchestrationInstanceId": it.orchestration_instance_id,
                "StartAt": it.start_at,
                "EndAt": it.end_at,
                "StartImmediatelyIfLate": it.start_immediately_if_late,
            }),
        };
        if let Value::Object(fields) = &mut options {
            fields.retain(|_, value| !value.is_null());
        }
        let mut text = options.to_string();
        if let (Self::Python, Some(input)) = (self, &it.input_text) {
            serde_json::from_str::<IgnoredAny>(input).map_err(|error| {
                Refusal::invalid(format!("the input is not JSON: {error}")).about("inputText")
            })?;
            // As text, because parsing would round large numbers and sort keys.
            let comma = if text == "{}" { "" } else { "," };
            text.insert_str(1, &format!("\"orchestration_input\":{input}{comma}"));
        }
        Ok(text)
    }
}

/// Checks what the worker would refuse after the response. `present` is the schedule that is changed; `None` for a new one.
pub(crate) fn validate(
    request: &ScheduleRequest,
    present: Option<&Schedule>,
    now: Time,
) -> Result<(), Refusal> {
    let refuse = |field, message: &str| Err(Refusal::invalid(message).about(field));
    let texts = [
        ("id", &request.id),
        ("orchestration", &request.orchestration),
        (
            "orchestrationInstanceId",
            &request.orchestration_instance_id,
        ),
    ];
    if let Some((field, _)) = texts.iter().find(|(_, text)| text.as_deref() == Some("")) {
        return refuse(field, &format!("{field} is empty"));
    }
    let required = [
        ("id", request.id.is_some()),
        ("orchestration", request.orchestration.is_some()),
        ("intervalSeconds", request.interval_seconds.is_some()),
    ];
    match present {
        None => {
            if let Some((field, _)) = required.iter().find(|(_, is_given)| !is_given) {
                return refuse(field, &format!("a new schedule needs {field}"));
            }
        }
        Some(_) if request.id.is_some() => {
            return refuse("id", "the ID of a schedule cannot be changed");
        }
        Some(_) if *request == ScheduleRequest::default() => {
            return Err(Refusal::invalid("the request changes nothing"));
        }
        Some(_) => {}
    }
    if request
        .interval_seconds
        .is_some_and(|it| !(1.0..=INTERVAL_SECONDS_MAX).contains(&it))
    {
        return refuse(
            "intervalSeconds",
            "the interval must be from 1 second to 100 years",
        );
    }
    let start = request.start_at.or(present.and_then(|it| it.start_at));
    let end = request.end_at.or(present.and_then(|it| it.end_at));
    if start.zip(end).is_some_and(|(start, end)| start > end) {
        return refuse("endAt", "the end is before the start");
    }
    if request.end_at.is_some_and(|end| end <= now) {
        return refuse(
            "endAt",
            "the end has passed, so the schedule would delete itself",
        );
    }
    validate_ids(request)
}

/// Checks that the runs of a schedule get valid instance ids.
fn validate_ids(request: &ScheduleRequest) -> Result<(), Refusal> {
    let refuse = |field, message| Err(Refusal::invalid(message).about(field));
    if let Some(Err(error)) = request
        .orchestration_instance_id
        .as_deref()
        .map(InstanceId::parse)
    {
        return refuse(
            "orchestrationInstanceId",
            format!("the instance ID is invalid: {error}"),
        );
    }
    let Some(id) = &request.id else {
        return Ok(());
    };
    match InstanceId::parse(&format!("{id}{RUN_SUFFIX}")) {
        _ if id.contains('@') => refuse("id", "a schedule ID cannot contain @".to_owned()),
        Err(error) => refuse(
            "id",
            format!(
                "the IDs of its runs, which add {} characters, would be invalid: {error}",
                RUN_SUFFIX.len()
            ),
        ),
        Ok(_) => Ok(()),
    }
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

    fn nightly() -> ScheduleRequest {
        ScheduleRequest {
            id: Some("nightly".to_owned()),
            orchestration: Some("Report".to_owned()),
            interval_seconds: Some(90_061.5),
            input_text: Some("[1]".to_owned()),
            ..ScheduleRequest::default()
        }
    }

    #[test]
    fn each_sdk_gets_its_own_names_and_forms() {
        let operation = |sdk: Sdk, change| {
            let (name, input) = sdk.operation(change).expect("valid");
            (
                name,
                input.map(|it| serde_json::from_str::<Value>(&it).expect("JSON")),
            )
        };
        let (python, dotnet, request) = (
            Sdk::of("durabletask-python/1.13"),
            Sdk::of("durabletask-dotnet/1.28"),
            nightly(),
        );
        let options = json!({ "schedule_id": "nightly", "orchestration_name": "Report", "interval_seconds": 90_061.5, "orchestration_input": [1] });
        assert_eq!(
            operation(python, Change::Create(&request)),
            ("create_schedule", Some(options))
        );
        let options = json!({ "ScheduleId": "nightly", "OrchestrationName": "Report", "Interval": "1.01:01:01.5000000", "OrchestrationInput": "[1]" });
        assert_eq!(
            operation(dotnet, Change::Create(&request)),
            ("CreateSchedule", Some(options))
        );
        assert_eq!(operation(python, Change::Pause), ("pause_schedule", None));
        assert_eq!(operation(dotnet, Change::Resume), ("ResumeSchedule", None));
        assert_eq!(operation(Sdk::of(""), Change::Delete), ("delete", None));
        assert_eq!(
            [python, dotnet].map(|it| it.input_of_run("[1]".to_owned())),
            ["[1]", "\"[1]\""]
        );
    }

    #[test]
    fn the_input_for_python_keeps_its_text() {
        let input = r#"{"b": 123456789012345678901234567890, "a": 1}"#;
        let request = ScheduleRequest {
            input_text: Some(input.to_owned()),
            ..ScheduleRequest::default()
        };
        let (_, options) = Sdk::Python
            .operation(Change::Update(&request))
            .expect("valid");
        assert_eq!(
            options,
            Some(format!(r#"{{"orchestration_input":{input}}}"#))
        );
    }

    #[test]
    fn settings_that_a_worker_would_refuse_are_refused() {
        validate(&nightly(), None, Time::new(1, 0)).expect("valid");
        let time = |seconds| Some(Time::new(seconds, 0));
        let with_id = |id: &str| ScheduleRequest {
            id: Some(id.to_owned()),
            ..nightly()
        };
        for (request, message) in [
            (with_id(&"x".repeat(67)), "IDs of its runs"),
            (with_id("a@b"), "cannot contain @"),
            (
                ScheduleRequest {
                    orchestration_instance_id: Some("@a@b".to_owned()),
                    ..nightly()
                },
                "instance ID is invalid",
            ),
            (
                ScheduleRequest {
                    end_at: time(0),
                    ..nightly()
                },
                "has passed",
            ),
            (
                ScheduleRequest {
                    id: None,
                    ..nightly()
                },
                "needs id",
            ),
            (
                ScheduleRequest {
                    orchestration: Some(String::new()),
                    ..nightly()
                },
                "orchestration is empty",
            ),
            (
                ScheduleRequest {
                    interval_seconds: Some(0.5),
                    ..nightly()
                },
                "from 1 second",
            ),
            (
                ScheduleRequest {
                    interval_seconds: Some(1e300),
                    ..nightly()
                },
                "from 1 second",
            ),
            (
                ScheduleRequest {
                    start_at: time(2),
                    end_at: time(1),
                    ..nightly()
                },
                "before the start",
            ),
        ] {
            let refusal = validate(&request, None, Time::new(1, 0)).expect_err("refused");
            assert!(refusal.message().contains(message), "{}", refusal.message());
        }
    }
}
