//! Plan of a run with one fault that lasts for minutes. Its work comes in bursts, and singly between and after them, because
//! steady work would make up for every lost wake-up.
//!
//! ```text
//!   fault      ├───────────────────────────────────────┤
//!   work    ███    ·      ███     ·          ·             ·
//!           0 s                                       90 s     quiet ─► all faults end
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_engine::seal::Seal;
use longhaul_limiter::{Definition, Limits, Rate};

use super::network::HostId;
use super::plan::ClusterPlan;
use super::simulation::QUIET_TICK;
use crate::invariants::{JOBS, MAILS, PAYMENTS};
use crate::orchestrations::{ACTIVITIES, CHARGE, JOB, MAIL, ORCHESTRATIONS};
use crate::plan::{ClientOp, ClientScript, Plan, Quirk};
use crate::rng::Rng;
use crate::workers::WorkerPlan;

/// A task queue without work.
pub(super) const OTHER: &str = "other";

/// Time after the last start in which nothing happens. It is longer than the excuses of faults.
const QUIET: Duration = Duration::from_secs(16);

/// The same after a frozen worker goes on, whose stream may stay stalled.
const QUIET_AFTER_THAW: Duration = Duration::from_secs(50);

/// A fault that lasts for minutes, or for longer than a timeout. Those of machines strike the node of the first worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LongFault {
    /// Two nodes are cut off from each other.
    Cut,
    /// Syncs take about a second, while partitions split.
    SlowDisk,
    /// The first worker does nothing for longer than the timeout for turns.
    FrozenWorker,
    /// Task queues are changed, paused and resumed.
    Changes,
    /// Workers give some items back, every time.
    Rejections,
    /// Syncs take so long that the log counts as stalled.
    StalledDisk,
    /// Links lose every second notice of work.
    LostNotices,
    /// A node is without power.
    Outage,
}

impl LongFault {
    const ALL: [Self; 8] = [
        Self::Cut,
        Self::SlowDisk,
        Self::FrozenWorker,
        Self::Changes,
        Self::Rejections,
        Self::StalledDisk,
        Self::LostNotices,
        Self::Outage,
    ];

    /// Returns the fault of a seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        Self::ALL[(seed % Self::ALL.len() as u64) as usize]
    }
}

/// Returns whether the long run of a seed has one node.
#[must_use]
pub fn is_single_node(seed: u64) -> bool {
    let needs_cluster = [LongFault::Cut, LongFault::LostNotices, LongFault::Outage];
    !needs_cluster.contains(&LongFault::of(seed)) && seed % 3 == 2
}

/// The faults of a long run. Times count from the beginning of the scripts.
#[derive(Clone, Debug)]
pub(crate) struct LongPlan {
    pub(super) fault: LongFault,
    /// The host of the first worker.
    pub(super) host: HostId,
    pub(super) begins: Duration,
    pub(super) ends: Duration,
    /// When the quiet after the fault ends.
    pub(super) heals: Duration,
    /// The node that leads all partitions, because the others are drained.
    pub(super) only_leader: Option<HostId>,
    /// When partitions are split, in order.
    pub(super) splits: Vec<Duration>,
    /// The task queues that change while the fault lasts. One that is listed twice changes twice as often.
    pub(super) changed: Vec<&'static str>,
    /// The operator's other actions while the fault lasts, in order.
    pub(super) steps: Vec<(Duration, Step)>,
}

/// An action of the operator.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Starts a worker at a node.
    Employ(HostId, WorkerPlan),
    /// Seals or unseals all partitions.
    Seal(Seal),
    /// Pauses or resumes the default task queue.
    Pause(bool),
}

