//! Completions of clients that compute turns and batches by themselves, and that may keep an instance between them.
//!
//! ```text
//!   completion n ─► begin ─┬─ item leased ─► from_computed ─► propose ─┬─► lease kept ─► next_batch
//!                          │                                           └─► lease ended
//!                          └─ nothing leased ─► was it the last one that was committed?
//! ```

use std::sync::Arc;

use bytes::Bytes;
use longhaul_dispatch::{
    AbandonDelay, Asked, BegunTurn, Continued, Dispatcher, LeaseId, Load, PartialTooLarge,
    Superseded, WorkKind, report,
};
use longhaul_engine::batch::{self, Batch, ComputedBatch};
use longhaul_engine::command::{CompleteBatch, CompleteTurn};
use longhaul_engine::dispatch::{Turn, TurnContext};
use longhaul_engine::turn::{ComputedTurn, NoBeginning, fail, from_computed};
use longhaul_engine::{Command, InstanceKey, Now, Reply, Tables};
use longhaul_types::{HubId, Timestamp};

use crate::clock::fresh_execution;
use crate::completion_guard::CompletionGuard;
use crate::entities::Rejected;
use crate::entry_limit;
use crate::errors::ProposeError;
use crate::partition::{ActivityResult, Partition};

/// Identifies a client's completion under a lease.
#[derive(Clone, Debug)]
pub struct CompletionRef {
    /// The lease.
    pub lease: LeaseId,
    /// The instance or entity of the leased item.
    pub key: InstanceKey,
    /// Number of the completion under this lease, from 0.
    pub count: u32,
    /// Maximum size of the input with which an orchestration may continue as new, in bytes.
    pub input_bytes_max: usize,
    /// Whether the client keeps the lease for the next turn or batch.
    pub keep: bool,
}

/// The outcome of a client's completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ComputedOutcome {
    /// It is committed, by this call or an earlier one.
    Committed {
        /// Identifies the call for [`Partition::next_batch`], if the client keeps the lease.
        call: u64,
    },
    /// No item is leased under its token and count.
    Unknown,
    /// It cannot be committed, for this reason. The item stays leased.
    Rejected(String),
}

/// The next work under a lease that a client has kept.
#[derive(Debug)]
pub enum Next {
    /// A turn.
    Turn(Box<Turn>),
    /// A batch of operations.
    Batch(Box<Batch>),
    /// No more work: the lease has ended, or another call gets the work.
    Over,
}

/// A completion that has begun.
enum Begun<C> {
    /// The number of the call, the context of the item, and the guard of its lease.
    Leased(u64, C, CompletionGuard),
    /// There is nothing to complete.
    Over(ComputedOutcome),
}

impl CompletionRef {
    fn begin(&self, dispatcher: &mut Dispatcher) -> Asked {
        dispatcher.begin_completion(self.lease, self.count, self.keep)
    }

    /// Returns the number that identifies the completion in the record of its instance. It is never 0.
    fn number(&self) -> u64 {
        let LeaseId { number, nonce } = self.lease;
        let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (nonce ^ mixed.rotate_left(32)).wrapping_add(u64::from(self.count)) | 1 << 63
    }
}

impl Partition {
    /// Commits a turn that a client has computed.
    ///
    /// # Errors
    /// [`ProposeError`]: the client may send the same completion again.
    pub async fn complete_computed_turn(
        &self,
        completion: &CompletionRef,
        turn: ComputedTurn,
    ) -> Result<ComputedOutcome, ProposeError> {
        let randomness = self.shared.node.randomness.clone();
        let number = completion.number();
        let input_bytes_max = completion.input_bytes_max;
        let compute = |context: &TurnContext, now: Now| {
            let turn = ComputedTurn {
                response_id: number,
                ..turn
            };
            let turn = from_computed(context, turn, now, &mut || fresh_execution(&*randomness))?;
            let input = next_input(&turn).map_or(0, Bytes::len);
            if input > input_bytes_max {
                let reason = format!(
                    "the orchestration continues as new with an input of {input} bytes, but at most {input_bytes_max} are \
                     allowed; keep large data elsewhere and pass a reference to it, or raise limits.payload, or \
                     the task hub's own limit with `longhaul hub set`"
                );
                return Ok(reject(context, &reason, now.at));
            }
            Ok(turn)
        };
        self.complete_computed(completion, compute).await
    }

