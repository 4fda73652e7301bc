//! One worker stream: claims work while it has free slots, and buffers the claimed items.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use tokio::time::Sleep;

use super::claim::{first_priority, has_passing};
use super::pacer::Pacer;
use super::remote_suspects::RemoteSuspects;
use super::{HostedPartition, WorkerStreams};
use crate::claims::RemotePoller;
use crate::fan_out::FAN_OUT_PAUSE;
use crate::{Claimed, EncodedItem, Introduction, StreamSpec, StreamState, Urgency, WorkKind};

/// How long a stream pauses after it has left items to other streams. That is long enough for each of them to poll, and
/// too short to be noticed.
const SHARE_PAUSE: Duration = Duration::from_millis(1);

/// How often a stream of a draining node checks its leases between two leaders. They take no slots then, so their end wakes nothing.
const DRAIN_POLL: Duration = Duration::from_millis(10);

/// By how much longer the work of another node must have waited to go first. Work of this node needs no messages between nodes.
const HEAD_START: Duration = Duration::from_millis(100);

/// A worker stream. When it is dropped, the stream is lost, and its items are offered again.
pub struct WorkerStream {
    /// Polls other nodes for work, if there are any.
    pub(super) remote_poller: Option<RemotePoller>,
    pub(crate) state: Arc<StreamState>,
    pub(super) worker_streams: WorkerStreams,
    pub(super) claimed: VecDeque<Claimed>,
    /// Runs after items were left to other streams, and for [`DRAIN_POLL`].
    pub(super) pause: Option<Pin<Box<Sleep>>>,
    pub(super) remote_suspects: RemoteSuspects,
    /// Wakes the stream for the rest of a [fan-out](crate::fan_out) that it has left to other streams.
    pub(super) fan_out_pause: Option<Pin<Box<Sleep>>>,
    /// Set if the stream is paced.
    pub(super) pacer: Option<Pacer>,
}

/// Polls the new pause at once. If nothing was claimed, only its end wakes the stream.
fn begin_pause(time: Duration, cx: &mut Context<'_>) -> Pin<Box<Sleep>> {
    let mut pause = Box::pin(tokio::time::sleep(time));
    let _ = pause.as_mut().poll(cx);
    pause
}

/// Returns the part of a worker's ID that names its host and process. The SDKs append a random part for each worker, and the workers
/// of one process can share a connection.
fn process_of(spec: &StreamSpec) -> Option<&str> {
    let (process, _) = spec.worker_id.as_deref()?.rsplit_once([':', ','])?;
    Some(process)
}

impl std::fmt::Debug for WorkerStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.state.fmt(f)
    }
}

impl WorkerStream {
    /// Returns the settings with which the stream was opened.
    #[must_use]
    pub fn spec(&self) -> &StreamSpec {
        &self.state.spec
    }

    /// Sets the information about the client. Only the first call has an effect.
    pub fn introduce(&self, introduction: Introduction) {
        drop(self.state.introduction.set(introduction));
    }

    /// Sets the connection on which the stream was opened, for [`WorkerStreams::drain_worker`].
    pub fn came_on(&self, connection: u64) {
        self.state.set_connection(connection);
        self.worker_streams.end_closed_streams(&self.state);
    }

    /// Records that the worker has closed the stream. It gets no new items, and keeps those that it has until it is dropped.
    pub fn close(&self) {
        // Some SDKs close their stream when its node stops, and then open another one.
        let is_finishing = !self.worker_streams.ends_with_node(&self.state);
        self.state
            .is_finishing
            .store(is_finishing, Ordering::SeqCst);
        self.state.is_closed.store(true, Ordering::SeqCst);
        self.worker_streams
            .drain_streams(self.state.spec.hub, |it| it.id == self.state.id);
        if !self.worker_streams.is_draining() {
            self.worker_streams.doubt_last_items(&self.state);
        }
    }

    /// Returns whether the worker has closed the stream and may still complete items that have effects. The task that has
    /// polled last is woken when that may have changed.
    #[must_use]
    pub fn awaits_completions(&self) -> bool {
        let may_call = !self.state.expired.load(Ordering::Relaxed)
            && self.state.is_finishing.load(Ordering::SeqCst);
        self.state.is_closed.load(Ordering::SeqCst) && may_call && self.has_items_with_effects()
    }

    /// Returns whether activities or batches are leased to it. Between two leaders, they take no slots.
    fn has_items_with_effects(&self) -> bool {
        let takes_slots = || {
            let [_, activities, batches] = self.state.leased();
            activities + batches > 0
        };
        if takes_slots() || self.worker_streams.leases().has_of_stream(self.state.id) {
            return true;
        }
        // A leader on this node may have taken them over between those two checks.
        takes_slots()
    }

    /// Returns whether another process has an open stream for its task hub on its connection, which is then probably a proxy's.
    #[must_use]
    pub fn shares_connection(&self) -> bool {
        let own = &self.state;
        let shares = |it: &Arc<StreamState>| {
            it.id != own.id
                && it.spec.hub == own.spec.hub
                && it.connection.get() == own.connection.get()
                && !it.is_closed.load(Ordering::SeqCst)
                && process_of(&own.spec).is_none_or(|own| process_of(&it.spec) != Some(own))
        };
        own.connection.get().is_some() && self.worker_streams.states().iter().any(shares)
    }

