//! Decides from the ages of ended calls whether a proxy has a timeout. Pure: the caller passes the time.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Timeouts of proxies are multiples of this, by default and as people configure them.
const STEP: Duration = Duration::from_secs(5);
/// How much earlier than after the timeout a call may end, because the proxy has received it before this node.
const EARLY: Duration = Duration::from_millis(20);
/// How much later it may end, because of the timers and the network in between.
const LATE: Duration = Duration::from_millis(200);
/// Longest timeout that is reported. Clients repeat longer calls rarely, so a longer one does little harm.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// Number of times in a row that calls have to end after the same timeout.
const REPETITIONS: u32 = 5;
/// Calls that end within this time count once, because they may have begun together, and end with their client.
const BURST: Duration = Duration::from_millis(500);

/// Pause after a warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of remembered series. Beyond it, all are forgotten.
const SERIES_MAX: usize = 1_000;

/// The kinds of long calls. Proxies may treat them differently, because only streams transfer something meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum CallKind {
    /// A call that waits for an instance.
    Wait,
    /// The stream of a worker.
    WorkerStream,
}

/// The origin of calls that may pass the same proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Origin {
    /// The address of the client or proxy.
    pub(crate) client: IpAddr,
    /// The kind of the calls.
    pub(crate) kind: CallKind,
}

/// How a call has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// By a proxy, or by a client that disappeared.
    Cut,
    /// By this node, or by a client that no longer needs the response.
    Regular,
}

/// Counts the calls of each origin that were cut after the same time.
#[derive(Debug, Default)]
pub(crate) struct Detector {
    series: HashMap<Origin, Series>,
    last_warning: Option<Instant>,
}

#[derive(Debug)]
struct Series {
    timeout: Duration,
    count: u32,
    last: Instant,
}

impl Detector {
    /// Returns whether a call of this age says anything about timeouts.
    pub(crate) fn is_relevant(age: Duration) -> bool {
        age + EARLY >= STEP
    }

    /// Records the end of a call. Returns the timeout of the proxy if a warning is due.
    pub(crate) fn record(
        &mut self,
        origin: Origin,
        end: End,
        age: Duration,
        now: Instant,
    ) -> Option<Duration> {
        if !Self::is_relevant(age) {
            return None;
        }
        if end == End::Regular {
            // A call that lasted longer disproves the timeout. A shorter one says nothing.
            let disproved = |series: &Series| age > series.timeout + LATE;
            if self.series.get(&origin).is_some_and(disproved) {
                self.series.remove(&origin);
            }
            return None;
        }
        let Some(timeout) = timeout_of(age) else {
            self.series.remove(&origin);
            return None;
        };
        if self.series.len() >= SERIES_MAX && !self.series.contains_key(&origin) {
            self.series.clear();
        }
        let first = Series {
            timeout,
            count: 1,
            last: now,
        };
        let series = self.series.entry(origin).or_insert(first);
        if series.timeout != timeout {
            *series = Series {
                timeout,
                count: 1,
                last: now,
            };
        } else if now.saturating_duration_since(series.last) >= BURST {
            series.count += 1;
            series.last = now;
        }
        if series.count < REPETITIONS || !self.may_warn(now) {
            return None;
        }
        self.series.remove(&origin);
        self.last_warning = Some(now);
        Some(timeout)
    }

    fn may_warn(&self, now: Instant) -> bool {
        self.last_warning
            .is_none_or(|last| now.saturating_duration_since(last) >= WARNING_INTERVAL)
    }
}

