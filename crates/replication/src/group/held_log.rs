//! Purges the log as far as a checkpoint allows, except for the entries that other replicas still need.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;

use super::{Group, Stopped};
use crate::followers::Matched;
use crate::types::NodeId;

/// A replica that lacks more bytes of log than this is behind, however rare the checkpoints are.
const LAG_BYTES_MAX: u64 = 16 << 20;

/// Keeps a replica from purging its log until this is dropped.
#[derive(Debug)]
pub struct LogHold {
    _count: Arc<()>,
}

impl Group {
    /// Keeps the whole log, so that it can continue from a [`crate::Replacement`] that is being received.
    #[must_use]
    pub fn hold_log(&self) -> LogHold {
        LogHold {
            _count: self.0.holds.clone(),
        }
    }

    pub(super) fn is_log_held(&self) -> bool {
        Arc::strong_count(&self.0.holds) > 1
    }

    /// Purges the entries that were held for replicas that have received them since. Returns the replica for which the oldest
    /// entries are still held, if any are. The caller has to limit their size: see [`Group::give_up_hold`].
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn purge_received(&self) -> Result<Option<NodeId>, Stopped> {
        self.purge_except_for(0).await
    }

    /// Purges the entries that are held only for the replica that [`Group::purge_received`] has returned. It then needs a
    /// snapshot.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn give_up_hold(&self) -> Result<(), Stopped> {
        self.purge_except_for(1).await.map(drop)
    }

    /// Returns the replicas that get a snapshot, lack entries from before the last checkpoints, or lack more than 16 MiB of log.
    /// Each comes with the number of snapshots that it was sent since it fell behind. Only the leader knows them.
    #[must_use]
    pub fn behind(&self) -> BTreeMap<NodeId, u32> {
        let (matched, purged) = self.matched();
        let old = purged.max(*self.0.purgeable.lock());
        let lags = |last: &u64| Some(*last) >= old && self.0.log.bytes_after(*last) > LAG_BYTES_MAX;
        let lagging = matched.values().flatten().copied().filter(lags).max();
        let needed = lagging.map(|last| last + 1).or(old);
        self.0.snapshots.behind(&matched, needed)
    }

    /// Purges what no other replica needs, ignoring the `ignored` replicas that are furthest behind.
    async fn purge_except_for(&self, ignored: usize) -> Result<Option<NodeId>, Stopped> {
        let purgeable = self.purgeable().min(Some(self.kept_after()));
        let (matched, purged) = self.matched();
        if purgeable <= purged || self.is_log_held() {
            return Ok(None);
        }
        let needs = self.0.snapshots.needs(&matched, purged);
        let first = needs
            .get(ignored)
            .filter(|(has, _)| self.0.holds_log && *has < purgeable);
        let upto = first.map_or(purgeable, |(has, _)| *has);
        if let Some(upto) = upto.filter(|_| upto > purged) {
            let asked = self.0.raft.trigger().purge_log(upto).await;
            asked.map_err(|_| Stopped)?;
        }
        Ok(first.map(|(_, node)| *node))
    }

    /// Returns how far the other members have got, which only a leader knows, and the index of the last purged entry.
    fn matched(&self) -> (Matched, Option<u64>) {
        let data = self.0.raft.data_metrics();
        let data = data.borrow_watched();
        let others = data
            .replication
            .iter()
            .flatten()
            .filter(|(node, _)| **node != self.0.node);
        let matched = others.map(|(node, last)| (*node, last.map(|it| it.index())));
        (matched.collect(), data.purged.map(|it| it.index()))
    }
}
