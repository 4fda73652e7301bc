//! Begins scans for the instances that need attention, and reads the pages of the one that all requests for the summary share.

use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{Class, StuckWork, Thresholds, WeakWorkerStreams, WorkKind};
use longhaul_engine::attention::{Selector, Summary};
use longhaul_engine::{InstanceKey, Now, TableFault, Tables};
use longhaul_types::HubId;
use tokio::time::Instant;

use super::scan::{AttentionScan, Beginning};
use super::{FinishedScan, LeaderView};
use crate::hold_policy::CodeMismatches;

/// How long after its election a leader may not know the workers of other nodes.
const WORKERS_UNKNOWN: Duration = Duration::from_secs(3);

/// A result is used again for this multiple of the time that its survey has held the lock, so surveys take a hundredth of it.
const REUSE_FACTOR: u32 = 100;

/// Maximum time for which a result is used again.
pub(super) const REUSE_MAX: Duration = Duration::from_secs(30);

/// The inputs of a scan that come from outside the leader's state.
pub(crate) struct Scanner<'a, F> {
    pub(crate) patience: Thresholds,
    pub(crate) worker_streams: &'a WeakWorkerStreams,
    pub(crate) code_mismatches: &'a CodeMismatches,
    /// Returns the partition's time.
    pub(crate) now: F,
}

impl<F: Fn() -> Now> Scanner<'_, F> {
    /// Examines a page of marked histories, and begins a survey.
    fn begin_survey(
        &self,
        leader: &mut LeaderView<'_>,
        tables: &mut dyn Tables,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Result<AttentionScan, TableFault> {
        let patience = self.patience;
        leader.symptoms.examine_page(tables, patience)?;
        leader.attention_scans.has_examined |=
            !leader.is_reading() && leader.symptoms.are_examined();
        let knows_workers = leader.attention_scans.led_since.elapsed() >= WORKERS_UNKNOWN;
        leader.attention_scans.knows_workers = knows_workers;
        let streams = self.worker_streams.upgrade().filter(|_| knows_workers);
        let lacks_workers_for =
            |hub, kind, class: &Class| streams.as_ref()?.lacks_native_for(hub, kind, class);
        let now = (self.now)();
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
            leader.dispatcher,
            now,
            Thresholds {
                waiting,
                ..patience
            },
            lacks_workers_for,
        );
        Ok(AttentionScan::new(
            Beginning {
                generation: leader.generation_of_flags(hub),
                elected_at: leader.attention_scans.elected_at(now.real()),
                lacks_signs: leader.lacks_signs(),
            },
            stuck,
            unaccepted,
            patience,
            now.real(),
            hub,
            selector,
        ))
    }

    /// Calls `read` with a new survey that knows the flags of some instances, also those that the leader does not keep in memory.
    pub(crate) fn survey_of<R>(
        &self,
        (leader, tables): (&mut LeaderView<'_>, &mut dyn Tables),
        (hub, selector): (Option<HubId>, &Selector),
        keys: &[InstanceKey],
        read: impl FnOnce(&LeaderView<'_>, AttentionScan) -> R,
    ) -> Result<R, TableFault> {
        let skipped = if leader.lacks_signs() { keys } else { &[] };
        let added = leader
            .symptoms
            .add_skipped(tables, skipped, self.patience)?;
        let mut survey = self.begin_survey(leader, tables, hub, selector)?;
        survey.read_records(leader.flag_inputs(), tables, keys)?;
        let result = read(leader, survey);
        added.iter().for_each(|key| leader.symptoms.forget(key));
        Ok(result)
    }

    /// Reads a page of the shared survey, which it begins if necessary. Returns the summary after the last page.
    pub(crate) fn summarize(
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
        if survey.read_page(leader.flag_inputs(), |key, flag| summary.count(&key, flag))? {
            leader.attention_scans.running = Some((survey, summary, spent + began.elapsed()));
            return Ok(None);
        }
        summary.is_partial = !leader.is_complete(&survey);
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