    /// Fails the orchestration of a turn whose completion cannot be committed, because its client would compute the
    /// same again.
    ///
    /// # Errors
    /// [`ProposeError`]: the client may send the same completion again.
    pub async fn fail_turn(
        &self,
        completion: &CompletionRef,
        reason: &str,
    ) -> Result<ComputedOutcome, ProposeError> {
        let compute = |context: &TurnContext, now: Now| Ok(reject(context, reason, now.at));
        self.complete_computed(completion, compute).await
    }

    async fn complete_computed(
        &self,
        completion: &CompletionRef,
        compute: impl FnOnce(&TurnContext, Now) -> Result<CompleteTurn, NoBeginning>,
    ) -> Result<ComputedOutcome, ProposeError> {
        let begun = self.begin(completion, |it, id| it.begin_turn(id)).await?;
        let (call, BegunTurn { context, .. }, guard) = match begun {
            Begun::Leased(call, begun, guard) => (call, begun, guard),
            Begun::Over(outcome) => return Ok(outcome),
        };
        let now = self.shared.now();
        let turn = match compute(&context, now) {
            Ok(turn) => turn,
            Err(NoBeginning) => {
                let why = "newHistory has no executionStarted event, but this turn is the first of its execution: store \
                           the events that came with the work item, too";
                return Ok(ComputedOutcome::Rejected(why.to_owned()));
            }
        };
        let turn = self.within_limits(&context, turn, now.at);
        let command = Command::CompleteTurn(Box::new(turn));
        self.commit_computed(completion, call, command, guard).await
    }

    /// Commits a batch that a client has computed. If the client has executed none of its operations, the batch is
    /// abandoned.
    ///
    /// # Errors
    /// [`ProposeError`]: the client may send the same completion again.
    pub async fn complete_computed_batch(
        &self,
        completion: &CompletionRef,
        batch: ComputedBatch,
    ) -> Result<ComputedOutcome, ProposeError> {
        self.take_over_completed(&completion.key, completion.lease);
        let begun = self.begin(completion, Dispatcher::begin_batch).await?;
        let (call, context, guard) = match begun {
            Begun::Leased(call, context, guard) => (call, context, guard),
            Begun::Over(outcome) => return Ok(outcome),
        };
        if batch.done == 0 {
            drop(guard);
            self.abandon(completion.lease, AbandonDelay::Backoff);
            return Ok(ComputedOutcome::Committed { call });
        }
        let at = self.shared.now().real();
        let randomness = self.shared.node.randomness.clone();
        let batch = ComputedBatch {
            response_id: completion.number(),
            ..batch
        };
        let adopted =
            batch::from_computed(&context, batch, at, &mut || fresh_execution(&*randomness));
        let batch = match adopted {
            Ok(batch) => batch,
            Err(too_many) => return Ok(ComputedOutcome::Rejected(too_many.to_string())),
        };
        if let Some(failure) = entry_limit::batch_failure(&self.shared.node.config, &batch) {
            drop((batch, guard));
            return Box::pin(self.fail_batch(completion, failure)).await;
        }
        let command = Command::CompleteBatch(Box::new(batch));
        self.commit_computed(completion, call, command, guard).await
    }

