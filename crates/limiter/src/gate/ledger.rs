//! The usage of a partition by account, and how it differs from the limiter's numbers.

use std::collections::{BTreeMap, BTreeSet};

use crate::protocol::{Account, Usage};

#[derive(Debug, Default)]
pub(super) struct Ledger {
    entries: BTreeMap<Account, Entry>,
    /// The accounts whose entry the limiter does not know.
    changed: BTreeSet<Account>,
    /// Those among them that use more than the limiter knows.
    grown: BTreeSet<Account>,
}

#[derive(Debug, Default)]
struct Entry {
    usage: Usage,
    /// The limiter's numbers.
    reported: Usage,
    /// Number of tokens that were not used, since the last report.
    returned: u32,
}

impl Ledger {
    pub(super) fn add(&mut self, account: &Account, usage: Usage) {
        self.update(account, |it| it.usage = it.usage.plus(usage));
    }

    pub(super) fn subtract(&mut self, account: &Account, usage: Usage) {
        self.update(account, |it| it.usage = it.usage.minus(usage));
    }

    /// Adds a permit, which the limiter counts already.
    pub(super) fn granted(&mut self, account: &Account, permit: Usage) {
        self.update(account, |it| {
            (it.usage, it.reported) = (it.usage.plus(permit), it.reported.plus(permit))
        });
    }

    /// Subtracts a permit that was not used.
    pub(super) fn returned(&mut self, account: &Account, permit: Usage) {
        self.update(account, |it| {
            (it.usage, it.returned) = (it.usage.minus(permit), it.returned + permit.unused)
        });
    }

    /// Adds tokens that were spent in vain.
    pub(super) fn refund(&mut self, account: &Account, tokens: u32) {
        self.update(account, |it| it.returned += tokens);
    }

    fn update(&mut self, account: &Account, change: impl FnOnce(&mut Entry)) {
        let entry = self.entries.entry(account.clone()).or_default();
        change(entry);
        let has_changed = entry.usage != entry.reported || entry.returned > 0;
        let has_grown = !entry.usage.minus(entry.reported).is_zero();
        if !has_changed && entry.usage.is_zero() {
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

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn has_grown(&self) -> bool {
        !self.grown.is_empty()
    }

    /// Forgets the limiter's numbers, so that the next report has all usage.
    pub(super) fn forget_reports(&mut self) {
        self.entries.retain(|_, entry| {
            *entry = Entry {
                usage: entry.usage,
                ..Entry::default()
            };
            !entry.usage.is_zero()
        });
        self.changed = self.entries.keys().cloned().collect();
        self.grown = self.changed.clone();
    }

    /// Returns the changes, and records that the limiter knows them.
    pub(super) fn report(&mut self) -> Vec<(Account, Usage, u32)> {
        self.grown.clear();
        let changed = std::mem::take(&mut self.changed)
            .into_iter()
            .filter_map(|account| {
                let entry = self.entries.get_mut(&account)?;
                entry.reported = entry.usage;
                let (usage, returned) = (entry.usage, std::mem::take(&mut entry.returned));
                if usage.is_zero() {
                    self.entries.remove(&account);
                }
                Some((account, usage, returned))
            });
        changed.collect()
    }
}
