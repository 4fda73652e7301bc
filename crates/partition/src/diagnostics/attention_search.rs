//! Searches for instances by their flags. A search waits until the leader knows all of them, so that it passes no instance over.

use std::time::Duration;

use longhaul_engine::query::TimePosition;
use longhaul_engine::search::{Direction, InstanceSearch, SearchPage};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_types::limits::SEARCH_BYTES_MAX;

use super::handle::Diagnostics;
use crate::attention::{AttentionScan, LeaderView, PAGE_PAUSE};
use crate::errors::ReadError;

/// How often a search checks whether the leader knows all flags.
const UNKNOWN_FLAGS_POLL: Duration = Duration::from_millis(100);

/// A search reads up to this many flagged instances by their keys. With more, it walks the index and meets them often enough.
const LISTED_MAX: usize = 2_000;

/// Maximum number of instances that such a walk checks in a step, and its maximum number of steps for one page.
const WALK: (usize, usize) = (512, 20);

impl Diagnostics {
    /// Runs a search that selects instances by their flags.
    pub(super) async fn search_flagged(
        &self,
        wanted: InstanceSearch,
        direction: Direction,
        beyond: Option<TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, ReadError> {
        let mut page = SearchPage {
            found: Vec::new(),
            reached: beyond.clone(),
        };
        // If most instances match, the first and smallest step fills the page.
        let length = |step: usize| (limit.clamp(1, WALK.0) << step).min(WALK.0);
        let is_done = |page: &SearchPage| {
            let bytes: usize = page.found.iter().map(InstanceView::listed_bytes).sum();
            page.reached.is_none() || page.found.len() >= limit || bytes >= SEARCH_BYTES_MAX
        };
        self.walk_flagged(&wanted, direction, length(0), &mut page)
            .await?;
        // Listing comes second, because it takes ten times as long as the first step to find that they are too many.
        if !is_done(&page)
            && let Some(keys) = self.list_flagged(&wanted).await?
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

    /// Reads up to `length` further instances from the index, and adds the selected ones to the page.
    async fn walk_flagged(
        &self,
        wanted: &InstanceSearch,
        direction: Direction,
        length: usize,
        page: &mut SearchPage,
    ) -> Result<(), ReadError> {
        loop {
            let (search, from) = (wanted.clone(), page.reached.clone());
            let mut walked = self
                .read_snapshot(move |snapshot| {
                    snapshot.search(&search, direction, from.as_ref(), length)
                })
                .await?;
            let keys = Vec::from_iter(walked.found.iter().map(|it| it.key.clone()));
            let selected = self.with_scan(wanted, &keys, |leader, scan| {
                let is_selected =
                    |view: &mut InstanceView| scan.selects(leader.flag_inputs(), view);
                Vec::from_iter(walked.found.extract_if(.., is_selected))
            })?;
            if let Some(selected) = selected {
                page.found.extend(selected);
                page.reached = walked.reached;
                return Ok(());
            }
            while self.with_scan(wanted, &[], |_, _| ())?.is_none() {
                self.scan_wanted().notify_one();
                tokio::time::sleep(UNKNOWN_FLAGS_POLL).await;
            }
        }
    }

    /// Returns the selected instances; `None` if they are too many, or if a scan does not find all of them.
    async fn list_flagged(
        &self,
        wanted: &InstanceSearch,
    ) -> Result<Option<Vec<InstanceKey>>, ReadError> {
        let scan = self.with_scan(wanted, &[], |_, scan| scan)?;
        let Some(mut scan) = scan.filter(AttentionScan::selects_only_flagged) else {
            return Ok(None);
        };
        let mut keys = Vec::new();
        while keys.len() <= LISTED_MAX {
            let read = self.with_attention(|leader, _| {
                let has_more = scan.read_page(leader.flag_inputs(), |key, _| keys.push(key))?;
                Ok((
                    has_more,
                    leader.is_complete(&scan) && scan.selects_only_flagged(),
                ))
            });
            let (has_more, is_complete) = read.ok_or_else(|| self.not_leading())?;
            if !has_more {
                return Ok(is_complete.then_some(keys));
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        Ok(None)
    }

    /// Calls `read` with a new scan that knows the flags of `keys`, under the partition's lock. Returns `None` while the leader does
    /// not know all flags.
    fn with_scan<R>(
        &self,
        wanted: &InstanceSearch,
        keys: &[InstanceKey],
        read: impl FnOnce(&LeaderView<'_>, AttentionScan) -> R,
    ) -> Result<Option<R>, ReadError> {
        let read = self.with_attention(|leader, tables| {
            let selected = (Some(wanted.hub), &wanted.attention);
            self.scanner()
                .scan_of((leader, tables), selected, keys, |leader, scan| {
                    if leader.is_outdated(&scan) {
                        return Err(ReadError::Outdated);
                    }
                    Ok(leader.is_complete(&scan).then(|| read(leader, scan)))
                })
        });
        read.ok_or_else(|| self.not_leading())?
    }
}
