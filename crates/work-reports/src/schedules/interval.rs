//! Reads interval schedules, which SDKs store as the state of entities named `schedule`.
//!
//! Source: `ScheduledTasks` of the .NET SDK, `durabletask.scheduled` of the Python SDK, and `durabletaskscheduler` of the
//! Go SDK. All use the property names of .NET; older releases of the Python SDK used lower case with underscores. The
//! status is a number or a name, and the interval is a `TimeSpan` or a number of seconds.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_http_types::{JsonPart, ScheduleStatus, Time};
use serde_json::{Map, Value};

/// Maximum length of a schedule ID. The IDs of its runs add up to 34 characters.
pub const SCHEDULE_ID_CHARS_MAX: usize = 66;

/// An SDK that implements interval schedules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sdk {
    /// Python.
    Python,
    /// .NET, and applications that use its operation names.
    Dotnet,
    /// Go 1.0.
    Go,
}

/// The settings and state of an interval schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Interval {
    /// The SDK that wrote the state, if it can be recognized.
    pub sdk: Option<Sdk>,
    /// Status.
    pub status: ScheduleStatus,
    /// Name of the orchestration.
    pub orchestration: String,
    /// The stored input: JSON in Python and Go, and the value of a string in .NET.
    pub input: Option<String>,
    /// The fixed instance ID of all runs.
    pub instance_id: Option<String>,
    /// Version of the runs. Only Go has this setting.
    pub version: Option<String>,
    /// Tags of the runs. Only Go has this setting.
    pub tags: BTreeMap<String, String>,
    /// Seconds between two runs.
    pub seconds: f64,
    /// Time of the first run.
    pub start_at: Option<LocalTime>,
    /// No runs start after this time.
    pub end_at: Option<LocalTime>,
    /// Whether the first run starts immediately if its time has passed.
    pub start_immediately_if_late: Option<bool>,
    /// Creation time.
    pub created_at: Option<Time>,
    /// Time of the last update.
    pub modified_at: Option<Time>,
    /// Due time of the last run.
    pub last_run_at: Option<LocalTime>,
    /// Due time of the next run.
    pub next_run_at: Option<LocalTime>,
}

/// A time with the UTC offset that the application gave it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalTime {
    /// The point in time.
    pub time: Time,
    /// The offset in minutes; `None` for a naive Python `datetime`, which the SDK treats as UTC.
    pub offset: Option<i32>,
}

impl Interval {
    pub(super) fn parse(json: &[u8]) -> Option<Self> {
        let mut state = Fields::of(serde_json::from_slice(json).ok()?)?;
        let settings = Fields::of(state.0.remove("scheduleconfiguration")?)?;
        let legacy_seconds = settings.get("intervalseconds").and_then(Value::as_f64);
        let tags = settings.get("tags").and_then(Value::as_object);
        let tags = tags.into_iter().flatten();
        let tags = tags.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
        Some(Self {
            sdk: sdk(json, &state, &settings),
            status: status(state.get("status")),
            orchestration: settings.owned("orchestrationname").unwrap_or_default(),
            // Older releases of the Python SDK stored the value itself instead of its text.
            input: settings.get("orchestrationinput").map(|input| match input {
                Value::String(text) if legacy_seconds.is_none() => text.clone(),
                _ => JsonPart::of(json)
                    .find(|name| normalized(name) == "scheduleconfiguration")
                    .find(|name| normalized(name) == "orchestrationinput")
                    .text(),
            }),
            instance_id: settings.owned("orchestrationinstanceid"),
            version: settings.owned("orchestrationversion"),
            tags: tags.collect(),
            seconds: (settings.text("interval").and_then(time_span))
                .or(legacy_seconds)
                .unwrap_or_default(),
            start_at: settings.time("startat"),
            end_at: settings.time("endat"),
            start_immediately_if_late: settings
                .get("startimmediatelyiflate")
                .and_then(Value::as_bool),
            created_at: state.time("schedulecreatedat").map(|it| it.time),
            modified_at: state.time("schedulelastmodifiedat").map(|it| it.time),
            last_run_at: state.time("lastrunat"),
            next_run_at: state.time("nextrunat"),
        })
    }

