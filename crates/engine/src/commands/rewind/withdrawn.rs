//! Keeps the actions of the turn that failed from taking effect twice.
//!
//! Any of these actions may be a reaction to the failure, so a rewind has to remove all of them from the history. The others do not
//! depend on the failed step, so the replay decides them again in its first turn. They are recorded in the history as usual, but not
//! carried out. Instead, the new execution takes over what the earlier one has started:
//!
//! | action | when the first turn repeats it |
//! |---|---|
//! | signal, sent event | it is not sent |
//! | activity | it gives its result, or continues to run; it runs again only if it has failed |
//! | entity call | it gives its result, or is [checked](super::calls) |
//! | child | it [follows its parent](super::children) |
//!
//! Actions in later turns follow from the steps that have run again, as in a `finally` block, and are carried out.
//!
//! The same holds for the actions that a worker has decided after a termination. A child among them that was terminated too continues.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, InstanceId};

use super::super::context::Context;
use super::actions::{Action, WorkKind, key_of_success};
use super::late::{BYTES_MAX, RESULTS_MAX};
use super::{calls, renumber};
use crate::command::{CompleteTurn, Ending, Outgoing, Undo};
use crate::history::read::{Stored, id_of, operation_name, read};
use crate::history::{Frames, frame};
use crate::instance::{
    Activity, Child, InboxMessage, Instance, ParentLink, ResultKey, Status, Withdrawn,
};
use crate::key::InstanceKey;
use crate::lists::{map, queue};
use crate::message::{CheckedCall, Creation, Message, MessageBody, RewindChild};
use crate::tables::TableFault;

/// The actions of a turn that repeat withdrawn ones.
pub(crate) struct Repeated {
    /// The framed events that the turn adds to the history.
    pub(crate) history: Bytes,
    pub(crate) actions: Vec<Takeover>,
}

/// Work of an earlier execution that the current one waits for from now on.
pub(crate) enum Takeover {
    Result(Bytes),
    /// A running activity: its number in the instance, and its new action id.
    Activity(u64, i32),
    Call(CheckedCall),
    Child {
        instance: InstanceId,
        task_id: i32,
        creation: Box<Creation>,
        earlier: Withdrawn,
    },
}

/// Returns those of the `indexes` that are actions, as far as they fit into the limits.
pub(super) fn select(events: &[Bytes], indexes: Vec<usize>) -> BTreeSet<usize> {
    let mut bytes = 0;
    let actions = indexes.into_iter();
    let actions = actions.filter(|it| Action::of(&events[*it]).is_some());
    let fitting = actions.take(RESULTS_MAX).take_while(|it| {
        bytes += events[*it].len();
        bytes <= BYTES_MAX
    });
    fitting.collect()
}

/// Remembers the actions of the instance's current execution, with the results that they have among the `late` messages.
pub(super) fn remember<'a>(
    instance: &mut Instance,
    events: impl Iterator<Item = &'a Bytes>,
    late: &[InboxMessage],
) {
    let results = late.iter();
    let results = results.filter_map(|it| Some((key_of_success(&it.event)?, &it.event)));
    let results = BTreeMap::from_iter(results);
    // Copies, because a slice would keep a whole run of the history in memory.
    let withdrawn = events.map(|event| {
        let awaits = Action::of(event).and_then(|it| it.result_key(id_of(event)));
        let result = awaits.as_ref().and_then(|it| results.get(it));
        Withdrawn {
            execution: instance.execution.clone(),
            event: Bytes::copy_from_slice(event),
            result: result.map(|it| Bytes::copy_from_slice(it)),
            awaits,
            follows_termination: instance.status == Status::Terminated,
        }
    });
    let mut withdrawn: Vec<Withdrawn> = withdrawn.collect();
    instance.edit_handover(|handover| {
        // Those of an earlier rewind are left if its first turn has ended the instance. They get the remaining room.
        let mut bytes: usize = withdrawn.iter().map(size).sum();
        let room = RESULTS_MAX.saturating_sub(withdrawn.len());
        let earlier = handover.withdrawn.drain(..).take(room);
        withdrawn.extend(earlier.take_while(|it| {
            bytes += size(it);
            bytes <= BYTES_MAX
        }));
        handover.withdrawn = withdrawn;
    });
}