    /// Sets the number of the call that has opened the stream, for [`WorkerStreams::set_expired`].
    pub fn opened_by(&self, call: u64) {
        self.state.call.get_or_init(|| call);
    }

    /// Returns whether its worker is about to disconnect. Items that it still gets should be abandoned.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.state.is_draining()
    }

    /// Returns the next item. Waits for work and a free slot. Returns `None` when the node drains and no item is leased
    /// any more.
    pub fn poll_claim(&mut self, cx: &mut Context<'_>) -> Poll<Option<Claimed>> {
        let polled = self.poll_item(cx);
        self.state.idleness.count(&polled);
        polled
    }

    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Claimed>> {
        if let Some(claimed) = self.claimed.pop_front() {
            return Poll::Ready(Some(claimed));
        }
        // Registered before the poll, so that no work that becomes ready meanwhile is missed.
        self.state.waker.register(cx.waker());
        self.state.announce_poll();
        self.remote_suspects
            .update(&self.state, self.worker_streams.leases());
        if let Some(item) = self.take_from_inbox() {
            return Poll::Ready(Some(Claimed::Encoded(item)));
        }
        if self.worker_streams.is_draining() {
            if self.state.out() > 0 {
                return Poll::Pending;
            }
            if !self.has_items_with_effects() {
                return Poll::Ready(None);
            }
            self.pause = Some(begin_pause(DRAIN_POLL, cx));
            return Poll::Pending;
        }
        if self.state.has_recovered() {
            return Poll::Ready(None);
        }
        if let Some(item) = self.take_pushed() {
            return Poll::Ready(Some(Claimed::Encoded(item)));
        }
        if let Some(pause) = &mut self.pause {
            if pause.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            self.pause = None;
        }
        let partitions = self.worker_streams.partitions();
        self.claim_older_elsewhere(&partitions);
        let mut left_for_others = false;
        for kind in WorkKind::ALL {
            left_for_others |= self.claim(kind, &partitions, cx);
        }
        if let Some(poller) = &self.remote_poller
            && WorkKind::ALL.iter().any(|kind| self.state.free(*kind) > 0)
        {
            poller.poll([Urgency::MIN; 3]);
        }
        if left_for_others {
            self.pause = Some(begin_pause(SHARE_PAUSE, cx));
        }
        self.claimed
            .pop_front()
            .map_or(Poll::Pending, |claimed| Poll::Ready(Some(claimed)))
    }

    /// Takes the items that other nodes have pushed, and returns the first.
    fn take_pushed(&mut self) -> Option<EncodedItem> {
        let (poller, has_pushed) = (self.remote_poller.as_ref()?, &self.state.has_pushed);
        if has_pushed.swap(false, Ordering::SeqCst) && poller.take_pushed() {
            has_pushed.store(true, Ordering::SeqCst);
        }
        self.take_from_inbox()
    }

    /// Returns the next item of another node that may run beside the stream's suspects. The others go back.
    fn take_from_inbox(&mut self) -> Option<EncodedItem> {
        loop {
            let (from, item) = self.state.inbox.take()?;
            if self.remote_suspects.admit(&self.state, &item) {
                return Some(item);
            }
            self.remote_poller.as_ref()?.reject(from, item);
        }
    }

    /// Claims this stream's share of the ready items in every partition. Returns whether it left items to other
    /// streams.
    fn claim(
        &mut self,
        kind: WorkKind,
        partitions: &[Arc<dyn HostedPartition>],
        cx: &mut Context<'_>,
    ) -> bool {
        self.fan_out_pause
            .take_if(|pause| kind == WorkKind::Activity && pause.as_mut().poll(cx).is_ready());
        if self.state.free(kind) == 0 {
            return false;
        }
        let slots = (kind, self.state.free(kind));
        let served = self
            .worker_streams
            .claim(&self.state, slots, partitions, &mut self.claimed);
        if served.has_left_fan_out && self.fan_out_pause.is_none() {
            self.fan_out_pause = Some(begin_pause(FAN_OUT_PAUSE, cx));
        }
        if self.state.free(kind) == 0 || served.has_left_fan_out {
            // Other nodes were not told about the remaining items, because this stream was expected to take them.
            self.worker_streams
                .offer_elsewhere(self.state.spec.hub, kind);
        }
        served.left_to_others
    }

    /// Claims the work of other nodes that has an earlier priority, or has waited clearly longer, than the work that is ready here.
    fn claim_older_elsewhere(&self, partitions: &[Arc<dyn HostedPartition>]) {
        let Some(poller) = &self.remote_poller else {
            return;
        };
        let state = &self.state;
        let urgencies_min = WorkKind::ALL.map(|kind| {
            let here = (state.free(kind) > 0)
                .then(|| first_priority(state, kind, partitions))
                .flatten();
            here.map_or(Urgency::MAX, |priority| {
                if has_passing(state, kind, partitions) {
                    return Urgency::new(priority, Duration::MAX);
                }
                Urgency::new(
                    priority,
                    state.waits.lock().of_node(kind).saturating_add(HEAD_START),
                )
            })
        });
        if urgencies_min != [Urgency::MAX; 3] {
            poller.poll(urgencies_min);
        }
    }
}

impl Stream for WorkerStream {
    type Item = Claimed;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Claimed>> {
        self.poll_claim(cx)
    }
}

impl Drop for WorkerStream {
    fn drop(&mut self) {
        self.worker_streams.close(&self.state);
    }
}
