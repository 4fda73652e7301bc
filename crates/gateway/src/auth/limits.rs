//! Slows down those who guess credentials, and limits the calls of each caller.

use std::collections::HashMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use longhaul_auth::Caller;
use parking_lot::Mutex;

/// Failed sign-ins per second of one address that get a response at once.
const FAILURES_PER_SECOND: NonZeroU32 = NonZeroU32::new(10).expect("positive");

/// Further ones get their responses one after the other, with this much time between them. The address is never locked out, because
/// others may share it.
const INTERVAL: Duration = Duration::from_millis(10);

/// How long the response to a further failed sign-in is delayed: at least, and at most.
const DELAY: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(10);

/// Maximum number of remembered addresses and callers. Beyond it, those that are within their limits are forgotten.
const REMEMBERED_MAX: usize = 10_000;

/// The limits of this node.
pub(super) struct Limits {
    failures: DefaultKeyedRateLimiter<IpAddr>,
    /// When the last delayed response to an address is due.
    responses: Mutex<HashMap<IpAddr, Instant>>,
    /// By caller and task hub; `None` for no limit.
    calls: Option<DefaultKeyedRateLimiter<String>>,
}

impl Limits {
    /// `calls_per_second` is 0 for no limit.
    pub(super) fn new(calls_per_second: u32) -> Self {
        let calls = NonZeroU32::new(calls_per_second);
        Self {
            failures: RateLimiter::keyed(Quota::per_second(FAILURES_PER_SECOND)),
            responses: Mutex::default(),
            calls: calls.map(|calls| RateLimiter::keyed(Quota::per_second(calls))),
        }
    }

    /// Records a failed sign-in, and waits if its address has had too many.
    pub(super) async fn delay_after_failure(&self, client: IpAddr) {
        if let Some(delay) = self.failed(client) {
            tokio::time::sleep(delay).await;
        }
    }

    /// Records a failed sign-in. Returns how long its response has to wait.
    fn failed(&self, client: IpAddr) -> Option<Duration> {
        if self.failures.len() > REMEMBERED_MAX {
            self.failures.retain_recent();
        }
        let is_over = self.failures.check_key(&client).is_err();
        is_over.then(|| self.delay(client, Instant::now()))
    }

    /// Returns how long the next delayed response to an address has to wait.
    fn delay(&self, client: IpAddr, now: Instant) -> Duration {
        let mut responses = self.responses.lock();
        if responses.len() > REMEMBERED_MAX {
            responses.retain(|_, due| *due > now);
        }
        let last = responses.entry(client).or_insert(now);
        let due = (*last + INTERVAL).clamp(now + *DELAY.start(), now + *DELAY.end());
        *last = due;
        due - now
    }

    /// Returns whether a caller may make another call in a task hub now.
    pub(super) fn admit(&self, caller: &Caller, hub: &str) -> bool {
        let Some(calls) = &self.calls else {
            return true;
        };
        if calls.len() > REMEMBERED_MAX {
            calls.retain_recent();
        }
        // Upper and lower case name the same task hub.
        let key = format!("{} {}", hub.to_ascii_lowercase(), caller.identity());
        calls.check_key(&key).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_failures_of_one_address_are_delayed() {
        let limits = Limits::new(0);
        let (one, other) = ([10, 0, 0, 1].into(), [10, 0, 0, 2].into());
        let delayed = (0..100).filter(|_| limits.failed(one).is_some()).count();
        assert!(delayed > 50, "{delayed}");
        assert_eq!(limits.failed(other), None);
    }

    #[test]
    fn delayed_responses_follow_one_another() {
        let limits = Limits::new(0);
        let (one, other) = ([10, 0, 0, 1].into(), [10, 0, 0, 2].into());
        let now = Instant::now();
        assert_eq!(limits.delay(one, now), *DELAY.start());
        assert_eq!(limits.delay(one, now), *DELAY.start() + INTERVAL);
        assert_eq!(limits.delay(other, now), *DELAY.start());
        let longest = (0..2_000).map(|_| limits.delay(one, now)).max();
        assert_eq!(longest, Some(*DELAY.end()));
    }
}