    /// Rejects a completion of a batch as [`Partition::reject_batch`] does. The lease ends even if the client wants to keep it,
    /// because the state in its memory is not the stored one.
    ///
    /// # Errors
    /// [`ProposeError`]: the client may send the same completion again.
    pub async fn fail_batch(
        &self,
        completion: &CompletionRef,
        failure: Bytes,
    ) -> Result<ComputedOutcome, ProposeError> {
        let completion = &CompletionRef {
            keep: false,
            ..completion.clone()
        };
        self.take_over_completed(&completion.key, completion.lease);
        let begun = self.begin(completion, Dispatcher::begin_batch).await?;
        let (call, context, guard) = match begun {
            Begun::Leased(call, context, guard) => (call, context, guard),
            Begun::Over(outcome) => return Ok(outcome),
        };
        let batch = match self.reject((&context, completion.lease), &failure)? {
            Rejected::Fails(batch) => CompleteBatch {
                response_id: completion.number(),
                ..*batch
            },
            Rejected::IsHeld => return Ok(ComputedOutcome::Committed { call }),
            Rejected::IsSplit => {
                drop(guard);
                self.abandon(completion.lease, AbandonDelay::None);
                return Ok(ComputedOutcome::Committed { call });
            }
        };
        let command = Command::CompleteBatch(Box::new(batch));
        self.commit_computed(completion, call, command, guard).await
    }

    /// Commits the result of an activity for a client. Returns [`ComputedOutcome::Unknown`] if it comes too late.
    ///
    /// # Errors
    /// [`ProposeError`]: the client may send the same result again.
    pub async fn complete_activity_event(
        &self,
        key: &InstanceKey,
        lease: LeaseId,
        task_id: i32,
        worker: Option<Arc<str>>,
        result: ActivityResult,
    ) -> Result<ComputedOutcome, ProposeError> {
        let superseded = || match result {
            ActivityResult::Completed(_) => self.superseded_activity(key, Superseded::Lease(lease)),
            ActivityResult::Failed(_) => None,
        };
        let Some(lease) = self.activity_lease(key, lease).or_else(superseded) else {
            self.reject_stale(key.hub, WorkKind::Activity).await?;
            return match self.range().covers(key.hashed()) {
                true => Ok(ComputedOutcome::Unknown),
                false => Err(ProposeError::Moved),
            };
        };
        let expected = lease.activity.task_id;
        if task_id != expected {
            let why = format!("its taskScheduledId is {expected}, not {task_id}");
            return Ok(ComputedOutcome::Rejected(why));
        }
        self.complete_activity(lease.by(worker), result).await?;
        Ok(ComputedOutcome::Committed { call: 0 })
    }

    /// Waits for the next turn or batch under a lease that a client has kept with this call. If the call has already
    /// been given one (`told`), waits until the lease ends or another call takes over.
    pub async fn next_batch(&self, lease: LeaseId, call: u64, told: bool) -> Next {
        loop {
            let now = self.shared.now();
            let next = self.shared.with_leader(|leader, tables, _| {
                leader.dispatcher.time_is(now.at);
                leader
                    .dispatcher
                    .next_batch(tables, (lease, call), told, now)
            });
            match next {
                Some(Continued::Turn(turn)) => return Next::Turn(turn),
                Some(Continued::Batch(batch)) => return Next::Batch(batch),
                Some(Continued::Wait(change)) => {
                    if let Ok(()) = change.await {
                        return Next::Over;
                    }
                }
                Some(Continued::Over) | None => return Next::Over,
            }
        }
    }

    /// Releases a lease that a client has kept. Does nothing if the lease has ended.
    pub fn release(&self, lease: LeaseId) {
        self.shared.with_dispatcher(|it| it.release(lease));
    }

