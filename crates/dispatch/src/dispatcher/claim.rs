//! Leases queued items to a stream. Each item takes four steps: select, load, record, lease.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::dispatch::Past;
use longhaul_engine::{Now, ReadBudget, TableFault, Tables, trace};
use longhaul_types::{HubId, Timestamp, span_targets};

use super::{Dispatcher, Position};
use crate::claimable::Claimable;
use crate::eligibility::{Work, check_leases};
use crate::fan_out::{FAN_OUT_MIN, FAN_OUT_PAUSE};
use crate::holds::TrialTurn;
use crate::lease::{Charge, Delivery, Holder, Lease};
use crate::load_item::{overlong, take, unreceivable};
use crate::queue::fair_queue::Taken;
use crate::queue::tiers::Tier;
use crate::queue::tracker::ItemState;
use crate::queue::{Popped, Queued};
use crate::{
    Claimed, Class, Extensions, HasWorker, HistoryFetch, Item, LeaseId, Share, StreamState, Tokens,
    WorkKind,
};

/// A stream's request for work.
pub struct ClaimRequest<'a> {
    /// The stream that claims.
    pub stream: &'a Arc<StreamState>,
    /// The kind of work.
    pub kind: WorkKind,
    /// The stream's share of the ready items.
    pub share: Share,
    /// The partition's time.
    pub now: Now,
    /// The task hub's time, if the node has skipped some. Turns do not begin before it.
    pub hub_time: Option<Timestamp>,
    /// Tells which other workers are connected.
    pub has_worker: HasWorker<'a>,
}

/// The outcome of a claim, beside its items.
#[derive(Clone, Copy, Debug, Default)]
pub struct Served {
    /// Whether the stream has left items that it could have taken, to other streams or for its next claim.
    pub(crate) left_to_others: bool,
    /// For how long the last item had waited for its turn; zero if there was none. For an item of a backlog, it is at most the time
    /// since the backlog's last turn, so that a node with an old backlog does not keep streams from other nodes.
    pub(crate) waited: Duration,
    /// For how long the last item of a backlog had waited; zero if there was none.
    pub(crate) backlog_waited: Duration,
    /// Whether it has ended because it has spent its [`ReadBudget`], or emptied a window that has to be filled first.
    pub(crate) has_spent_budget: bool,
    /// Number of the items that are long activities of shared [fan-outs](crate::fan_out).
    pub(crate) of_fan_outs: u32,
    /// Whether the stream has left items to other streams, because it has its share of such activities.
    pub(crate) has_left_fan_out: bool,
}

/// A claim in progress.
struct Claim<'a> {
    dispatcher: &'a mut Dispatcher,
    tables: &'a mut dyn Tables,
    request: &'a ClaimRequest<'a>,
    nonce: &'a mut dyn FnMut() -> u64,
    /// Whether the stream gets only its share of a fan-out.
    shares_fan_outs: bool,
    served: Served,
}

impl ClaimRequest<'_> {
    pub(crate) fn hub(&self) -> HubId {
        self.stream.spec.hub
    }

    /// Returns whether the stream takes the items of a class.
    pub(crate) fn takes(&self, class: &Class) -> bool {
        let work = Work {
            kind: self.kind,
            class,
            has_worker: self.has_worker,
        };
        class.priority <= self.share.last_priority && work.check_claim(self.stream).is_ok()
    }

    /// Returns whether an item has to be left to another worker, because it may refer to payloads that only that one can read.
    fn is_for_payload_store(&self, class: &Class, claimed: &Claimed) -> bool {
        if self.stream.spec.capabilities.extensions.large_payloads || class.has_references {
            return false;
        }
        let needed = Extensions {
            large_payloads: true,
            ..Extensions::needed_for(self.kind, class)
        };
        (self.has_worker)(class, needed) && claimed.may_have_references()
    }
}

