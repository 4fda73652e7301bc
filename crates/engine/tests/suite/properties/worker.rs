//! A worker that makes random but valid decisions: it obeys terminations, counts its action ids upwards, and leaves
//! only critical sections that it has entered.

use std::time::Duration;

use longhaul_engine::Status;
use longhaul_engine::batch::{Batch, BatchResponse, EntityAction, OperationResult};
use longhaul_engine::dispatch::Turn;
use longhaul_engine::history::event;
use longhaul_engine::turn::{Action, Decided, OperationRequest};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::Timestamp;

use super::world::{ENTITIES, entity_id};
use crate::steps::{BatchWork, Choice, IDS, Sending, TurnWork};
use crate::support::{decode, decode_framed};

/// Returns the worker's decisions for a turn.
pub(crate) fn decide(turn: &Turn, work: &TurnWork, now: Timestamp) -> Vec<Decided> {
    let past: Vec<HistoryEvent> = turn
        .past
        .inline()
        .iter()
        .cloned()
        .flat_map(decode_framed)
        .collect();
    let last = past.iter().map(|event| event.event_id).max();
    let next = last.unwrap_or(0).max(0) + 1;
    if let Some(output) = termination(turn) {
        return vec![Decided {
            id: next,
            action: Action::Complete {
                status: Status::Terminated,
                result: output.map(Into::into),
                failure: None,
            },
        }];
    }
    let scheduled = past
        .iter()
        .rev()
        .find(|event| matches!(event.event_type, Some(EventType::TaskScheduled(_))));
    let mut held = held_locks(turn, work.processed);
    let mut decided = Vec::new();
    for (next, choice) in (next..).zip(&work.choices) {
        let again = matches!(choice, Choice::ScheduleAgain);
        let earlier = scheduled.filter(|_| again);
        let id = earlier.map_or(next, |event| event.event_id);
        let left = match choice {
            Choice::Unlock { pick } if !held.is_empty() => vec![held.remove(pick % held.len())],
            Choice::Unlock { .. } => Vec::new(),
            Choice::UnlockAll => std::mem::take(&mut held),
            Choice::CallInside { pick } => {
                if let Some((_, target)) = held.get(pick % held.len().max(1)) {
                    let name = format!("{}:{id}", turn.context.execution);
                    let action = request(true, target, &name, None);
                    decided.push(Decided { id, action });
                }
                continue;
            }
            other => {
                let name = format!("{}:{id}", turn.context.execution);
                let action = action(other, &name, now);
                decided.push(Decided { id, action });
                continue;
            }
        };
        let unlocked = left
            .into_iter()
            .map(|(section, target)| Action::UnlockEntity {
                section,
                parent: None,
                target,
            });
        decided.extend(unlocked.map(|action| Decided { id, action }));
    }
    decided
}

/// Returns the sections that were granted, each with an entity that is still locked. The worker does not know of
/// grants after the events that it has `processed`.
fn held_locks(turn: &Turn, processed: Option<u32>) -> Vec<(String, String)> {
    let past = turn.past.inline().iter().cloned().flat_map(decode_framed);
    let processed = processed.map_or(usize::MAX, |count| count as usize);
    let events = past.chain(turn.new.iter().take(processed).map(|event| decode(event)));
    let mut wanted: Vec<(String, String)> = Vec::new();
    let mut granted = Vec::new();
    for event in events {
        match event.event_type.expect("has a type") {
            EventType::EntityLockRequested(it) => {
                let section = it.critical_section_id;
                wanted.extend(it.lock_set.into_iter().map(|id| (section.clone(), id)));
            }
            EventType::EntityLockGranted(it) => granted.push(it.critical_section_id),
            EventType::EntityUnlockSent(it) => {
                let target = it.target_instance_id.unwrap_or_default();
                wanted.retain(|held| *held != (it.critical_section_id.clone(), target.clone()));
            }
            _ => {}
        }
    }
    wanted.retain(|(section, _)| granted.contains(section));
    wanted
}

/// Returns the output that the first termination of the turn asks for.
fn termination(turn: &Turn) -> Option<Option<String>> {
    let mut new = turn.new.iter().map(|event| decode(event).event_type);
    new.find_map(|event| match event {
        Some(EventType::ExecutionTerminated(terminated)) => Some(terminated.input),
        _ => None,
    })
}

