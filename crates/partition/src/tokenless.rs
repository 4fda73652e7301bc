//! Completions of workers that echo no completion tokens: see [`longhaul_dispatch::Tokenless`].

use longhaul_dispatch::{Attribution, Dispatcher, TokenlessResponse};
use longhaul_engine::{InstanceKey, Tables};
use longhaul_types::Timestamp;

use crate::leases::{ActivityLease, TurnLease};
use crate::partition::Partition;

impl Partition {
    /// Begins the completion of an instance's leased turn, if a response without a token counts for it. Must be called once for each
    /// response, because the leader counts them.
    #[must_use]
    pub fn turn_lease_of(
        &self,
        key: &InstanceKey,
        response: TokenlessResponse,
    ) -> Attribution<TurnLease> {
        let now = self.shared.now().at;
        let found = self.shared.with_leader(|leader, tables, _| {
            let created_at = tables
                .instance(key)?
                .map_or(Timestamp::EPOCH, |it| it.created_at);
            let dispatcher = &mut leader.dispatcher;
            dispatcher.time_is(now);
            Ok(dispatcher.begin_tokenless_turn(key, created_at, response))
        });
        let found = found.unwrap_or(Attribution::Late);
        found.and_then(|begun| Some(self.guard_turn(begun)))
    }

    /// Begins the completion of a leased activity. `task_id` is the one that its worker got. Returns `None` unless exactly one lease
    /// of the instance matches.
    pub async fn activity_lease_of(
        &self,
        key: &InstanceKey,
        task_id: i32,
    ) -> Option<ActivityLease> {
        let find = |dispatcher: &mut Dispatcher| dispatcher.attribute_result(key, task_id);
        if let Some(lease) = self.begin_activity(key, find) {
            return Some(lease);
        }
        // A new leader may be about to take the lease over, and would then wait for this result forever.
        self.leases_known().await;
        self.begin_activity(key, find)
    }

    /// Returns a number that identifies the present leadership, unless that has given this lease. For tests.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn successor_of(&self, lease: longhaul_dispatch::LeaseId) -> Option<u64> {
        self.shared.with_leader(|leader, _, _| {
            let leases = leader.dispatcher.leases();
            Ok((!leases.is_own(lease)).then(|| leases.leadership()))
        })?
    }
}
