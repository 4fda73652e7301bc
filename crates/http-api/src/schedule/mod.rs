//! Reads schedules, which SDKs store as the state of entities named `schedule`.
//!
//! Source: `ScheduledTasks` of the .NET SDK and `durabletask.scheduled` of the Python SDK. Both use the property names
//! of .NET; older releases of the Python SDK used lower case with underscores. The status is a number or a name, and
//! the interval is a `TimeSpan` or a number of seconds.

pub(crate) mod operations;
pub(crate) mod runs;

use longhaul_dispatch::SCHEDULE_ENTITY;
use longhaul_engine::query::EntityView;
use longhaul_http_types::{ActionPermit, Schedule, ScheduleActions, ScheduleStatus, Time};
use longhaul_types::InstanceId;
use serde_json::{Map, Value};

use crate::render::{self, Cut};

/// Returns the id of the entity that stores a schedule.
pub(crate) fn entity_id(schedule: &str) -> InstanceId {
    InstanceId::trusted(format!("@{SCHEDULE_ENTITY}@{schedule}"))
}

/// Reads a schedule from the state of an entity. Returns `None` if the state is not a schedule.
pub(crate) fn of_entity(view: &EntityView) -> Option<Schedule> {
    let stored = view.state.as_ref()?;
    let is_external = render::is_external(stored);
    let (state, configuration) = match is_external {
        true => (Fields::default(), Fields::default()),
        false => {
            let state = Fields::parse(stored)?;
            let configuration = state.object("scheduleconfiguration")?;
            (state, configuration)
        }
    };
    let key = view.id.as_str().splitn(3, '@').nth(2).unwrap_or_default();
    let status = status(state.get("status"));
    Some(Schedule {
        id: configuration
            .text("scheduleid")
            .unwrap_or_else(|| key.to_owned()),
        entity_id: view.id.as_str().to_owned(),
        status,
        orchestration: configuration.text("orchestrationname").unwrap_or_default(),
        orchestration_input: whole_input(view)
            .map(|it| render::payload(it.as_bytes(), Cut::SHORT, || None)),
        orchestration_instance_id: configuration.text("orchestrationinstanceid"),
        interval_seconds: configuration.interval().unwrap_or_default(),
        start_at: configuration.time("startat"),
        end_at: configuration.time("endat"),
        start_immediately_if_late: configuration
            .get("startimmediatelyiflate")
            .and_then(Value::as_bool),
        created_at: state.time("schedulecreatedat"),
        modified_at: state
            .time("schedulelastmodifiedat")
            .or(is_external.then(|| render::time(view.modified_at))),
        last_run_at: state.time("lastrunat"),
        next_run_at: state.time("nextrunat"),
        actions: actions(Some(status).filter(|_| !is_external)),
        runs: None,
        version: None,
        tags: Default::default(),
        cron: None,
        problems: Vec::new(),
        queued_changes: Vec::new(),
        external: is_external.then_some(true),
    })
}

