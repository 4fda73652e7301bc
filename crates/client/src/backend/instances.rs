//! Calls of a program: start instances, read their state and send them events. Suspending, resuming and terminating an
//! instance are events, too.

use std::collections::BTreeMap;

use longhaul_contract::{
    backend::v1::{AddEventRequest, AddEventsRequest, WaitForInstanceRequest},
    sidecar::{
        CreateInstanceRequest, EventRaisedEvent, HistoryEvent, OrchestrationInstance,
        OrchestrationState, history_event::EventType,
    },
};

use super::BackendClient;
use crate::{
    call_error::CallError,
    client::{Detail, found, query},
};

impl BackendClient {
    /// Starts an orchestration; returns the instance's id, which the server makes if `instance_id` is empty.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` if the id is taken and may not be reused, `INVALID_ARGUMENT` for a bad name or id.
    pub async fn start(&self, request: CreateInstanceRequest) -> Result<String, CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub.create_instance(request).await;
        let response = response.map_err(|status| CallError::new("CreateInstance", status))?;
        Ok(response.into_inner().instance_id)
    }

    /// Returns the instance's state, or `None` if there is no such instance.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn get(
        &self,
        instance_id: &str,
        detail: Detail,
    ) -> Result<Option<OrchestrationState>, CallError> {
        let (mut stub, request) = self.call(query(instance_id, detail));
        let response = stub.get_instance(request).await;
        let response = response.map_err(|status| CallError::new("GetInstance", status))?;
        Ok(found(response.into_inner()))
    }

    /// Waits until the instance has ended, without a timeout. Returns `None` if the instance was purged meanwhile.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn wait_for_completion(
        &self,
        instance_id: &str,
        detail: Detail,
    ) -> Result<Option<OrchestrationState>, CallError> {
        let (mut stub, request) = self.call(WaitForInstanceRequest {
            instance_id: instance_id.to_owned(),
            get_inputs_and_outputs: detail == Detail::Payloads,
        });
        let response = stub.wait_for_instance(request).await;
        let response = response.map_err(|status| CallError::new("WaitForInstance", status))?;
        let response = response.into_inner();
        Ok(response.orchestration_state.filter(|_| response.exists))
    }

    /// Sends the external event `name` to an instance.
    ///
    /// # Errors
    /// `NOT_FOUND` if there is no such instance. The call is never retried, because a repeat would raise a second
    /// event.
    pub async fn raise_event(
        &self,
        instance_id: &str,
        name: &str,
        input: Option<String>,
    ) -> Result<(), CallError> {
        let raised = EventRaisedEvent {
            name: name.to_owned(),
            input,
        };
        self.add_event(instance_id, None, EventType::EventRaised(raised))
            .await
    }

    /// Delivers one event to an instance or entity. With an execution id, only that execution receives it.
    ///
    /// # Errors
    /// `NOT_FOUND` if there is no such instance, `INVALID_ARGUMENT` for an event that only the server writes.
    pub async fn add_event(
        &self,
        instance_id: &str,
        execution_id: Option<String>,
        event: EventType,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AddEventRequest {
            instance: Some(OrchestrationInstance {
                instance_id: instance_id.to_owned(),
                execution_id,
            }),
            event: Some(message(event)),
        });
        let response = stub.add_event(request).await;
        response.map_err(|status| CallError::new("AddEvent", status))?;
        Ok(())
    }

    /// Delivers one event to each of many instances. Returns the ids of the instances to which the delivery failed.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn add_events(
        &self,
        events: BTreeMap<String, EventType>,
    ) -> Result<Vec<String>, CallError> {
        let events = events.into_iter();
        let (mut stub, request) = self.call(AddEventsRequest {
            events: events.map(|(id, event)| (id, message(event))).collect(),
        });
        let response = stub.add_events(request).await;
        let response = response.map_err(|status| CallError::new("AddEvents", status))?;
        Ok(response.into_inner().unsuccessful_instance_ids)
    }
}

fn message(event: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id: -1,
        timestamp: None,
        event_type: Some(event),
    }
}
