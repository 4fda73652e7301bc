//! The instances that hold a slot in one partition, stored compactly because millions of them may sleep.
//!
//! ```text
//!   by account   task queue │ hash of tenant │ tenant │ separator │ instance ID
//!   by ID        hash of ID │ task queue │ hash of tenant
//! ```
//!
//! The hashes only narrow a search. Names are always compared, so a collision is harmless. Equal rows by ID are told apart by a
//! growing number of trailing zeros.

use std::hash::{DefaultHasher, Hasher};

use longhaul_types::InstanceId;

use super::packed_set::PackedSet;
use crate::protocol::Account;
use crate::values::QueueName;

/// The separators, which never occur in UTF-8. After the first one, the ID omits the tenant that it begins with.
const REST_OF_ID: u8 = 0xFE;
const WHOLE_ID: u8 = 0xFF;

const QUEUE_BYTES: usize = 2;
const HASH_BYTES: usize = 4;
const LOCATOR_BYTES: usize = QUEUE_BYTES + HASH_BYTES;

/// The instances that count against the limits of task queues.
#[derive(Debug, Default)]
pub struct Holders {
    /// The task queues, in the order of their numbers.
    queues: Vec<QueueName>,
    by_account: PackedSet,
    by_id: PackedSet,
    count: usize,
}

impl Holders {
    /// Returns the number of instances.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns the holders in a task queue or in one of its tenants. Those of a tenant are adjacent, and sorted by ID.
    pub fn of(
        &self,
        queue: &str,
        tenant: Option<&str>,
    ) -> impl Iterator<Item = (Account, InstanceId)> {
        self.rows(queue, tenant).map(|row| {
            let id = match row.separator {
                REST_OF_ID => InstanceId::trusted(&*[row.tenant, row.id].concat()),
                _ => InstanceId::trusted(row.id),
            };
            (self.account(&row), id)
        })
    }

    /// Returns the account in which an instance holds a slot.
    #[must_use]
    pub fn account_of(&self, id: &InstanceId) -> Option<Account> {
        let holds = |tenant: &Row<'_>| {
            let row = encode(tenant.locator, tenant.tenant, id);
            self.by_account.starting_at(row.clone()).next() == Some(&row)
        };
        let candidates = self.by_id.with_prefix(hash(id.as_str()).to_vec());
        let mut tenants =
            candidates.flat_map(|it| self.tenants_at(&it[HASH_BYTES..][..LOCATOR_BYTES]));
        tenants.find(holds).map(|it| self.account(&it))
    }

    /// Returns the number of an account's holders, but at most `limit`.
    pub(super) fn count_of(&self, account: &Account, limit: u32) -> u32 {
        let rows = self.rows(&account.queue, Some(&account.tenant));
        (1..=limit).zip(rows).last().map_or(0, |(count, _)| count)
    }

    /// Returns each account with the number of its holders.
    pub(super) fn accounts(&self) -> impl Iterator<Item = (Account, u32)> {
        self.queues.iter().flat_map(|it| self.accounts_in(it, None))
    }

    /// Does the same for a task queue or one of its tenants.
    pub fn accounts_in(
        &self,
        queue: &str,
        tenant: Option<&str>,
    ) -> impl Iterator<Item = (Account, u32)> {
        let mut rows = self.rows(queue, tenant).peekable();
        std::iter::from_fn(move || {
            let (first, mut count) = (rows.next()?, 1);
            let is_same = |it: &Row<'_>| it.tenant == first.tenant;
            while rows.next_if(is_same).is_some() {
                count += 1;
            }
            Some((self.account(&first), count))
        })
    }

    /// Adds an instance that holds no slot yet.
    pub(super) fn insert(&mut self, id: &InstanceId, account: &Account) {
        if !self.queues.contains(&account.queue) {
            self.queues.push(account.queue.clone());
        }
        let locator = self.locator(&account.queue, Some(&account.tenant));
        let locator = locator.expect("a task hub has few task queues");
        self.by_account
            .insert(&encode(&locator, &account.tenant, id));
        self.by_id.insert(&self.unused_row_by_id(id, &locator));
        self.count += 1;
    }

    /// Removes an instance that holds a slot in this account.
    pub(super) fn remove(&mut self, id: &InstanceId, account: &Account) {
        let locator = self.locator(&account.queue, Some(&account.tenant));
        let locator = locator.expect("it has a holder");
        self.by_account
            .remove(&encode(&locator, &account.tenant, id));
        let unused = self.unused_row_by_id(id, &locator);
        self.by_id.remove(&unused[..unused.len() - 1]);
        self.count -= 1;
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.by_account.memory_bytes() + self.by_id.memory_bytes()
    }

    /// Returns the prefix of a task queue's or a tenant's rows by account; `None` if the task queue has never had a holder.
    fn locator(&self, queue: &str, tenant: Option<&str>) -> Option<Vec<u8>> {
        let number = self.queues.iter().position(|it| &**it == queue)?;
        let mut locator = u16::try_from(number).ok()?.to_be_bytes().to_vec();
        locator.extend(tenant.into_iter().flat_map(hash));
        Some(locator)
    }

    fn rows(&self, queue: &str, tenant: Option<&str>) -> impl Iterator<Item = Row<'_>> {
        let locator = self.locator(queue, tenant).into_iter();
        let rows = locator.flat_map(|it| self.by_account.with_prefix(it));
        rows.map(Row::decode)
            .filter(move |row| tenant.is_none_or(|it| it == row.tenant))
    }

    /// Returns the first row of each tenant with this locator.
    fn tenants_at<'a>(&'a self, locator: &'a [u8]) -> impl Iterator<Item = Row<'a>> {
        let first_from = move |bound: Vec<u8>| {
            let row = Row::decode(self.by_account.starting_at(bound).next()?);
            (row.locator == locator).then_some(row)
        };
        std::iter::successors(first_from(locator.to_vec()), move |row| {
            first_from([locator, row.tenant.as_bytes(), &[u8::MAX; 2]].concat())
        })
    }

    fn unused_row_by_id(&self, id: &InstanceId, locator: &[u8]) -> Vec<u8> {
        let mut row = [&hash(id.as_str()), locator].concat();
        let used = self.by_id.with_prefix(row.clone()).count();
        row.resize(row.len() + used, 0);
        row
    }

    fn account(&self, row: &Row<'_>) -> Account {
        let number = u16::from_be_bytes([row.locator[0], row.locator[1]]);
        Account {
            queue: self.queues[usize::from(number)].clone(),
            tenant: row.tenant.into(),
        }
    }
}