fn size(withdrawn: &Withdrawn) -> usize {
    withdrawn.event.len() + withdrawn.result.as_ref().map_or(0, Bytes::len)
}

/// Keeps a result for an earlier execution if it is the success of a withdrawn action, and fits into the limit.
pub(crate) fn keep_result(instance: &mut Instance, execution: &ExecutionId, event: Bytes) {
    let Some(handover) = &mut instance.handover else {
        return;
    };
    let results = handover
        .withdrawn
        .iter()
        .filter_map(|it| it.result.as_ref());
    let bytes = event.len() + results.map(Bytes::len).sum::<usize>();
    let Some(key) = key_of_success(&event).filter(|_| bytes <= BYTES_MAX) else {
        return;
    };
    let is_meant =
        |it: &&mut Withdrawn| it.awaits.as_ref() == Some(&key) && it.execution == *execution;
    if let Some(withdrawn) = handover.withdrawn.iter_mut().find(is_meant) {
        withdrawn.result = Some(event);
    }
}

/// Removes the activities and messages that repeat withdrawn actions from a turn that is being committed.
pub(crate) fn take_repeated(
    context: &mut Context<'_>,
    key: &InstanceKey,
    turn: &mut CompleteTurn,
) -> Result<Repeated, TableFault> {
    let mut repeated = Repeated {
        history: match &turn.computed {
            Some(computed) => turn.facts.slice(..computed.history_bytes as usize),
            None => turn.facts.clone(),
        },
        actions: Vec::new(),
    };
    let instance = context.tables.instance_mut(key)?.expect("it has a turn");
    // If a client continues as new, the history of its turn belongs to the next generation.
    let has_continued = turn
        .computed
        .as_ref()
        .is_some_and(|it| it.succession.is_some());
    if instance.handover.is_none() || has_continued {
        return Ok(repeated);
    }
    let lacks_inputs = instance.dialect.is_written_by_clients();
    let identify = |event: &Bytes, execution: &ExecutionId, follows_termination: bool| {
        let identity = match follows_termination {
            true => identity_without_id(event, execution, &key.id),
            false => identity(event, execution, lacks_inputs),
        };
        (follows_termination, identity)
    };
    let mut withdrawn = BTreeMap::<_, VecDeque<Withdrawn>>::new();
    for it in instance.edit_handover(|it| std::mem::take(&mut it.withdrawn)) {
        let identity = identify(&it.event, &it.execution, it.follows_termination);
        withdrawn.entry(identity).or_default().push_back(it);
    }
    let mut running = BTreeMap::new();
    map::visit(context.tables, key, |seq, it: &Activity| {
        running.insert((it.awaited_by.clone(), it.task_id), seq);
        ControlFlow::Continue(())
    })?;

    let mut indexes = message_indexes(&turn.messages);
    let mut messages: Vec<_> = turn.messages.drain(..).map(Some).collect();
    let (mut history, mut taken_activities) = (BytesMut::new(), BTreeSet::new());
    for mut event in Frames::new(repeated.history.clone()).map_while(Result::ok) {
        if let Some(action) = Action::of(&event) {
            let (id, index) = (id_of(&event), next_index(&mut indexes, &action));
            let earlier = [false, true].into_iter().find_map(|follows_termination| {
                let identity = identify(&event, &turn.execution, follows_termination);
                withdrawn.get_mut(&identity)?.pop_front()
            });
            if let Some(earlier) = earlier {
                if action.kind == WorkKind::Activity {
                    let takeover = of_activity(&earlier, id, &mut running);
                    taken_activities.extend(takeover.is_some().then_some(id));
                    repeated.actions.extend(takeover);
                } else if let Some(message) = index.and_then(|it| messages[it].take()) {
                    if action.kind == WorkKind::Child {
                        // The history must name the child that exists.
                        event = renumber::with_id(&earlier.event, id);
                    }
                    repeated.actions.extend(of_message(earlier, message));
                }
            }
        }
        frame(&mut history, &event);
    }
    repeated.history = history.freeze();
    turn.messages = messages.into_iter().flatten().collect();
    turn.activities
        .retain(|it| !taken_activities.remove(&it.task_id));

    // A replay that has failed or was terminated may not have got as far as the others.
    if let Some(Ending::Terminal {
        status: Status::Failed | Status::Terminated,
        ..
    }) = turn.ending
    {
        let instance = context.tables.instance_mut(key)?.expect("it has a turn");
        instance.edit_handover(|it| it.withdrawn = withdrawn.into_values().flatten().collect());
    }
    Ok(repeated)
}

