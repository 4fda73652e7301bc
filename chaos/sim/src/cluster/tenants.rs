//! Runs with many tenants that have instance limits, and more waiting work than the leaders keep in memory.
//!
//! ```text
//!   starts   ████
//!   workers     ├─ old ──────────┤            it may give back the first turns of two tenants
//!                                ├─ new ──────────────────────────►
//!   pause    ├─────┤
//!   seal                  ├─────┤
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_engine::seal::Seal;
use longhaul_limiter::{DEFAULT_QUEUE, Definition, Limits, TenantKey};

use super::long_plan::{self, LongFault, LongPlan, Step};
use super::network::HostId;
use super::plan::ClusterPlan;
use super::simulation::run_plan;
use crate::Outcome;
use crate::invariants::TENANT_SEPARATOR;
use crate::plan::{ClientOp, ClientScript, Plan, Quirk};
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::workers::WorkerPlan;

/// Enough that no work waits for a slot.
const SLOTS: u8 = 64;

/// The time between two starts of a tenant.
const START_INTERVAL: Duration = Duration::from_millis(500);

/// When the seal begins and ends, counted from the arrival of the first worker. No client starts an instance meanwhile.
const SEAL: [Duration; 2] = [Duration::from_secs(12), Duration::from_secs(20)];

/// When a pause ends, counted from the same time. It begins together with the first starts.
const RESUMES_AFTER: Duration = Duration::from_secs(4);

/// Runs the plan of a seed with tenants; `echo` prints the trace.
#[must_use]
pub fn run_with_tenants(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    run(seed, &[1, 1, 2], sabotage, echo)
}

/// Does the same with a limit of two instances per tenant, under which they may begin in any order.
#[must_use]
pub fn run_with_unordered_tenants(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    run(seed, &[2], sabotage, echo)
}

/// The seed chooses one of the `limits`.
fn run(seed: u64, limits: &[u32], sabotage: Sabotage, echo: bool) -> Outcome {
    let mut rng = Rng::new(seed, "tenants");
    let (plan, work) = long_plan::of(seed);
    let nodes = rng.pick(&[1, 3, 3]);
    let has_rejections = seed % 3 == 2;
    let old_arrives = Duration::from_secs(rng.pick(&[0, 4]));
    let new_arrives = old_arrives + rng.millis(22_000, 30_000);
    let scripts = Scripts::of(has_rejections, [old_arrives, new_arrives], &mut rng);

    let mut steps = workers([old_arrives, new_arrives], nodes, &mut rng);
    if rng.percent(50) {
        let seals = [Seal::Sealed(1), Seal::Open].map(Step::Seal);
        steps.extend(SEAL.map(|at| old_arrives + at).into_iter().zip(seals));
    }
    if seed % 4 == 1 {
        steps.push((Duration::ZERO, Step::Pause(true)));
        steps.push((old_arrives + RESUMES_AFTER, Step::Pause(false)));
    }
    steps.sort_by_key(|(at, _)| *at);
    let ends = new_arrives + Duration::from_secs(if has_rejections { 100 } else { 40 });
    let long = LongPlan {
        fault: LongFault::Rejections,
        host: HostId(1),
        begins: Duration::ZERO,
        ends,
        heals: ends,
        only_leader: None,
        splits: Vec::from_iter(rng.percent(20).then(|| rng.millis(5_000, 30_000))),
        changed: vec![],
        steps,
    };
    let plan = ClusterPlan {
        nodes,
        replicas: if nodes == 1 { 1 } else { 3 },
        workers: Some(vec![]),
        task_queues: [(DEFAULT_QUEUE, task_queue(rng.pick(limits)))].into(),
        long: Some(long),
        ..plan
    };
    let work = Plan {
        partitions: rng.pick(&[1, 2, 4]),
        checkpoint_interval: Duration::from_millis(rng.pick(&[300, 2_000])),
        stories: scripts.all,
        quirks: scripts.quirks,
        has_tenants: true,
        given_back_items: Some(rng.pick(&[1, 2])),
        ..work
    };
    run_plan(plan, work, sabotage, echo)
}

fn task_queue(instances: u32) -> Definition {
    Definition {
        tenant: Some(TenantKey::IdPrefix(TENANT_SEPARATOR.to_owned())),
        tenant_limits: Limits {
            instances: Some(instances),
            ..Limits::default()
        },
        ..Definition::default()
    }
}

/// Returns the arrivals of an old worker, and of a new one that replaces it or joins it.
fn workers(arrivals: [Duration; 2], nodes: u64, rng: &mut Rng) -> Vec<(Duration, Step)> {
    let old = WorkerPlan {
        rejects: true,
        stops_after: rng.percent(60).then(|| arrivals[1] - arrivals[0]),
        slots: Some(SLOTS),
        ..WorkerPlan::default()
    };
    let new = WorkerPlan {
        has_schedules: true,
        slots: Some(SLOTS),
        ..WorkerPlan::default()
    };
    let steps = [old, new].map(|it| Step::Employ(HostId(rng.between(1, nodes)), it));
    arrivals.into_iter().zip(steps).collect()
}

#[derive(Default)]
struct Scripts {
    all: Vec<ClientScript>,
    quirks: BTreeMap<String, Quirk>,
}

impl Scripts {
    fn of(has_rejections: bool, [old, new]: [Duration; 2], rng: &mut Rng) -> Self {
        let mut scripts = Self::default();
        if has_rejections {
            // The first tenant stays at its limit, so its items must not hide those of the second.
            scripts.add("acme", Duration::ZERO, &["stay:1"; 8]);
            scripts.add("zeta", Duration::from_secs(2), &["seq:1"; 4]);
            let rejected = Quirk::Rejected(WorkKind::Orchestration);
            let instances = scripts.all.iter().map(|it| (it.instance.clone(), rejected));
            scripts.quirks = instances.collect();
        }
        for number in 0..if has_rejections {
            2
        } else {
            rng.between(6, 14)
        } {
            let sleeps = format!("timers:1:{}", rng.between(8_000, 45_000));
            let first = rng.pick(&[&*sleeps, &*sleeps, "seq:1"]);
            let inputs = [first, rng.pick(&[&*sleeps, "seq:1"]), "seq:1"];
            scripts.add(&format!("customer{number}"), rng.millis(0, 1_000), &inputs);
        }
        // Both timers become due during the seal.
        scripts.add("race", old + Duration::from_secs(2), &["race:12000:15000"]);
        scripts.add(
            "schedule",
            new + Duration::from_secs(2),
            &["scheduled:1"; 2],
        );
        scripts
    }

    fn add(&mut self, tenant: &str, begins: Duration, inputs: &[&str]) {
        for (number, input) in (0..).zip(inputs) {
            self.all.push(ClientScript {
                instance: format!("{tenant}{TENANT_SEPARATOR}{number}"),
                begins: begins + START_INTERVAL * number,
                after: None,
                deed: ClientOp::Launch {
                    input: (*input).to_owned(),
                },
            });
        }
    }
}
