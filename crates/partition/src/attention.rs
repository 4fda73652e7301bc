//! Finds the instances that need attention. Only the leader does that, in memory; nothing is replicated or stored.
//!
//! ```text
//!   turn committed ─► marked, if it shows a setback ─► history examined ─► signs ─┐
//!   status changed ───────────────────────────────────────────────────────► signs ─┼─► flag of an instance ─► survey
//!   dispatcher: refused items, long leases, classes without a worker ──────────────┘
//! ```
//!
//! All work that grows with the number of instances is done in pages, between which commands get the partition's lock.

mod signs;
mod survey;

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::attention::{Flag, Reason, Selector, Summary};
use longhaul_engine::query::TimePosition;
use longhaul_engine::search::{Direction, InstanceSearch, SearchPage};
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::{HubId, Timestamp};
use tokio::time::Instant;

pub(crate) use self::signs::Signs;
use self::survey::Survey;
use crate::core::Shared;
use crate::errors::ReadError;
use crate::leader::Leader;
use crate::partition::Partition;

/// Pause between two pages.
const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// How often the leader examines the histories that it has marked, unless a request does so earlier.
const EXAMINE_INTERVAL: Duration = Duration::from_secs(5);

/// How long after its election a leader may not know the workers of other nodes.
const WORKERS_UNKNOWN: Duration = Duration::from_secs(3);

/// How often a search checks whether a new leader knows all flags.
const NEW_LEADER_POLL: Duration = Duration::from_millis(100);

/// How long a request for the summary waits if there is no recent result.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A result is used again for this multiple of the time that its survey has held the lock, so surveys take a hundredth of it.
const REUSE_FACTOR: u32 = 100;

/// Maximum time for which a result is used again.
const REUSE_MAX: Duration = Duration::from_secs(30);

/// A search reads up to this many flagged instances by their keys. With more, it walks the index and meets them often enough.
const LISTED_MAX: usize = 2_000;

/// Maximum number of instances that such a walk checks in a step, and its maximum number of steps for one page.
const WALK: (usize, usize) = (512, 20);

/// From when on an instance needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// How long work may wait that no worker accepts, and an instance after an event that led to no step.
    pub waiting: Duration,
    /// How long a worker may have a work item.
    pub hanging: Duration,
    /// Number of failures in a row at which a step that is tried again counts.
    pub attempts: u32,
}

impl Default for Patience {
    fn default() -> Self {
        Self {
            waiting: Duration::from_secs(60),
            hanging: Duration::from_secs(600),
            attempts: 5,
        }
    }
}

impl Patience {
    /// Returns when a flag is raised.
    fn ends(self, flag: &Flag) -> Timestamp {
        match flag.reason {
            Reason::NoWorker | Reason::IgnoredEvent => flag.since + self.waiting,
            Reason::Hanging => flag.since + self.hanging,
            Reason::Suspended | Reason::Parked | Reason::Refused | Reason::Retrying => flag.since,
        }
    }
}

/// The leader's survey of all instances, which all requests for the summary share.
#[derive(Debug)]
pub(crate) struct Surveys {
    led_since: Instant,
    /// Whether the histories from before this leadership have been examined.
    has_examined: bool,
    /// The survey in progress, its result so far, and for how long it has held the lock.
    running: Option<(Survey, Summary, Duration)>,
    last: Option<Surveyed>,
}

#[derive(Debug)]
struct Surveyed {
    summary: Arc<Summary>,
    at: Instant,
    reused_for: Duration,
}

impl Default for Surveys {
    fn default() -> Self {
        Self {
            led_since: Instant::now(),
            has_examined: false,
            running: None,
            last: None,
        }
    }
}

