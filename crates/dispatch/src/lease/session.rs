//! The state of an extended session: a lease that its client keeps from one turn or batch to the next.

use bytes::Bytes;
use tokio::sync::oneshot;

use super::parts::Parts;

/// The item that a completion refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// The item that is leased.
    Now {
        /// The number of this call.
        call: u64,
    },
    /// The item that was committed last under this lease. The client repeats its completion.
    Before {
        /// The number of this call.
        call: u64,
    },
    /// None that this leader knows.
    Nothing,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    /// Number of completions that were committed. The client has kept the lease after each of them.
    completions: u32,
    /// Whether the client wants to keep the lease after the completion that is being committed.
    pub(super) keep: bool,
    /// Number of completion calls.
    calls: u64,
    /// Wakes the call that waits for the next work. It is sent a value when another call replaces that one, and dropped
    /// when there may be work.
    waiter: Option<oneshot::Sender<()>>,
    /// Parts of a completion in encoded form.
    pub(super) parts: Parts<Bytes>,
}

impl Session {
    /// Begins a call with the completion that has the number `count`. It replaces any earlier call.
    pub(super) fn begin_call(&mut self, count: u32, has_work: bool) -> Asked {
        let is_now = count == self.completions && has_work;
        if !is_now && count.checked_add(1) != Some(self.completions) {
            return Asked::Nothing;
        }
        self.calls += 1;
        if let Some(superseded) = self.waiter.take() {
            // The client of that call may have gone.
            superseded.send(()).ok();
        }
        match is_now {
            true => Asked::Now { call: self.calls },
            false => Asked::Before { call: self.calls },
        }
    }

    /// Follows the commit of a completion.
    pub(super) fn commit(&mut self) {
        self.keep = false;
        self.completions += 1;
        self.parts.clear();
    }

    pub(super) fn is_last_call(&self, call: u64) -> bool {
        self.calls == call
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiter.is_some()
    }

    pub(super) fn wait(&mut self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.waiter = Some(sender);
        receiver
    }

    /// Makes the waiting call look for work again.
    pub(super) fn wake(&mut self) {
        self.waiter = None;
    }
}
