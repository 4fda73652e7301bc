//! The part of a stream's own node in the check: names idle streams, and makes them poll.

use std::time::Duration;

use longhaul_types::NodeId;
use tokio::time::Instant;

use super::{IdleStream, WaitingClass};
use crate::{StreamState, WorkerStreams};

/// How long a woken stream may take to poll. After that, its client counts as not reading.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// How often it is checked whether the stream has polled.
const POLL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl WaitingClass {
    fn is_for(&self, stream: &StreamState) -> bool {
        let spec = &stream.spec;
        let (filters, version) = (spec.filters.as_ref(), self.version.as_deref());
        spec.hub == self.hub
            && self
                .computes_turns
                .is_none_or(|it| it == spec.capabilities.computes_turns)
            && spec.capabilities.extensions.include(self.extensions)
            && !self.excluded.contains(&stream.id)
            && filters.is_none_or(|it| it.admits(self.kind, &self.name, version))
    }
}

impl WorkerStreams {
    /// Returns for each class the stream of this node that has had a free slot for it longest, if there is one. Streams that wait for
    /// work go before those that wait for their client, and those whose client is known not to read are left out.
    #[must_use]
    pub fn idle_streams(&self, classes: &[WaitingClass]) -> Vec<IdleStream> {
        if classes.is_empty() || self.is_draining() {
            return Vec::new();
        }
        let (streams, now) = (self.states(), Instant::now());
        let longest = |(index, class): (usize, &WaitingClass)| {
            let idle = streams.iter().filter_map(|stream| {
                let (free, idleness) = (stream.free(class.kind), &stream.idleness);
                let is_idle =
                    free > 0 && class.is_for(stream) && idleness.unread_for(now).is_none();
                is_idle.then(|| {
                    let idle_for = idleness.sample(class.kind, free, now);
                    (idleness.has_found_nothing(), idle_for, stream.id)
                })
            });
            idle.max().map(|(_, idle_for, number)| IdleStream {
                class: index,
                number,
                idle_for,
            })
        };
        classes.iter().enumerate().filter_map(longest).collect()
    }

    /// Makes a stream of this node claim from a leader's node, even if that seems to have no work. Returns whether the stream was
    /// waiting to be woken, and has polled. If not, the server has missed nothing: the client reads slowly or not at all.
    pub async fn offer_again(&self, number: u64, leader: NodeId) -> bool {
        let Some(stream) = self.stream(number) else {
            return false;
        };
        let (polls, since) = (stream.idleness.polls(), Instant::now());
        // A wake-up takes the waker, and the next poll leaves a new one.
        let waker = stream.waker.take();
        let was_waiting = waker.is_some() && stream.idleness.has_found_nothing();
        if let Some(client) = self.client() {
            client.forget_availability(leader, number);
        }
        if let Some(waker) = waker {
            waker.wake();
        }
        while stream.idleness.polls() == polls {
            if since.elapsed() >= POLL_TIMEOUT {
                stream.idleness.set_unread(polls, since);
                return false;
            }
            tokio::time::sleep(POLL_CHECK_INTERVAL).await;
        }
        was_waiting
    }
}
