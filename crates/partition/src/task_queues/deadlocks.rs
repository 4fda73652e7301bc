//! The leader's part in the [search for deadlocks](longhaul_dispatch::deadlocks).

use std::ops::Bound::{Excluded, Unbounded};

use longhaul_dispatch::Item;
use longhaul_dispatch::deadlocks::Finding;
use longhaul_engine::InstanceKey;
use longhaul_limiter::Account;
use longhaul_types::HubId;

use super::TaskQueues;
use crate::errors::ReadError;
use crate::partition::Partition;

impl TaskQueues {
    /// Asks for searches. Several partitions that wait for the same account share one.
    pub(super) fn ask_for_searches(&self, accounts: Vec<(HubId, Account)>) {
        if !accounts.is_empty() {
            self.searches.send_modify(|wanted| wanted.extend(accounts));
        }
    }

    /// Waits until a leader of this node asks for a search, and returns its account. Accounts take turns, after the `last` one.
    pub async fn next_search(&self, last: Option<&(HubId, Account)>) -> (HubId, Account) {
        loop {
            // It fails only without the sender, which is part of `self`.
            drop(
                self.searches
                    .subscribe()
                    .wait_for(|it| !it.is_empty())
                    .await,
            );
            let mut next = None;
            self.searches.send_if_modified(|wanted| {
                let mut later = wanted
                    .range::<(HubId, Account), _>((last.map_or(Unbounded, Excluded), Unbounded));
                let first = later.next().or(wanted.first()).cloned();
                next = first.and_then(|it| wanted.take(&it));
                false
            });
            if let Some(next) = next {
                return next;
            }
        }
    }
}

impl Partition {
    /// Lets a sub-orchestration begin above the limit, if it still waits for a place.
    ///
    /// # Errors
    /// [`ReadError::NotLeader`].
    pub fn lend_slot(&self, key: &InstanceKey) -> Result<(), ReadError> {
        let now = self.shared.now();
        let lent = self.shared.with_leader(|leader, tables, notifications| {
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
