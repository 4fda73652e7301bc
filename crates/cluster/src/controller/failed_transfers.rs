//! Pauses the transfers of leadership to a node at which they keep failing.
//!
//! A node with a slow disk is up and has the log, but cannot store its vote in time. Each attempt leaves a partition without a
//! leader for seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_types::NodeId;
use tokio::time::Instant;

use super::{Config, Contact};

/// The first pause is [`Config::steady_after`]. It doubles at most this often.
const DOUBLINGS_MAX: u32 = 4;

/// The nodes whose last transfers have failed. A new controller begins without any.
#[derive(Debug, Default)]
pub struct FailedTransfers(BTreeMap<NodeId, Failures>);

#[derive(Debug)]
struct Failures {
    in_a_row: u32,
    last: Instant,
    pause: Option<Duration>,
}

impl FailedTransfers {
    /// Records that a node has taken a leadership over.
    pub fn succeeded(&mut self, to: NodeId) {
        self.0.remove(&to);
    }

    /// Records that it has not, and returns the pause that begins. A single failure has none, because it may be that of the old leader.
    pub fn failed(&mut self, to: NodeId, config: &Config, now: Instant) -> Option<Duration> {
        let in_a_row = self.0.get(&to).map_or(0, |it| it.in_a_row) + 1;
        let doublings = in_a_row.checked_sub(2);
        let pause = doublings.map(|it| config.steady_after * (1 << it.min(DOUBLINGS_MAX)));
        let failures = Failures {
            in_a_row,
            last: now,
            pause,
        };
        self.0.insert(to, failures);
        pause
    }

    /// Forgets the nodes that have been down since their last failure, because they may have been repaired. Returns the value for
    /// [`Observed::unfit_to_lead`](super::Observed::unfit_to_lead).
    pub fn update(&mut self, nodes: &BTreeMap<NodeId, Contact>, now: Instant) -> BTreeSet<NodeId> {
        self.0.retain(
            |node, it| matches!(nodes.get(node), Some(Contact::Up(since)) if *since >= now - it.last),
        );
        let is_paused = |it: &Failures| it.pause.is_some_and(|pause| now < it.last + pause);
        let paused = self.0.iter().filter(|(_, it)| is_paused(it));
        paused.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_from_the_second_failure_and_end_with_a_success() {
        let (node, config, now) = (NodeId(3), Config::default(), Instant::now());
        let (mut transfers, up) = (
            FailedTransfers::default(),
            [(node, Contact::Up(Duration::MAX))].into(),
        );
        assert_eq!(transfers.failed(node, &config, now), None);
        assert_eq!(transfers.update(&up, now), [].into());
        for seconds in [30, 60, 120, 240, 480, 480] {
            let pause = Duration::from_secs(seconds);
            assert_eq!(transfers.failed(node, &config, now), Some(pause));
            assert_eq!(transfers.update(&up, now + pause / 2), [node].into());
            assert_eq!(transfers.update(&up, now + pause), [].into());
        }
        transfers.succeeded(node);
        assert_eq!(transfers.update(&up, now), [].into());
        assert_eq!(transfers.failed(node, &config, now), None);
    }

    #[test]
    fn a_restart_ends_the_pause() {
        let (node, config, now) = (NodeId(3), Config::default(), Instant::now());
        let mut transfers = FailedTransfers::default();
        transfers.failed(node, &config, now);
        transfers.failed(node, &config, now);
        let mut unfit_if_up_for = |seconds| {
            let nodes = [(node, Contact::Up(Duration::from_secs(seconds)))].into();
            transfers.update(&nodes, now + Duration::from_secs(10))
        };
        assert_eq!(unfit_if_up_for(11), [node].into());
        assert_eq!(unfit_if_up_for(9), [].into());
    }
}
