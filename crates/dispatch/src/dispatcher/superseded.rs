//! Results of activities whose lease has ended. The first successful result counts, so a worker that was given up on can still spare
//! the instance the wait for a second run. A failure does not count, because the second run may succeed.

use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::{InstanceKey, TableFault, Tables};

use super::Dispatcher;
use crate::lease::fingerprint;
use crate::load_item::delivered_activity;
use crate::{ActivityOut, Item, LeaseId};

/// Names the activity of a delivery whose lease has ended.
#[derive(Clone, Copy, Debug)]
pub enum Superseded {
    /// The lease in the worker's token.
    Lease(LeaseId),
    /// The task id in a result without a token. Only an alias is certain to name the activity.
    TaskId(i32),
}

impl Dispatcher {
    /// Returns the activity of a superseded delivery if it still lacks a result, with an id that no lease has.
    pub fn superseded_activity(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        delivery: Superseded,
    ) -> Result<Option<(LeaseId, ActivityOut)>, TableFault> {
        let nonce = match delivery {
            Superseded::Lease(id) => Some(id.nonce),
            Superseded::TaskId(alias) => self.fingerprint_of_alias(tables, key, alias)?,
        };
        let Some(nonce) = nonce else {
            return Ok(None);
        };
        let id = LeaseId::from_parts(self.leases.next_number(), nonce);
        Ok(delivered_activity(tables, key, id)?.map(|mut activity| {
            let item = Item::Activity(key.clone(), activity.seq);
            let present = self.leases.of_item(&self.tracker, &item);
            activity.queue = present.and_then(|it| it.class.queue.clone());
            activity.is_redelivered = self.tracker.is_redelivered(&item);
            (id, activity)
        }))
    }

    fn fingerprint_of_alias(
        &self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        alias: i32,
    ) -> Result<Option<u64>, TableFault> {
        let Some(part) = fingerprint::part_of_alias(alias) else {
            return Ok(None);
        };
        let numbers = self.tracker.activity_numbers(key);
        for seq in numbers.filter(|it| fingerprint::alias_part(*it) == part) {
            if let Some(activity) = map::get::<Activity>(tables, key, seq)?
                && fingerprint::task_alias(&activity.execution, seq) == alias
            {
                return Ok(Some(fingerprint::of_activity(&activity.execution, seq)));
            }
        }
        Ok(None)
    }
}
