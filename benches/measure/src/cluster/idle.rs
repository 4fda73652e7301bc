//! Measures the CPU usage of three nodes without clients.

use std::time::Duration;

use anyhow::Context;
use longhaul_bench::output::{Measured, Rows, rounded};
use longhaul_process::Process;
use serde::Serialize;
use tokio::time::sleep;

use super::ClusterArgs;
use crate::rounds::{Ratio, Round};
use crate::servers::nodes::Nodes;

/// CPU usage without clients.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Idleness {
    /// CPU usage of all nodes together, in percent of one core.
    cpu_percent: f64,
    /// CPU usage of each node, in percent of one core.
    each_percent: Vec<f64>,
}

pub(super) async fn round(args: &ClusterArgs, nodes: &Nodes) -> anyhow::Result<Idleness> {
    sleep(args.warmup).await;
    let before = cpu(nodes)?;
    sleep(args.duration).await;
    let spent = before.iter().zip(cpu(nodes)?);
    let spent = spent.map(|(before, after)| after.saturating_sub(*before));
    Ok(Idleness::of(&spent.collect::<Vec<_>>(), args.duration))
}

fn cpu(nodes: &Nodes) -> anyhow::Result<Vec<Duration>> {
    let processes = nodes.processes().into_iter();
    let each = processes.map(|process| process.and_then(Process::cpu));
    each.collect::<Option<_>>()
        .context("cannot read the CPU of the nodes")
}

impl Idleness {
    fn of(spent: &[Duration], within: Duration) -> Self {
        let percent = |spent: Duration| rounded(100.0 * spent.as_secs_f64() / within.as_secs_f64());
        Self {
            cpu_percent: percent(spent.iter().sum()),
            each_percent: spent.iter().copied().map(percent).collect(),
        }
    }
}

impl Round for Idleness {
    fn ratios(&self) -> Vec<Ratio> {
        vec![Ratio {
            label: "idle: CPU of all nodes",
            value: Some(self.cpu_percent),
            of: "% of one core",
        }]
    }
}

impl Measured for Idleness {
    fn rows(&self) -> Rows {
        Rows::new()
    }

    fn is_clean(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_one_core_add_up() {
        let spent = [100, 50, 150].map(Duration::from_millis);
        let idleness = Idleness::of(&spent, Duration::from_secs(10));
        assert_eq!(idleness.cpu_percent, 3.0);
        assert_eq!(idleness.each_percent, [1.0, 0.5, 1.5]);
    }
}
