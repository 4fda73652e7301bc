//! Estimates the memory that a command needs on its way from the leader to the disk.
//!
//! A committed entry is applied by every replica, and again after a crash, so an entry that does not fit stops the partition for good.
//! Leaders therefore check these estimates before they propose. [`crate::apply()`] never uses them, so they can change in any release.
//!
//! An estimate leaves out the earlier content of the records that the command changes.

use bytes::Bytes;

use crate::command::{
    ActivityDraft, Command, CompleteBatch, CompleteTurn, Ending, Outgoing, StateChange,
};
use crate::commands::rewind::{Effort, effort};
use crate::dispatch::TurnContext;
use crate::entity::CriticalSection;
use crate::instance::Tags;
use crate::key::InstanceKey;
use crate::message::{ChildEnd, Creation, Message, MessageBody};
use crate::read_budget::{ReadBudget, load_record};
use crate::rewind::RewindOptions;
use crate::tables::{TableFault, Tables};
use crate::turn::{Action, TurnResponse};

/// Number of copies of a command's bytes that can exist at once. The command, its entry and the log's buffer have one each. It is
/// stored in up to two rows, such as a history and an activity, and each is encoded, put into a batch, and put into a write buffer.
pub const COPIES: usize = 10;

/// The same for bytes that are read from one row and written to another, without being in the log.
const ROW_COPIES: usize = 5;

/// Memory for each event of a history while a rewind analyzes it, in bytes.
const ANALYZED_EVENT: usize = 768;

/// Approximate size of a command, message or action without its payloads, in bytes.
const REST: usize = 200;

/// Size of a record without its payloads, with its index rows and effects, in bytes.
const RECORD: usize = 4 * REST;

/// Size of a tag besides its key and value, in bytes.
const TAG_REST: usize = 32;

/// Size of a reason or output up to which it does not matter how many children get it, in bytes.
const SHORT_TEXT_MAX: usize = 1 << 10;

/// Returns the memory that a command needs, in bytes.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn estimate(tables: &mut dyn Tables, command: &Command) -> Result<usize, TableFault> {
    let of_state = match command {
        Command::Once { command, .. } | Command::By { command, .. } => {
            return estimate(tables, command);
        }
        Command::Rewind { key, reason, .. } => of_rewind(
            effort(tables, key, &RewindOptions::default())?,
            reason.as_ref(),
        ),
        Command::RewindWith {
            key,
            reason,
            options,
            ..
        } => of_rewind(effort(tables, key, options)?, reason.as_ref()),
        Command::Restart { key, .. } => tables.instance(key)?.map_or(0, |it| {
            COPIES * (RECORD + len(it.input.as_ref()) + tags_size(it.tags.as_deref()))
        }),
        Command::Terminate {
            key,
            output,
            recurse: true,
        } => of_children(tables, key, output.as_ref())?,
        Command::Cancel { key, request } => of_children(tables, key, request.reason.as_ref())?,
        _ => 0,
    };
    Ok(COPIES * size(command) + of_state)
}

/// Returns whether the leader needs the [`estimate`] of a command, because its [`size`] says too little. Terminations and
/// cancellations with a short text are not among these, because they must remain possible on any node.
#[must_use]
pub fn depends_on_state(command: &Command) -> bool {
    match command {
        Command::Once { command, .. } | Command::By { command, .. } => depends_on_state(command),
        Command::Rewind { .. } | Command::RewindWith { .. } | Command::Restart { .. } => true,
        Command::Terminate {
            output, recurse, ..
        } => *recurse && len(output.as_ref()) > SHORT_TEXT_MAX,
        Command::Cancel { request, .. } => len(request.reason.as_ref()) > SHORT_TEXT_MAX,
        _ => false,
    }
}

fn of_rewind(effort: Option<Effort>, reason: Option<&Bytes>) -> usize {
    let Some(it) = effort else {
        return 0;
    };
    let (children, their_events) = it.children;
    // Outlines and runs exist as they were read, renumbered, and framed again.
    let analysis = it.events * ANALYZED_EVENT + 3 * (it.outlines + it.largest_run);
    // A child's input and tags go into two rows.
    let rows = it.written + it.resumed + their_events;
    let work = it.open * REST + children * (RECORD + len(reason));
    analysis + ROW_COPIES * rows + COPIES * work
}

