//! The node's clock: the machine's clock, unless that is found to be wrong.

mod judgement;

use std::time::Duration;

use longhaul_partition::{Clock, SystemClock};
use longhaul_types::Timestamp;
use parking_lot::Mutex;

use self::judgement::{Finding, Judgement, Nanos, Reading};

const NANOS_PER_MILLISECOND: Nanos = 1_000_000;

/// A clock that follows the machine's clock, but does not accept a step at once: see [`judgement`].
#[derive(Debug)]
pub(crate) struct NodeClock {
    judgement: Mutex<Judgement>,
}

impl NodeClock {
    /// Creates a clock with the time of the machine.
    pub(crate) fn new() -> Self {
        Self {
            judgement: Mutex::new(Judgement::new(read())),
        }
    }
}

impl Clock for NodeClock {
    fn now(&self) -> Timestamp {
        // Read under the lock, so that readings are processed in their order.
        let (now, finding) = {
            let mut judgement = self.judgement.lock();
            judgement.now(read())
        };
        finding.into_iter().for_each(log);
        Timestamp::from_nanos(now)
    }

    fn elapsed(&self) -> Duration {
        SystemClock.elapsed()
    }

    fn is_compared(&self) -> bool {
        self.judgement.lock().is_compared(self.elapsed())
    }

    fn for_deletion(&self) -> Timestamp {
        // Detects a step that the machine's clock has made since the last call.
        self.now();
        let judgement = self.judgement.lock();
        Timestamp::from_nanos(judgement.for_deletion(self.elapsed()))
    }

    fn recall(&self, stored: Timestamp) {
        if stored != Timestamp::EPOCH {
            let mut judgement = self.judgement.lock();
            judgement.recall(stored.as_nanos(), self.elapsed());
        }
    }

    fn wall(&self) -> Timestamp {
        SystemClock.now()
    }

    fn wait_for_others(&self) {
        self.judgement.lock().wait_for_others();
    }

    fn compare(&self, others_ahead_ms: &[i64], nodes: usize) {
        let ahead = others_ahead_ms.iter();
        let ahead = ahead.map(|ms| Nanos::from(*ms) * NANOS_PER_MILLISECOND);
        let ahead: Vec<Nanos> = ahead.collect();
        let finding = {
            let mut judgement = self.judgement.lock();
            judgement.compare(&ahead, nodes, read())
        };
        finding.into_iter().for_each(log);
    }
}

fn read() -> Reading {
    Reading {
        wall: SystemClock.now().as_nanos(),
        elapsed: SystemClock.elapsed(),
    }
}

fn log(finding: Finding) {
    let seconds = |nanos: Nanos| nanos / (1_000 * NANOS_PER_MILLISECOND);
    match finding {
        Finding::Stepped(by) => tracing::warn!(
            by_s = seconds(by),
            "the machine's clock has jumped; this node keeps its own time until a majority of nodes agrees with the clock, or for 5 minutes"
        ),
        Finding::Believed(by) => tracing::info!(
            by_s = seconds(by),
            "this node has accepted the machine's clock; its time has changed"
        ),
        Finding::Overruled(ahead) => tracing::warn!(
            ahead_s = seconds(ahead),
            "the machine's clock differs from that of most nodes; this node uses their time until the clock is synchronised (NTP)"
        ),
    }
}
