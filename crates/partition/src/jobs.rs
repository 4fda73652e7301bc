//! Background tasks of a replica. Most of them have work only while the replica leads.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use longhaul_dispatch::Reminder;
use longhaul_replication::Leadership;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use crate::checkpoint;
use crate::command_queue::CommandQueue;
use crate::core::{Shared, SharedMut};
use crate::diagnostics::attention_job;
use crate::leadership::LeadershipJob;
use crate::outbox::{OutboxJob, OutboxTransport};
use crate::partition::Partition;
use crate::task_queues::job::TaskQueueJob;
use crate::wakers::Signals;
use crate::{built_in, lease_checks, proposer, split};

/// Maximum number of durable timers in one command.
const TIMERS_PER_COMMAND_MAX: usize = 256;

/// Maximum time that the timer task sleeps, so that no timer waits for long after a clock was set.
const SLEEP_MAX: Duration = Duration::from_secs(30);

/// Pause between two pages that a leader reads, in which commands get the partition's lock.
const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// Pause before timers are proposed again after a failure.
const TIMERS_PAUSE: Duration = Duration::from_millis(100);

/// How long a replica that stops waits for the commands that it has proposed. If a leader has no majority, they never
/// get an outcome.
const LAST_COMMANDS_TIMEOUT: Duration = Duration::from_secs(2);

/// The background tasks of one replica.
pub(crate) struct Jobs {
    /// Ends the leadership after the tasks have ended.
    shared: SharedMut,
    /// Ends when the queue is closed and all proposed commands have an outcome.
    proposer: JoinHandle<()>,
    /// Ends between two checkpoints, after `end_checkpoints` was set to true.
    checkpoints: JoinHandle<()>,
    end_checkpoints: watch::Sender<bool>,
    /// Tasks that are aborted when the replica stops.
    others: Vec<JoinHandle<()>>,
}

/// Whether a replica writes a last checkpoint when it stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastCheckpoint {
    /// It does, because it is going to be started again.
    Write,
    /// It does not, because its data is about to be removed.
    Skip,
}

impl Jobs {
    /// Starts the tasks of a replica. They update `leadership` after they have followed a change of leaders.
    pub(crate) fn spawn(
        partition: &Partition,
        shared_mut: SharedMut,
        leadership: watch::Sender<Leadership>,
        signals: Signals,
        proposer: u64,
        outbox_transport: Arc<dyn OutboxTransport>,
    ) -> Self {
        let Partition { shared, handles } = partition;
        let outbox = OutboxJob {
            shared: shared.clone(),
            queue: handles.queue.clone(),
            transport: outbox_transport,
            pause: handles.outbox_pause.clone(),
            changed: signals.outbox,
        };
        let (checkpoints, group) = (&handles.checkpoints, &handles.group);
        let leadership = LeadershipJob {
            shared: shared_mut.clone(),
            group: group.clone(),
            checkpoints: checkpoints.clone(),
            hosted: Box::new(partition.clone()),
            tell: leadership,
            replaced: signals.replaced_leader,
        };
        let task_queues = TaskQueueJob {
            shared: shared.clone(),
            queue: handles.queue.clone(),
            diagnostics: handles.diagnostics.clone(),
            changed: signals.task_queues,
        };
        let (end_checkpoints, checkpoints_end) = watch::channel(false);
        let others = vec![
            tokio::spawn(leadership.run()),
            tokio::spawn(read_waiting_work(shared.clone(), signals.reading)),
            tokio::spawn(run_timers(
                shared.clone(),
                handles.queue.clone(),
                signals.timers,
            )),
            tokio::spawn(lease_checks::run(shared.clone())),
            tokio::spawn(remind_streams(shared.clone(), signals.reminder)),
            tokio::spawn(attention_job::run(handles.diagnostics.clone())),
            tokio::spawn(outbox.run()),
            tokio::spawn(task_queues.run()),
            tokio::spawn(split::run(handles.splitter.clone())),
        ];
        Self {
            proposer: tokio::spawn(proposer::run(
                proposer,
                shared_mut.clone(),
                handles.queue.clone(),
                checkpoints.clone(),
                group.clone(),
            )),
            checkpoints: tokio::spawn(checkpoint::run(
                checkpoints.clone(),
                group.clone(),
                checkpoints_end,
            )),
            end_checkpoints,
            others,
            shared: shared_mut,
        }
    }

