//! Recognises calls that a client's gRPC library repeats by itself.
//!
//! When a connection breaks, the library sends a call again and says that it does so, but not which call it was. The
//! first attempt may have taken effect, perhaps under another leader. So each call is remembered under its content (see
//! [`Call`]), and a repetition is taken for an earlier call with the same content:
//!
//! | the earlier call | the repetition |
//! |---|---|
//! | is too old, or was recognised in another repetition already | takes effect |
//! | was sent after another one with the same content had received its reply | takes effect: the program repeats itself |
//! | else | gets the reply to the earlier call |
//!
//! In the second case the server cannot know whether the client received the last reply and then lost another call. The
//! repetition takes effect, because an event that arrives twice does less harm than one that is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::requests::{Call, RecentRequests};
use longhaul_engine::{Command, Reply, RequestId, Tables};
use longhaul_replication::Group;
use longhaul_types::Timestamp;
use parking_lot::Mutex;

use crate::command_queue::CommandQueue;
use crate::core::Shared;
use crate::errors::ProposeError;

/// How long after a call a repetition of it is recognised. By then a library has reached a node again, or has given up.
const REPEATED_FOR: Duration = Duration::from_secs(30);

/// Calls of clients that are in progress.
#[derive(Debug, Default)]
struct Calls(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Number of calls by content.
    under_way: BTreeMap<u64, usize>,
    /// Earlier calls that repetitions in progress are taken for, by content and number.
    taken: BTreeSet<(u64, u64)>,
}

/// Counts a call as in progress until it is dropped.
struct UnderWay<'a> {
    calls: &'a Calls,
    content: u64,
    taken: Option<(u64, u64)>,
}

impl Calls {
    fn begin(&self, content: u64) -> UnderWay<'_> {
        *self.0.lock().under_way.entry(content).or_default() += 1;
        UnderWay {
            calls: self,
            content,
            taken: None,
        }
    }
}

impl UnderWay<'_> {
    /// Returns whether no other call with the same content is in progress.
    fn is_only(&self) -> bool {
        self.calls.0.lock().under_way.get(&self.content) == Some(&1)
    }

    /// Returns the earlier call that a repetition is taken for. No other repetition is taken for the same call while
    /// this one is in progress.
    fn take_earlier(
        &mut self,
        requests: &RecentRequests,
        repetition: Call,
        now: Timestamp,
    ) -> Option<Call> {
        let mut state = self.calls.0.lock();
        let is_free = |call: &Call| !state.taken.contains(&(call.content, call.number));
        let earlier = earlier(requests, repetition, now).find(is_free)?;
        let taken = (earlier.content, earlier.number);
        state.taken.insert(taken);
        self.taken = Some(taken);
        Some(earlier)
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let mut state = self.calls.0.lock();
        if let Some(count) = state.under_way.get_mut(&self.content) {
            *count -= 1;
            if *count == 0 {
                state.under_way.remove(&self.content);
            }
        }
        if let Some(taken) = self.taken {
            state.taken.remove(&taken);
        }
    }
}

/// Returns a request id that marks a content as one that a program sends again after it received the reply.
fn repeats_itself(content: u64) -> RequestId {
    let call = Call {
        content,
        number: 0,
        attempts: u8::MAX,
    };
    call.into()
}

/// Returns the earlier calls that a repetition may be one of, newest first.
fn earlier(
    requests: &RecentRequests,
    repetition: Call,
    now: Timestamp,
) -> impl Iterator<Item = Call> {
    let mut newest = BTreeMap::new();
    let repeats = requests.contains(repeats_itself(repetition.content));
    for (at, request, _) in requests.iter().filter(|_| !repeats) {
        if let Some(call) = request.call()
            && call.content == repetition.content
        {
            // A call is as old as the last repetition in which it was recognised.
            newest.insert(call.number, (at, call));
        }
    }
    let mut found: Vec<(Timestamp, Call)> = newest.into_values().collect();
    found
        .retain(|(at, call)| call.attempts < repetition.attempts && now.since(*at) <= REPEATED_FOR);
    found.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    found.into_iter().map(|(_, call)| call)
}

