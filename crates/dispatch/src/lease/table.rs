//! Owns the leases of a partition, and keeps the slots and suspects of their streams in step with them.
//!
//! ```text
//!                 ┌──its worker is back────────┐
//!                 ▼                            │
//!   claim ──► Connected ──its node stops──► Reconnecting ──time is up──┐
//!                 └────────────────its stream ends─────────────────────┴──► Lost
//! ```
//!
//! A lease can end in each of these states.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::{HashMap, HashSet};
use longhaul_engine::InstanceKey;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::TurnResponse;
use longhaul_limiter::QueueName;
use longhaul_types::{NodeId, Timestamp};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::doubt::{Doubt, NAMED_DOUBT_MAX, RunTimes};
use super::{Asked, Body, Delivery, Holder, Lease, LeaseId, PartialTooLarge};
use crate::{Effects, HistoryFetch, Item, ItemTracker, StreamLease, StreamState, WorkKind};

/// The leases that the leader of a partition has given or taken over.
#[derive(Debug)]
pub struct LeaseTable {
    leases: HashMap<u64, Lease>,
    /// The numbers of the connected leases.
    by_stream: HashMap<u64, HashSet<u64>>,
    last_number: u64,
}

/// A leased turn whose completion has begun.
#[derive(Debug)]
pub struct BegunTurn {
    /// Its lease.
    pub id: LeaseId,
    /// The turn that was leased.
    pub context: Arc<TurnContext>,
    /// The earlier parts of the completion, merged into one.
    pub earlier: Option<TurnResponse>,
    /// Whether its worker has received the history.
    pub history: HistoryFetch,
}

/// Lookups.
impl LeaseTable {
    /// Returns whether this leader gave the lease.
    pub fn is_own(&self, id: LeaseId) -> bool {
        id.number >> LeaseId::COUNTER_BITS == self.leadership()
    }

    /// Returns the number that distinguishes the leases of this leader from those of others.
    pub fn leadership(&self) -> u64 {
        self.last_number >> LeaseId::COUNTER_BITS
    }

    /// Returns whether the lease with this id has not ended.
    pub fn contains(&self, id: LeaseId) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.by_number(id.number).filter(|it| it.id == id)
    }

    fn get_mut(&mut self, id: LeaseId) -> Option<&mut Lease> {
        self.leases.get_mut(&id.number).filter(|it| it.id == id)
    }

    pub(crate) fn by_number(&self, number: u64) -> Option<&Lease> {
        self.leases.get(&number)
    }

    /// Returns the newest lease under which an item may be completed.
    pub(crate) fn of_item(&self, tracker: &ItemTracker, item: &Item) -> Option<&Lease> {
        self.by_number(tracker.state(item)?.delivery()?)
    }

    /// Returns the lease of an activity by the task id or the alias that its worker got. Returns `None` unless exactly one lease
    /// of the instance matches.
    pub fn of_task(
        &self,
        tracker: &ItemTracker,
        key: &InstanceKey,
        task_id: i32,
    ) -> Option<LeaseId> {
        let has_id = |lease: &Lease| matches!(lease.body, Body::Activity { task_id: it, .. } if it == task_id);
        let mut candidates = tracker
            .activities(key)
            .filter_map(|state| self.by_number(state.delivery()?))
            .filter(|it| {
                it.task_alias() == Some(task_id) || (has_id(it) && !it.delivery.has_alias)
            });
        let first = candidates.next()?.id;
        candidates.next().is_none().then_some(first)
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.leases.is_empty() && self.by_stream.is_empty()
    }

    /// Returns all leases, in no particular order.
    pub(crate) fn all(&self) -> impl ExactSizeIterator<Item = &Lease> {
        self.leases.values()
    }

    /// Returns the numbers of the leases that match, oldest first. The fixed order makes simulations repeatable.
    pub(crate) fn numbers(&self, matches: impl Fn(&Lease) -> bool) -> Vec<u64> {
        let matching = self.all().filter(|it| matches(it));
        let mut numbers = Vec::from_iter(matching.map(|it| it.id.number));
        numbers.sort_unstable();
        numbers
    }

    /// Returns the numbers of a stream's leases, oldest first.
    pub(crate) fn of_stream(&self, stream: u64) -> Vec<u64> {
        let mut numbers =
            Vec::from_iter(self.by_stream.get(&stream).into_iter().flatten().copied());
        numbers.sort_unstable();
        numbers
    }

    /// Returns the numbers of the leases that have lasted longer than `max` allows for their kind, and that are not being committed.
    /// A maximum of zero means no limit.
    pub(crate) fn overdue(&self, now: Timestamp, max: impl Fn(WorkKind) -> Duration) -> Vec<u64> {
        self.numbers(|lease| {
            let max = max(lease.item.kind());
            let is_late = !max.is_zero() && now.since(lease.since) > max;
            is_late && lease.is_running() && lease.stream().is_some()
        })
    }

    /// Returns the number of leases that have a stream.
    pub(crate) fn connected(&self) -> usize {
        self.by_stream.values().map(HashSet::len).sum()
    }

    /// Drains these streams of other nodes, because their workers are about to disconnect. Streams without a lease here
    /// are not known here, but their own nodes give them no new work.
    pub fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>) {
        for stream in self.all().filter_map(Lease::stream) {
            if stream.origin.is_some_and(|of| streams.contains(&of)) {
                stream.drain();
            }
        }
    }

    /// Returns the leases with effects that no other node knows: those of this node's streams, and those of workers that
    /// reconnect. Other nodes know the leases of their own streams.
    pub(crate) fn known_only_here(&self) -> Vec<StreamLease> {
        self.all().filter_map(StreamLease::of).collect()
    }

    /// Returns the leases with effects of one stream of this node.
    pub(crate) fn held_by(&self, stream: u64) -> Vec<StreamLease> {
        let leases = self.of_stream(stream).into_iter();
        leases
            .filter_map(|number| StreamLease::of(self.by_number(number)?))
            .collect()
    }
}

