//! Leased work items whose completions have begun.

use std::sync::Arc;

use longhaul_dispatch::{ActivityOut, HistoryFetch, LeaseId};
use longhaul_engine::batch::BatchContext;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::TurnResponse;

use crate::completion_guard::CompletionGuard;

/// A leased turn whose completion has begun. If it is dropped without an outcome, the lease stays.
#[derive(Debug)]
pub struct TurnLease {
    /// The turn that was leased.
    pub(crate) context: Arc<TurnContext>,
    /// The earlier parts of this completion, merged into one.
    pub earlier: Option<TurnResponse>,
    pub(crate) history: HistoryFetch,
    pub(crate) id: LeaseId,
    pub(crate) guard: CompletionGuard,
}

#[cfg(feature = "testing")]
impl TurnLease {
    /// Returns the id of the lease.
    #[must_use]
    pub fn id(&self) -> LeaseId {
        self.id
    }

    /// Lets the response to an early turn be applied without comparing its message. For tests that plant this bug.
    pub fn forget_early_message(&mut self) {
        Arc::make_mut(&mut self.context).early = None;
    }
}

/// A leased activity whose completion has begun. If it is dropped without an outcome, the lease stays.
#[derive(Debug)]
pub struct ActivityLease {
    pub(crate) activity: ActivityOut,
    pub(crate) guard: CompletionGuard,
    pub(crate) worker: Option<Arc<str>>,
}

impl ActivityLease {
    /// Names the worker that sends the result, for the history.
    #[must_use]
    pub fn by(self, worker: Option<Arc<str>>) -> Self {
        Self { worker, ..self }
    }
}

#[cfg(feature = "testing")]
impl ActivityLease {
    /// Returns the id of the lease.
    #[must_use]
    pub fn id(&self) -> LeaseId {
        self.guard.lease()
    }
}

/// A leased batch of operations whose completion has begun. If it is dropped without an outcome, the lease stays.
#[derive(Debug)]
pub struct BatchLease {
    /// The batch that was leased.
    pub(crate) context: Arc<BatchContext>,
    pub(crate) id: LeaseId,
    pub(crate) guard: CompletionGuard,
}
