//! Detects failed nodes, for all groups at once: each frame from a node, of any group, shows that it is alive.
//!
//! Time is counted in this node's own heartbeat ticks. A node that was suspended itself therefore does not suspect all
//! others when it continues: no ticks have passed for it.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

use crate::types::NodeId;

/// Ticks without a frame after which a node is suspected to have failed.
pub(super) const SILENT: u64 = 5;

/// Ticks without a frame after which the links with a node are given up.
const GONE: u64 = 2 * SILENT;

/// Ticks without a frame after which a node is asked for one. Later than a suspicion, which the response would end.
const PROBED: u64 = SILENT + 2;

/// Ticks for which a node must have been watched before it is asked. Most calls are over by then.
const WATCHED_MIN: u64 = 2;

/// Ticks without a frame after which this node agrees when another node suspects the silent one. Fewer than for a
/// suspicion of its own.
const QUIET: u64 = 3;

/// Tracks when each other node was last heard from.
#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    beat: Arc<AtomicU64>,
    nodes: Mutex<BTreeMap<NodeId, Arc<PeerLiveness>>>,
}

/// The signs of life of one node.
#[derive(Debug)]
pub(super) struct PeerLiveness {
    beat: Arc<AtomicU64>,
    /// The tick in which the last frame arrived.
    heard: AtomicU64,
    /// The highest incarnation seen. A node's incarnation grows with each start.
    incarnation: AtomicU64,
    /// The first and the last of the consecutive ticks in which the node was watched.
    watched: Mutex<Option<(u64, u64)>>,
    /// The last tick in which the node has reported that its log is stalled.
    stalled: Mutex<Option<u64>>,
}

/// The state of a watched node in one tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeLiveness {
    /// There is nothing to do.
    Wait,
    /// It is silent, perhaps only because it does not ping this node.
    Probe,
    /// Its links have to be given up. This is the state in one tick only.
    Dead,
}

impl PeerLiveness {
    /// Records that a frame has arrived from the node.
    pub(super) fn record_activity(&self) {
        let now = self.beat.load(Ordering::Relaxed);
        self.heard.store(now, Ordering::Relaxed);
    }

    /// Records with which incarnation of the node there is a link. Returns whether an earlier one had been seen, whose
    /// process must have ended.
    pub(super) fn observe_incarnation(&self, incarnation: u64) -> bool {
        self.record_activity();
        let before = self.incarnation.fetch_max(incarnation, Ordering::Relaxed);
        before != 0 && before < incarnation
    }
}

impl FailureDetector {
    /// Counts another tick. Returns how many there were before.
    pub(super) fn beat(&self) -> u64 {
        self.beat.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the signs of life of a node. If it was never heard from, its silence counts from the first call.
    pub(super) fn of(&self, node: NodeId) -> Arc<PeerLiveness> {
        let mut nodes = self.nodes.lock();
        let liveness = nodes.entry(node).or_insert_with(|| {
            Arc::new(PeerLiveness {
                beat: self.beat.clone(),
                heard: AtomicU64::new(self.beat.load(Ordering::Relaxed)),
                incarnation: AtomicU64::new(0),
                watched: Mutex::default(),
                stalled: Mutex::default(),
            })
        });
        liveness.clone()
    }

    /// Returns whether a node has been silent for so long that others should lead in its place.
    pub(super) fn is_suspected(&self, node: NodeId) -> bool {
        self.ticks_since_activity(node) >= SILENT
    }

    /// Returns whether this node disagrees when another one suspects `node`.
    pub(super) fn is_alive(&self, node: NodeId) -> bool {
        self.ticks_since_activity(node) < QUIET
    }

    /// Judges a node on which this one depends. Must be called in every tick for as long as that is so, because only silence
    /// during that time counts.
    pub(super) fn watch(&self, node: NodeId) -> NodeLiveness {
        let (liveness, now) = (self.of(node), self.beat.load(Ordering::Relaxed));
        let mut watched = liveness.watched.lock();
        let continued = watched.filter(|(_, last)| last + 1 >= now);
        let since = continued.map_or(now, |(since, _)| since);
        *watched = Some((since, now));
        let silent = self.ticks_since_activity(node);
        match silent.min(now - since) {
            GONE => NodeLiveness::Dead,
            WATCHED_MIN..GONE if silent >= PROBED => NodeLiveness::Probe,
            _ => NodeLiveness::Wait,
        }
    }

    /// Records that a node has responded to a probe with a stalled log. Returns whether that is news.
    pub(super) fn note_stalled(&self, node: NodeId) -> bool {
        let now = self.beat.load(Ordering::Relaxed);
        let before = self.of(node).stalled.lock().replace(now);
        before.is_none_or(|before| now - before > 2 * GONE)
    }

    fn ticks_since_activity(&self, node: NodeId) -> u64 {
        let heard = self.of(node).heard.load(Ordering::Relaxed);
        self.beat.load(Ordering::Relaxed).saturating_sub(heard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn beats(failure_detector: &FailureDetector, count: u64) {
        for _ in 0..count {
            failure_detector.beat();
        }
    }

    #[test]
    fn a_node_is_suspected_after_some_ticks_without_a_frame() {
        let failure_detector = FailureDetector::default();
        beats(&failure_detector, 100);
        assert!(
            !failure_detector.is_suspected(NODE),
            "its silence counts from now"
        );
        beats(&failure_detector, SILENT - 1);
        assert!(!failure_detector.is_suspected(NODE) && !failure_detector.is_alive(NODE));
        beats(&failure_detector, 1);
        assert!(failure_detector.is_suspected(NODE));
        failure_detector.of(NODE).record_activity();
        assert!(!failure_detector.is_suspected(NODE) && failure_detector.is_alive(NODE));
    }

    #[test]
    fn only_silence_while_a_node_is_watched_makes_it_dead() {
        use NodeLiveness::{Dead, Probe, Wait};
        let failure_detector = FailureDetector::default();
        let watch = |ticks| {
            let states = (0..ticks).map(|_| {
                failure_detector.beat();
                failure_detector.watch(NODE)
            });
            states.collect::<Vec<_>>()
        };
        watch(20);
        failure_detector.of(NODE).record_activity();
        assert_eq!(watch(11)[5..], [Wait, Probe, Probe, Probe, Dead, Wait]);
        beats(&failure_detector, 100);
        let again = watch(12);
        assert_eq!(
            (&again[..3], &again[9..]),
            (&[Wait, Wait, Probe][..], &[Probe, Dead, Wait][..])
        );
    }

    #[test]
    fn a_later_start_says_that_the_earlier_has_ended() {
        let failure_detector = FailureDetector::default();
        let liveness = failure_detector.of(NODE);
        assert!(!liveness.observe_incarnation(4), "the first that is met");
        assert!(!liveness.observe_incarnation(4), "the same");
        assert!(liveness.observe_incarnation(5));
        assert!(
            !liveness.observe_incarnation(4),
            "a late frame of the earlier one"
        );
    }
}
