//! Reads the IDs under which an instance has started children.

use longhaul_engine::history::Frames;
use longhaul_engine::lineage::Candidates;
use longhaul_engine::{InstanceKey, Tables};

use crate::errors::ReadError;
use crate::partition::{CommittedHistory, Partition};

impl Partition {
    /// Returns the candidates for the children of an instance, including those whose calls a rewind has removed.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn children(&self, key: &InstanceKey) -> Result<Candidates, ReadError> {
        let Some(history) = self.history(key).await? else {
            return Ok(Candidates::default());
        };
        let (mut candidates, rewinds) = {
            let tables = &mut *self.shared.tables();
            let rewinds = tables.instance(key)?.and_then(|it| it.rewinds.clone());
            (Candidates::of_record(tables, key)?, rewinds)
        };
        candidates.add_history(events(history));
        for rewind in rewinds.iter().flat_map(|it| &it.kept) {
            let mut removed = Candidates::default();
            let history = self.removed_events(key, rewind.number).await?;
            removed.add_history(history.into_iter().flat_map(events));
            for id in removed.own.into_keys() {
                candidates.own.entry(id).or_default();
            }
        }
        Ok(candidates)
    }
}

fn events(history: CommittedHistory) -> impl Iterator<Item = bytes::Bytes> {
    let frames = history.runs.into_iter().flat_map(Frames::new);
    frames.map_while(Result::ok)
}
