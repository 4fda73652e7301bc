//! Completions of batches of entity operations.

use bytes::Bytes;
use longhaul_dispatch::{AbandonDelay, LeaseId, WorkKind, wakes_schedule};
use longhaul_engine::batch::{
    BatchContext, BatchDecision, BatchResponse, decide, give_up, unexplained_failure,
};
use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_engine::command::CompleteBatch;
use longhaul_engine::{Command, InstanceKey};

use crate::clock::fresh_execution;
use crate::completion_guard::CompletionGuard;
use crate::entry_limit;
use crate::errors::ProposeError;
use crate::leases::BatchLease;
use crate::partition::Partition;

/// The handling of a batch whose outcome cannot be committed.
pub(crate) enum Rejected {
    /// Its only operation fails with this command.
    Fails(Box<CompleteBatch>),
    /// Its only operation is a signal, which is held now.
    IsHeld,
    /// It has several operations. The caller gives it back, so that they run one by one.
    IsSplit,
}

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
    /// a call fails, and a signal is held. A worker without schedules never uses up the signal for a schedule's next run.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the worker may send the same completion again.
    pub async fn complete_batch(
        &self,
        lease: BatchLease,
        response: BatchResponse,
    ) -> Result<(), ProposeError> {
        let mismatch = CodeMismatch::of_batch(&lease.context, &response);
        let would_stop_schedule = mismatch.is_some() && wakes_schedule(&lease.context);
        if self.hold_on_mismatch((lease.context.key.hub, lease.id), mismatch)? {
            return Ok(());
        }
        if would_stop_schedule {
            return self.give_back(lease, AbandonDelay::Backoff);
        }
        let at = self.shared.now().real();
        let randomness = self.shared.node.randomness.clone();
        let decision = decide(&lease.context, response, at, &mut || {
            fresh_execution(&*randomness)
        });
        let batch = match decision {
            BatchDecision::Commit(batch) => batch,
            BatchDecision::Again => return self.give_back(lease, AbandonDelay::None),
            BatchDecision::Later(failure) => {
                if !self.is_hopeless(&lease.context.key) {
                    return self.give_back(lease, AbandonDelay::Backoff);
                }
                let failure = failure.unwrap_or_else(unexplained_failure);
                if self.hold_signal((&lease.context, lease.id), &failure)? {
                    return Ok(());
                }
                Box::new(give_up(&lease.context, &failure, at))
            }
        };
        if let Some(failure) = entry_limit::batch_failure(&self.shared.node.config, &batch) {
            drop(batch);
            return Box::pin(self.reject_batch(lease, failure)).await;
        }
        self.commit_batch(lease, batch).await
    }

    /// Rejects a worker's completion whose content cannot be committed. A single call fails with these encoded
    /// `TaskFailureDetails`, and a single signal is held. Several operations are offered again one by one, because the completion does not show
    /// which of them is at fault.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the worker may send the same completion again.
    pub async fn reject_batch(
        &self,
        lease: BatchLease,
        failure: Bytes,
    ) -> Result<(), ProposeError> {
        match self.reject((&lease.context, lease.id), &failure)? {
            Rejected::Fails(batch) => self.commit_batch(lease, batch).await,
            Rejected::IsHeld => Ok(()),
            Rejected::IsSplit => self.give_back(lease, AbandonDelay::None),
        }
    }

    /// Decides what becomes of a rejected batch. In any case, the next operations are handed out singly.
    pub(crate) fn reject(
        &self,
        (context, lease): (&BatchContext, LeaseId),
        failure: &[u8],
    ) -> Result<Rejected, ProposeError> {
        let operations = context.operations.len();
        self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.batch_rejected(&context.key, operations);
            Ok(())
        });
        Ok(if operations > 1 {
            Rejected::IsSplit
        } else if self.hold_signal((context, lease), failure)? {
            Rejected::IsHeld
        } else {
            let at = self.shared.now().real();
            Rejected::Fails(Box::new(give_up(context, failure, at)))
        })
    }

    async fn commit_batch(
        &self,
        lease: BatchLease,
        batch: Box<CompleteBatch>,
    ) -> Result<(), ProposeError> {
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

    /// Counts a failure of the entity's batch. Returns whether there were too many in a row, now or before it was held.
    fn is_hopeless(&self, key: &InstanceKey) -> bool {
        let failures_max = self.shared.node.config.batch_failures_max;
        let is_hopeless = self
            .shared
            .with_dispatcher(|it| it.has_held_signal(key) || it.batch_failed(key) >= failures_max);
        is_hopeless == Some(true)
    }
}
