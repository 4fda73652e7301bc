//! The state of a run that the promises about task queues and waiting work need: the items at workers, the settings of the task
//! queues, and the faults.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_limiter::{DEFAULT_QUEUE, Definition, Limits};
use longhaul_types::Timestamp;

use super::Invariant;
use crate::disk::STALLED_MILLIS;
use crate::orchestrations::{CHARGE, JOB, MAIL, STEP};
use crate::trace_event::{Arrival, AtWorker, InjectedFault, TraceEvent};

/// Time in which nodes notice that a fault has begun or ended, and open or close their links.
pub(super) const SETTLING: Duration = Duration::from_secs(10);

/// The task queue of [`JOB`] and its activities.
pub(crate) const JOBS: &str = "jobs";
/// The task queue of [`CHARGE`].
pub(crate) const PAYMENTS: &str = "payments";
/// The task queue of [`MAIL`].
pub(crate) const MAILS: &str = "mails";

/// Returns the task queue of the work with this name. It need not exist.
pub(super) fn queue_of(name: &str) -> &'static str {
    match name {
        JOB | STEP => JOBS,
        CHARGE => PAYMENTS,
        MAIL => MAILS,
        _ => DEFAULT_QUEUE,
    }
}

/// A promise that is judged in the light of the situation before each event.
pub(super) trait Rule: Send + 'static {
    fn name(&self) -> &'static str;

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String>;

    fn pass_time(&mut self, _: &Situation) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the invariant that checks a rule.
pub(super) fn checked(rule: impl Rule) -> Box<dyn Invariant> {
    Box::new(Checked(rule, Situation::default()))
}

struct Checked<R>(R, Situation);

impl<R: Rule> Invariant for Checked<R> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn judge(&mut self, moment: &TraceEvent, _: Timestamp) -> Result<(), String> {
        self.0.judge(&self.1, moment)?;
        self.1.observe(moment);
        Ok(())
    }

    fn pass_time(&mut self, now: Duration) -> Result<(), String> {
        self.1.now = now;
        self.0.pass_time(&self.1)
    }
}

#[derive(Default)]
pub(super) struct Situation {
    pub(super) now: Duration,
    /// The items that workers have not released, by delivery.
    pub(super) in_hand: BTreeMap<u64, InHand>,
    /// Milliseconds of a sync, by host.
    pub(super) slow_disks: BTreeMap<u64, u64>,
    /// The settings that a leader may follow, by task queue.
    definitions: BTreeMap<&'static str, Vec<Definition>>,
    disturbed_until: Duration,
}

/// An item that a worker has.
pub(super) struct InHand {
    pub(super) item: Arrival,
    pub(super) since: Duration,
    /// Whether it is an activity that runs, and whose lease no fault can have ended.
    pub(super) is_counted: bool,
}

impl Situation {
    /// Returns whether leases may end although their workers live, because links close.
    pub(super) fn is_disturbed(&self) -> bool {
        self.now < self.disturbed_until || self.slow_disks.keys().any(|it| self.is_stalled(*it))
    }

    pub(super) fn is_stalled(&self, host: u64) -> bool {
        self.slow_disks.get(&host) >= Some(&STALLED_MILLIS)
    }

    /// Returns the settings of a task queue that a leader may follow; none if there is no such task queue.
    pub(super) fn definitions(&self, queue: &str) -> &[Definition] {
        self.definitions.get(queue).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a change of any task queue may not have reached all nodes.
    pub(super) fn has_change_under_way(&self) -> bool {
        self.definitions.values().any(|it| it.len() > 1)
    }

    /// Returns the highest value of a limit that a leader may follow. Changes neither add nor remove limits.
    pub(super) fn limit(&self, queue: &str, of: fn(&Limits) -> Option<u32>) -> Option<u32> {
        let definitions = self.definitions(queue).iter();
        definitions.filter_map(|it| of(&it.limits)).max()
    }

    /// Returns the time in which the rate of a task queue allows one item.
    pub(super) fn interval(&self, queue: &str) -> Option<Duration> {
        let rate = self.definitions(queue).last()?.limits.rate?;
        Some(Duration::from_secs_f64(1.0 / rate.per_second()))
    }

    /// Returns the activities of a task queue that workers have.
    pub(super) fn activities(&self, queue: &str) -> impl Iterator<Item = &InHand> {
        let all = self.in_hand.values();
        all.filter(move |it| it.item.task.is_some() && queue_of(&it.item.name) == queue)
    }

    fn observe(&mut self, moment: &TraceEvent) {
        match moment {
            TraceEvent::AtWorker(AtWorker::Gets(item)) => {
                let in_hand = InHand {
                    item: item.clone(),
                    since: self.now,
                    is_counted: item.task.is_some() && !self.is_disturbed(),
                };
                self.in_hand.insert(item.delivery, in_hand);
            }
            TraceEvent::AtWorker(AtWorker::Finishes { delivery }) => {
                if let Some(in_hand) = self.in_hand.get_mut(delivery) {
                    in_hand.is_counted = false;
                }
            }
            TraceEvent::AtWorker(AtWorker::Releases { delivery, .. }) => {
                self.in_hand.remove(delivery);
            }
            TraceEvent::AtWorker(AtWorker::Stops { stream }) => {
                let of_stream = self
                    .in_hand
                    .values_mut()
                    .filter(|it| it.item.stream == *stream);
                of_stream.for_each(|it| it.is_counted = false);
            }
            TraceEvent::TaskQueue { name, definitions } => {
                self.definitions.insert(name, definitions.clone());
            }
            TraceEvent::InjectedFault(InjectedFault::Ends(host, _)) => {
                self.in_hand.retain(|_, it| it.item.host != *host);
            }
            TraceEvent::InjectedFault(InjectedFault::Cut(_) | InjectedFault::Mended(_)) => {
                self.disturb();
            }
            TraceEvent::InjectedFault(InjectedFault::SlowDisk(host, millis)) => {
                if self.is_stalled(*host) || *millis >= STALLED_MILLIS {
                    self.disturb();
                }
                self.slow_disks.insert(*host, *millis);
            }
            _ => {}
        }
    }

    fn disturb(&mut self) {
        self.disturbed_until = self.now + SETTLING;
        for in_hand in self.in_hand.values_mut() {
            in_hand.is_counted = false;
        }
    }
}
