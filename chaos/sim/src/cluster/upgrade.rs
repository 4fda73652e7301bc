//! Runs that begin with the partitions of a release before the baseline.
//!
//! ```text
//!   form the cluster ─► end all processes ─► replace the partitions ─► start, with faults ─► check the level and the indexes
//!                                             old_release, disks        ambush
//! ```
//!
//! No node of this build serves below the baseline, so the engine alone produces the old log. The catalog and the format of the data
//! directories stay those of this build.

mod ambush;
mod disks;
mod old_release;

use std::time::Duration;

use longhaul_engine::TableFault;
use longhaul_storage::records::decode_partition_row;
use longhaul_storage::{PartitionTables, Store, keys};
use longhaul_types::{FeatureLevel, PartitionId};

pub(super) use self::ambush::Ambush;
use super::plan::ClusterPlan;
use super::quiescence::PLACEMENT_TIMEOUT;
use super::simulation::{Simulation, run_plan};
use crate::Outcome;
use crate::entities::ledger;
use crate::plan::{ClientOp, ClientScript, OrchestrationStep, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::trace_event::{Ending, Said};

const PROMISE: &str = "every partition reaches the baseline and builds its indexes";

/// Simulated time after the last fault in which all replicas must be upgraded.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(90);

/// The old levels, each with the name under which its runs count. A seed's remainder of 3 selects one.
const LEVELS: [(FeatureLevel, &str); 3] = [
    (FeatureLevel::V0_2, "upgraded from 0.2"),
    (FeatureLevel::V0_3, "upgraded from 0.3"),
    (FeatureLevel::V0_4, "upgraded from 0.4"),
];

/// Number of a ledger that other scripts do not use.
const OLD_LEDGER: u64 = 9;

/// The data with which a run begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpgradePlan {
    level: FeatureLevel,
    counts_as: &'static str,
    /// Index of the first script that begins on the old release. All later ones do, too.
    first_story: usize,
    /// Whether all work has ended on the old release, so that no client or worker causes a write.
    is_idle: bool,
}

/// The progress of a replica's upgrade, according to its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    BelowBaseline,
    Indexing,
    Done,
}

/// Runs the plan of a seed on partitions that an old release has filled; `echo` prints the trace.
#[must_use]
pub fn run_with_old_data(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let mut rng = Rng::new(seed, "upgrade");
    let (mut plan, mut work) = ClusterPlan::of(seed);
    let is_idle = rng.percent(20);
    if is_idle {
        work.stories.clear();
        work.entities.clear();
    }
    let (level, counts_as) = LEVELS[(seed % 3) as usize];
    plan.upgrade = Some(UpgradePlan {
        level,
        counts_as,
        first_story: work.stories.len(),
        is_idle,
    });
    // The partitions must stay as they were formed until their data is replaced.
    (plan.troubled_from_the_start, plan.auto_split) = (false, false);
    work.index_slice_rows = rng.pick(&[1, 1, 3, 2_048]);
    if is_idle {
        add_finished_work(&mut work, &mut rng);
    } else {
        add_unfinished_work(&mut work, &mut rng);
    }
    run_plan(plan, work, sabotage, echo)
}

fn add(work: &mut Plan, instance: &str, deed: ClientOp) {
    work.stories.push(ClientScript {
        instance: instance.to_owned(),
        begins: Duration::ZERO,
        after: None,
        deed,
    });
}

fn add_finished_work(work: &mut Plan, rng: &mut Rng) {
    for number in 0..rng.between(1, 12) {
        let input = rng.pick(&["seq:1", "fan:2", "family:1"]).to_owned();
        add(work, &format!("old-{number}"), ClientOp::Launch { input });
    }
}

