//! The usage of a partition by account, and how it differs from the limiter's numbers.
//!
//! An account that only has a few instances, which the limiter knows about, is *dormant*. It has no entry, because its usage follows
//! from the holders.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::InstanceId;

use super::holders::Holders;
use crate::protocol::{Account, Usage};

/// Accounts with more instances keep their entries, so that their holders need not be counted again.
const DORMANT_INSTANCES_MAX: u32 = 8;

/// Estimated size of an entry together with the state of its tenant at the limiter, which may be on another node.
const ENTRY_BYTES: usize = 450;

/// Estimated size of a dormant account at the limiter.
const DORMANT_BYTES: usize = 28;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    holders: Holders,
    entries: BTreeMap<Account, Entry>,
    /// Whether a session is open. Otherwise changes are not tracked, because the next session begins with all usage.
    is_reporting: bool,
    /// The accounts whose entry the limiter does not know.
    changed: BTreeSet<Account>,
    /// Those among them that use more than the limiter knows.
    grown: BTreeSet<Account>,
}

#[derive(Debug)]
struct Entry {
    usage: Usage,
    /// The limiter's numbers.
    reported: Usage,
    /// Number of tokens that were not used, since the last report.
    returned: u32,
}

impl Entry {
    fn reported(usage: Usage) -> Self {
        Self {
            usage,
            reported: usage,
            returned: 0,
        }
    }
}

impl Ledger {
    pub(super) fn add(&mut self, account: &Account, usage: Usage) {
        self.update(account, |it, _| it.usage = it.usage.plus(usage));
    }

    pub(super) fn subtract(&mut self, account: &Account, usage: Usage) {
        self.update(account, |it, _| it.usage = it.usage.minus(usage));
    }

    /// Adds a permit, which the limiter counts already.
    pub(super) fn granted(&mut self, account: &Account, permit: Usage) {
        self.update(account, |it, _| {
            (it.usage, it.reported) = (it.usage.plus(permit), it.reported.plus(permit))
        });
    }

    /// Subtracts a permit that was not used.
    pub(super) fn returned(&mut self, account: &Account, permit: Usage) {
        self.update(account, |it, _| {
            (it.usage, it.returned) = (it.usage.minus(permit), it.returned + permit.unused)
        });
    }

    /// Adds tokens that were spent in vain.
    pub(super) fn refund(&mut self, account: &Account, tokens: u32) {
        self.update(account, |it, _| it.returned += tokens);
    }

    pub(super) fn holders(&self) -> &Holders {
        &self.holders
    }

    /// Sets the account in which an instance holds a slot, and returns the previous one.
    pub(super) fn set_slot(&mut self, id: &InstanceId, new: Option<&Account>) -> Option<Account> {
        let old = self.holders.account_of(id);
        if old.as_ref() == new {
            return old;
        }
        if let Some(account) = &old {
            self.update(account, |it, holders| {
                holders.remove(id, account);
                it.usage = it.usage.minus(Usage::INSTANCE);
            });
        }
        if let Some(account) = new {
            self.update(account, |it, holders| {
                holders.insert(id, account);
                it.usage = it.usage.plus(Usage::INSTANCE);
            });
        }
        old
    }

    /// Forgets all holders. The session must have ended, so that no permit holds a slot.
    pub(super) fn clear_instance_slots(&mut self) {
        self.holders = Holders::default();
        for account in Vec::from_iter(self.entries.keys().cloned()) {
            self.update(&account, |it, _| it.usage.instances = 0);
        }
    }

    fn update(&mut self, account: &Account, change: impl FnOnce(&mut Entry, &mut Holders)) {
        let dormant_usage =
            |it: &Holders| Usage::of_instances(it.count_of(account, DORMANT_INSTANCES_MAX + 1));
        let entry = self.entries.entry(account.clone());
        let entry = entry.or_insert_with(|| Entry::reported(dormant_usage(&self.holders)));
        change(entry, &mut self.holders);
        if !self.is_reporting {
            *entry = Entry::reported(entry.usage);
        }
        let has_changed = entry.usage != entry.reported || entry.returned > 0;
        let has_grown = !entry.usage.minus(entry.reported).is_zero();
        if !has_changed
            && entry.usage.is_only_instances()
            && entry.usage.instances <= DORMANT_INSTANCES_MAX
            && entry.usage == dormant_usage(&self.holders)
        {
            self.entries.remove(account);
        }
        for (set, is_member) in [
            (&mut self.changed, has_changed),
            (&mut self.grown, has_grown),
        ] {
            match is_member {
                true => set.insert(account.clone()),
                false => set.remove(account),
            };
        }
    }

    /// Returns the estimated size of the holders and accounts, here and at the limiter.
    pub(super) fn memory_bytes(&self) -> usize {
        let accounts = self.entries.len() * ENTRY_BYTES + self.holders.count() * DORMANT_BYTES;
        self.holders.memory_bytes() + accounts
    }

    pub(super) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn has_grown(&self) -> bool {
        !self.grown.is_empty()
    }

    /// Stops tracking changes, because the session has ended.
    pub(super) fn forget_reports(&mut self) {
        self.is_reporting = false;
        for account in std::mem::take(&mut self.changed) {
            self.update(&account, |_, _| ());
        }
    }

    /// Returns the changes, or all usage in the first report of a session, and records that the limiter knows them.
    pub(super) fn report(&mut self) -> Vec<(Account, Usage, u32)> {
        if !std::mem::replace(&mut self.is_reporting, true) {
            let dormant = self.holders.accounts();
            let dormant = dormant.filter(|(account, _)| !self.entries.contains_key(account));
            let dormant = dormant.map(|(account, count)| (account, Usage::of_instances(count), 0));
            let others = self.entries.iter();
            let others = others.map(|(account, it)| (account.clone(), it.usage, 0));
            return others.chain(dormant).collect();
        }
        let mut changes = Vec::new();
        for account in std::mem::take(&mut self.changed) {
            self.update(&account, |it, _| {
                changes.push((account.clone(), it.usage, it.returned));
                *it = Entry::reported(it.usage);
            });
        }
        changes
    }
}
