//! The source of work items for a worker stream. If the worker has announced its shutdown, returns further items to the
//! queue.
//!
//! SDKs stop a worker by closing its stream, and then finish the items that they have. So the items stay leased while
//! the connection is open. A worker that was killed has lost its connection, too.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use longhaul_dispatch::{AbandonDelay, Claimed, Responded, WorkKind, WorkerStream};
use longhaul_proto::backend::v1::ReleaseOrchestrationWorkItemRequest;
use longhaul_routing::{CompletionKind, ForwardedCompletion, Router};
use longhaul_types::HubId;
use prost::Message;
use tokio::time::{Instant, timeout_at};
use tokio_stream::Stream;

use crate::metadata::ConnectionClosed;
use crate::work_item::encode_probe;

/// How long a closed stream keeps its leases behind a proxy. The proxy's connection outlives a worker that crashes, so it proves nothing.
pub(crate) const PROXIED_GRACE: Duration = Duration::from_secs(30);

/// Yields the work items that a worker stream claims, and its probes.
pub struct WorkSource {
    /// `None` only while it is dropped.
    session: Option<Session>,
    /// The end of the worker's connection, and how long the items stay leased before it.
    grace: Option<(ConnectionClosed, Duration)>,
}

struct Session {
    stream: WorkerStream,
    router: Router,
}

impl WorkSource {
    pub(crate) fn new(stream: WorkerStream, router: Router) -> Self {
        Self {
            session: Some(Session { stream, router }),
            grace: None,
        }
    }

    /// Keeps the items leased after this is dropped: until they are completed, the connection is closed, or `grace` is over.
    pub(crate) fn with_grace(mut self, closed: Option<ConnectionClosed>, grace: Duration) -> Self {
        self.grace = closed.map(|closed| (closed, grace));
        self
    }
}

impl Stream for WorkSource {
    type Item = Claimed;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Claimed>> {
        self.session
            .as_mut()
            .map_or(Poll::Ready(None), |session| session.poll_claim(cx))
    }
}

impl Drop for WorkSource {
    fn drop(&mut self) {
        let (Some(session), Some((ConnectionClosed(closed), grace))) =
            (self.session.take(), self.grace.take())
        else {
            return;
        };
        session.stream.close();
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && session.stream.awaits_completions()
        {
            runtime.spawn(async move {
                closed.run_until_cancelled(session.finish(grace)).await;
            });
        }
    }
}

impl Session {
    /// Waits for the completions of a closed stream: at most for `grace`, and only briefly if its connection turns out to be a proxy's.
    async fn finish(mut self, grace: Duration) {
        let deadline = Instant::now() + grace;
        loop {
            let completed = poll_fn(|cx| {
                // A closed stream gives back the items that it still gets.
                drop(self.poll_claim(cx));
                match self.stream.awaits_completions() {
                    true => Poll::Pending,
                    false => Poll::Ready(()),
                }
            });
            let until = deadline.min(Instant::now() + PROXIED_GRACE);
            let has_completed = timeout_at(until, completed).await.is_ok();
            if has_completed || until == deadline || self.stream.shares_connection() {
                return;
            }
        }
    }

    fn poll_claim(&mut self, cx: &mut Context<'_>) -> Poll<Option<Claimed>> {
        let hub = self.stream.spec().hub;
        let queues = || self.router.partitions().task_queues().of(hub);
        if let Some(probe) = self.stream.poll_probe(cx, queues) {
            return Poll::Ready(Some(Claimed::Encoded(encode_probe(hub, probe))));
        }
        loop {
            match self.stream.poll_claim(cx) {
                Poll::Ready(Some(claimed)) if self.stream.is_draining() => {
                    let (kind, token) = (claimed.kind(), claimed.token().to_owned());
                    tokio::spawn(give_back(self.router.clone(), hub, kind, token));
                }
                polled => return polled,
            }
        }
    }
}

/// Returns an item to the queue, so that other workers get it. It is offered without a delay if possible.
async fn give_back(router: Router, hub: HubId, kind: WorkKind, token: String) {
    let Some((client, lease)) = router.by_token(hub, kind, &token) else {
        return;
    };
    // The lease may have ended already, and the worker will never respond.
    router
        .worker_streams()
        .note_response(&Responded::Lease(lease));
    if let Some(partition) = client.here()
        && partition.abandon(lease, AbandonDelay::None)
    {
        return;
    }
    let kind = match kind {
        WorkKind::Orchestration => CompletionKind::ReleaseTurn,
        WorkKind::Activity => CompletionKind::AbandonActivity,
        WorkKind::Entity => CompletionKind::ReleaseBatch,
    };
    // All these requests only contain the token, in the same field.
    let request = ReleaseOrchestrationWorkItemRequest {
        completion_token: token,
    };
    let completion = ForwardedCompletion::new(hub, kind, request.encode_to_vec().into());
    if let Err(error) = client.complete(completion).await {
        // The item is offered again when the worker stream ends.
        tracing::debug!(
            %error,
            "could not return a work item of a worker that shuts down"
        );
    }
}
