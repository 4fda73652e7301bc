//! Converts instances and events to and from the JSON format of Azure's tools.

use std::sync::LazyLock;

use bytes::Bytes;
use longhaul_engine::{InstanceView, Status};
use longhaul_proto::FILE_DESCRIPTOR_SET;
use longhaul_proto::sidecar::{HistoryEvent, TaskFailureDetails};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use serde_json::{Value, json};

use crate::render::time;

/// Descriptors of the SDK protocol, for conversion between protobuf and JSON.
static CONTRACT: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(FILE_DESCRIPTOR_SET)
        .expect("the descriptors are generated with the code")
});

fn descriptor(name: &str) -> MessageDescriptor {
    let found = CONTRACT.get_message_by_name(name);
    found.expect("the message is part of the SDK protocol")
}

/// Converts an encoded message to protobuf's JSON format. Returns null if it is damaged.
pub(super) fn message(name: &str, encoded: Bytes) -> Value {
    let message = DynamicMessage::decode(descriptor(name), encoded).ok();
    let json = message.and_then(|message| serde_json::to_value(&message).ok());
    json.unwrap_or(Value::Null)
}

/// Parses a history event in protobuf's JSON format.
///
/// Fields may be omitted. `reason` is accepted in place of `input`, because Azure's tools send it.
pub(super) fn event(mut json: Value) -> Result<HistoryEvent, String> {
    if let Some(kinds) = json.as_object_mut() {
        for kind in [
            "executionSuspended",
            "executionResumed",
            "executionTerminated",
        ] {
            let event = kinds.get_mut(kind).and_then(Value::as_object_mut);
            if let Some(event) = event
                && let Some(reason) = event.remove("reason")
            {
                event.entry("input").or_insert(reason);
            }
        }
    }
    let message = DynamicMessage::deserialize(descriptor("HistoryEvent"), json);
    let message = message.map_err(|error| error.to_string())?;
    message.transcode_to().map_err(|error| error.to_string())
}

pub(super) fn status(status: Status) -> &'static str {
    match status {
        Status::Pending => "ORCHESTRATION_STATUS_PENDING",
        Status::Running => "ORCHESTRATION_STATUS_RUNNING",
        Status::Suspended => "ORCHESTRATION_STATUS_SUSPENDED",
        Status::Completed => "ORCHESTRATION_STATUS_COMPLETED",
        Status::Failed => "ORCHESTRATION_STATUS_FAILED",
        Status::Terminated => "ORCHESTRATION_STATUS_TERMINATED",
        Status::Canceled => "ORCHESTRATION_STATUS_CANCELED",
    }
}

/// Parses a status by its protobuf name or its short name.
pub(super) fn status_named(name: &str) -> Option<Status> {
    let name = name.strip_prefix("ORCHESTRATION_STATUS_").unwrap_or(name);
    longhaul_http_types::Status::parse(name).map(crate::render::status_to_engine)
}

/// Converts an instance without its payloads. Azure's API names some fields differently in lists and in single
/// instances, so the result has both names.
pub(super) fn instance(view: &InstanceView) -> Value {
    let status = status(view.status);
    let (created, updated) = (time(view.created_at), time(view.updated_at));
    without_nulls(json!({
        "instanceId": view.key.id.as_str(),
        "executionId": view.execution.as_str(),
        "name": &*view.name,
        "version": view.version.as_deref(),
        "orchestrationStatus": status,
        "runtimeStatus": status,
        "createdTimestamp": created,
        "createdTime": created,
        "lastUpdatedTimestamp": updated,
        "lastUpdatedTime": updated,
        "completedTimestamp": view.completed_at.map(time),
        "scheduledStartTimestamp": view.scheduled_start.map(time),
        "parentInstanceId": view.parent.as_ref().map(|parent| parent.as_str()),
        "tags": view.tags.as_deref(),
    }))
}

pub(super) fn payloads(view: &InstanceView) -> Value {
    let text = |payload: &Option<Bytes>| {
        payload
            .as_ref()
            .map(|payload| String::from_utf8_lossy(payload).into_owned())
    };
    let failure = view
        .failure
        .clone()
        .filter(|it| TaskFailureDetails::decode(it.as_ref()).is_ok());
    without_nulls(json!({
        "orchestrationStatus": status(view.status),
        "input": text(&view.input),
        "output": text(&view.output),
        "customStatus": text(&view.custom_status),
        "failureDetails": failure.map(|failure| message("TaskFailureDetails", failure)),
    }))
}

pub(super) fn without_nulls(mut json: Value) -> Value {
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    json
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::history_event::EventType;
    use longhaul_proto::sidecar::{ExecutionSuspendedEvent, TaskScheduledEvent};

    use super::*;

    #[test]
    fn events_are_written_in_protobuf_json() {
        let event = HistoryEvent {
            event_id: 3,
            timestamp: Some(prost_types::Timestamp {
                seconds: 1,
                nanos: 0,
            }),
            event_type: Some(EventType::TaskScheduled(TaskScheduledEvent {
                name: "Charge".to_owned(),
                input: Some("1".to_owned()),
                ..TaskScheduledEvent::default()
            })),
        };
        assert_eq!(
            message("HistoryEvent", event.encode_to_vec().into()),
            json!({
                "eventId": 3, "timestamp": "1970-01-01T00:00:01Z",
                "taskScheduled": { "name": "Charge", "input": "1" },
            })
        );
        assert_eq!(
            message("HistoryEvent", Bytes::from_static(b"\xff")),
            Value::Null
        );
    }

    #[test]
    fn events_of_azure_tools_are_parsed() {
        let suspended = |reason: &str| {
            Some(EventType::ExecutionSuspended(ExecutionSuspendedEvent {
                input: Some(reason.to_owned()),
            }))
        };
        for field in ["reason", "input"] {
            let read = event(json!({ "executionSuspended": { field: "later" } }));
            assert_eq!(read.expect("an event").event_type, suspended("later"));
        }
        assert!(event(json!({ "executionPostponed": {} })).is_err());
        assert!(event(json!(3)).is_err());
    }

    #[test]
    fn statuses_have_two_names() {
        assert_eq!(
            status_named("ORCHESTRATION_STATUS_FAILED"),
            Some(Status::Failed)
        );
        assert_eq!(status_named("Failed"), Some(Status::Failed));
        assert_eq!(status_named("ORCHESTRATION_STATUS_CONTINUED_AS_NEW"), None);
    }
}
