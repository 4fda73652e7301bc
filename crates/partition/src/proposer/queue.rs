//! Commands that wait for a log entry, and their sizes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use longhaul_engine::Command;
use longhaul_engine::command::StateChange;
use longhaul_engine::message::{ChildEnd, Message, MessageBody};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::core::Caller;
use crate::errors::ProposeError;

/// Approximate size of a command or message in an entry without its payloads, in bytes.
const REST: usize = 200;

const REFUSED: &str = "longhaul_commands_refused_total";

/// Commands waiting for an entry.
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    pub(super) grown: Notify,
    closed: AtomicBool,
    refused: metrics::Counter,
}

#[derive(Default)]
struct Waiting {
    commands: VecDeque<(Command, usize, Option<Caller>)>,
    bytes: usize,
}

impl Queue {
    pub(crate) fn new() -> Self {
        Self {
            waiting: Mutex::default(),
            grown: Notify::new(),
            closed: AtomicBool::new(false),
            refused: metrics::counter!(REFUSED),
        }
    }

    /// Queues a command. If too much is waiting already, refuses it if it starts new work.
    pub(crate) fn push(
        &self,
        command: Command,
        caller: Option<Caller>,
        bytes_max: usize,
    ) -> Result<(), ProposeError> {
        if self.closed.load(Ordering::Acquire) {
            return Err(ProposeError::NotApplied("the partition is stopping"));
        }
        let bytes = weight(&command);
        let starts_work = starts_work(&command);
        let mut waiting = self.waiting.lock();
        if waiting.bytes + bytes > bytes_max && starts_work && waiting.bytes > 0 {
            self.refused.increment(1);
            return Err(ProposeError::Overloaded);
        }
        waiting.bytes += bytes;
        waiting.commands.push_back((command, bytes, caller));
        drop(waiting);
        self.grown.notify_one();
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.lock().commands.is_empty()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Moves commands to `taken`, until there are `commands_max` of them or they have `bytes_max` bytes. Returns their size.
    pub(super) fn take(
        &self,
        commands_max: usize,
        bytes_max: usize,
        taken: &mut Vec<(Command, Option<Caller>)>,
    ) -> usize {
        let mut waiting = self.waiting.lock();
        let mut bytes = 0;
        while taken.len() < commands_max
            && bytes < bytes_max
            && let Some((command, size, caller)) = waiting.commands.pop_front()
        {
            bytes += size;
            taken.push((command, caller));
        }
        waiting.bytes -= bytes;
        bytes
    }

    /// Refuses all further commands, and those that are waiting.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        let waiting = std::mem::take(&mut *self.waiting.lock());
        for (_, _, caller) in waiting.commands {
            refuse(
                caller,
                ProposeError::NotApplied("the partition is stopping"),
            );
        }
        self.grown.notify_one();
    }
}

fn starts_work(command: &Command) -> bool {
    match command {
        Command::Once { command, .. } => starts_work(command),
        Command::CreateInstance(_) | Command::SignalEntity { .. } => true,
        _ => false,
    }
}

/// Returns the approximate size of a command in an entry: its payloads, and a fixed amount for the rest.
fn weight(command: &Command) -> usize {
    let payloads = match command {
        Command::CreateInstance(create) => create.creation.input.as_ref().map_or(0, Bytes::len),
        Command::RaiseEvent { event, .. } | Command::CompleteActivity { event, .. } => event.len(),
        Command::Suspend { reason, .. } | Command::Resume { reason, .. } => {
            reason.as_ref().map_or(0, Bytes::len)
        }
        Command::Terminate { output, .. } => output.as_ref().map_or(0, Bytes::len),
        // Twice, because the inputs of children are in the facts and in the messages.
        Command::CompleteTurn(turn) => 2 * turn.facts.len(),
        Command::FireTimers(timers) => timers.len() * REST,
        Command::Send(message) => message_weight(message),
        Command::Deliver { messages, .. } => messages.iter().map(message_weight).sum(),
        Command::Rewind { reason, .. }
        | Command::RewindFrom { reason, .. }
        | Command::ForceTerminate { reason, .. } => reason.as_ref().map_or(0, Bytes::len),
        Command::SignalEntity { event, .. } => event.len(),
        Command::CompleteBatch(batch) => {
            let state = match &batch.state {
                StateChange::Set(Some(state)) => state.len(),
                StateChange::Set(None) | StateChange::Keep => 0,
            };
            let answers: usize = batch.answers.iter().map(Bytes::len).sum();
            state + answers + batch.messages.iter().map(message_weight).sum::<usize>()
        }
        Command::Purge { targets } => targets.len() * REST,
        Command::Remove { keys }
        | Command::ExpireEntities(keys)
        | Command::EndTerminating(keys) => keys.len() * REST,
        Command::ReleaseOperations(operations) => operations.len() * REST,
        Command::Once { command, .. } => weight(command),
        Command::AckOutbox { .. }
        | Command::AckOutboxes(_)
        | Command::Restart { .. }
        | Command::RaiseFeatureLevel(_)
        | Command::NoteUpload(_)
        | Command::Seal(_)
        | Command::Route(_)
        | Command::Split { .. }
        | Command::Blobs { .. } => 0,
    };
    REST + payloads
}

fn message_weight(message: &Message) -> usize {
    let payload = match &message.body {
        MessageBody::Start(creation) => creation.input.as_ref().map_or(0, Bytes::len),
        MessageBody::Event(event) => event.len(),
        MessageBody::ChildEnded {
            end: ChildEnd::Completed(result),
            ..
        } => result.as_ref().map_or(0, Bytes::len),
        MessageBody::ChildEnded {
            end: ChildEnd::Failed(failure),
            ..
        } => failure.len(),
        MessageBody::Terminate { output, .. } => output.as_ref().map_or(0, Bytes::len),
        MessageBody::Rewind(child) => child.creation.input.as_ref().map_or(0, Bytes::len),
        MessageBody::Operation { operation, .. } => operation.event.len(),
        MessageBody::Answer { event, .. } => event.len(),
        MessageBody::Lock(_) | MessageBody::Unlock { .. } | MessageBody::LockGranted(_) => 0,
    };
    REST + payload
}

pub(super) fn refuse(caller: Option<Caller>, error: ProposeError) {
    if let Some(caller) = caller {
        // The caller may have gone.
        drop(caller.send(Err(error)));
    }
}
