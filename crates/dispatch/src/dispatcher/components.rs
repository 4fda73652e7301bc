//! Read access to the components of a dispatcher, and the steps in which the partition drives them.

use std::collections::BTreeSet;
use std::sync::Arc;

use longhaul_engine::command::CompleteTurn;
use longhaul_engine::{InstanceKey, TableFault};
use longhaul_limiter::Account;
use longhaul_types::{HubId, Timestamp};
use longhaul_waiting::Index;
use tokio::sync::Notify;

use super::Dispatcher;
use crate::{
    Class, Delayed, Failure, FlowControl, Holds, HubGate, ItemTracker, LeaseTable, Paging,
    Recorder, WorkKind,
};

/// The work that the partition has to start for its task queues.
#[derive(Debug, Default)]
pub struct QueueWork {
    /// The hubs that need a session with their limiter and have no job for that yet, each with the identity of its job.
    pub sessions: Vec<(HubId, Arc<Notify>)>,
    /// The activities that have to fail by now.
    pub failures: Vec<Failure>,
    /// The accounts that have to be searched for a deadlock now.
    pub searches: Vec<(HubId, Account)>,
}

impl Dispatcher {
    /// Returns the latest time that was passed to [`Dispatcher::time_is`].
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the state of each item.
    pub fn tracker(&self) -> &ItemTracker {
        &self.tracker
    }

    /// Returns the items that wait only on disk.
    pub fn paging(&self) -> &Paging {
        &self.paging
    }

    /// Returns the items that are at workers.
    pub fn leases(&self) -> &LeaseTable {
        &self.leases
    }

    /// Returns the items that are held because of a code mismatch.
    pub fn holds(&self) -> &Holds {
        &self.holds
    }

    /// Returns the limits of task queues.
    pub fn flow_control(&self) -> &FlowControl {
        &self.flow_control
    }

    /// Returns the statistics.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Begins to keep only about `size` of the items of an index in memory. Reads its classes, but no row yet. Up to `delayed_min`
    /// items that workers have given back are never set aside.
    pub fn open_index(
        &mut self,
        index: Arc<dyn Index>,
        size: usize,
        delayed_min: usize,
    ) -> Result<(), TableFault> {
        self.paging.open(index, size, delayed_min)
    }

    /// Lets the windows look at all classes again.
    pub fn wake_windows(&mut self) {
        self.paging.wake();
    }

    /// Finds the holders of slots in the index of waiting work, which must be complete. `unwritten` returns the instances whose last
    /// changes it may lack.
    pub fn find_holders_in_index(
        &mut self,
        index: &dyn Index,
        unwritten: impl FnMut() -> BTreeSet<InstanceKey>,
    ) -> Result<(), TableFault> {
        self.flow_control.find_holders_in_index(index, unwritten)
    }

    /// Returns the gate of a session's job, and whether all its instances are counted; `None` if the job has to end.
    pub fn gate_of(&mut self, hub: HubId, job: &Arc<Notify>) -> Option<(&mut HubGate, bool)> {
        self.flow_control.gate_of(hub, job)
    }

    /// Takes the work that is due for the task queues, with up to `searches_max` searches for each hub.
    pub fn take_queue_work(&mut self, searches_max: usize) -> QueueWork {
        QueueWork {
            sessions: self.flow_control.take_new_sessions(),
            failures: self
                .flow_control
                .take_failures(&self.leases, &self.heartbeats),
            searches: self.flow_control.take_due_searches(searches_max),
        }
    }

    /// Forgets the lanes that have been empty since the last call, the heartbeats of ended leases, and the tokenless responses that are
    /// no longer expected.
    pub fn sweep(&mut self) {
        self.flow_control.sweep_gates();
        self.sweep_heartbeats();
        self.tokenless.expire(&self.tracker);
    }

    /// Takes the instances and entities whose item was removed without a commit, if there are any. They may have work to offer.
    pub fn take_released(&mut self) -> Option<Vec<InstanceKey>> {
        let released = &mut self.effects.released;
        (!released.is_empty()).then(|| std::mem::take(released))
    }

    /// Moves the turns that have to be proposed to `ended`, and the classes whose streams must be woken to `woken`. Returns the items
    /// to offer again after a delay. The partition must call this before it releases its lock.
    pub fn drain_effects(
        &mut self,
        ended: &mut Vec<CompleteTurn>,
        woken: &mut Vec<(HubId, WorkKind, Class)>,
    ) -> impl Iterator<Item = Delayed> + use<'_> {
        ended.append(&mut self.effects.ended);
        woken.append(&mut self.effects.woken);
        self.effects.delayed.drain(..)
    }
}
