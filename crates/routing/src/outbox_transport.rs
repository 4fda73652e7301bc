//! Delivers messages between partitions to the leader of the target.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::Reply;
use longhaul_engine::outbox::Delivery;
use longhaul_partition::OutboxTransport;

use crate::calls::propose::Propose;
use crate::errors::{Failure, OUTDATED};
use crate::retry::RetryLimit;
use crate::router::{Inner, Router};

/// Delivers messages through a router. The reference is weak, because the router has the partitions, and these have the
/// transport.
struct RouterTransport(Weak<Inner>);

impl Router {
    /// Returns the transport for the outboxes of this node's partitions.
    #[must_use]
    pub fn outbox_transport(&self) -> Arc<dyn OutboxTransport> {
        Arc::new(RouterTransport(Arc::downgrade(&self.0)))
    }

    /// Makes one attempt, and a second one if the called node names another leader. More are not needed, because an
    /// outbox repeats its messages by itself.
    async fn deliver(&self, delivery: Delivery) -> Result<u64, Failure> {
        let (target, deliver) = (delivery.target, Propose(delivery.into()));
        let limit = RetryLimit::Timeout(Duration::ZERO);
        match self.partition(target).run(deliver, limit).await? {
            Reply::Received { through } => Ok(through),
            _ => Err(Failure::Fault(
                "unexpected response to a delivery of messages".into(),
            )),
        }
    }
}

impl OutboxTransport for RouterTransport {
    fn deliver(
        &self,
        delivery: Delivery,
    ) -> BoxFuture<'static, Result<u64, longhaul_partition::ProposeError>> {
        let router = self.0.upgrade().map(Router);
        async move {
            let Some(router) = router else {
                return Err(longhaul_partition::ProposeError::NotApplied(
                    "the node is starting or stopping",
                ));
            };
            let delivered = router.deliver(delivery).await;
            delivered.map_err(|failure| undelivered(&failure))
        }
        .boxed()
    }
}

fn undelivered(failure: &Failure) -> longhaul_partition::ProposeError {
    use longhaul_partition::ProposeError as Local;
    tracing::debug!(?failure, "messages were not delivered");
    match failure {
        Failure::NotLeader { leader } => Local::NotLeader { leader: *leader },
        Failure::Unavailable(_) => Local::NotApplied("the target's leader cannot be reached"),
        Failure::Lost => Local::NotApplied("the target has lost its data"),
        Failure::Outdated => Local::NotApplied(OUTDATED),
        Failure::Moved(_) => Local::Moved,
        Failure::Overloaded | Failure::NoRoom(_) => Local::Overloaded,
        Failure::Full { pending, max } => Local::Full {
            pending: *pending,
            max: *max,
        },
        Failure::DiskFull { waits: false, .. } => {
            Local::NotApplied("the disk of the target's leader is full")
        }
        Failure::DiskFull { waits: true, .. } | Failure::Unknown(_) | Failure::Fault(_) => {
            Local::Unknown("the target's leader did not respond")
        }
    }
}