/// The beginning and the end of leases, and the changes of their holders.
impl LeaseTable {
    /// Creates a table whose numbers begin with those of a leadership.
    pub(crate) fn new(leadership: u64) -> Self {
        Self {
            leases: HashMap::default(),
            by_stream: HashMap::default(),
            last_number: leadership << LeaseId::COUNTER_BITS,
        }
    }

    /// Returns an unused number for a lease or a ticket. They share a sequence, because a slow turn is queued under its lease's number.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Adds a lease, and takes a slot of its stream if it has one.
    pub(crate) fn add(&mut self, lease: Lease) {
        if let Some(stream) = lease.stream() {
            let kind = lease.item.kind();
            stream.take_slot(kind);
            stream.suspects.add(kind, lease.class.suspicion);
            let numbers = self.by_stream.entry(stream.id).or_default();
            numbers.insert(lease.id.number);
        }
        self.leases.insert(lease.id.number, lease);
    }

    /// Ends a lease, and frees its slot.
    pub(crate) fn end(&mut self, number: u64, effects: &mut Effects) -> Option<Lease> {
        let lease = self.leases.remove(&number)?;
        if let Some(stream) = lease.stream() {
            let kind = lease.item.kind();
            if stream.suspects.remove(kind, lease.class.suspicion) {
                // The stream may take another suspect now.
                let class = lease.class.clone().for_all_streams();
                effects.woken.push((stream.spec.hub, kind, class));
            }
            self.remove_from_stream(stream.id, number);
            // If the worker has dropped the result of a lease in doubt, nothing would ever free its slot.
            let may_respond = lease.owes_response && lease.doubt.is_none();
            if may_respond && kind == WorkKind::Activity {
                stream.occupy(lease.item.key(), lease.id);
            }
            stream.end_lease(kind, number, !may_respond);
        }
        Some(lease)
    }

    /// Frees the slots of all leases, because the leadership ends.
    pub(crate) fn clear(&mut self) {
        for number in self.numbers(|_| true) {
            self.set_holder(number, Holder::Lost);
        }
        self.leases.clear();
    }

    /// Keeps a lease whose stream has ended, or whose worker has not reconnected.
    pub(crate) fn lose(&mut self, number: u64) -> Option<&Lease> {
        if let Some(lease) = self.leases.get_mut(&number) {
            lease.owes_response &= !lease.is_with_token_worker();
        }
        self.set_holder(number, Holder::Lost)
    }

    /// Keeps an item leased while its worker connects to another node.
    pub(crate) fn await_reconnection(&mut self, number: u64, until: Instant) {
        self.set_holder(number, Holder::reconnecting(until));
    }

    /// Waits at least until this time for the worker of a lease, if that is reconnecting.
    pub(crate) fn extend_reconnection(&mut self, number: u64, at_least: Instant) {
        if let Some(Holder::Reconnecting { until, .. }) =
            self.leases.get_mut(&number).map(|it| &mut it.holder)
        {
            *until = at_least.max(*until);
        }
    }

