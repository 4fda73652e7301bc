//! The interface of a partition for the rest of the node.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_dispatch::{
    AbandonDelay, ActivityOut, BegunTurn, Dispatcher, LeaseId, PartialTooLarge, WorkKind,
};
use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_engine::command::CompleteTurn;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::history::event::{self, Executed};
use longhaul_engine::seal::Seal;
use longhaul_engine::turn::{Action, TurnResponse, decide, fail};
use longhaul_engine::{Command, InstanceKey, InstanceView, Reply, Tables, footprint};
use longhaul_replication::{Group, Leadership};
use longhaul_storage::Store;
use longhaul_types::{HubId, InstanceId, PartitionId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::calls::ClientCalls;
use crate::checkpoint::Checkpoints;
use crate::clock::fresh_execution;
use crate::command_queue::CommandQueue;
use crate::completion_guard::CompletionGuard;
use crate::core::Shared;
use crate::diagnostics::Diagnostics;
use crate::entry_limit;
use crate::errors::{ProposeError, ReadError};
use crate::leases::{ActivityLease, TurnLease};
use crate::memory::FullBudget;
use crate::outbox::OutboxPause;
use crate::retention::Purger;
use crate::retention::progress::Progress;
use crate::split::Splitter;
use crate::waiters::WaitFor;

/// A partition with a replica on this node. Cheap to clone.
#[derive(Clone)]
pub struct Partition {
    pub(crate) shared: Arc<Shared>,
    pub(crate) handles: Arc<Handles>,
}

/// The ways to act on a replica. Code that holds only [`Shared`] has none of them.
pub(crate) struct Handles {
    pub(crate) group: Group,
    /// The current leader, as far as the tasks of this replica have followed. Closed when they have ended.
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// The store of the tables.
    pub(crate) store: Option<Arc<dyn Store>>,
    pub(crate) queue: Arc<CommandQueue>,
    pub(crate) client_calls: ClientCalls,
    /// Counts the responses to early turns that are dropped.
    pub(crate) early_turns_dropped: metrics::Counter,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) splitter: Arc<Splitter>,
    pub(crate) outbox_pause: Arc<OutboxPause>,
    pub(crate) retention: Mutex<Progress>,
    pub(crate) diagnostics: Diagnostics,
}

/// How an activity ended.
#[derive(Clone, Debug)]
pub enum ActivityResult {
    /// With a result.
    Completed(Option<Bytes>),
    /// With encoded `TaskFailureDetails`.
    Failed(Bytes),
}

