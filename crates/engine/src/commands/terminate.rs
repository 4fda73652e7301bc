//! Terminates instances on behalf of clients and other orchestrations.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use longhaul_types::{Feature, Timestamp, limits};

use super::context::Context;
use super::descendants;
use super::ending::{self, End, Parent, Recursion};
use crate::cancel::RetryWatch;
use crate::effects::{Effect, Reply};
use crate::history::read::{termination_output, time_of};
use crate::history::{event, frame};
use crate::instance::{Hold, InboxKind, InboxMessage, Status};
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::tables::TableFault;

/// How long a termination waits for a worker. The last turn only lets the worker log the end and close its spans, so the
/// wait is short.
const WORKER_TIMEOUT: Duration = Duration::from_secs(5);

/// A request to terminate an instance.
pub(crate) struct Request {
    pub(crate) output: Option<Bytes>,
    /// Whether its children are terminated, too.
    pub(crate) recurse: bool,
    /// Whether it ends without a last turn.
    pub(crate) at_once: bool,
}

impl Request {
    /// Returns the request that a message stands for; `None` if it is no termination.
    pub(crate) fn of(message: &InboxMessage) -> Option<Self> {
        let InboxKind::Terminated { recurse } = message.kind else {
            return None;
        };
        Some(Self {
            output: termination_output(&message.event),
            recurse,
            at_once: false,
        })
    }

    pub(crate) fn recursion(&self) -> Option<Recursion> {
        self.recurse.then(|| Recursion {
            output: self.output.clone(),
            at_once: self.at_once,
        })
    }
}

/// Terminates an instance. One that has begun gets an ExecutionTerminated event, upon which its orchestrator ends it, or
/// else [`end_overdue`] does.
/// One that has not begun is ended immediately, because there may never be a worker that can run it. A rewound instance
/// that waits for its locks is ended immediately, too, because it has no turns until it has them. So is one whose cancellation
/// holds its messages back.
///
/// If the first turn is leased when the instance is ended immediately, its completion will be stale.
///
/// An instance that has finished keeps its status, but the work that it has left is stopped.
pub(crate) fn request(
    context: &mut Context<'_>,
    key: &InstanceKey,
    mut request: Request,
) -> Result<Reply, TableFault> {
    let at = context.real;
    let legacy = context.legacy();
    if legacy.needs_worker_to_terminate() {
        request.at_once = false;
    }
    let terminated = event::execution_terminated(at, request.output.as_deref(), request.recurse);
    let terminated = context.name_caller(terminated);
    let tracks_descendants = context.has(Feature::Descendants);
    if let Some(recursion) = request.recursion() {
        descendants::terminate_detached(context, key, &recursion)?;
    }
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    if instance.status.is_terminal() {
        if tracks_descendants {
            ending::drop_activities(context, key)?;
            descendants::settle(context, key)?;
        }
        return Ok(Reply::Done);
    }
    let cancellation = instance.cancellation.as_ref();
    let has_no_turn = instance.regains_locks()
        || cancellation.is_some_and(|it| it.withholds_turns() || it.unread > 0);
    if request.at_once || instance.status == Status::Pending || has_no_turn {
        end_now(context, key, Some(terminated), &request)?;
        return Ok(Reply::Done);
    }
    if instance.is_terminating() && !legacy.needs_worker_to_terminate() {
        // The first termination counts, but it must not spare the children from a recursive one.
        if tracks_descendants
            && request.recurse
            && let Some((event, first)) = waiting(context, key)?.filter(|(_, it)| !it.recurse)
        {
            request.output = first.output;
            end_now(context, key, Some(event), &request)?;
        }
        return Ok(Reply::Done);
    }
    let kind = InboxKind::Terminated {
        recurse: request.recurse,
    };
    context.push_from_client(key, kind, terminated)?;
    context.effects.push(deadline(key, at));
    pass_to_children(context, key)?;
    Ok(Reply::Done)
}

/// Returns the effect by which the server ends an instance whose termination has waited for a worker since `since`.
pub(crate) fn deadline(key: &InstanceKey, since: Timestamp) -> Effect {
    Effect::TerminationArmed {
        key: key.clone(),
        at: since + WORKER_TIMEOUT,
    }
}

/// Terminates the children of an instance for which a recursive termination waits. Without a turn for each level, the
/// termination overtakes a chain of children that still grows.
pub(crate) fn pass_to_children(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    if context.legacy().needs_worker_to_terminate()
        || context
            .tables
            .instance(key)?
            .is_none_or(|it| it.children.is_empty())
    {
        return Ok(());
    }
    match waiting(context, key)?.and_then(|(_, request)| request.recursion()) {
        Some(recursion) => ending::terminate_children(context, key, &recursion),
        None => Ok(()),
    }
}

