//! Measures how work is shared among workers and instances.

use std::collections::{BTreeMap, BTreeSet};
use std::num::{NonZeroU32, NonZeroUsize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use futures::future::join_all;
use longhaul_bench::{
    load::{Errors, Load, Pace, called, drive},
    orchestrators::{self, ECHO, Plan, SEQUENCE},
    output::{or_missing, ratio, rounded},
    servers::ScratchServer,
};
use longhaul_client::Client;
use longhaul_client::worker::{ActivityCall, Progress, Registry, Slots, Turn};
use longhaul_proto::sidecar::CreateInstanceRequest;
use serde::Serialize;
use tokio::sync::mpsc::channel;
use tokio::time::timeout;

use super::{CountsArgs, SLOTS, TIMEOUT, check, run_alone, start_worker};
use crate::rounds::{middle, repeat};
use crate::servers::nodes::Nodes;

/// Number of rounds in which few and many workers take turns, and of orchestrations in each.
const ROUNDS: NonZeroUsize = NonZeroUsize::new(5).expect("not zero");
const PER_ROUND: u64 = 200;

/// The busy worker: its slots, the duration of an activity, and the instances that compete for it.
const BUSY_SLOTS: NonZeroU32 = NonZeroU32::new(4).expect("not zero");
const ACTIVITY_TIME: Duration = Duration::from_millis(10);
const COMPETING: usize = 120;
/// Number of activities that each of them gets if all get the same.
const EQUAL_SHARE: usize = 10;
/// Number of activities after which they are counted, even if some instances have had none.
const BEGINNING_MAX: usize = 3 * COMPETING * EQUAL_SHARE;

/// Number of instances that are started at a time.
const STARTING: NonZeroUsize = NonZeroUsize::new(100).expect("not zero");

#[derive(Debug, Serialize)]
pub(super) struct Workers {
    few: usize,
    many: usize,
    /// CPU time of the server with many workers, divided by that with few, in the median round.
    server_cpu: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(super) struct Fairness {
    instances: usize,
    least_activities: u32,
    median_activities: u32,
    least_to_median: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(super) struct Backlog {
    instances: usize,
    turns_until_first_end: u64,
}

impl Workers {
    pub(super) async fn measure(args: &CountsArgs) -> anyhow::Result<Self> {
        let (few, many) = (args.workers.get().div_ceil(100), args.workers.get());
        let (mut nodes, mut workers) = (Vec::new(), Vec::new());
        for count in [few, many] {
            let node = Nodes::single(&args.scratch).await?;
            for _ in 0..count {
                let slots = Slots::of_each(SLOTS);
                workers.push(
                    start_worker(&node.servers()[0], orchestrators::registry(), slots).await?,
                );
            }
            run_alone(&node.servers()[0], PER_ROUND).await?;
            nodes.push(node);
        }
        let round = async |_| {
            let with_few = run_alone(&nodes[0].servers()[0], PER_ROUND).await?;
            let with_many = run_alone(&nodes[1].servers()[0], PER_ROUND).await?;
            let both = with_many.server_cpu_s.zip(with_few.server_cpu_s);
            Ok(both.and_then(|(many, few)| ratio(many, few)))
        };
        let rounds = repeat("workers", ROUNDS, round).await?;
        join_all(workers.into_iter().map(|it| it.stop())).await;
        for node in &mut nodes {
            node.stop().await?;
        }
        let server_cpu = middle(rounds, |round| *round).map(rounded);
        Ok(Self {
            few,
            many,
            server_cpu,
        })
    }

    pub(super) fn row(&self) -> (&'static str, String) {
        let (few, many, cpu) = (self.few, self.many, or_missing(self.server_cpu));
        (
            "workers",
            format!("{cpu} times the server's CPU time with {many} as with {few}"),
        )
    }
}

impl Fairness {
    pub(super) async fn measure(args: &CountsArgs) -> anyhow::Result<Self> {
        let mut cluster = Nodes::cluster(&args.scratch, Duration::ZERO).await?;
        let server = &cluster.servers()[0];
        start_instances(server, COMPETING, COMPETING * EQUAL_SHARE).await?;
        let (report, mut served) = channel(COMPETING * EQUAL_SHARE);
        let registry = orchestrators::registry().activity(ECHO, move |call: ActivityCall| {
            // Nothing counts any more after the measurement.
            let _ = report.try_send(call.instance_id);
            async move {
                tokio::time::sleep(ACTIVITY_TIME).await;
                Ok(call.input)
            }
        });
        let slots = Slots {
            activities: BUSY_SLOTS,
            ..Slots::of_each(SLOTS)
        };
        let worker = start_worker(server, registry, slots).await?;
        let mut next = async || {
            let instance = timeout(TIMEOUT, served.recv()).await.ok().flatten();
            instance.context("the worker gets no activities")
        };
        // Instances that have not begun are a backlog, which gives way to running ones. So counting waits until all have begun.
        let mut begun = BTreeSet::new();
        for _ in 0..BEGINNING_MAX {
            begun.insert(next().await?);
            if begun.len() == COMPETING {
                break;
            }
        }
        let mut by_instance: BTreeMap<String, u32> = BTreeMap::new();
        for _ in 0..COMPETING * EQUAL_SHARE {
            *by_instance.entry(next().await?).or_default() += 1;
        }
        worker.stop().await;
        cluster.stop().await?;
        Ok(Self::of(by_instance.into_values().collect()))
    }

    /// `activities` has the counts of the instances that got any.
    fn of(mut activities: Vec<u32>) -> Self {
        activities.resize(COMPETING, 0);
        activities.sort_unstable();
        let (least, median) = (activities[0], activities[COMPETING / 2]);
        Self {
            instances: COMPETING,
            least_activities: least,
            median_activities: median,
            least_to_median: ratio(least.into(), median.into()),
        }
    }

    pub(super) fn row(&self) -> (&'static str, String) {
        let Self {
            instances,
            least_activities,
            median_activities,
            ..
        } = self;
        let text = format!(
            "the least served of {instances} instances got {least_activities} activities, the median one {median_activities}"
        );
        ("fairness", text)
    }
}

impl Backlog {
    pub(super) async fn measure(args: &CountsArgs) -> anyhow::Result<Self> {
        let mut node = Nodes::single(&args.scratch).await?;
        let (server, instances) = (&node.servers()[0], args.backlog.get());
        start_instances(server, instances, 5).await?;
        let (report, mut ends) = channel(1);
        let registry = counting_turns(move |turns| {
            // Only the first end counts.
            let _ = report.try_send(turns);
        });
        let worker = start_worker(server, registry, Slots::of_each(SLOTS)).await?;
        let turns = timeout(10 * TIMEOUT, ends.recv()).await.ok().flatten();
        worker.stop().await;
        node.stop().await?;
        Ok(Self {
            instances,
            turns_until_first_end: turns.context("no instance has ended")?,
        })
    }

    pub(super) fn row(&self) -> (&'static str, String) {
        let (instances, turns) = (self.instances, self.turns_until_first_end);
        (
            "backlog",
            format!("{turns} turns until the first of {instances} instances ends"),
        )
    }
}

/// Returns a registry that calls `ended` in the last turn of each hello5, with the number of all turns so far.
fn counting_turns(ended: impl Fn(u64) + Send + Sync + 'static) -> Registry {
    let (usual, turns) = (orchestrators::registry(), AtomicU64::new(0));
    usual
        .clone()
        .orchestrator(SEQUENCE, move |turn: &Turn<'_>| {
            let turns = turns.fetch_add(1, Ordering::Relaxed) + 1;
            if Progress::of(turn).activities_completed == 5 {
                ended(turns);
            }
            let sequence = usual.find_orchestrator(SEQUENCE);
            sequence.map_or_else(Vec::new, |it| it.turn(turn))
        })
}

/// Starts instances that run `steps` activities in a row, and does not wait for them.
async fn start_instances(server: &ScratchServer, count: usize, steps: usize) -> anyhow::Result<()> {
    let client = Client::connect(&server.endpoint()?).await?;
    let input = Plan {
        count: steps,
        ..Plan::default()
    }
    .to_json();
    let started = Arc::new(AtomicU64::new(0));
    let runner = || {
        let (client, input, started) = (client.clone(), input.clone(), started.clone());
        move || {
            let request = CreateInstanceRequest {
                instance_id: started.fetch_add(1, Ordering::Relaxed).to_string(),
                name: SEQUENCE.to_owned(),
                input: Some(input.clone()),
                ..CreateInstanceRequest::default()
            };
            let client = client.clone();
            async move { client.start(request).await.map(drop).map_err(called) }
        }
    };
    let load = Load {
        pace: Pace::counted(count as u64),
        runners: STARTING,
        drain_max: TIMEOUT,
    };
    check(&Errors::of(&drive(load, runner, || ()).await.counts))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_without_an_activity_count() {
        let starved = Fairness::of(vec![12; COMPETING - 1]);
        assert_eq!(
            (starved.median_activities, starved.least_to_median),
            (12, Some(0.0))
        );
        let served = Fairness::of([vec![6], vec![12; COMPETING - 1]].concat());
        assert_eq!(served.least_to_median, Some(0.5));
    }
}