impl Dispatcher {
    /// Leases to a stream its share of the ready items.
    pub fn claim(
        &mut self,
        tables: &mut dyn Tables,
        request: &ClaimRequest<'_>,
        nonce: &mut dyn FnMut() -> u64,
        out: &mut VecDeque<Claimed>,
    ) -> Result<Served, TableFault> {
        let (hub, kind, share) = (request.hub(), request.kind, request.share);
        self.time_is(request.now.at);
        if self.flow_control.is_paused(hub) {
            return Ok(Served::default());
        }
        let gated = self.flow_control.offered(hub, kind).map(|(_, items)| items);
        let ready = self.queue.get(hub, kind).map_or(0, |it| it.len()) + gated.sum::<usize>();
        if share.tier == Tier::Ordinary {
            self.queue.join_backlogs(hub, kind);
        }
        let fan_out = share.fan_out.filter(|_| ready >= FAN_OUT_MIN);
        let (limit, fan_out_max) = (share.of(ready), fan_out.map(|it| it.of(ready)));
        let budget = ReadBudget::begin(tables);
        let mut claim = Claim {
            dispatcher: self,
            tables,
            request,
            nonce,
            shares_fan_outs: fan_out.is_some(),
            served: Served::default(),
        };
        let mut left = limit;
        while left > 0 && fan_out_max != Some(claim.served.of_fan_outs) {
            let is_full = || Claimable(claim.dispatcher).is_full_of_leases();
            if check_leases(request.stream, kind, is_full).is_err() {
                return Ok(claim.served);
            }
            let Dispatcher {
                paging, tracker, ..
            } = &mut *claim.dispatcher;
            // Otherwise, work of a later priority would overtake the rows that are not read yet.
            if budget.is_spent(claim.tables) || (left < limit && paging.vacate(tracker)) {
                (claim.served.has_spent_budget, claim.served.left_to_others) = (true, true);
                return Ok(claim.served);
            }
            let Some((taken, charge)) = claim.select() else {
                return Ok(claim.served);
            };
            // The wait of a held item says nothing about where the oldest work is.
            let waited = (!taken.class.is_held()).then_some(taken.waited);
            let Some((mut lease, mut claimed)) = claim.load(taken, charge.as_deref())? else {
                claim.dispatcher.flow_control.refund(hub, charge.as_deref());
                continue;
            };
            lease.delivery = claim.record(&lease, &mut claimed, charge);
            claim.dispatcher.add_lease(lease);
            out.push_back(claimed);
            claim.served.waited = waited.unwrap_or(claim.served.waited);
            left -= 1;
        }
        let mut served = claim.served;
        let has_rest = ((limit - left) as usize) < ready;
        served.has_left_fan_out = fan_out_max == Some(served.of_fan_outs) && has_rest;
        served.left_to_others = left == 0 && limit < share.free && (limit as usize) < ready;
        Ok(served)
    }

    /// Records that the item of a lease has reached no worker. It uses no tokens, and does not count as dispatched. The caller
    /// ends the lease.
    pub fn note_undelivered(&mut self, id: LeaseId) {
        let Some((delivery, lease)) = self.leases.undo_delivery(id) else {
            return;
        };
        let (hub, stats) = (lease.item.key().hub, &mut self.recorder.stats);
        self.flow_control.refund(hub, delivery.charge.as_deref());
        if let Some(waited) = delivery.waited {
            stats
                .work(hub, lease.item.kind())
                .dispatched
                .retract(waited);
            if let Some(queue) = &lease.class.queue {
                stats.queue(hub, queue).dispatched.retract(waited);
                self.flow_control.retract_dispatch(hub, queue, lease.since);
            }
        }
    }
}