/// A row by account.
struct Row<'a> {
    locator: &'a [u8],
    tenant: &'a str,
    separator: u8,
    id: &'a str,
}

impl<'a> Row<'a> {
    fn decode(row: &'a [u8]) -> Self {
        let (locator, names) = row.split_at(LOCATOR_BYTES);
        let at = names.iter().position(|it| *it >= REST_OF_ID);
        let at = at.expect("a row has a separator");
        let text = |bytes| std::str::from_utf8(bytes).expect("names are text");
        Self {
            locator,
            tenant: text(&names[..at]),
            separator: names[at],
            id: text(&names[at + 1..]),
        }
    }
}

fn encode(locator: &[u8], tenant: &str, id: &InstanceId) -> Vec<u8> {
    let (separator, id) = match id.as_str().strip_prefix(tenant) {
        Some(rest) => (REST_OF_ID, rest),
        None => (WHOLE_ID, id.as_str()),
    };
    [locator, tenant.as_bytes(), &[separator], id.as_bytes()].concat()
}

fn hash(name: &str) -> [u8; HASH_BYTES] {
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    let [a, b, c, d, ..] = hasher.finish().to_be_bytes();
    [a, b, c, d]
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    fn account(queue: &str, tenant: &str) -> Account {
        Account {
            queue: queue.into(),
            tenant: tenant.into(),
        }
    }

    fn colliding_names() -> [String; 2] {
        let mut seen = HashMap::new();
        let mut names = (0..).map(|number| format!("name-{number}"));
        names
            .find_map(|name| Some([seen.insert(hash(&name), name.clone())?, name]))
            .expect("hashes have only 32 bits")
    }

    #[test]
    fn holders_are_found_by_id_and_by_account_even_if_their_hashes_collide() {
        let [first, second] = colliding_names();
        let all = [
            (&*first, account("orders", "acme")),
            (&*second, account("orders", "acme")),
            ("acme:1", account("orders", "acme")),
            ("acme:2", account("imports", "acme")),
            ("a", account("orders", &first)),
            ("b", account("orders", &second)),
            ("c", account("orders", "")),
            ("größe", account("orders", "größe")),
        ]
        .map(|(id, account)| (InstanceId::trusted(id), account));
        let mut holders = Holders::default();
        for (id, account) in &all {
            holders.insert(id, account);
        }
        for (removed, (id, account)) in all.iter().enumerate() {
            let left = &all[removed..];
            assert_eq!(holders.count(), left.len());
            for (id, account) in left {
                assert_eq!(holders.account_of(id).as_ref(), Some(account));
                let same = left.iter().filter(|(_, it)| it == account).count();
                let listed = Vec::from_iter(holders.of(&account.queue, Some(&account.tenant)));
                assert!(listed.len() == same && listed.contains(&(account.clone(), id.clone())));
                assert_eq!(holders.count_of(account, 2) as usize, same.min(2));
                let counted = (account.clone(), u32::try_from(same).unwrap());
                assert!(holders.accounts().any(|it| it == counted));
            }
            let orders = left.iter().filter(|(_, it)| &*it.queue == "orders");
            assert_eq!(holders.of("orders", None).count(), orders.count());
            holders.remove(id, account);
            assert_eq!(holders.account_of(id), None);
        }
        assert_eq!(holders.memory_bytes(), 0);
    }
}
