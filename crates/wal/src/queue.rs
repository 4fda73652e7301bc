//! Queue of operations for the writer, in the order in which they were called.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;

use crate::entry::{GroupId, PreparedEntry};
use crate::error::WalFault;
use crate::record::{Kind, Record};
use crate::stall::WriterProgress;
use crate::view::Group;

/// Callback of one operation. Gets `Ok` once the operation is durable. The writer calls the
/// callbacks in the order of the operations.
pub type Done = Box<dyn FnOnce(Result<(), WalFault>) + Send>;

/// A change to a group.
#[derive(Debug)]
pub(crate) enum Op {
    Append(Vec<PreparedEntry>),
    Vote(Bytes),
    TruncateAfter(Option<u64>),
    Purge {
        upto: u64,
        id: Bytes,
    },
    Note(Bytes),
    /// Removes everything about the group except this vote and this note.
    Destroy {
        vote: Option<Bytes>,
        note: Option<Bytes>,
    },
    /// Changes nothing. Its callback is called in order, after those of earlier operations.
    Nothing,
    /// A rejected operation. Its callback gets the error in order, after those of earlier
    /// operations.
    Reject(WalFault),
}

/// An operation in the queue.
pub(crate) struct Queued {
    pub(crate) group: Arc<Group>,
    pub(crate) op: Op,
    /// The group's epoch when the operation was queued; see `View::epoch`.
    pub(crate) epoch: u64,
    /// The index up to which the group is durable once this operation is, if the epoch is still the
    /// same.
    pub(crate) reaches: Option<u64>,
    pub(crate) done: Option<Done>,
}

impl fmt::Debug for Queued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queued")
            .field("group", &self.group.id)
            .field("op", &self.op)
            .finish_non_exhaustive()
    }
}

impl Queued {
    /// Calls `visit` with every record that this operation writes.
    pub(crate) fn for_each_record<'a>(&'a self, mut visit: impl FnMut(Record<'a>)) {
        let group = self.group.id;
        match &self.op {
            Op::Append(entries) => {
                for PreparedEntry { entry, compressed } in entries {
                    let (kind, payload) = match compressed {
                        Some(compressed) => (Kind::CompressedAppend, &compressed[..]),
                        None => (Kind::Append, &entry.payload[..]),
                    };
                    visit(Record {
                        group,
                        kind,
                        index: entry.index,
                        term: entry.term,
                        payload,
                    });
                }
            }
            Op::Vote(vote) => visit(Record::of_group(group, Kind::Vote, vote)),
            Op::TruncateAfter(Some(index)) => {
                visit(Record {
                    index: *index,
                    ..Record::of_group(group, Kind::TruncateAfter, &[])
                });
            }
            Op::TruncateAfter(None) => visit(Record::of_group(group, Kind::TruncateAll, &[])),
            Op::Purge { upto, id } => visit(Record {
                index: *upto,
                ..Record::of_group(group, Kind::PurgedUpTo, id)
            }),
            Op::Note(note) => visit(Record::of_group(group, Kind::Note, note)),
            Op::Destroy { vote, note } => {
                visit(Record::of_group(group, Kind::GroupDestroyed, &[]));
                for (kind, kept) in [(Kind::Vote, vote), (Kind::Note, note)] {
                    if let Some(kept) = kept {
                        visit(Record::of_group(group, kind, kept));
                    }
                }
            }
            Op::Nothing | Op::Reject(_) => {}
        }
    }

    /// Returns the size of those records.
    fn bytes(&self) -> u64 {
        let mut bytes = 0;
        self.for_each_record(|record| bytes += record.bytes() as u64);
        bytes
    }

    /// Calls the callback with `result`. A rejected operation always gets its own error.
    pub(crate) fn complete(self, result: Result<(), WalFault>) {
        let result = match self.op {
            Op::Reject(fault) => Err(fault),
            _ => result,
        };
        if let Some(done) = self.done {
            done(result);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    /// The log is being closed. Operations that still arrive are written.
    Closing,
    /// The writer has finished. Operations are rejected.
    Closed,
}

#[derive(Debug)]
struct Waiting {
    ops: VecDeque<Queued>,
    committed: BTreeMap<GroupId, Bytes>,
    bytes: u64,
    phase: Phase,
    /// Whether the writer has taken operations and not completed them yet.
    in_flight: bool,
    /// How many times the writer has completed the operations it took.
    completed: u64,
    /// Whether the writer is to begin a scrub: see [`crate::Wal::scrub`].
    scrubs: bool,
}

/// The operations that the writer takes for one batch.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    pub(crate) ops: Vec<Queued>,
    /// The latest committed log ids of groups that saved one.
    pub(crate) committed: BTreeMap<GroupId, Bytes>,
    /// Whether the log is being closed.
    pub(crate) closing: bool,
}

impl Taken {
    pub(crate) fn is_empty(&self) -> bool {
        self.ops.is_empty() && self.committed.is_empty()
    }
}

/// The queue between callers and the writer. It has no limit: callers must limit the operations
/// that they have in flight. Its size is in [`crate::Stats::queued_bytes`].
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    arrived: Condvar,
    wake: Arc<dyn Fn() + Send + Sync>,
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue")
            .field("waiting", &self.waiting)
            .finish_non_exhaustive()
    }
}

