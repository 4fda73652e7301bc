//! Requests from one replica to another.

use std::{convert::Infallible, time::Duration};

use futures::{
    Stream, StreamExt, future,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use openraft::{
    OptionalSend,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{
        Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    },
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::SnapshotOf,
};

use super::{MatchIndexes, known_commit::with_known_commit};
use crate::{
    divergence::Check,
    followers::SentSnapshots,
    machine::SnapshotContent,
    types::{LogId, NodeId, TypeConfig, Vote},
};

pub(crate) type ResponseFuture<'a, T> = BoxFuture<'a, Result<T, RPCError<TypeConfig>>>;
pub(crate) type Requests = BoxStream<'static, AppendEntriesRequest<TypeConfig>>;
pub(crate) type Responses<'a> =
    BoxStream<'a, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;
pub(crate) type StateSnapshot = SnapshotOf<TypeConfig, SnapshotContent>;

/// A connection to one replica. A call that has no response when its timeout expires fails as unreachable.
/// openraft relies on that: it does not cancel calls that take too long.
pub(crate) trait Peer: Send + Sync + 'static {
    /// Appends entries, with many requests in flight. Responses come in the order of the requests. The timeout applies
    /// to requests without entries. Others may take as long as the follower needs to write them.
    fn append(
        &mut self,
        requests: Requests,
        timeout: Duration,
    ) -> ResponseFuture<'_, Responses<'_>>;
    fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, VoteResponse<TypeConfig>>;
    /// Asks whether the peer would grant its vote. Changes nothing on the peer.
    fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, VoteResponse<TypeConfig>>;
    /// Sends a snapshot. The timeout applies to each chunk, and to the installation after the last one.
    fn snapshot(
        &mut self,
        vote: Vote,
        snapshot: StateSnapshot,
        timeout: Duration,
    ) -> ResponseFuture<'_, SnapshotResponse<TypeConfig>>;
    fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, TransferLeaderResponse<TypeConfig>>;
    /// Returns the peer's digest of the range of the log that ends with entry `through`.
    fn check(&mut self, through: u64, timeout: Duration) -> ResponseFuture<'_, Check>;
    /// Tells the replica that it lacks an entry that it had acknowledged. Always fails: a replica that agrees stops,
    /// and any other replica returns the reason why the report is wrong.
    fn report_rollback(
        &mut self,
        leader: Vote,
        had: LogId,
        timeout: Duration,
    ) -> ResponseFuture<'_, Infallible>;
}

/// Creates an error after which openraft waits before it retries.
pub(crate) fn unreachable(reason: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

/// Implements openraft's network traits with a [`Peer`].
pub(crate) struct PeerClient {
    pub(crate) target: NodeId,
    pub(crate) peer: Box<dyn Peer>,
    pub(crate) match_indexes: MatchIndexes,
    pub(crate) snapshots: SentSnapshots,
}

impl NetBackoff<TypeConfig> for PeerClient {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetStreamAppend<TypeConfig> for PeerClient {
    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        option: RPCOption,
    ) -> ResponseFuture<'s, Responses<'s>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // Take the first request before connecting, because the checks below need the leader's term.
            match requests.next().await {
                Some(first) => {
                    let term = first.vote.leader_id().term;
                    let timeout = option.soft_ttl();
                    if let Some(had) = self.match_indexes.take_rollback(self.target, term) {
                        let Err(failure) =
                            self.peer.report_rollback(first.vote, had, timeout).await;
                        return Err(failure);
                    }
                    let requests = stream::once(future::ready(first)).chain(requests);
                    let requests = requests.map(with_known_commit);
                    let check = self.match_indexes.stream_check(self.target, term);
                    let responses = self.peer.append(Box::pin(requests), timeout).await?;
                    let checked = responses.map(move |response| check(response?));
                    Ok(Box::pin(checked) as Responses<'s>)
                }
                None => Ok(Box::pin(stream::empty()) as Responses<'s>),
            }
        })
    }
}

impl NetVote<TypeConfig> for PeerClient {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.peer.vote(request, option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.peer.pre_vote(request, option.soft_ttl()).await
    }
}

impl NetSnapshot<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotContent;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: StateSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let last = snapshot.meta.last_log_id;
        self.snapshots.begin(self.target, last.map(|it| it.index()));
        tokio::select! {
            sent = self.peer.snapshot(vote, snapshot, option.hard_ttl()) => {
                let sent = sent?;
                if sent.vote == vote {
                    let term = vote.leader_id().term;
                    self.match_indexes.note_installed(self.target, term, last);
                    self.snapshots.end(self.target);
                }
                Ok(sent)
            }
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }
}

impl NetTransferLeader<TypeConfig> for PeerClient {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.peer.transfer_leader(request, option.soft_ttl()).await
    }
}
