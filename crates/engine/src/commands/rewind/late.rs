//! Keeps the messages that arrive too late for an execution that has ended, so that a rewind can deliver them.
//!
//! These are the results of activities and calls that have succeeded, and external events. They wait in the inbox, because the
//! history ends with ExecutionCompleted. A failure is not kept: its step runs again. Nor is the result of a child, which the child
//! gives again.
//!
//! A rewind addresses the messages to the new execution, so one command has all of them in memory. It therefore keeps only the first
//! results, up to [`RESULTS_MAX`] and [`BYTES_MAX`], and the steps of the others run again.
//!
//! External events are all kept, because they cannot be repeated. Their [limits](LateEvents) only stop clients from adding more. The
//! events beyond the limits stay in their rows, so a rewind delivers them after all results and overdue timers.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Feature, Timestamp};

use super::super::blobs;
use super::super::context::Context;
use super::past::Past;
use crate::history::read::{Stored, read, time_of};
use crate::instance::{Activity, Dialect, InboxMessage, LateEvents, Status};
use crate::key::InstanceKey;
use crate::lists::{map, queue};
use crate::rewind::RewindOptions;
use crate::tables::{TableFault, Tables};

/// Number of results that are kept. All replicas must agree on it, so another value needs a [`Feature`].
pub(super) const RESULTS_MAX: usize = 5_000;

/// Bytes of the events of these results. The same holds for it.
pub(super) const BYTES_MAX: usize = 16 << 20;

/// Returns whether an instance that has ended with this status keeps external events.
fn keeps_events(context: &Context<'_>, status: Status) -> bool {
    match status {
        Status::Failed => !context.legacy().drops_late_events(),
        _ => context.has(Feature::AcknowledgedEvents),
    }
}

/// Returns whether the event is the result of an activity or a call that has succeeded.
pub(crate) fn is_success(event: &Bytes) -> bool {
    matches!(
        read(event),
        Stored::TaskCompleted(_) | Stored::OperationCompleted(_)
    )
}

/// Returns whether the event is an EventRaised.
pub(crate) fn is_raised(event: &Bytes) -> bool {
    matches!(read(event), Stored::Raised(_))
}

/// Returns whether a message is an external event. Clients of `BackendService` can address one to an execution, like a result.
///
/// In the classic dialect, an entity's reply is also such an EventRaised, whose name is the GUID of the request. It is not kept,
/// because it may be a failure, and a rewind repeats the request.
fn is_external(message: &InboxMessage, dialect: Dialect) -> bool {
    let Stored::Raised(name) = read(&message.event) else {
        return false;
    };
    let is_guid = || {
        name.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && name.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
    };
    !(dialect == Dialect::ClassicFramework && message.execution.is_some() && is_guid())
}

/// Handles a message for an instance that has ended: keeps it for a rewind, or drops it.
pub(crate) fn arrive(
    context: &mut Context<'_>,
    key: &InstanceKey,
    message: InboxMessage,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?.expect("it has ended");
    let (status, dialect) = (instance.status, instance.dialect);
    if context.legacy().drops_late_results(status) {
        return Ok(());
    }
    let is_kept = if keeps_events(context, status) && is_external(&message, dialect) {
        count_event(context, key, message.event.len())?
    } else {
        message.execution.is_some() && is_success(&message.event)
    };
    if is_kept {
        queue::push_back(context.tables, key, message)?;
        context.touch(key);
    }
    Ok(())
}

/// Counts an external event of this size for an instance that has ended, and returns whether it is kept.
fn count_event(
    context: &mut Context<'_>,
    key: &InstanceKey,
    bytes: usize,
) -> Result<bool, TableFault> {
    let keeps_all = context.has(Feature::AcknowledgedEvents);
    let instance = context.tables.instance_mut(key)?.expect("it has ended");
    if !keeps_all {
        return Ok(instance.late_events.admit(bytes));
    }
    instance.late_events.add(bytes);
    Ok(true)
}

