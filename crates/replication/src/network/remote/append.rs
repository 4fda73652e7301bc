//! Appends to a replica's log with many requests in flight.
//!
//! Requests are sent as fast as the group's window allows, and responses are processed as they arrive. A request with
//! many bytes is sent in parts, each an append request of its own. Its response is that of the last part, or of the first
//! part that failed.
//!
//! A request that only says how far entries are committed waits a moment for the next entries, which carry the same
//! information. A busy group would otherwise send twice as many messages. One response then serves for both.

use std::{future::ready, mem, sync::Arc, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use longhaul_wal::GroupId;
use openraft::{
    entry::RaftEntry,
    errors::RPCError,
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use tokio::{
    sync::mpsc,
    time::{self, Instant},
};

use super::{
    super::{Responses, peer::Requests, unreachable},
    rpc_client::{Reply, RpcSession, Window},
    unexpected,
};
use crate::{
    codec::wire::{self, AppendOutcome, answer},
    types::{Content, Entry, EntryPayload, LogId, TypeConfig},
};

/// Maximum number of sent requests whose responses have not been processed. The group's window normally limits them
/// earlier.
const PIPELINE: usize = 256;

/// How long followers may wait to learn that entries are committed, if no further entries follow. This delays no
/// client, because none waits for a follower to apply an entry.
const COMMIT_PAUSE: Duration = Duration::from_millis(10);

/// Estimated size of an entry without its commands, in bytes.
const ENTRY_OVERHEAD: usize = 32;

/// Sizes and timeouts of one stream of append requests.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) message_bytes: usize,
    /// Timeout of requests without entries.
    pub(super) heartbeat: Duration,
    /// Timeout of requests with entries.
    pub(super) entries: Duration,
}

type Result<T> = std::result::Result<T, RPCError<TypeConfig>>;

/// Sends requests until there are no more. The responses end with the first one that is not a success.
pub(super) fn pipeline<'a>(
    session: Arc<RpcSession>,
    group: GroupId,
    requests: Requests,
    limits: Limits,
) -> Responses<'a> {
    let (sent, waiting) = mpsc::channel(PIPELINE);
    let pump = Pump {
        session,
        group,
        limits,
        sent,
        latest: Instant::now(),
        carries_entries: false,
    };
    // Yields only the error that ends it, if any.
    let pump = stream::once(pump.run(requests)).filter_map(|ended| ready(ended.err().map(Err)));
    let both: BoxStream<'a, Result<AppendResult<TypeConfig>>> =
        Box::pin(stream::select(responses(waiting), pump));
    let until_failure = both.scan(false, |over, response| {
        let last = mem::replace(over, !matches!(response, Ok(Ok(_))));
        ready((!last).then_some(response))
    });
    Box::pin(until_failure)
}

/// Sends the requests of one stream.
struct Pump {
    session: Arc<RpcSession>,
    group: GroupId,
    limits: Limits,
    sent: mpsc::Sender<Sent>,
    /// Deadline of the newest request. It never moves back, because responses arrive in order.
    latest: Instant,
    /// Whether this stream has carried entries, so that more may follow. Heartbeats have streams of their own.
    carries_entries: bool,
}

/// A request without entries that waits for the next request.
struct Held {
    request: AppendEntriesRequest<TypeConfig>,
    /// Number of earlier requests without entries that it replaces.
    others: usize,
}

/// A part of a request that has been sent.
struct Sent {
    reply: Reply,
    deadline: Instant,
    previous: Option<LogId>,
    last: Option<LogId>,
    /// Whether this is the last part, whose response is that of the request.
    ends_request: bool,
    /// Number of earlier requests without entries that have the same response.
    held: usize,
}

impl Pump {
    async fn run(mut self, requests: Requests) -> Result<()> {
        let mut requests = requests.fuse();
        let mut held: Option<Held> = None;
        loop {
            let next = match held {
                Some(_) => time::timeout(COMMIT_PAUSE, requests.next()).await,
                None => Ok(requests.next().await),
            };
            let before = held.take();
            let others = before.as_ref().map_or(0, |held| held.others + 1);
            let (request, others) = match (next, before) {
                (Ok(Some(request)), _) if request.entries.is_empty() && self.carries_entries => {
                    held = Some(Held { request, others });
                    continue;
                }
                (Ok(Some(request)), _) => (request, others),
                (Ok(None) | Err(_), Some(Held { request, others })) => (request, others),
                (Ok(None) | Err(_), None) => return Ok(()),
            };
            if !self.send_whole(request, others).await? {
                return Ok(());
            }
        }
    }

