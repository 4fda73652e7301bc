//! Runs hello5 orchestrations with a client and workers on each node, as a load balancer would distribute them.

use std::{num::NonZeroUsize, time::Duration};

use longhaul_bench::{
    load::{
        Counts, Errors, Latency, Load, Pace, Run, Scenario, Window, connections_for, drive,
        worker_slots_for,
    },
    orchestrators::{self, Plan},
    output::{or_dash, ratio},
    servers::ScratchServer,
};
use longhaul_client::{
    Client, Worker,
    worker::{History, Slots},
};
use longhaul_process::Process;
use serde::Serialize;

use super::{ClusterArgs, background_load::background_load};

/// The connected clients and workers.
pub(super) struct Traffic<'a> {
    args: &'a ClusterArgs,
    clients: Vec<Client>,
    workers: Vec<Worker>,
}

/// The measurements under full load.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Throughput {
    pub(super) orchestrations: u64,
    pub(super) orchestrations_per_s: Option<f64>,
    latency_ms: Latency,
    errors: Errors,
    /// The CPU time of each node.
    server_cpu_us_per_orchestration: Vec<Option<f64>>,
}

/// The measurements of orchestrations that were started at a steady rate.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Fared {
    pub(super) latency_ms: Latency,
    pub(super) errors: Errors,
}

impl<'a> Traffic<'a> {
    pub(super) async fn start(
        args: &'a ClusterArgs,
        servers: impl IntoIterator<Item = &ScratchServer, IntoIter: ExactSizeIterator>,
    ) -> anyhow::Result<Self> {
        let servers = servers.into_iter();
        let mut traffic = Self {
            args,
            clients: Vec::new(),
            workers: Vec::new(),
        };
        let share = args.concurrency.get().div_ceil(servers.len().max(1));
        let connections = connections_for(NonZeroUsize::new(share).unwrap_or(NonZeroUsize::MIN));
        for server in servers {
            let endpoint = server.endpoint()?;
            let client = Client::connect_many(&endpoint, connections).await?;
            traffic.clients.push(client);
            for _ in 0..args.workers.get() {
                traffic.workers.push(Worker::start(
                    Client::connect(&endpoint).await?,
                    orchestrators::registry(),
                    // Each worker has enough slots for the whole load, because one of them may receive most of the work.
                    Slots::of_each(worker_slots_for(args.concurrency)),
                    History::Streamed,
                ));
            }
        }
        Ok(traffic)
    }

    /// Puts the servers under full load for `warmup`, then measures for `duration`. `processes` are the processes whose
    /// CPU time is measured.
    pub(super) async fn saturate(
        &self,
        processes: &[Option<Process>],
        warmup: Duration,
        duration: Duration,
    ) -> Throughput {
        let run = self.run();
        let load = Load {
            pace: Pace::closed(Window::starting_now(warmup, duration)),
            runners: self.args.concurrency,
            drain_max: self.args.timeout,
        };
        let cpu = || -> Vec<Option<Duration>> {
            let each = processes.iter();
            each.map(|process| process.and_then(Process::cpu)).collect()
        };
        let readings = drive(load, || run.runner(), cpu).await;
        let completed = readings.counts.completed as f64;
        let spent = readings.before.iter().zip(&readings.after);
        let us_each = spent.map(|(before, after)| {
            let spent = (*after)?.checked_sub((*before)?)?;
            ratio(spent.as_secs_f64() * 1e6, completed)
        });
        Throughput {
            orchestrations: readings.counts.completed,
            orchestrations_per_s: ratio(completed, readings.elapsed.as_secs_f64()),
            latency_ms: Latency::of(&readings.counts.latency_us),
            errors: Errors::of(&readings.counts),
            server_cpu_us_per_orchestration: us_each.collect(),
        }
    }

    /// Starts orchestrations at the rate `--rate` while `scene` runs.
    pub(super) async fn with_background_load<T>(
        &self,
        scene: impl Future<Output = T>,
    ) -> (T, Fared) {
        let run = self.run();
        let runner = run.runner();
        let (outcome, counts) = background_load(self.args.rate, runner, scene).await;
        (outcome, Fared::of(&counts))
    }