    /// Waits for the worker of a lease no longer than its item can plausibly take.
    pub(crate) fn limit_reconnection(&mut self, number: u64, run_times: &RunTimes) {
        if let Some(lease) = self.leases.get_mut(&number) {
            let limit = run_times.limit(lease, NAMED_DOUBT_MAX);
            if let Holder::Reconnecting { since, until } = &mut lease.holder {
                *until = (*since + limit).min(*until);
            }
        }
    }

    /// Moves a lease to the stream with which its worker has reconnected.
    pub(crate) fn reconnect(&mut self, number: u64, stream: &Arc<StreamState>) {
        self.set_holder(number, Holder::Lost);
        if let Some(mut lease) = self.leases.remove(&number) {
            lease.holder = Holder::Connected(stream.clone());
            self.add(lease);
        }
    }

    /// Lets a lease last at most for `max` from now on.
    pub(crate) fn doubt(&mut self, number: u64, since: Timestamp, max: Duration) {
        if let Some(lease) = self.leases.get_mut(&number) {
            lease.doubt = Some(Box::new(Doubt { since, max }));
        }
    }

    fn set_holder(&mut self, number: u64, holder: Holder) -> Option<&Lease> {
        let lease = self.leases.get_mut(&number)?;
        if let Holder::Connected(stream) = std::mem::replace(&mut lease.holder, holder) {
            let kind = lease.item.kind();
            stream.suspects.remove(kind, lease.class.suspicion);
            stream.free_slot(kind);
            self.remove_from_stream(stream.id, number);
        }
        self.by_number(number)
    }

    fn remove_from_stream(&mut self, stream: u64, number: u64) {
        if let Some(numbers) = self.by_stream.get_mut(&stream) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_stream.remove(&stream);
            }
        }
    }

    /// Lets streams take more suspects beside those that they have outlived.
    pub(crate) fn clear_suspects(&mut self, now: Timestamp, effects: &mut Effects) {
        let cleared = |it: &Lease| it.class.suspicion.cleared_after(now.since(it.since));
        for number in self.numbers(|it| cleared(it).is_some()) {
            let lease = self.leases.get_mut(&number).expect("just seen");
            if let (Holder::Connected(stream), Some(cleared)) = (&lease.holder, cleared(lease)) {
                let (kind, class) = (lease.item.kind(), lease.class.clone().for_all_streams());
                stream.suspects.add(kind, cleared);
                stream.suspects.remove(kind, class.suspicion);
                lease.class.suspicion = cleared;
                effects.woken.push((stream.spec.hub, kind, class));
            }
        }
    }

    /// Sets whether other streams may take the item of a lease, too. Returns the lease if that is a change.
    pub(crate) fn set_offered(&mut self, number: u64, is_offered: bool) -> Option<&Lease> {
        let lease = self.leases.get_mut(&number)?;
        (std::mem::replace(&mut lease.is_offered, is_offered) != is_offered).then_some(lease)
    }

    pub(crate) fn set_task_queue(&mut self, number: u64, queue: Option<QueueName>) {
        if let Some(lease) = self.leases.get_mut(&number) {
            lease.class.queue = queue;
        }
    }

    /// Takes the charge and the counted wait of an item that has reached no worker, so that they are refunded only once.
    pub(crate) fn undo_delivery(&mut self, id: LeaseId) -> Option<(Delivery, &Lease)> {
        let lease = self.get_mut(id)?;
        let undone = Delivery {
            waited: lease.delivery.waited.take(),
            charge: lease.delivery.charge.take(),
            ..Delivery::default()
        };
        Some((undone, lease))
    }
}

/// Completions.
impl LeaseTable {
    /// Records that the whole history was sent to the worker that has the instance's turn.
    pub fn note_history_sent(&mut self, tracker: &ItemTracker, key: &InstanceKey) {
        let id = self
            .of_item(tracker, &Item::Turn(key.clone()))
            .map(|it| it.id);
        if let Some(lease) = id.and_then(|id| self.get_mut(id))
            && lease.delivery.history == HistoryFetch::Incomplete
        {
            lease.delivery.history = HistoryFetch::Sent;
        }
    }

