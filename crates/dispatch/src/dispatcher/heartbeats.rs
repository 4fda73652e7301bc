//! Finds the activity that has sent a heartbeat, and decides whether its result is still wanted.
//!
//! A wrong rejection stops a healthy activity. So the decision comes from the instance's record, which every leader has, and a
//! heartbeat is only rejected if none of the activities that may have sent it is wanted.

use std::ops::ControlFlow;

use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{Instance, InstanceKey, TableFault, Tables};

use super::Dispatcher;
use crate::lease::{Body, Lease, fingerprint};
use crate::queue::tracker::ItemState;
use crate::{Heartbeat, HeartbeatSender, Item};

/// Maximum number of an instance's activities that are read for a heartbeat without a lease.
const SEARCHED_MAX: usize = 4_096;

/// Returns whether the result of an open activity is still wanted. Activities that have timed out, and those of terminated instances,
/// are no longer open.
fn is_wanted(instance: &Instance, (seq, activity): (u64, &Activity)) -> bool {
    activity.awaited_by == instance.execution && !instance.cancels_activity(seq)
}

impl Dispatcher {
    /// Records a heartbeat. Returns false if the result of its activity is no longer wanted.
    pub fn heartbeat(
        &mut self,
        tables: &mut dyn Tables,
        heartbeat: &Heartbeat,
    ) -> Result<bool, TableFault> {
        let (key, sender) = (&heartbeat.key, heartbeat.sender);
        let leases = self.tracker.activities(key);
        let leases = leases.filter_map(|it| self.leases.by_number(it.delivery()?));
        let (mut held, mut is_wanted) = (None, false);
        for lease in leases.filter(|it| sender.may_hold(it)) {
            held = Some(lease);
            if let Item::Activity(_, seq) = lease.item
                && let Some(activity) = map::get::<Activity>(tables, key, seq)?
                && is_any_wanted(tables, key, &[(seq, activity)])?
            {
                is_wanted = true;
                break;
            }
        }
        let has_lease = held.is_some();
        // A rejected heartbeat counts, too. Compensation must not start while a canceled activity is known to be running.
        if let Some(lease) = held {
            self.heartbeats.record(lease, heartbeat, self.now);
            self.confirm(lease.id.number);
        }
        if is_wanted {
            return Ok(true);
        }
        // The worker may run an activity whose lease this leader has lost or never known.
        let (open, is_complete) = self.possible_senders(tables, key, sender)?;
        Ok(is_any_wanted(tables, key, &open)? || !(is_complete || has_lease))
    }

    /// Forgets the heartbeats of ended leases, and confirms the leases for which one without a sender has counted since the last call.
    pub(super) fn sweep_heartbeats(&mut self) {
        for number in self.heartbeats.sweep(&self.leases, &self.tracker) {
            self.confirm(number);
        }
    }

    /// Returns the open activities that may have sent a heartbeat, and whether these are all.
    fn possible_senders(
        &self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        sender: HeartbeatSender,
    ) -> Result<(Vec<(u64, Activity)>, bool), TableFault> {
        if let HeartbeatSender::Lease(id) = sender {
            let seq = fingerprint::number(id.nonce);
            let activity = map::get::<Activity>(tables, key, seq)?;
            let activity =
                activity.filter(|it| fingerprint::of_activity(&it.execution, seq) == id.nonce);
            return Ok((Vec::from_iter(activity.map(|it| (seq, it))), true));
        }
        let (mut found, mut searched) = (Vec::new(), 0);
        map::visit(tables, key, |seq, activity: &Activity| {
            // A rewind can change the task ID of a running activity.
            let is_other = activity.awaited_by == activity.execution
                && matches!(sender, HeartbeatSender::Task(id) if id != activity.task_id);
            if !is_other && self.may_run(&Item::Activity(key.clone(), seq)) {
                found.push((seq, activity.clone()));
            }
            searched += 1;
            match searched > SEARCHED_MAX {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        Ok((found, searched <= SEARCHED_MAX))
    }

    /// Returns false if an activity is known to have reached no worker yet.
    fn may_run(&self, item: &Item) -> bool {
        match self.tracker.state(item) {
            Some(ItemState::Queued { .. }) => self.tracker.is_redelivered(item),
            Some(ItemState::Leased { .. } | ItemState::Delayed { .. }) | None => true,
        }
    }
}

impl HeartbeatSender {
    fn may_hold(self, lease: &Lease) -> bool {
        match self {
            Self::Any => true,
            Self::Task(id) => matches!(lease.body, Body::Activity { task_id, .. } if task_id == id),
            Self::Lease(id) => lease.id == id,
        }
    }
}

fn is_any_wanted(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    open: &[(u64, Activity)],
) -> Result<bool, TableFault> {
    let instance = tables.instance(key)?;
    Ok(instance.is_some_and(|it| open.iter().any(|(seq, open)| is_wanted(it, (*seq, open)))))
}
