//! Plan of a cluster's run, derived from the seed.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_limiter::Definition;

use super::backups::BackupPlan;
use super::long_plan::LongPlan;
use super::network::HostId;
use super::upgrade::UpgradePlan;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::workers::WorkerPlan;

/// A kind of fault. Each seed uses only some of them, so that none hides another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// A process is killed, its machine loses power, or it is stopped.
    Crash,
    /// All machines lose power at once.
    Blackout,
    /// A process is paused for a while, and finds that its clock has jumped.
    Pause,
    /// A node can neither send to any other nor receive.
    Isolation,
    /// Two nodes are cut off from each other, in one or both directions.
    Cut,
    /// Links break.
    Breaks,
    /// All frames to and from a node are delayed.
    SlowNode,
    /// A disk halts in the middle of a write, or fails to sync.
    BrokenDisk,
    /// A clock is set forwards or back.
    Clock,
    /// Leadership is transferred.
    Transfer,
    /// A node is added or decommissioned, so that replicas move.
    Move,
    /// A node is drained.
    Drain,
    /// A node is lost for good.
    Loss,
    /// A node loses everything, and comes back as a new node.
    Wipe,
    /// All machines of a zone lose power, or are cut off from the other zones.
    Zone,
    /// An operator splits a partition.
    Split,
}

/// The faults that need no zones.
const TROUBLES: [Trouble; 14] = [
    Trouble::Crash,
    Trouble::Blackout,
    Trouble::Pause,
    Trouble::Isolation,
    Trouble::Cut,
    Trouble::Breaks,
    Trouble::SlowNode,
    Trouble::BrokenDisk,
    Trouble::Clock,
    Trouble::Transfer,
    Trouble::Move,
    Trouble::Drain,
    Trouble::Loss,
    Trouble::Wipe,
];

/// Everything about a run that is decided before it begins, except for the work, which is in [`Plan`].
#[derive(Clone, Debug)]
pub(crate) struct ClusterPlan {
    /// The seed.
    pub(crate) seed: u64,
    /// Nodes that the cluster begins with.
    pub(crate) nodes: u64,
    /// Replicas of each partition.
    pub(crate) replicas: usize,
    /// Duration of a step: each node runs for this long before the next one does.
    pub(crate) tick: Duration,
    /// Usual maximum delay of a frame, in milliseconds.
    pub(crate) latency: u64,
    /// Number of zones over which the nodes are spread; 0 for nodes without zones.
    pub(crate) zones: u64,
    /// The setting `cluster.election_timeout`.
    pub(crate) election_timeout: Duration,
    /// The setting `cluster.replace_after`.
    pub(crate) replace_after: Duration,
    /// Whether groups keep their log up to the previous checkpoint.
    pub(crate) keeps_log: bool,
    /// Whether leaders keep the entries that other replicas need.
    pub(crate) holds_log: bool,
    /// The setting `cluster.auto_split`.
    pub(crate) auto_split: bool,
    /// The workers with their hosts; `None` if each process gets a random number of them.
    pub(crate) workers: Option<Vec<(HostId, WorkerPlan)>>,
    /// The task queues at the beginning.
    pub(crate) task_queues: BTreeMap<&'static str, Definition>,
    /// The fault of minutes that replaces the short ones.
    pub(crate) long: Option<LongPlan>,
    /// The continuous backup.
    pub(crate) backup: Option<BackupPlan>,
    /// The data of an old release that replaces the empty partitions.
    pub(crate) upgrade: Option<UpgradePlan>,
    /// Whether the faults begin while the cluster forms.
    pub(crate) troubled_from_the_start: bool,
    /// How long faults are injected.
    pub(crate) troubled: Duration,
    /// Maximum time between two faults, in milliseconds.
    pub(crate) between: u64,
    /// Kinds of faults to inject.
    pub(crate) troubles: Vec<Trouble>,
    /// Whether all machines lose power once more when everything is at rest.
    pub(crate) last_blackout: bool,
}

impl ClusterPlan {
    /// Returns the number of a host's zone.
    pub(crate) fn zone_of(&self, host: HostId) -> Option<u64> {
        host.0.checked_rem(self.zones)
    }

    /// Returns the plan of a seed, and the plan of the work.
    #[must_use]
    pub(crate) fn of(seed: u64) -> (Self, Plan) {
        let mut rng = Rng::new(seed, "cluster");
        let millis = Duration::from_millis;
        let chance = rng.pick(&[30, 60]);
        let some = TROUBLES.into_iter().filter(|_| rng.percent(chance));
        let mut troubles: Vec<Trouble> = some.collect();
        if troubles.is_empty() {
            troubles.push(Trouble::Crash);
        }
        let mut plan = Self {
            seed,
            nodes: rng.pick(&[3, 3, 3, 4, 5]),
            replicas: 3,
            tick: millis(rng.pick(&[1, 2, 2, 3])),
            latency: rng.pick(&[0, 1, 4]),
            zones: rng.pick(&[0, 0, 3]),
            election_timeout: millis(rng.pick(&[100, 160])),
            // The shortest is over during many faults, so that moves begin and are given up.
            replace_after: Duration::from_secs(rng.pick(&[
                1,
                5,
                if troubles.contains(&Trouble::Loss) {
                    5
                } else {
                    600
                },
            ])),
            keeps_log: rng.pick(&[false, false, true]),
            troubled_from_the_start: rng.percent(15),
            troubled: rng.millis(2_000, 6_000),
            between: rng.pick(&[400, 1_000, 2_000]),
            troubles,
            last_blackout: rng.percent(30),
            holds_log: rng.percent(40),
            auto_split: false,
            workers: None,
            task_queues: BTreeMap::new(),
            long: None,
            backup: None,
            upgrade: None,
        };
        if plan.zones > 0 && rng.percent(70) {
            plan.troubles.push(Trouble::Zone);
        }
        if rng.percent(60) {
            plan.troubles.push(Trouble::Split);
            plan.auto_split = plan.nodes <= 4 && rng.percent(5);
        }
        (plan, Plan::small(seed))
    }
}