    pub(super) fn period(&self) -> Option<Duration> {
        let period = Duration::try_from_secs_f64(self.seconds).ok();
        period.filter(|it| !it.is_zero())
    }

    /// Returns the instance ID of the run that is due at this time.
    pub(super) fn run_id(&self, schedule: &str, due: LocalTime) -> String {
        if let Some(fixed) = &self.instance_id {
            return fixed.clone();
        }
        let nanos = due.time.parts().1;
        match (self.sdk, nanos / 1_000) {
            (Some(Sdk::Dotnet | Sdk::Go), _) => due.in_id(schedule, &ticks(nanos)),
            (Some(Sdk::Python) | None, 0) => due.in_id(schedule, ""),
            (Some(Sdk::Python) | None, micros) => due.in_id(schedule, &format!(".{micros:06}")),
        }
    }

    /// Returns the instance ID of the most recent run that was due at `time` or before, if there was no pause or change since.
    pub(super) fn run_before(&self, schedule: &str, time: Time) -> Option<String> {
        let (last, period) = (self.last_run_at?, self.period()?);
        let since = super::timestamp(last.time).since(super::timestamp(time));
        let steps = u32::try_from(since.as_nanos().div_ceil(period.as_nanos())).ok()?;
        let time = last.time.minus(period.checked_mul(steps)?);
        Some(self.run_id(schedule, LocalTime { time, ..last }))
    }

    pub(super) fn recent_runs(&self, schedule: &str, count: usize) -> Vec<String> {
        if let Some(fixed) = &self.instance_id {
            return vec![fixed.clone()];
        }
        let earlier = |due: &LocalTime| {
            let time = due.time.minus(self.period()?);
            let is_possible = self.created_at.is_none_or(|created| created <= time);
            is_possible.then_some(LocalTime { time, ..*due })
        };
        let times = std::iter::successors(self.last_run_at, earlier).take(count);
        times.map(|due| self.run_id(schedule, due)).collect()
    }
}

/// Returns the instance ID of a run that a user starts at this time. It has the format of the .NET SDK.
#[must_use]
pub fn manual_run_id(schedule: &str, time: Time) -> String {
    let offset = Some(0);
    LocalTime { time, offset }.in_id(schedule, &ticks(time.parts().1))
}

fn ticks(nanos: u32) -> String {
    format!(".{:07}", nanos / 100)
}

impl LocalTime {
    fn parse(text: &str) -> Option<Self> {
        let offset = match text.ends_with('Z') {
            true => Some(0),
            false => offset(text),
        };
        let time = match offset {
            Some(_) => text.parse(),
            None => format!("{text}Z").parse(),
        };
        Some(Self {
            time: time.ok()?,
            offset,
        })
    }

    fn in_id(self, schedule: &str, fraction: &str) -> String {
        let offset = self.offset.unwrap_or(0);
        let local = Time::new(self.time.parts().0 + i64::from(offset) * 60, 0).to_string();
        let local = local.split('.').next().unwrap_or_default();
        let sign = if offset < 0 { '-' } else { '+' };
        let (hours, minutes) = (offset.abs() / 60, offset.abs() % 60);
        format!("{schedule}-{local}{fraction}{sign}{hours:02}:{minutes:02}")
    }
}

/// Reads an offset such as `+05:30` at the end of a time, in minutes.
fn offset(text: &str) -> Option<i32> {
    let (_, clock) = text.split_once('T')?;
    let (_, offset) = clock.split_once(['+', '-'])?;
    let (hours, minutes) = offset.split_once(':')?;
    let size = i32::from(hours.parse::<u8>().ok()?) * 60 + i32::from(minutes.parse::<u8>().ok()?);
    Some(if clock.contains('-') { -size } else { size })
}