/// Creates a command that only records a request in the partition.
fn remember(request: RequestId) -> Command {
    Command::Once {
        request,
        command: Box::new(nothing()),
    }
}

fn nothing() -> Command {
    Command::FireTimers(Vec::new())
}

/// Submits the commands of clients.
pub(crate) struct ClientCalls {
    shared: Arc<Shared>,
    queue: Arc<CommandQueue>,
    /// Only to learn of a full disk.
    group: Group,
    calls: Calls,
}

impl ClientCalls {
    pub(crate) fn new(shared: Arc<Shared>, queue: Arc<CommandQueue>, group: Group) -> Self {
        Self {
            shared,
            queue,
            group,
            calls: Calls::default(),
        }
    }

    /// Submits a command like [`Self::submit`], but does not wait for free space on a full disk.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        let full = |dir: &Path, waits| ProposeError::DiskFull {
            dir: dir.display().to_string().into(),
            waits,
        };
        if let Some(dir) = self.group.full_disk()
            && self.group.leadership().borrow().is_leader
        {
            return Err(full(dir, false));
        }
        tokio::select! {
            biased;
            outcome = self.submit(command) => outcome,
            dir = self.group.until_disk_is_full() => Err(full(dir, true)),
        }
    }

    /// Proposes a command. If it repeats a call that has taken effect, returns the reply to that call instead.
    async fn submit(&self, command: Command) -> Result<Reply, ProposeError> {
        let named = match &command {
            Command::Once { request, command } => {
                let purges = matches!(**command, Command::Purge { .. });
                request.call().map(|call| (*request, call, purges))
            }
            _ => None,
        };
        let Some((request, call, purges)) = named else {
            return self.queue.submit(command).await;
        };
        let mut under_way = self.calls.begin(call.content);
        if call.attempts == 0 {
            if under_way.is_only() && self.has_recent_reply(request, call.content) {
                self.push_ahead(remember(repeats_itself(call.content)))?;
            }
            return self.queue.submit(command).await;
        }
        if purges {
            return self.purge_again(command, call, &mut under_way).await;
        }
        // When this is applied, every command that was proposed earlier has been applied, or never will be.
        self.queue.submit(nothing()).await?;
        let Some((earlier, reply)) = self.take_earlier(call, &mut under_way) else {
            return self.queue.submit(command).await;
        };
        let recognised = Call {
            attempts: call.attempts,
            ..earlier
        };
        // Another node may forward this repetition again.
        self.push_ahead(remember(request))?;
        self.queue.submit(remember(recognised.into())).await?;
        Ok(reply)
    }

    /// Purges again. If that deletes nothing, returns the reply to the first attempt, which may have deleted the
    /// instances.
    async fn purge_again(
        &self,
        command: Command,
        call: Call,
        under_way: &mut UnderWay<'_>,
    ) -> Result<Reply, ProposeError> {
        let reply = self.queue.submit(command).await?;
        if !matches!(reply, Reply::Purged { count: 0, .. }) {
            return Ok(reply);
        }
        let earlier = self.take_earlier(call, under_way);
        Ok(earlier.map_or(reply, |(_, earlier)| earlier))
    }

    fn take_earlier(&self, call: Call, under_way: &mut UnderWay<'_>) -> Option<(Call, Reply)> {
        let tables = self.shared.tables();
        let partition = tables.partition();
        let now = self.shared.now().at.max(partition.clock);
        let earlier = under_way.take_earlier(&partition.requests, call, now)?;
        let reply = partition.requests.reply(earlier.into())?;
        Some((earlier, reply))
    }

    /// Returns whether another call with the same content has received its reply recently, and the partition has not
    /// recorded yet that the program repeats this content.
    fn has_recent_reply(&self, request: RequestId, content: u64) -> bool {
        let tables = self.shared.tables();
        let requests = &tables.partition().requests;
        requests.has_call(content)
            && !requests.contains(request)
            && !requests.contains(repeats_itself(content))
    }

    /// Queues a command before the next one, without waiting for its reply.
    fn push_ahead(&self, command: Command) -> Result<(), ProposeError> {
        self.queue.push(command, None)
    }
}

#[cfg(test)]
mod tests;