/// Returns the memory for passing a reason or output to the children of an instance.
fn of_children(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    text: Option<&Bytes>,
) -> Result<usize, TableFault> {
    let children = tables.instance(key)?.map_or(0, |it| {
        it.children.len() + it.lineage.as_ref().map_or(0, |it| it.detached.len())
    });
    Ok(COPIES * children * (RECORD + ending_size(text)))
}

/// Returns how many of the first messages of a delivery one command should have, which is at least one. A small message can
/// change a large record, or rewind a long history.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn delivery_len(tables: &mut dyn Tables, messages: &[Message]) -> Result<usize, TableFault> {
    let Some((_, before_last)) = messages.split_last() else {
        return Ok(0);
    };
    let (budget, mut rewound) = (ReadBudget::begin(tables), 0);
    for (index, Message { target, body }) in before_last.iter().enumerate() {
        match body {
            // Its target rarely exists.
            MessageBody::Start(_) => {}
            MessageBody::Rewind(_) => {
                rewound += tables.instance(target)?.map_or(0, |it| it.history.bytes);
            }
            _ => load_record(tables, target)?,
        }
        if budget.is_spent(tables) || rewound >= ReadBudget::BYTES {
            return Ok(index + 1);
        }
    }
    Ok(messages.len())
}

/// Returns the approximate size of a command: its payloads, and a fixed amount for the rest.
#[must_use]
pub fn size(command: &Command) -> usize {
    let payloads = match command {
        Command::CreateInstance(create) => creation_size(&create.creation),
        Command::RaiseEvent { event, .. }
        | Command::CompleteActivity { event, .. }
        | Command::SignalEntity { event, .. } => event.len(),
        Command::Suspend { reason, .. }
        | Command::Resume { reason, .. }
        | Command::Rewind { reason, .. }
        | Command::RewindWith { reason, .. } => len(reason.as_ref()),
        Command::Terminate { output: text, .. } | Command::ForceTerminate { reason: text, .. } => {
            ending_size(text.as_ref())
        }
        Command::Cancel { request, .. } => ending_size(request.reason.as_ref()),
        Command::CompleteTurn(turn) => turn_size(turn),
        Command::CompleteBatch(batch) => batch_size(batch),
        Command::FireTimers(timers) => timers.len() * REST,
        Command::FireEarly { timer_ids, .. } => timer_ids.len() * REST,
        Command::Send(message) => message_size(message),
        Command::Deliver { messages, .. } => messages.iter().map(message_size).sum(),
        Command::Purge { targets } => targets.len() * RECORD,
        Command::Remove { keys }
        | Command::ExpireEntities(keys)
        | Command::EndTerminating(keys) => keys.len() * RECORD,
        Command::ReleaseOperations(operations) => operations.len() * REST,
        Command::Once { command, .. } | Command::By { command, .. } => size(command),
        Command::AckOutbox { .. }
        | Command::AckOutboxes(_)
        | Command::Restart { .. }
        | Command::ForceTurn { .. }
        | Command::AdvanceCancellation(_)
        | Command::RaiseFeatureLevel(_)
        | Command::NoteUpload(_)
        | Command::AdvanceHorizon { .. }
        | Command::Seal(_)
        | Command::Route(_)
        | Command::Split { .. }
        | Command::Blobs { .. } => 0,
    };
    REST + payloads
}

/// Returns the memory that the command with this turn needs, in bytes.
#[must_use]
pub fn of_turn(turn: &CompleteTurn) -> usize {
    COPIES * turn_size(turn)
}

/// Returns the part of [`of_turn`] that is due to the tags which children inherit. [`crate::turn::decide`] copies them for each child,
/// so this must be checked before it is called.
#[must_use]
pub fn of_inherited_tags(context: &TurnContext, response: &TurnResponse) -> usize {
    let Some(tags) = context.tags.as_deref() else {
        return 0;
    };
    let actions = response.actions.iter();
    let children = actions.filter(|it| matches!(it.action, Action::CreateChild { .. }));
    match children.count() {
        0 => 0,
        // They are in the parent's history, and in the message to the child.
        children => COPIES * children * 2 * tags_size(Some(tags)),
    }
}

/// Returns the memory that the command with this batch needs, in bytes.
#[must_use]
pub fn of_batch(batch: &CompleteBatch) -> usize {
    COPIES * batch_size(batch)
}

