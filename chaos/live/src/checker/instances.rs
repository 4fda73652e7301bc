//! Checks that orchestrations exist, were started once, and end with the right output.

use std::collections::BTreeMap;

use longhaul_proto::sidecar::{OrchestrationStatus, history_event::EventType};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    record::{Instance, Record},
    workload::shapes::{Done, Shape},
};

impl Instance {
    pub(super) fn is_completed(&self) -> bool {
        self.state
            .as_ref()
            .is_some_and(|state| state.orchestration_status() == OrchestrationStatus::Completed)
    }

    /// Returns its output, if it completed with one of this form.
    pub(super) fn output<T: DeserializeOwned>(&self) -> Option<T> {
        let state = self.state.as_ref().filter(|_| self.is_completed())?;
        serde_json::from_str(state.output.as_deref()?).ok()
    }
}

pub(super) fn lost(record: &Record) -> Vec<String> {
    let gone = record.everything().filter(|instance| {
        // A child is allowed to be missing, because its parent may not have started it yet.
        instance.state.is_none() && instance.execution_id.is_some()
    });
    gone.map(|instance| format!("{} is gone", instance.id))
        .collect()
}

pub(super) fn started_twice(record: &Record) -> Vec<String> {
    let mut violations = Vec::new();
    for instance in &record.instances {
        let Some(state) = &instance.state else {
            continue;
        };
        if state.execution_id != instance.execution_id && !instance.shape.renews() {
            violations.push(format!(
                "{} runs as execution {:?} instead of {:?}",
                instance.id, state.execution_id, instance.execution_id
            ));
        }
    }
    violations
}

pub(super) fn incomplete(record: &Record) -> Vec<String> {
    let incomplete = record
        .everything()
        .filter(|instance| !instance.is_completed());
    incomplete
        .map(|instance| {
            let status = instance
                .state
                .as_ref()
                .map_or("absent", |state| state.orchestration_status().as_str_name());
            let why = instance
                .state
                .as_ref()
                .and_then(|state| Some(&state.failure_details.as_ref()?.error_message));
            let events = instance.history.len();
            let shape = instance.shape.name();
            format!(
                "{} ({shape}) is {status} after {events} events; {why:?}",
                instance.id
            )
        })
        .collect()
}

pub(super) fn strayed(record: &Record) -> Vec<String> {
    let children = children(record);
    let mut violations = Vec::new();
    for parent in &record.instances {
        for (id, _) in parent.shape.children(&parent.id) {
            let history = children
                .get(id.as_str())
                .into_iter()
                .flat_map(|it| &it.history);
            for event in history {
                let Some(EventType::ExecutionStarted(started)) = &event.event_type else {
                    continue;
                };
                let link = started.parent_instance.as_ref();
                let link = link.and_then(|it| it.orchestration_instance.as_ref());
                let named = link.map(|it| (&it.instance_id, &it.execution_id));
                if named != Some((&parent.id, &parent.execution_id)) {
                    violations.push(format!("{id} belongs to {named:?}"));
                }
            }
        }
    }
    violations
}

/// Returns the children by their ids.
fn children(record: &Record) -> BTreeMap<&str, &Instance> {
    let children = record.children.iter();
    children.map(|child| (child.id.as_str(), child)).collect()
}

pub(super) fn wrong_outputs(record: &Record) -> Vec<String> {
    let children = children(record);
    let completed = record
        .everything()
        .filter(|instance| instance.is_completed());
    completed
        .filter(|instance| !is_right(instance, &children))
        .map(|instance| {
            let output = instance
                .state
                .as_ref()
                .and_then(|state| state.output.as_ref());
            format!("{} ({:?}) returned {output:?}", instance.id, instance.shape)
        })
        .collect()
}

fn is_right(instance: &Instance, children: &BTreeMap<&str, &Instance>) -> bool {
    match &instance.shape {
        Shape::Fan(_)
        | Shape::Steps(_)
        | Shape::Naps(_)
        | Shape::Relay(_)
        | Shape::Generations { .. } => {
            let done: Option<Vec<Done>> = instance.output();
            let numbers = done.map(|done| done.iter().map(|done| done.number).collect());
            numbers == Some(instance.shape.numbers())
        }
        Shape::Family(_) => {
            let own = instance.shape.children(&instance.id).into_iter();
            let outputs = own.map(|(id, _)| children.get(id.as_str())?.output());
            let outputs: Option<Vec<Value>> = outputs.collect();
            outputs.is_some() && instance.output() == outputs
        }
        Shape::Bookings { count, .. } => instance.output() == Some(*count),
        // The events in it are checked by other promises.
        Shape::Counter | Shape::RenewingCounter(_) => instance.output::<Vec<String>>().is_some(),
        Shape::Transfer { .. } => instance
            .output::<crate::workload::shapes::Transferred>()
            .is_some(),
    }
}
