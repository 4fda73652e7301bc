//! State of the replica that leads. It is not replicated: it carries out effects, replies to waiting callers and offers
//! work.

mod alarms;
mod cancellations;
mod index_state;
mod indexed;
mod memory;
mod rebuild;
mod task_queues;
mod timer_clock;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_dispatch::{Class, CommandTarget, Dispatcher, HeldItems, Item, Offer, WorkKind};
use longhaul_engine::batch::{Batch, take_batch};
use longhaul_engine::command::{CompleteTurn, DueOperation, DueTimer};
use longhaul_engine::entity::is_built_in;
use longhaul_engine::read_budget::load_record;
use longhaul_engine::{
    Command, Effect, Entity, InstanceKey, InstanceView, Now, ReadBudget, Reply, TableFault, Tables,
    dispatch,
};
use longhaul_types::{HubId, PartitionId, Timestamp};
use longhaul_waiting::Definitions;

pub(crate) use self::index_state::WaitingLimits;
use self::index_state::{Indexed, SET_BACK_MIN};
use crate::attention::{AttentionScans, Symptoms};
use crate::limiters::Limiters;
use crate::memory::Share;
use crate::timers::{Alarm, By, Timers};
use crate::waiters::Waiters;

#[derive(Debug)]
pub(crate) struct Leader {
    /// Term of this leadership.
    pub(crate) term: u64,
    pub(crate) dispatcher: Dispatcher,
    pub(crate) timers: Timers,
    /// Its part of [`crate::Memory::waiting`].
    memory: Share,
    /// Size of the waiting work that has come into memory since the last checkpoint, as of [`Leader::count_memory`].
    pub(crate) unwritten_bytes: u64,
    pub(crate) waiters: Waiters,
    pub(crate) symptoms: Symptoms,
    pub(crate) attention_scans: AttentionScans,
    /// Partitions for which there are messages to deliver, and since when.
    pub(crate) outbox: BTreeMap<PartitionId, Timestamp>,
    /// The last delivered message for each partition, until it is removed from the outbox.
    pub(crate) delivered: BTreeMap<PartitionId, u64>,
    /// The instances and entities whose last changes the index lacked when this leadership began; `None` once they are read.
    unread: Option<BTreeSet<InstanceKey>>,
    /// The instances and entities whose alarms were read out of turn; `None` once the index is complete.
    read_early: Option<BTreeSet<InstanceKey>>,
    indexed: Indexed,
    earlier: EarlierLeases,
    /// Activities and batches from before this leadership, until it is known which of them are leased.
    withheld: Vec<Offer>,
    /// How far the partition's time was ahead of the real time when the time was last read.
    ahead: Duration,
    /// The task queues that it follows.
    pub(crate) definitions: Arc<Definitions>,
    pub(crate) limiters: Limiters,
    /// Number of its last session with any limiter.
    pub(crate) last_session: u64,
    /// When the job for task queues wakes up by itself.
    pub(crate) next_tending: Option<Instant>,
}

/// Whether work from before a leadership may still be leased to workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EarlierLeases {
    /// Activities and batches are not offered before [`Leader::offer_withheld`].
    Possible,
    /// Another leader has taken over work, and the leases with it. Nothing is leased, and no limiter is told what is in use.
    Yielded,
    /// Everything is offered at once.
    None,
}

/// The streams and tasks to wake after the partition's lock was released.
#[derive(Debug, Default)]
pub(crate) struct Notifications {
    pub(crate) work: Vec<(HubId, WorkKind, Class)>,
    /// Turns that need no worker, and have to be proposed.
    pub(crate) turns: Vec<CompleteTurn>,
    pub(crate) timers: bool,
    pub(crate) outbox: bool,
    pub(crate) task_queues: bool,
    pub(crate) reading: bool,
}

/// Due timers, operations and expiries, which have to be proposed.
#[derive(Debug, Default)]
pub(crate) struct Due {
    pub(crate) timers: Vec<(DueTimer, Timestamp)>,
    pub(crate) operations: Vec<DueOperation>,
    pub(crate) expired: Vec<InstanceKey>,
    pub(crate) terminating: Vec<InstanceKey>,
    /// Commands that advance the cancellations of these instances.
    pub(crate) cancellations: Vec<(Command, InstanceKey)>,
    /// Batches of built-in entities, which still have to be run.
    pub(crate) batches: Vec<Batch>,
}

