//! Counts the instances that need attention, and finds the flags of single ones.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::attention::{Flag, Selector, Summary};
use longhaul_types::HubId;
use tokio::time::Instant;

use super::handle::Diagnostics;
use crate::attention::PAGE_PAUSE;
use crate::errors::ReadError;

/// How long a request for the summary waits if there is no recent result.
const WAIT_MAX: Duration = Duration::from_secs(1);

impl Diagnostics {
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
                if let Some(finished) = self.scanner().summarize(leader, tables)? {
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
            self.scanner()
                .scan_of((leader, tables), all, keys, |leader, scan| {
                    keys.iter()
                        .map(|key| scan.flag_of(leader.flag_inputs(), key))
                        .collect()
                })
        });
        flags.ok_or_else(|| self.not_leading())
    }
}