/// Passes the messages within the limits to `visitor`, in order. Includes external events only if there are `events` to count them in.
/// Stops reading once no other message can be kept.
fn visit_kept(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    mut events: Option<&mut LateEvents>,
    mut visitor: impl FnMut(&InboxMessage),
) -> Result<(), TableFault> {
    let Some(instance) = tables.instance(key)? else {
        return Ok(());
    };
    let (mut unread, dialect) = (instance.inbox.counts(), instance.dialect);
    let (mut results, mut bytes, mut has_room) = (0, 0, true);
    queue::visit(tables, key, |message: &InboxMessage| {
        let takes_results = has_room && unread.results > 0;
        if !takes_results && events.as_ref().is_none_or(|it| it.dropped > 0) {
            return ControlFlow::Break(());
        }
        if let Some(count) = queue::Entry::count(message, &mut unread) {
            *count -= 1;
        }
        let is_kept = match &mut events {
            Some(events) if is_external(message, dialect) => events.admit(message.event.len()),
            _ if message.execution.is_some() && is_success(&message.event) => {
                results += 1;
                bytes += message.event.len();
                has_room = results <= RESULTS_MAX && bytes <= BYTES_MAX;
                has_room
            }
            _ => false,
        };
        if is_kept {
            visitor(message);
        }
        ControlFlow::Continue(())
    })?;
    if let Some(events) = events {
        events.dropped += unread.events;
    }
    Ok(())
}

/// The handling of the external events in the inbox of an instance that has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Events {
    Keep,
    Drop,
}

impl Events {
    /// Returns their handling in a rewind with these options.
    pub(super) fn of(options: &RewindOptions) -> Self {
        match options.drops_late_events() {
            true => Self::Drop,
            false => Self::Keep,
        }
    }
}

/// Clears an inbox, except for the external events beyond the limits. Returns the other messages that are kept, and the tally of all
/// external events. The caller has to rebalance the inbox.
pub(super) fn take(
    context: &mut Context<'_>,
    key: &InstanceKey,
    events: Events,
) -> Result<(Vec<InboxMessage>, LateEvents), TableFault> {
    let (mut kept, mut tally) = (Vec::new(), LateEvents::default());
    let status = context.tables.instance(key)?.expect("it has ended").status;
    let counted = (events == Events::Keep && keeps_events(context, status)).then_some(&mut tally);
    visit_kept(context.tables, key, counted, |it| kept.push(it.clone()))?;
    if tally.dropped == 0 || !context.has(Feature::AcknowledgedEvents) {
        blobs::bury_inbox(context, key, &kept)?;
        queue::clear::<InboxMessage>(context.tables, key)?;
        return Ok((kept, tally));
    }
    let dialect = context.tables.instance(key)?.expect("just read").dialect;
    blobs::bury_from_inbox(context, key, &kept, |it| !is_external(it, dialect))?;
    let mut all = LateEvents::default();
    queue::retain_in_rows(context.tables, key, |message: &InboxMessage| {
        if !is_external(message, dialect) {
            return false;
        }
        all.add(message.event.len());
        all.kept > tally.kept
    })?;
    Ok((kept, all))
}

