//! Runs the [pace](crate::pacing) of a stream: sets its windows, issues its probes, and holds the calls with their results.

use std::fmt;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;

use longhaul_limiter::HubQueues;
use longhaul_types::{HubId, NodeId, Timestamp};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use super::{WorkerStream, WorkerStreams};
use crate::claims::RemotePoller;
use crate::pacing::{Pace, Spare};
use crate::{StreamState, ThreadPool, WorkKind};

/// The beginning of a [`Probe`] as a text.
const PROBE_PREFIX: &str = "longhaul-probe-";

/// Identifies a probe. As a text, it is the token and the instance id of the work item, because some SDKs echo only the latter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The node of the stream. A proxy may send the result to another one.
    pub node: NodeId,
    stream: u64,
    round: u64,
    index: u32,
}

impl Probe {
    /// Returns the probe that a text names; `None` for any other text.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.strip_prefix(PROBE_PREFIX)?.split('-');
        let mut next = || numbers.next()?.parse::<u64>().ok();
        let probe = Self {
            node: NodeId(next()?),
            stream: next()?,
            round: next()?,
            index: next()?.try_into().ok()?,
        };
        numbers.next().is_none().then_some(probe)
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node: NodeId(node),
            stream,
            round,
            index,
        } = self;
        write!(f, "{PROBE_PREFIX}{node}-{stream}-{round}-{index}")
    }
}

/// The part of a stream's pacing that only its own task uses.
pub(super) struct Pacer {
    node: NodeId,
    /// The last round, and those of its probes that have not been issued.
    round: u64,
    indexes: Range<u32>,
    /// The revision of the task queues that the pace follows.
    revision: Option<u64>,
    timer: Pin<Box<Sleep>>,
}

impl Pacer {
    fn next_probe(&mut self, stream: u64) -> Option<Probe> {
        self.indexes.next().map(|index| Probe {
            node: self.node,
            stream,
            round: self.round,
            index,
        })
    }

    fn wake_at(&mut self, at: Instant, cx: &mut Context<'_>) {
        if self.timer.deadline() != at {
            self.timer.as_mut().reset(at);
        }
        if self.timer.as_mut().poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}

/// Returns the number of activities that the worker has got. Slots that are reserved for open claims are subtracted only if a window
/// is full, because that needs a lock. Must be called without the lock of the pace.
fn sent_activities(state: &StreamState, poller: Option<&RemotePoller>) -> u32 {
    let kind = WorkKind::Activity as usize;
    let (mut sent, window) = (state.leased()[kind], state.windows()[kind]);
    if let Some(poller) = poller.filter(|_| sent >= window && window < state.spec.limits[kind]) {
        poller.visit_unsent(|unsent| sent = state.leased()[kind].saturating_sub(unsent[kind]));
    }
    sent
}

impl WorkerStream {
    /// Gives the stream no more items than the threads of its worker can begin. From now on, [`WorkerStream::poll_probe`] has to be
    /// called before each [`WorkerStream::poll_claim`]. `node` is this node.
    pub fn pace(&mut self, pool: ThreadPool, node: NodeId, opened_at: Timestamp) {
        // Streams are numbered anew after a restart, while their workers may still have probes. So rounds are numbered from the time.
        let round = u64::try_from(opened_at.since(Timestamp::EPOCH).as_millis()).unwrap_or(0);
        let (state, now) = (&self.state, Instant::now());
        let pace = Pace::new(pool, state.spec.limits, round, now);
        state.set_windows(&state.pace.get_or_init(|| Mutex::new(pace)).lock(), 0, now);
        self.pacer = Some(Pacer {
            node,
            round,
            indexes: 0..0,
            revision: None,
            timer: Box::pin(sleep_until(now)),
        });
    }

    /// Updates the windows of a paced stream, and returns the next probe to send. `queues` returns the task queues of its hub.
    pub fn poll_probe(
        &mut self,
        cx: &mut Context<'_>,
        queues: impl FnOnce() -> Arc<HubQueues>,
    ) -> Option<Probe> {
        let (pacer, state) = (self.pacer.as_mut()?, &self.state);
        if let Some(probe) = pacer.next_probe(state.id) {
            return Some(probe);
        }
        let shared = state.pace.get().filter(|_| self.claimed.is_empty())?;
        state.waker.register(cx.waker());
        let activities = sent_activities(state, self.remote_poller.as_ref());
        let (queues, now) = (queues(), Instant::now());
        let mut pace = shared.lock();
        if pacer.revision.replace(queues.revision()) != Some(queues.revision()) {
            pace.set_spare(Spare::of(&queues), now);
        }
        let dropped_results = pace.advance(now);
        state.set_windows(&pace, activities, now);
        let is_open = state
            .capacity(WorkKind::Activity)
            .check_connection()
            .is_ok();
        let takes_work = is_open && !self.worker_streams.is_draining();
        let leased = if takes_work { state.leased() } else { [0; 3] };
        let mut step = pace.next_step(leased, now);
        drop(pace);
        if dropped_results > 0 {
            state.vacate_oldest(dropped_results);
        }
        if step.take_if(|at| *at <= now).is_some() {
            // Slots are also taken for items that are on their way from other nodes. Their arrival makes the stream poll again.
            let mut begin_round = |unsent: [u32; 3]| {
                if !state.inbox.is_empty() {
                    return;
                }
                let mut pace = shared.lock();
                let leased = state.leased();
                let sent = std::array::from_fn(|kind| leased[kind].saturating_sub(unsent[kind]));
                if let Some(round) = pace.begin_round(sent, now) {
                    (pacer.round, pacer.indexes) = round;
                }
                step = pace.next_step(sent, now);
            };
            match &self.remote_poller {
                Some(poller) => poller.visit_unsent(&mut begin_round),
                None => begin_round([0; 3]),
            }
        }
        if let Some(at) = step {
            pacer.wake_at(at, cx);
        }
        pacer.next_probe(state.id)
    }
}

impl WorkerStreams {
    /// Counts the thread that has sent the result of a probe of this node. Returns when its call may end.
    pub async fn hold_probe(&self, hub: HubId, probe: Probe) {
        let Some(state) = self.stream(probe.stream).filter(|it| it.spec.hub == hub) else {
            return;
        };
        let hold = || {
            let pace = state.pace.get()?;
            pace.lock().hold(probe.round, probe.index, Instant::now())
        };
        let mut until = hold();
        state.waker.wake();
        while let Some(at) = until {
            sleep_until(at).await;
            until = hold();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_of_a_probe_names_one() {
        let probe = Probe {
            node: NodeId(u64::MAX),
            stream: 2,
            round: 3,
            index: 4,
        };
        assert_eq!(Probe::parse(&probe.to_string()), Some(probe));
        for other in [
            "",
            "order-1-2-3-4",
            "longhaul-probe-1-2-3",
            "longhaul-probe-1-2-3-4-5",
            "longhaul-probe-1-2-3-4294967296",
        ] {
            assert_eq!(Probe::parse(other), None, "{other}");
        }
    }
}