/// Returns a value that is equal for two actions if one repeats the other. Their action ids may differ, because reactions to the
/// failure are missing from the replay. They only count where the history may lack the input.
fn identity(
    event: &Bytes,
    execution: &ExecutionId,
    lacks_inputs: bool,
) -> Option<(Action, Option<i32>)> {
    let mut action = Action::of(event)?;
    if action.kind == WorkKind::Child {
        // Source: by default, the Durable Task Framework and this server derive the id of a child from the parent's execution.
        let suffix = action.target.as_ref()?.strip_prefix(execution.as_str());
        if let Some(suffix) = suffix.filter(|it| it.starts_with(':')) {
            action.target = Some(suffix.to_owned());
        }
    }
    let is_task = matches!(action.kind, WorkKind::Activity | WorkKind::Child);
    let id = (lacks_inputs && is_task && action.input.is_none()).then(|| id_of(event));
    Some((action, id))
}

/// Does the same as [`identity`] for an action whose id is known to change, so that nothing that derives from the id counts.
fn identity_without_id(
    event: &Bytes,
    execution: &ExecutionId,
    parent: &InstanceId,
) -> Option<(Action, Option<i32>)> {
    let mut action = Action::of(event)?;
    // Source: the default id of a child is the action id, after the parent's execution or, in Python, after the parent's id.
    let is_derived = |child: &mut String| {
        child.rsplit_once(':').is_some_and(|(prefix, id)| {
            [execution.as_str(), parent.as_str()].contains(&prefix)
                && u32::from_str_radix(id, 16).is_ok()
        })
    };
    if action.kind == WorkKind::Child {
        action.target.take_if(is_derived);
    }
    Some((action, None))
}

/// The receiver of a message, and the name of its orchestration, operation or event.
type Address = (InstanceId, Arc<str>);

/// Returns the indexes of a turn's messages. Those with the same address are in the order of their events in the history.
fn message_indexes(messages: &[Outgoing]) -> BTreeMap<Address, VecDeque<usize>> {
    let mut indexes = BTreeMap::<_, VecDeque<usize>>::new();
    for (index, outgoing) in messages.iter().enumerate() {
        let (target, name) = match outgoing {
            Outgoing::Child { key, creation, .. } => (key, creation.name.clone()),
            Outgoing::Message(Message { target, body }) => match body {
                MessageBody::Operation { operation, .. } => {
                    (target, operation_name(&operation.event).into())
                }
                MessageBody::Event(event) | MessageBody::OperationResult { event, .. } => {
                    match read(event) {
                        Stored::Raised(name) => (target, name),
                        _ => continue,
                    }
                }
                _ => continue,
            },
            Outgoing::Lock(_) | Outgoing::Unlock { .. } | Outgoing::Parent(_) => continue,
        };
        let address = (target.id.clone(), name);
        indexes.entry(address).or_default().push_back(index);
    }
    indexes
}

