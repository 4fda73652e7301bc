//! Handles the event `longhaul.heartbeat`, which goes to the leader's memory instead of the instance's inbox.
//!
//! The SDKs encode an event's data as JSON. C# and Go capitalize the names of fields, some serializers add a field for the type, and
//! programs may encode the data themselves before their SDK does.

use longhaul_dispatch::{Heartbeat, HeartbeatSender, Tokens};
use longhaul_engine::InstanceKey;
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_routing::Router;
use longhaul_types::excerpt;
use serde_json::{Map, Value};
use tonic::Status;

const FIELDS: [&str; 3] = ["task", "token", "progress"];

/// Sends a heartbeat with the data of an event. Fails if the result of its activity is no longer wanted.
pub(crate) async fn send(router: &Router, key: InstanceKey, data: &str) -> Result<(), Status> {
    let (sender, progress) = read(data).map_err(|mistake| {
        Status::invalid_argument(format!(
            r#"invalid heartbeat: {mistake}; send data such as {{"task": 3, "progress": "row 40 of 900"}}"#
        ))
    })?;
    let id = key.id.clone();
    let heartbeat = Heartbeat {
        key,
        sender,
        progress: progress
            .as_deref()
            .map(|it| it[..it.floor_char_boundary(Heartbeat::PROGRESS_BYTES_MAX)].into()),
    };
    if router.heartbeat(heartbeat).await {
        return Ok(());
    }
    let activity = match sender {
        HeartbeatSender::Any => "any running activity".to_owned(),
        HeartbeatSender::Task(task) => format!("task {task}"),
        HeartbeatSender::Lease(_) => "this activity".to_owned(),
    };
    Err(Status::failed_precondition(format!(
        "stop the activity: instance '{id}' does not wait for {activity}; the activity has timed out, was canceled or already has a \
         result, or the instance was terminated, purged or continued as new"
    )))
}

/// Returns the data of an event that is a heartbeat.
pub(crate) fn data_of(event: &HistoryEvent) -> Option<&str> {
    let (name, input) = match event.event_type.as_ref()? {
        EventType::EventRaised(raised) => (&raised.name, &raised.input),
        EventType::EventSent(sent) => (&sent.name, &sent.input),
        _ => return None,
    };
    Heartbeat::is_event(name).then(|| input.as_deref().unwrap_or_default())
}

/// Returns the sender and the progress. Data without any of the [`FIELDS`] is the progress itself.
fn read(data: &str) -> Result<(HeartbeatSender, Option<String>), String> {
    let mut value = serde_json::from_str(data).unwrap_or_else(|_| Value::from(data));
    if let Some(Ok(inner)) = value.as_str().map(serde_json::from_str::<Map<_, _>>) {
        value = Value::Object(inner);
    }
    let is_known = |name: &str| FIELDS.iter().any(|it| it.eq_ignore_ascii_case(name));
    let Some(fields) = value
        .as_object()
        .filter(|it| it.keys().any(|name| is_known(name)))
    else {
        return Ok((HeartbeatSender::Any, text(&value)));
    };
    let is_of_serializer = |name: &str| name.starts_with('$') || name.starts_with("__");
    if let Some(name) = fields
        .keys()
        .find(|it| !is_known(it) && !is_of_serializer(it))
    {
        return Err(format!(
            "unknown field {}, which belongs inside progress",
            excerpt::quoted(name)
        ));
    }
    let [task, token, progress] = FIELDS.map(|wanted| {
        let field = fields
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        field.map(|(_, value)| value).and_then(text)
    });
    let sender = match (token, task) {
        (Some(token), _) => Tokens::named_lease(&token)
            .map(HeartbeatSender::Lease)
            .ok_or("token is not the completion token of a work item")?,
        (None, Some(task)) => task
            .parse()
            .map(HeartbeatSender::Task)
            .map_err(|_| "task must be the activity's task ID, which is a whole number")?,
        (None, None) => HeartbeatSender::Any,
    };
    Ok((sender, progress))
}

/// Returns a string as it is, and other values as JSON; `None` for an empty value.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()).filter(|it| !it.is_empty()),
        other => Some(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use HeartbeatSender::{Any, Task};

    use super::*;

    #[test]
    fn the_data_of_every_sdk_is_understood() {
        for (data, sender, progress) in [
            ("", Any, None),
            ("null", Any, None),
            (r#"{"task": 0}"#, Task(0), None),
            (
                r#"{"task": 3, "progress": "row 4"}"#,
                Task(3),
                Some("row 4"),
            ),
            (r#"{"Task":null,"Progress":0.5}"#, Any, Some("0.5")),
            (
                r#"{"task":"3","progress":{"rows": 4}}"#,
                Task(3),
                Some(r#"{"rows":4}"#),
            ),
            (r#"{"$type":"Beat, App","Task":3}"#, Task(3), None),
            (
                r#"{"task":3,"__durabletask_autoobject__":true}"#,
                Task(3),
                None,
            ),
            (
                r#""{\"task\": 3, \"progress\": \"a\"}""#,
                Task(3),
                Some("a"),
            ),
            (r#""row 4""#, Any, Some("row 4")),
            ("row 4", Any, Some("row 4")),
            (r#"{"rows": 4}"#, Any, Some(r#"{"rows":4}"#)),
        ] {
            assert_eq!(
                read(data),
                Ok((sender, progress.map(str::to_owned))),
                "{data}"
            );
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (data, mistake) in [
            (r#"{"taskId": 3, "progress": 1}"#, "taskId"),
            (r#"{"task": "Import"}"#, "whole number"),
            (r#"{"task": 1.5}"#, "whole number"),
            (r#"{"task": 4294967296}"#, "whole number"),
            (r#"{"token": "abc", "task": 1}"#, "completion token"),
        ] {
            assert!(read(data).is_err_and(|it| it.contains(mistake)), "{data}");
        }
    }
}
