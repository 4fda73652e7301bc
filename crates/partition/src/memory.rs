//! Counts the memory that grows with the load, for all partitions of a node together.
//!
//! | budget | counts | rejects when it is full |
//! |---|---|---|
//! | commands | each command from its arrival until its log entry has an outcome, also if its caller has gone | starts, events, signals |
//! | waiting | the work that leaders have in memory: their windows, and all that cannot wait on disk | calls that create an instance or entity; completions that add ever more classes; claims of streams that have many items |
//!
//! Everything else is counted but never rejected, so that a full node can drain.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::config::Config;

/// The budgets of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Memory {
    /// For commands that wait for the log.
    pub commands: Budget,
    /// For work items and timers.
    pub waiting: Budget,
}

/// An amount of memory that partitions share. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Budget {
    bytes_max: usize,
    used: Arc<AtomicUsize>,
}

/// The bytes of a budget that one owner uses. They are released when this is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    budget: Budget,
    bytes: usize,
}

/// The budget that has no room for a call, with its size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FullBudget {
    /// [`Memory::commands`].
    #[error(
        "the calls that wait for the log of a node use up their memory, {0} bytes; send fewer at a time, or raise memory.messages"
    )]
    Commands(usize),
    /// [`Memory::waiting`].
    #[error(
        "the work items and timers that wait at a node use up their memory, {0} bytes; start workers, terminate or purge \
         instances, or raise memory.waiting. Each distinct name, version and task queue with waiting work uses memory"
    )]
    Waiting(usize),
    /// [`Memory::waiting`], mostly with the slots of instances.
    #[error(
        "the instances that hold slots in task queues use up a node's memory for waiting work, {0} bytes; remove --instances and \
         --tenant-instances from task queues whose instances run for a long time, terminate instances, or raise memory.waiting"
    )]
    Slots(usize),
    /// [`Memory::waiting`], by far, and with the classes of one task hub.
    #[error(
        "the waiting work of this task hub has so many different names, versions or task queues that it exceeds the memory \
         of a node, {0} bytes; keep ids out of them, and start workers, terminate or purge instances, or raise memory.waiting"
    )]
    Classes(usize),
    /// [`Config::entry_memory_max`].
    #[error(
        "this call would take about {} MiB of memory, but memory.limit allows {} MiB for one change; raise memory.limit, or \
         shorten the reason or output if the instance has many sub-orchestrations",
        .needed.div_ceil(1 << 20),
        .max >> 20
    )]
    Entry {
        /// The estimate for the command.
        needed: usize,
        /// The size of the budget.
        max: usize,
    },
}

impl Memory {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            commands: Budget::new(config.node_commands_bytes_max),
            waiting: Budget::new(config.node_waiting_bytes_max),
        }
    }
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            used: Arc::default(),
        }
    }

    /// Returns its size in bytes.
    #[must_use]
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Returns the bytes in use, which may be more than its size.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns whether at most a tenth is free. Claims wait from then on, so that leases alone cause no rejection of a start.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.free() <= self.bytes_max() / 10
    }

    pub(crate) fn is_exceeded_by_half(&self) -> bool {
        let max = self.bytes_max();
        self.used().saturating_sub(max) > max / 2
    }

    pub(crate) fn free(&self) -> usize {
        self.bytes_max().saturating_sub(self.used())
    }

    /// Returns an empty share.
    pub(crate) fn share(&self) -> Share {
        let budget = self.clone();
        Share { budget, bytes: 0 }
    }
}

impl Share {
    pub(crate) fn budget(&self) -> &Budget {
        &self.budget
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        self.set(self.bytes + bytes);
    }

    pub(crate) fn release(&mut self, bytes: usize) {
        self.set(self.bytes - bytes);
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        let change = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        if change != 0 {
            // Wraps around, too, and so also subtracts.
            self.budget.used.fetch_add(change, Ordering::Relaxed);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}
