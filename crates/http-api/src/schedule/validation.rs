//! Checks the settings of a schedule before they are queued, so that the caller learns of a mistake immediately.

use longhaul_cron::{Invalid, Settings, check_unambiguous};
use longhaul_http_types::{ScheduleRequest, ScheduleSetting, Time};
use longhaul_types::InstanceId;
use longhaul_work_reports::schedules::{Interval, Kind, SCHEDULE_ID_CHARS_MAX, manual_run_id};

use super::operations::cron_changes;
use crate::api_error::ApiError;
use crate::render;

/// Maximum length of an interval, in seconds: a hundred years. Much longer ones overflow the times of the SDKs.
const INTERVAL_SECONDS_MAX: f64 = 100.0 * 365.0 * 86_400.0;

impl From<Invalid> for ApiError {
    fn from(invalid: Invalid) -> Self {
        Self::invalid(invalid.message)
            .about(invalid.field)
            .hint(invalid.hint)
    }
}

fn reject<T>(field: &str, message: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::invalid(message).about(field))
}

/// Checks the request for a new schedule. Returns its kind and its ID.
pub(crate) fn creation(request: &ScheduleRequest, now: Time) -> Result<(Kind, &str), ApiError> {
    let Some(id) = &request.id else {
        return reject("id", "a new schedule needs id");
    };
    if request.orchestration.is_none() {
        return reject("orchestration", "a new schedule needs orchestration");
    }
    let kind = match (&request.cron, request.interval_seconds) {
        (Some(_), None) => Kind::Cron,
        (None, Some(_)) => Kind::Interval,
        (None, None) => {
            return reject(
                "intervalSeconds",
                "a new schedule needs intervalSeconds or cron",
            );
        }
        (Some(_), Some(_)) => {
            return reject(
                "cron",
                "a schedule has either an interval or a cron expression",
            );
        }
    };
    common(request, kind)?;
    if id.contains('@') {
        return reject("id", "a schedule ID cannot contain @");
    }
    // HTTP clients would take these for parts of a path.
    if kind == Kind::Cron && matches!(id.as_str(), "." | "..") {
        return reject("id", "a schedule ID cannot be . or ..");
    }
    if let Err(error) = InstanceId::parse(&manual_run_id(id, now)) {
        let message = format!(
            "the IDs of its runs would be invalid: {error}; a schedule ID can have up to {SCHEDULE_ID_CHARS_MAX} characters"
        );
        return reject("id", message);
    }
    match kind {
        Kind::Cron => cron(request, &Settings::default(), now)?,
        Kind::Interval => interval(request, None, now)?,
    }
    Ok((kind, id))
}

/// Checks the rules for an update that don't depend on the current settings.
pub(crate) fn update(request: &ScheduleRequest, kind: Kind) -> Result<(), ApiError> {
    if request.id.is_some() {
        return reject("id", "the ID of a schedule cannot be changed");
    }
    if *request == ScheduleRequest::default() {
        return Err(ApiError::invalid("the request changes nothing"));
    }
    common(request, kind)
}

fn common(request: &ScheduleRequest, kind: Kind) -> Result<(), ApiError> {
    let texts = [
        ("id", &request.id),
        ("orchestration", &request.orchestration),
        (
            "orchestrationInstanceId",
            &request.orchestration_instance_id,
        ),
    ];
    if let Some((field, _)) = texts.iter().find(|(_, text)| text.as_deref() == Some("")) {
        return reject(field, format!("{field} is empty"));
    }
    let recreate = "to switch between an interval and a cron expression, delete the schedule and create it again";
    let use_cron = "create a cron schedule instead";
    let (name, foreign) = match kind {
        Kind::Cron => (
            "a cron",
            vec![
                (
                    "intervalSeconds",
                    request.interval_seconds.is_some(),
                    "an interval",
                    recreate,
                ),
                (
                    "orchestrationInstanceId",
                    request.orchestration_instance_id.is_some(),
                    "a fixed instance ID",
                    "leave it out; the runs of a cron schedule do not overlap by default",
                ),
                (
                    "startImmediatelyIfLate",
                    request.start_immediately_if_late.is_some(),
                    "an immediate first run",
                    "leave it out, and trigger the schedule once after you create it",
                ),
            ],
        ),
        Kind::Interval => (
            "an interval",
            vec![
                (
                    "cron",
                    request.cron.is_some(),
                    "a cron expression",
                    recreate,
                ),
                (
                    "timeZone",
                    request.time_zone.is_some(),
                    "a time zone",
                    use_cron,
                ),
                (
                    "version",
                    request.version.is_some(),
                    "setting a version",
                    use_cron,
                ),
                ("tags", request.tags.is_some(), "setting tags", use_cron),
                (
                    "catchUpSeconds",
                    request.catch_up_seconds.is_some(),
                    "a catch-up window",
                    use_cron,
                ),
                (
                    "overlap",
                    request.overlap.is_some(),
                    "an overlap policy",
                    "to skip overlapping runs, set a fixed instance ID or create a cron schedule",
                ),
                (
                    "clear",
                    request.clear.is_some(),
                    "removing a setting",
                    "delete the schedule and create it again",
                ),
            ],
        ),
    };
    match foreign.into_iter().find(|(_, is_given, ..)| *is_given) {
        Some((field, _, what, hint)) => {
            let message = format!("{name} schedule does not support {what}");
            Err(ApiError::invalid(message).about(field).hint(hint))
        }
        None => Ok(()),
    }
}

