//! Limits warnings about other nodes, because those repeat their attempts for each class of links until the cause is gone.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// After how long the same warning is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(600);

/// Maximum number of different warnings within that time.
const WARNINGS_MAX: usize = 1_000;

/// The warnings that were logged recently. Clones share them.
#[derive(Clone, Default)]
pub(super) struct RecentWarnings(Arc<Mutex<BTreeMap<String, Instant>>>);

impl RecentWarnings {
    /// Returns whether a warning with this subject is to be logged now.
    pub(super) fn is_due(&self, subject: String) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|_, logged| logged.elapsed() < REMINDER_INTERVAL);
        let is_due = recent.len() < WARNINGS_MAX && !recent.contains_key(&subject);
        if is_due {
            recent.insert(subject, Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_subject_is_due_once_in_an_interval() {
        let warnings = RecentWarnings::default();
        let due = || ["n2", "n3", "n2"].map(|subject| warnings.is_due(subject.to_owned()));
        assert_eq!(due(), [true, true, false]);
        assert_eq!(due(), [false; 3]);
        tokio::time::advance(REMINDER_INTERVAL).await;
        assert_eq!(due(), [true, true, false]);
    }
}