/// Returns the plan of a seed's long run, and the plan of its work.
pub(super) fn of(seed: u64) -> (ClusterPlan, Plan) {
    let mut rng = Rng::new(seed, "long run");
    let nodes = if is_single_node(seed) {
        1
    } else if LongFault::of(seed) == LongFault::Changes {
        4
    } else {
        rng.pick(&[3, 3, 3, 3, 3, 4])
    };
    let mut long = LongPlan::new(LongFault::of(seed), nodes, &mut rng);
    let scripts = Scripts::of(&long, &mut rng);
    let last_start = scripts.all.iter().map(|it| it.begins).max();
    long.heals = long.heals.max(last_start.unwrap_or_default() + QUIET);
    let work = Plan {
        partitions: match long.fault {
            // A split then moves many of the activities that run.
            LongFault::SlowDisk => rng.pick(&[1, 2]),
            _ => rng.pick(&[2, 4, 4]),
        },
        segment_bytes: 128 << 10,
        checkpoint_interval: Duration::from_secs(rng.pick(&[2, 10])),
        queue_bytes_max: 64 << 20,
        trouble: 0,
        padding: 0,
        stories: scripts.all,
        quirks: scripts.quirks,
        entities: vec![],
        watches_workers: true,
        // One step in transit, and one that the clock of the trace advances at once.
        time_error: 2 * QUIET_TICK,
        hosted_interval: Duration::from_millis(200),
        ..Plan::small(seed)
    };
    let plan = ClusterPlan {
        nodes,
        replicas: if nodes == 1 { 1 } else { 3 },
        tick: Duration::from_millis(5),
        zones: 0,
        election_timeout: Duration::from_secs(1),
        replace_after: Duration::from_secs(600),
        auto_split: false,
        workers: Some(workers(&long, nodes, &mut rng)),
        task_queues: task_queues(&mut rng),
        long: Some(long),
        troubled_from_the_start: false,
        troubles: vec![],
        last_blackout: false,
        ..ClusterPlan::of(seed).0
    };
    (plan, work)
}

impl LongPlan {
    fn new(fault: LongFault, nodes: u64, rng: &mut Rng) -> Self {
        let (begins, lasts, quiet) = match fault {
            LongFault::FrozenWorker => {
                (rng.millis(1_000, 3_000), (16_000, 40_000), QUIET_AFTER_THAW)
            }
            _ => (rng.millis(1_000, 5_000), (60_000, 130_000), QUIET),
        };
        let ends = begins + rng.millis(lasts.0, lasts.1);
        let split_percent = match fault {
            LongFault::FrozenWorker => 0,
            LongFault::SlowDisk => 100,
            _ => 20,
        };
        let splits = [(0, 4_000), (15_000, 30_000)].into_iter();
        let splits = splits.filter_map(|(low, high)| {
            let at = begins + rng.millis(low, high);
            rng.percent(split_percent).then_some(at)
        });
        let splits = splits.collect();
        let host = HostId(rng.between(1, nodes));
        let other = HostId(host.0 % nodes + 1);
        let (leader, one_leader_percent) = match fault {
            LongFault::FrozenWorker => (other, 80),
            LongFault::SlowDisk => (host, 70),
            LongFault::StalledDisk | LongFault::Outage => (host, 0),
            _ => (other, 30),
        };
        let all_queues = vec![JOBS, PAYMENTS, MAILS, OTHER, OTHER];
        Self {
            fault,
            host,
            begins,
            ends,
            heals: ends + quiet,
            only_leader: (nodes == 3 && rng.percent(one_leader_percent)).then_some(leader),
            splits,
            changed: match fault {
                LongFault::Changes if rng.percent(50) => vec![OTHER],
                LongFault::Changes => all_queues,
                _ if rng.percent(15) => all_queues,
                _ => vec![],
            },
            steps: vec![],
        }
    }
}

/// Returns one to four workers. The first accepts everything, and is often the only one for activities.
fn workers(long: &LongPlan, nodes: u64, rng: &mut Rng) -> Vec<(HostId, WorkerPlan)> {
    let freezes = long.fault == LongFault::FrozenWorker;
    let all_names = || ORCHESTRATIONS.into_iter().chain(ACTIVITIES);
    let first = WorkerPlan {
        names: rng.percent(50).then(|| all_names().collect()),
        rejects: true,
        freezes_for: freezes.then(|| long.ends - long.begins),
        ..WorkerPlan::default()
    };
    let others = match long.fault {
        LongFault::FrozenWorker => rng.pick(&[1, 1, 2]),
        LongFault::SlowDisk => rng.between(1, 3),
        LongFault::Cut => rng.pick(&[0, 0, 0, 1, 2]),
        _ => rng.pick(&[0, 0, 1, 2, 3]),
    };
    let mut workers = vec![(long.host, first)];
    for _ in 0..others {
        let names: Vec<_> = match rng.below(5) {
            _ if freezes && rng.percent(80) => ORCHESTRATIONS.to_vec(),
            0 => ORCHESTRATIONS.to_vec(),
            1 => ACTIVITIES.to_vec(),
            2 => all_names().filter(|_| rng.percent(50)).collect(),
            _ => vec![],
        };
        let plan = WorkerPlan {
            names: (!names.is_empty()).then_some(names),
            rejects: rng.percent(60),
            // So the first one gets the turn at which it freezes.
            starts_after: Duration::from_secs(if freezes { 12 } else { 0 }),
            ..WorkerPlan::default()
        };
        workers.push((HostId(rng.between(1, nodes)), plan));
    }
    workers
}

