//! Finds the instances that need attention. Only the leader does that, in memory; nothing is replicated or stored.
//!
//! ```text
//!   turn committed ─► marked, if it shows a setback ─► history examined ─► signs ─┐
//!   status changed ───────────────────────────────────────────────────────► signs ─┼─► flag of an instance ─► survey
//!   dispatcher: held and rejected items, long leases, classes without a worker ─────┘
//! ```
//!
//! All work that grows with the number of instances is done in pages, between which commands get the partition's lock.

mod entity_waits;
mod scan;
mod search;
mod symptoms;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{Class, StuckWork, Thresholds, WorkKind};
use longhaul_engine::attention::{Flag, Selector, Summary};
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_limiter::HubQueues;
use longhaul_types::{HubId, Timestamp};
use tokio::time::Instant;

use self::scan::AttentionScan;
pub(crate) use self::symptoms::Symptoms;
use crate::core::Shared;
use crate::errors::ReadError;
use crate::leader::Leader;
use crate::partition::Partition;
use crate::task_queues::Definitions;

/// Pause between two pages.
const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// After a page of marked instances, the leader pauses for this multiple of the time for which the page has held the lock.
const PAUSE_FACTOR: u32 = 9;

/// The longest such pause, because a page may also have waited for a stalled machine.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// How often the leader examines the histories that it has marked, unless a request does so earlier.
const EXAMINE_INTERVAL: Duration = Duration::from_secs(5);

/// How long after its election a leader may not know the workers of other nodes.
const WORKERS_UNKNOWN: Duration = Duration::from_secs(3);

/// How long a request for the summary waits if there is no recent result.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A result is used again for this multiple of the time that its survey has held the lock, so surveys take a hundredth of it.
const REUSE_FACTOR: u32 = 100;

/// Maximum time for which a result is used again.
const REUSE_MAX: Duration = Duration::from_secs(30);

/// Returns the pause after a page of marked instances that has taken this long. A new leader may have minutes of such pages, which are
/// less urgent than commands.
pub(crate) fn pause_after(page: Duration) -> Duration {
    (page * PAUSE_FACTOR).min(PAUSE_MAX)
}

/// The leader's survey of all instances, which all requests for the summary share.
#[derive(Debug)]
pub(crate) struct AttentionScans {
    led_since: Instant,
    /// When the leader has last learned that a pause in a hub has begun or ended.
    pauses_changed: BTreeMap<HubId, Instant>,
    /// Whether the histories from before this leadership have been examined.
    has_examined: bool,
    /// Whether [`WORKERS_UNKNOWN`] had passed when the last survey began.
    knows_workers: bool,
    /// The survey in progress, its result so far, and for how long it has held the lock.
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
    /// Follows a change of the task queues, after which neither the last result nor the running survey is used.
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

    fn elected_at(&self, now: Timestamp) -> Timestamp {
        now - self.led_since.elapsed()
    }

    /// Returns the last result if it has not expired, or is newer than the request.
    fn current(&self, asked_at: Instant) -> Option<Arc<Summary>> {
        let last = self.last.as_ref()?;
        (asked_at < last.at + last.reused_for).then(|| last.summary.clone())
    }

    /// Returns the last result if it has only just expired. Callers that poll then never wait for a long survey, and a caller
    /// that comes after a pause gets no outdated count.
    fn recent(&self) -> Option<Arc<Summary>> {
        let last = self.last.as_ref()?;
        (last.at.elapsed() < last.reused_for * 3 / 2).then(|| last.summary.clone())
    }

    /// Returns the instances that the running survey has counted so far.
    fn so_far(&self) -> Option<Arc<Summary>> {
        let (_, summary, _) = self.running.as_ref()?;
        Some(Arc::new(Summary {
            is_partial: true,
            ..summary.clone()
        }))
    }
}

impl Leader {
    /// Returns the term and the number of resortings, each of which makes the positions of a survey invalid. Returns `None` while
    /// instances of one hub, or of any, may lack their flags: after the election, and after a change of the task queues.
    fn generation_of_flags(&self, hub: Option<HubId>) -> Option<(u64, u64)> {
        let resortings = self.dispatcher.flow_control().resortings(hub)?;
        (self.attention_scans.has_examined
            && self.attention_scans.knows_workers
            && !self.is_withholding())
        .then_some((self.term, resortings))
    }
}

