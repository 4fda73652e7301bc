//! Counts the instances that need attention, and finds the flags of single ones.

use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{Class, StuckWork, Thresholds, WorkKind};
use longhaul_engine::attention::{Flag, Selector, Summary};
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::HubId;
use tokio::time::Instant;

use super::scan::AttentionScan;
use super::{FinishedScan, LeaderView, PAGE_PAUSE};
use crate::diagnostics::Diagnostics;
use crate::errors::ReadError;

/// How long after its election a leader may not know the workers of other nodes.
const WORKERS_UNKNOWN: Duration = Duration::from_secs(3);

/// How long a request for the summary waits if there is no recent result.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A result is used again for this multiple of the time that its survey has held the lock, so surveys take a hundredth of it.
const REUSE_FACTOR: u32 = 100;

/// Maximum time for which a result is used again.
pub(super) const REUSE_MAX: Duration = Duration::from_secs(30);

impl Diagnostics {
    /// Examines a page of marked histories, and begins a survey.
    fn begin_survey(
        &self,
        leader: &mut LeaderView<'_>,
        tables: &mut dyn Tables,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Result<AttentionScan, TableFault> {
        let patience = self.node().config.patience;
        leader.symptoms.examine_page(tables, patience)?;
        leader.attention_scans.has_examined |=
            !leader.is_reading() && leader.symptoms.are_examined();
        let knows_workers = leader.attention_scans.led_since.elapsed() >= WORKERS_UNKNOWN;
        leader.attention_scans.knows_workers = knows_workers;
        let streams = self
            .node()
            .worker_streams
            .upgrade()
            .filter(|_| knows_workers);
        let lacks_workers_for =
            |hub, kind, class: &Class| streams.as_ref()?.lacks_native_for(hub, kind, class);
        let now = self.now();
        // The instances of such a recheck have waited long enough under an earlier leader.
        let waiting = match selector.unknown_since(leader.attention_scans.elected_at(now.real())) {
            Some(_) => Duration::ZERO,
            None => patience.waiting,
        };
        let held = self.node().code_mismatches.held_entities.read();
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
            leader.dispatcher,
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
    pub(super) fn survey_of<R>(
        &self,
        (leader, tables): (&mut LeaderView<'_>, &mut dyn Tables),
        (hub, selector): (Option<HubId>, &Selector),
        keys: &[InstanceKey],
        read: impl FnOnce(&LeaderView<'_>, AttentionScan) -> R,
    ) -> Result<R, TableFault> {
        let skipped = if leader.lacks_signs() { keys } else { &[] };
        let added = leader
            .symptoms
            .add_skipped(tables, skipped, self.node().config.patience)?;
        let mut survey = self.begin_survey(leader, tables, hub, selector)?;
        survey.read_records(leader, tables, keys)?;
        let result = read(leader, survey);
        added.iter().for_each(|key| leader.symptoms.forget(key));
        Ok(result)
    }

    /// Reads a page of the shared survey, which it begins if necessary. Returns the summary after the last page.
    pub(super) fn summarize(
        &self,
        leader: &mut LeaderView<'_>,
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

    /// Counts the instances that need attention, of one hub or of all. If there are many thousands, the result may be some
    /// seconds old, or partial.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn attention(&self, hub: Option<HubId>) -> Result<Summary, ReadError> {
        let began = Instant::now();
        loop {
            let summary = self.with_attention(|leader, tables| {
                if let Some(current) = leader.attention_scans.current(began) {
                    return Ok(Some(current));
                }
                if let Some(finished) = self.summarize(leader, tables)? {
                    return Ok(Some(finished));
                }
                let stand_in = match began.elapsed() < WAIT_MAX {
                    true => leader.attention_scans.recent(),
                    false => leader.attention_scans.so_far(),
                };
                Ok(stand_in.inspect(|_| self.scan_wanted().notify_one()))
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
        let flags = self.with_attention(|leader, tables| {
            let all = (None, &Selector::default());
            self.survey_of((leader, tables), all, keys, |leader, survey| {
                keys.iter().map(|key| survey.flag_of(leader, key)).collect()
            })
        });
        flags.ok_or_else(|| self.not_leading())
    }
}
