//! Moves work items between the [holds](crate::holds) and the other components.

use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use longhaul_engine::dispatch::take_turn;
use longhaul_engine::turn::terminate;
use longhaul_engine::{InstanceKey, Now, TableFault, Tables};
use longhaul_types::HubId;

use super::{Dispatcher, Position};
use crate::holds::{Group, Hold, HoldCause};
use crate::lease::redelivery_policy::RedeliveryReason;
use crate::lease::{Body, Lease};
use crate::queue::tracker::ItemState;
use crate::queue::{End, Entry};
use crate::{Class, FlowControl, Item, LeaseId, WorkKind};

/// Number of the items that a group of holds offers at a time.
const WINDOW: usize = 8;

/// The same in a task hub with task queues, where the limits of some tenants can block the first items.
const WINDOW_WITH_TASK_QUEUES: usize = 64;

/// The effect of the next code mismatch after a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextMismatch {
    /// It holds the item again.
    Holds,
    /// It applies the response.
    Fails,
}

/// The operations of a dispatcher on items that are held because of a code mismatch.
#[derive(Debug)]
pub struct HeldItems<'a>(pub &'a mut Dispatcher);

fn window(flow_control: &FlowControl, hub: HubId) -> usize {
    match flow_control.gate(hub) {
        Some(_) => WINDOW_WITH_TASK_QUEUES,
        None => WINDOW,
    }
}

/// Returns the class with which every stream may try the items of a group again, if some have rejected them.
fn without_rejections(group: &Group) -> Option<Class> {
    let class = &group.class;
    class.is_held().then(|| class.clone().released().held())
}

impl Dispatcher {
    /// Returns whether an entity is blocked by a signal that cannot be applied.
    #[must_use]
    pub fn holds_signal(&self, key: &InstanceKey) -> bool {
        let is_signal = |(_, hold, _): (_, &Hold, _)| hold.error.kind == MismatchKind::Signal;
        !self.holds.is_empty() && self.holds.of(key).any(is_signal)
    }

    /// Returns the same, and also true if an operator has given up on the entity's held batch since.
    #[must_use]
    pub fn has_held_signal(&self, key: &InstanceKey) -> bool {
        self.holds_signal(key) || self.holds.is_given_up(&Item::Batch(key.clone()))
    }
}

