//! Leases queued items to a stream.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::dispatch::Past;
use longhaul_engine::{Now, ReadBudget, TableFault, Tables};
use longhaul_limiter::Permitted;
use longhaul_types::{Feature, HubId};

use super::load_item::{overlong, take, unreceivable};
use super::{Dispatcher, End, Queued, instant};
use crate::eligibility::{Work, check_leases};
use crate::fair_queue::Taken;
use crate::fan_out::{FAN_OUT_MIN, FAN_OUT_PAUSE};
use crate::history_fetch::HistoryFetch;
use crate::lease::{Charge, Lease};
use crate::tiers::Tier;
use crate::tracker::ItemState;
use crate::{
    Claimed, Class, Extensions, HasWorker, Item, LeaseId, Share, StreamState, WorkKind, fingerprint,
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

impl Dispatcher {
    /// Takes the next item that has a permit, unless one from the ordinary queue goes first. Also returns the
    /// [tokens](Permitted::tokens) of the permit.
    fn take_permitted(
        &mut self,
        request: &ClaimRequest<'_>,
        takes: impl Fn(&Class) -> bool,
    ) -> Option<(Taken<Queued>, Option<Box<Charge>>)> {
        let (hub, kind) = (request.stream.spec.hub, request.kind);
        let tier = Some(request.share.tier).filter(|it| *it != Tier::Backlog)?;
        let gate = self.task_queues.gate_mut(hub)?;
        let accepts = |(of, class): &(WorkKind, Class)| *of == kind && takes(class);
        let (now, slots) = (
            instant(),
            request.share.free.saturating_mul(request.share.streams),
        );
        gate.expire(now, |_| true);
        let priority = gate.ask(request.stream.pools[kind as usize], accepts, slots)?;
        let other = self
            .queues
            .get(&(hub, kind))
            .and_then(|it| it.first_priority(tier, &takes));
        if !self.task_queues.gate_goes_first(hub, kind, priority, other) {
            return None;
        }
        let gate = self.task_queues.gate_mut(hub)?;
        let Permitted {
            class: (_, class),
            item,
            waited,
            tokens,
            account,
        } = if tier == Tier::Passing {
            gate.take_passing(accepts, slots, now)?
        } else {
            gate.take(accepts, slots, now)?
        };
        let taken = Taken {
            class,
            item,
            waited,
        };
        Some((
            taken,
            tokens.map(|tokens| Box::new(Charge { account, tokens })),
        ))
    }

    /// Takes the next item from the ordinary queue. One that the stream has abandoned is left to other streams once.
    fn take_queued(
        &mut self,
        request: &ClaimRequest<'_>,
        takes: impl Fn(&Class) -> bool,
        served: &mut Served,
    ) -> Option<Taken<Queued>> {
        let (stream, kind) = (request.stream, request.kind);
        let waiting = self.queues.get_mut(&(stream.spec.hub, kind))?;
        let mut taken = waiting.pop((request.share.tier, self.now), takes)?;
        if !taken.class.is_given_back() {
            let entry = self.tracker.get_mut(&taken.item.item);
            let abandoned_by = entry.and_then(|it| it.take_abandoned_by());
            if abandoned_by == Some(stream.id) && request.share.streams > 1 {
                let flow = taken.item.item.key().clone();
                waiting
                    .queue
                    .push_front(&taken.class, &flow, taken.item, self.now - taken.waited);
                self.woken.push((stream.spec.hub, kind, taken.class));
                served.left_to_others = true;
                return None;
            }
            waiting.ages.remove(taken.item.since);
            if waiting.first_work.is_backlog(&taken.class) {
                served.backlog_waited = taken.waited;
                taken.waited = taken.waited.min(waiting.first_work.serve_backlog(self.now));
            }
            self.count_first_work(stream.spec.hub, kind, &taken.class);
        }
        self.ready
            .subtract(stream.spec.hub, kind, taken.class.priority, 1);
        Some(taken)
    }

    /// Gives back the tokens of an item that reaches no worker.
    fn refund(&mut self, hub: HubId, charge: Option<&Charge>) {
        if let Some(Charge { account, tokens }) = charge
            && let Some(gate) = self.task_queues.gate_mut(hub)
        {
            gate.refund(account, *tokens);
        }
    }

    /// Records that the item of a lease has reached no worker. It uses no tokens, and does not count as dispatched. The caller
    /// ends the lease.
    pub fn note_undelivered(&mut self, id: LeaseId) {
        let Some(lease) = self.lease_mut(id) else {
            return;
        };
        let (hub, kind) = (lease.item.key().hub, lease.item.kind());
        let (charge, waited) = (lease.charge.take(), lease.waited.take());
        let (queue, since) = (lease.class.queue.clone(), lease.since);
        self.refund(hub, charge.as_deref());
        if let Some(waited) = waited {
            self.stats.work(hub, kind).dispatched.retract(waited);
            if let Some(queue) = queue {
                self.retract_dispatch(hub, &queue, since, waited);
            }
        }
    }

    /// Leases to a stream its share of the ready items.
    pub fn claim(
        &mut self,
        tables: &mut dyn Tables,
        request: &ClaimRequest<'_>,
        nonce: &mut dyn FnMut() -> u64,
        out: &mut VecDeque<Claimed>,
    ) -> Result<Served, TableFault> {
        let ClaimRequest {
            stream,
            kind,
            share,
            now,
            has_worker,
        } = *request;
        self.time_is(now.at);
        let hub = stream.spec.hub;
        if self.task_queues.is_paused(hub) {
            return Ok(Served::default());
        }
        let queued = self
            .queues
            .get(&(hub, kind))
            .map_or(0, |it| it.queue.len() + it.given_back.len());
        let ready = queued
            + self
                .task_queues
                .offered(hub, kind)
                .map(|(_, items)| items)
                .sum::<usize>();
        if share.tier == Tier::Ordinary
            && let Some(waiting) = self.queues.get_mut(&(hub, kind))
        {
            waiting.first_work.join_backlogs(kind, &self.ready);
        }
        let limit = share.of(ready);
        let capabilities = stream.spec.capabilities;
        let takes = |class: &Class| {
            let work = Work {
                kind,
                class,
                has_worker,
            };
            class.priority <= share.last_priority && work.check_claim(stream).is_ok()
        };
        let (mut left, mut served) = (limit, Served::default());
        let fan_out = share.fan_out.filter(|_| ready >= FAN_OUT_MIN);
        let fan_out_max = fan_out.map(|it| it.of(ready));
        let budget = ReadBudget::begin(tables);
        while left > 0 && fan_out_max != Some(served.of_fan_outs) {
            if check_leases(stream, kind, || self.is_full_of_leases()).is_err() {
                return Ok(served);
            }
            // Otherwise, work of a later priority would overtake the rows that are not read yet.
            if budget.is_spent(tables) || (left < limit && self.vacate()) {
                (served.has_spent_budget, served.left_to_others) = (true, true);
                return Ok(served);
            }
            let taken = self
                .take_permitted(request, takes)
                .or_else(|| Some((self.take_queued(request, takes, &mut served)?, None)));
            let Some((taken, charge)) = taken else {
                return Ok(served);
            };
            let Taken {
                class,
                item: Queued { item, ticket, .. },
                waited,
            } = taken;
            match self.tracker.place(&item) {
                Some(
                    ItemState::Queued { ticket: it, lost }
                    | ItemState::Delayed { ticket: it, lost },
                ) if it == ticket => {
                    self.delays.remove(&ticket);
                    if let Some(lost) = lost.and_then(|it| self.leases.remove(&it)) {
                        self.late.note_ended(&lost);
                    }
                }
                Some(ItemState::Leased { lease })
                    if lease == ticket && self.take_from_slow_worker(lease) => {}
                _ => {
                    self.refund(hub, charge.as_deref());
                    continue;
                }
            }
            if let Some((bytes, context)) = overlong(tables, &item, now, capabilities)? {
                self.hold(item, class, stream.id, bytes, Some(&context));
                self.refund(hub, charge.as_deref());
                continue;
            }
            let mut id = LeaseId {
                number: self.next_number(),
                nonce: nonce(),
            };
            let token = |fingerprint: Option<u64>| {
                id.nonce = fingerprint.unwrap_or(id.nonce);
                self.tokens
                    .issue(self.first_partition, kind, item.key(), id)
            };
            let early = self.early.get(item.key()).map(|it| &it.message);
            let Some((mut body, mut claimed)) = take(
                tables,
                &item,
                early,
                now,
                capabilities,
                |key| {
                    self.batch_limits
                        .of(key)
                        .min(charge.as_ref().map_or(usize::MAX, |it| it.tokens as usize))
                },
                token,
            )?
            else {
                self.tracker.remove(&item);
                self.refund(hub, charge.as_deref());
                // The clock was set back after this item was queued, so it is not due any longer.
                if let Item::Turn(key) = item {
                    self.released.push(key);
                }
                continue;
            };
            if let Some(bytes) = unreceivable(&class, &claimed, capabilities) {
                let turn = match &claimed {
                    Claimed::Turn { turn, .. } => Some(&turn.context),
                    _ => None,
                };
                self.hold(item, class, stream.id, bytes, turn);
                self.refund(hub, charge.as_deref());
                continue;
            }
            if is_for_payload_store(request, &class, &claimed) {
                self.refund(hub, charge.as_deref());
                self.queue(item, class.with_references(), None, End::Front);
                continue;
            }
            if !capabilities.computes_turns {
                self.repeat_turn(&mut body, &mut claimed);
            }
            let has_alias = kind == WorkKind::Activity
                && stream.needs_task_aliases()
                && tables.partition().level.has(Feature::TaskAliases);
            if let Claimed::Activity {
                activity,
                alias,
                suspicion,
                ..
            } = &mut claimed
                && let Item::Activity(_, seq) = &item
            {
                *suspicion = class.suspicion;
                *alias = has_alias.then(|| fingerprint::task_alias(&activity.execution, *seq));
            }
            let ready_for = self.tracker.since(&item).map(|it| self.now.since(it));
            if let Some(ready_for) = ready_for {
                let work = self.stats.work(item.key().hub, kind);
                work.dispatched.record(ready_for);
                self.count_dispatch(&item, &class, ready_for);
            }
            let history = match &claimed {
                Claimed::Turn { turn, .. } if turn.past == Past::Streamed => {
                    // Nodes of earlier releases do not report that they have sent a history.
                    match tables.partition().level.has(Feature::HistoryReceipts) {
                        true => HistoryFetch::Incomplete,
                        false => HistoryFetch::Sent,
                    }
                }
                _ => HistoryFetch::NotNeeded,
            };
            let is_of_fan_out = fan_out.is_some()
                && self
                    .tracker
                    .activities(item.key())
                    .nth(FAN_OUT_MIN - 1)
                    .is_some();
            let is_new = ready_for.is_none_or(|it| it < FAN_OUT_PAUSE);
            if is_of_fan_out && is_new && !stream.short_activities.lock().contains(&class.name) {
                served.of_fan_outs += 1;
            }
            self.add_lease(Lease {
                stream: Some(stream.clone()),
                is_of_fan_out,
                waited: ready_for,
                charge,
                history,
                has_alias,
                ..Lease::new(id, item, class, body, now.at)
            });
            out.push_back(claimed);
            served.waited = waited;
            left -= 1;
        }
        let has_rest = ((limit - left) as usize) < ready;
        served.has_left_fan_out = fan_out_max == Some(served.of_fan_outs) && has_rest;
        served.left_to_others = left == 0 && limit < share.free && (limit as usize) < ready;
        Ok(served)
    }
}

/// Returns whether an item has to be left to another worker, because it may refer to payloads that only that one can read.
fn is_for_payload_store(request: &ClaimRequest<'_>, class: &Class, claimed: &Claimed) -> bool {
    if request.stream.spec.capabilities.extensions.large_payloads || class.has_references {
        return false;
    }
    let needed = Extensions {
        large_payloads: true,
        ..Extensions::needed_for(request.kind, class)
    };
    (request.has_worker)(class, needed) && claimed.may_have_references()
}
