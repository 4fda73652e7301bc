//! Reads the IDs under which an instance has started children.

use longhaul_engine::history::Frames;
use longhaul_engine::lineage::Candidates;
use longhaul_engine::{InstanceKey, Tables};

use crate::errors::ReadError;
use crate::history::HistoryOutline;
use crate::partition::Partition;

impl Partition {
    /// Returns the candidates for the children of an instance, including those whose calls a rewind has removed.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn children(&self, key: &InstanceKey) -> Result<Candidates, ReadError> {
        self.barrier().await?;
        let Some(history) = self.read_outline(key, None)? else {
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
            let history = self.read_outline(key, Some(rewind.number))?;
            removed.add_history(history.into_iter().flat_map(events));
            for id in removed.own.into_keys() {
                candidates.own.entry(id).or_default();
            }
        }
        Ok(candidates)
    }
}

fn events(history: HistoryOutline) -> impl Iterator<Item = bytes::Bytes> {
    let frames = history.runs.into_iter().flat_map(Frames::new);
    frames.map_while(Result::ok)
}