/// Replaces an instance that was terminated before its first turn, by calling `start`. The new one gets the events that it has kept.
pub(super) fn start_again(
    context: &mut Context<'_>,
    key: &InstanceKey,
    events: Events,
    start: impl FnOnce(&mut Context<'_>) -> Result<(), TableFault>,
) -> Result<(), TableFault> {
    if !context.has(Feature::AcknowledgedEvents) {
        return start(context);
    }
    let (kept, _) = take(context, key, events)?;
    // The rows of the events beyond the limits outlive the record if it no longer refers to them.
    let old = context.tables.instance_mut(key)?.expect("it has ended");
    let beyond_limits = std::mem::take(&mut old.inbox);
    start(context)?;
    let new = context.tables.instance_mut(key)?.expect("just started");
    let mut first = Vec::from(std::mem::replace(&mut new.inbox, beyond_limits).head);
    first.extend(kept.into_iter().map(|it| InboxMessage::event(it.event)));
    queue::prepend(context.tables, key, first)
}

/// Removes the messages that are not kept from the inbox of an instance that has just ended.
pub(crate) fn sift(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let status = context.tables.instance(key)?.expect("it has ended").status;
    if context.legacy().drops_late_results(status) {
        blobs::bury_inbox(context, key, &[])?;
        return queue::clear::<InboxMessage>(context.tables, key);
    }
    let (kept, events) = take(context, key, Events::Keep)?;
    let instance = context.tables.instance_mut(key)?.expect("it has ended");
    instance.late_events = events;
    if instance.inbox.spilled.is_some() {
        return queue::prepend(context.tables, key, kept);
    }
    for message in kept {
        queue::push_back(context.tables, key, message)?;
    }
    Ok(())
}

/// Returns those of the `kept` messages that the new execution gets, in their order of arrival. Results count only if they belong to an
/// open activity or call, which they close in `past`.
pub(super) fn release(
    kept: Vec<InboxMessage>,
    past: &mut Past,
    execution: &ExecutionId,
) -> Vec<InboxMessage> {
    let events = kept.iter().map(|it| it.event.clone()).collect();
    let events = past.renumbering.apply(events);
    let messages = kept.into_iter().zip(events).filter_map(|(old, event)| {
        let is_wanted = match read(&event) {
            Stored::TaskCompleted(id) => past.activities.get_mut(&id).and_then(Vec::pop).is_some(),
            Stored::OperationCompleted(id) => past.requests.remove(&id).is_some(),
            // An event with the name of an open request is its reply, and the request is about to be repeated.
            Stored::Raised(name) => !past.requests.contains_key(&name),
            _ => false,
        };
        is_wanted.then(|| match old.execution {
            Some(_) => InboxMessage::result(execution.clone(), event),
            None => InboxMessage::event(event),
        })
    });
    messages.collect()
}

/// Returns whether a message is an external event that was sent after `due`. A timer with that due time must fire before it, or a
/// rewind would let a late approval beat its timeout.
pub(super) fn is_event_after(message: &InboxMessage, due: Timestamp) -> bool {
    is_raised(&message.event) && time_of(&message.event) > Some(due)
}

/// The work that has outlived an execution, which its history does not show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// Action ids of the activities that have succeeded too late, and whose results a rewind keeps.
    pub late_activities: Vec<i32>,
    /// Request ids of such entity calls.
    pub late_calls: Vec<Arc<str>>,
    /// Action ids of the first activities that are still queued or running.
    pub running_activities: Vec<i32>,
    /// See [`crate::Instance::never_ran`].
    pub never_ran: bool,
    /// Numbers of the first external events that are kept, by name.
    pub event_names: BTreeMap<String, u64>,
}

/// Maximum length of [`Leftovers::event_names`].
const EVENT_NAMES_MAX: usize = 20;

/// Maximum length of [`Leftovers::running_activities`]. A plan lists the others as activities that may run twice.
const RUNNING_MAX: usize = 1_000;

/// Returns the leftovers of an instance. They are empty unless it has ended.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn leftovers(tables: &mut dyn Tables, key: &InstanceKey) -> Result<Leftovers, TableFault> {
    let mut found = Leftovers::default();
    let Some(instance) = tables.instance(key)?.filter(|it| it.status.is_terminal()) else {
        return Ok(found);
    };
    found.never_ran = instance.never_ran();
    let execution = instance.execution.clone();
    let mut tally = (instance.late_events.kept > 0).then(LateEvents::default);
    let names = &mut found.event_names;
    visit_kept(tables, key, tally.as_mut(), |kept| {
        match read(&kept.event) {
            Stored::Raised(name) if names.len() < EVENT_NAMES_MAX || names.contains_key(&*name) => {
                *names.entry(name.to_string()).or_default() += 1;
            }
            Stored::TaskCompleted(id) => found.late_activities.push(id),
            Stored::OperationCompleted(id) => found.late_calls.push(id),
            _ => {}
        }
    })?;
    let running = map::first::<Activity>(tables, key, RUNNING_MAX)?.into_iter();
    let running = running.filter(|(_, it)| it.awaited_by == execution);
    found.running_activities = running.map(|(_, it)| it.task_id).collect();
    Ok(found)
}
