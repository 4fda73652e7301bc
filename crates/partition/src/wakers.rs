//! Passes the results of an access to the leader's state on to worker streams, the proposer and the background jobs.

use std::sync::Arc;

use longhaul_dispatch::{Reminder, WeakWorkerStreams};
use longhaul_engine::Command;
use tokio::sync::Notify;

use crate::command_queue::CommandQueue;
use crate::leader::Notifications;

/// One signal for each job that the leader's state wakes. Every job gets only its own.
#[derive(Clone, Default)]
pub(crate) struct Signals {
    /// The leader's state was replaced within its term.
    pub(crate) replaced_leader: Arc<Notify>,
    /// There is waiting work to read.
    pub(crate) reading: Arc<Notify>,
    /// The next alarm has changed.
    pub(crate) timers: Arc<Notify>,
    /// The outbox has messages for another target.
    pub(crate) outbox: Arc<Notify>,
    /// The task queues need attention sooner than planned.
    pub(crate) task_queues: Arc<Notify>,
    /// Items stay queued, for which further streams have to be woken.
    pub(crate) reminder: Arc<Reminder>,
}

/// Consumes [`Notifications`].
pub(crate) struct Wakers {
    signals: Signals,
    queue: Arc<CommandQueue>,
    worker_streams: WeakWorkerStreams,
}

impl Wakers {
    pub(crate) fn new(
        signals: Signals,
        queue: Arc<CommandQueue>,
        worker_streams: WeakWorkerStreams,
    ) -> Self {
        Self {
            signals,
            queue,
            worker_streams,
        }
    }

    pub(crate) fn leader_replaced(&self) {
        self.signals.replaced_leader.notify_one();
    }

    /// Wakes the streams and tasks for which there is something to do. Must be called without the partition's lock.
    pub(crate) fn wake(&self, notifications: Notifications) {
        if !notifications.work.is_empty()
            && let Some(worker_streams) = self.worker_streams.upgrade()
        {
            for items in notifications.work.chunk_by(PartialEq::eq) {
                let (hub, kind, class) = &items[0];
                if worker_streams.wake_for(*hub, *kind, class, items.len()) {
                    self.signals.reminder.arm();
                }
            }
        }
        for turn in notifications.turns {
            // The queue rejects this command only if the partition is stopping. Then the next leader ends the turn.
            let _ = self.queue.push(Command::CompleteTurn(Box::new(turn)), None);
        }
        if notifications.timers {
            self.signals.timers.notify_one();
        }
        if notifications.outbox {
            self.signals.outbox.notify_one();
        }
        if notifications.task_queues {
            self.signals.task_queues.notify_one();
        }
        if notifications.reading {
            self.signals.reading.notify_one();
        }
    }
}
