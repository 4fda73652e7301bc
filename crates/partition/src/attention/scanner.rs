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

/// A result is used again for this multiple of the time that its scan has held the lock, so scans take a hundredth of it.
const REUSE_FACTOR: u32 = 100;

/// Maximum time for which a result is used again.
pub(super) const REUSE_MAX: Duration = Duration::from_secs(30);

/// The inputs of a scan that come from outside the leader's state.
pub(crate) struct Scanner<'a, F> {
    pub(crate) thresholds: Thresholds,
    pub(crate) worker_streams: &'a WeakWorkerStreams,
    pub(crate) code_mismatches: &'a CodeMismatches,
    /// Returns the partition's time.
    pub(crate) now: F,
}

impl<F: Fn() -> Now> Scanner<'_, F> {
    /// Examines a page of marked histories, and begins a scan.
    fn begin_scan(
        &self,
        leader: &mut LeaderView<'_>,
        tables: &mut dyn Tables,
        hub: Option<HubId>,
        selector: &Selector,
    ) -> Result<AttentionScan, TableFault> {
        let thresholds = self.thresholds;
        leader.symptoms.examine_page(tables, thresholds)?;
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
            None => thresholds.waiting,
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
                ..thresholds
            },
            lacks_workers_for,
        );
        Ok(AttentionScan::new(
            Beginning {
                generation: leader.generation_of_flags(hub),
                elected_at: leader.attention_scans.elected_at(now.real()),
                lacks_symptoms: leader.lacks_symptoms(),
            },
            stuck,
            unaccepted,
            thresholds,
            now.real(),
            hub,
            selector,
        ))
    }

    /// Calls `read` with a new scan that knows the flags of some instances, also those that the leader does not keep in memory.
    pub(crate) fn scan_of<R>(
        &self,
        (leader, tables): (&mut LeaderView<'_>, &mut dyn Tables),
        (hub, selector): (Option<HubId>, &Selector),
        keys: &[InstanceKey],
        read: impl FnOnce(&LeaderView<'_>, AttentionScan) -> R,
    ) -> Result<R, TableFault> {
        let skipped = if leader.lacks_symptoms() { keys } else { &[] };
        let added = leader
            .symptoms
            .add_skipped(tables, skipped, self.thresholds)?;
        let mut scan = self.begin_scan(leader, tables, hub, selector)?;
        scan.read_records(leader.flag_inputs(), tables, keys)?;
        let result = read(leader, scan);
        added.iter().for_each(|key| leader.symptoms.forget(key));
        Ok(result)
    }

    /// Reads a page of the shared scan, which it begins if necessary. Returns the summary after the last page.
    pub(crate) fn summarize(
        &self,
        leader: &mut LeaderView<'_>,
        tables: &mut dyn Tables,
    ) -> Result<Option<Arc<Summary>>, TableFault> {
        let began = Instant::now();
        let (mut scan, mut summary, spent) = match leader.attention_scans.running.take() {
            Some(running) => running,
            None => {
                let scan = self.begin_scan(leader, tables, None, &Selector::default())?;
                (scan, Summary::default(), Duration::ZERO)
            }
        };
        if scan.read_page(leader.flag_inputs(), |key, flag| summary.count(&key, flag))? {
            leader.attention_scans.running = Some((scan, summary, spent + began.elapsed()));
            return Ok(None);
        }
        summary.is_partial = !leader.is_complete(&scan);
        scan.count_unlisted(&mut summary);
        let summary = Arc::new(summary);
        // The last page does not count, so a scan of one page is never used again.
        let reused_for = (spent * REUSE_FACTOR).min(REUSE_MAX);
        leader.attention_scans.last = Some(FinishedScan {
            summary: summary.clone(),
            at: Instant::now(),
            reused_for,
        });
        Ok(Some(summary))
    }
}
