//! Timing and sizes of a group.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy, StepDownPolicy};

/// Timing and sizes of a group; the same on all nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupConfig {
    /// Interval at which a leader that replicates no entries sends heartbeats. 250 ms by default.
    pub heartbeat_interval: Duration,
    /// Shortest time without a heartbeat after which a follower starts an election. Must be more than twice
    /// [`GroupConfig::heartbeat_interval`]. 1 s by default.
    pub election_timeout_min: Duration,
    /// Longest such time, and how long a leader serves without hearing from a majority. 1.5 s by default.
    pub election_timeout_max: Duration,
    /// A leader that has lost its majority alternates between periods of this length with and without heartbeats, so
    /// that it cannot keep a connected majority from electing another leader. Must be at least twice
    /// [`GroupConfig::election_timeout_max`]. 3 s by default.
    pub quorum_loss_probe_interval: Duration,
    /// How long a follower may take to install a snapshot. 60 s by default.
    pub snapshot_timeout: Duration,
    /// Maximum number of entries in one message to a follower. Each entry is a batch of commands, so few are enough.
    pub entries_per_message_max: u64,
    /// Whether the log is kept from the checkpoint before the last one, so that a follower that was away for a moment
    /// needs no snapshot. Otherwise, and while this node is the only voter, it is kept from the last checkpoint.
    pub keeps_log: bool,
    /// Whether a leader keeps the entries that another replica still needs, until it has them or
    /// [`Group::give_up_hold`](crate::Group::give_up_hold) is called.
    pub holds_log: bool,
    /// Whether a replica that starts keeps its whole log, until [`Group::keep_for_backup`](crate::Group::keep_for_backup) is called.
    pub has_backup: bool,
    /// The thread on which checkpoints are written.
    pub checkpoint_thread: BlockingThread,
}

/// The thread that runs work that may block, such as writing a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockingThread {
    /// One of the runtime's threads for such work.
    Pool,
    /// The calling thread. This is slower, but the order of events is reproducible.
    Caller,
}

impl BlockingThread {
    /// Runs `work`, and returns its result.
    ///
    /// # Errors
    /// It has panicked on the pool, or the runtime shuts down.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, tokio::task::JoinError> {
        match self {
            Self::Pool => tokio::task::spawn_blocking(work).await,
            Self::Caller => Ok(work()),
        }
    }
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(250),
            election_timeout_min: Duration::from_millis(1_000),
            election_timeout_max: Duration::from_millis(1_500),
            quorum_loss_probe_interval: Duration::from_millis(3_000),
            snapshot_timeout: Duration::from_secs(60),
            entries_per_message_max: 64,
            keeps_log: true,
            holds_log: false,
            has_backup: false,
            checkpoint_thread: BlockingThread::Pool,
        }
    }
}

impl GroupConfig {
    /// Converts these settings to openraft's.
    ///
    /// # Errors
    /// The settings contradict each other.
    pub(crate) fn to_openraft(&self) -> Result<Config, openraft::ConfigError> {
        Config {
            heartbeat_interval: millis(self.heartbeat_interval),
            // Replicated entries replace heartbeats.
            heartbeat_min_interval: Some(millis(self.heartbeat_interval)),
            election_timeout_min: millis(self.election_timeout_min),
            election_timeout_max: millis(self.election_timeout_max),
            enable_pre_vote: Some(true),
            quorum_loss_probe_interval: Some(millis(self.quorum_loss_probe_interval)),
            install_snapshot_timeout: millis(self.snapshot_timeout),
            max_payload_entries: self.entries_per_message_max,
            // Retry every 100 ms, because a follower that returns may be needed for a majority at once. openraft's
            // default can take a second.
            backoff: Some("100ms 100ms 100ms".to_owned()),
            // `Group::checkpoint` decides when there are checkpoints, and what is purged after each.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // A leader that restarts would otherwise campaign at once, without a pre-vote and past the election guard.
            enable_leader_restore: Some(false),
            // `ReplicaMonitor` does this. openraft's own task for it would wake up on every append that a follower receives.
            removed_leader_step_down: StepDownPolicy::Never,
            // openraft's timers for heartbeats and for elections stay off. The network triggers both, for all groups at
            // once, and asks the election guard first.
            enable_tick: false,
            enable_elect: false,
            ..Config::default()
        }
        .validate()
        // `QuietPeriods` applies the interval. openraft only checks it against the timeouts.
        .map(|config| Config { quorum_loss_probe_interval: None, ..config })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_consistent() {
        GroupConfig::default().to_openraft().expect("valid");
    }

    #[test]
    fn a_follower_that_was_away_for_long_is_found_soon() {
        let settings = GroupConfig::default().to_openraft().expect("valid");
        let waits: Vec<_> = settings.build_backoff().take(50).collect();
        assert_eq!(waits, [Duration::from_millis(100); 50]);
    }

    #[test]
    fn broken_relations_are_rejected() {
        let short = GroupConfig {
            election_timeout_min: Duration::from_millis(250),
            ..GroupConfig::default()
        };
        short.to_openraft().expect_err("no longer than a heartbeat");
        let probe = GroupConfig {
            quorum_loss_probe_interval: Duration::from_millis(2_999),
            ..GroupConfig::default()
        };
        probe
            .to_openraft()
            .expect_err("shorter than two election timeouts");
    }
}