    /// Buffers an encoded part of a completion until the completion is committed or the lease ends.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_encoded(
        &self,
        lease: LeaseId,
        index: i32,
        part: Bytes,
    ) -> Result<(), PartialTooLarge> {
        let kept = self
            .shared
            .with_dispatcher(|it| it.buffer_encoded(lease, index, part));
        kept.unwrap_or(Ok(()))
    }

    /// Returns the buffered parts in order.
    #[must_use]
    pub fn encoded_parts(&self, lease: LeaseId) -> Vec<Bytes> {
        let parts = self
            .shared
            .with_dispatcher(|it| it.leases().encoded_parts(lease));
        parts.unwrap_or_default()
    }

    /// Returns the load of a task hub in this partition. It is zero if this replica does not lead.
    #[must_use]
    pub fn load(&self, hub: HubId) -> Load {
        let load = self
            .shared
            .with_dispatcher(|it| report::load(it, hub, it.now()));
        load.unwrap_or_default()
    }

    /// Commits the command of a completion. `call` is the number of the call that sent the completion.
    async fn commit_computed(
        &self,
        completion: &CompletionRef,
        call: u64,
        command: Command,
        guard: CompletionGuard,
    ) -> Result<ComputedOutcome, ProposeError> {
        let reply = match self.propose(command).await {
            Err(ProposeError::MemoryFull(full)) => return Err(self.offer_later(guard, full)),
            outcome => outcome?,
        };
        if reply == Reply::Done {
            // If the client keeps its lease, only this completion has ended.
            if !completion.keep {
                guard.applied();
            }
            return Ok(ComputedOutcome::Committed { call });
        }
        let outcome = self.find_committed(completion).await?;
        if outcome == ComputedOutcome::Unknown {
            guard.stale();
        }
        Ok(outcome)
    }

    /// Begins a completion, unless it is a repetition of the last one or its lease has ended.
    async fn begin<C>(
        &self,
        completion: &CompletionRef,
        begin: impl FnOnce(&mut Dispatcher, LeaseId) -> Option<C>,
    ) -> Result<Begun<C>, ProposeError> {
        let asked = self
            .shared
            .with_dispatcher(|dispatcher| match completion.begin(dispatcher) {
                Asked::Now { call } => {
                    begin(dispatcher, completion.lease).map(|it| (call, Some(it)))
                }
                Asked::Before { call } => Some((call, None)),
                Asked::Nothing => None,
            });
        Ok(match asked.flatten() {
            Some((call, Some(context))) => {
                let guard = CompletionGuard::new(self.shared.clone(), completion.lease);
                Begun::Leased(call, context, guard)
            }
            Some((call, None)) => Begun::Over(ComputedOutcome::Committed { call }),
            None => Begun::Over(self.find_committed(completion).await?),
        })
    }

    /// Returns the outcome of a completion for which nothing is leased. It may be the one that was committed last, and
    /// whose lease has ended since.
    async fn find_committed(
        &self,
        completion: &CompletionRef,
    ) -> Result<ComputedOutcome, ProposeError> {
        self.confirm().await?;
        let number = completion.number();
        let last_number = self.shared.with_leader(|_, tables, _| {
            let key = &completion.key;
            Ok(if key.id.is_entity() {
                tables.entity(key)?.map(|entity| entity.last_response_id)
            } else {
                tables
                    .instance(key)?
                    .map(|instance| instance.last_response_id)
            })
        });
        Ok(match last_number.flatten() {
            Some(last) if last == number => {
                // If the call that committed it has not returned yet, the lease may still be kept.
                let asked = self.shared.with_dispatcher(|it| completion.begin(it));
                let call = match asked {
                    Some(Asked::Now { call } | Asked::Before { call }) => call,
                    Some(Asked::Nothing) | None => 0,
                };
                ComputedOutcome::Committed { call }
            }
            Some(_) | None => {
                let key = &completion.key;
                let kind = match key.id.is_entity() {
                    true => WorkKind::Entity,
                    false => WorkKind::Orchestration,
                };
                self.count_stale(key.hub, kind);
                ComputedOutcome::Unknown
            }
        })
    }
}

/// Creates the turn that fails an orchestration because its client's completion cannot be committed.
fn reject(context: &TurnContext, reason: &str, at: Timestamp) -> CompleteTurn {
    fail(context, "UnsupportedAction", reason, at)
}

/// Returns the input with which an orchestration continues as new, if it does.
fn next_input(turn: &CompleteTurn) -> Option<&Bytes> {
    let succession = turn.computed.as_ref()?.succession.as_ref()?;
    succession.input.as_ref()
}
