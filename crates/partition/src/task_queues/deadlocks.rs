//! The leader's part in the [search for deadlocks](longhaul_dispatch::deadlocks).

use longhaul_dispatch::Item;
use longhaul_dispatch::deadlocks::Finding;
use longhaul_engine::InstanceKey;
use longhaul_limiter::Account;
use longhaul_types::HubId;

use crate::errors::ReadError;
use crate::partition::Partition;

impl Partition {
    /// Lets a sub-orchestration begin above the limit, if it still waits for a slot.
    ///
    /// # Errors
    /// [`ReadError::NotLeader`].
    pub fn lend_slot(&self, key: &InstanceKey) -> Result<(), ReadError> {
        let now = self.shared.now();
        let lent = self.shared.find_work(|leader, tables, notifications| {
            leader.dispatcher.time_is(now.at);
            // It may wait only on disk.
            leader.offer_stored(tables, Item::Turn(key.clone()), now)?;
            leader.sort(tables, notifications)?;
            leader.dispatcher.lend_slot(key);
            Ok(())
        });
        lent.ok_or_else(|| self.not_leading())
    }

    /// Follows the result of a search, if this replica leads.
    pub fn note_search(&self, hub: HubId, account: &Account, finding: &Finding) {
        self.shared
            .with_dispatcher(|it| it.search_ended(hub, account, finding));
    }
}