impl Shared {
    /// Examines a page of marked histories, and begins a survey.
    fn begin_survey(
        &self,
        leader: &mut Leader,
        tables: &mut dyn Tables,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Result<AttentionScan, TableFault> {
        let patience = self.config.patience;
        leader.symptoms.examine_page(tables, patience)?;
        leader.attention_scans.has_examined |=
            !leader.is_reading() && leader.symptoms.are_examined();
        let knows_workers = leader.attention_scans.led_since.elapsed() >= WORKERS_UNKNOWN;
        leader.attention_scans.knows_workers = knows_workers;
        let streams = self.worker_streams.upgrade().filter(|_| knows_workers);
        let lacks_workers_for =
            |hub, kind, class: &Class| streams.as_ref()?.lacks_native_for(hub, kind, class);
        let now = self.now();
        // The instances of such a recheck have waited long enough under an earlier leader.
        let waiting = match selector.unknown_since(leader.attention_scans.elected_at(now.real())) {
            Some(_) => Duration::ZERO,
            None => patience.waiting,
        };
        let held = self.code_mismatches.held_entities.read();
        let unaccepted =
            leader
                .symptoms
                .entity_waits
                .unaccepted(&held, now.real(), waiting, |(hub, name)| {
                    // The work of a paused hub waits on purpose.
                    let is_paused = leader
                        .definitions
                        .get(hub)
                        .is_some_and(|it| it.pause().is_some());
                    let class = Class::new(name.clone(), None, None);
                    lacks_workers_for(*hub, WorkKind::Entity, &class).filter(|_| !is_paused)
                });
        let stuck = StuckWork::find(
            &leader.dispatcher,
            now,
            Thresholds {
                waiting,
                ..patience
            },
            lacks_workers_for,
        );
        Ok(AttentionScan::new(
            leader,
            stuck,
            unaccepted,
            patience,
            now.real(),
            hub,
            selector,
        ))
    }

    /// Calls `read` with a new survey that knows the flags of some instances, also those that the leader does not keep in memory.
    fn survey_of<R>(
        &self,
        (leader, tables): (&mut Leader, &mut dyn Tables),
        (hub, selector): (Option<HubId>, &Selector),
        keys: &[InstanceKey],
        read: impl FnOnce(&Leader, AttentionScan) -> R,
    ) -> Result<R, TableFault> {
        let skipped = if leader.lacks_signs() { keys } else { &[] };
        let added = leader
            .symptoms
            .add_skipped(tables, skipped, self.config.patience)?;
        let mut survey = self.begin_survey(leader, tables, hub, selector)?;
        survey.read_records(leader, tables, keys)?;
        let result = read(leader, survey);
        added.iter().for_each(|key| leader.symptoms.forget(key));
        Ok(result)
    }

    /// Reads a page of the shared survey, which it begins if necessary. Returns the summary after the last page.
    fn summarize(
        &self,
        leader: &mut Leader,
        tables: &mut dyn Tables,
    ) -> Result<Option<Arc<Summary>>, TableFault> {
        let began = Instant::now();
        let (mut survey, mut summary, spent) = match leader.attention_scans.running.take() {
            Some(running) => running,
            None => {
                let survey = self.begin_survey(leader, tables, None, &Selector::default())?;
                (survey, Summary::default(), Duration::ZERO)
            }
        };
        if survey.read_page(leader, |key, flag| summary.count(&key, flag))? {
            leader.attention_scans.running = Some((survey, summary, spent + began.elapsed()));
            return Ok(None);
        }
        summary.is_partial = !survey.is_complete(leader);
        survey.count_unlisted(&mut summary);
        let summary = Arc::new(summary);
        // The last page does not count, so a survey of one page is never used again.
        let reused_for = (spent * REUSE_FACTOR).min(REUSE_MAX);
        leader.attention_scans.last = Some(FinishedScan {
            summary: summary.clone(),
            at: Instant::now(),
            reused_for,
        });
        Ok(Some(summary))
    }
}

impl Partition {
    /// Counts the instances that need attention, of one hub or of all. If there are many thousands, the result may be some
    /// seconds old, or partial.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn attention(&self, hub: Option<HubId>) -> Result<Summary, ReadError> {
        let (shared, began) = (&self.shared, Instant::now());
        loop {
            let summary = shared.with_leader(|leader, tables, _| {
                if let Some(current) = leader.attention_scans.current(began) {
                    return Ok(Some(current));
                }
                if let Some(finished) = shared.summarize(leader, tables)? {
                    return Ok(Some(finished));
                }
                let stand_in = match began.elapsed() < WAIT_MAX {
                    true => leader.attention_scans.recent(),
                    false => leader.attention_scans.so_far(),
                };
                Ok(stand_in.inspect(|_| shared.survey_wanted.notify_one()))
            });
            if let Some(summary) = summary.ok_or_else(|| self.not_leading())? {
                return Ok(summary.of_hub(hub));
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
    }

    /// Returns for each instance why it needs attention, as far as the leader knows now.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn flags(&self, keys: &[InstanceKey]) -> Result<Vec<Option<Flag>>, ReadError> {
        let flags = self.shared.with_leader(|leader, tables, _| {
            let all = (None, &Selector::default());
            self.shared
                .survey_of((leader, tables), all, keys, |leader, survey| {
                    keys.iter().map(|key| survey.flag_of(leader, key)).collect()
                })
        });
        flags.ok_or_else(|| self.not_leading())
    }
}

/// Examines the marked histories, and finishes the survey that a request has begun.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        tokio::select! {
            biased;
            () = shared.survey_wanted.notified() => {}
            () = tokio::time::sleep(EXAMINE_INTERVAL) => {}
        }
        let attention_scans = |leader: &mut Leader, tables: &mut dyn Tables| {
            Ok(leader.attention_scans.running.is_some()
                && shared.summarize(leader, tables)?.is_none())
        };
        while shared.with_leader(|leader, tables, _| attention_scans(leader, tables)) == Some(true)
        {
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        let patience = shared.config.patience;
        let has_read = |leader: &mut Leader| (!leader.is_reading()).then_some(leader.term);
        let read_in = shared.with_leader(|leader, _, _| {
            leader.symptoms.begin_round();
            Ok(has_read(leader))
        });
        while let Some((true, took)) = shared.with_leader(|leader, tables, _| {
            let began = Instant::now();
            let has_more = leader.symptoms.examine_page(tables, patience)?;
            Ok((has_more, began.elapsed()))
        }) {
            tokio::time::sleep(PAGE_PAUSE + pause_after(took)).await;
        }
        if let Some(Some(term)) = read_in {
            shared.with_leader(|leader, _, _| {
                leader.attention_scans.has_examined |= has_read(leader) == Some(term);
                Ok(())
            });
        }
    }
}

#[cfg(test)]
mod tests;
