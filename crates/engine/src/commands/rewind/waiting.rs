//! Restores what a rewound execution waits for: everything that the earlier execution was waiting for.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use super::super::context::Context;
use super::super::{descendants, locks, timers};
use super::children::Calls;
use super::past::{Past, Request, Scheduled};
use super::{calls, late, withdrawn};
use crate::command::Undo;
use crate::effects::Effect;
use crate::entity::{Caller, CriticalSection, Operation};
use crate::history::entity_event::{self, OperationText};
use crate::history::event::{self, INBOUND};
use crate::instance::{Activity, Child, Hold, InboxMessage, ParentLink, Tags, Timer};
use crate::key::InstanceKey;
use crate::message::{CheckedCall, Creation, MessageBody, RewindChild};
use crate::rewind::RewindOptions;
use crate::tables::TableFault;
use crate::turn::{called_no_entity, impossible_child, nameless_activity};

/// Assigns activities that are still running to the new execution, and closes them in `past`.
pub(super) fn for_running_activities(
    context: &mut Context<'_>,
    key: &InstanceKey,
    old_execution: &ExecutionId,
    events: &[Bytes],
    past: &mut Past,
) -> Result<(), TableFault> {
    let legacy = context.legacy();
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let running = instance.activities.inline.values_mut();
    for activity in running.filter(|it| it.awaited_by == *old_execution) {
        let task_id = past.renumbering.new_id(activity.task_id);
        if task_id != activity.task_id && legacy.repeats_renumbered_activities() {
            continue;
        }
        let open = past.activities.entry(task_id).or_default();
        let scheduled = open
            .iter()
            .position(|it| events[it.index] == activity.event)
            // Source: clients may leave inputs out of the history. The event of the running activity has them.
            .or_else(|| open.iter().position(|it| it.name == activity.name));
        if let Some(scheduled) = scheduled {
            open.remove(scheduled);
            withdrawn::hand_over(activity, instance.execution.clone(), task_id);
        }
    }
    Ok(())
}

/// Schedules the open activities again.
pub(super) fn for_activities(
    context: &mut Context<'_>,
    key: &InstanceKey,
    events: &[Bytes],
    past: &mut Past,
) -> Result<(), TableFault> {
    let at = context.real;
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let execution = instance.execution.clone();
    let open = std::mem::take(&mut past.activities);
    for (task_id, indexes) in open {
        for Scheduled {
            index,
            name,
            version,
        } in indexes
        {
            if name.is_empty() {
                let failed = nameless_activity(at, task_id);
                let failed = InboxMessage::result(execution.clone(), failed);
                instance.inbox.head.push_back(failed);
                continue;
            }
            let version = version
                .filter(|it| !it.is_empty())
                .or_else(|| instance.version.clone());
            let seq = instance.next_seq();
            let activity = Activity {
                task_id,
                name,
                version,
                execution: execution.clone(),
                awaited_by: execution.clone(),
                event: events[index].clone(),
                scheduled_at: at,
            };
            context.effects.push(Effect::ActivityReady {
                key: key.clone(),
                seq,
                name: activity.name.clone(),
                version: activity.version.clone(),
            });
            instance.activities.inline.insert(seq, activity);
        }
    }
    Ok(())
}

/// Arms the pending timers again. Those that are due already fire immediately, in the order of their due times, and ahead
/// of the external events that were sent after those times.
pub(super) fn for_timers(
    context: &mut Context<'_>,
    key: &InstanceKey,
    past: &Past,
) -> Result<(), TableFault> {
    let now = context.now;
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let at = now.of_instance(instance.turn_started_at);
    let execution = instance.execution.clone();
    let waiting = past.timers.iter().map(|(id, due)| (*due, *id));
    let mut waiting: Vec<(Timestamp, i32)> = waiting.collect();
    waiting.sort_unstable();
    let mut index = 0;
    for (fire_at, timer_id) in waiting {
        if fire_at <= at {
            let fired = timers::fired(at, execution.clone(), timer_id, fire_at);
            let inbox = &mut instance.inbox.head;
            let later = inbox.range(index..);
            index += later
                .take_while(|it| !late::is_event_after(it, fire_at))
                .count();
            inbox.insert(index, fired);
            index += 1;
            continue;
        }
        let seq = instance.next_seq();
        instance
            .timers
            .inline
            .insert(seq, Timer { timer_id, fire_at });
        context.effects.push(Effect::TimerArmed {
            key: key.clone(),
            execution: execution.clone(),
            seq,
            fire_at,
        });
    }
    Ok(())
}

/// Resumes pending calls and lock requests in their original order. If the execution `is_inside` a critical section,
/// lock requests are postponed until it has its locks back.
pub(super) fn for_requests(
    context: &mut Context<'_>,
    key: &InstanceKey,
    past: Past,
    is_inside: bool,
) -> Result<(), TableFault> {
    let mut requests: Vec<_> = past.requests.into_iter().collect();
    requests.sort_unstable_by_key(|(_, (index, _))| *index);
    for (id, (_, request)) in requests {
        match request {
            Request::Call {
                operation,
                scheduled,
                input,
                target,
            } => {
                let text = OperationText {
                    request_id: &id,
                    operation: &operation,
                    scheduled,
                    input: input.as_deref(),
                    target: &target,
                };
                call_again(context, key, text)?;
            }
            Request::Lock { lock_set } => {
                let hold = if is_inside {
                    Hold::Postponed
                } else {
                    Hold::Wanted
                };
                let entities = CriticalSection::order(&lock_set);
                lock_again(context, key, id, entities, hold)?;
            }
        }
    }
    Ok(())
}

