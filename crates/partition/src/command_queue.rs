//! Commands that wait for a log entry, and their sizes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use longhaul_engine::command::StateChange;
use longhaul_engine::message::{ChildEnd, Creation, Message, MessageBody};
use longhaul_engine::{Command, Reply};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::errors::ProposeError;
use crate::memory::{Budget, FullBudget, Share};

/// Approximate size of a command or message in an entry without its payloads, in bytes.
const REST: usize = 200;

/// Size of the commands that a partition may always have, however full the others are, in bytes.
const RESERVED_BYTES: usize = 16 << 10;

const REJECTED: &str = "longhaul_commands_refused_total";

/// Sends the reply to the caller of a command.
pub(crate) type Caller = oneshot::Sender<Result<Reply, ProposeError>>;

/// Commands waiting for an entry. Only the holders of this queue can give the proposer a command.
pub(crate) struct CommandQueue {
    waiting: Mutex<Waiting>,
    /// See [`crate::Config::queue_bytes_max`].
    bytes_max: usize,
    pub(crate) grown: Notify,
    closed: AtomicBool,
    rejected: metrics::Counter,
}

struct Waiting {
    commands: VecDeque<(Command, usize, Option<Caller>)>,
    bytes: usize,
    /// These commands, and those that were taken and have no outcome yet.
    memory: Share,
}

impl CommandQueue {
    pub(crate) fn new(bytes_max: usize, budget: &Budget) -> Self {
        let waiting = Waiting {
            commands: VecDeque::new(),
            bytes: 0,
            memory: budget.share(),
        };
        Self {
            waiting: Mutex::new(waiting),
            bytes_max,
            grown: Notify::new(),
            closed: AtomicBool::new(false),
            rejected: metrics::counter!(REJECTED),
        }
    }

    /// Queues a command. If too much is waiting already, rejects it if it is a start, an event or a signal.
    pub(crate) fn push(
        &self,
        command: Command,
        caller: Option<Caller>,
    ) -> Result<(), ProposeError> {
        if self.closed.load(Ordering::Acquire) {
            return Err(ProposeError::NotApplied("the partition is stopping"));
        }
        let bytes = weight(&command);
        let mut waiting = self.waiting.lock();
        let has_memory = fits(&waiting.memory, bytes);
        let is_long = waiting.bytes + bytes > self.bytes_max && waiting.bytes > 0;
        if (is_long || !has_memory) && starts_work(&command) {
            self.rejected.increment(1);
            return Err(ProposeError::Overloaded);
        }
        // Not `Overloaded`, after which gRPC libraries repeat a call. An event has no id, so its repetition could be taken for
        // an equal event that was accepted: see [`crate::calls`].
        if !has_memory && is_event(&command) {
            return Err(FullBudget::Commands(waiting.memory.budget().bytes_max()).reject());
        }
        waiting.bytes += bytes;
        waiting.memory.add(bytes);
        waiting.commands.push_back((command, bytes, caller));
        drop(waiting);
        self.grown.notify_one();
        Ok(())
    }

