//! Completions of batches of entity operations.

use longhaul_engine::batch::{BatchAnswer, Verdict, decide, give_up, unexplained_failure};
use longhaul_engine::{Command, InstanceKey};

use crate::clock::fresh_execution;
use crate::completion_guard::CompletionGuard;
use crate::dispatch::{AbandonDelay, BatchLease, LeaseId, WorkKind};
use crate::errors::ProposeError;
use crate::partition::Partition;

impl Partition {
    /// Begins the completion of a leased batch. Returns `None` if no batch is leased under this id.
    #[must_use]
    pub fn batch_lease(&self, lease: LeaseId) -> Option<BatchLease> {
        let context = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.dispatcher.begin_batch(lease)))??;
        Some(BatchLease {
            context,
            id: lease,
            guard: CompletionGuard::new(self.shared.clone(), lease),
        })
    }

    /// Commits a worker's completion of a batch. Has no effect if it comes too late. If the worker has executed no
    /// operation, the batch is offered again. If too many completions in a row report that a worker could not run it,
    /// its operations fail.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the worker may send the same completion again.
    pub async fn complete_batch(
        &self,
        lease: BatchLease,
        answer: BatchAnswer,
    ) -> Result<(), ProposeError> {
        let at = self.shared.now().real();
        let randomness = self.shared.randomness.clone();
        let verdict = decide(&lease.context, answer, at, &mut || {
            fresh_execution(&*randomness)
        });
        let batch = match verdict {
            Verdict::Commit(batch) => batch,
            Verdict::Again => return self.give_back(lease, AbandonDelay::None),
            Verdict::Later(failure) => {
                if !self.is_hopeless(&lease.context.key) {
                    return self.give_back(lease, AbandonDelay::Backoff);
                }
                let failure = failure.unwrap_or_else(unexplained_failure);
                Box::new(give_up(&lease.context, &failure, at))
            }
        };
        let (hub, command) = (batch.key.hub, Command::CompleteBatch(batch));
        self.commit_completion(hub, WorkKind::Entity, command, lease.guard)
            .await?;
        Ok(())
    }

    fn give_back(&self, lease: BatchLease, delay: AbandonDelay) -> Result<(), ProposeError> {
        let id = lease.id;
        drop(lease);
        self.abandon(id, delay);
        Ok(())
    }

    /// Counts a failure of the entity's batch. Returns whether there were too many in a row.
    pub(crate) fn is_hopeless(&self, key: &InstanceKey) -> bool {
        let failures = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.dispatcher.count_failure(key)));
        failures.is_some_and(|failures| failures >= self.shared.config.batch_failures_max)
    }
}
