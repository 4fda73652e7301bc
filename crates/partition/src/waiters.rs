//! Callers that are parked until an instance has begun or ended.

use foldhash::HashMap;
use longhaul_engine::{InstanceKey, InstanceView, Status};
use tokio::sync::oneshot;

/// The event for which a caller waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitFor {
    /// The first turn of the instance is committed, or the instance has ended without one.
    Begun,
    /// The instance has ended.
    Ended,
}

impl WaitFor {
    pub(crate) fn is_met_by(self, status: Status) -> bool {
        match self {
            Self::Begun => status != Status::Pending,
            Self::Ended => status.is_terminal(),
        }
    }
}

/// Parked callers. A closed channel shows that a caller has gone.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    by_key: HashMap<InstanceKey, Vec<Waiter>>,
}

#[derive(Debug)]
struct Waiter {
    until: WaitFor,
    caller: oneshot::Sender<InstanceView>,
}

impl Drop for Waiters {
    /// Drops the callers in the order of their instances, so that a simulation wakes them in the same order in every
    /// run.
    fn drop(&mut self) {
        let mut left: Vec<(InstanceKey, Vec<Waiter>)> = self.by_key.drain().collect();
        left.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    }
}

impl Waiters {
    pub(crate) fn park(
        &mut self,
        key: InstanceKey,
        until: WaitFor,
    ) -> oneshot::Receiver<InstanceView> {
        let (caller, parked) = oneshot::channel();
        self.by_key
            .entry(key)
            .or_default()
            .push(Waiter { until, caller });
        parked
    }

    pub(crate) fn waits_for(&self, key: &InstanceKey) -> bool {
        self.by_key.contains_key(key)
    }

    /// Replies to the callers whose event has happened.
    pub(crate) fn notify(&mut self, view: &InstanceView) {
        let Some(waiting) = self.by_key.get_mut(&view.key) else {
            return;
        };
        for waiter in waiting.extract_if(.., |waiter| waiter.until.is_met_by(view.status)) {
            // The caller may have gone.
            drop(waiter.caller.send(view.clone()));
        }
        self.sweep_key(&view.key.clone());
    }

    /// Removes the callers of an instance that have gone.
    pub(crate) fn sweep_key(&mut self, key: &InstanceKey) {
        if let Some(waiting) = self.by_key.get_mut(key) {
            waiting.retain(|waiter| !waiter.caller.is_closed());
            if waiting.is_empty() {
                self.by_key.remove(key);
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.values().map(Vec::len).sum()
    }
}