impl Queue {
    /// Creates an empty queue. `wake` is called after each new operation and when the log is being
    /// closed.
    pub(crate) fn new(wake: Arc<dyn Fn() + Send + Sync>) -> Queue {
        let waiting = Waiting {
            ops: VecDeque::new(),
            committed: BTreeMap::new(),
            bytes: 0,
            phase: Phase::Open,
            in_flight: false,
            completed: 0,
            scrubs: false,
        };
        Queue {
            waiting: Mutex::new(waiting),
            arrived: Condvar::new(),
            wake,
        }
    }

    /// Adds an operation, or returns it if the log is closed.
    pub(crate) fn push(&self, queued: Queued) -> Result<(), Queued> {
        let mut waiting = lock(&self.waiting);
        if waiting.phase == Phase::Closed {
            return Err(queued);
        }
        if matches!(queued.op, Op::Destroy { .. }) {
            waiting.committed.remove(&queued.group.id);
        }
        waiting.bytes += queued.bytes();
        waiting.ops.push_back(queued);
        drop(waiting);
        self.notify();
        Ok(())
    }

    /// Asks the writer to scrub the log.
    pub(crate) fn ask_for_scrub(&self) {
        lock(&self.waiting).scrubs = true;
        self.notify();
    }

    /// Returns whether a scrub was asked for since the last call.
    pub(crate) fn take_scrub(&self) -> bool {
        std::mem::take(&mut lock(&self.waiting).scrubs)
    }

    /// Saves a committed log id that is written with the next batch. Does not wake the writer.
    pub(crate) fn set_committed(&self, group: GroupId, committed: Bytes) {
        lock(&self.waiting).committed.insert(group, committed);
    }

    /// Takes operations in order until they have `bytes_max` bytes or more. Takes the committed log
    /// ids only if no operation is left in the queue, so that none is written before the entries it
    /// refers to.
    pub(crate) fn take(&self, bytes_max: u64) -> Taken {
        let mut waiting = lock(&self.waiting);
        let mut taken = Taken {
            closing: waiting.phase != Phase::Open,
            ..Taken::default()
        };
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some(queued) = waiting.ops.pop_front()
        {
            bytes += queued.bytes();
            taken.ops.push(queued);
        }
        waiting.bytes -= bytes;
        waiting.in_flight = !taken.ops.is_empty();
        if waiting.ops.is_empty() && (taken.closing || !taken.ops.is_empty()) {
            taken.committed = std::mem::take(&mut waiting.committed);
        }
        taken
    }

    /// Records that the writer has completed the operations it took.
    pub(crate) fn completed(&self) {
        let mut waiting = lock(&self.waiting);
        waiting.in_flight = false;
        waiting.completed += 1;
    }

    /// Returns whether operations are waiting or in progress, and how many times the writer has
    /// completed some.
    pub(crate) fn progress(&self) -> WriterProgress {
        let waiting = lock(&self.waiting);
        WriterProgress {
            waiting: waiting.in_flight || !waiting.ops.is_empty(),
            completed: waiting.completed,
        }
    }

    /// Returns the size of the records that wait for the writer.
    pub(crate) fn bytes(&self) -> u64 {
        lock(&self.waiting).bytes
    }

    /// Waits until there are operations or the log is being closed, but no longer than `timeout`.
    /// Returns false after a timeout.
    pub(crate) fn wait(&self, timeout: Option<Duration>) -> bool {
        let idle = |waiting: &mut Waiting| {
            waiting.ops.is_empty() && waiting.phase == Phase::Open && !waiting.scrubs
        };
        let waiting = lock(&self.waiting);
        let mut waiting = match timeout {
            Some(timeout) => {
                self.arrived
                    .wait_timeout_while(waiting, timeout, idle)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0
            }
            None => self
                .arrived
                .wait_while(waiting, idle)
                .unwrap_or_else(PoisonError::into_inner),
        };
        !idle(&mut waiting)
    }

    /// Asks the writer to complete all operations and finish.
    pub(crate) fn close(&self) {
        let mut waiting = lock(&self.waiting);
        if waiting.phase == Phase::Open {
            waiting.phase = Phase::Closing;
            drop(waiting);
            self.notify();
        }
    }

    /// Called by the writer when it has nothing left to do. If no operation has arrived meanwhile,
    /// rejects all later ones and returns true.
    pub(crate) fn closed(&self) -> bool {
        let mut waiting = lock(&self.waiting);
        if waiting.ops.is_empty() {
            waiting.phase = Phase::Closed;
        }
        waiting.phase == Phase::Closed
    }

    fn notify(&self) {
        self.arrived.notify_one();
        (self.wake)();
    }
}

/// Locks a mutex even if it is poisoned. Every critical section of this crate leaves its value
/// consistent, also when it panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
