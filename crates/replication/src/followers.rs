//! Decides for a leader how much of its log the other replicas still need, and which of them are behind.
//!
//! A replica needs the entries after the last one that it has acknowledged. One that gets a snapshot needs those after the
//! snapshot. If these were purged while the snapshot travels, it would need another one, and so on without end.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::types::NodeId;

/// The index of the last entry that each other member has acknowledged to this leader, if it has.
pub(crate) type Matched = BTreeMap<NodeId, Option<u64>>;

/// The snapshots for replicas that have not caught up since. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SentSnapshots(Arc<Mutex<BTreeMap<NodeId, Sent>>>);

#[derive(Clone, Copy, Debug, Default)]
struct Sent {
    /// Index of the last entry in the newest snapshot.
    index: Option<u64>,
    installed: u32,
    /// Whether the newest one is not installed yet.
    is_open: bool,
}

impl SentSnapshots {
    /// Records that a snapshot that ends with entry `index` is sent to a node.
    pub(crate) fn begin(&self, to: NodeId, index: Option<u64>) {
        let mut all = self.0.lock();
        let sent = all.entry(to).or_default();
        (sent.index, sent.is_open) = (index, true);
    }

    /// Records that the node has installed it.
    pub(crate) fn end(&self, to: NodeId) {
        if let Some(sent) = self.0.lock().get_mut(&to) {
            (sent.installed, sent.is_open) = (sent.installed + 1, false);
        }
    }

    /// Returns for each replica the index up to which it needs no entries, the lowest first; `None` if that is not known. Leaves
    /// out those that need purged entries, because the log is of no use to them.
    pub(crate) fn needs(
        &self,
        matched: &Matched,
        purged: Option<u64>,
    ) -> Vec<(Option<u64>, NodeId)> {
        let all = self.0.lock();
        let needs = matched.iter().map(|(node, matched)| {
            let sent = all.get(node).and_then(|it| it.index);
            (sent.max(*matched), *node)
        });
        let mut needs: Vec<_> = needs
            .filter(|(has, _)| has.is_none() || *has >= purged)
            .collect();
        needs.sort_unstable();
        needs
    }

    /// Returns the replicas that get a snapshot or lack entries up to `old`, each with the number of snapshots that it was sent.
    /// Forgets the snapshots of all others.
    pub(crate) fn behind(&self, matched: &Matched, old: Option<u64>) -> BTreeMap<NodeId, u32> {
        let mut all = self.0.lock();
        let behind = matched.iter().filter_map(|(node, matched)| {
            let sent = all.get(node).copied().unwrap_or_default();
            let is_behind = *matched < sent.index || (matched.is_some() && *matched < old);
            is_behind.then_some((*node, sent.installed + u32::from(sent.is_open)))
        });
        let behind: BTreeMap<_, _> = behind.collect();
        all.retain(|node, _| behind.contains_key(node));
        behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn matched(a: Option<u64>, b: Option<u64>) -> Matched {
        Matched::from([(A, a), (B, b)])
    }

    #[test]
    fn a_replica_needs_the_entries_after_its_last_one_or_after_its_snapshot() {
        let (sent, purged) = (SentSnapshots::default(), Some(20));
        assert_eq!(
            sent.needs(&matched(Some(50), Some(20)), purged),
            [(Some(20), B), (Some(50), A)]
        );
        assert_eq!(
            sent.needs(&matched(Some(50), None), purged),
            [(None, B), (Some(50), A)]
        );
        let too_far = matched(Some(50), Some(19));
        assert_eq!(sent.needs(&too_far, purged), [(Some(50), A)]);
        sent.begin(B, Some(40));
        assert_eq!(sent.needs(&too_far, purged), [(Some(40), B), (Some(50), A)]);
    }

    #[test]
    fn snapshots_are_counted_until_the_replica_has_caught_up() {
        let sent = SentSnapshots::default();
        let behind = |b, old| {
            sent.behind(&matched(Some(99), b), Some(old))
                .get(&B)
                .copied()
        };
        assert_eq!((behind(None, 20), behind(Some(19), 20)), (None, Some(0)));
        sent.begin(B, Some(30));
        sent.begin(B, Some(40));
        assert_eq!(
            behind(None, 20),
            Some(1),
            "one that broke off does not count"
        );
        sent.end(B);
        assert_eq!(behind(Some(40), 60), Some(1));
        sent.begin(B, Some(70));
        assert_eq!(behind(Some(40), 60), Some(2));
        sent.end(B);
        assert_eq!(
            (behind(Some(70), 60), behind(Some(70), 80)),
            (None, Some(0))
        );
    }
}