fn add_unfinished_work(work: &mut Plan, rng: &mut Rng) {
    // The scripts that begin after the upgrade use this ledger, too.
    let shared = ledger(0);
    let inputs = [
        "hear:1".to_owned(),
        format!("seq:{}", rng.between(1, 3)),
        format!("fan:{}", rng.between(2, 6)),
        format!("timers:2:{}", rng.between(1, 4_000)),
        rng.pick(&["mix:2", "family:2"]).to_owned(),
        format!("call:{shared}:2"),
        format!("hold:leave:{shared}:0"),
    ];
    for (number, input) in inputs.into_iter().enumerate() {
        let deed = ClientOp::Run { input, delay: None };
        add(work, &format!("old-{number}"), deed);
    }
    let events = rng.between(2, 6);
    add(work, "old-0", ClientOp::Tell { events });

    let story = work.stories.len();
    let sayings = (0..rng.between(2, 6)).map(|number| {
        let delay = (number > 0 && rng.percent(30)).then(|| rng.millis(500, 5_000));
        // The order of delayed signals is not guaranteed, so each has a sender's name of its own.
        let tag = match delay {
            Some(_) => format!("client-{story}-{number}/0"),
            None => format!("client-{story}/{number}"),
        };
        let (name, whom) = ("add", None);
        let said = Said { name, tag, whom };
        OrchestrationStep { said, delay }
    });
    let (entity, sayings) = (ledger(OLD_LEDGER), sayings.collect());
    add(work, &entity, ClientOp::Signal { sayings });
    work.entities.push(entity);
}

impl Simulation {
    /// Ends all processes, and replaces their empty partitions with those of the old release.
    pub(super) fn install_old_data(&mut self, upgrade: UpgradePlan) {
        let is_formed = |it: &Self| it.check_placement().is_ok() && it.replicas_are_level();
        if !self.until(PLACEMENT_TIMEOUT, is_formed) {
            let text = format!("{:?}, without any faults", self.check_placement());
            return self.world.broken("the cluster forms", text);
        }
        let nodes = Vec::from_iter(self.processes().map(|(number, it)| (number, it.id)));
        let (_, process) = self.processes().next().expect("all are up");
        let catalog = process.catalog();
        drop(process);
        let mut rng = Rng::new(self.plan.seed, "old data");
        for number in 0..self.hosts.len() {
            self.end(number, Ending::Killed);
            self.hosts[number].starts = Some(self.now + rng.millis(0, 300));
        }
        let disks = nodes.into_iter().map(|(number, node)| {
            let machine = self.world.machine(self.hosts[number].machine);
            (node, machine.disk)
        });
        let disks = disks.collect();
        let written = old_release::run(&self.world, &self.stories, upgrade, &catalog.map, &mut rng)
            .and_then(|logs| disks::write(&self.world, &catalog, &disks, &logs, &mut rng));
        if let Err(error) = written {
            let text = format!("{error:#}");
            self.world.broken("old data can be written", text);
        }
    }

    /// Waits until all replicas are upgraded. Must be called before the final reads, because the export writes to idle partitions.
    pub(super) fn check_upgrade(&mut self, upgrade: UpgradePlan) {
        if self.until(UPGRADE_TIMEOUT, |it| it.find_old_replica().is_none()) {
            self.world.count(upgrade.counts_as);
            if upgrade.is_idle {
                self.world.count("upgraded while idle");
            }
        } else if let Some(text) = self.find_old_replica() {
            self.world.broken(PROMISE, text);
        }
    }

    /// Describes a replica that is missing or not upgraded.
    fn find_old_replica(&self) -> Option<String> {
        self.partitions().into_iter().find_map(|id| {
            let hosts = self.processes();
            let hosts = hosts.filter(|(_, it)| it.partitions().hosted(id).is_some());
            let stages = hosts.map(|(number, _)| (self.hosts[number].id, self.stage(number, id)));
            let stages = Vec::from_iter(stages);
            let are_done = stages.iter().all(|(_, it)| matches!(it, Ok(Stage::Done)));
            let is_upgraded = are_done && stages.len() >= self.plan.replicas;
            (!is_upgraded).then(|| format!("the replicas of partition {id} are {stages:?}"))
        })
    }

    /// Reads the stage of a replica, which the host must have.
    fn stage(&self, host: usize, id: PartitionId) -> Result<Stage, TableFault> {
        let disk = self.world.machine(self.hosts[host].machine).disk;
        let rows = disk.store.partition(id)?;
        let row = rows.get(keys::PARTITION)?.map(decode_partition_row);
        let state = row.map(|it| it.expect("the replica has written it").state);
        let Some(state) = state.filter(|it| it.level >= FeatureLevel::BASELINE) else {
            return Ok(Stage::BelowBaseline);
        };
        let unbuilt = rows.get(keys::search::STATE)?;
        let index = PartitionTables::open(rows, state, 0)?.index();
        let has_search_index = unbuilt.is_some_and(|it| it.is_empty());
        let has_waiting_index = index.is_some_and(|(_, state)| state.is_complete);
        Ok(match has_search_index && has_waiting_index {
            true => Stage::Done,
            false => Stage::Indexing,
        })
    }
}
