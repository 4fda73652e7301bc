//! Compares the events that clients and relays sent with those that the counters returned.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    record::{Raised, Record},
    workload::shapes::{LAST_EVENT, Shape, relayed},
};

/// Returns the events that each counter returned, in order.
fn received(record: &Record) -> BTreeMap<&str, Vec<String>> {
    let counters = record
        .instances
        .iter()
        .filter(|instance| instance.shape.is_counter());
    counters
        .filter_map(|counter| Some((counter.id.as_str(), counter.output()?)))
        .collect()
}

/// Returns the events that clients have raised, in order, by counter.
fn raised(record: &Record) -> BTreeMap<&str, Vec<&Raised>> {
    let mut by_counter = BTreeMap::<&str, Vec<_>>::new();
    for raised in record.raised.iter().filter(|it| it.event != LAST_EVENT) {
        by_counter
            .entry(&raised.instance_id)
            .or_default()
            .push(raised);
    }
    by_counter
}

/// Returns the events that relays send, in order, by counter.
fn from_relays(record: &Record) -> BTreeMap<&str, Vec<String>> {
    let relays = record.instances.iter().filter_map(|it| match &it.shape {
        Shape::Relay(counter) => Some((counter.as_str(), relayed(&it.id).concat())),
        _ => None,
    });
    relays.collect()
}

pub(super) fn badly_relayed(record: &Record) -> Vec<String> {
    let mut received = received(record);
    let wrong = from_relays(record)
        .into_iter()
        .filter_map(|(counter, sent)| {
            let mut events = received.remove(counter)?;
            events.retain(|event| sent.contains(event));
            (events != sent).then(|| format!("{counter} received {events:?} from its relay"))
        });
    wrong.collect()
}

pub(super) fn lost(record: &Record) -> Vec<String> {
    let by_counter = raised(record);
    let mut violations = Vec::new();
    for (counter, events) in received(record) {
        let events: BTreeSet<&String> = events.iter().collect();
        let lost = by_counter
            .get(counter)
            .into_iter()
            .flatten()
            .filter(|raised| raised.acknowledged && !events.contains(&raised.event));
        violations.extend(lost.map(|lost| format!("{counter} did not receive {}", lost.event)));
    }
    violations
}

pub(super) fn invented(record: &Record) -> Vec<String> {
    let from_relays = from_relays(record);
    let by_counter = raised(record);
    let mut violations = Vec::new();
    for (counter, events) in received(record) {
        let raised: BTreeSet<&String> = by_counter
            .get(counter)
            .into_iter()
            .flatten()
            .map(|raised| &raised.event)
            .chain(from_relays.get(counter).into_iter().flatten())
            .collect();
        let mut seen = BTreeSet::new();
        for event in &events {
            if !raised.contains(event) {
                violations.push(format!(
                    "{counter} received {event}, which was never raised"
                ));
            }
            if !seen.insert(event) {
                violations.push(format!("{counter} received {event} again"));
            }
        }
    }
    violations
}

/// In a cluster, only acknowledged events have an order, because an attempt without an outcome may arrive late.
pub(super) fn disordered(record: &Record) -> Vec<String> {
    let by_counter = raised(record);
    let mut violations = Vec::new();
    for (counter, events) in received(record) {
        let order: BTreeMap<&String, usize> = by_counter
            .get(counter)
            .into_iter()
            .flatten()
            .enumerate()
            .filter(|(_, raised)| raised.acknowledged || record.has_one_node)
            .map(|(nth, raised)| (&raised.event, nth))
            .collect();
        let positions: Vec<(usize, &String)> = events
            .iter()
            .filter_map(|event| Some((*order.get(event)?, event)))
            .collect();
        let late = positions.windows(2).filter(|pair| pair[0].0 > pair[1].0);
        violations.extend(
            late.map(|pair| format!("{counter} received {} after {}", pair[1].1, pair[0].1)),
        );
    }
    violations
}
