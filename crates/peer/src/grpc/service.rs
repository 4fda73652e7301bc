//! Handles the streams that other nodes open.

use std::sync::Arc;

use futures::{StreamExt, stream::BoxStream};
use longhaul_proto::peer::v1::{self as proto, peer_server::Peer};
use longhaul_types::NodeId;
use tokio::{sync::mpsc, time};
use tonic::{Request, Response, Status, Streaming};

use super::{Guard, Shared, frames, serve::Caller};
use crate::{
    handshake::{Rejection, common_version, hello, introduced},
    identity::Identity,
    link::{Class, FRAMES_WAITING, Link, LinkSender},
    meters,
};

/// The gRPC service for the links of other nodes.
pub(super) struct PeerService(Arc<Shared>);

type Frames = BoxStream<'static, Result<proto::Frame, Status>>;

impl PeerService {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(shared)
    }

    async fn open(
        &self,
        class: Class,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        let caller = request.extensions().get::<Caller>().cloned();
        let mut messages = request.into_inner();
        let first = time::timeout(self.0.config.handshake_timeout, messages.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no hello in time"))??;
        let them = self
            .admit(first, &caller.unwrap_or_default())
            .map_err(|rejection| {
                if self.0.warnings.is_due(rejection.to_string()) {
                    tracing::warn!(%class, %rejection, "refused a link from a node");
                }
                meters::rejected(&rejection);
                Status::failed_precondition(rejection.to_string())
            })?;

        let acceptor = self.0.acceptors.lock().get(&class).cloned();
        let acceptor = acceptor.ok_or_else(|| unaccepted(class))?;
        let slot = acceptor.reserve_owned().await;
        let slot = slot.map_err(|_| unaccepted(class))?;

        let current = self.0.known.lock().meet(&them, &self.0.closing);
        let current =
            current.map_err(|rejection| Status::failed_precondition(rejection.to_string()))?;
        let (sender, waiting) = mpsc::channel(FRAMES_WAITING);
        let meters = self.0.meters(class);
        let hello = hello(&self.0.identity, them.node);
        let outgoing = frames::outgoing(hello, waiting, current.clone(), meters.sent.clone());
        let receiver = frames::incoming(messages, current, meters, ());
        slot.send(Link {
            peer: them.node,
            incarnation: them.incarnation,
            version: common_version(&self.0.identity, &them),
            sender: LinkSender::new(sender),
            receiver,
        });
        Ok(Response::new(outgoing.map(Ok).boxed()))
    }

    /// Returns the identity of the node that opens a stream, if it is allowed to.
    fn admit(&self, first: Option<proto::Frame>, caller: &Caller) -> Result<Identity, Rejection> {
        let introduced = introduced(first, &self.0.identity);
        if let Err(Rejection::Older(node)) = introduced {
            self.check_certificate(caller, node)?;
            // Only the first one is reported.
            let _ = self.0.older_member.set(node);
        }
        let them = introduced?;
        self.check_certificate(caller, them.node)?;
        self.0.known.lock().meet(&them, &self.0.closing)?;
        Ok(them)
    }

    fn check_certificate(&self, caller: &Caller, node: NodeId) -> Result<(), Rejection> {
        let certificate = caller.certificate.as_ref();
        match &self.0.guard {
            Guard::Tls(tls) if !certificate.is_some_and(|it| tls.is_of(it, node)) => {
                Err(Rejection::Certificate(node))
            }
            Guard::Tls(_) | Guard::PlainText { .. } => Ok(()),
        }
    }
}

/// Returns the status for links of a class that no part of this node accepts. The caller may retry, because that part
/// may be starting.
fn unaccepted(class: Class) -> Status {
    Status::unavailable(format!(
        "this node does not accept links of class {class} now"
    ))
}

#[tonic::async_trait]
impl Peer for PeerService {
    type RaftStream = Frames;
    type BulkStream = Frames;
    type ControlStream = Frames;
    type ForwardStream = Frames;
    type AdminStream = Frames;
    type RelayStream = Frames;

    async fn raft(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Raft, request).await
    }

    async fn bulk(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Bulk, request).await
    }

    async fn control(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Control, request).await
    }

    async fn forward(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Forward, request).await
    }

    async fn admin(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Admin, request).await
    }

    async fn relay(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Frames>, Status> {
        self.open(Class::Relay, request).await
    }
}