    /// Queues a command and waits until it has been applied here, however long that takes.
    pub(crate) async fn submit(&self, command: Command) -> Result<Reply, ProposeError> {
        let (caller, outcome) = oneshot::channel();
        self.push(command, Some(caller))?;
        outcome.await.unwrap_or(Err(ProposeError::Unknown(
            "the partition stopped while the command was being committed",
        )))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.lock().commands.is_empty()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Moves commands to `taken`, until there are `commands_max` of them or they have `bytes_max` bytes. Returns their size,
    /// which counts as used memory until [`CommandQueue::release`].
    pub(crate) fn take(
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

    /// Releases the memory of commands that were taken, and have an outcome.
    pub(crate) fn release(&self, bytes: usize) {
        self.waiting.lock().memory.release(bytes);
    }

    /// Rejects all further commands, and those that are waiting.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        let mut rejected = Vec::new();
        self.release(self.take(usize::MAX, usize::MAX, &mut rejected));
        for (_, caller) in rejected {
            reject(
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

fn is_event(command: &Command) -> bool {
    match command {
        Command::Once { command, .. } => is_event(command),
        Command::RaiseEvent { .. } => true,
        Command::Send(message) => matches!(
            message.body,
            MessageBody::Event(_) | MessageBody::Start(_) | MessageBody::Operation { .. }
        ),
        _ => false,
    }
}

/// Returns whether a partition has memory for a further command. It may use three quarters of what the others leave free, so
/// that one whose log stands still does not stop them. A command that is larger than that is admitted alone.
fn fits(memory: &Share, bytes: usize) -> bool {
    let (own, budget) = (memory.bytes(), memory.budget());
    let own_max = (budget.free() + own) / 4 * 3;
    own + bytes <= own_max.max(RESERVED_BYTES) || budget.used() == 0
}

/// Returns the approximate size of a command in an entry: its payloads, and a fixed amount for the rest.
fn weight(command: &Command) -> usize {
    let payloads = match command {
        Command::CreateInstance(create) => creation_weight(&create.creation),
        Command::RaiseEvent { event, .. } | Command::CompleteActivity { event, .. } => event.len(),
        Command::Suspend { reason, .. } | Command::Resume { reason, .. } => {
            reason.as_ref().map_or(0, Bytes::len)
        }
        Command::Terminate { output, .. } => output.as_ref().map_or(0, Bytes::len),
        // Twice, because the inputs of children are in the facts and in the messages.
        Command::CompleteTurn(turn) => 2 * turn.facts.len(),
        Command::FireTimers(timers) => timers.len() * REST,
        Command::FireEarly { timer_ids, .. } => timer_ids.len() * REST,
        Command::Cancel { request, .. } => request.reason.as_ref().map_or(0, Bytes::len),
        Command::Send(message) => message_weight(message),
        Command::Deliver { messages, .. } => messages.iter().map(message_weight).sum(),
        Command::Rewind { reason, .. }
        | Command::RewindWith { reason, .. }
        | Command::ForceTerminate { reason, .. } => reason.as_ref().map_or(0, Bytes::len),
        Command::SignalEntity { event, .. } => event.len(),
        Command::CompleteBatch(batch) => {
            let state = match &batch.state {
                StateChange::Set(Some(state)) => state.len(),
                StateChange::Set(None) | StateChange::Keep => 0,
            };
            let responses: usize = batch.responses.iter().map(Bytes::len).sum();
            state + responses + batch.messages.iter().map(message_weight).sum::<usize>()
        }
        Command::Purge { targets } => targets.len() * REST,
        Command::Remove { keys }
        | Command::ExpireEntities(keys)
        | Command::EndTerminating(keys) => keys.len() * REST,
        Command::ReleaseOperations(operations) => operations.len() * REST,
        Command::Once { command, .. } | Command::By { command, .. } => weight(command),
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

fn message_weight(message: &Message) -> usize {
    let payload = match &message.body {
        MessageBody::Start(creation) => creation_weight(creation),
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
        MessageBody::Cancel { request, .. } => request.reason.as_ref().map_or(0, Bytes::len),
        MessageBody::Rewind(child) => creation_weight(&child.creation),
        MessageBody::Operation { operation, .. } => operation.event.len(),
        MessageBody::OperationResult { event, .. } => event.len(),
        MessageBody::CheckCall(call) | MessageBody::CallChecked { call, .. } => {
            call.operation.event.len()
        }
        MessageBody::Lock(_)
        | MessageBody::Unlock { .. }
        | MessageBody::LockGranted(_)
        | MessageBody::ChildReport(_)
        | MessageBody::CheckInstance { .. } => 0,
    };
    REST + payload
}

fn creation_weight(creation: &Creation) -> usize {
    let tags = creation.tags.iter().flat_map(|tags| tags.iter());
    let tags: usize = tags.map(|(key, value)| key.len() + value.len()).sum();
    creation.input.as_ref().map_or(0, Bytes::len) + tags
}

pub(crate) fn reject(caller: Option<Caller>, error: ProposeError) {
    if let Some(caller) = caller {
        // The caller may have gone.
        drop(caller.send(Err(error)));
    }
}
