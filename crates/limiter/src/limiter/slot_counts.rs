//! The instances of each tenant in each partition, stored compactly because millions of tenants may only have sleeping instances.
//!
//! Tenants are identified by a 64-bit hash. A collision would make two tenants share their counts. Its
//! probability is about 3 in 100 million for a million tenants, and each limiter has a random seed.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Identifies a session among those of its limiter.
pub(super) type SessionNumber = u32;

/// Bytes avoid the padding of a `u64` in the keys.
type TenantHash = [u8; 8];

#[derive(Debug)]
pub(super) struct SlotCounts {
    seed: u64,
    /// No count is zero.
    counts: BTreeMap<(TenantHash, SessionNumber), u32>,
}

impl SlotCounts {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            seed,
            counts: BTreeMap::new(),
        }
    }

    fn hash(&self, tenant: &str) -> TenantHash {
        let mut hasher = DefaultHasher::new();
        (self.seed, tenant).hash(&mut hasher);
        hasher.finish().to_le_bytes()
    }

    pub(super) fn get(&self, tenant: &str, session: SessionNumber) -> u32 {
        let count = self.counts.get(&(self.hash(tenant), session));
        count.copied().unwrap_or(0)
    }

    /// Returns a tenant's instances in all partitions.
    pub(super) fn total(&self, tenant: &str) -> u32 {
        let hash = self.hash(tenant);
        let counts = self.counts.range((hash, 0)..=(hash, SessionNumber::MAX));
        counts.fold(0, |sum, (_, count)| sum.saturating_add(*count))
    }

    pub(super) fn set(&mut self, tenant: &str, session: SessionNumber, count: u32) {
        let key = (self.hash(tenant), session);
        match count {
            0 => self.counts.remove(&key),
            _ => self.counts.insert(key, count),
        };
    }

    /// Removes the counts of a session, and returns their sum.
    pub(super) fn remove(&mut self, session: SessionNumber) -> u32 {
        let mut sum = 0_u32;
        self.counts.retain(|(_, of), count| {
            if *of == session {
                sum = sum.saturating_add(*count);
            }
            *of != session
        });
        sum
    }
}
