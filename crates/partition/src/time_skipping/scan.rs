//! Finds out whether a task hub is idle, and which timers it has.
//!
//! A scan reads the records, because a work item stays there until its result is committed. That covers items that are queued,
//! on disk, delayed, held, limited or leased. All partitions are locked together, so no message can pass between two reads.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::dispatch::{turn_ready, will_be_suspended};
use longhaul_engine::instance::{Activity, Timer};
use longhaul_engine::lists::map;
use longhaul_engine::{Entity, InstanceKey, TableFault, Tables};
use longhaul_types::{HubId, InstanceId, Timestamp};

use crate::command_queue::CommandQueue;
use crate::core::{ReadGuard, Shared};
use crate::hub_clocks::findings::{Depth, DueTimer, HubScan, Obstacle};
use crate::node_context::NodeContext;

/// Number of keys that are listed at a time.
const PAGE_KEYS: usize = 64;

/// Number of undelivered messages that are read for each target. If there are more, the task hub counts as busy.
const MESSAGES_MAX: usize = 1_024;

/// Number of an instance's timers among which [`longhaul_engine::Command::FireEarly`] searches. Later ones are found as these fire.
const TIMERS_MAX: usize = 10_000;

/// The parts of a replica that time skipping uses.
pub(crate) struct Replica {
    pub(crate) shared: Arc<Shared>,
    /// Takes the commands that fire timers.
    pub(crate) queue: Arc<CommandQueue>,
}

/// The node whose time is skipped.
pub(crate) trait Host {
    fn node(&self) -> &NodeContext;

    /// Returns its current replicas, in the order of their partitions.
    fn replicas(&self) -> Vec<Replica>;
}

/// Access to all partitions while they are locked.
pub(super) struct Scanner<'a> {
    pub(super) partitions: &'a [Replica],
    /// The real time.
    pub(super) real: Timestamp,
    cores: Vec<ReadGuard<'a>>,
    hub: HubId,
    has_worker_clock: bool,
}

/// Locks all partitions, and runs `act` before it releases them.
pub(super) fn with_scan<R>(
    host: &impl Host,
    hub: HubId,
    act: impl FnOnce(&mut Scanner<'_>) -> R,
) -> R {
    let streams = host.node().worker_streams.upgrade();
    let streams = streams.map(|it| it.streams(Some(hub))).unwrap_or_default();
    let hosted = host.replicas();
    // In the order of the ids. No other code holds two of these locks.
    let cores = Vec::from_iter(hosted.iter().map(|it| it.shared.read()));
    let mut scanner = Scanner {
        partitions: &hosted,
        real: host.node().clock.now(),
        cores,
        hub,
        has_worker_clock: streams.iter().any(|it| it.spec.capabilities.computes_turns),
    };
    act(&mut scanner)
}

impl Scanner<'_> {
    /// Scans the task hub, whose clock is ahead by `offset`.
    pub(super) fn scan(
        &mut self,
        (offset, depth): (Duration, Depth),
        awaited: &BTreeSet<InstanceId>,
    ) -> HubScan {
        let mut reader = Reader {
            scan: HubScan::default(),
            hub: self.hub,
            real: self.real,
            now: self.real + offset,
            depth,
            awaited,
        };
        let count = self.cores.len();
        let is_ready = |core: &ReadGuard<'_>| {
            core.leader().is_some() && usize::from(core.tables().partition().map.count()) <= count
        };
        if count == 0 || !self.cores.iter().all(is_ready) {
            reader.block(Obstacle::Partition);
            return reader.scan;
        }
        if self.has_worker_clock {
            reader.block(Obstacle::WorkerClock);
        }
        // Records come first, because they name the work that a user may have to repair.
        for reads_messages in [false, true] {
            for (index, core) in self.cores.iter_mut().enumerate() {
                let read = match reads_messages {
                    false => reader.read_records(index, core.parts().0),
                    true => reader.read_messages(core),
                };
                if let Err(fault) = read {
                    let shared = &self.partitions[index].shared;
                    shared.report(fault);
                    reader.block(Obstacle::Partition);
                    return reader.scan;
                }
            }
        }
        let is_complete = !reader.has_enough();
        let mut scan = reader.scan;
        scan.is_complete = is_complete;
        scan.due.sort_by_key(|it| (it.fire_at, it.seq));
        scan
    }
}

