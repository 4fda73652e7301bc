//! A worker that only receives work items. Scenarios inspect and complete them explicitly.

use longhaul_client::{BackendClient, WorkItemStream};
use longhaul_proto::{
    backend::v1::CompleteOrchestrationWorkItemRequest,
    sidecar::{
        ActivityFilter, EntityFilter, GetWorkItemsRequest, HistoryEvent, OrchestrationFilter,
        OrchestrationStatus, OrchestratorRequest, OrchestratorStartedEvent, TaskScheduledEvent,
        WorkItem, WorkItemFilters, history_event::EventType, work_item::Request,
    },
};

use crate::backend_service::stage::patiently;

/// An open stream of work items. Dropping it has the same effect as a crash of the worker.
pub(crate) struct RawWorker(WorkItemStream);

impl RawWorker {
    /// Opens a stream for orchestrations and activities with the given name.
    pub(crate) async fn of(client: &BackendClient, name: &str) -> Self {
        let orchestration = OrchestrationFilter {
            name: name.to_owned(),
            ..OrchestrationFilter::default()
        };
        let activity = ActivityFilter {
            name: name.to_owned(),
            ..ActivityFilter::default()
        };
        let filters = WorkItemFilters {
            orchestrations: vec![orchestration],
            activities: vec![activity],
            entities: Vec::new(),
        };
        Self::open(client, filters).await
    }

    /// Opens a stream for batches of entities with the given name.
    pub(crate) async fn of_entities(client: &BackendClient, name: &str) -> Self {
        let entity = EntityFilter {
            name: name.to_owned(),
        };
        let filters = WorkItemFilters {
            entities: vec![entity],
            ..WorkItemFilters::default()
        };
        Self::open(client, filters).await
    }

    async fn open(client: &BackendClient, filters: WorkItemFilters) -> Self {
        let request = GetWorkItemsRequest {
            max_concurrent_orchestration_work_items: 4,
            max_concurrent_activity_work_items: 4,
            max_concurrent_entity_work_items: 4,
            capabilities: Vec::new(),
            work_item_filters: Some(filters),
            ..GetWorkItemsRequest::default()
        };
        Self(patiently(|| client.work_items(request.clone())).await)
    }

    /// Waits for the next work item.
    pub(crate) async fn next(&mut self) -> WorkItem {
        loop {
            let item = self.0.next().await.expect("the stream is open");
            let item = item.expect("the server does not end it");
            if !matches!(item.request, Some(Request::HealthPing(_))) {
                return item;
            }
        }
    }

    /// Waits for the next work item, which must be a turn of an orchestration. Returns its token and the turn.
    pub(crate) async fn next_turn(&mut self) -> (String, OrchestratorRequest) {
        let item = self.next().await;
        match item.request {
            Some(Request::OrchestratorRequest(request)) => (item.completion_token, request),
            other => panic!("not an orchestration: {other:?}"),
        }
    }
}

/// Creates an event with this id.
pub(crate) fn event(event_id: i32, event: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id,
        timestamp: Some(std::time::SystemTime::now().into()),
        event_type: Some(event),
    }
}

/// Creates the completion of a host that has processed the messages of `request`, and schedules activities with the
/// event ids `ids`.
pub(crate) fn episode(
    token: &str,
    request: &OrchestratorRequest,
    activity: &str,
    ids: impl IntoIterator<Item = i32>,
) -> CompleteOrchestrationWorkItemRequest {
    let task = |id| {
        let task = TaskScheduledEvent {
            name: activity.to_owned(),
            ..TaskScheduledEvent::default()
        };
        event(id, EventType::TaskScheduled(task))
    };
    let tasks: Vec<HistoryEvent> = ids.into_iter().map(task).collect();
    let opened = event(
        -1,
        EventType::OrchestratorStarted(OrchestratorStartedEvent {}),
    );
    let mut new_history = vec![opened];
    new_history.extend(request.new_events.iter().chain(&tasks).cloned());
    CompleteOrchestrationWorkItemRequest {
        completion_token: token.to_owned(),
        instance: Some(longhaul_proto::sidecar::OrchestrationInstance {
            instance_id: request.instance_id.clone(),
            execution_id: request.execution_id.clone(),
        }),
        runtime_status: OrchestrationStatus::Running.into(),
        new_history,
        new_tasks: tasks,
        ..CompleteOrchestrationWorkItemRequest::default()
    }
}
