//! Invariants of every instance and entity after every command. Each has an id and a row in `docs/internals/invariants.md`.

use longhaul_types::limits;

use crate::commands::rewind::late;
use crate::entity::{Entity, Queued};
use crate::instance::{Hold, InboxKind, InboxMessage, Instance, LateEvents, Status};
use crate::lineage::{DetachedState, Lineage};
use crate::lists::Queue;

/// A broken invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{id} is broken: {rule}")]
pub struct Violation {
    /// Id, as in `docs/internals/invariants.md`.
    pub id: &'static str,
    /// The rule that is broken.
    pub rule: &'static str,
}

const QUEUE_RULE: &str = "a queue with rows has entries in them, and in its record";

fn is_well_formed<T>(queue: &Queue<T>) -> bool {
    let spilled = queue.spilled.as_ref();
    spilled.is_none_or(|it| it.counts.all > 0 && !it.rows.is_empty() && !queue.head.is_empty())
}

fn counts_open_children(lineage: &Lineage) -> bool {
    let inline = lineage.detached.inline.values();
    let open = inline
        .filter(|it| it.state != DetachedState::Closed)
        .count() as u64;
    (open..=open + lineage.detached.spilled).contains(&lineage.all_open())
        && lineage.replaced.iter().all(|it| it.open > 0)
        && lineage
            .replaced
            .is_sorted_by(|a, b| a.seqs.end <= b.seqs.start)
}

/// Checks one entity.
///
/// # Errors
/// The first [`Violation`] found.
pub fn check_entity(entity: &Entity) -> Result<(), Violation> {
    let rules: [(&'static str, &'static str, bool); 4] = [
        (
            "INV-10",
            "a free entity has no lock request at the head of its queue",
            entity.lock.is_some() || !matches!(entity.queue.front(), Some(Queued::Lock(_))),
        ),
        (
            "INV-11",
            "only a locked entity has operations in the owner's lane",
            entity.lock.is_some() || entity.owner_lane.is_empty(),
        ),
        (
            "INV-15",
            QUEUE_RULE,
            is_well_formed(&entity.queue) && is_well_formed(&entity.owner_lane),
        ),
        (
            "INV-12",
            "numbers of scheduled operations are at most the last one given out",
            entity
                .scheduled
                .inline
                .keys()
                .next_back()
                .is_none_or(|seq| *seq <= entity.last_seq),
        ),
    ];
    match rules.into_iter().find(|(_, _, holds)| !holds) {
        Some((id, rule, _)) => Err(Violation { id, rule }),
        None => Ok(()),
    }
}

/// Checks one instance.
///
/// # Errors
/// The first [`Violation`] found.
pub fn check(instance: &Instance) -> Result<(), Violation> {
    let terminal = instance.status.is_terminal();
    let first = instance.inbox.front().map(|message| message.kind);
    let starts = instance
        .inbox
        .head
        .iter()
        .filter(|message| message.kind == InboxKind::Started)
        .count();
    let highest = [
        instance.activities.inline.keys().next_back(),
        instance.timers.inline.keys().next_back(),
        instance.children.inline.keys().next_back(),
    ];
    let is_event = |it: &&InboxMessage| late::is_raised(&it.event);
    let is_late = |it: &InboxMessage| late::is_success(&it.event) || is_event(&it);
    let counts_late_events = if terminal {
        let inline = instance.inbox.head.iter().filter(is_event).count() as u64;
        (inline..=inline + instance.inbox.spilled_counts().all).contains(&instance.late_events.kept)
    } else {
        instance.late_events == LateEvents::default()
    };
    let mut sections = instance.locks.values();
    let postpones = sections.any(|locks| locks.hold == Hold::Postponed);
    let tail_bytes: u64 = instance
        .history
        .tail
        .iter()
        .map(|run| run.len() as u64)
        .sum();
    let rules: [(&'static str, &'static str, bool); 15] = [
        (
            "INV-1",
            "an instance has a completion time exactly if it has ended",
            terminal == instance.completed_at.is_some(),
        ),
        (
            "INV-2",
            "an ended instance has no timers or children, and no messages but late results and late events",
            !terminal
                || (instance.inbox.head.iter().all(is_late)
                    && instance.timers.is_empty()
                    && instance.children.is_empty()),
        ),
        (
            "INV-16",
            "only an ended instance has late events, and they are counted",
            counts_late_events,
        ),
        (
            "INV-13",
            "an ended instance holds and wants no entity locks",
            !terminal || instance.locks.is_empty(),
        ),
        (
            "INV-14",
            "only a live instance that has begun waits for a replay; it regains or postpones locks only before the replay after a rewind; only a rewound instance has a handover",
            (!instance.replay_pending || (instance.status != Status::Pending && !terminal))
                && (!instance.regains_locks() || (instance.rewound && instance.replay_pending))
                && (!postpones || instance.regains_locks())
                && (instance.handover.is_none() || instance.rewound),
        ),
        (
            "INV-3",
            "a pending instance has no history and begins with ExecutionStarted",
            instance.status != Status::Pending
                || (instance.history.events == 0 && first == Some(InboxKind::Started)),
        ),
        (
            "INV-4",
            "ExecutionStarted is first in the inbox, and there exactly while the generation has no history",
            terminal
                || (starts == usize::from(instance.history.events == 0)
                    && (starts == 0 || first == Some(InboxKind::Started))),
        ),
        (
            "INV-5",
            "targeted messages are for the current execution, except for external events that a rewind has left in place",
            instance.inbox.head.iter().all(|message| {
                message
                    .execution
                    .as_ref()
                    .is_none_or(|it| *it == instance.execution)
                    || (instance.rewound && is_event(&message))
            }),
        ),
        ("INV-15", QUEUE_RULE, is_well_formed(&instance.inbox)),
        (
            "INV-6",
            "numbers of activities, timers and children are at most the last one given out",
            highest
                .into_iter()
                .flatten()
                .all(|seq| *seq <= instance.last_seq),
        ),
        (
            "INV-7",
            "the tail is part of the history",
            tail_bytes <= instance.history.bytes
                && (instance.history.sealed > 0 || tail_bytes == instance.history.bytes),
        ),
        (
            "INV-17",
            "recorded rewinds are counted, in order, and within the limits",
            instance.rewinds.as_deref().is_none_or(|it| {
                it.kept.is_sorted_by(|a, b| a.number < b.number)
                    && it.kept.last().is_none_or(|last| last.number <= it.count)
                    && it.kept.len() <= limits::RECORDED_REWINDS_MAX
                    && it.bytes() <= limits::REMOVED_BYTES_MAX
            }),
        ),
        (
            "INV-20",
            "open detached children are counted, and a replaced instance is kept only for such children",
            instance.lineage.as_deref().is_none_or(counts_open_children),
        ),
        (
            "INV-8",
            "only an ended instance has an output or a failure",
            terminal || (instance.output.is_none() && instance.failure.is_none()),
        ),
        (
            "INV-9",
            "an instance is not updated before it was created or completed",
            instance.created_at <= instance.updated_at
                && instance
                    .completed_at
                    .is_none_or(|completed| completed <= instance.updated_at),
        ),
    ];
    match rules.into_iter().find(|(_, _, holds)| !holds) {
        Some((id, rule, _)) => Err(Violation { id, rule }),
        None => Ok(()),
    }
}