/// Recognizes the SDK by how it writes the state. Only Go writes UTC as `Z`, and only Python writes the ID first.
fn sdk(json: &[u8], state: &Fields, settings: &Fields) -> Option<Sdk> {
    state.get("executiontoken")?;
    let has = |name: &str| settings.get(name).is_some();
    let is_in_go_format = (state.text("schedulecreatedat")).is_some_and(|it| it.ends_with('Z'));
    let text = String::from_utf8_lossy(json);
    let after_name = text.split_once(r#""ScheduleConfiguration":"#);
    let has_id_first =
        after_name.is_some_and(|(_, rest)| rest.trim_start().starts_with(r#"{"ScheduleId""#));
    Some(
        if is_in_go_format || has("orchestrationversion") || has("tags") {
            Sdk::Go
        } else if has_id_first || has("intervalseconds") {
            Sdk::Python
        } else {
            Sdk::Dotnet
        },
    )
}

fn status(value: Option<&Value>) -> ScheduleStatus {
    let is = |number: u64, name: &str| match value {
        Some(Value::Number(it)) => it.as_u64() == Some(number),
        Some(Value::String(it)) => it.eq_ignore_ascii_case(name),
        _ => false,
    };
    if is(1, "Active") {
        ScheduleStatus::Active
    } else if is(2, "Paused") {
        ScheduleStatus::Paused
    } else {
        ScheduleStatus::Uninitialized
    }
}

/// A JSON object whose field names are compared without case and underscores.
struct Fields(Map<String, Value>);

fn normalized(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

impl Fields {
    fn of(value: Value) -> Option<Self> {
        let Value::Object(fields) = value else {
            return None;
        };
        let fields = fields.into_iter().filter(|(_, value)| !value.is_null());
        let fields = fields.map(|(name, value)| (normalized(&name), value));
        Some(Self(fields.collect()))
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str().filter(|it| !it.is_empty())
    }

    fn owned(&self, name: &str) -> Option<String> {
        self.text(name).map(str::to_owned)
    }

    fn time(&self, name: &str) -> Option<LocalTime> {
        LocalTime::parse(self.text(name)?)
    }
}

/// Converts a .NET `TimeSpan`, `[d.]hh:mm:ss[.fffffff]`, to seconds.
fn time_span(text: &str) -> Option<f64> {
    let mut parts = text.splitn(3, ':');
    let (first, minutes, seconds) = (parts.next()?, parts.next()?, parts.next()?);
    let (days, hours) = first.split_once('.').unwrap_or(("0", first));
    let number = |text: &str| text.parse::<f64>().ok();
    Some(
        number(days)? * 86_400.0
            + number(hours)? * 3_600.0
            + number(minutes)? * 60.0
            + number(seconds)?,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOTNET: &str = r#"{"Status":1,"ExecutionToken":"x","LastRunAt":"2026-12-19T02:00:00-05:00",
        "NextRunAt":"2026-12-20T04:00:00.5-05:00","ScheduleCreatedAt":"2026-12-17T02:00:00.1234567+00:00",
        "ScheduleConfiguration":{"OrchestrationName":"Report","ScheduleId":"a","OrchestrationInput":"{\"a\":1}",
        "OrchestrationInstanceId":"","StartAt":null,"EndAt":null,"Interval":"1.02:00:00.5","StartImmediatelyIfLate":true}}"#;
    const PYTHON: &str = r#"{"Status": 2, "ExecutionToken": "x", "LastRunAt": "2026-12-18T06:00:00+05:30",
        "ScheduleCreatedAt": "2026-12-17T02:00:00.123456+00:00", "ScheduleConfiguration": {"ScheduleId": "a",
        "OrchestrationName": "report", "Interval": "00:00:01.5000000", "EndAt": "2026-12-31T12:00:00"}}"#;
    const OLDER_PYTHON: &str = r#"{"status":"Paused","execution_token":"x","schedule_configuration":{"schedule_id":"a",
        "orchestration_name":"report","interval_seconds":60,"orchestration_input":"sales"}}"#;
    const GO: &str = r#"{"Status":1,"ExecutionToken":"x","LastRunAt":"2026-12-18T02:00:00Z",
        "ScheduleCreatedAt":"2026-12-17T02:00:00.5Z","ScheduleConfiguration":{"OrchestrationName":"report","ScheduleId":"a",
        "Interval":"1.00:00:00"}}"#;

    fn read(json: &str) -> Interval {
        Interval::parse(json.as_bytes()).expect("a schedule")
    }

    #[test]
    fn the_state_reveals_the_sdk() {
        let sdks = [DOTNET, PYTHON, OLDER_PYTHON, GO].map(|it| read(it).sdk);
        assert_eq!(
            sdks,
            [Sdk::Dotnet, Sdk::Python, Sdk::Python, Sdk::Go].map(Some)
        );
        assert_eq!(
            read(&OLDER_PYTHON.replace("execution_token", "x")).sdk,
            None
        );
    }

    #[test]
    fn settings_are_read_in_every_format() {
        let dotnet = read(DOTNET);
        assert_eq!(
            (dotnet.status, &*dotnet.orchestration),
            (ScheduleStatus::Active, "Report")
        );
        assert_eq!(
            (dotnet.input.as_deref(), dotnet.instance_id),
            (Some(r#"{"a":1}"#), None)
        );
        assert!((dotnet.seconds - 93_600.5).abs() < 1e-6);
        assert_eq!(
            dotnet.next_run_at.map(|it| it.time),
            "2026-12-20T09:00:00.5Z".parse().ok()
        );

        let older = read(OLDER_PYTHON);
        assert_eq!(
            (older.status, older.period()),
            (ScheduleStatus::Paused, Some(Duration::from_secs(60)))
        );
        assert_eq!(older.input.as_deref(), Some("\"sales\""));

        let naive = read(PYTHON).end_at.expect("read as UTC");
        assert_eq!(
            (Some(naive.time), naive.offset),
            ("2026-12-31T12:00:00Z".parse().ok(), None)
        );

        let go = read(&GO.replace(
            r#""Interval""#,
            r#""OrchestrationVersion":"2.0","Tags":{"My_Key":"v"},"Interval""#,
        ));
        assert_eq!(
            (go.version.as_deref(), &*go.tags["My_Key"]),
            (Some("2.0"), "v")
        );
    }

    #[test]
    fn run_ids_have_the_format_of_the_sdk_and_the_offset_of_the_application() {
        let runs = |json| read(json).recent_runs("a", 2);
        assert_eq!(
            runs(DOTNET),
            [
                "a-2026-12-19T02:00:00.0000000-05:00",
                "a-2026-12-17T23:59:59.5000000-05:00"
            ]
        );
        assert_eq!(
            runs(PYTHON),
            [
                "a-2026-12-18T06:00:00+05:30",
                "a-2026-12-18T05:59:58.500000+05:30"
            ]
        );
        assert_eq!(runs(GO), ["a-2026-12-18T02:00:00.0000000+00:00"]);
        let longest = manual_run_id(
            &"x".repeat(SCHEDULE_ID_CHARS_MAX),
            Time::new(1_800_000_000, 0),
        );
        assert!(longhaul_types::InstanceId::parse(&longest).is_ok());
        assert!(longhaul_types::InstanceId::parse(&format!("x{longest}")).is_err());
    }

    #[test]
    fn other_entities_are_ignored() {
        for state in ["1", "{}", "not json", r#"{"ScheduleConfiguration":null}"#] {
            assert_eq!(Interval::parse(state.as_bytes()), None, "{state}");
        }
    }

    #[test]
    fn an_input_that_is_stored_as_a_value_keeps_its_numbers() {
        let state = br#"{"schedule_configuration":{"interval_seconds":60,"orchestration_input":[25000000000000000001]}}"#;
        let input = Interval::parse(state).and_then(|it| it.input);
        assert_eq!(input.as_deref(), Some("[25000000000000000001]"));
    }
}
