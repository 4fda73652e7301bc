//! The job of a replica for task queues. It sleeps while there are none.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use longhaul_dispatch::{Failure, FailureCause, Item, QueueWork};
use longhaul_engine::history::event::{self, Executed};
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{Command, Reply};
use tokio::sync::Notify;

use super::session::SessionJob;
use crate::command_queue::CommandQueue;
use crate::core::Shared;
use crate::diagnostics::Diagnostics;
use crate::errors::ProposeError;

/// Pause before the failure of an activity is proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The job that runs the task queues of a replica.
pub(crate) struct TaskQueueJob {
    pub(crate) shared: Arc<Shared>,
    /// Takes the failures of activities.
    pub(crate) queue: Arc<CommandQueue>,
    /// For the read barriers of sessions.
    pub(crate) diagnostics: Diagnostics,
    /// Notified when the task queues need attention sooner than planned.
    pub(crate) changed: Arc<Notify>,
}

impl TaskQueueJob {
    /// Follows the definitions, lets time pass for gates and limiters, and runs sessions and failures. Never returns.
    pub(crate) async fn run(self) {
        let shared = &*self.shared;
        let mut definitions = shared.node.task_queues.subscribe();
        let mut running = FuturesUnordered::new();
        loop {
            definitions.mark_unchanged();
            let streams = shared.node.worker_streams.upgrade();
            let has_workers = |hub, kind, class: &_| {
                streams
                    .as_ref()
                    .is_some_and(|it| it.has_native(hub, kind, class))
            };
            let tended = shared.find_work(|leader, tables, notifications| {
                leader.define(shared.node.task_queues.all(), notifications);
                leader.find_holders(tables)?;
                leader.dispatcher.tend_task_queues(
                    tables,
                    shared.node.config.rebuild_page,
                    has_workers,
                )?;
                let QueueWork {
                    sessions,
                    failures,
                    searches,
                } = leader
                    .dispatcher
                    .take_queue_work(shared.node.config.rebuild_page);
                shared.node.task_queues.ask_for_searches(searches);
                leader.next_tending = leader.limiters.tick();
                leader.sort(tables, notifications)?;
                notifications.task_queues = false;
                Ok((sessions, failures, leader.next_tending))
            });
            drop(streams);
            let (sessions, failures, next) = tended.unwrap_or_default();
            for (hub, news) in sessions {
                running.push(
                    SessionJob {
                        shared,
                        diagnostics: &self.diagnostics,
                        hub,
                        news,
                    }
                    .run()
                    .boxed(),
                );
            }
            running.extend(failures.into_iter().map(|it| self.fail(it).boxed()));
            let due = async {
                match next {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => pending().await,
                }
            };
            let others = async {
                while running.next().await.is_some() {}
                pending().await
            };
            tokio::select! {
                biased;
                () = others => {}
                _ = definitions.changed() => {}
                () = self.changed.notified() => {}
                () = due => {}
            }
        }
    }

    /// Fails an activity as a worker would, so that the retry policy of its orchestration applies.
    async fn fail(
        &self,
        Failure {
            key,
            seq,
            name,
            queue,
            cause,
        }: Failure,
    ) {
        let shared = &*self.shared;
        let found = shared.with_leader(|leader, tables, _| {
            let item = Item::Activity(key.clone(), seq);
            let is_redelivered = leader.dispatcher.tracker().is_redelivered(&item);
            Ok(map::get::<Activity>(tables, &key, seq)?.map(|it| (it, is_redelivered)))
        });
        let Some((activity, is_redelivered)) = found.flatten() else {
            return;
        };
        let (details, took) = match cause {
            FailureCause::Timeout(timeout) => {
                let message = format!(
                    "activity {name} has not returned within {timeout:?}, the timeout of task queue {queue}"
                );
                (
                    event::retriable_failure("Longhaul.ActivityTimeout", &message),
                    Some(timeout),
                )
            }
            FailureCause::HeartbeatTimeout(timeout) => {
                let message = format!(
                    "activity {name} has sent no heartbeat for {timeout:?}, the heartbeat timeout of task queue {queue}"
                );
                (
                    event::retriable_failure("Longhaul.HeartbeatTimeout", &message),
                    None,
                )
            }
            FailureCause::Deliveries(times) => {
                let message = format!(
                    "workers have lost or abandoned activity {name} in {times} of {times} deliveries, the maximum of task queue {queue}"
                );
                (
                    event::retriable_failure("Longhaul.TooManyDeliveries", &message),
                    None,
                )
            }
        };
        let at = shared.now().real();
        let executed = Executed {
            at,
            took,
            is_redelivered,
            worker: None,
            queue: Some(&queue),
        };
        let event = event::task_failed(executed, activity.task_id, &details);
        let command = Command::CompleteActivity {
            key: key.clone(),
            execution: activity.execution,
            seq,
            event,
        };
        loop {
            match self.queue.submit(command.clone()).await {
                Ok(Reply::Done) => break,
                // It has a result, or the next leader begins to count again.
                Ok(_) | Err(ProposeError::NotLeader { .. } | ProposeError::Moved) => return,
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
        shared.with_leader(|leader, _, _| {
            let dispatcher = &mut leader.dispatcher;
            dispatcher.activity_failed(name, None, at, &key, &details);
            dispatcher.count_queue_failure(key.hub, &queue, cause);
            Ok(())
        });
    }
}