    /// Buffers a part of a turn's completion until the lease ends. Does nothing if it has.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_part(
        &mut self,
        id: LeaseId,
        index: i32,
        part: TurnResponse,
        bytes: usize,
    ) -> Result<(), PartialTooLarge> {
        let lease = self.get_mut(id);
        lease.map_or(Ok(()), |it| it.parts.put(index, part, bytes))
    }

    /// Does the same for an encoded part, from a client that computes turns.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_encoded(
        &mut self,
        id: LeaseId,
        index: i32,
        part: Bytes,
    ) -> Result<(), PartialTooLarge> {
        let (lease, bytes) = (self.get_mut(id), part.len());
        lease.map_or(Ok(()), |it| it.session.parts.put(index, part, bytes))
    }

    /// Returns the encoded parts in order.
    pub fn encoded_parts(&self, id: LeaseId) -> Vec<Bytes> {
        let parts = self
            .get(id)
            .into_iter()
            .flat_map(|it| it.session.parts.all());
        parts.cloned().collect()
    }

    /// Begins the completion of a leased turn. It lasts until [`Dispatcher::settle`](crate::Dispatcher::settle).
    pub fn begin_turn(&mut self, id: LeaseId) -> Option<BegunTurn> {
        self.begin_commit(id, |lease| {
            let Body::Turn(context) = &lease.body else {
                return None;
            };
            Some(BegunTurn {
                id,
                context: context.clone(),
                earlier: lease.parts.whole(),
                history: match lease.delivery.history {
                    HistoryFetch::Sent if lease.stream().is_none() => HistoryFetch::Incomplete,
                    history => history,
                },
            })
        })
    }

    /// Begins a completion under a lease, unless `read` finds that the lease has another kind of work.
    pub(crate) fn begin_commit<T>(
        &mut self,
        id: LeaseId,
        read: impl FnOnce(&Lease) -> Option<T>,
    ) -> Option<T> {
        let lease = self.get_mut(id)?;
        let work = read(lease)?;
        lease.committing += 1;
        lease.owes_response = false;
        Some(work)
    }

    /// Ends a completion that has not ended its lease.
    pub(crate) fn end_commit(&mut self, id: LeaseId) -> Option<&Lease> {
        let lease = self.get_mut(id)?;
        lease.committing = lease.committing.saturating_sub(1);
        if lease.committing == 0 {
            // A call that waits for the next work could get none while a completion was being committed.
            lease.session.wake();
        }
        Some(lease)
    }

    /// Records that no response is expected under a lease any more.
    pub(crate) fn expect_no_response(&mut self, id: LeaseId) -> Option<&Lease> {
        let lease = self.get_mut(id)?;
        lease.owes_response = false;
        Some(lease)
    }
}

/// Extended sessions.
impl LeaseTable {
    /// Begins a completion call: see [`Dispatcher::begin_completion`](crate::Dispatcher::begin_completion).
    pub(crate) fn begin_call(&mut self, id: LeaseId, count: u32, keep: bool) -> Asked {
        let Some(lease) = self.get_mut(id) else {
            return Asked::Nothing;
        };
        let asked = lease.session.begin_call(count, !lease.is_kept());
        match asked {
            Asked::Now { .. } => lease.session.keep = keep,
            // The client has not received the work that followed its completion.
            Asked::Before { .. } if keep && lease.committing == 0 => lease.body = Body::Kept,
            Asked::Before { .. } | Asked::Nothing => {}
        }
        asked
    }

    /// Follows the commit of a lease's work. If its client keeps the lease, returns it, and since when it had that work.
    pub(crate) fn keep(&mut self, number: u64, now: Timestamp) -> Option<(&Lease, Timestamp)> {
        let lease = self.leases.get_mut(&number)?;
        if !lease.session.keep || lease.stream().is_none_or(|it| it.is_draining()) {
            return None;
        }
        lease.session.commit();
        (lease.body, lease.doubt) = (Body::Kept, None);
        let since = std::mem::replace(&mut lease.since, now);
        Some((lease, since))
    }

    /// Lets a lease end with the completion that is being committed.
    pub(crate) fn cancel_keep(&mut self, id: LeaseId) {
        if let Some(lease) = self.get_mut(id) {
            lease.session.keep = false;
        }
    }

    /// Lets the last call under a lease wait for work. Returns its channel, and the lease.
    pub(crate) fn wait_for_work(&mut self, id: LeaseId) -> Option<(oneshot::Receiver<()>, &Lease)> {
        let lease = self.get_mut(id)?;
        Some((lease.session.wait(), lease))
    }

    /// Wakes that call, if the lease has no work.
    pub(crate) fn wake_keeper(&mut self, number: u64) {
        if let Some(lease) = self.leases.get_mut(&number).filter(|it| it.is_kept()) {
            lease.session.wake();
        }
    }

    /// Gives a kept lease its next work.
    pub(crate) fn resume(&mut self, id: LeaseId, body: Body, now: Timestamp) {
        if let Some(lease) = self.get_mut(id) {
            (lease.body, lease.since) = (body, now);
        }
    }
}
