//! Faults that stop a replica. Only the first one is reported to the replica's owner.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use longhaul_wal::{GroupId, WalFault};
use tokio::sync::watch;

use crate::machine::MachineFault;

/// The reason why a replica has stopped by itself. It does not start again in this process.
#[derive(Debug, thiserror::Error)]
pub enum GroupFault {
    /// The replicated state machine failed.
    #[error(transparent)]
    Machine(#[from] MachineFault),
    /// The replicated state machine panicked.
    #[error("the replicated state machine panicked")]
    MachinePanicked,
    /// The write-ahead log failed or holds invalid data.
    #[error("the log failed: {0}")]
    Log(#[from] io::Error),
    /// The state differs from the majority's. The replica must be rebuilt from another one.
    #[error("{0}; this replica must be rebuilt from another one")]
    Diverged(String),
    /// The node lacks entries that it had acknowledged.
    #[error(transparent)]
    RolledBack(#[from] RolledBack),
    /// openraft stopped with an error.
    #[error("consensus stopped: {0}")]
    Consensus(String),
}

/// A leader has found that this node lacks entries that it had acknowledged. The node's data directory is therefore an
/// older copy. It lacks votes, too, and that in every group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node's data directory is an older copy, which lacks entries that the node had acknowledged"
)]
pub struct RolledBack;

/// The stored state is older than a checkpoint after which the log was purged, so a part of its files was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the stored state lacks entry {first_lost}, which the log no longer has")]
pub struct StateLost {
    /// The index of the first entry that is in neither of them.
    pub first_lost: u64,
}

/// Called with the fault that stopped a replica, from any thread, at most once per replica.
pub type OnFault = Arc<dyn Fn(GroupId, GroupFault) + Send + Sync>;

/// Collects the faults of one replica's components, and reports the first one.
#[derive(Clone)]
pub(crate) struct Faults(Arc<Inner>);

struct Inner {
    group: GroupId,
    on_fault: OnFault,
    reported: AtomicBool,
    changed: watch::Sender<bool>,
}

impl Faults {
    pub(crate) fn new(group: GroupId, on_fault: OnFault) -> Self {
        Self(Arc::new(Inner {
            group,
            on_fault,
            reported: AtomicBool::new(false),
            changed: watch::Sender::new(false),
        }))
    }

    /// Passes the replica's first fault to the owner. Later ones are ignored, because they follow from the first.
    pub(crate) fn report(&self, fault: GroupFault) {
        if !self.0.reported.swap(true, Ordering::AcqRel) {
            (self.0.on_fault)(self.0.group, fault);
            self.0.changed.send_replace(true);
        }
    }

    /// Reports a fault of the machine to the owner, and returns it as an error for openraft.
    pub(crate) fn report_machine(&self, fault: MachineFault) -> io::Error {
        let error = io::Error::other(fault.to_string());
        self.report(fault.into());
        error
    }

    /// Reports an error of the log to the owner, and returns a copy of it for openraft.
    ///
    /// A closed log is not a fault: the node is shutting down, and a replica that was not stopped before ends with its
    /// log.
    pub(crate) fn report_log(&self, error: io::Error) -> io::Error {
        let copy = io::Error::new(error.kind(), error.to_string());
        let cause = error.get_ref().and_then(|it| it.downcast_ref());
        if matches!(cause, Some(WalFault::Closed)) {
            // openraft stops because of the closed log, which is not a fault either.
            self.0.reported.store(true, Ordering::Release);
            self.0.changed.send_replace(true);
        } else {
            self.report(error.into());
        }
        copy
    }

    /// Returns a channel that becomes true with the first fault, or when the log is closed.
    pub(crate) fn watch(&self) -> watch::Receiver<bool> {
        self.0.changed.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[test]
    fn a_log_that_was_closed_is_no_fault_nor_is_what_follows_from_it() {
        for (fault, expected) in [(WalFault::Closed, 0), (WalFault::Panicked, 1)] {
            let reported = Arc::new(AtomicUsize::new(0));
            let count = reported.clone();
            let on_fault: OnFault = Arc::new(move |_, _| {
                count.fetch_add(1, Ordering::Relaxed);
            });
            let faults = Faults::new(GroupId(1), on_fault);
            faults.report_log(fault.into());
            assert!(*faults.watch().borrow());
            faults.report(GroupFault::Consensus("stopped".to_owned()));
            assert_eq!(reported.load(Ordering::Relaxed), expected);
        }
    }
}
