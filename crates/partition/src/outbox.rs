//! Sends messages to other partitions in order. Each message is sent until the target has received it, and takes effect
//! once.
//!
//! Delivered messages are removed from the outbox a little later, those for all targets in one command. That is safe, because a
//! target drops the numbers that it has seen.

mod pause;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use longhaul_engine::outbox::{self, Delivery, Part};
use longhaul_engine::{Command, Reply, Tables};
use longhaul_types::{PartitionId, Timestamp};
use tokio::sync::{Notify, oneshot, watch};

pub(crate) use self::pause::OutboxPause;
use crate::command_queue::CommandQueue;
use crate::core::Shared;
use crate::errors::ProposeError;

/// Pause before a delivery is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Delivered messages are removed after this time, or once there are this many, so that few of them are written to storage.
const ACK_DELAY: Duration = Duration::from_secs(1);
const ACK_MESSAGES: usize = 64;

/// Delivers messages to the leaders of other partitions.
pub trait OutboxTransport: Send + Sync + 'static {
    /// Delivers messages. Returns the number of the last message that the target has received from their source.
    fn deliver(&self, delivery: Delivery) -> BoxFuture<'static, Result<u64, ProposeError>>;
}

/// The job that delivers the messages of a replica.
pub(crate) struct OutboxJob {
    pub(crate) shared: Arc<Shared>,
    pub(crate) queue: Arc<CommandQueue>,
    pub(crate) transport: Arc<dyn OutboxTransport>,
    pub(crate) pause: Arc<OutboxPause>,
    /// Notified when there are messages for another target.
    pub(crate) changed: Arc<Notify>,
}

impl OutboxJob {
    /// Delivers the messages of a replica while it leads. Never returns.
    pub(crate) async fn run(self) {
        // Number of the messages that were delivered since the last acknowledgement.
        let delivered = watch::Sender::new(0);
        tokio::join!(biased; self.deliver_all(&delivered), self.acknowledge_all(&delivered));
    }

    /// Runs a future for each target that has messages. Never returns.
    async fn deliver_all(&self, delivered: &watch::Sender<usize>) {
        let (mut lanes, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            tokio::select! {
                biased;
                Some(target) = lanes.next() => drop(running.remove(&target)),
                () = self.changed.notified() => {
                    let targets = self.shared.with_leader(|leader, _, _| Ok(Vec::from_iter(leader.outbox.keys().copied())));
                    let new = targets.into_iter().flatten().filter(|target| running.insert(*target));
                    lanes.extend(new.map(|target| self.deliver(target, delivered)));
                }
            }
        }
    }

    /// Delivers the messages for one partition, and returns it when there are no more.
    async fn deliver(&self, target: PartitionId, delivered: &watch::Sender<usize>) -> PartitionId {
        let (source, mut received, mut since) = (self.shared.id, None, None);
        while let Some((delivery, part, last)) = self.next(target, received.take(), since) {
            let (first, count) = (delivery.first, delivery.messages.len());
            // Any message after the last one is newer than this time.
            let later = self.shared.now().at;
            let _under_way = self.pause.begin().await;
            match self.transport.deliver(delivery).await {
                Ok(through) if through + 1 >= first => {
                    let through = part.delivered(through);
                    (received, since) = (Some(through), (through >= last).then_some(later));
                    delivered.send_modify(|all| *all += count);
                    continue;
                }
                Ok(through) => tracing::error!(
                    %source,
                    %target,
                    first,
                    through,
                    "the target lacks messages that it had confirmed; retrying in 50 ms"
                ),
                Err(ProposeError::Moved) if self.follow_splits().await => continue,
                Err(error) => {
                    tracing::debug!(%source, %target, %error, "could not deliver messages; retrying in 50 ms")
                }
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        target
    }

    /// Makes the partition follow the splits that this node knows. Returns whether there were any that it had not followed.
    async fn follow_splits(&self) -> bool {
        let map = self.shared.node.map.0.borrow().clone();
        if map.count() <= self.shared.tables().partition().map.count() {
            return false;
        }
        let (caller, outcome) = oneshot::channel();
        // If the queue rejects the command, it drops the caller.
        drop(self.queue.push(Command::Route(map), Some(caller)));
        matches!(outcome.await, Ok(Ok(Reply::Done)))
    }

    /// Removes delivered messages from the outbox. Never returns.
    async fn acknowledge_all(&self, delivered: &watch::Sender<usize>) {
        let mut count = delivered.subscribe();
        loop {
            drop(count.wait_for(|count| *count > 0).await);
            drop(
                tokio::time::timeout(ACK_DELAY, count.wait_for(|count| *count >= ACK_MESSAGES))
                    .await,
            );
            delivered.send_replace(0);
            while !self.acknowledge().await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Proposes to remove the delivered messages. Returns false if that has to be repeated.
    async fn acknowledge(&self) -> bool {
        let lanes = self
            .shared
            .with_leader(|leader, _, _| Ok(Vec::from_iter(leader.delivered.clone())));
        let Some(lanes) = lanes.filter(|lanes| !lanes.is_empty()) else {
            return true;
        };
        let (caller, outcome) = oneshot::channel();
        // If the queue rejects the command, it drops the caller. That looks like any other lost outcome.
        drop(
            self.queue
                .push(Command::AckOutboxes(lanes.clone()), Some(caller)),
        );
        let is_committed = matches!(outcome.await, Ok(Ok(_)));
        if is_committed {
            self.shared.with_leader(|leader, _, _| {
                for (target, through) in lanes {
                    if leader.delivered.get(&target) == Some(&through) {
                        leader.delivered.remove(&target);
                    }
                }
                Ok(())
            });
        }
        is_committed
    }

    /// Returns the next messages to deliver, and the number of the last one in the lane. Returns `None` if there are none, or if this
    /// replica does not lead. `received` is the number in the outbox of the last message that has arrived. `since` is a time before which none of the next
    /// messages was added, if one is known.
    fn next(
        &self,
        target: PartitionId,
        received: Option<u64>,
        since: Option<Timestamp>,
    ) -> Option<(Delivery, Part, u64)> {
        self.shared.with_leader(|leader, tables, _| {
            leader
                .delivered
                .extend(received.map(|through| (target, through)));
            let after = leader.delivered.get(&target).copied().unwrap_or(0);
            let next = outbox::next(tables, target, after)?;
            match (&next, since) {
                (None, _) => drop(leader.outbox.remove(&target)),
                (Some(_), Some(since)) => drop(leader.outbox.insert(target, since)),
                (Some(_), None) => {}
            }
            let last = tables.partition().sent.get(&target).copied().unwrap_or(0);
            Ok(next.map(|(delivery, part)| (delivery, part, last)))
        })?
    }
}

/// Returns the number of the last message received, from the reply to a [`Command::Deliver`].
pub(crate) fn received(reply: &Reply) -> u64 {
    match reply {
        Reply::Received { through } => *through,
        Reply::Done
        | Reply::Replaced
        | Reply::NotFound
        | Reply::AlreadyExists(_)
        | Reply::ContradictoryReuse
        | Reply::Stale
        | Reply::NotEnded(_)
        | Reply::NotFailed(_)
        | Reply::NotRewound(_)
        | Reply::NotRaised(_)
        | Reply::Rejected
        | Reply::Moved
        | Reply::Purged { .. } => unreachable!("the reply to a delivery is `Received`"),
    }
}

#[cfg(test)]
mod tests;
