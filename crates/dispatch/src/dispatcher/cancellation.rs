//! Keeps canceled activities from workers, and tells a cancellation which activities workers have.

use std::time::Duration;

use longhaul_engine::cancel::Delivery;
use longhaul_engine::instance::Activity;
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::HubId;

use super::Dispatcher;
use crate::queue::tracker::ItemState;
use crate::{Class, Item};

/// Delay of an activity that a stream claims before the leader has decided whether it is canceled. That takes one commit.
const UNDECIDED_DELAY: Duration = Duration::from_millis(25);

/// Delay of a canceled activity that stays known until its failure is committed.
const CANCELED_DELAY: Duration = Duration::from_secs(5);

impl Dispatcher {
    /// Takes an item that a stream has claimed out of the queue, if a cancellation forbids it to run now. Returns whether it has.
    pub(super) fn withhold_canceled(
        &mut self,
        tables: &mut dyn Tables,
        item: &Item,
        class: &Class,
    ) -> Result<bool, TableFault> {
        let Item::Activity(key, seq) = item else {
            return Ok(false);
        };
        let instance = tables.instance(key)?;
        let Some((instance, cancellation)) =
            instance.and_then(|it| Some((it, it.cancellation.as_deref()?)))
        else {
            return Ok(false);
        };
        if !instance.cancels_activity(*seq) {
            if !cancellation.is_undecided() {
                return Ok(false);
            }
            self.put_off(item.clone(), class.clone(), None, UNDECIDED_DELAY, None);
        } else if self.tracker.is_redelivered(item) {
            // Its failure has to say that it may have started.
            self.put_off(item.clone(), class.clone(), None, CANCELED_DELAY, None);
        } else {
            self.tracker.remove(item);
            self.holds.remove(item);
        }
        Ok(true)
    }

    /// Returns the number of an instance's activities that are at workers.
    pub fn leased_activities(&self, key: &InstanceKey) -> usize {
        let states = self.tracker.activities(key);
        states
            .filter(|it| matches!(it, ItemState::Leased { .. }))
            .count()
    }

    /// Returns whether an activity has reached a worker.
    pub fn delivery_of(&self, key: &InstanceKey, seq: u64, activity: &Activity) -> Delivery {
        let item = Item::Activity(key.clone(), seq);
        match self.tracker.state(&item) {
            Some(ItemState::Leased { .. }) => Delivery::Leased,
            Some(_) if self.tracker.is_redelivered(&item) => Delivery::Earlier,
            None if activity.scheduled_at <= self.led_since => Delivery::Earlier,
            Some(_) | None => Delivery::Never,
        }
    }

    /// Returns whether a task hub may have workers that retry failures which are marked as not retriable. Go 0.6 does, and is
    /// recognized by its lack of completion tokens.
    pub fn may_retry_any_failure(&self, hub: HubId) -> bool {
        self.tokenless.has_worker(hub)
    }
}