fn turn_size(turn: &CompleteTurn) -> usize {
    let activity = |it: &ActivityDraft| REST + it.version.as_deref().map_or(0, str::len);
    let mut size = turn.facts.len() + len(turn.custom_status.as_ref()) + len(turn.trace.as_ref());
    size += turn.activities.iter().map(activity).sum::<usize>();
    size += (turn.timers.len() + turn.own_inbox.len()) * REST;
    for outgoing in &turn.messages {
        size += match outgoing {
            Outgoing::Child { creation, .. } => RECORD + creation_size(creation),
            Outgoing::Lock(section) => section_size(section),
            Outgoing::Unlock { .. } => REST,
            Outgoing::Parent(end) => REST + child_end_size(end),
            Outgoing::Message(message) => message_size(message),
        };
    }
    if let Some(next) = turn.computed.as_ref().and_then(|it| it.succession.as_ref()) {
        size += len(next.input.as_ref()) + tags_size(next.tags.as_deref());
        size += next.leftovers.iter().map(activity).sum::<usize>();
    }
    size + match &turn.ending {
        None => 0,
        Some(Ending::Terminal {
            output, failure, ..
        }) => len(output.as_ref()) + len(failure.as_ref()),
        Some(Ending::ContinuedAsNew {
            input, carryover, ..
        }) => len(input.as_ref()) + carryover.iter().map(|it| REST + it.len()).sum::<usize>(),
    }
}

fn batch_size(batch: &CompleteBatch) -> usize {
    let state = match &batch.state {
        StateChange::Set(state) => len(state.as_ref()),
        StateChange::Keep => 0,
    };
    let responses: usize = batch.responses.iter().map(|it| REST + it.len()).sum();
    state + responses + batch.messages.iter().map(message_size).sum::<usize>()
}

/// Returns the approximate size of a message, in bytes.
pub(crate) fn message_size(message: &Message) -> usize {
    let payload = match &message.body {
        MessageBody::Start(creation) => RECORD + creation_size(creation),
        MessageBody::Event(event) | MessageBody::OperationResult { event, .. } => event.len(),
        MessageBody::ChildEnded { end, .. } => child_end_size(end),
        MessageBody::Terminate { output, .. } => RECORD + ending_size(output.as_ref()),
        MessageBody::Cancel { request, .. } => RECORD + ending_size(request.reason.as_ref()),
        MessageBody::Rewind(child) => {
            RECORD + creation_size(&child.creation) + len(child.reason.as_ref())
        }
        MessageBody::Operation { operation, .. } => RECORD + operation.event.len(),
        MessageBody::CheckCall(call) | MessageBody::CallChecked { call, .. } => {
            call.operation.event.len()
        }
        MessageBody::Lock(request) => section_size(&request.section),
        MessageBody::LockGranted(section) => section_size(section),
        MessageBody::Unlock { .. }
        | MessageBody::ChildReport(_)
        | MessageBody::CheckInstance { .. } => 0,
    };
    REST + payload
}

fn section_size(section: &CriticalSection) -> usize {
    section.entities.len() * RECORD
}

fn child_end_size(end: &ChildEnd) -> usize {
    match end {
        ChildEnd::Completed(result) => len(result.as_ref()),
        ChildEnd::Failed(failure) => failure.len(),
    }
}

fn creation_size(creation: &Creation) -> usize {
    let texts = creation.name.len() + creation.version.as_deref().map_or(0, str::len);
    let parent = creation.parent.as_ref().map_or(0, |it| it.info.len());
    let payloads = len(creation.input.as_ref()) + len(creation.parent_trace.as_ref());
    texts + parent + payloads + tags_size(creation.tags.as_deref())
}

fn tags_size(tags: Option<&Tags>) -> usize {
    let tags = tags.into_iter().flatten();
    tags.map(|(key, value)| TAG_REST + key.len() + value.len())
        .sum()
}

/// Returns the size of a text that ends an instance. It counts twice, because it goes into two events, the output, and the result
/// for the parent.
fn ending_size(text: Option<&Bytes>) -> usize {
    2 * len(text)
}

fn len(payload: Option<&Bytes>) -> usize {
    payload.map_or(0, Bytes::len)
}
