//! Ends the long calls of SDKs, such as worker streams: when their task hub is deleted, when the node stops and the
//! time for workers is over, when the node has lost contact with its cluster, or when their credential counts no longer.

use std::sync::Arc;

use futures::FutureExt;
use longhaul_dispatch::WorkerStreams;
use longhaul_node::hubs::HubRegistry;
use longhaul_types::HubName;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::auth::LongCallCredential;
use crate::grpc::{Ending, Endings, OnEnd, Parts};
use crate::open_waits::OpenWaits;
use crate::proxy_timeouts::{CallKind, ProxyTimeouts};

/// The paths of worker streams, and of calls that wait for an instance. The streams of extended sessions are left out,
/// because they end with the worker stream. All other calls are short.
const LONG_CALLS: [&str; 5] = [
    "/TaskHubSidecarService/GetWorkItems",
    "/TaskHubSidecarService/WaitForInstanceStart",
    "/TaskHubSidecarService/WaitForInstanceCompletion",
    "/durabletask.protos.backend.v1.BackendService/GetWorkItems",
    "/durabletask.protos.backend.v1.BackendService/WaitForInstance",
];

/// Returns whether a call is a worker stream, or waits for an instance.
pub(crate) fn is_long(path: &str) -> bool {
    LONG_CALLS.contains(&path)
}

/// Decides when the long calls of this node end.
pub(crate) struct LongCalls {
    pub(crate) hubs: Arc<HubRegistry>,
    /// The hub of calls that name none.
    pub(crate) default_hub: HubName,
    /// Cancelled when the time for workers to finish their work items is over.
    pub(crate) grace_over: CancellationToken,
    /// Notified when the node has lost contact with the rest of its cluster.
    pub(crate) isolated: Arc<watch::Sender<()>>,
    /// The worker streams of this node.
    pub(crate) streams: WorkerStreams,
    /// The calls that wait for an instance.
    pub(crate) waits: OpenWaits,
    /// Watches how the calls end.
    pub(crate) proxy_timeouts: ProxyTimeouts,
}

impl Endings for LongCalls {
    fn is_stream(&self, call: &Parts<'_>) -> bool {
        is_worker_stream(call.path)
    }

    fn of(&self, call: &Parts<'_>) -> Option<Ending> {
        if !is_long(call.path) {
            return None;
        }
        // If the name is invalid, the service rejects the call at once.
        let name = match call.headers.get(&longhaul_frontend::TASK_HUB_HEADER) {
            Some(name) => HubName::parse(name.to_str().ok()?).ok()?,
            None => self.default_hub.clone(),
        };
        let (hubs, grace_over) = (self.hubs.clone(), self.grace_over.clone());
        let mut isolated = self.isolated.subscribe();
        let credential = call.extensions.get::<LongCallCredential>().cloned();
        let streams = is_worker_stream(call.path).then(|| self.streams.clone());
        let signed_out = async move {
            match (credential, streams) {
                (Some(credential), Some(streams)) => credential.of_stream(streams).await,
                (Some(credential), None) => credential.of_wait().await,
                (None, _) => std::future::pending().await,
            }
        };
        let wait = (!is_worker_stream(call.path)).then(|| self.waits.begin());
        let ending = async move {
            let _wait = wait;
            tokio::select! {
                biased;
                () = hubs.gone(&name) => deleted(&name),
                () = grace_over.cancelled() => stopping(),
                _ = isolated.changed() => isolated_node(),
                status = signed_out => status,
            }
        };
        Some(ending.boxed())
    }

    fn on_end(&self, call: &Parts<'_>) -> Option<OnEnd> {
        let kind = match is_worker_stream(call.path) {
            true => CallKind::WorkerStream,
            false => CallKind::Wait,
        };
        self.proxy_timeouts.watch(kind, call)
    }
}

fn is_worker_stream(path: &str) -> bool {
    path.ends_with("/GetWorkItems")
}

/// Returns the status for a deleted hub. It begins like the rejection of an unknown hub, because workers recognise that
/// text and wait for the hub.
fn deleted(name: &HubName) -> Status {
    Status::not_found(format!(
        "Task hub not found: {name}. It was deleted or replaced during this call: connect again once it exists"
    ))
}

fn isolated_node() -> Status {
    Status::unavailable(
        "this node has lost contact with the rest of its cluster: connect again, to another node if possible",
    )
}

fn stopping() -> Status {
    Status::unavailable(
        "the server is shutting down and cannot wait any longer: connect again; unfinished work items are offered again",
    )
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use longhaul_node::hubs::Creation;
    use longhaul_node::hubs::testing::{Decided, follow, name};

    /// Returns the ending of a call in `hub`.
    fn ending_of(endings: &LongCalls, path: &str, hub: Option<&str>) -> Option<Ending> {
        let hub = hub.map(|hub| {
            let value = hub.parse().expect("a header value");
            (http::HeaderName::from_static("taskhub"), value)
        });
        endings.of(&Parts {
            path,
            headers: &hub.into_iter().collect(),
            extensions: &http::Extensions::new(),
        })
    }

    async fn endings() -> LongCalls {
        let hubs = Arc::new(follow(&Decided::new(), Creation::Explicit));
        hubs.create(&name("default")).await.expect("created");
        LongCalls {
            hubs,
            default_hub: name("default"),
            grace_over: CancellationToken::new(),
            isolated: Arc::default(),
            streams: WorkerStreams::default(),
            waits: OpenWaits::default(),
            proxy_timeouts: ProxyTimeouts::default(),
        }
    }

    #[tokio::test]
    async fn long_calls_end_with_their_hub_or_when_the_grace_period_is_over() {
        for path in LONG_CALLS {
            for named in [None, Some("Default")] {
                let endings = endings().await;
                let ending = || ending_of(&endings, path, named).expect("a long call");
                assert!(ending().now_or_never().is_none());
                let over = ending();
                endings.grace_over.cancel();
                assert_eq!(over.await.code(), Code::Unavailable);
                let gone = ending();
                endings
                    .hubs
                    .delete(&name("default"))
                    .await
                    .expect("deleted");
                endings.hubs.create(&name("default")).await.expect("anew");
                assert_eq!(gone.await.code(), Code::Unavailable);
            }
        }
    }

    #[tokio::test]
    async fn long_calls_end_when_the_node_is_isolated_and_later_ones_continue() {
        let endings = endings().await;
        let ending = || ending_of(&endings, LONG_CALLS[0], None).expect("a long call");
        let mut before = ending();
        assert!(before.as_mut().now_or_never().is_none());
        endings.isolated.send_replace(());
        assert_eq!(before.await.code(), Code::Unavailable);
        assert!(ending().now_or_never().is_none());
    }

    #[tokio::test]
    async fn a_deleted_hub_is_named() {
        let endings = endings().await;
        let mut gone = ending_of(&endings, LONG_CALLS[0], None).expect("a long call");
        assert!(gone.as_mut().now_or_never().is_none());
        endings
            .hubs
            .delete(&name("default"))
            .await
            .expect("deleted");
        let status = gone.await;
        assert_eq!(status.code(), Code::NotFound);
        let named = status.message().starts_with("Task hub not found: default");
        assert!(named, "{status}");
    }

    #[tokio::test]
    async fn short_calls_have_no_ending() {
        let endings = endings().await;
        let of = |path, hub| ending_of(&endings, path, hub).is_some();
        assert!(!of("/TaskHubSidecarService/Hello", None));
        assert!(!of("/TaskHubSidecarService/StartInstance", Some("default")));
        assert!(!of(LONG_CALLS[0], Some("a b")));
    }
}
