//! Counts the threads of a worker.
//!
//! A *probe* is an activity with a name that no worker knows. The SDK fails it at once, without running the program's code, and the
//! thread that does so waits for the response to its result. The node holds these calls for a moment, and counts them.
//!
//! ```text
//!   paused ──► sent ──first result──► held ──no further result──► settling ──► paused
//!                └─ waits behind the worker's items for as long as these fill its threads
//! ```
//!
//! Each open call occupies a thread. So does each item that was sent before the probes and has not ended, because the SDK begins
//! items in order. Their sum can be too low, which a later round corrects, but not too high. The exception are batches of entities,
//! which a probe can overtake in Python's SDK; they count only for their own window.

use std::time::Duration;

use tokio::time::Instant;

use super::Ends;
use crate::WorkKind;

/// Maximum number of probes in a round.
pub(super) const PROBES_MAX: u32 = u64::BITS;

/// Calls are held until no further one has arrived for this time.
const QUIET: Duration = Duration::from_millis(50);

/// Longest time for which a call is held.
pub(super) const HOLD_MAX: Duration = Duration::from_millis(500);

/// How long after that a round is counted. A leader on another node may report the end of an item later than the worker has
/// given its thread to a probe.
const SETTLE: Duration = Duration::from_millis(50);

/// Pause after a round that has found no further thread. It doubles each time in a row.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(16);

/// The count is stable once this many rounds have confirmed it.
const CONFIRMATIONS: u32 = 3;

/// The same for a count below the SDK's default, which more likely means that some threads are occupied. These take five minutes.
const CONFIRMATIONS_OF_FEW: u32 = 24;

/// Pause after a round that confirms a stable count. It doubles each time. Probing never ends entirely, because items of the worker's
/// previous stream may occupy threads for a long time.
const STABLE_PAUSE_MIN: Duration = Duration::from_secs(5 * 60);
const STABLE_PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

/// Probes are lost if they have had no result for this time, while an item that was sent after them has had one.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// A round without any result is replaced after this time, because its probes may be lost. It doubles each time in a row, so
/// that few probes pile up in a worker whose threads are busy for hours.
const REPLACE_AFTER: Duration = Duration::from_secs(30);

/// The rounds of probes of one stream.
#[derive(Debug)]
pub(super) struct Probing {
    /// Number of the last round.
    number: u64,
    round: Option<Round>,
    paused_until: Instant,
    next_pause: Duration,
    /// Number of rounds that have found the same count since it last changed.
    confirmations: u32,
    replace_after: Duration,
    response: Response,
}

/// How a worker has responded to its probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Response {
    Unknown,
    /// It has responded to later items, but never to a probe. It is not the SDK for which it was taken.
    Ignores,
    Responds,
}

#[derive(Debug)]
struct Round {
    sent_at: Instant,
    /// Number of the items that were sent before the probes, by kind, less all items that have ended since.
    earlier: [u32; 3],
    /// Number of responses for which the activities that were sent before the probes can still account.
    responses_owed: i64,
    hold: Option<Hold>,
    /// Whether `earlier` has fallen after the held calls ended, so that the round may miss a thread.
    is_inexact: bool,
}

/// The result of a round.
pub(super) struct Count {
    /// How many items of each kind the worker can run at once, at least.
    pub(super) threads: [u32; 3],
    /// Whether the worker may have had further free threads.
    pub(super) is_inexact: bool,
}

#[derive(Debug)]
struct Hold {
    /// One bit for each probe whose call is held, so that a repeated call counts once.
    probes: u64,
    since: Instant,
    until: Instant,
}

impl Round {
    /// Returns when the round is over, unless more happens.
    fn end(&self) -> Option<Instant> {
        match &self.hold {
            Some(hold) => Some(hold.until + SETTLE),
            None => (self.responses_owed < 0).then(|| self.sent_at + LOST_AFTER),
        }
    }
}

impl Probing {
    pub(super) fn new(number: u64, now: Instant) -> Self {
        Self {
            number,
            round: None,
            paused_until: now,
            next_pause: PAUSE_MIN,
            confirmations: 0,
            replace_after: REPLACE_AFTER,
            response: Response::Unknown,
        }
    }

