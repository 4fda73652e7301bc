//! Runs in which all work is in a task queue.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_cluster::catalog::Command;
use longhaul_limiter::{Change, Definition, Limits, Rate, TenantKey, queue_name};
use longhaul_types::HubName;

use super::plan::{ClusterPlan, Trouble};
use super::simulation::{Simulation, run_plan};
use crate::Outcome;
use crate::plan::{ClientOp, ClientScript, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::world::HUB;

/// The faults after which no activity runs without a lease, so that workers must never count more than a limit.
const GENTLE_TROUBLES: [Trouble; 5] = [
    Trouble::Transfer,
    Trouble::Transfer,
    Trouble::Split,
    Trouble::Crash,
    Trouble::Clock,
];

const ORCHESTRATIONS: u64 = 24;

/// Time in which all nodes must have the task queue.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The limits that the workers of a run check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    /// The concurrency.
    Concurrency,
    /// The number of instances.
    Instances,
    /// The rate.
    Rate,
    /// None. The run has the usual work and faults of its seed, and all other promises must hold behind all kinds of limits.
    Nothing,
}

impl Counted {
    /// Returns the limits that are checked with a seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        match seed % 4 {
            0 => Self::Concurrency,
            1 => Self::Instances,
            2 => Self::Rate,
            _ => Self::Nothing,
        }
    }
}

/// Runs the plan of a seed with a task queue; `echo` prints the trace.
#[must_use]
pub fn run_limited(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (mut plan, mut work) = ClusterPlan::of(seed);
    let mut rng = Rng::new(seed, "task queue");
    let mut limits = Limits::default();
    let counted = Counted::of(seed);
    match counted {
        Counted::Concurrency => limits.concurrency = Some(rng.pick(&[1, 1, 2, 5])),
        Counted::Instances => limits.instances = Some(rng.pick(&[1, 2, 5])),
        Counted::Rate => limits.rate = Rate::new(rng.pick(&[20, 40]), 1),
        // Some orchestrations wait for others, so the limit for instances is out of reach.
        Counted::Nothing => {
            limits = Limits {
                concurrency: Some(rng.pick(&[2, 8])),
                instances: Some(1_000),
                rate: Rate::new(2_000, 1),
            };
        }
    }
    if counted != Counted::Nothing {
        plan.troubles = GENTLE_TROUBLES.to_vec();
        plan.between = 400;
        plan.replace_after = Duration::from_secs(600);
        work = Plan {
            counted_limits: Some(limits),
            trouble: 0,
            stories: (0..ORCHESTRATIONS).map(|it| script(it, &mut rng)).collect(),
            entities: Vec::new(),
            ..work
        };
    }
    plan.troubled_from_the_start = false;
    plan.task_queue = Some(Definition {
        limits,
        burst: (counted == Counted::Rate).then_some(1),
        tenant: rng.percent(50).then_some(TenantKey::Instance),
        ..Definition::default()
    });
    run_plan(plan, work, sabotage, echo)
}

fn script(number: u64, rng: &mut Rng) -> ClientScript {
    ClientScript {
        instance: format!("limited-{number}"),
        begins: rng.millis(0, 1_000),
        after: None,
        deed: ClientOp::Run {
            input: rng.pick(&["seq:2", "fan:4"]).to_owned(),
            delay: None,
        },
    }
}

impl Simulation {
    /// Creates the task hub and its task queue `default`, and waits until all nodes have them.
    pub(super) fn set_task_queue(&mut self, definition: Definition) {
        let hub = HubName::parse("default").expect("a name");
        let name = queue_name("default").expect("a name");
        let commands = [
            Command::CreateHub(hub.clone()),
            Command::ChangeQueues {
                hub: hub.clone(),
                base: None,
                change: Change {
                    queues: BTreeMap::from([(name, Some(definition))]),
                    pause: None,
                },
            },
        ];
        let (host, process) = self.processes().next().expect("all nodes are up");
        let running = self.hosts[host].running.as_ref().expect("it is up");
        drop(running.spawn(async move {
            for command in commands {
                while process.meta.propose(command.clone()).await.is_err() {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }));
        let all_have_it = self.until(TIMEOUT, |it| {
            it.processes().all(|(_, process)| {
                let catalog = process.catalog();
                catalog
                    .hubs
                    .get(&hub)
                    .is_some_and(|it| it.id == HUB && !it.queues.is_empty())
            })
        });
        if !all_have_it {
            let text = "not all nodes have the task queue".to_owned();
            self.world.broken("the cluster forms", text);
        }
    }
}