/// Returns the action for a choice. `name` must be unique; it is used for requests and sections.
fn action(choice: &Choice, name: &str, now: Timestamp) -> Action {
    let schedule = |name: &str| Action::ScheduleTask {
        name: name.into(),
        version: None,
        input: Some("in".into()),
        tags: Default::default(),
        trace: None,
    };
    let child = |instance: &str| Action::CreateChild {
        instance: instance.into(),
        name: "Child".into(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    };
    let send = |instance: &str| Action::SendEvent {
        instance: instance.into(),
        name: "Ping".into(),
        data: None,
    };
    match choice {
        Choice::Schedule | Choice::ScheduleAgain => schedule("Work"),
        Choice::ScheduleNameless => schedule(""),
        Choice::Timer { millis } => {
            let offset = Duration::from_millis(u64::from(millis.unsigned_abs()));
            let fire_at = if *millis < 0 {
                now - offset
            } else {
                now + offset
            };
            Action::CreateTimer { fire_at }
        }
        Choice::Child { id, .. } => child(IDS[*id]),
        // The model tests children that are retried under their action ids.
        Choice::UnnamedChild | Choice::ChildAgain => child(""),
        Choice::ImpossibleChild => child("@not@allowed"),
        Choice::Send { id } => send(IDS[*id]),
        Choice::SendNowhere => send("@not@allowed"),
        Choice::Terminate { id, recurse } => Action::Terminate {
            instance: IDS[*id].into(),
            reason: Some("by another".into()),
            recurse: *recurse,
        },
        Choice::Call { pick, millis } => request(true, entity_id(*pick), name, later(*millis, now)),
        Choice::AskNothing { call } => request(*call, "nothing", name, None),
        Choice::Signal { pick, millis } => {
            request(false, entity_id(*pick), name, later(*millis, now))
        }
        Choice::Lock { bits, backwards } => {
            let chosen = (0..ENTITIES.len()).filter(|bit| bits >> bit & 1 == 1);
            let mut lock_set: Vec<String> = chosen.map(|bit| ENTITIES[bit].into()).collect();
            if *backwards {
                lock_set.reverse();
            }
            Action::LockEntities {
                section: name.into(),
                lock_set,
                position: 0,
                parent: None,
            }
        }
        Choice::CallInside { .. } | Choice::Unlock { .. } | Choice::UnlockAll => {
            unreachable!("depends on what is locked")
        }
        Choice::Complete { how } => Action::Complete {
            status: [Status::Completed, Status::Failed, Status::Canceled][usize::from(how % 3)],
            result: Some("out".into()),
            failure: (how % 2 == 0).then(|| event::failure_details("Oops", "no luck")),
        },
        Choice::ContinueAsNew { carry, version } => Action::ContinueAsNew {
            input: Some("next".into()),
            version: version.then(|| "2".into()),
            carryover: (0..*carry)
                .map(|_| event::event_raised(now, "Carried", None))
                .collect(),
        },
        Choice::Rejected => Action::Rejected("no such action".into()),
    }
}

fn later(millis: u32, now: Timestamp) -> Option<Timestamp> {
    (millis > 0).then(|| now + Duration::from_millis(u64::from(millis)))
}

fn request(call: bool, target: &str, name: &str, scheduled: Option<Timestamp>) -> Action {
    Action::EntityOperation(OperationRequest {
        call,
        target: target.into(),
        request_id: name.into(),
        operation: "add".into(),
        input: None,
        scheduled,
    })
}

/// Returns the worker's response to a batch. The state counts the completed operations.
pub(crate) fn work_off(batch: &Batch, work: &BatchWork, now: Timestamp) -> BatchResponse {
    let done = work.done.min(batch.events.len());
    let results = (0..done).map(|_| match work.fails {
        true => OperationResult::Failed(event::failure_details("Oops", "no luck")),
        false => OperationResult::Completed(Some("1".into())),
    });
    BatchResponse {
        results: results.collect(),
        state: (!work.deletes).then(|| format!("{} and {done} more", batch.context.batch).into()),
        actions: work.sends.iter().map(|it| sent(it, now)).collect(),
        ..BatchResponse::default()
    }
}

fn sent(sending: &Sending, now: Timestamp) -> EntityAction {
    let signal = |target: &str, millis: u32| EntityAction::Signal {
        target: target.into(),
        operation: "add".into(),
        input: None,
        scheduled: later(millis, now),
    };
    let start = |instance: &str, millis: u32| EntityAction::Start {
        instance: instance.into(),
        name: "Started".into(),
        version: None,
        input: None,
        scheduled: later(millis, now),
        tags: Default::default(),
        trace: None,
    };
    match sending {
        Sending::Signal { pick, millis } => signal(entity_id(*pick), *millis),
        Sending::SignalNothing => signal("nothing", 0),
        Sending::Start { id, millis } => start(IDS[*id], *millis),
        Sending::StartUnnamed => start("", 0),
    }
}
