//! Runs in which cron schedules start the work, through the same faults as in other runs of a cluster.

use longhaul_cron::Overlap;

use super::plan::ClusterPlan;
use super::simulation::run_plan;
use crate::Outcome;
use crate::plan::{ClientOp, ClientScript, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// Runs the plan of a seed with a schedule for each overlap policy; `echo` prints the trace.
#[must_use]
pub fn run_with_schedules(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let mut rng = Rng::new(seed, "schedules");
    let (plan, work) = ClusterPlan::of(seed);
    let policies = [Overlap::Queue, Overlap::Skip, Overlap::Skip, Overlap::Allow];
    let stories = policies.into_iter().enumerate().map(|(number, overlap)| {
        let sleeps = format!("timers:1:{}", rng.between(1, 2_000));
        let input = rng.pick(&[&*sleeps, &*sleeps, "seq:1"]).to_owned();
        ClientScript {
            instance: format!("cron{number}"),
            begins: rng.millis(0, 500),
            after: None,
            deed: ClientOp::Schedule { input, overlap },
        }
    });
    let work = Plan {
        stories: stories.collect(),
        entities: Vec::new(),
        ..work
    };
    run_plan(plan, work, sabotage, echo)
}