impl Surveys {
    fn knows_workers(&self) -> bool {
        self.led_since.elapsed() >= WORKERS_UNKNOWN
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
    /// Returns whether all instances from before this leadership can have their flags.
    fn knows_all_flags(&mut self) -> bool {
        self.surveys.has_examined |= !self.is_reading() && self.signs.are_examined();
        self.surveys.has_examined && self.surveys.knows_workers()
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
    ) -> Result<Survey, TableFault> {
        let patience = self.config.patience;
        leader.signs.examine_page(tables, patience)?;
        let knows_workers = leader.surveys.knows_workers();
        let streams = self.worker_streams.upgrade().filter(|_| knows_workers);
        let lacks_workers_for =
            |hub, kind, class: &_| streams.as_ref()?.lacks_native_for(hub, kind, class);
        let now = self.now();
        let stuck = leader
            .dispatcher
            .stuck_work(now, patience, lacks_workers_for);
        Ok(Survey::new(stuck, patience, now.real(), hub, selector))
    }

    /// Reads a page of the shared survey, which it begins if necessary. Returns the summary after the last page.
    fn summarize(
        &self,
        leader: &mut Leader,
        tables: &mut dyn Tables,
    ) -> Result<Option<Arc<Summary>>, TableFault> {
        let began = Instant::now();
        let (mut survey, mut summary, spent) = match leader.surveys.running.take() {
            Some(running) => running,
            None => {
                let survey = self.begin_survey(leader, tables, None, &Selector::default())?;
                let summary = Summary {
                    is_partial: !leader.knows_all_flags(),
                    ..Summary::default()
                };
                (survey, summary, Duration::ZERO)
            }
        };
        if survey.read_page(leader, |key, flag| summary.count(&key, flag)) {
            leader.surveys.running = Some((survey, summary, spent + began.elapsed()));
            return Ok(None);
        }
        let summary = Arc::new(summary);
        // The last page does not count, so a survey of one page is never used again.
        let reused_for = (spent * REUSE_FACTOR).min(REUSE_MAX);
        leader.surveys.last = Some(Surveyed {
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
                if let Some(current) = leader.surveys.current(began) {
                    return Ok(Some(current));
                }
                if let Some(finished) = shared.summarize(leader, tables)? {
                    return Ok(Some(finished));
                }
                let stand_in = match began.elapsed() < WAIT_MAX {
                    true => leader.surveys.recent(),
                    false => leader.surveys.so_far(),
                };
                Ok(stand_in.inspect(|_| shared.survey_wanted.notify_one()))
            });
            if let Some(summary) = summary.ok_or_else(|| self.not_leading())? {
                return Ok(summary.of_hub(hub));
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
    }

    /// Returns for each instance why it needs attention. With `as_of`, flags that were raised later do not count.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn flags(
        &self,
        keys: &[InstanceKey],
        as_of: Option<Timestamp>,
    ) -> Result<Vec<Option<Flag>>, ReadError> {
        let selector = Selector {
            as_of,
            ..Selector::default()
        };
        let flags = self.shared.with_leader(|leader, tables, _| {
            let survey = self.shared.begin_survey(leader, tables, None, &selector)?;
            Ok(keys.iter().map(|key| survey.flag_of(leader, key)).collect())
        });
        flags.ok_or_else(|| self.not_leading())
    }

    /// Runs a search that selects instances by their flags.
    pub(crate) async fn search_flagged(
        &self,
        wanted: InstanceSearch,
        direction: Direction,
        beyond: Option<TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, ReadError> {
        // A batch job would pass over the instances that a new leader has not flagged yet.
        while !self
            .shared
            .with_leader(|leader, _, _| Ok(leader.knows_all_flags()))
            .ok_or_else(|| self.not_leading())?
        {
            self.shared.survey_wanted.notify_one();
            tokio::time::sleep(NEW_LEADER_POLL).await;
        }
        let mut page = SearchPage {
            found: Vec::new(),
            reached: beyond.clone(),
        };
        // If most instances match, the first and smallest step fills the page.
        let length = |step: usize| (limit.clamp(1, WALK.0) << step).min(WALK.0);
        let is_done = |page: &SearchPage| page.reached.is_none() || page.found.len() >= limit;
        self.walk_flagged(&wanted, direction, length(0), &mut page)
            .await?;
        // Listing comes second, because it takes ten times as long as the first step to find that they are too many.
        if !is_done(&page)
            && wanted.attention.needs_flag()
            && self.flags_unknown_since(&wanted.attention)?.is_none()
            && let Some(keys) = self.list_flagged(wanted.hub, &wanted.attention).await?
        {
            return self
                .read_local_snapshot(move |snapshot| {
                    snapshot.search_among(&keys, &wanted, direction, beyond.as_ref(), limit)
                })
                .await;
        }
        for step in 1..WALK.1 {
            if is_done(&page) {
                break;
            }
            self.walk_flagged(&wanted, direction, length(step), &mut page)
                .await?;
        }
        Ok(page.cut(wanted.order, limit))
    }

    /// Reads up to `length` further instances from the index, and adds those with a selected flag to the page.
    async fn walk_flagged(
        &self,
        wanted: &InstanceSearch,
        direction: Direction,
        length: usize,
        page: &mut SearchPage,
    ) -> Result<(), ReadError> {
        let (search, from) = (wanted.clone(), page.reached.take());
        let walked = self
            .read_snapshot(move |snapshot| {
                snapshot.search(&search, direction, from.as_ref(), length)
            })
            .await?;
        let keys = Vec::from_iter(walked.found.iter().map(|view| view.key.clone()));
        let flags = self.flags(&keys, wanted.attention.as_of)?;
        let flagged = walked.found.into_iter().zip(flags);
        let unknown_since = self.flags_unknown_since(&wanted.attention)?;
        let selected = flagged.filter(|(view, flag)| {
            wanted.attention.admits(flag.as_ref())
                || unknown_since.is_some_and(|it| view.updated_at <= it)
        });
        page.found.extend(selected.map(|(view, _)| view));
        page.reached = walked.reached;
        Ok(())
    }

    /// Returns [`Selector::unknown_since`] for this leader.
    fn flags_unknown_since(&self, selector: &Selector) -> Result<Option<Timestamp>, ReadError> {
        let led_for = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.surveys.led_since.elapsed()));
        let led_for = led_for.ok_or_else(|| self.not_leading())?;
        Ok(selector.unknown_since(self.shared.now().real() - led_for))
    }

