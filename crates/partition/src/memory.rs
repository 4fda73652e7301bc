//! Counts the memory that grows with the load, for all partitions of a node together.
//!
//! | budget | counts | refuses when it is full |
//! |---|---|---|
//! | commands | each command from its arrival until its log entry has an outcome, also if its caller has gone | starts, events, signals |
//! | waiting | the work that leaders have in memory: their windows, and all that cannot wait on disk | calls that create an instance or entity; completions that add ever more classes; claims of streams that have many items |
//!
//! Everything else is counted but never refused, so that a full node can drain.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::config::Config;
use crate::errors::ProposeError;

const REFUSED: &str = "longhaul_memory_refused_total";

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
    /// Added to `bytes_max` while any share is upgrading. Release 0.3 had no limit, so its backlog may be larger.
    upgrade_bytes: usize,
    upgrading_shares: Arc<AtomicUsize>,
}

/// The bytes of a budget that one owner uses. They are released when this is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    budget: Budget,
    bytes: usize,
    is_upgrading: bool,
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
    /// [`Memory::waiting`], mostly with the places of instances.
    #[error(
        "the instances that hold slots in task queues use up a node's memory for waiting work, {0} bytes; remove --instances and \
         --tenant-instances from task queues whose instances run for a long time, terminate instances, or raise memory.waiting"
    )]
    Places(usize),
    /// [`Memory::waiting`], at a feature level that cannot keep waiting work on disk.
    #[error(
        "the backlog stays in memory until the upgrade from 0.3 is finalized, and has reached a node's limit of {0} bytes; \
         upgrade all nodes and remove node.compatible_with. Otherwise, start workers, terminate or purge instances, or raise \
         memory.waiting"
    )]
    UnfinishedUpgrade(usize),
    /// [`Memory::waiting`], by far, and with the classes of one task hub.
    #[error(
        "the waiting work of this task hub has so many different names, versions or task queues that it exceeds the memory \
         of a node, {0} bytes; keep ids out of them, and start workers, terminate or purge instances, or raise memory.waiting"
    )]
    Classes(usize),
}

impl Memory {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            commands: Budget::new(config.node_commands_bytes_max),
            waiting: Budget {
                upgrade_bytes: config.node_waiting_upgrade_bytes,
                ..Budget::new(config.node_waiting_bytes_max)
            },
        }
    }
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            used: Arc::default(),
            upgrade_bytes: 0,
            upgrading_shares: Arc::default(),
        }
    }

    /// Returns its current size in bytes.
    #[must_use]
    pub fn bytes_max(&self) -> usize {
        match self.upgrading_shares.load(Ordering::Relaxed) {
            0 => self.bytes_max,
            _ => self.bytes_max.saturating_add(self.upgrade_bytes),
        }
    }

    /// Returns the bytes in use, which may be more than its size.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn is_half_full(&self) -> bool {
        self.used() >= self.bytes_max / 2
    }

    /// Returns whether at most a tenth is free. Claims wait from then on, so that leases alone cause no refusal of a start.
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
        Share {
            budget,
            bytes: 0,
            is_upgrading: false,
        }
    }
}

impl Share {
    pub(crate) fn budget(&self) -> &Budget {
        &self.budget
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_upgrading(&self) -> bool {
        self.is_upgrading
    }

    /// Records whether its owner holds a backlog that an upgrade has yet to move to disk.
    pub(crate) fn set_upgrading(&mut self, is_upgrading: bool) {
        if std::mem::replace(&mut self.is_upgrading, is_upgrading) == is_upgrading {
            return;
        }
        let shares = &self.budget.upgrading_shares;
        if is_upgrading {
            shares.fetch_add(1, Ordering::Relaxed);
        } else {
            shares.fetch_sub(1, Ordering::Relaxed);
        }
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
        self.set_upgrading(false);
    }
}

impl FullBudget {
    /// Counts a refused call, and returns its error.
    pub(crate) fn refuse(self) -> ProposeError {
        metrics::counter!(REFUSED).increment(1);
        ProposeError::MemoryFull(self)
    }
}