impl Partition {
    /// Returns the id of the partition.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.shared.id
    }

    /// Proposes a command and waits until it has been applied here. Does not wait for free space on a full disk.
    ///
    /// # Errors
    /// [`ProposeError`] says whether the command may have had an effect.
    pub fn propose(&self, command: Command) -> impl Future<Output = Result<Reply, ProposeError>> {
        self.handles.client_calls.propose(command)
    }

    /// Proposes a command and waits until it has been applied here, however long that takes.
    pub(crate) async fn submit(&self, command: Command) -> Result<Reply, ProposeError> {
        self.handles.queue.submit(command).await
    }

    /// Returns the handle for queries, inspections and statistics, which cannot propose commands.
    #[must_use]
    pub fn diagnostics(&self) -> &Diagnostics {
        &self.handles.diagnostics
    }

    pub(crate) fn purger(&self) -> Purger<'_> {
        Purger {
            progress: &self.handles.retention,
            leadership: &self.handles.leadership,
            diagnostics: &self.handles.diagnostics,
            calls: &self.handles.client_calls,
        }
    }

    /// Waits until this replica has applied everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`], also if it does not lead.
    pub async fn barrier(&self) -> Result<(), ReadError> {
        self.diagnostics().barrier().await
    }

    pub(crate) fn not_leading(&self) -> ReadError {
        self.diagnostics().not_leading()
    }

    /// Confirms that this replica leads, and did so when this was called. Then a lease that it did not know has ended.
    /// After a change of leaders, leases of activities are taken over, and turns and batches are leased again.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`] or [`ProposeError::NotApplied`]: the current leader may know the lease.
    pub async fn confirm(&self) -> Result<(), ProposeError> {
        let term = || self.shared.with_leader(|leader, _, _| Ok(leader.term));
        let before = term();
        self.barrier().await?;
        // The barrier may have waited for an election. Before that, this replica knew no leases at all.
        if before.is_none() || before != term() {
            return Err(ProposeError::NotApplied("the leader has just changed"));
        }
        Ok(())
    }

    /// Returns whether this replica leads and is in contact with enough others to serve calls.
    #[must_use]
    pub fn serves(&self) -> bool {
        let is_prepared = self.handles.leadership.borrow().is_leader;
        is_prepared && self.group().leadership().borrow().is_leader && !self.group().is_cut_off()
    }

    /// Returns whether an item is leased under this id, as far as this replica knows: see [`Partition::confirm`].
    #[must_use]
    pub fn knows(&self, lease: LeaseId) -> bool {
        let known = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.dispatcher.leases().contains(lease)));
        known.unwrap_or(false)
    }

    /// Rejects a completion whose lease is not known here. If this replica leads, the lease has ended, and the
    /// completion is counted as stale.
    ///
    /// # Errors
    /// As [`Partition::confirm`].
    pub async fn reject_stale(&self, hub: HubId, kind: WorkKind) -> Result<(), ProposeError> {
        self.confirm().await?;
        self.count_stale(hub, kind);
        Ok(())
    }

    pub(crate) fn count_stale(&self, hub: HubId, kind: WorkKind) {
        self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.count_stale(hub, kind);
            Ok(())
        });
    }

    /// Commits a completion, or finds that it came too late. Either way its lease ends. Returns whether it was applied.
    pub(crate) async fn commit_completion(
        &self,
        hub: HubId,
        kind: WorkKind,
        command: Command,
        guard: CompletionGuard,
    ) -> Result<bool, ProposeError> {
        // Waits for free space even if the disk is full, because the worker would otherwise run the item again.
        let is_applied = match self.submit(command).await {
            // The item is offered again if the cluster is unsealed, long after the worker has given up.
            Err(sealed @ ProposeError::NotApplied(_)) if self.seal() > Seal::Draining => {
                self.take_back(guard);
                return Err(sealed);
            }
            Err(ProposeError::MemoryFull(full)) => return Err(self.offer_later(guard, full)),
            outcome => outcome? != Reply::Stale,
        };
        if is_applied {
            guard.applied();
        } else {
            self.count_stale(hub, kind);
            guard.stale();
        }
        Ok(is_applied)
    }

    /// Takes an item back whose completion has found no memory, so that it is offered again. Returns the error for its worker.
    pub(crate) fn offer_later(&self, guard: CompletionGuard, full: FullBudget) -> ProposeError {
        let reason = format!("the server has refused the answer, because {full}");
        self.set_abandon_reason(guard.lease(), &reason);
        self.take_back(guard);
        ProposeError::MemoryFull(full)
    }

    /// Ends the lease of an item whose completion was rejected. The item is offered again after a backoff.
    fn take_back(&self, guard: CompletionGuard) {
        let lease = guard.lease();
        drop(guard);
        self.abandon(lease, AbandonDelay::Backoff);
    }

    /// Returns an instance, including everything acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn view(&self, key: &InstanceKey) -> Result<Option<InstanceView>, ReadError> {
        self.barrier().await?;
        let reading = self.shared.tables().read(key);
        Ok(reading.view()?)
    }

    /// Waits until the instance, which need not exist yet, has begun or ended. There is no time limit.
    ///
    /// # Errors
    /// [`ReadError`], also when leadership ends while waiting.
    pub async fn wait(&self, key: &InstanceKey, until: WaitFor) -> Result<InstanceView, ReadError> {
        let written = self.group().last_written();
        let mut found = self.view_or_park(key, until)?;
        if let Looked::Met(_) = found {
            // Another replica may lead by now, and may have changed the instance.
            self.barrier().await?;
            found = self.view_or_park(key, until)?;
        }
        let (term, parked) = match found {
            Looked::Met(view) => return Ok(*view),
            Looked::Parked { term, reply } => (term, reply),
        };
        let _sweep = SweepOnDrop {
            partition: self,
            key,
        };
        let view = parked
            .await
            .map_err(|_| ReadError::Unavailable("the partition's leader changed; wait again"))?;
        if !self.group().has_led_since(term, written) {
            self.barrier().await?;
        }
        Ok(view)
    }

    /// Returns the instance if it has reached the state that the caller waits for. Otherwise parks the caller.
    fn view_or_park(&self, key: &InstanceKey, until: WaitFor) -> Result<Looked, ReadError> {
        self.shared.with_waiters(|tables, waiters| {
            if let Some(instance) = tables.instance(key)? {
                let view = InstanceView::of(key, instance);
                if until.is_met_by(view.status) {
                    return Ok(Looked::Met(Box::new(view)));
                }
            }
            let (term, waiters) = waiters.ok_or_else(|| self.not_leading())?;
            Ok(Looked::Parked {
                term,
                reply: waiters.park(key.clone(), until),
            })
        })
    }

    /// Begins the completion of a leased turn. Returns `None` if no turn is leased under this id.
    #[must_use]
    pub fn turn_lease(&self, id: LeaseId) -> Option<TurnLease> {
        let begun = self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.note_token(id);
            Ok(leader.dispatcher.begin_turn(id))
        })??;
        Some(self.guard_turn(begun))
    }

    /// Returns the lease of a turn whose completion has begun.
    pub(crate) fn guard_turn(&self, begun: BegunTurn) -> TurnLease {
        TurnLease {
            context: begun.context,
            earlier: begun.earlier,
            history: begun.history,
            id: begun.id,
            guard: CompletionGuard::new(self.shared.clone(), begun.id),
        }
    }

    /// Begins the completion of a leased activity. An earlier leader may have given the lease, unless the activity has
    /// been leased again since. Returns `None` if the lease has ended.
    #[must_use]
    pub fn activity_lease(&self, key: &InstanceKey, id: LeaseId) -> Option<ActivityLease> {
        self.begin_activity(key, |dispatcher| {
            dispatcher.note_token(id);
            Some(id)
        })
    }

    pub(crate) fn begin_activity(
        &self,
        key: &InstanceKey,
        find: impl FnOnce(&mut Dispatcher) -> Option<LeaseId>,
    ) -> Option<ActivityLease> {
        let (id, activity) = self.shared.with_leader(|leader, tables, _| {
            let dispatcher = &mut leader.dispatcher;
            let Some(id) = find(dispatcher) else {
                return Ok(None);
            };
            dispatcher.take_over_completed(tables, key, id)?;
            Ok(dispatcher.begin_activity(id).map(|activity| (id, activity)))
        })??;
        Some(ActivityLease {
            worker: None,
            activity,
            guard: CompletionGuard::new(self.shared.clone(), id),
        })
    }

    /// Buffers a part of a turn's completion until the lease ends. Does nothing if no turn is leased under this id.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_partial(
        &self,
        id: LeaseId,
        index: i32,
        part: TurnResponse,
        bytes: usize,
    ) -> Result<(), PartialTooLarge> {
        let buffered = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.dispatcher.buffer_part(id, index, part, bytes)));
        buffered.unwrap_or(Ok(()))
    }

    /// Commits a worker's completion of a turn. Has no effect if it comes too late. Returns false if it completes an
    /// early turn that has become stale, or if the worker has not received the history.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the worker may send the same completion again.
    pub async fn complete_turn(
        &self,
        lease: TurnLease,
        response: TurnResponse,
    ) -> Result<bool, ProposeError> {
        if lease.history.explains(&response) {
            tracing::info!(
                instance = %lease.context.key.id,
                "a worker has failed a turn whose history it has not received; the turn is offered again"
            );
            self.abandon(lease.id, AbandonDelay::Backoff);
            return Ok(false);
        }
        let Some(response) = self.check_ending(&lease, response)? else {
            return Ok(true);
        };
        warn_of_invalid_targets(&lease.context.key, &response);
        let node = &self.shared.node;
        let inherited = footprint::of_inherited_tags(&lease.context, &response);
        let _alone = match entry_limit::must_be_alone(&node.config, inherited) {
            true => Some(Box::pin(node.large_turn.lock()).await),
            false => None,
        };
        let now = self.shared.now_in_hub(lease.context.key.hub);
        let failed = self.fail_if_too_large(&lease.context, inherited, now.at);
        let turn = failed.unwrap_or_else(|| {
            let mut fresh = || fresh_execution(&*node.randomness);
            let turn = decide(&lease.context, response, now, &mut fresh);
            self.within_limits(&lease.context, turn, now.at)
        });
        let (hub, is_early) = (turn.key.hub, turn.early.is_some());
        let command = Command::CompleteTurn(Box::new(turn));
        let is_applied = self
            .commit_completion(hub, WorkKind::Orchestration, command, lease.guard)
            .await?;
        let is_dropped = is_early && !is_applied;
        if is_dropped {
            self.handles.early_turns_dropped.increment(1);
        }
        Ok(!is_dropped)
    }

    /// Returns the turn, or one that fails the orchestration if its history would become too long, or the turn needs too much memory.
    pub(crate) fn within_limits(
        &self,
        context: &TurnContext,
        turn: CompleteTurn,
        at: Timestamp,
    ) -> CompleteTurn {
        let config = &self.shared.node.config;
        let (events, bytes) = history_after(context, &turn);
        let grows = turn.ending.is_none();
        let limits = (config.history_events_max, config.history_bytes_max);
        if grows && (events > limits.0 || bytes > limits.1) {
            tracing::warn!(
                partition = %self.id(),
                instance = %context.key.id,
                events,
                bytes,
                "an orchestration failed because its history became too long"
            );
            let message = format!(
                "the history would have {events} events and {bytes} bytes; at most {} events and {} bytes are kept. \
                 Continue as new before that, or raise limits.history_events or limits.history_bytes",
                limits.0, limits.1
            );
            return fail(context, "HistoryTooLong", &message, at);
        }
        if let Some(failed) = self.fail_if_too_large(context, footprint::of_turn(&turn), at) {
            return failed;
        }
        if grows && events > limits.0 / 10 && context.history_events <= limits.0 / 10 {
            tracing::warn!(
                partition = %self.id(),
                instance = %context.key.id,
                events,
                "a history has become long; its orchestration should continue as new"
            );
        }
        turn
    }

    /// Returns a turn that fails the orchestration if this much memory is more than a log entry may need.
    fn fail_if_too_large(
        &self,
        context: &TurnContext,
        needed: usize,
        at: Timestamp,
    ) -> Option<CompleteTurn> {
        let message = entry_limit::excess(&self.shared.node.config, needed)?;
        tracing::warn!(
            partition = %self.id(),
            instance = %context.key.id,
            needed,
            "an orchestration failed because one of its turns needs more memory than memory.limit allows"
        );
        Some(fail(context, entry_limit::FAILURE, &message, at))
    }

    /// Commits the result of an activity. Has no effect if it comes too late.
    ///
    /// # Errors
    /// [`ProposeError`]: the lease stays, and the worker may send the same result again.
    pub async fn complete_activity(
        &self,
        lease: ActivityLease,
        result: ActivityResult,
    ) -> Result<(), ProposeError> {
        if let ActivityResult::Failed(details) = &result {
            let ActivityOut { key, name, .. } = &lease.activity;
            let mismatch = CodeMismatch::of_activity(name, details);
            if self.hold_on_mismatch((key.hub, lease.guard.lease()), mismatch)? {
                return Ok(());
            }
        }
        let now = self.shared.now();
        let ActivityOut {
            leased_at,
            is_redelivered,
            name,
            version: _,
            queue,
            key,
            execution,
            seq,
            task_id,
        } = lease.activity;
        let at = now.real();
        let executed = Executed {
            at,
            took: leased_at.map(|leased_at| now.at.since(leased_at)),
            is_redelivered,
            worker: lease.worker.as_deref(),
            queue: queue.as_deref(),
        };
        let (event, failure) = match result {
            ActivityResult::Completed(result) => {
                let event = event::task_completed(executed, task_id, result.as_deref());
                (event, None)
            }
            ActivityResult::Failed(failure) => {
                let event = event::task_failed(executed, task_id, &failure);
                (event, Some((key.clone(), failure)))
            }
        };
        let hub = key.hub;
        let command = Command::CompleteActivity {
            key,
            execution,
            seq,
            event,
        };
        self.commit_completion(hub, WorkKind::Activity, command, lease.guard)
            .await?;
        if let Some((key, failure)) = failure {
            self.shared.with_leader(|leader, _, _| {
                leader
                    .dispatcher
                    .activity_failed(name, lease.worker, at, &key, &failure);
                Ok(())
            });
        }
        Ok(())
    }

    /// Records that the whole history of an instance was sent to the worker that has its turn.
    pub fn note_history_sent(&self, key: &InstanceKey) {
        self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.note_history_sent(key);
            Ok(())
        });
    }

    /// Keeps a worker's explanation of why it gives an item back, until the item is completed.
    pub fn set_abandon_reason(&self, lease: LeaseId, reason: &str) {
        // Only a leader has leases.
        let _ = self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.set_abandon_reason(lease, reason);
            Ok(())
        });
    }

    /// Offers the parked work items of an instance or entity now, and returns their number.
    ///
    /// # Errors
    /// [`ReadError`] if this replica does not lead.
    pub fn offer_parked(&self, key: &InstanceKey) -> Result<u32, ReadError> {
        let offered = self.shared.with_dispatcher(|it| it.offer_parked(key));
        offered.ok_or_else(|| self.not_leading())
    }

    /// Takes a work item back from its worker. Returns false if no item is leased under this id.
    pub fn abandon(&self, lease: LeaseId, delay: AbandonDelay) -> bool {
        let backoff = delay == AbandonDelay::Backoff;
        let abandoned = self.shared.with_dispatcher(|it| it.abandon(lease, backoff));
        abandoned.unwrap_or(false)
    }

    /// Sets how many bytes of instances stay in memory after a checkpoint, and how many bytes of changes may be unwritten.
    pub fn limit_memory(&self, cache_bytes_max: usize, unwritten_bytes_max: u64) {
        self.shared.tables().limit_cache(cache_bytes_max);
        self.handles
            .checkpoints
            .limit_unwritten(unwritten_bytes_max);
    }

    /// Sets the bytes of log after which the rows are flushed. [`crate::Config::durable_checkpoint_bytes`] is the minimum.
    pub fn allow_unflushed_log(&self, bytes: u64) {
        self.handles.checkpoints.allow_unflushed_log(bytes);
    }

    /// Sets the replica's part of [`crate::Memory::waiting`], in bytes. Until then, it is that of one among all partitions.
    pub fn limit_waiting_work(&self, bytes_max: usize) {
        self.shared.limit_waiting_work(bytes_max);
    }
}

