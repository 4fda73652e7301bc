//! Detects that an orchestration awaits a foreign future, such as a socket, which no history can complete.
//!
//! Each poll gets a waker of its own. If more clones of it exist afterwards than steps hold, a foreign future has one.
//! Combinators with wakers of their own hold one, too. A foreign future behind them shows when it wakes the
//! orchestration, or when no step is left to wait for.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Wake, Waker};
use std::thread::{self, ThreadId};

/// Records the wakes of one execution.
pub(super) struct WakeFlags {
    thread: ThreadId,
    /// Whether the executor is polling, or delivering a result.
    listening: AtomicBool,
    woken: AtomicBool,
    foreign: AtomicBool,
}

impl WakeFlags {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            thread: thread::current().id(),
            listening: AtomicBool::new(false),
            woken: AtomicBool::new(false),
            foreign: AtomicBool::new(false),
        })
    }

    /// Runs `work`. Wakes on this thread meanwhile are not foreign.
    pub(super) fn listen<T>(&self, work: impl FnOnce() -> T) -> T {
        self.listening.store(true, Relaxed);
        let result = work();
        self.listening.store(false, Relaxed);
        result
    }

    /// Returns whether the orchestration was woken since the last call.
    pub(super) fn take_woken(&self) -> bool {
        self.woken.swap(false, Relaxed)
    }

    pub(super) fn saw_foreign_wake(&self) -> bool {
        self.foreign.load(Relaxed)
    }
}

/// The waker of one poll.
pub(super) struct PollWaker {
    counted: Arc<SetFlag>,
    waker: Waker,
}

struct SetFlag(Arc<WakeFlags>);

impl Wake for SetFlag {
    fn wake(self: Arc<Self>) {
        let flags = &self.0;
        let is_own = flags.listening.load(Relaxed) && thread::current().id() == flags.thread;
        let flag = if is_own { &flags.woken } else { &flags.foreign };
        flag.store(true, Relaxed);
    }
}

impl PollWaker {
    pub(super) fn new(flags: &Arc<WakeFlags>) -> Self {
        let counted = Arc::new(SetFlag(flags.clone()));
        Self {
            waker: counted.clone().into(),
            counted,
        }
    }

    pub(super) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// Returns the number of clones that futures hold.
    pub(super) fn clones(&self) -> usize {
        Arc::strong_count(&self.counted) - 2
    }
}

/// The waker with which a step was last polled.
pub(super) struct StepWaker {
    waker: Waker,
    /// Number of the poll whose waker it is; `None` for that of a combinator.
    poll: Option<u64>,
}

/// Counts the steps that are awaited, by the origin of their wakers.
#[derive(Default)]
pub(super) struct Waiting {
    poll: u64,
    /// Address of the current poll's waker.
    address: usize,
    of_this_poll: usize,
    of_earlier_polls: usize,
    of_combinators: usize,
}

impl Waiting {
    pub(super) fn begin_poll(&mut self, waker: &Waker) {
        self.poll += 1;
        self.address = waker.data().addr();
        self.of_earlier_polls += mem::take(&mut self.of_this_poll);
    }

    pub(super) fn add(&mut self, waker: &Waker) -> StepWaker {
        let poll = (waker.data().addr() == self.address).then_some(self.poll);
        *self.count(poll) += 1;
        StepWaker {
            waker: waker.clone(),
            poll,
        }
    }

    pub(super) fn remove(&mut self, waker: Option<StepWaker>) -> Option<Waker> {
        let StepWaker { waker, poll } = waker?;
        *self.count(poll) -= 1;
        Some(waker)
    }

    /// Returns whether any step is awaited, and the steps account for this many clones of the poll's waker.
    pub(super) fn explains(&self, clones: usize) -> bool {
        let direct = self.of_this_poll + self.of_earlier_polls;
        self.of_combinators > 0 || direct > 0 && clones <= self.of_this_poll
    }

    fn count(&mut self, poll: Option<u64>) -> &mut usize {
        match poll {
            Some(poll) if poll == self.poll => &mut self.of_this_poll,
            Some(_) => &mut self.of_earlier_polls,
            None => &mut self.of_combinators,
        }
    }
}