/// Checks the settings that a cron schedule has after a request.
pub(crate) fn cron(
    request: &ScheduleRequest,
    present: &Settings,
    now: Time,
) -> Result<(), ApiError> {
    let is_set = |setting: &ScheduleSetting| match setting {
        ScheduleSetting::Input => request.input_text.is_some(),
        ScheduleSetting::Version => request.version.is_some(),
        ScheduleSetting::StartAt => request.start_at.is_some(),
        ScheduleSetting::EndAt => request.end_at.is_some(),
    };
    if request.clear.iter().flatten().any(is_set) {
        return reject("clear", "a setting cannot be both set and removed");
    }
    let settings = present.clone().with(cron_changes(request));
    // A stored expression keeps its meaning.
    if request.cron.is_some() {
        settings.expression()?;
        check_unambiguous(&settings.cron)?;
    }
    settings.validate(render::timestamp(now).into())?;
    Ok(())
}

/// Checks the settings that an interval schedule has after a request.
pub(crate) fn interval(
    request: &ScheduleRequest,
    present: Option<&Interval>,
    now: Time,
) -> Result<(), ApiError> {
    let range = 1.0..=INTERVAL_SECONDS_MAX;
    if request
        .interval_seconds
        .is_some_and(|it| !range.contains(&it))
    {
        return reject(
            "intervalSeconds",
            "the interval must be from 1 second to 100 years",
        );
    }
    let start = request.start_at.or_else(|| Some(present?.start_at?.time));
    let end = request.end_at.or_else(|| Some(present?.end_at?.time));
    if start.zip(end).is_some_and(|(start, end)| start > end) {
        return reject("endAt", "the end is before the start");
    }
    if request.end_at.is_some_and(|end| end <= now) {
        return reject(
            "endAt",
            "the end has passed, so the schedule would delete itself",
        );
    }
    match request
        .orchestration_instance_id
        .as_deref()
        .map(InstanceId::parse)
    {
        Some(Err(error)) => reject(
            "orchestrationInstanceId",
            format!("the instance ID is invalid: {error}"),
        ),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn create(base: &Value, changes: &Value) -> Result<Kind, ApiError> {
        let mut request = json!({ "id": "nightly", "orchestration": "Report" });
        for (name, value) in [base, changes]
            .iter()
            .flat_map(|it| it.as_object().expect("an object"))
        {
            request[name] = value.clone();
        }
        let request = serde_json::from_value(request).expect("a request");
        creation(&request, Time::new(1_800_000_000, 0)).map(|(kind, _)| kind)
    }

    #[test]
    fn invalid_settings_are_rejected_with_the_reason() {
        let (interval, cron) = (
            json!({ "intervalSeconds": 60 }),
            json!({ "cron": "0 6 * * *" }),
        );
        assert_eq!(create(&interval, &json!({})), Ok(Kind::Interval));
        assert_eq!(
            create(&cron, &json!({ "id": "x".repeat(66) })),
            Ok(Kind::Cron)
        );
        let (past, soon, later) = (
            "2020-01-01T00:00:00Z",
            "2030-01-01T00:00:00Z",
            "2031-01-01T00:00:00Z",
        );
        for (base, changes, message) in [
            (
                &interval,
                json!({ "id": "x".repeat(67) }),
                "IDs of its runs",
            ),
            (&cron, json!({ "id": "x".repeat(67) }), "IDs of its runs"),
            (&interval, json!({ "id": "a@b" }), "cannot contain @"),
            (&cron, json!({ "id": ".." }), "cannot be . or .."),
            (&interval, json!({ "id": null }), "needs id"),
            (
                &interval,
                json!({ "orchestration": "" }),
                "orchestration is empty",
            ),
            (
                &interval,
                json!({ "orchestrationInstanceId": "@a@b" }),
                "instance ID is invalid",
            ),
            (&interval, json!({ "endAt": past }), "has passed"),
            (
                &interval,
                json!({ "startAt": later, "endAt": soon }),
                "before the start",
            ),
            (
                &interval,
                json!({ "intervalSeconds": 0.5 }),
                "from 1 second",
            ),
            (
                &interval,
                json!({ "intervalSeconds": 1e300 }),
                "from 1 second",
            ),
            (
                &interval,
                json!({ "intervalSeconds": null }),
                "needs intervalSeconds or cron",
            ),
            (
                &interval,
                json!({ "timeZone": "UTC" }),
                "does not support a time zone",
            ),
            (&interval, cron.clone(), "either an interval or"),
            (
                &cron,
                json!({ "orchestrationInstanceId": "a" }),
                "does not support a fixed",
            ),
            (&cron, json!({ "cron": "0 0 30 2 *" }), "no future date"),
            (
                &cron,
                json!({ "cron": "0 0 9 1-7 * Monday" }),
                "0 0 9 1-7 * +Mon",
            ),
            (
                &cron,
                json!({ "timeZone": "Berlin" }),
                "not a known time zone",
            ),
            (
                &cron,
                json!({ "catchUpSeconds": -1 }),
                "catch-up window is shorter",
            ),
            (
                &cron,
                json!({ "version": "1", "clear": ["version"] }),
                "both set and removed",
            ),
        ] {
            let rejection = create(base, &changes).expect_err("rejected");
            assert!(
                rejection.message().contains(message),
                "{changes}: {}",
                rejection.message()
            );
        }
    }
}
