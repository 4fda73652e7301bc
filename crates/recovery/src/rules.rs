//! Decides whether an entry may be applied yet, and whether the states of all partitions fit together.
//!
//! | an entry that | waits until |
//! |---|---|
//! | delivers messages | their source has sent them |
//! | removes messages from an outbox | their target has received them |
//! | follows splits | their parents have made them |
//!
//! The original order satisfies these rules, so they cannot deadlock. Clocks only choose the point at which a replay ends.

use std::collections::BTreeMap;

use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, TableFault, Tables, outbox};
use longhaul_storage::PartitionTables;
use longhaul_types::{PartitionId, PartitionMap};

pub(crate) type Partitions = BTreeMap<PartitionId, PartitionTables>;

/// The rules that a replay follows. The simulation leaves them out, to show that it notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// A delivery waits for its source.
    pub waits_for_sender: bool,
    /// An acknowledgement waits for its target.
    pub waits_for_receiver: bool,
    /// A replay goes on beyond its time while the states do not fit together.
    pub checks_result: bool,
}

impl Rules {
    /// All of them.
    pub const ALL: Self = Self {
        waits_for_sender: true,
        waits_for_receiver: true,
        checks_result: true,
    };

    /// Returns whether the partition with this `state` may apply a command.
    pub(crate) fn allow(self, all: &Partitions, state: &PartitionState, command: &Command) -> bool {
        let has_arrived = |target: &PartitionId, through: u64| {
            let receiver = all.get(target).map(Tables::partition);
            !self.waits_for_receiver
                || receiver.is_some_and(|it| has_received(it, state, *target, through))
        };
        match command {
            Command::Deliver {
                source,
                first,
                messages,
                ..
            } => {
                let last = (first + messages.len() as u64).saturating_sub(1);
                !self.waits_for_sender || has_sent(all, *source, state, last)
            }
            Command::AckOutbox { target, through } => has_arrived(target, *through),
            Command::AckOutboxes(lanes) => lanes
                .iter()
                .all(|(target, through)| has_arrived(target, *through)),
            Command::Route(map) => missing_split(all, map).is_none(),
            _ => true,
        }
    }
}

/// Returns the lane in which `sender` keeps the messages for `receiver`: that of an ancestor, until it follows the split.
fn lane_for(sender: &PartitionState, receiver: &PartitionState) -> PartitionId {
    let ancestors = std::iter::successors(Some(receiver.id), |it| receiver.map.parent(*it));
    let mut known = ancestors.filter(|it| it.0 < sender.map.count());
    known.next().unwrap_or(receiver.id)
}

/// Returns how many messages `sender` has sent to `receiver` in its own name.
pub(crate) fn sent(sender: &PartitionState, receiver: &PartitionState) -> u64 {
    let lane = lane_for(sender, receiver);
    let own = outbox::parts(sender, lane).last();
    let through = sender.sent.get(&lane).copied().unwrap_or(0);
    own.map_or(0, |part| part.count_through(through))
}

fn has_sent(all: &Partitions, source: PartitionId, receiver: &PartitionState, count: u64) -> bool {
    let sender = all.get(&source).map(Tables::partition);
    sender.is_some_and(|sender| sent(sender, receiver) >= count)
}

/// Returns whether `receiver` has the messages of a lane of `sender`, up to the number `through` in the outbox.
fn has_received(
    receiver: &PartitionState,
    sender: &PartitionState,
    lane: PartitionId,
    through: u64,
) -> bool {
    outbox::parts(sender, lane).all(|part| {
        receiver.received.get(&part.source).copied().unwrap_or(0) >= part.count_through(through)
    })
}

/// Returns the child of the first split of `map` that its parent has not made, or that is not there.
fn missing_split(all: &Partitions, map: &PartitionMap) -> Option<PartitionId> {
    let is_made = |(parent, child): &(PartitionId, PartitionId)| {
        let knows = |it: &PartitionTables| it.partition().map.count() > child.0;
        all.get(parent).is_some_and(knows) && all.contains_key(child)
    };
    Some(map.splits().find(|it| !is_made(it))?.1)
}

/// Returns all splits that any partition knows.
pub(crate) fn longest_map(all: &Partitions) -> Option<PartitionMap> {
    let maps = all.values().map(|it| &it.partition().map);
    maps.max_by_key(|it| it.count()).cloned()
}

/// Returns why the cluster cannot have been in this state, if it cannot.
pub(crate) fn inconsistency(all: &mut Partitions) -> Result<Option<String>, TableFault> {
    let Some(map) = longest_map(all) else {
        return Ok(Some("there is no partition".to_owned()));
    };
    let missing = map.all().find(|it| !all.contains_key(it));
    if let Some(id) = missing.or_else(|| missing_split(all, &map)) {
        return Ok(Some(format!("partition {id} is missing")));
    }
    let mut removed = BTreeMap::new();
    for (id, tables) in all.iter_mut() {
        for (lane, sent) in tables.partition().sent.clone() {
            let first = tables.outbox(lane, 0, 1)?.first().map(|it| it.0);
            removed.insert((*id, lane), first.map_or(sent, |first| first - 1));
        }
    }
    let states = || all.values().map(Tables::partition);
    for (sender, receiver) in states().flat_map(|one| states().map(move |other| (one, other))) {
        let (from, to, lane) = (sender.id, receiver.id, lane_for(sender, receiver));
        let through = removed.get(&(from, lane)).copied().unwrap_or(0);
        if !has_received(receiver, sender, lane, through) {
            return Ok(Some(format!(
                "partition {to} lacks messages that partition {from} has delivered"
            )));
        }
        if receiver
            .received
            .get(&from)
            .is_some_and(|it| *it > sent(sender, receiver))
        {
            return Ok(Some(format!(
                "partition {to} has messages that partition {from} has not sent"
            )));
        }
    }
    Ok(None)
}