/// Ends instances whose termination has waited for a worker for long enough. Arms the others again.
pub(crate) fn end_overdue(
    context: &mut Context<'_>,
    keys: Vec<InstanceKey>,
) -> Result<Reply, TableFault> {
    for key in keys {
        let Some((event, request)) = waiting(context, &key)? else {
            continue;
        };
        // A termination from the future has the time of a wrong clock.
        let since = time_of(&event).filter(|since| *since <= context.real);
        match since.filter(|since| *since + WORKER_TIMEOUT > context.real) {
            Some(since) => context.effects.push(deadline(&key, since)),
            None => end_now(context, &key, Some(event), &request)?,
        }
    }
    Ok(Reply::Done)
}

/// Ends an instance at once if a termination waits in its inbox.
pub(crate) fn end_if_waiting(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    match waiting(context, key)? {
        Some((event, request)) => end_now(context, key, Some(event), &request),
        None => Ok(()),
    }
}

/// Returns the termination in the inbox, if there is one.
fn waiting(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Option<(Bytes, Request)>, TableFault> {
    if context
        .tables
        .instance(key)?
        .is_none_or(|it| !it.is_terminating())
    {
        return Ok(None);
    }
    let is_termination = |it: &InboxMessage| matches!(it.kind, InboxKind::Terminated { .. });
    let message = queue::find_last(context.tables, key, is_termination)?;
    Ok(message.and_then(|message| Some((message.event.clone(), Request::of(&message)?))))
}

/// Ends a live instance without a turn of its orchestrator, unless it is in a critical section. An instance that still
/// waits for locks loses those that it has got so far. Its orchestrator does not know of them yet or, after a rewind,
/// has lost them once before.
pub(crate) fn force(
    context: &mut Context<'_>,
    key: &InstanceKey,
    reason: Option<&Bytes>,
) -> Result<Reply, TableFault> {
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    let mut sections = instance.locks.values();
    if instance.status.is_terminal() || sections.any(|locks| locks.hold == Hold::Granted) {
        return Ok(Reply::Rejected);
    }
    let terminated = event::execution_terminated(context.real, reason.map(|it| &it[..]), false);
    let terminated = context.name_caller(terminated);
    let request = Request {
        output: reason.cloned(),
        recurse: false,
        at_once: true,
    };
    end_now(context, key, Some(terminated), &request)?;
    Ok(Reply::Done)
}

/// Appends the last events to the history and ends the instance. A leased turn becomes stale. `terminated` is the
/// ExecutionTerminated event, unless the history has it already.
pub(crate) fn end_now(
    context: &mut Context<'_>,
    key: &InstanceKey,
    terminated: Option<Bytes>,
    request: &Request,
) -> Result<(), TableFault> {
    let output = request.output.as_ref();
    let (now, real) = (context.now, context.real);
    let instance = context.tables.instance_mut(key)?.expect("just seen");
    let at = now.of_instance(instance.turn_started_at);
    let result = output.map(|it| &it[..]);
    let completed =
        event::execution_completed(event::INBOUND, real, Status::Terminated, result, None);
    let mut events = Vec::with_capacity(4);
    if instance.history.events == 0 {
        let started = instance.inbox.front();
        let started = started.expect("a generation that has not begun has its ExecutionStarted");
        events.extend([event::orchestrator_started(at), started.event.clone()]);
        instance.turn_started_at = Some(at);
    }
    events.extend(terminated.into_iter().chain([completed]));
    let mut episode = BytesMut::new();
    for event in &events {
        frame(&mut episode, event);
    }
    instance.turns += 1;
    if let Some(cancellation) = &mut instance.cancellation {
        (cancellation.unread, cancellation.retry_watch) = (0, RetryWatch::Off);
    }
    let run = instance.history.append(
        episode.freeze(),
        events.len() as u64,
        limits::HISTORY_SEAL_BYTES,
    );
    let (rows, sealed) = (instance.history_rows().clone(), instance.history.sealed);
    if let Some(run) = run {
        context.tables.put_history(key, &rows, sealed - 1, run);
    }
    context
        .effects
        .push(Effect::TurnVoided { key: key.clone() });
    let end = End {
        status: Status::Terminated,
        output: output.cloned(),
        failure: None,
        parent: Parent::IsTold,
        is_termination: true,
    };
    ending::end(context, key, end, request.recursion())
}