/// Returns the index of the message that carries out the next action of the turn; `None` if it has none.
fn next_index(indexes: &mut BTreeMap<Address, VecDeque<usize>>, action: &Action) -> Option<usize> {
    let target = action.target.as_deref()?;
    let target = match action.kind {
        WorkKind::EntityCall | WorkKind::Signal => InstanceId::parse_entity(target).ok()?,
        WorkKind::Activity | WorkKind::Child | WorkKind::SentEvent => InstanceId::trusted(target),
    };
    indexes.get_mut(&(target, action.name.clone()))?.pop_front()
}

/// Returns `None` if the activity has to run again.
fn of_activity(
    earlier: &Withdrawn,
    id: i32,
    running: &mut BTreeMap<(ExecutionId, i32), u64>,
) -> Option<Takeover> {
    match (&earlier.result, &earlier.awaits) {
        (Some(result), _) => Some(Takeover::Result(renumber::with_id(result, id))),
        (None, Some(ResultKey::Activity(old_id))) => {
            let seq = running.remove(&(earlier.execution.clone(), *old_id))?;
            Some(Takeover::Activity(seq, id))
        }
        (None, _) => None,
    }
}

/// Returns `None` if there is nothing to wait for.
fn of_message(earlier: Withdrawn, message: Outgoing) -> Option<Takeover> {
    if let Some(result) = earlier.result {
        return Some(Takeover::Result(result));
    }
    match message {
        Outgoing::Child {
            task_id, creation, ..
        } => Some(Takeover::Child {
            instance: InstanceId::trusted(Action::of(&earlier.event)?.target?),
            task_id,
            creation,
            earlier,
        }),
        Outgoing::Message(Message {
            target,
            body: MessageBody::Operation { operation, due, .. },
        }) if operation.caller.is_some() => Some(Takeover::Call(CheckedCall {
            entity: target.id,
            operation,
            due,
        })),
        _ => None,
    }
}

/// Lets the current execution wait for the work that it has repeated.
pub(crate) fn take_over(
    context: &mut Context<'_>,
    key: &InstanceKey,
    actions: Vec<Takeover>,
) -> Result<(), TableFault> {
    for action in actions {
        let instance = context.tables.instance_mut(key)?.expect("it has a turn");
        let execution = instance.execution.clone();
        match action {
            Takeover::Result(event) => {
                queue::push_back(context.tables, key, InboxMessage::result(execution, event))?;
            }
            Takeover::Activity(seq, task_id) => {
                // The turn spills the list again when it ends.
                map::load::<Activity>(context.tables, key)?;
                let instance = context.tables.instance_mut(key)?.expect("it has a turn");
                let activity = instance.activities.inline.get_mut(&seq);
                hand_over(activity.expect("just seen"), execution, task_id);
            }
            Takeover::Call(call) => calls::resume(context, key, call)?,
            Takeover::Child {
                instance: child,
                task_id,
                mut creation,
                earlier,
            } => {
                let Some(link) = creation.parent.take() else {
                    continue;
                };
                let seq = instance.next_seq();
                let awaited = Child {
                    task_id,
                    instance: child.clone(),
                };
                instance.children.inline.insert(seq, awaited);
                let link = Arc::unwrap_or_clone(link);
                let origin = super::super::descendants::origin_for_links(context, key)?;
                creation.parent = Some(Arc::new(ParentLink {
                    seq,
                    origin,
                    ..link
                }));
                let body = MessageBody::Rewind(Box::new(RewindChild {
                    reason: None,
                    creation: *creation,
                    previous: earlier.execution,
                    previous_task_id: Some(id_of(&earlier.event)),
                    failed: false,
                    undo: Undo::UnhandledFailures,
                    reopen: earlier.follows_termination,
                    drop_kept_events: false,
                }));
                context.send(InstanceKey::new(key.hub, child), body);
            }
        }
    }
    Ok(())
}

/// Directs the result of a running activity to an action of another execution.
pub(super) fn hand_over(activity: &mut Activity, execution: ExecutionId, task_id: i32) {
    activity.awaited_by = execution;
    if activity.task_id != task_id {
        activity.task_id = task_id;
        activity.event = renumber::with_id(&activity.event, task_id);
    }
}
