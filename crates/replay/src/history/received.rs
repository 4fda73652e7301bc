//! Rewrites the data that the code of an orchestration receives from its history.

use longhaul_contract::sidecar::TaskFailureDetails;
use longhaul_contract::sidecar::history_event::EventType;
use prost::Message;

use super::{History, Step};

/// The kind of a text in a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Text {
    /// A payload, error message, tag or parent ID.
    Data,
    /// The name of an external event. The code cannot read it, but may build it from data.
    EventName,
}

impl History {
    /// Returns the size of the events.
    pub(crate) fn bytes(&self) -> usize {
        self.events.iter().map(Message::encoded_len).sum()
    }

    /// Returns the history up to the moment at which the code began this step.
    pub(crate) fn before_step(&self, id: i32) -> Self {
        let events = self.events.iter();
        let before = events.take_while(|it| it.event_id != id || Step::recorded(it).is_none());
        Self {
            events: before.cloned().collect(),
            instance: self.instance.clone(),
            orchestration: self.orchestration.clone(),
            blob_steps: self.blob_steps.clone(),
            ..*self
        }
    }

    /// Returns a copy in which `map` has replaced each [`Text`]. Stack traces and the properties of errors are removed.
    pub(crate) fn map_received(&self, map: &mut dyn FnMut(&str, Text) -> String) -> Self {
        let mut history = self.clone();
        let events = history.events.iter_mut();
        for event in events.filter_map(|it| it.event_type.as_mut()) {
            for text in received_texts(event) {
                *text = map(text, Text::Data);
            }
            if let EventType::EventRaised(it) = event {
                it.name = map(&it.name, Text::EventName);
            }
        }
        history
    }
}

fn received_texts(event: &mut EventType) -> Vec<&mut String> {
    match event {
        EventType::ExecutionStarted(it) => {
            let parent = it.parent_instance.as_mut();
            let parent = parent.and_then(|it| it.orchestration_instance.as_mut());
            let texts = it.input.iter_mut().chain(it.tags.values_mut());
            texts.chain(parent.map(|it| &mut it.instance_id)).collect()
        }
        EventType::TaskCompleted(it) => Vec::from_iter(&mut it.result),
        EventType::SubOrchestrationInstanceCompleted(it) => Vec::from_iter(&mut it.result),
        EventType::EntityOperationCompleted(it) => Vec::from_iter(&mut it.output),
        EventType::EventRaised(it) => Vec::from_iter(&mut it.input),
        EventType::TaskFailed(it) => messages(it.failure_details.as_mut()),
        EventType::SubOrchestrationInstanceFailed(it) => messages(it.failure_details.as_mut()),
        EventType::EntityOperationFailed(it) => messages(it.failure_details.as_mut()),
        _ => Vec::new(),
    }
}

/// Returns the messages of a failure and its causes, and removes their other free text.
fn messages(mut next: Option<&mut TaskFailureDetails>) -> Vec<&mut String> {
    let mut messages = Vec::new();
    while let Some(failure) = next {
        failure.stack_trace = None;
        failure.properties.clear();
        messages.push(&mut failure.error_message);
        next = failure.inner_failure.as_deref_mut();
    }
    messages
}
