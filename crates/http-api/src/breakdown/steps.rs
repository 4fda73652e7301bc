//! Finds the activity or sub-orchestration whose failure has ended an instance.

use std::collections::HashMap;
use std::time::Duration;

use futures::StreamExt;
use longhaul_engine::InstanceKey;
use longhaul_engine::history::failure::mentions;
use longhaul_http_types::Cause;
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_routing::ReadError;
use longhaul_types::{HubId, InstanceId};
use prost::Message;

use crate::state::Dashboard;
use crate::{history, render};

/// Number of histories that are read at the same time.
const READ_AT_ONCE: usize = 4;
/// How long a response waits for steps. The next one continues, because the steps found so far are cached.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Adds to each cause the step of its last instance, as far as the histories can be read in time.
pub(crate) async fn add_steps(dashboard: &Dashboard, hub: HubId, causes: &mut [Cause]) {
    let adding =
        futures::stream::iter(causes).for_each_concurrent(READ_AT_ONCE, |cause| async move {
            let key = InstanceKey::new(hub, InstanceId::trusted(cause.instance_id.as_str()));
            let (cache, found) = (dashboard.failed_steps(), read(dashboard, &key));
            let step = cache
                .get((key.clone(), cause.last), Duration::MAX, found)
                .await;
            cause.step = step.ok().flatten();
        });
    if tokio::time::timeout(TIMEOUT, adding).await.is_err() {
        tracing::debug!("reading histories took too long; some causes have no step");
    }
}

async fn read(dashboard: &Dashboard, key: &InstanceKey) -> Result<Option<String>, ReadError> {
    let history = dashboard.router().client(key).history(key).await?;
    Ok(history.and_then(|it| failed_step(history::events(it.runs))))
}

/// Returns the name of the last step whose error the failure of the instance repeats. Other errors were handled.
fn failed_step(events: impl Iterator<Item = HistoryEvent>) -> Option<String> {
    let mut names = HashMap::new();
    let mut failed = Vec::new();
    let mut failure = None;
    for event in events {
        match event.event_type {
            Some(EventType::TaskScheduled(it)) => {
                names.insert(event.event_id, it.name);
            }
            Some(EventType::SubOrchestrationInstanceCreated(it)) => {
                names.insert(event.event_id, it.name);
            }
            Some(EventType::TaskFailed(it)) => {
                failed.push((it.task_scheduled_id, it.failure_details))
            }
            Some(EventType::SubOrchestrationInstanceFailed(it)) => {
                failed.push((it.task_scheduled_id, it.failure_details));
            }
            Some(EventType::ExecutionCompleted(it)) => failure = it.failure_details,
            _ => {}
        }
    }
    let failure = failure?.encode_to_vec();
    failed.into_iter().rev().find_map(|(id, details)| {
        let cause = render::cause(&details?);
        let text = [cause.message, cause.kind]
            .into_iter()
            .find(|it| !it.is_empty())?;
        mentions(&failure, &text).then(|| names.remove(&id))?
    })
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::{
        ExecutionCompletedEvent, TaskFailedEvent, TaskFailureDetails, TaskScheduledEvent,
    };

    use super::*;

    fn event(event_id: i32, event: EventType) -> HistoryEvent {
        HistoryEvent {
            event_id,
            event_type: Some(event),
            ..HistoryEvent::default()
        }
    }

    fn error(message: &str) -> Option<TaskFailureDetails> {
        Some(TaskFailureDetails {
            error_message: message.to_owned(),
            ..TaskFailureDetails::default()
        })
    }

    fn failed(id: i32, name: &str, message: &str) -> [HistoryEvent; 2] {
        let scheduled = TaskScheduledEvent {
            name: name.to_owned(),
            ..TaskScheduledEvent::default()
        };
        let failed = TaskFailedEvent {
            task_scheduled_id: id,
            failure_details: error(message),
        };
        [
            event(id, EventType::TaskScheduled(scheduled)),
            event(-1, EventType::TaskFailed(failed)),
        ]
    }

    #[test]
    fn the_step_is_the_one_whose_error_has_ended_the_instance() {
        for (message, step) in [
            ("a: Activity task #1 failed: card declined", Some("Charge")),
            ("no refund", Some("Refund")),
            ("division by zero", None),
        ] {
            let end = ExecutionCompletedEvent {
                failure_details: error(message),
                ..ExecutionCompletedEvent::default()
            };
            let steps = [
                failed(1, "Charge", "card declined"),
                failed(2, "Refund", "no refund"),
            ];
            let events = steps
                .into_iter()
                .flatten()
                .chain([event(3, EventType::ExecutionCompleted(end))]);
            assert_eq!(failed_step(events).as_deref(), step, "{message}");
        }
    }
}