impl Due {
    /// Returns the commands that carry them out, except for the batches. Each comes with the alarms to arm again if it fails.
    pub(crate) fn commands(self) -> Vec<(Command, Vec<Alarm>)> {
        let mut commands = Vec::new();
        if !self.timers.is_empty() {
            let timers = self.timers.iter().map(|(timer, _)| timer.clone());
            let command = Command::FireTimers(timers.collect());
            let again = self.timers.into_iter();
            let again = again.map(|(timer, due)| Alarm::Fire(timer, due)).collect();
            commands.push((command, again));
        }
        if !self.operations.is_empty() {
            let again = self
                .operations
                .iter()
                .cloned()
                .map(Alarm::Release)
                .collect();
            commands.push((Command::ReleaseOperations(self.operations), again));
        }
        if !self.expired.is_empty() {
            let again = self.expired.iter().cloned().map(Alarm::Expire).collect();
            commands.push((Command::ExpireEntities(self.expired), again));
        }
        if !self.terminating.is_empty() {
            let again = self
                .terminating
                .iter()
                .cloned()
                .map(Alarm::Terminate)
                .collect();
            commands.push((Command::EndTerminating(self.terminating), again));
        }
        let cancellations = self.cancellations.into_iter();
        commands.extend(cancellations.map(|(command, key)| (command, vec![Alarm::Cancel(key)])));
        commands
    }
}

impl Leader {
    /// Follows a command that was applied.
    pub(crate) fn observe(
        &mut self,
        tables: &mut dyn Tables,
        target: &CommandTarget,
        reply: &Reply,
        effects: Vec<Effect>,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.dispatcher.time_is(now.at);
        if matches!(reply, Reply::Done | Reply::Replaced) {
            self.dispatcher.commit(target);
            if let CommandTarget::Batch(key) = target {
                let has_more = tables.entity(key)?.is_some_and(Entity::batch_ready);
                self.dispatcher.batch_committed(key, has_more);
            }
        }
        for effect in effects {
            if !self.read_early(tables, &effect, now, notifications)? {
                self.run(tables, effect, notifications)?;
            }
        }
        if let CommandTarget::Turn(key) | CommandTarget::Batch(key) = target {
            self.drop_stale_alarms(tables, key)?;
        }
        if let CommandTarget::Turn(key) = target {
            self.follow_instance(tables, key)?;
        }
        Ok(())
    }

    /// Notes what the record of an instance shows, after its work was offered.
    fn follow_instance(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        let instance = tables.instance(key)?;
        if instance.is_some_and(|it| it.status.is_terminal() && it.is_active()) {
            self.dispatcher.instance_ended(key);
        }
        self.symptoms.follow(key, instance);
        Ok(())
    }

    fn run(
        &mut self,
        tables: &mut dyn Tables,
        effect: Effect,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        match effect {
            Effect::TurnReady {
                key,
                name,
                version,
                dialect,
            } => {
                let item = Item::Turn(key);
                self.dispatcher
                    .offer_ready(tables, item, (name, version), dialect)?;
            }
            Effect::ActivityReady {
                key,
                seq,
                name,
                version,
            } => {
                let item = Item::Activity(key, seq);
                self.dispatcher
                    .offer_ready(tables, item, (name, version), None)?;
            }
            // A checkpoint reports the expiry once the entity is empty, and it need not be punctual.
            Effect::ExpiryArmed { .. } => {}
            Effect::TimerArmed { .. }
            | Effect::StartArmed { .. }
            | Effect::TerminationArmed { .. }
            | Effect::OperationArmed { .. } => self.run_alarm(tables, effect, notifications)?,
            Effect::CancellationChanged { key } => {
                self.follow_cancellation(tables, key, notifications)?
            }
            Effect::TurnVoided { key } => {
                self.dispatcher.void_turn(&key);
                self.symptoms.follow(&key, tables.instance(&key)?);
                self.drop_stale_alarms(tables, &key)?;
            }
            Effect::BatchVoided { key } => {
                self.dispatcher.void_batch(&key);
                self.drop_stale_alarms(tables, &key)?;
            }
            Effect::OperationsFailed { key, failures } => {
                self.dispatcher.operations_failed(&key, &failures);
            }
            Effect::BatchReady { ref key } if is_built_in(&key.id) => {
                self.run_alarm(tables, effect, notifications)?
            }
            // The entity may have been ready before, and its batch may be leased.
            Effect::BatchReady { key } if self.awaits_leases() => {
                let now = Now {
                    at: self.dispatcher.now(),
                    ahead: self.ahead,
                };
                self.offer_stored(tables, Item::Batch(key), now)?;
            }
            Effect::BatchReady { key } => {
                let class = Class::of_entity(&key);
                self.dispatcher.offer(Item::Batch(key), class);
            }
            Effect::ActivitiesVoided { key } => self.dispatcher.void_activities(&key),
            Effect::StatusChanged { key } => {
                self.drop_stale_alarms(tables, &key)?;
                if let Some(instance) = tables.instance(&key)? {
                    self.dispatcher.status_changed(&key, instance);
                    self.symptoms.follow(&key, Some(instance));
                    if self.waiters.waits_for(&key) {
                        let view = InstanceView::of(&key, instance);
                        self.waiters.notify(&view);
                    }
                }
            }
            Effect::OutboxGrew { target } => {
                if let Entry::Vacant(nothing) = self.outbox.entry(target) {
                    nothing.insert(self.dispatcher.now());
                    notifications.outbox = true;
                }
            }
        }
        Ok(())
    }

