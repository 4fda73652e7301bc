//! Decides what happens after a failed attempt: a call to the leader that was named, another attempt after a pause, or
//! an error.

use std::time::Duration;

use longhaul_engine::requests::RecentRequests;
use longhaul_types::NodeId;
use tokio::time::Instant;

use crate::errors::Failure;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// How long after its beginning a call can be repeated. Partitions remember request ids for twice as long, so they
/// recognise every repetition.
const CALL_AGE_MAX: Duration = RecentRequests::AGE_MAX.checked_div(2).expect("not by zero");

/// How long at least a call is retried if it may have taken effect. This is longer than for other calls, because
/// callers can hardly handle an unknown outcome, and a repetition is harmless.
const UNKNOWN_OUTCOME_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a call is retried while no leader accepts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryLimit {
    /// For this time after the first failure.
    Timeout(Duration),
    /// Until the caller stops waiting.
    CallerLifetime,
}

/// The next step after a failed attempt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RetryDecision {
    /// Call the leader that was named, at once.
    Now,
    /// Try again after this pause, or earlier if a leader changes.
    After(Duration),
    /// Return this failure to the caller.
    Stop(Failure),
}

/// The state of the attempts at one call.
#[derive(Debug)]
pub(crate) struct RetryState {
    limit: RetryLimit,
    began: Instant,
    first_failed: Option<Instant>,
    /// How long the call may wait for a leader instead of its timeout; zero if none can be elected.
    pub(crate) election_wait: Duration,
    pause: Duration,
    followed: bool,
    /// The failure of an earlier attempt that may have taken effect.
    unknown: Option<Failure>,
    /// The failure of an earlier attempt that found a full disk.
    full: Option<Failure>,
    /// Number of failed attempts.
    pub(crate) failures: usize,
    /// The node that failed the previous attempt.
    pub(crate) avoid: Option<NodeId>,
}

impl RetryState {
    pub(crate) fn new(began: Instant, limit: RetryLimit) -> Self {
        Self {
            limit,
            began,
            first_failed: None,
            election_wait: Duration::ZERO,
            pause: PAUSE_MIN,
            followed: false,
            unknown: None,
            full: None,
            failures: 0,
            avoid: None,
        }
    }

    /// Records a failed attempt, and returns the next step. `asked` is the called node, or `None` if no other node was
    /// called.
    pub(crate) fn failed(
        &mut self,
        now: Instant,
        asked: Option<NodeId>,
        failure: Failure,
    ) -> RetryDecision {
        self.failures += 1;
        self.avoid = asked;
        match &failure {
            Failure::NotLeader { leader } => {
                if leader.is_some() && *leader != asked && !self.followed {
                    self.followed = true;
                    return RetryDecision::Now;
                }
            }
            Failure::Unavailable(_) | Failure::Moved(_) => {}
            // The leader hands over to an intact replica.
            Failure::Fault(why) if longhaul_storage::says_damaged(why) => {}
            Failure::Unknown(_) | Failure::DiskFull { waits: true, .. } => {
                self.unknown = Some(failure.clone());
            }
            // Another node may become the leader soon.
            Failure::DiskFull { .. } => self.full = Some(failure.clone()),
            // The leader has rejected the call, so no attempt is in progress any more. But an earlier one may have taken
            // effect.
            Failure::Overloaded | Failure::Full { .. } | Failure::NoRoom(_) => {
                return RetryDecision::Stop(self.last(failure));
            }
            Failure::Lost | Failure::Outdated | Failure::Fault(_) => {
                return RetryDecision::Stop(failure);
            }
        }
        self.followed = false;
        if let RetryLimit::Timeout(timeout) = self.limit {
            let until = *self.first_failed.get_or_insert(now) + self.extended(timeout);
            if now + self.pause > until.min(self.began + CALL_AGE_MAX) {
                return RetryDecision::Stop(self.last(failure));
            }
        }
        let pause = self.pause;
        self.pause = (pause * 2).min(PAUSE_MAX);
        RetryDecision::After(pause)
    }

