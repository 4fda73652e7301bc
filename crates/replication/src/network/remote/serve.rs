//! Serves the requests of another node to the replicas of this node.
//!
//! Requests are passed to their replicas in the order in which they arrive, and get a response as soon as the replica
//! responds. A slow replica does not delay the others.

use std::{collections::VecDeque, future::ready};

use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use longhaul_peer::Link;
use openraft::raft::AppendEntriesRequest;
use tokio::task::coop;

use super::{super::known_commit::with_known_commit, Attached, Here, RemoteConfig};
use crate::{
    codec::wire::{self, Arrived, Call, answer},
    types::{NodeId, Raft, TypeConfig},
};

/// Maximum number of requests of one node that are in progress. The windows of the sending node keep the number far
/// below this, so that no group can use up what the others need.
const REQUESTS_MAX: usize = 16 << 10;

/// The requests of one node that are in progress.
struct Serving {
    here: Here,
    open: FuturesUnordered<BoxFuture<'static, Handled>>,
    responses: VecDeque<Bytes>,
    /// Size of the open requests.
    bytes: usize,
}

struct Handled {
    frame: Bytes,
    /// Size of the request.
    bytes: usize,
}

/// Serves requests until the link ends.
pub(super) async fn serve(here: Here, config: RemoteConfig, link: Link) {
    let Link {
        peer,
        sender,
        mut receiver,
        ..
    } = link;
    let liveness = here.failure_detector.of(peer);
    let mut serving = Serving {
        here,
        open: FuturesUnordered::new(),
        responses: VecDeque::new(),
        bytes: 0,
    };
    let reason = loop {
        let has_room = serving.has_room(config.received_bytes_max);
        tokio::select! {
            frame = receiver.next(), if has_room => match frame {
                Ok(Some(frame)) => {
                    liveness.record_activity();
                    if let Err(reason) = serving.begin(frame) {
                        break reason;
                    }
                }
                Ok(None) => break "the other node has ended the link".to_owned(),
                Err(broken) => break broken.to_string(),
            },
            Some(handled) = serving.open.next() => {
                serving.bytes -= handled.bytes;
                serving.responses.push_back(handled.frame);
            }
            room = sender.room(), if !serving.responses.is_empty() => {
                let response = serving.responses.pop_front().unwrap_or_default();
                let sent = room.and_then(|room| room.send(response));
                if let Err(broken) = sent {
                    break broken.to_string();
                }
            }
        }
    };
    tracing::debug!(%peer, reason, "stopped serving the requests of a node");
}

impl Serving {
    /// Returns whether another request may be read. A single request always may, however large it is.
    fn has_room(&self, bytes_max: usize) -> bool {
        let requests = self.open.len() + self.responses.len();
        requests == 0 || (self.bytes < bytes_max && requests < REQUESTS_MAX)
    }

    /// Passes a request to its replica.
    ///
    /// # Errors
    /// The frame cannot be decoded. The link must end, because what follows cannot be trusted either.
    fn begin(&mut self, frame: Bytes) -> Result<(), String> {
        let bytes = frame.len();
        let arrived = wire::decode_request(frame).map_err(|fault| fault.to_string())?;
        let number = arrived.number;
        if matches!(arrived.call, Ok(Call::Heartbeat)) {
            return Ok(());
        }
        let mut response = self.respond(arrived);
        let response_now = coop::unconstrained(&mut response).now_or_never();
        self.bytes += bytes;
        // The first poll, above, has passed the request to the replica, or has put it behind the requests that wait for
        // room in the replica's queue. This keeps the order of the requests, which later polls would not.
        let handled = async move {
            let body = match response_now {
                Some(body) => body,
                None => response.await,
            };
            Handled {
                frame: wire::encode_response(number, body),
                bytes,
            }
        };
        self.open.push(handled.boxed());
        Ok(())
    }

    fn respond(&self, arrived: Arrived) -> BoxFuture<'static, answer::Body> {
        let node = self.here.node;
        if let Ok(Call::IndirectProbe(other)) = arrived.call {
            let is_alive = match other == node {
                true => !self.here.replicas.is_stalled(),
                false => self.here.failure_detector.is_alive(other),
            };
            return ready(answer::Body::IndirectProbe(is_alive)).boxed();
        }
        let replica = self.here.replicas.find(arrived.group, node);
        let call = arrived.call.map_err(|fault| fault.to_string());
        async move {
            let outcome = match (replica, call) {
                (Ok(replica), Ok(call)) => ask(node, replica, call).await,
                (Err(reason), _) | (_, Err(reason)) => Err(reason),
            };
            outcome.unwrap_or_else(answer::Body::Unanswered)
        }
        .boxed()
    }
}

async fn ask(node: NodeId, replica: Attached, call: Call) -> Result<answer::Body, String> {
    let Attached { raft, guard, .. } = &replica;
    match call {
        Call::Append(request) => {
            let vote = request.vote;
            let response = append(raft.clone(), request).await;
            replica.heard_of(&vote);
            // openraft responds to heartbeats without waiting for the disk. A stalled node would look alive, and the leader
            // would accept proposals that it cannot commit.
            if guard.is_stalled() && !replica.log.is_durable(replica.log.last_index()) {
                replica.log.flush().await.map_err(said)?;
            }
            response
        }
        Call::Vote(request) => {
            let response = guard.vote(raft, request.clone()).await?;
            replica.compare(&request, &response);
            Ok(answer::Body::Vote(wire::vote_response_message(&response)))
        }
        Call::PreVote(request) => {
            let response = guard.pre_vote(raft, request).await;
            response.map(|response| answer::Body::PreVote(wire::vote_response_message(&response)))
        }
        Call::TransferLeader(request) => {
            // The log may have recovered since the last heartbeat tick.
            guard.set_stalled(replica.log.is_stalled());
            let response = guard.transfer_leader(node, raft, request).await;
            response.map(|response| wire::transfer_response_message(&response))
        }
        Call::Check(through) => {
            let check = replica.check(through).await;
            check
                .map(|check| answer::Body::Check(wire::check_message(&check)))
                .map_err(said)
        }
        Call::Loss { leader, had } => {
            let Err(reason) = replica.verify_rollback(leader, had).await;
            Err(reason.to_string())
        }
        // These are handled before a replica is looked up.
        Call::Heartbeat | Call::IndirectProbe(_) => {
            Err("the request is for a node, not for a replica".to_owned())
        }
    }
}

async fn append(
    raft: Raft,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<answer::Body, String> {
    let previous = request.prev_log_id;
    let response = raft.append_entries(with_known_commit(request)).await;
    response
        .map(|response| wire::append_response_message(previous.as_ref(), &response.into()))
        .map_err(said)
}

fn said(error: impl ToString) -> String {
    error.to_string()
}