impl Claim<'_> {
    /// Takes the next entry from the gate or from the ordinary queue. Also returns the tokens that its permit has used.
    fn select(&mut self) -> Option<(Taken<Queued>, Option<Box<Charge>>)> {
        let selected = self.select_up_to(TrialTurn::Now);
        if selected.is_some() || self.served.left_to_others || self.dispatcher.holds.is_empty() {
            return selected;
        }
        self.select_up_to(TrialTurn::AfterFreshWork)
    }

    /// Does the same, and passes over the held items whose turn is later than `last`.
    fn select_up_to(&mut self, last: TrialTurn) -> Option<(Taken<Queued>, Option<Box<Charge>>)> {
        let (dispatcher, request) = (&mut *self.dispatcher, self.request);
        let (hub, kind, now) = (request.hub(), request.kind, dispatcher.now);
        let trials = &dispatcher.holds.trials;
        let takes = |class: &Class| {
            request.takes(class)
                && (!class.is_held()
                    || trials.turn(request.stream.id, (kind, &class.name), now) <= last)
        };
        let permitted = dispatcher
            .flow_control
            .take_permitted(request, &takes, &dispatcher.queue);
        if permitted.is_some() {
            return permitted;
        }
        // An item that the stream has abandoned is left to other streams once.
        let leaves = |item: &Item| {
            let entry = dispatcher.tracker.get_mut(item);
            let abandoned_by = entry.and_then(|it| it.take_abandoned_by());
            abandoned_by == Some(request.stream.id) && request.share.streams > 1
        };
        let at = (request.share.tier, now);
        match dispatcher.queue.pop((hub, kind), at, takes, leaves)? {
            Popped::Item(taken, backlog_waited) => {
                self.served.backlog_waited = backlog_waited.unwrap_or(self.served.backlog_waited);
                Some((taken, None))
            }
            Popped::Left(class) => {
                dispatcher.effects.woken.push((hub, kind, class));
                self.served.left_to_others = true;
                None
            }
        }
    }

    /// Ends the delay and the earlier lease of an entry's item. Returns false if the entry is outdated.
    fn acquire(&mut self, item: &Item, ticket: u64) -> bool {
        let dispatcher = &mut *self.dispatcher;
        match dispatcher.tracker.state(item) {
            Some(
                ItemState::Queued { ticket: it, lost } | ItemState::Delayed { ticket: it, lost },
            ) if it == ticket => {
                dispatcher.tracker.end_delay(ticket);
                dispatcher.holds.begin_trial(item);
                let lost = lost.and_then(|it| dispatcher.leases.end(it, &mut dispatcher.effects));
                if let Some(lost) = lost {
                    dispatcher.tokenless.expect_response(&lost);
                }
                true
            }
            Some(ItemState::Leased { lease }) => {
                lease == ticket && dispatcher.take_from_slow_worker(lease)
            }
            _ => false,
        }
    }

    /// Reads the work of an entry, and creates its lease. Returns `None` if there is no work, or if this worker cannot have it.
    fn load(
        &mut self,
        taken: Taken<Queued>,
        charge: Option<&Charge>,
    ) -> Result<Option<(Lease, Claimed)>, TableFault> {
        let (class, Queued { item, ticket, .. }) = (taken.class, taken.item);
        if !self.acquire(&item, ticket)
            || self
                .dispatcher
                .withhold_canceled(self.tables, &item, &class)?
        {
            return Ok(None);
        }
        let (dispatcher, request) = (&mut *self.dispatcher, self.request);
        let (stream, worker) = (request.stream, request.stream.spec.capabilities);
        if let Some((bytes, context)) = overlong(self.tables, &item, request.now, worker)? {
            dispatcher.park_overlong(item, class, stream.id, bytes, Some(&context));
            return Ok(None);
        }
        let mut id = LeaseId {
            number: dispatcher.leases.next_number(),
            nonce: (self.nonce)(),
        };
        let token = |fingerprint: Option<u64>| {
            id.nonce = fingerprint.unwrap_or(id.nonce);
            let (tokens, partition) = (&dispatcher.tokens, dispatcher.first_partition);
            tokens.issue(partition, request.kind, item.key(), id)
        };
        let operations_max = |key: &_| {
            let charged = charge.map_or(usize::MAX, |it| it.tokens as usize);
            dispatcher.batch_limits.of(key).min(charged)
        };
        let early = dispatcher.early.message(item.key());
        let work = take(
            self.tables,
            &item,
            early,
            (request.now, request.hub_time),
            worker,
            operations_max,
            token,
        );
        let work = work.or_else(|fault| self.tables.pass_over(item.key(), fault).map(|()| None))?;
        let Some((mut body, mut claimed)) = work else {
            dispatcher.tracker.remove(&item);
            dispatcher.holds.remove(&item);
            // The clock was set back after this item was queued, so it is not due any longer.
            if let Item::Turn(key) = item {
                dispatcher.effects.released.push(key);
            }
            return Ok(None);
        };
        if tracing::event_enabled!(target: span_targets::DELIVERED, tracing::Level::TRACE) {
            add_trace_to_token(&mut claimed);
        }
        if let Some(bytes) = unreceivable(&class, &claimed, worker) {
            let turn = match &claimed {
                Claimed::Turn { turn, .. } => Some(&turn.context),
                _ => None,
            };
            dispatcher.park_overlong(item, class, stream.id, bytes, turn);
            return Ok(None);
        }
        if request.is_for_payload_store(&class, &claimed) {
            dispatcher.queue(item, class.with_references(), None, Position::Front);
            return Ok(None);
        }
        if !worker.computes_turns {
            dispatcher.tokenless.repeat_turn(&mut body, &mut claimed);
        }
        let holder = Holder::Connected(stream.clone());
        let lease = Lease::new(id, (item, class, body), holder, request.now.at);
        Ok(Some((lease, claimed)))
    }

    /// Counts an item as dispatched, and gives an activity the details that depend on its stream.
    fn record(
        &mut self,
        lease: &Lease,
        claimed: &mut Claimed,
        charge: Option<Box<Charge>>,
    ) -> Delivery {
        let (dispatcher, stream) = (&mut *self.dispatcher, self.request.stream);
        let (item, class) = (&lease.item, &lease.class);
        let mut delivery = Delivery {
            waited: dispatcher
                .tracker
                .since(item)
                .map(|it| dispatcher.now.since(it)),
            charge,
            ..Delivery::default()
        };
        match claimed {
            Claimed::Activity {
                alias, suspicion, ..
            } => {
                delivery.has_alias = stream.needs_task_aliases();
                *alias = delivery.has_alias.then(|| lease.task_alias()).flatten();
                *suspicion = class.suspicion;
            }
            Claimed::Turn { turn, .. } if turn.past == Past::Streamed => {
                delivery.history = HistoryFetch::Incomplete;
            }
            _ => {}
        }
        if let Some(waited) = delivery.waited {
            let (hub, stats) = (item.key().hub, &mut dispatcher.recorder.stats);
            stats.work(hub, item.kind()).dispatched.record(waited);
            if let Some(queue) = &class.queue
                && dispatcher
                    .flow_control
                    .count_dispatch(hub, queue, dispatcher.now)
            {
                stats.queue(hub, queue).dispatched.record(waited);
            }
        }
        let is_large = || {
            dispatcher
                .tracker
                .activities(item.key())
                .nth(FAN_OUT_MIN - 1)
                .is_some()
        };
        delivery.is_of_fan_out = self.shares_fan_outs && is_large();
        if delivery.is_of_fan_out
            && delivery.waited.is_none_or(|it| it < FAN_OUT_PAUSE)
            && !stream.short_activities.lock().contains(&class.name)
        {
            self.served.of_fan_outs += 1;
        }
        delivery
    }
}

/// Lets the span of an item's completion follow the trace of the item.
fn add_trace_to_token(claimed: &mut Claimed) {
    let (token, trace) = match claimed {
        Claimed::Turn { token, turn } => (token, trace::of_turn(turn)),
        Claimed::Activity {
            token, activity, ..
        } => (token, trace::of_activity(&activity.event)),
        Claimed::Batch { .. } | Claimed::Encoded(_) => return,
    };
    if let Some(trace) = trace {
        Tokens::add_trace(token, trace);
    }
}
