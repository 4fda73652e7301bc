//! Commands that wait for a log entry, and their sizes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_engine::message::MessageBody;
use longhaul_engine::{Command, Reply, footprint};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::errors::ProposeError;
use crate::memory::{Budget, FullBudget, Share};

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
        let bytes = footprint::size(&command);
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

    /// Moves commands to `taken`, until there are `commands_max` of them, they have `bytes_max` bytes, or one `is_last`. Returns their
    /// size, which counts as used memory until [`CommandQueue::release`].
    pub(crate) fn take(
        &self,
        commands_max: usize,
        bytes_max: usize,
        is_last: impl Fn(&Command) -> bool,
        taken: &mut Vec<(Command, Option<Caller>)>,
    ) -> usize {
        let mut waiting = self.waiting.lock();
        let mut bytes = 0;
        while taken.len() < commands_max
            && bytes < bytes_max
            && let Some((command, size, caller)) = waiting.commands.pop_front()
        {
            bytes += size;
            let stops = is_last(&command);
            taken.push((command, caller));
            if stops {
                break;
            }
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
        self.release(self.take(usize::MAX, usize::MAX, |_| false, &mut rejected));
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

pub(crate) fn reject(caller: Option<Caller>, error: ProposeError) {
    if let Some(caller) = caller {
        // The caller may have gone.
        drop(caller.send(Err(error)));
    }
}