fn task_queues(rng: &mut Rng) -> BTreeMap<&'static str, Definition> {
    let queue = |kind: WorkKind, name: &str, limits: Limits| {
        let mut definition = Definition {
            limits,
            burst: limits.rate.map(|_| 1),
            ..Definition::default()
        };
        definition.names[kind as usize].push(name.to_owned());
        definition
    };
    let jobs = Limits {
        instances: Some(rng.pick(&[1, 2, 3])),
        ..Limits::default()
    };
    let payments = Limits {
        concurrency: Some(rng.pick(&[2, 4, 8])),
        ..Limits::default()
    };
    let mails = Limits {
        rate: Rate::new(rng.pick(&[15, 120]), 60),
        ..Limits::default()
    };
    BTreeMap::from([
        (JOBS, queue(WorkKind::Orchestration, JOB, jobs)),
        (PAYMENTS, queue(WorkKind::Activity, CHARGE, payments)),
        (MAILS, queue(WorkKind::Activity, MAIL, mails)),
        (
            OTHER,
            queue(WorkKind::Activity, "unused", Limits::default()),
        ),
    ])
}

/// The scripts of a run, and the quirks of their instances.
#[derive(Default)]
struct Scripts {
    all: Vec<ClientScript>,
    quirks: BTreeMap<String, Quirk>,
}

impl Scripts {
    fn of(long: &LongPlan, rng: &mut Rng) -> Self {
        let mut scripts = Self::default();
        if long.fault == LongFault::FrozenWorker {
            scripts.add("seq:0", long.begins, Some(Quirk::Freezes));
            // The turn is taken over after 10 to 15 s, and its stream is stalled for 40 s.
            scripts.add_single(long.begins + rng.millis(16_000, 45_000), rng);
            return scripts;
        }
        if long.fault == LongFault::Rejections || rng.percent(10) {
            for _ in 0..rng.between(1, 3) {
                let quirk = Quirk::Rejected(WorkKind::Orchestration);
                scripts.add("job:1", Duration::ZERO, Some(quirk));
            }
            let quirk = Quirk::Rejected(WorkKind::Activity);
            scripts.add(rng.pick(&["seq:1", "pay:1"]), Duration::ZERO, Some(quirk));
        }
        scripts.add_burst(long.fault, Duration::ZERO, rng);
        if long.fault == LongFault::Changes {
            for _ in 0..10 {
                scripts.add("job:1", long.begins, None);
            }
        }
        if rng.percent(30) {
            scripts.add_burst(long.fault, long.begins + rng.millis(15_000, 40_000), rng);
        }
        let mut at = long.begins + rng.millis(11_000, 20_000);
        while at < long.ends {
            scripts.add_single(at, rng);
            at += rng.millis(10_000, 40_000);
        }
        scripts.add_single(long.ends + rng.millis(0, 15_000), rng);
        scripts
    }

    /// Adds more work for some task queues than their limits let through.
    fn add_burst(&mut self, fault: LongFault, at: Duration, rng: &mut Rng) {
        if fault == LongFault::Rejections || rng.percent(40) {
            let suspended_percent = rng.pick(&[0, 0, 40]);
            for _ in 0..rng.between(5, 9) {
                let quirk = rng.percent(suspended_percent).then_some(Quirk::Suspended);
                self.add("job:1", at + rng.millis(0, 1_000), quirk);
            }
        }
        if fault == LongFault::SlowDisk || rng.percent(40) {
            for _ in 0..rng.between(3, 5) {
                self.add("pay:3", at + rng.millis(0, 1_000), None);
            }
        }
        if rng.percent(25) {
            self.add("mail:4", at + rng.millis(0, 1_000), None);
        }
    }

    fn add_single(&mut self, at: Duration, rng: &mut Rng) {
        let input = rng.pick(&["seq:1", "seq:1", "seq:1", "job:1", "pay:1", "mail:1"]);
        self.add(input, at, None);
    }

    fn add(&mut self, input: &str, begins: Duration, quirk: Option<Quirk>) {
        let instance = format!("long-{}", self.all.len());
        self.quirks.extend(quirk.map(|it| (instance.clone(), it)));
        self.all.push(ClientScript {
            instance,
            begins,
            after: None,
            deed: ClientOp::Launch {
                input: input.to_owned(),
            },
        });
    }
}