    pub(super) fn is_ignored(&self) -> bool {
        self.response == Response::Ignores
    }

    pub(super) fn has_response(&self) -> bool {
        self.response == Response::Responds
    }

    /// Ends the pause, because the next round may find more threads.
    pub(super) fn hurry(&mut self, now: Instant) {
        (self.paused_until, self.next_pause) = (now, PAUSE_MIN);
        self.confirmations = 0;
    }

    /// Records that the last round has found exactly the known threads. Once the count is stable, the pause becomes much longer.
    pub(super) fn confirm(&mut self, has_default_threads: bool, now: Instant) {
        self.confirmations += 1;
        let needed = if has_default_threads {
            CONFIRMATIONS
        } else {
            CONFIRMATIONS_OF_FEW
        };
        if let Some(doublings) = self.confirmations.checked_sub(needed) {
            let pause = STABLE_PAUSE_MIN.saturating_mul(2_u32.saturating_pow(doublings));
            self.paused_until = now + pause.min(STABLE_PAUSE_MAX);
        }
    }

    /// Returns from when another round may begin; `None` while the present one has to be finished first.
    fn next_begin(&self) -> Option<Instant> {
        match &self.round {
            None => Some(self.paused_until),
            Some(round) if round.end().is_some() => None,
            Some(round) => Some(round.sent_at + self.replace_after),
        }
    }

    /// Returns when a round has to be finished, or may begin if one `is_wanted`.
    pub(super) fn next_step(&self, is_wanted: bool, now: Instant) -> Option<Instant> {
        let begin = self.next_begin().filter(|_| is_wanted);
        let step = self.round.as_ref().and_then(Round::end).or(begin)?;
        Some(step.max(now))
    }

    /// Begins a round behind the items that were `sent`, and returns its number; `None` if it is too early.
    pub(super) fn begin(&mut self, sent: [u32; 3], now: Instant) -> Option<u64> {
        self.next_begin().filter(|at| *at <= now)?;
        let replaced = self.round.replace(Round {
            sent_at: now,
            earlier: sent,
            responses_owed: sent[WorkKind::Activity as usize].into(),
            hold: None,
            is_inexact: false,
        });
        self.replace_after = replaced.map_or(REPLACE_AFTER, |_| 2 * self.replace_after);
        self.number += 1;
        Some(self.number)
    }

    pub(super) fn note_ends(&mut self, kind: WorkKind, ends: Ends, now: Instant) {
        if let Some(round) = &mut self.round {
            let earlier = &mut round.earlier[kind as usize];
            let is_settling = round.hold.as_ref().is_some_and(|it| it.until <= now);
            round.is_inexact |=
                is_settling && kind != WorkKind::Orchestration && ends.all().min(*earlier) > 0;
            *earlier = earlier.saturating_sub(ends.all());
            if kind == WorkKind::Activity {
                round.responses_owed -= i64::from(ends.responded);
            }
        }
    }

    /// See [`Pace::hold`](super::Pace::hold).
    pub(super) fn hold(&mut self, number: u64, index: u32, now: Instant) -> Option<Instant> {
        self.response = Response::Responds;
        let probe = 1_u64.checked_shl(index)?;
        let round = self.round.as_mut().filter(|_| number == self.number)?;
        let hold = round.hold.get_or_insert(Hold {
            probes: 0,
            since: now,
            until: now + QUIET,
        });
        if now >= hold.until {
            return None;
        }
        if hold.probes & probe == 0 {
            hold.probes |= probe;
            hold.until = (now + QUIET).min(hold.since + HOLD_MAX);
        }
        Some(hold.until)
    }

    /// Ends a round that is over, and begins the pause.
    pub(super) fn finish(&mut self, now: Instant) -> Option<Count> {
        let round = self
            .round
            .take_if(|it| it.end().is_some_and(|end| end <= now))?;
        self.paused_until = now + self.next_pause;
        self.next_pause = PAUSE_MAX.min(2 * self.next_pause);
        if self.response == Response::Unknown {
            self.response = Response::Ignores;
        }
        let held = round.hold?.probes.count_ones();
        Some(Count {
            threads: round.earlier.map(|earlier| earlier + held),
            is_inexact: round.is_inexact,
        })
    }
}
