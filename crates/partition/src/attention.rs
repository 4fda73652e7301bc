//! Finds the instances that need attention. Only the leader does that, in memory; nothing is replicated or stored.
//!
//! ```text
//!   turn committed ─► marked, if it may need attention ─► history examined ─► symptoms ─┐
//!   status changed ─────────────────────────────────────────────────────────► symptoms ─┼─► flag of an instance ─► scan
//!   dispatcher: held and rejected items, long leases, classes without a worker ─────────┘
//! ```
//!
//! All work that grows with the number of instances is done in pages, between which commands get the partition's lock. The
//! requests and the job that read those pages are in [`crate::diagnostics`].

mod entity_waits;
mod scan;
pub(crate) mod scanner;
mod symptoms;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::Dispatcher;
use longhaul_engine::attention::Summary;
use longhaul_limiter::HubQueues;
use longhaul_types::{HubId, Timestamp};
use longhaul_waiting::Definitions;
use tokio::time::Instant;

pub(crate) use self::scan::AttentionScan;
use self::scan::FlagInputs;
pub(crate) use self::symptoms::Symptoms;

/// Pause between two pages.
pub(crate) const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// After a page of marked instances, the leader pauses for this multiple of the time for which the page has held the lock.
const PAUSE_FACTOR: u32 = 9;

/// The longest such pause, because a page may also have waited for a stalled machine.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Returns the pause after a page of marked instances that has taken this long. A new leader may have minutes of such pages, which are
/// less urgent than commands.
pub(crate) fn pause_after(page: Duration) -> Duration {
    (page * PAUSE_FACTOR).min(PAUSE_MAX)
}

/// The leader's scan of all instances, which all requests for the summary share.
#[derive(Debug)]
pub(crate) struct AttentionScans {
    led_since: Instant,
    /// When the leader has last learned that a pause in a hub has begun or ended.
    pauses_changed: BTreeMap<HubId, Instant>,
    /// Whether the histories from before this leadership have been examined.
    has_examined: bool,
    /// Whether the workers of other nodes were known when the last scan began.
    knows_workers: bool,
    /// The scan in progress, its result so far, and for how long it has held the lock.
    running: Option<(AttentionScan, Summary, Duration)>,
    last: Option<FinishedScan>,
}

#[derive(Debug)]
struct FinishedScan {
    summary: Arc<Summary>,
    at: Instant,
    reused_for: Duration,
}

impl Default for AttentionScans {
    fn default() -> Self {
        Self {
            led_since: Instant::now(),
            pauses_changed: BTreeMap::new(),
            has_examined: false,
            knows_workers: false,
            running: None,
            last: None,
        }
    }
}

impl AttentionScans {
    /// Follows a change of the task queues, after which neither the last result nor the running scan is used.
    pub(crate) fn follow_task_queues(&mut self, old: &Definitions, new: &Definitions) {
        let pauses = |of: &Arc<HubQueues>| {
            let paused = of.all().filter(|it| it.definition.pause.is_some());
            (
                of.pause().is_some(),
                Vec::from_iter(paused.map(|it| it.name.clone())),
            )
        };
        for (hub, queues) in new {
            if old.get(hub).map(pauses).unwrap_or_default() != pauses(queues) {
                self.pauses_changed.insert(*hub, Instant::now());
            }
        }
        (self.last, self.running) = (None, None);
    }

    /// Returns whether the shared scan has begun and has pages left.
    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Records that the histories from before this leadership have been examined.
    pub(crate) fn note_examined(&mut self) {
        self.has_examined = true;
    }

    fn elected_at(&self, now: Timestamp) -> Timestamp {
        now - self.led_since.elapsed()
    }

    /// Returns the last result if it has not expired, or is newer than the request.
    pub(crate) fn current(&self, asked_at: Instant) -> Option<Arc<Summary>> {
        let last = self.last.as_ref()?;
        (asked_at < last.at + last.reused_for).then(|| last.summary.clone())
    }

    /// Returns the last result if it has only just expired. Callers that poll then never wait for a long scan, and a caller
    /// that comes after a pause gets no outdated count.
    pub(crate) fn recent(&self) -> Option<Arc<Summary>> {
        let last = self.last.as_ref()?;
        (last.at.elapsed() < last.reused_for * 3 / 2).then(|| last.summary.clone())
    }

    /// Returns the instances that the running scan has counted so far.
    pub(crate) fn so_far(&self) -> Option<Arc<Summary>> {
        let (_, summary, _) = self.running.as_ref()?;
        Some(Arc::new(Summary {
            is_partial: true,
            ..summary.clone()
        }))
    }
}

/// The parts of a leader's state that attention scans use. They can change only their own.
pub(crate) struct LeaderView<'a> {
    pub(crate) symptoms: &'a mut Symptoms,
    pub(crate) attention_scans: &'a mut AttentionScans,
    pub(crate) dispatcher: &'a Dispatcher,
    pub(crate) definitions: &'a Definitions,
    pub(crate) term: u64,
    /// Whether some work from before this leadership is neither in memory nor in the index yet.
    pub(crate) is_reading_work: bool,
    /// Whether it does not know the leases of earlier leaders yet.
    pub(crate) is_withholding: bool,
    /// Whether the index has marked instances that it has not read.
    pub(crate) has_unread_marks: bool,
}

impl LeaderView<'_> {
    /// Returns whether the leader still reads work or symptoms. A scan can end or begin the latter, because it changes their room.
    pub(crate) fn is_reading(&self) -> bool {
        self.is_reading_work || (self.symptoms.has_spare_room() && self.has_unread_marks)
    }

    pub(crate) fn flag_inputs(&self) -> FlagInputs<'_> {
        FlagInputs {
            symptoms: self.symptoms,
            dispatcher: self.dispatcher,
        }
    }

    /// Returns whether the leader has known all flags from the beginning of a scan until now.
    pub(crate) fn is_complete(&self, scan: &AttentionScan) -> bool {
        scan.is_of(self.generation_of_flags(scan.hub()))
    }

    /// Returns whether the selector of a scan is outdated for this leader.
    pub(crate) fn is_outdated(&self, scan: &AttentionScan) -> bool {
        let changes = &self.attention_scans.pauses_changed;
        scan.is_outdated(scan.hub().and_then(|hub| changes.get(&hub).copied()))
    }

    /// Returns whether some instances may lack their symptoms.
    fn lacks_symptoms(&self) -> bool {
        self.symptoms.has_skipped() || self.has_unread_marks
    }

    /// Returns the term and the number of resortings, each of which makes the positions of a scan invalid. Returns `None` while
    /// instances of one hub, or of any, may lack their flags: after the election, and after a change of the task queues.
    fn generation_of_flags(&self, hub: Option<HubId>) -> Option<(u64, u64)> {
        let resortings = self.dispatcher.flow_control().resortings(hub)?;
        (self.attention_scans.has_examined
            && self.attention_scans.knows_workers
            && !self.is_withholding)
            .then_some((self.term, resortings))
    }
}

#[cfg(test)]
mod tests;