/// A scan in progress.
struct Reader<'a> {
    scan: HubScan,
    hub: HubId,
    real: Timestamp,
    /// The task hub's time.
    now: Timestamp,
    depth: Depth,
    awaited: &'a BTreeSet<InstanceId>,
}

impl Reader<'_> {
    fn block(&mut self, obstacle: Obstacle) {
        if self.scan.obstacle.is_none() || obstacle == Obstacle::WorkerClock {
            self.scan.obstacle = Some(obstacle);
        }
    }

    fn has_enough(&self) -> bool {
        self.depth == Depth::UntilBusy && self.scan.obstacle.is_some()
    }

    fn read_records(
        &mut self,
        partition: usize,
        tables: &mut dyn Tables,
    ) -> Result<(), TableFault> {
        let mut after = InstanceKey::new(self.hub, InstanceId::trusted(""));
        while !self.has_enough() {
            let keys = tables.active(Some(&after), PAGE_KEYS)?;
            for key in &keys {
                if key.hub != self.hub || self.has_enough() {
                    return Ok(());
                }
                if !key.id.is_entity() {
                    self.read_instance(partition, tables, key)?;
                } else if tables.entity(key)?.is_some_and(Entity::batch_ready) {
                    self.block(Obstacle::Operations(key.id.clone()));
                }
            }
            match keys.into_iter().nth(PAGE_KEYS - 1) {
                Some(last) => after = last,
                None => break,
            }
        }
        Ok(())
    }

    fn read_instance(
        &mut self,
        partition: usize,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        let Some(instance) = tables.instance(key)? else {
            return Ok(());
        };
        let (is_open, execution) = (!instance.status.is_terminal(), instance.execution.clone());
        let is_running = is_open && instance.turns > 0 && !will_be_suspended(instance);
        if is_open && instance.dialect.is_written_by_clients() {
            // Its timers are in the real time.
            self.block(Obstacle::WorkerClock);
            return Ok(());
        }
        let is_withheld = instance
            .cancellation
            .as_ref()
            .is_some_and(|it| it.withholds_turns());
        let awaits_leader =
            is_withheld && instance.activities.is_empty() && instance.needs_cancellation_step();
        if turn_ready(instance, self.real) || awaits_leader {
            self.block(Obstacle::Turn(key.id.clone()));
        }
        if let Some((_, activity)) = map::first::<Activity>(tables, key, 1)?.pop() {
            self.block(Obstacle::Activity {
                instance: key.id.clone(),
                name: activity.name,
            });
        }
        if !is_open {
            return Ok(());
        }
        if is_running && self.awaited.contains(&key.id) {
            self.scan.running.insert(key.id.clone());
        }
        let (scan, now, mut count) = (&mut self.scan, self.now, 0);
        map::visit(tables, key, |seq, timer: &Timer| {
            let fire_at = timer.fire_at;
            let earlier =
                |first: Option<Timestamp>| Some(first.map_or(fire_at, |it| it.min(fire_at)));
            scan.first_timer = earlier(scan.first_timer);
            if is_running {
                scan.first_waking_timer = earlier(scan.first_waking_timer);
            }
            if fire_at <= now {
                scan.due.push(DueTimer {
                    partition,
                    key: key.clone(),
                    execution: execution.clone(),
                    seq,
                    timer_id: timer.timer_id,
                    fire_at,
                });
            }
            count += 1;
            match count < TIMERS_MAX {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        })
    }

    /// Looks for undelivered messages. A message counts as delivered only after its target has applied it.
    fn read_messages(&mut self, core: &mut ReadGuard<'_>) -> Result<(), TableFault> {
        let (tables, leader) = core.parts();
        let Some(leader) = leader.filter(|_| self.scan.obstacle.is_none()) else {
            return Ok(());
        };
        for target in leader.outbox.keys() {
            let after = leader.delivered.get(target).copied().unwrap_or(0);
            let messages = tables.outbox(*target, after, MESSAGES_MAX)?;
            if messages.len() == MESSAGES_MAX
                || messages.iter().any(|(_, it)| it.target.hub == self.hub)
            {
                self.block(Obstacle::Message);
            }
        }
        Ok(())
    }
}
