//! Background tasks of a replica. Most of them have work only while the replica leads.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use longhaul_dispatch::{HostedPartition as _, Reminder};
use longhaul_replication::Leadership;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use crate::checkpoint;
use crate::command_queue::CommandQueue;
use crate::core::Shared;
use crate::leader::Notifications;
use crate::outbox::{OutboxJob, OutboxTransport};
use crate::partition::{OVERDUE_INTERVAL, Partition};
use crate::wakers::Signals;
use crate::{attention, built_in, preparation, proposer, split, task_queues};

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
        let (end_checkpoints, checkpoints_end) = watch::channel(false);
        let others = vec![
            tokio::spawn(follow_leadership(
                partition.clone(),
                leadership,
                signals.replaced_leader,
            )),
            tokio::spawn(read_waiting_work(shared.clone(), signals.reading)),
            tokio::spawn(run_timers(
                shared.clone(),
                handles.queue.clone(),
                signals.timers,
            )),
            tokio::spawn(check_leases(partition.clone())),
            tokio::spawn(remind_streams(shared.clone(), signals.reminder)),
            tokio::spawn(attention::job::run(handles.diagnostics.clone())),
            tokio::spawn(outbox.run()),
            tokio::spawn(task_queues::job::run(
                partition.clone(),
                signals.task_queues,
            )),
            tokio::spawn(split::run(handles.splitter.clone())),
        ];
        Self {
            proposer: tokio::spawn(proposer::run(
                proposer,
                shared.clone(),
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
        }
    }

    /// Rejects new commands, waits for those in progress, and stops the replica.
    pub(crate) async fn stop(self, partition: &Partition, last: LastCheckpoint) {
        let Partition { shared, handles } = partition;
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
            partition.shared.end_leadership(leader);
        }
        drop(calls);
        split::give_up(&handles.splitter).await;
    }
}

/// Wakes further streams for items that those woken first have not taken.
async fn remind_streams(shared: Arc<Shared>, reminder: Arc<Reminder>) {
    reminder.run(|factor| shared.wake_more(factor)).await;
}

/// Builds the leader's state when leadership begins and the partition is prepared, and drops it when leadership ends.
async fn follow_leadership(
    partition: Partition,
    tell: watch::Sender<Leadership>,
    replaced: Arc<Notify>,
) {
    let shared = &partition.shared;
    let mut leadership = partition.group().leadership();
    // Ends when the leases of earlier leaders are known.
    let mut taking_over: BoxFuture<'_, ()> = pending().boxed();
    loop {
        let mut now = *leadership.borrow_and_update();
        let mut preparing: BoxFuture<'_, ()> = pending().boxed();
        let mut notifications = Notifications::default();
        let outcome = {
            let mut core = shared.lock();
            if let Some(over) = core
                .leader
                .take_if(|it| !now.is_leader || it.term != now.term)
            {
                taking_over = pending().boxed();
                shared.end_leadership(over);
            }
            if !now.is_leader || core.leader.is_some() {
                Ok(())
            } else if preparation::is_complete(&core.tables) {
                taking_over = partition.offer_withheld().boxed();
                let earlier = shared.earlier_leases();
                shared.begin_leadership(&mut core, now.term, earlier, &mut notifications)
            } else {
                preparing = preparation::run(
                    shared,
                    partition.group(),
                    &partition.handles.checkpoints,
                    now.term,
                )
                .boxed();
                // Callers wait as they do during an election.
                (now.leader, now.is_leader) = (None, false);
                Ok(())
            }
        };
        if let Err(fault) = outcome {
            shared.report(fault);
            return;
        }
        shared.wake(notifications);
        if now.is_leader && !tell.borrow().is_leader {
            tracing::debug!(partition = %shared.id, term = now.term, "leading");
        }
        tell.send_if_modified(|told| std::mem::replace(told, now) != now);
        loop {
            tokio::select! {
                biased;
                () = replaced.notified() => taking_over = partition.offer_withheld().boxed(),
                changed = leadership.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                () = &mut preparing => break,
                () = &mut taking_over => taking_over = pending().boxed(),
            }
        }
    }
}

/// Reads the work from before a leadership, and the rows of the index that commands and claims have left to read.
async fn read_waiting_work(shared: Arc<Shared>, wanted: Arc<Notify>) {
    loop {
        wanted.notified().await;
        loop {
            tokio::time::sleep(PAGE_PAUSE).await;
            let step = (shared.node.config.rebuild_page, shared.now());
            let next = shared.with_leader(|leader, tables, notifications| {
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
        let due = shared.with_leader(|leader, tables, notifications| {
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

async fn check_leases(partition: Partition) {
    loop {
        tokio::time::sleep(OVERDUE_INTERVAL).await;
        partition.check_leases();
        if !partition.overdue_classes().is_empty()
            && let Some(worker_streams) = partition.shared.node.worker_streams.upgrade()
        {
            worker_streams.request_idle_check();
        }
        // Leases, delays and task queues also change without a log entry.
        partition.shared.with_leader(|leader, _, _| {
            leader.count_memory();
            Ok(())
        });
        partition.shared.command_rate.update(OVERDUE_INTERVAL);
    }
}
