//! Runs in which all work is in a task queue.

use std::time::Duration;

use longhaul_limiter::{DEFAULT_QUEUE, Definition, Limits, Rate, TenantKey};

use super::plan::{ClusterPlan, Trouble};
use super::simulation::run_plan;
use crate::Outcome;
use crate::plan::{ClientOp, ClientScript, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// The faults after which no activity runs without a lease, so that workers must never count more than a limit.
const GENTLE_TROUBLES: [Trouble; 5] = [
    Trouble::Transfer,
    Trouble::Transfer,
    Trouble::Split,
    Trouble::Crash,
    Trouble::Clock,
];

const ORCHESTRATIONS: u64 = 24;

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
            watches_workers: true,
            trouble: 0,
            stories: (0..ORCHESTRATIONS).map(|it| script(it, &mut rng)).collect(),
            entities: Vec::new(),
            ..work
        };
    }
    plan.troubled_from_the_start = false;
    let definition = Definition {
        limits,
        burst: (counted == Counted::Rate).then_some(1),
        tenant: rng.percent(50).then_some(TenantKey::Instance),
        ..Definition::default()
    };
    plan.task_queues.insert(DEFAULT_QUEUE, definition);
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
