//! Shares a limit between urgent work whose workers are busy, and less urgent work whose workers are idle.
//!
//! A worker's slot is free only for a moment, so a permit has to be there first, or the worker fills the slot with other work. But
//! permits that wait for busy workers keep the idle ones waiting. So the two take turns:
//!
//! | a slot or token of the limit | goes to |
//! |---|---|
//! | that has become free | a busy pool with more urgent work, unless a permit waits there already |
//! | whose permit has expired | a pool that has let none expire, even if its work is less urgent |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::ranking::{BUSY_FOR, Rank};
use crate::gate::PERMIT_LIFETIME;
use crate::protocol::WorkerPool;
use crate::values::Priority;

/// Permits wait for a busy pool for this long after it had a free slot. Workers that hang thus stop slowing the others.
const EXPECTED_FOR: Duration = Duration::from_secs(60);

/// A lane that could get the next permit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Contender {
    pub(super) rank: Rank,
    pub(super) priority: Priority,
    pub(super) pool: WorkerPool,
}

/// The pools that have lately let a permit expire.
#[derive(Debug, Default)]
pub(super) struct BusyPools {
    pools: BTreeMap<WorkerPool, Pool>,
    /// Whether the next permit is one that has just expired.
    follows_expiry: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Pool {
    expired_at: Option<Instant>,
    /// When a stream has last asked again after an expiry.
    asked_at: Option<Instant>,
    /// When it has got a permit in advance since then.
    granted_at: Option<Instant>,
}

fn is_within(time: Option<Instant>, span: Duration, now: Instant) -> bool {
    time.is_some_and(|it| now < it + span)
}

impl BusyPools {
    pub(super) fn note_expired(&mut self, pool: WorkerPool, now: Instant) {
        self.pools
            .retain(|_, it| is_within(it.expired_at.max(it.asked_at), EXPECTED_FOR, now));
        self.pools.entry(pool).or_default().expired_at = Some(now);
    }

    pub(super) fn note_asked_again(&mut self, pool: WorkerPool, now: Instant) {
        let pool = self.pools.entry(pool).or_default();
        (pool.asked_at, pool.granted_at) = (Some(now), None);
    }

    pub(super) fn note_returned(&mut self) {
        self.follows_expiry = true;
    }

    /// Returns the lane that gets the next permit: the one with the smallest `T`, unless the table above decides otherwise.
    pub(super) fn choose<'a, T: Ord>(
        &mut self,
        lanes: &'a [(T, Contender)],
        now: Instant,
    ) -> Option<&'a T> {
        let follows_expiry = std::mem::take(&mut self.follows_expiry);
        let first_of = |matches: &dyn Fn(&Contender) -> bool| {
            lanes
                .iter()
                .filter(|it| matches(&it.1))
                .min_by_key(|it| &it.0)
        };
        let (usual, first) = first_of(&|_| true)?;
        if first.rank != Rank::AskedFor || self.pools.is_empty() {
            return Some(usual);
        }
        let pool_of = |it: &Contender| self.pools.get(&it.pool).copied().unwrap_or_default();
        if follows_expiry {
            let is_idle = |it: &Contender| {
                it.rank == Rank::AskedFor && !is_within(pool_of(it).expired_at, BUSY_FOR, now)
            };
            let idle = first_of(&is_idle).filter(|(_, it)| it.priority > first.priority);
            return Some(idle.map_or(usual, |it| &it.0));
        }
        let is_due = |it: Pool| {
            is_within(it.asked_at, EXPECTED_FOR, now)
                && !is_within(it.granted_at, PERMIT_LIFETIME, now)
        };
        let Some((urgent, lane)) = first_of(&|it| {
            it.priority < first.priority && it.pool != first.pool && is_due(pool_of(it))
        }) else {
            return Some(usual);
        };
        self.pools.entry(lane.pool).or_default().granted_at = Some(now);
        Some(urgent)
    }
}