    /// Sends a request in as many parts as it takes. Returns whether the responses are still wanted.
    async fn send_whole(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        held: usize,
    ) -> Result<bool> {
        self.carries_entries |= !request.entries.is_empty();
        let mut held = held;
        let mut parts = parts(request, self.limits.message_bytes).peekable();
        while let Some(part) = parts.next() {
            let ends_request = parts.peek().is_none();
            let sent = self.send(&part, ends_request, mem::take(&mut held)).await?;
            if self.sent.send(sent).await.is_err() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn send(&mut self, part: &Part, ends_request: bool, held: usize) -> Result<Sent> {
        let AppendEntriesRequest {
            vote,
            prev_log_id,
            entries,
            leader_commit,
        } = &part.request;
        let (lane, timeout) = if entries.is_empty() {
            (Window::Control, self.limits.heartbeat)
        } else {
            (Window::Entries(part.bytes), self.limits.entries)
        };
        self.latest = self.latest.max(Instant::now() + timeout);
        let body =
            wire::append_message(vote, prev_log_id.as_ref(), entries, leader_commit.as_ref());
        let sending = self.session.send(self.group, lane, body);
        let reply = time::timeout_at(self.latest, sending).await;
        let reply = reply
            .map_err(|_| unreachable("earlier requests are not answered in time"))?
            .map_err(unreachable)?;
        Ok(Sent {
            reply,
            deadline: self.latest,
            previous: *prev_log_id,
            last: entries.last().map(RaftEntry::log_id).or(*prev_log_id),
            ends_request,
            held,
        })
    }
}

/// Returns one response for each request.
fn responses<'a>(waiting: mpsc::Receiver<Sent>) -> BoxStream<'a, Result<AppendResult<TypeConfig>>> {
    let responses = stream::unfold(waiting, |mut waiting| async {
        let sent = waiting.recv().await?;
        let (ends_request, held, previous) = (sent.ends_request, sent.held, sent.previous);
        let response = sent.response().await;
        let appended = matches!(response, Ok(Ok(_)));
        let held = (0..held).filter(|_| appended).map(|_| Ok(Ok(previous)));
        let own = (ends_request || !appended).then_some(response);
        let responses: Vec<_> = held.chain(own).collect();
        Some((stream::iter(responses), waiting))
    });
    responses.fuse().flatten().boxed()
}

impl Sent {
    async fn response(self) -> Result<AppendResult<TypeConfig>> {
        let reply = time::timeout_at(self.deadline, self.reply).await;
        let reply = reply
            .map_err(|_| unreachable("no answer in time"))?
            .map_err(unreachable)?;
        let answer::Body::Append(response) = reply else {
            return Err(unexpected(&reply));
        };
        match wire::append_response(&response).map_err(unreachable)? {
            AppendOutcome::Success => Ok(Ok(self.last)),
            AppendOutcome::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote))),
            AppendOutcome::Conflict => match self.previous {
                Some(log_id) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
                None => Err(unreachable(
                    "the node reports a conflict with an entry that the request did not name",
                )),
            },
        }
    }
}

/// A request of limited size.
struct Part {
    request: AppendEntriesRequest<TypeConfig>,
    bytes: usize,
}

/// Divides a request where its entries reach `message_bytes`; every part has at least one.
fn parts(
    request: AppendEntriesRequest<TypeConfig>,
    message_bytes: usize,
) -> impl Iterator<Item = Part> + Send {
    let AppendEntriesRequest {
        vote,
        prev_log_id,
        entries,
        leader_commit,
    } = request;
    let mut previous = prev_log_id;
    let mut rest = entries.into_iter().peekable();
    let mut first = true;
    std::iter::from_fn(move || {
        if !mem::replace(&mut first, false) && rest.peek().is_none() {
            return None;
        }
        let mut bytes = 0;
        let mut entries = Vec::new();
        while let Some(entry) =
            rest.next_if(|entry| bytes == 0 || bytes + entry_bytes(entry) <= message_bytes)
        {
            bytes += entry_bytes(&entry);
            entries.push(entry);
        }
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: previous,
            entries,
            leader_commit,
        };
        previous = request.entries.last().map(RaftEntry::log_id).or(previous);
        Some(Part { request, bytes })
    })
}

fn entry_bytes(entry: &Entry) -> usize {
    ENTRY_OVERHEAD
        + match &entry.payload {
            EntryPayload::Normal(Content::Commands(commands)) => commands.len(),
            EntryPayload::Normal(Content::Check(_) | Content::InLog) => 0,
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::types::{NodeId, Vote};

    fn request(sizes: &[usize]) -> AppendEntriesRequest<TypeConfig> {
        let entries = (5..).zip(sizes).map(|(index, size)| {
            let commands = Content::Commands(Bytes::from(vec![0; *size]));
            Entry::new(
                LogId::new_term_index(2, index),
                EntryPayload::Normal(commands),
            )
        });
        AppendEntriesRequest {
            vote: Vote::new_committed(2, NodeId(1)),
            prev_log_id: Some(LogId::new_term_index(1, 4)),
            entries: entries.collect(),
            leader_commit: Some(LogId::new_term_index(1, 3)),
        }
    }

    fn divided(sizes: &[usize]) -> Vec<usize> {
        let mut previous = Some(LogId::new_term_index(1, 4));
        let mut counts = Vec::new();
        for part in parts(request(sizes), 1_000) {
            assert_eq!(part.request.prev_log_id, previous);
            assert_eq!(part.request.leader_commit.map(|id| id.index()), Some(3));
            counts.push(part.request.entries.len());
            previous = part
                .request
                .entries
                .last()
                .map(RaftEntry::log_id)
                .or(previous);
        }
        assert_eq!(
            counts.iter().sum::<usize>(),
            sizes.len(),
            "all entries, once"
        );
        counts
    }

    #[test]
    fn a_request_is_divided_by_bytes() {
        assert_eq!(divided(&[]), [0], "a heartbeat is one request");
        assert_eq!(divided(&[100]), [1]);
        assert_eq!(divided(&[400, 400, 400]), [2, 1]);
        assert_eq!(
            divided(&[5_000, 1, 1]),
            [1, 2],
            "what is too long goes alone"
        );
        assert_eq!(divided(&[1, 5_000, 1]), [1, 1, 1]);
    }
}
