//! Compares the usage of a task queue, or of one tenant, with its limits.

use std::time::{Duration, Instant};

use super::Limit;
use crate::definition::Limits;
use crate::protocol::{Need, Usage};

/// The default burst is the rate's worth of this many seconds.
const BURST_SECONDS: f64 = 0.1;

/// Tokens and unused permits together may exceed the burst by the rate's worth of this many seconds. So a token is replaced while
/// its permit is on its way, and permits that are used late or are returned cannot add up to a larger burst.
const UNUSED_SECONDS: f64 = 0.35;

/// Makes up for rounding.
const ONE_TOKEN: f64 = 1.0 - 1e-9;

/// The limits, with the burst.
#[derive(Clone, Copy)]
pub(super) struct Allowance {
    pub(super) limits: Limits,
    pub(super) burst: Option<u32>,
}

/// The usage, and a token bucket for the rate.
#[derive(Debug)]
pub(super) struct Meter {
    pub(super) usage: Usage,
    tokens: f64,
    refilled: Instant,
}

impl Allowance {
    /// Returns the tokens for each second, and the burst.
    fn pace(self) -> Option<(f64, f64)> {
        let rate = self.limits.rate?.per_second();
        Some((
            rate,
            self.burst
                .map_or((rate * BURST_SECONDS).max(1.0), f64::from),
        ))
    }
}

impl Meter {
    /// Creates a meter whose bucket was empty at this time.
    pub(super) fn new(empty_at: Instant, instances: u32) -> Self {
        Self {
            usage: Usage::of_instances(instances),
            tokens: 0.0,
            refilled: empty_at,
        }
    }

    pub(super) fn empty(&mut self, now: Instant) {
        (self.tokens, self.refilled) = (0.0, now);
    }

    fn capacity(&self, (rate, burst): (f64, f64)) -> f64 {
        (burst + rate * UNUSED_SECONDS - f64::from(self.usage.unused)).clamp(0.0, burst)
    }

    /// Adds the tokens for the time since the last call. Must be called before all other methods.
    pub(super) fn refill(&mut self, allowance: Allowance, now: Instant) {
        if let Some(pace) = allowance.pace() {
            let added = pace.0 * now.saturating_duration_since(self.refilled).as_secs_f64();
            self.tokens = (self.tokens + added).min(self.capacity(pace));
            self.refilled = now;
        }
    }

    /// Returns the limit that allows no further permit.
    pub(super) fn reached(&self, limits: Limits, need: Need) -> Option<Limit> {
        match need {
            Need::Start if self.free_slots(limits, need) == 0 => Some(Limit::Instances),
            Need::Run if self.free_slots(limits, need) == 0 => Some(Limit::Concurrency),
            _ => (limits.rate.is_some() && self.tokens < ONE_TOKEN).then_some(Limit::Rate),
        }
    }

    /// Returns how many further items the limit for instances or concurrency allows.
    pub(super) fn free_slots(&self, limits: Limits, need: Need) -> u32 {
        let left = |limit: Option<u32>, used| limit.map_or(u32::MAX, |it| it.saturating_sub(used));
        match need {
            Need::Start => left(limits.instances, self.usage.instances),
            Need::Turn => u32::MAX,
            Need::Run => left(limits.concurrency, self.usage.running),
        }
    }

    /// Returns how many further items the limits would let through within a second, if none of them holds work back now.
    pub(super) fn room(&self, limits: Limits, need: Need) -> u32 {
        if self.reached(limits, need).is_some() {
            return 0;
        }
        let by_rate = limits
            .rate
            .map_or(u32::MAX, |rate| (self.tokens + rate.per_second()) as u32);
        by_rate.max(1).min(self.free_slots(limits, need))
    }

    /// Returns the number of whole tokens; `None` without a rate.
    pub(super) fn tokens(&self, limits: Limits) -> Option<u32> {
        limits.rate.map(|_| (self.tokens / ONE_TOKEN) as u32)
    }

    pub(super) fn grant(&mut self, permit: Usage) {
        self.tokens = (self.tokens - f64::from(permit.unused)).max(0.0);
        self.usage = self.usage.plus(permit);
    }

    /// Replaces a part of the usage, and takes back the tokens of permits that were not used.
    pub(super) fn replace(&mut self, old: Usage, new: Usage, returned: u32) {
        self.usage = self.usage.minus(old).plus(new);
        self.tokens += f64::from(returned);
    }

    /// Returns when there will be a token; `None` if unused permits have to be reported first.
    pub(super) fn next_token(&self, allowance: Allowance) -> Option<Instant> {
        let pace = allowance
            .pace()
            .filter(|pace| self.capacity(*pace) >= ONE_TOKEN)?;
        let missing = (1.0 - self.tokens).max(0.0);
        Some(self.refilled + Duration::from_secs_f64(missing / pace.0) + Duration::from_micros(1))
    }

    /// Returns whether a new meter with the same instances would be in the same state.
    pub(super) fn is_idle(&self, allowance: Allowance) -> bool {
        self.usage.is_only_instances()
            && allowance
                .pace()
                .is_none_or(|(_, burst)| self.tokens >= burst)
    }
}
