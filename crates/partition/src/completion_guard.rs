//! Ends or keeps the lease of a work item whose completion has begun.

use std::sync::Arc;

use longhaul_dispatch::{LeaseId, Settled};

use crate::core::Shared;

/// Held from the moment a completion is accepted until its command has an outcome.
///
/// If it is dropped without an outcome, because the command failed or the caller has gone, the lease stays. If the
/// command is applied later, that ends the lease.
pub(crate) struct CompletionGuard {
    shared: Arc<Shared>,
    lease: LeaseId,
    outcome: Outcome,
}

enum Outcome {
    /// The command was applied, and the lease ended with it.
    Applied,
    /// The completion came too late.
    Stale,
    Unknown,
}

impl CompletionGuard {
    pub(crate) fn new(shared: Arc<Shared>, lease: LeaseId) -> Self {
        Self {
            shared,
            lease,
            outcome: Outcome::Unknown,
        }
    }

    /// Returns the lease.
    pub(crate) fn lease(&self) -> LeaseId {
        self.lease
    }

    /// Reports that the command was applied. That has ended the lease already.
    pub(crate) fn applied(mut self) {
        self.outcome = Outcome::Applied;
    }

    /// Reports that the command had no effect. Ends the lease, because the completion came too late.
    pub(crate) fn stale(mut self) {
        self.outcome = Outcome::Stale;
    }
}

impl std::fmt::Debug for CompletionGuard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "completion of {:?}", self.lease)
    }
}

impl Drop for CompletionGuard {
    fn drop(&mut self) {
        let settled = match self.outcome {
            Outcome::Applied => return,
            Outcome::Stale => Settled::Over,
            Outcome::Unknown => Settled::Unknown,
        };
        self.shared
            .with_dispatcher(|it| it.settle(self.lease, settled));
    }
}