/// Returns the timeout after which a call of this age would have been cut; `None` if no usual timeout fits.
fn timeout_of(age: Duration) -> Option<Duration> {
    let steps = (age + EARLY).as_secs() / STEP.as_secs();
    let timeout = STEP * u32::try_from(steps).ok()?;
    let fits = !timeout.is_zero() && timeout <= TIMEOUT_MAX && age <= timeout + LATE;
    fits.then_some(timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITS: Origin = Origin {
        client: IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 9)),
        kind: CallKind::Wait,
    };

    /// A name, the ends of calls with their ages in seconds, and the timeouts of the expected warnings.
    type Case<'a> = (&'a str, &'a [(End, f64)], &'a [u64]);

    /// Records calls that end one second after one another. Returns the timeouts of all warnings, in seconds.
    fn warnings(detector: &mut Detector, begin: Instant, calls: &[(End, f64)]) -> Vec<u64> {
        let times = (0..).map(|second| begin + Duration::from_secs(second));
        let calls = calls.iter().zip(times);
        calls
            .filter_map(|((end, age), now)| {
                detector.record(WAITS, *end, Duration::from_secs_f64(*age), now)
            })
            .map(|timeout| timeout.as_secs())
            .collect()
    }

    #[test]
    fn timeouts_are_recognised_by_the_age_of_the_calls() {
        use End::{Cut, Regular};
        let cases: &[Case] = &[
            ("default of nginx", &[(Cut, 60.004); 5], &[60]),
            (
                "default of Envoy, which receives calls earlier",
                &[(Cut, 14.99); 5],
                &[15],
            ),
            ("four are not enough", &[(Cut, 60.0); 4], &[]),
            ("one warning in an hour", &[(Cut, 60.0); 50], &[60]),
            (
                "workers that are stopped at any time",
                &[
                    (Cut, 61.3),
                    (Cut, 47.0),
                    (Cut, 60.1),
                    (Cut, 72.9),
                    (Cut, 60.0),
                ],
                &[],
            ),
            (
                "the same time, which is no usual timeout",
                &[(Cut, 58.2); 9],
                &[],
            ),
            ("too short to matter", &[(Cut, 1.0); 9], &[]),
            ("too long to matter", &[(Cut, 7200.0); 9], &[]),
            ("calls that this node ends", &[(Regular, 60.0); 9], &[]),
            (
                "another call lasted longer",
                &[
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Regular, 31.0),
                    (Cut, 30.0),
                ],
                &[],
            ),
            (
                "shorter calls between",
                &[
                    (Cut, 30.0),
                    (Regular, 7.0),
                    (Cut, 30.1),
                    (Cut, 0.2),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                ],
                &[30],
            ),
            (
                "the timeout was changed",
                &[
                    (Cut, 60.0),
                    (Cut, 60.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                    (Cut, 30.0),
                ],
                &[30],
            ),
        ];
        for (name, calls, expected) in cases {
            let found = warnings(&mut Detector::default(), Instant::now(), calls);
            assert_eq!(found, *expected, "{name}");
        }
    }

    #[test]
    fn a_warning_is_repeated_after_an_hour() {
        let (mut detector, begin) = (Detector::default(), Instant::now());
        let calls = [(End::Cut, 60.0); 5];
        assert_eq!(warnings(&mut detector, begin, &calls), [60]);
        assert!(warnings(&mut detector, begin + WARNING_INTERVAL / 2, &calls).is_empty());
        assert_eq!(
            warnings(&mut detector, begin + 2 * WARNING_INTERVAL, &calls),
            [60]
        );
    }

    #[test]
    fn calls_that_end_together_count_once() {
        let (mut detector, now) = (Detector::default(), Instant::now());
        let age = Duration::from_secs(60);
        let warned = (0..200).any(|_| detector.record(WAITS, End::Cut, age, now).is_some());
        assert!(!warned);
    }

    #[test]
    fn origins_are_counted_separately_and_their_number_is_limited() {
        let (mut detector, begin) = (Detector::default(), Instant::now());
        for round in 0..REPETITIONS - 1 {
            let now = begin + round * STEP;
            for client in 0..10 {
                let client = IpAddr::from([10, 0, 0, client]);
                for kind in [CallKind::Wait, CallKind::WorkerStream] {
                    let origin = Origin { client, kind };
                    assert_eq!(detector.record(origin, End::Cut, STEP, now), None);
                }
            }
        }
        for client in 0..3_000_u32 {
            let client = IpAddr::from(client.to_be_bytes());
            let origin = Origin { client, ..WAITS };
            detector.record(origin, End::Cut, STEP, begin);
            assert!(detector.series.len() <= SERIES_MAX);
        }
    }
}
