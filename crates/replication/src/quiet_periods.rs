//! Pauses the heartbeats of a leader that has lost its majority, so that followers that still hear it can vote.
//!
//! openraft has a setting for this, but it also pauses entries and snapshots. A follower that returns and completes a
//! majority would then wait for the end of the period, because its log is too short to win an election.

use std::{sync::Arc, time::Duration};

use openraft::{ServerState, async_runtime::WatchReceiver};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{config::GroupConfig, types::Raft};

/// The periods of one replica. Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct QuietPeriods {
    lease: Duration,
    period: Duration,
    /// The last term in which the replica led without a response from a majority, and when that was first seen.
    elected: Arc<Mutex<(u64, Instant)>>,
}

impl QuietPeriods {
    pub(crate) fn new(config: &GroupConfig) -> Self {
        Self {
            lease: config.election_timeout_max,
            period: config.quorum_loss_probe_interval,
            elected: Arc::new(Mutex::new((0, Instant::now()))),
        }
    }

    /// Returns whether the replica leads and must send no heartbeats now.
    pub(crate) fn is_quiet(&self, raft: &Raft) -> bool {
        let acknowledged = raft.data_metrics().borrow_watched().last_quorum_acked;
        let silence = acknowledged.map(|at| openraft::Instant::elapsed(&*at));
        if silence.is_some_and(|silence| silence < self.lease) {
            return false;
        }
        let seen = raft.server_metrics().borrow_watched().clone();
        if seen.state != ServerState::Leader || seen.membership_config.voter_ids().eq([seen.id]) {
            return false;
        }
        let silence = silence.unwrap_or_else(|| self.led_for(seen.vote.leader_id().term));
        let expired = silence.checked_sub(self.lease);
        expired.is_some_and(|it| (it.as_nanos() / self.period.as_nanos()).is_multiple_of(2))
    }

    fn led_for(&self, term: u64) -> Duration {
        let mut elected = self.elected.lock();
        if elected.0 != term {
            *elected = (term, Instant::now());
        }
        elected.1.elapsed()
    }
}