    /// Arms the alarm of an effect. Ignores other effects.
    fn run_alarm(
        &mut self,
        tables: &mut dyn Tables,
        effect: Effect,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let (at, alarm) = match effect {
            Effect::TimerArmed {
                key,
                execution,
                seq,
                fire_at,
            } => {
                let timer = DueTimer {
                    key,
                    execution,
                    seq,
                };
                return self.arm_timer(tables, timer, fire_at, notifications);
            }
            Effect::StartArmed { key, at } => (at, Alarm::Start(key)),
            Effect::TerminationArmed { key, at } => {
                let now = self.now();
                HeldItems(&mut self.dispatcher).terminate(tables, &key, now)?;
                (at, Alarm::Terminate(key))
            }
            Effect::OperationArmed { key, seq, due } => {
                (due, Alarm::Release(DueOperation { key, seq }))
            }
            Effect::CancellationChanged { key } => (Timestamp::EPOCH, Alarm::Cancel(key)),
            Effect::ExpiryArmed { key, at } => (at, Alarm::Expire(key)),
            Effect::BatchReady { key } => {
                let batch = tables.entity(&key)?.map_or(0, |it| it.batches);
                (Timestamp::EPOCH, Alarm::Run(key, batch))
            }
            _ => return Ok(()),
        };
        self.arm(at, alarm, notifications);
        Ok(())
    }

    /// Returns the time as it was last set.
    fn now(&self) -> Now {
        Now {
            at: self.dispatcher.now(),
            ahead: self.ahead,
        }
    }

    /// Arms an alarm for a point in real time.
    fn arm(&mut self, at: Timestamp, alarm: Alarm, notifications: &mut Notifications) {
        notifications.timers |= self.timers.arm(By::RealTime, at, alarm);
    }

    /// Arms an alarm again that was due and has failed.
    pub(crate) fn arm_again(&mut self, alarm: Alarm, notifications: &mut Notifications) {
        self.timers.arm_again(alarm);
        notifications.timers = true;
    }

    /// Arms a durable timer by the time that its instance uses.
    fn arm_timer(
        &mut self,
        tables: &mut dyn Tables,
        timer: DueTimer,
        fire_at: Timestamp,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let (by, due) = if timer_clock::uses_partition_time(tables, &timer.key, self.now())? {
            (By::PartitionTime, fire_at)
        } else {
            (By::RealTime, fire_at + self.ahead)
        };
        notifications.timers |= self.timers.arm(by, fire_at, Alarm::Fire(timer, due));
        Ok(())
    }

    /// Sets the time. If a clock was ahead and has been set back, arms the durable timers again, because some of them
    /// now use the real time.
    fn time_is(
        &mut self,
        tables: &mut dyn Tables,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.dispatcher.time_is(now.at);
        let before = std::mem::replace(&mut self.ahead, now.ahead);
        if now.ahead > before + SET_BACK_MIN || (before <= SET_BACK_MIN && now.ahead > SET_BACK_MIN)
        {
            self.indexed.alarms.note_set_back();
            notifications.timers = true;
        }
        if now.ahead > before + SET_BACK_MIN {
            for (fire_at, alarm) in self.timers.take_by_partition_time() {
                match alarm {
                    Alarm::Fire(timer, _) => {
                        self.arm_timer(tables, timer, fire_at, notifications)?
                    }
                    other => self.arm(fire_at, other, notifications),
                }
            }
        }
        Ok(())
    }