    /// Returns the instances that a selector selects; `None` if they are too many.
    async fn list_flagged(
        &self,
        hub: HubId,
        selector: &Selector,
    ) -> Result<Option<Vec<InstanceKey>>, ReadError> {
        let survey = self.shared.with_leader(|leader, tables, _| {
            self.shared
                .begin_survey(leader, tables, Some(hub), selector)
        });
        let mut survey = survey.ok_or_else(|| self.not_leading())?;
        let mut keys = Vec::new();
        while keys.len() <= LISTED_MAX {
            let has_more = self
                .shared
                .with_leader(|leader, _, _| Ok(survey.read_page(leader, |key, _| keys.push(key))));
            if !has_more.ok_or_else(|| self.not_leading())? {
                return Ok(Some(keys));
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        Ok(None)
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
        let surveys = |leader: &mut Leader, tables: &mut dyn Tables| {
            Ok(leader.surveys.running.is_some() && shared.summarize(leader, tables)?.is_none())
        };
        while shared.with_leader(|leader, tables, _| surveys(leader, tables)) == Some(true) {
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        let patience = shared.config.patience;
        let has_read = |leader: &mut Leader| (!leader.is_reading()).then_some(leader.term);
        let read_in = shared.with_leader(|leader, _, _| {
            leader.signs.begin_round();
            Ok(has_read(leader))
        });
        while shared.with_leader(|leader, tables, _| leader.signs.examine_page(tables, patience))
            == Some(true)
        {
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        if let Some(Some(term)) = read_in {
            shared.with_leader(|leader, _, _| {
                leader.surveys.has_examined |= has_read(leader) == Some(term);
                Ok(())
            });
        }
    }
}

#[cfg(test)]
mod tests;