/// Returns the numbers of events and bytes that the history will have.
fn history_after(context: &TurnContext, turn: &CompleteTurn) -> (u64, u64) {
    let (facts, bytes) = (u64::from(turn.fact_count), turn.facts.len() as u64);
    let (before, bytes_before) = (context.history_events, context.history_bytes);
    match &turn.computed {
        None => (
            before + u64::from(turn.consumed) + facts,
            bytes_before + bytes,
        ),
        Some(computed) if computed.succession.is_some() => (facts, computed.history_bytes.into()),
        Some(computed) => (
            before + facts,
            bytes_before + u64::from(computed.history_bytes),
        ),
    }
}

/// Logs the signals of a turn whose target is no valid id of an entity. They are dropped, and no entity can keep that.
fn warn_of_invalid_targets(sender: &InstanceKey, response: &TurnResponse) {
    let mut invalid = response.actions.iter().filter_map(|it| match &it.action {
        Action::EntityOperation(signal) if !signal.call => Some((
            &signal.operation,
            InstanceId::parse_entity(&signal.target).err()?,
        )),
        _ => None,
    });
    if let Some((operation, reason)) = invalid.next() {
        let signals = 1 + invalid.count();
        tracing::warn!(
            hub = sender.hub.0,
            instance = %sender.id,
            operation,
            signals,
            %reason,
            "an orchestration has signalled an invalid id, so the signal is dropped",
        );
    }
}

/// The result of looking for an instance in a certain state.
enum Looked {
    /// The instance, which has reached the state.
    Met(Box<InstanceView>),
    /// It has not. The caller is parked.
    Parked {
        /// Term of the leader that will reply.
        term: u64,
        reply: oneshot::Receiver<InstanceView>,
    },
}

/// Removes a parked caller that gives up.
struct SweepOnDrop<'a> {
    partition: &'a Partition,
    key: &'a InstanceKey,
}

impl Drop for SweepOnDrop<'_> {
    fn drop(&mut self) {
        // The channel of `parked` may not be closed yet. Then the caller is removed together with the next one.
        self.partition.shared.with_leader(|leader, _, _| {
            leader.waiters.sweep_key(self.key);
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests;