    pub(super) async fn stop(self) {
        for worker in self.workers {
            worker.stop().await;
        }
    }

    fn run(&self) -> Run {
        let plan = Plan {
            count: 5,
            ..Plan::default()
        };
        Run::new(
            self.clients.iter().cloned().map(Into::into).collect(),
            Scenario::Hello5,
            plan,
            0,
            self.args.timeout,
        )
    }
}

impl Throughput {
    /// Returns the CPU time per orchestration of all nodes together, µs.
    pub(super) fn cpu_us(&self) -> Option<f64> {
        self.server_cpu_us_per_orchestration.iter().copied().sum()
    }

    /// Returns the CPU time per orchestration of the busiest node, µs.
    pub(super) fn busiest_cpu_us(&self) -> Option<f64> {
        let each = self.server_cpu_us_per_orchestration.iter().copied();
        let known: Vec<f64> = each.collect::<Option<_>>()?;
        known.into_iter().reduce(f64::max)
    }

    pub(super) fn is_clean(&self) -> bool {
        self.orchestrations > 0 && self.errors.is_none()
    }

    pub(super) fn text(&self) -> String {
        let each = self.server_cpu_us_per_orchestration.iter();
        let each: Vec<String> = each.map(|cpu_us| or_dash(*cpu_us, "µs")).collect();
        format!(
            "{}, p50 {:.2}  p99 {:.2} ms, server CPU {} each{}",
            or_dash(self.orchestrations_per_s, "hello5/s"),
            self.latency_ms.p50,
            self.latency_ms.p99,
            each.join(" + "),
            failures(&self.errors)
        )
    }
}

impl Fared {
    fn of(counts: &Counts) -> Self {
        Self {
            latency_ms: Latency::of(&counts.latency_us),
            errors: Errors::of(counts),
        }
    }

    /// Returns the number of orchestrations that failed or did not finish.
    pub(super) fn failed(&self) -> u64 {
        self.errors.count + self.errors.unfinished
    }

    pub(super) fn text(&self) -> String {
        let Latency {
            p50,
            p99,
            max,
            count,
            ..
        } = self.latency_ms;
        let failures = failures(&self.errors);
        format!("p50 {p50:.2}  p99 {p99:.2}  max {max:.2} ms ({count}){failures}")
    }
}

fn failures(errors: &Errors) -> String {
    let kinds = errors.by_kind.iter();
    let kinds = kinds.map(|(kind, count)| format!(", {count} x {kind}"));
    let unfinished = (errors.unfinished > 0).then(|| format!(", {} unfinished", errors.unfinished));
    kinds.chain(unfinished).collect()
}

/// Returns latencies of which one half is 1 ms and the other half `p99` ms.
#[cfg(test)]
fn test_latency(p99: f64) -> Latency {
    Latency {
        p50: 1.0,
        p90: p99,
        p99,
        p999: p99,
        max: p99,
        mean: p99,
        count: 100,
    }
}

#[cfg(test)]
impl Throughput {
    /// Returns measurements without errors.
    pub(super) fn of_test(per_s: f64, cpu_us: &[f64]) -> Self {
        Self {
            orchestrations: per_s as u64,
            orchestrations_per_s: Some(per_s),
            latency_ms: test_latency(1.0),
            errors: Errors::default(),
            server_cpu_us_per_orchestration: cpu_us.iter().copied().map(Some).collect(),
        }
    }
}

#[cfg(test)]
impl Fared {
    /// Returns measurements without errors.
    pub(super) fn of_test(p99: f64) -> Self {
        Self {
            latency_ms: test_latency(p99),
            errors: Errors::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_cpu_needs_a_reading_of_every_node() {
        let mut throughput = Throughput::of_test(100.0, &[300.0, 500.0, 200.0]);
        assert_eq!(throughput.cpu_us(), Some(1_000.0));
        assert_eq!(throughput.busiest_cpu_us(), Some(500.0));
        throughput.server_cpu_us_per_orchestration[2] = None;
        assert_eq!(
            (throughput.cpu_us(), throughput.busiest_cpu_us()),
            (None, None)
        );
    }
}