    /// Offers the instance's turn or the entity's batch if there is one. If the turn is not due yet, arms an alarm for
    /// it.
    fn reconsider(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let now = now.not_before(tables.partition().clock).real();
        let effect = if key.id.is_entity() {
            let ready = tables.entity(key)?.is_some_and(Entity::batch_ready);
            ready.then(|| Effect::BatchReady { key: key.clone() })
        } else {
            let instance = tables.instance(key)?;
            instance.and_then(|instance| {
                dispatch::turn_effect(key, instance, now)
                    .or_else(|| dispatch::start_effect(key, instance, now))
            })
        };
        if let Some(effect) = effect {
            self.run(tables, effect, notifications)?;
        }
        Ok(())
    }

    /// Does the same for the instances and entities that the dispatcher has released.
    fn reconsider_released(
        &mut self,
        tables: &mut dyn Tables,
        now: impl FnOnce() -> Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        if let Some(released) = self.dispatcher.take_released() {
            let now = now();
            for key in released {
                self.reconsider(tables, &key, now, notifications)?;
            }
        }
        Ok(())
    }

    /// Sorts the work that has become ready, and drains the dispatcher's effects. Must be called before the partition's lock is
    /// released. `now` is only called if it is needed.
    pub(crate) fn end_access(
        &mut self,
        tables: &mut dyn Tables,
        now: impl FnOnce() -> Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.reconsider_released(tables, now, notifications)?;
        HeldItems(&mut self.dispatcher).refill();
        self.sort(tables, notifications)?;
        let Notifications { turns, work, .. } = notifications;
        for (offer, delay) in self.dispatcher.drain_effects(turns, work) {
            notifications.timers |= self.timers.delay(delay, offer);
        }
        Ok(())
    }

    /// Takes up to `limit` alarms that are due, and fewer if their records exceed a [`ReadBudget`]. Carries out those that need
    /// no command, and returns the others.
    pub(crate) fn take_due(
        &mut self,
        tables: &mut dyn Tables,
        now: Now,
        limit: usize,
        notifications: &mut Notifications,
    ) -> Result<Due, TableFault> {
        self.time_is(tables, now, notifications)?;
        let (mut due, mut left) = (Due::default(), limit);
        if self.is_reading_unwritten() {
            return Ok(due);
        }
        for by in By::ALL {
            let (mut reads_left, budget) = (limit, ReadBudget::begin(tables));
            while left > 0
                && let Some(alarm) =
                    self.take_next_due(tables, (by, now), (&mut reads_left, budget), notifications)?
            {
                left -= 1;
                load_record(tables, alarm.key())?;
                match alarm {
                    Alarm::Fire(timer, at) => due.timers.push((timer, at)),
                    Alarm::Release(operation) => due.operations.push(operation),
                    Alarm::Expire(key) => due.expired.push(key),
                    Alarm::Terminate(key)
                        if tables.instance(&key)?.is_none_or(|it| !it.is_terminating()) => {}
                    Alarm::Terminate(key) => due.terminating.push(key),
                    Alarm::Cancel(key) => {
                        if !self.advance_cancellation(
                            tables,
                            (key, now),
                            &mut due,
                            notifications,
                        )? {
                            left = 0;
                        }
                    }
                    Alarm::Run(key, _) => due.batches.extend(take_batch(tables, &key)?),
                    Alarm::Start(key) => self.reconsider(tables, &key, now, notifications)?,
                }
            }
        }
        while let Some(offer) = self.timers.take_delayed() {
            self.dispatcher.offer_delayed(offer);
        }
        Ok(due)
    }

    /// Records by how much these alarms' timers were late. Must be called when they have been committed.
    pub(crate) fn fired(&mut self, alarms: &[Alarm], now: Timestamp) {
        for alarm in alarms {
            if let Alarm::Fire(timer, due) = alarm {
                self.dispatcher.timer_fired(timer.key.hub, now.since(*due));
            }
        }
    }
}

#[cfg(test)]
mod tests;