impl HeldItems<'_> {
    /// Discards a response that reports a mismatch, and holds its item. Returns false if the response has to be applied instead,
    /// because a user has given up on the item. Once the holds take `bytes_max`, further items count as abandoned.
    pub fn hold(&mut self, id: LeaseId, mismatch: CodeMismatch, bytes_max: usize) -> bool {
        let dispatcher = &mut *self.0;
        match dispatcher.leases.expect_no_response(id) {
            None => return true,
            Some(lease) if dispatcher.holds.is_given_up(&lease.item) => return false,
            Some(_) => {}
        }
        if let Some((delivery, lease)) = dispatcher.leases.undo_delivery(id) {
            let (hub, charge) = (lease.item.key().hub, delivery.charge.as_deref());
            dispatcher.flow_control.refund(hub, charge);
        }
        let lease = dispatcher.end_lease(id.number).expect("just seen");
        lease.note_response(dispatcher.now, true);
        // After the loss of its stream, the item is queued or delayed already.
        if dispatcher.tracker.is_leased_as(&lease.item, id.number) {
            self.hold_leased(lease, mismatch, bytes_max);
        }
        true
    }

    fn hold_leased(&mut self, lease: Lease, mismatch: CodeMismatch, bytes_max: usize) {
        let dispatcher = &mut *self.0;
        let (now, stream) = (dispatcher.now, lease.stream().map(|it| it.id));
        let Lease {
            item, class, body, ..
        } = lease;
        let (key, kind) = (item.key(), item.kind());
        if let Body::Turn(context) = &body {
            dispatcher.early.remove(key);
            dispatcher.effects.ended.extend(terminate(context, now));
        }
        if let Some(stream) = stream {
            let trials = &mut dispatcher.holds.trials;
            trials.reject(stream, (kind, &class.name), now);
        }
        let is_first = !dispatcher.holds.has_name(key.hub, kind, &class.name);
        // Operators and support bundles get these warnings, and an error's message may quote a payload.
        if is_first && mismatch.kind == MismatchKind::Signal {
            tracing::warn!(
                partition = %dispatcher.partition,
                hub = key.hub.0,
                entity = %key.id,
                error_type = %mismatch.error_type,
                "holding a signal that cannot be applied, which blocks its entity; `longhaul entity why` shows the cause and the fix",
            );
        } else if is_first {
            tracing::warn!(
                partition = %dispatcher.partition,
                hub = key.hub.0,
                instance = %key.id,
                kind = kind.name(),
                name = %class.name,
                error_type = %mismatch.error_type,
                "holding work that the deployed code cannot run; roll back the deployment, or start a worker with matching code",
            );
        }
        let (was_held, reason) = (class.is_held(), explanation(&mismatch));
        let rejection = HoldCause {
            class: class.clone(),
            stream,
            mismatch,
            at: now,
            is_redelivered: dispatcher.tracker.is_redelivered(&item),
            has_ended: !dispatcher.tracker.is_live(key),
        };
        if !dispatcher.holds.add(&item, rejection, bytes_max) {
            if let Some(entry) = dispatcher.tracker.get_mut(&item) {
                entry.set_abandon_reason(&reason);
            }
            return dispatcher.redeliver(
                item,
                class,
                None,
                RedeliveryReason::Mismatch { by: stream },
            );
        }
        dispatcher.untrack(&item);
        dispatcher.paging.note_held(&item);
        // The remaining streams try this item before others. Otherwise each combination of streams would get a group of its own.
        let window = window(&dispatcher.flow_control, key.hub);
        if was_held && let Some(class) = dispatcher.holds.offer_now(&item, window) {
            self.offer(item, class, End::Front);
        }
    }

    /// Offers further items of the groups that have room. Must be called before the partition's lock is released.
    pub fn refill(&mut self) {
        let Dispatcher {
            holds,
            flow_control,
            ..
        } = &mut *self.0;
        for (item, class) in holds.next_to_offer(|hub| window(flow_control, hub)) {
            self.offer(item, class, End::Back);
        }
    }

    /// Delivers the held items of an instance or entity again, to any stream and without delay. Returns their number.
    pub fn retry(&mut self, key: &InstanceKey, next: NextMismatch) -> u32 {
        let held = self.0.holds.of(key);
        let held = Vec::from_iter(held.map(|(item, _, class)| (item, class.clone())));
        for (item, class) in &held {
            if self.is_idle(item) {
                self.withdraw(item);
                let class = class.clone();
                self.0.queue(item.clone(), class, None, Position::Front);
                self.restore(item);
                self.0.holds.begin_trial(item);
            }
            if next == NextMismatch::Fails {
                self.0.holds.give_up(item);
            }
        }
        u32::try_from(held.len()).unwrap_or(u32::MAX)
    }

    /// Offers all held items of the task hubs that no longer hold work, to any stream and at full speed.
    pub fn release(&mut self, still_holds: impl Fn(HubId) -> bool) {
        let withdrawn = self
            .0
            .holds
            .reclassify(|group| (!still_holds(group.hub)).then(|| group.class.clone().released()));
        withdrawn.iter().for_each(|it| self.withdraw(it));
    }

    /// Lets all streams try the held entities of a task hub again.
    pub fn renew_entities(&mut self, hub: HubId) {
        let withdrawn = self.0.holds.reclassify(|group| {
            without_rejections(group).filter(|_| (group.hub, group.kind) == (hub, WorkKind::Entity))
        });
        withdrawn.iter().for_each(|it| self.withdraw(it));
    }

    /// Ends an instance whose termination has arrived, if its turn is held. No worker could do that.
    pub fn terminate(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        now: Now,
    ) -> Result<(), TableFault> {
        let item = Item::Turn(key.clone());
        if self.0.holds.contains(&item)
            && let Some(turn) = take_turn(tables, key, now, true)?
        {
            let ended = terminate(&turn.context, self.0.now);
            self.0.effects.ended.extend(ended);
        }
        Ok(())
    }

    /// Must be called every few seconds. As often as parked items are retried, it lets streams try the items that they have rejected.
    pub fn tick(&mut self) {
        let Dispatcher {
            holds,
            flow_control,
            now,
            redelivery,
            ..
        } = &mut *self.0;
        holds.trials.forget_idle(*now);
        let mut withdrawn = holds.tick(|hub| flow_control.gate(hub).is_some());
        if now.since(holds.renewed_at) >= redelivery.park_retry {
            holds.renewed_at = *now;
            withdrawn.extend(holds.reclassify(without_rejections));
        }
        withdrawn.iter().for_each(|it| self.withdraw(it));
    }

    /// Returns whether a held item is waiting or offered, and not on trial.
    fn is_idle(&self, item: &Item) -> bool {
        match self.0.tracker.state(item) {
            None => true,
            Some(ItemState::Delayed { ticket, .. }) => {
                !self.0.tracker.delays().contains_key(&ticket)
            }
            Some(ItemState::Queued { .. } | ItemState::Leased { .. }) => false,
        }
    }

    fn offer(&mut self, item: Item, class: Class, end: End) {
        let dispatcher = &mut *self.0;
        let (ticket, now) = (dispatcher.leases.next_number(), dispatcher.now);
        let state = ItemState::Delayed { ticket, lost: None };
        dispatcher.tracker.put(&item, state, now);
        self.restore(&item);
        self.0.enqueue(Entry {
            item,
            class,
            ticket,
            since: now,
            end,
        });
    }

    /// Gives the tracker the details of an item that it has just got back.
    fn restore(&mut self, item: &Item) {
        let Dispatcher {
            holds,
            tracker,
            batch_limits,
            ..
        } = &mut *self.0;
        let Some(hold) = holds.get(item) else {
            return;
        };
        if hold.error.kind == MismatchKind::Signal {
            // Otherwise the operations behind the signal would run with it, and fail with it if an operator has given up.
            batch_limits.shrink(item.key());
        }
        tracker.set_ended(item.key(), hold.has_ended);
        if let Some(entry) = tracker.get_mut(item).filter(|_| hold.is_redelivered) {
            entry.inherit();
        }
    }

    /// Takes an offered item out of its queue.
    fn withdraw(&mut self, item: &Item) {
        if let Some(ItemState::Delayed { ticket, .. }) = self.0.untrack(item) {
            self.0.purge(item.key(), item.kind(), |it| it == ticket);
        }
    }
}

/// Returns the reason with which an item is abandoned if there is no memory to hold it.
fn explanation(mismatch: &CodeMismatch) -> String {
    format!(
        "the deployed code cannot run it, and memory.waiting has no room for more holds: {}",
        format!("{} {}", mismatch.error_type, mismatch.message).trim()
    )
}