    /// Rejects new commands, waits for those in progress, and stops the replica.
    pub(crate) async fn stop(self, partition: &Partition, last: LastCheckpoint) {
        let (shared, handles) = (self.shared, &partition.handles);
        handles.queue.close();
        let mut proposer = self.proposer;
        let proposed = tokio::time::timeout(LAST_COMMANDS_TIMEOUT, &mut proposer).await;
        for job in &self.others {
            job.abort();
        }
        // An aborted task refers to the partition until it has ended.
        for job in self.others {
            drop(job.await);
        }
        self.end_checkpoints.send_replace(true);
        drop(self.checkpoints.await);
        if last == LastCheckpoint::Write && partition.checkpoint().await.is_err() {
            tracing::warn!(
                partition = %shared.id,
                "could not write the last checkpoint; the next start applies more of the log"
            );
        }
        handles.group.stop().await;
        if proposed.is_err() {
            // After the group has stopped, every proposal has an outcome.
            drop(proposer.await);
        }
        let (leader, calls) = {
            let mut core = shared.lock();
            (core.leader.take(), std::mem::take(&mut core.calls))
        };
        if let Some(leader) = leader {
            shared.end_leadership(leader);
        }
        drop(calls);
        split::give_up(&handles.splitter).await;
    }
}

/// Wakes further streams for items that those woken first have not taken.
async fn remind_streams(shared: Arc<Shared>, reminder: Arc<Reminder>) {
    reminder.run(|factor| shared.wake_more(factor)).await;
}

/// Reads the work from before a leadership, and the rows of the index that commands and claims have left to read.
async fn read_waiting_work(shared: Arc<Shared>, wanted: Arc<Notify>) {
    loop {
        wanted.notified().await;
        loop {
            tokio::time::sleep(PAGE_PAUSE).await;
            let step = (shared.node.config.rebuild_page, shared.now());
            let next = shared.find_work(|leader, tables, notifications| {
                leader.read_on(tables, step, notifications)
            });
            match next.flatten() {
                None => break,
                Some(Duration::ZERO) => {}
                Some(pause) => drop(tokio::time::timeout(pause, wanted.notified()).await),
            }
        }
    }
}

/// Fires timers and ends delays when they are due, never before.
async fn run_timers(shared: Arc<Shared>, queue: Arc<CommandQueue>, changed: Arc<Notify>) {
    loop {
        let now = shared.now();
        let due = shared.find_work(|leader, tables, notifications| {
            let due = leader.take_due(tables, now, TIMERS_PER_COMMAND_MAX, notifications)?;
            notifications.timers = false;
            Ok((due, leader.idle(now)))
        });
        let (mut due, idle) = due.unwrap_or_default();
        let batches = std::mem::take(&mut due.batches);
        let mut commands = due.commands();
        for batch in batches {
            commands.push(built_in::run(&shared, &batch));
            // Catching up after a long outage takes a while.
            tokio::task::consume_budget().await;
        }
        if commands.is_empty() {
            let sleep = idle.map_or(SLEEP_MAX, |idle| idle.min(SLEEP_MAX));
            tokio::select! {
                () = tokio::time::sleep(sleep) => {}
                () = changed.notified() => {}
            }
            continue;
        }
        let (commands, alarms): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
        let outcomes = join_all(commands.into_iter().map(|it| queue.submit(it))).await;
        let (mut fired, mut failed) = (Vec::new(), Vec::new());
        for (outcome, alarms) in outcomes.into_iter().zip(alarms) {
            match outcome {
                Ok(_) => fired.extend(alarms),
                Err(error) => {
                    tracing::debug!(partition = %shared.id, %error, "could not propose due timers; retrying in 100 ms");
                    failed.extend(alarms);
                }
            }
        }
        if !fired.is_empty() {
            let now = shared.now().at;
            shared.with_leader(|leader, _, _| {
                leader.fired(&fired, now);
                Ok(())
            });
        }
        if !failed.is_empty() {
            tokio::time::sleep(TIMERS_PAUSE).await;
            // The engine ignores timers that have fired already. Timers that are not due because the clock was set back
            // are armed again.
            shared.with_leader(|leader, _, notifications| {
                for alarm in failed {
                    leader.arm_again(alarm, notifications);
                }
                Ok(())
            });
        }
    }
}
