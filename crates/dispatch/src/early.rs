//! The turns that are offered before their message is committed: see [`longhaul_engine::early`].
//!
//! If another message is committed first, the lease lasts until its response is found to be stale. If the next turn were leased
//! before, a response without a completion token would be taken for the response to that turn.

use foldhash::HashMap;
use longhaul_engine::InstanceKey;
use longhaul_engine::instance::InboxMessage;

/// The messages that begin early turns and are not applied yet, each with the number of its log entry.
#[derive(Debug, Default)]
pub(crate) struct EarlyTurns(HashMap<InstanceKey, (u64, InboxMessage)>);

impl EarlyTurns {
    pub(crate) fn insert(&mut self, key: InstanceKey, entry: u64, message: InboxMessage) {
        self.0.insert(key, (entry, message));
    }

    pub(crate) fn message(&self, key: &InstanceKey) -> Option<&InboxMessage> {
        self.0.get(key).map(|(_, message)| message)
    }

    pub(crate) fn remove(&mut self, key: &InstanceKey) {
        self.0.remove(key);
    }

    /// Follows the end of an entry, which may have been applied or not. From now on its turns are read from the inboxes.
    pub(crate) fn end_entry(&mut self, entry: u64) {
        if !self.0.is_empty() {
            self.0.retain(|_, (of, _)| *of != entry);
        }
    }
}
