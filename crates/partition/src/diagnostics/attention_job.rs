//! The job of a replica for the instances that need attention.

use std::time::Duration;

use longhaul_engine::Tables;
use tokio::time::Instant;

use super::handle::Diagnostics;
use crate::attention::{LeaderView, PAGE_PAUSE, pause_after};

/// How often the leader examines the histories that it has marked, unless a request does so earlier.
pub(crate) const EXAMINE_INTERVAL: Duration = Duration::from_secs(5);

/// Examines the marked histories, and finishes the scan that a request has begun.
pub(crate) async fn run(diagnostics: Diagnostics) {
    loop {
        tokio::select! {
            biased;
            () = diagnostics.scan_wanted().notified() => {}
            () = tokio::time::sleep(EXAMINE_INTERVAL) => {}
        }
        let attention_scans = |leader: &mut LeaderView<'_>, tables: &mut dyn Tables| {
            Ok(leader.attention_scans.is_running()
                && diagnostics.scanner().summarize(leader, tables)?.is_none())
        };
        while diagnostics.with_attention(|leader, tables| attention_scans(leader, tables))
            == Some(true)
        {
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        let thresholds = diagnostics.node().config.thresholds;
        let has_read = |leader: &mut LeaderView<'_>| (!leader.is_reading()).then_some(leader.term);
        let read_in = diagnostics.with_attention(|leader, _| {
            leader.symptoms.begin_round();
            Ok(has_read(leader))
        });
        while let Some((true, took)) = diagnostics.with_attention(|leader, tables| {
            let began = Instant::now();
            let has_more = leader.symptoms.examine_page(tables, thresholds)?;
            Ok((has_more, began.elapsed()))
        }) {
            tokio::time::sleep(PAGE_PAUSE + pause_after(took)).await;
        }
        if let Some(Some(term)) = read_in {
            diagnostics.with_attention(|leader, _| {
                if has_read(leader) == Some(term) {
                    leader.attention_scans.note_examined();
                }
                Ok(())
            });
        }
    }
}
