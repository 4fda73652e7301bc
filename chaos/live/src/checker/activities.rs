//! Activities: compares the results in histories with the runs that workers recorded.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_proto::sidecar::history_event::EventType;

use crate::{
    record::{Effect, Instance, Record},
    workload::shapes::{Done, Shape},
};

/// Returns the activities that a history says completed: the ids of their actions, and their results.
fn completed(instance: &Instance) -> Vec<(i32, Option<Done>)> {
    let events = instance.history.iter();
    events
        .filter_map(|event| match event.event_type.as_ref()? {
            EventType::TaskCompleted(completed) => {
                let done = completed.result.as_deref();
                let done = done.and_then(|done| serde_json::from_str(done).ok());
                Some((completed.task_scheduled_id, done))
            }
            _ => None,
        })
        .collect()
}

/// Returns the results of earlier executions, which only the output still has.
fn carried_over(instance: &Instance) -> Vec<Done> {
    let Shape::Generations { .. } = instance.shape else {
        return Vec::new();
    };
    let mut results: Vec<Done> = instance.output().unwrap_or_default();
    results.pop();
    results
}

pub(super) fn invented(record: &Record) -> Vec<String> {
    let runs: BTreeMap<&str, &Effect> = record
        .effects
        .iter()
        .map(|effect| (effect.nonce.as_str(), effect))
        .collect();
    let run_of = |instance: &Instance, done: &Done| {
        let run = runs.get(done.nonce.as_str());
        run.filter(|run| run.instance_id == instance.id && run.number == done.number)
    };
    let mut violations = Vec::new();
    for instance in record.everything() {
        for (task_id, done) in completed(instance) {
            let run = done.as_ref().and_then(|done| run_of(instance, done));
            if run.is_none_or(|run| run.task_id != task_id) {
                violations.push(format!("{}: {task_id} returned {done:?}", instance.id));
            }
        }
        for done in carried_over(instance) {
            if run_of(instance, &done).is_none() {
                violations.push(format!(
                    "{}: an earlier execution got {done:?}",
                    instance.id
                ));
            }
        }
    }
    violations
}

pub(super) fn counted_twice(record: &Record) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut violations = Vec::new();
    for instance in record.everything() {
        let results = completed(instance).into_iter().filter_map(|(_, done)| done);
        for Done { nonce, .. } in carried_over(instance).into_iter().chain(results) {
            if !seen.insert(nonce.clone()) {
                violations.push(format!("{} got {nonce} again", instance.id));
            }
        }
    }
    violations
}

pub(super) fn baseless_outputs(record: &Record) -> Vec<String> {
    let mut violations = Vec::new();
    for instance in record.everything() {
        if instance.shape.numbers().is_empty() {
            continue;
        }
        let Some(output) = instance.output::<Vec<Done>>() else {
            continue;
        };
        let mut results = completed(instance);
        results.sort_by_key(|(task_id, _)| *task_id);
        let results = results.into_iter().filter_map(|(_, done)| done);
        let results: Vec<Done> = carried_over(instance).into_iter().chain(results).collect();
        if results != output {
            violations.push(format!(
                "{} returned {output:?}, its history has {results:?}",
                instance.id
            ));
        }
    }
    violations
}

pub(super) fn run_again(record: &Record) -> Vec<String> {
    let mut last_runs: BTreeMap<(&str, i32, u64), &Effect> = BTreeMap::new();
    let mut violations = Vec::new();
    for run in &record.effects {
        // The executions of an instance use the same ids, but other inputs.
        let activity = (run.instance_id.as_str(), run.task_id, run.number);
        let Some(before) = last_runs.insert(activity, run) else {
            continue;
        };
        // A worker that was stopped runs its old activities after it is resumed, when another worker has already done
        // so.
        let lost = [before, run].map(|it| record.lost_workers.contains(&it.worker));
        if lost == [false, false] {
            violations.push(format!(
                "{}: {} ran as {}, and again as {}",
                run.instance_id, run.task_id, before.nonce, run.nonce
            ));
        }
    }
    violations
}