fn call_again(
    context: &mut Context<'_>,
    key: &InstanceKey,
    text: OperationText<'_>,
) -> Result<(), TableFault> {
    let at = context.real;
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let execution = instance.execution.clone();
    let target = match InstanceId::parse_entity(text.target) {
        Ok(target) => target,
        Err(invalid) => {
            let failed = called_no_entity(at, text.request_id, &invalid);
            let failed = InboxMessage::result(execution, failed);
            instance.inbox.head.push_back(failed);
            return Ok(());
        }
    };
    let text = OperationText {
        target: target.as_str(),
        ..text
    };
    let event = entity_event::operation_called(INBOUND, at, text, (&key.id, &execution));
    let caller = Caller {
        instance: key.id.clone(),
        execution,
    };
    let operation = Operation {
        caller: Some(caller),
        request_id: text.request_id.into(),
        event,
    };
    let call = CheckedCall {
        entity: target.clone(),
        operation,
        due: text.scheduled,
    };
    calls::resume(context, key, call)
}

fn lock_again(
    context: &mut Context<'_>,
    key: &InstanceKey,
    id: Arc<str>,
    entities: Vec<InstanceId>,
    hold: Hold,
) -> Result<(), TableFault> {
    let at = context.real;
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let execution = instance.execution.clone();
    if entities.is_empty() {
        let granted = entity_event::lock_granted(at, &id);
        let granted = InboxMessage::result(execution, granted);
        instance.inbox.head.push_back(granted);
        return Ok(());
    }
    let section = CriticalSection {
        id,
        owner: key.id.clone(),
        execution,
        entities,
    };
    locks::request(context, key, Arc::new(section), hold)
}

/// Requests the locks of the sections that the earlier execution was inside. Call this last, so that the entities learn of
/// the open calls before they are locked.
pub(super) fn for_locks(
    context: &mut Context<'_>,
    key: &InstanceKey,
    sections: BTreeMap<Arc<str>, Vec<InstanceId>>,
) -> Result<(), TableFault> {
    for (id, entities) in sections {
        lock_again(context, key, id, entities, Hold::Regained)?;
    }
    Ok(())
}

/// Asks for the results of children again: see [`super::children`].
pub(super) fn for_children(
    context: &mut Context<'_>,
    key: &InstanceKey,
    old_execution: &ExecutionId,
    events: &[Bytes],
    past: &Past,
    reason: Option<&Bytes>,
    (options, undo): (&RewindOptions, Undo),
) -> Result<(), TableFault> {
    let at = context.real;
    let (calls, legacy) = (Calls::of(events), context.legacy());
    let origin = descendants::origin_for_links(context, key)?;
    for (task_id, (child, failed)) in &past.children {
        let instance = context.tables.instance_mut(key)?.expect("being rewound");
        if let Some(failed) = impossible_child(at, *task_id, child.instance.as_str(), &child.name) {
            let failed = InboxMessage::result(instance.execution.clone(), failed);
            instance.inbox.head.push_back(failed);
            continue;
        }
        let seq = instance.next_seq();
        instance.children.inline.insert(
            seq,
            Child {
                task_id: *task_id,
                instance: child.instance.clone(),
            },
        );
        let execution = instance.execution.clone();
        let info = event::parent_info(
            *task_id,
            &instance.name,
            instance.version.as_deref(),
            &key.id,
            &execution,
        );
        let parent = ParentLink {
            instance: key.id.clone(),
            execution: execution.clone(),
            origin: origin.clone(),
            task_id: *task_id,
            seq,
            info,
        };
        let tags: Tags = child.tags.iter().cloned().collect();
        let creation = Creation {
            execution: ExecutionId::derived(execution.as_str(), seq),
            name: child.name.clone(),
            version: child.version.clone(),
            input: child.input.clone(),
            scheduled_start: None,
            tags: (!tags.is_empty()).then(|| Arc::new(tags)),
            parent: Some(Arc::new(parent)),
            parent_trace: child.trace.clone(),
            request_fingerprint: 0,
        };
        let body = MessageBody::Rewind(Box::new(RewindChild {
            reason: reason.cloned(),
            creation,
            previous: old_execution.clone(),
            previous_task_id: Some(past.renumbering.old_id(*task_id)).filter(|old| old != task_id),
            failed: *failed
                && (calls.has_failure_of(child) || legacy.finds_children_only_by_link()),
            undo,
            reopen: options.reopen,
            drop_kept_events: options.drop_kept_events,
        }));
        context.send(InstanceKey::new(key.hub, child.instance.clone()), body);
    }
    Ok(())
}