    /// Returns how long the call is retried after the failures so far.
    fn extended(&self, timeout: Duration) -> Duration {
        match (&self.unknown, &self.full) {
            _ if timeout.is_zero() => timeout,
            (Some(_), _) => timeout.max(UNKNOWN_OUTCOME_TIMEOUT).max(self.election_wait),
            (None, Some(_)) => timeout,
            (None, None) => timeout.max(self.election_wait),
        }
    }

    fn last(&mut self, failure: Failure) -> Failure {
        let earlier = self.unknown.take().or_else(|| self.full.take());
        earlier.unwrap_or(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETRY_TIMEOUT: Duration = Duration::from_secs(2);

    fn not_leader(leader: Option<u64>) -> Failure {
        Failure::NotLeader {
            leader: leader.map(NodeId),
        }
    }

    fn unavailable() -> Failure {
        Failure::Unavailable("later".into())
    }

    #[test]
    fn a_named_leader_is_called_at_once_but_only_once_in_a_row() {
        let mut attempts = RetryState::new(Instant::now(), RetryLimit::Timeout(RETRY_TIMEOUT));
        let now = Instant::now();
        let next = attempts.failed(now, Some(NodeId(2)), not_leader(Some(3)));
        assert_eq!(next, RetryDecision::Now);
        assert_eq!(attempts.avoid, Some(NodeId(2)));
        let next = attempts.failed(now, Some(NodeId(3)), not_leader(Some(2)));
        assert_eq!(next, RetryDecision::After(PAUSE_MIN));
        let next = attempts.failed(now, Some(NodeId(2)), not_leader(Some(3)));
        assert_eq!(next, RetryDecision::Now);
    }

    #[test]
    fn a_node_that_names_itself_is_not_followed() {
        let mut attempts = RetryState::new(Instant::now(), RetryLimit::Timeout(RETRY_TIMEOUT));
        let next = attempts.failed(Instant::now(), Some(NodeId(2)), not_leader(Some(2)));
        assert_eq!(next, RetryDecision::After(PAUSE_MIN));
    }

    #[test]
    fn a_call_is_retried_until_its_timeout_with_growing_pauses() {
        let mut attempts = RetryState::new(Instant::now(), RetryLimit::Timeout(RETRY_TIMEOUT));
        let began = Instant::now();
        let mut now = began;
        let mut pauses = Vec::new();
        let failure = loop {
            match attempts.failed(now, None, unavailable()) {
                RetryDecision::After(pause) => {
                    pauses.push(pause);
                    now += pause;
                }
                RetryDecision::Stop(failure) => break failure,
                RetryDecision::Now => panic!("no leader was named"),
            }
        };
        assert_eq!(failure, unavailable());
        assert!(now - began <= RETRY_TIMEOUT && now - began > RETRY_TIMEOUT - 2 * PAUSE_MAX);
        assert_eq!(pauses[..4], [10, 20, 40, 50].map(Duration::from_millis));
        assert_eq!(pauses.iter().max(), Some(&PAUSE_MAX));
    }

    #[test]
    fn waits_are_retried_without_limit_and_outbox_deliveries_never() {
        let mut patient = RetryState::new(Instant::now(), RetryLimit::CallerLifetime);
        let mut now = Instant::now();
        for _ in 0..1_000 {
            let next = patient.failed(now, None, unavailable());
            assert!(matches!(next, RetryDecision::After(_)));
            now += Duration::from_secs(10);
        }
        let mut hasty = RetryState::new(Instant::now(), RetryLimit::Timeout(Duration::ZERO));
        hasty.election_wait = RETRY_TIMEOUT;
        assert_eq!(
            hasty.failed(now, None, unavailable()),
            RetryDecision::Stop(unavailable())
        );
    }

    #[test]
    fn an_old_call_is_not_repeated() {
        let now = Instant::now();
        let mut attempts = RetryState::new(now, RetryLimit::Timeout(RETRY_TIMEOUT));
        let unknown = Failure::Unknown("the node hangs".into());
        let next = attempts.failed(now + CALL_AGE_MAX, None, unknown.clone());
        assert_eq!(next, RetryDecision::Stop(unknown));
    }

    #[test]
    fn an_unknown_outcome_stays_unknown_after_later_failures() {
        let unknown = || Failure::Unknown("the link broke".into());
        let now = Instant::now();
        for last in [
            unavailable(),
            not_leader(None),
            Failure::Overloaded,
            Failure::NoRoom("no memory".into()),
            Failure::Full { pending: 2, max: 1 },
        ] {
            let mut again = RetryState::new(Instant::now(), RetryLimit::Timeout(RETRY_TIMEOUT));
            let next = again.failed(now, None, unknown());
            assert_eq!(next, RetryDecision::After(PAUSE_MIN));
            let next = again.failed(now + UNKNOWN_OUTCOME_TIMEOUT, None, last);
            assert_eq!(next, RetryDecision::Stop(unknown()));
        }
    }

    #[test]
    fn a_full_disk_is_reported_if_no_other_node_accepts_the_call() {
        let full = |waits| Failure::DiskFull {
            disk: "/data is full".into(),
            waits,
        };
        let now = Instant::now();
        for (waits, timeout) in [(false, RETRY_TIMEOUT), (true, UNKNOWN_OUTCOME_TIMEOUT)] {
            let mut again = RetryState::new(now, RetryLimit::Timeout(RETRY_TIMEOUT));
            again.election_wait = 2 * RETRY_TIMEOUT;
            assert_eq!(
                again.failed(now, None, full(waits)),
                RetryDecision::After(PAUSE_MIN)
            );
            let next = again.failed(now + timeout, None, not_leader(None));
            assert_eq!(next, RetryDecision::Stop(full(waits)));
        }
    }

    #[test]
    fn a_call_that_may_have_taken_effect_is_retried_for_longer() {
        let now = Instant::now();
        let mut doubtful = RetryState::new(now, RetryLimit::Timeout(RETRY_TIMEOUT));
        doubtful.failed(now, None, Failure::Unknown("the link broke".into()));
        let later = now + RETRY_TIMEOUT * 2;
        let next = doubtful.failed(later, None, unavailable());
        assert!(matches!(next, RetryDecision::After(_)), "{next:?}");

        let mut without = RetryState::new(now, RetryLimit::Timeout(RETRY_TIMEOUT));
        without.failed(now, None, unavailable());
        assert_eq!(
            without.failed(later, None, unavailable()),
            RetryDecision::Stop(unavailable())
        );
    }

    #[test]
    fn a_read_that_meets_damage_waits_for_another_leader() {
        let damaged = || Failure::Fault("p0-1: stored data is damaged: Corruption".into());
        let now = Instant::now();
        let mut attempts = RetryState::new(now, RetryLimit::Timeout(RETRY_TIMEOUT));
        let next = attempts.failed(now, None, damaged());
        assert_eq!(next, RetryDecision::After(PAUSE_MIN));
        let next = attempts.failed(now + RETRY_TIMEOUT, None, damaged());
        assert_eq!(next, RetryDecision::Stop(damaged()));
    }

    #[test]
    fn overload_and_faults_are_returned_at_once() {
        let now = Instant::now();
        for failure in [
            Failure::Overloaded,
            Failure::NoRoom("no memory".into()),
            Failure::Full { pending: 2, max: 1 },
            Failure::Outdated,
            Failure::Fault("broken".into()),
        ] {
            let mut attempts = RetryState::new(Instant::now(), RetryLimit::Timeout(RETRY_TIMEOUT));
            let next = attempts.failed(now, None, failure.clone());
            assert_eq!(next, RetryDecision::Stop(failure));
        }
    }
}
