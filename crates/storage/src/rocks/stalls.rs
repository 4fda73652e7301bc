//! Tracks write stalls: periods in which RocksDB delays or stops writes until flushes and compactions catch up.

use std::time::{Duration, Instant};

/// Stalls come in short bursts. Bursts that are closer together than this count as one stall.
const GAP_MAX: Duration = Duration::from_secs(30);

/// The latest write stall.
#[derive(Default)]
pub(super) struct Stalls {
    /// When it was first and last observed.
    latest: Option<(Instant, Instant)>,
    was_stalled: bool,
}

impl Stalls {
    /// Records whether writes are stalled now. Returns how long the current stall has lasted, if there is one.
    pub(super) fn observe(&mut self, is_stalled: bool, now: Instant) -> Option<Duration> {
        // Every write makes an observation, so a gap between two stalled ones means that writes were blocked.
        let continues = std::mem::replace(&mut self.was_stalled, is_stalled) && is_stalled;
        self.latest
            .take_if(|(_, last)| !continues && now - *last > GAP_MAX);
        if is_stalled {
            self.latest.get_or_insert((now, now)).1 = now;
        }
        self.latest.map(|(first, last)| last - first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_form_one_stall_until_writes_flow_for_a_while() {
        let (mut stalls, start) = (Stalls::default(), Instant::now());
        for (second, is_stalled, lasted) in [
            (0, false, None),
            (10, true, Some(0)),
            (20, false, Some(0)),
            (35, true, Some(25)),
            (65, false, Some(25)),
            (66, false, None),
            (70, true, Some(0)),
            (200, true, Some(130)),
            (201, false, Some(130)),
            (300, true, Some(0)),
        ] {
            let observed = stalls.observe(is_stalled, start + Duration::from_secs(second));
            assert_eq!(observed, lasted.map(Duration::from_secs), "at {second}");
        }
    }
}
