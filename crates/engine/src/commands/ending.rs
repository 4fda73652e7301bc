//! Ends an instance, whether its orchestrator has completed or a client has terminated it.

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId};

use super::context::Context;
use super::rewind::late;
use super::{descendants, locks};
use crate::cancel;
use crate::effects::Effect;
use crate::history::event;
use crate::instance::{Activity, Child, Status, Timer};
use crate::key::InstanceKey;
use crate::lists::map;
use crate::message::{ChildEnd, MessageBody};
use crate::tables::TableFault;

pub(crate) struct End {
    pub(crate) status: Status,
    pub(crate) output: Option<Bytes>,
    pub(crate) failure: Option<Bytes>,
    pub(crate) parent: Parent,
    /// Whether its activities are dropped. No execution waits for them, and a termination is meant to stop the instance's work.
    pub(crate) is_termination: bool,
}

/// How the parent learns that the instance has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parent {
    /// [`end`] sends the message to the parent.
    IsTold,
    /// The client that computed the turn has put a message to the parent into it.
    IsToldByClient,
    /// The client that computed the turn has left that message out, because no parent waits for the result.
    GetsNoResult,
}

/// Terminates the children, too, with the given output.
pub(crate) struct Recursion {
    pub(crate) output: Option<Bytes>,
    /// Whether they end without a last turn.
    pub(crate) at_once: bool,
}

impl Recursion {
    /// Returns the message that terminates one child: (parent, execution, number).
    pub(crate) fn message(&self, child: (InstanceId, ExecutionId, u64)) -> MessageBody {
        MessageBody::Terminate {
            output: self.output.clone(),
            recurse: true,
            only_child_of: Some(child),
            at_once: self.at_once,
        }
    }
}

/// Makes the instance terminal: stores the result, clears its inbox and timers, releases its locks, and notifies its
/// parent and children. Its [`late`] messages stay for a rewind. The caller has already appended the last events to
/// the history.
pub(crate) fn end(
    context: &mut Context<'_>,
    key: &InstanceKey,
    end: End,
    recursion: Option<Recursion>,
) -> Result<(), TableFault> {
    let real = context.real;
    let at = context.tables.partition_mut().horizon.record_end(real);
    let instance = context
        .tables
        .instance_mut(key)?
        .expect("the instance that ends exists");
    instance.status = end.status;
    instance.output.clone_from(&end.output);
    instance.failure.clone_from(&end.failure);
    instance.completed_at = Some(at);
    instance.touch(at);
    instance.replay_pending = false;
    let execution = instance.execution.clone();
    late::sift(context, key)?;
    map::clear::<Timer>(context.tables, key)?;
    if end.is_termination {
        drop_activities(context, key)?;
    }
    match recursion {
        Some(recursion) => terminate_children(context, key, &recursion)?,
        None => descendants::detach_children(context, key)?,
    }
    locks::release_all(context, key, &execution)?;
    let (output, failure) = (end.output.as_ref(), end.failure.as_ref());
    match end.parent {
        Parent::IsTold => notify_parent(context, key, end.status, output, failure)?,
        Parent::IsToldByClient => {}
        Parent::GetsNoResult => descendants::owe_report(context, key)?,
    }
    descendants::settle(context, key)?;
    context
        .effects
        .push(Effect::StatusChanged { key: key.clone() });
    context.touch(key);
    Ok(())
}

/// Drops the activities of an instance, whether they are queued or running.
pub(crate) fn drop_activities(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    if context
        .tables
        .instance(key)?
        .is_some_and(|it| !it.activities.is_empty())
    {
        map::clear::<Activity>(context.tables, key)?;
        context
            .effects
            .push(Effect::ActivitiesVoided { key: key.clone() });
    }
    Ok(())
}

/// Sends a termination to all children without a result. The instance no longer waits for them, so its orchestrator never
/// sees them fail.
pub(crate) fn terminate_children(
    context: &mut Context<'_>,
    key: &InstanceKey,
    recursion: &Recursion,
) -> Result<(), TableFault> {
    let parent = context.tables.instance(key)?.expect("the parent exists");
    let execution = parent.execution.clone();
    for (seq, child) in map::first::<Child>(context.tables, key, usize::MAX)? {
        let body = recursion.message((key.id.clone(), execution.clone(), seq));
        context.send(InstanceKey::new(key.hub, child.instance), body);
    }
    descendants::detach_children(context, key)
}

/// Tells the parent's execution, if there is one, how its child ended.
pub(crate) fn notify_parent(
    context: &mut Context<'_>,
    key: &InstanceKey,
    status: Status,
    output: Option<&Bytes>,
    failure: Option<&Bytes>,
) -> Result<(), TableFault> {
    let end = match (status, failure) {
        (Status::Completed, _) => ChildEnd::Completed(output.cloned()),
        (_, Some(failure)) => ChildEnd::Failed(failure.clone()),
        (_, None) => ChildEnd::Failed(synthesised_failure(key, status, output)),
    };
    tell_parent(context, key, end)
}

/// Tells the current parent how its child ended. After a rewind, that is another execution than the one that started
/// the child.
pub(crate) fn tell_parent(
    context: &mut Context<'_>,
    key: &InstanceKey,
    end: ChildEnd,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?;
    let Some(parent) = instance.and_then(|instance| instance.parent.clone()) else {
        return Ok(());
    };
    let end = match end {
        ChildEnd::Failed(cause) if instance.is_some_and(|it| it.cancellation.is_some()) => {
            ChildEnd::Failed(cancel::events::failure_for_parent(&cause))
        }
        other => other,
    };
    descendants::before_result(context, key)?;
    let body = MessageBody::ChildEnded {
        execution: parent.execution.clone(),
        seq: parent.seq,
        end,
    };
    context.send(InstanceKey::new(key.hub, parent.instance.clone()), body);
    Ok(())
}

/// Creates failure details for an instance that ended without any. Source: SDKs read the failure details of a child
/// without checking that there are any.
fn synthesised_failure(key: &InstanceKey, status: Status, output: Option<&Bytes>) -> Bytes {
    let (error_type, verb) = match status {
        Status::Terminated => ("OrchestrationTerminated", "was terminated"),
        Status::Canceled => ("OrchestrationCanceled", "was canceled"),
        Status::Failed => ("OrchestrationFailed", "failed"),
        Status::Completed | Status::Running | Status::Pending | Status::Suspended => {
            ("Unknown", "ended")
        }
    };
    let text = output
        .map(|it| String::from_utf8_lossy(it))
        .unwrap_or_default();
    let message = if text.is_empty() {
        format!("the sub-orchestration '{}' {verb}", key.id)
    } else {
        format!("the sub-orchestration '{}' {verb}: {text}", key.id)
    };
    event::failure_details(error_type, &message)
}