/// Reads the input for orchestrations, which is stored as JSON or as a string that contains JSON.
pub(crate) fn whole_input(view: &EntityView) -> Option<String> {
    let configuration = Fields::parse(view.state.as_ref()?)?.object("scheduleconfiguration")?;
    Some(match configuration.get("orchestrationinput")? {
        Value::String(text) => text.clone(),
        value => value.to_string(),
    })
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

/// Returns the allowed actions. If the status is unknown, the worker decides.
fn actions(status: Option<ScheduleStatus>) -> ScheduleActions {
    let only_if = |wanted, reason: &str| match status.is_none_or(|it| it == wanted) {
        true => ActionPermit::yes(),
        false => ActionPermit::no(reason),
    };
    ScheduleActions {
        pause: only_if(ScheduleStatus::Active, "it is not active"),
        resume: only_if(ScheduleStatus::Paused, "it is not paused"),
        delete: ActionPermit::yes(),
    }
}

/// A JSON object whose field names are compared without case and underscores.
#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn parse(json: &[u8]) -> Option<Self> {
        Self::of(&serde_json::from_slice(json).ok()?)
    }

    fn of(value: &Value) -> Option<Self> {
        let fields = value.as_object()?.iter();
        let fields = fields.filter(|(_, value)| !value.is_null());
        Some(Self(
            fields
                .map(|(name, value)| (name.replace('_', "").to_ascii_lowercase(), value.clone()))
                .collect(),
        ))
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    fn object(&self, name: &str) -> Option<Self> {
        self.get(name).and_then(Self::of)
    }

    fn text(&self, name: &str) -> Option<String> {
        let text = self.get(name)?.as_str()?;
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn time(&self, name: &str) -> Option<Time> {
        self.get(name)?.as_str()?.parse().ok()
    }

    fn interval(&self) -> Option<f64> {
        match self.get("interval") {
            Some(Value::String(span)) => time_span(span),
            _ => self.get("intervalseconds")?.as_f64(),
        }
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
    use longhaul_types::Timestamp;

    use super::*;

    fn schedule(state: &str) -> Option<Schedule> {
        of_entity(&EntityView {
            id: entity_id("nightly"),
            state: Some(state.as_bytes().to_vec().into()),
            modified_at: Timestamp::EPOCH,
            backlog: 0,
            locked_by: None,
        })
    }

    #[test]
    fn states_of_both_sdks_are_read() {
        let dotnet = r#"{"Status":1,"ExecutionToken":"x","LastRunAt":null,"NextRunAt":"2026-12-18T02:00:00+00:00",
            "ScheduleCreatedAt":"2026-12-17T02:00:00.1234567+00:00","ScheduleLastModifiedAt":null,
            "ScheduleConfiguration":{"ScheduleId":"nightly","OrchestrationName":"Report","OrchestrationInput":"{\"a\":1}",
            "OrchestrationInstanceId":"","StartAt":null,"EndAt":null,"Interval":"1.02:00:00.5","StartImmediatelyIfLate":true}}"#;
        let read = schedule(dotnet).expect("a schedule");
        assert_eq!(
            (read.id.as_str(), read.status),
            ("nightly", ScheduleStatus::Active)
        );
        assert_eq!(read.orchestration, "Report");
        assert_eq!(read.orchestration_input.expect("given").text, r#"{"a":1}"#);
        assert_eq!(read.orchestration_instance_id, None);
        assert!((read.interval_seconds - 93_600.5).abs() < 1e-6);
        assert_eq!(read.next_run_at, "2026-12-18T02:00:00Z".parse().ok());
        assert!(read.created_at.is_some() && read.last_run_at.is_none());
        assert!(read.actions.pause.allowed && !read.actions.resume.allowed);

        let python = r#"{"status":"Paused","schedule_configuration":{"schedule_id":"nightly",
            "orchestration_name":"report","interval_seconds":60,"orchestration_input":{"a":1}}}"#;
        let read = schedule(python).expect("a schedule");
        assert_eq!(
            (read.status, read.interval_seconds as u64),
            (ScheduleStatus::Paused, 60)
        );
        assert_eq!(read.orchestration_input.expect("given").text, r#"{"a":1}"#);
        assert!(read.actions.resume.allowed);
    }

    #[test]
    fn a_schedule_in_a_blob_is_still_a_schedule() {
        let read = schedule("blob:v1:payloads:7").expect("a schedule");
        assert_eq!((read.id.as_str(), read.external), ("nightly", Some(true)));
        assert!(read.actions.pause.allowed && read.actions.resume.allowed);
    }

    #[test]
    fn other_entities_are_ignored() {
        for state in ["1", "{}", "not json", r#"{"ScheduleConfiguration":null}"#] {
            assert_eq!(schedule(state), None, "{state}");
        }
    }
}
