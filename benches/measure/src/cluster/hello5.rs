//! Measures throughput and CPU time under full load, on a single node and on three nodes.

use longhaul_bench::{
    output::{Measured, Rows, ratio},
    servers::ScratchServer,
};
use serde::Serialize;

use super::{
    ClusterArgs,
    traffic::{Throughput, Traffic},
};
use crate::rounds::{Order, Ratio, Round};
use crate::servers::nodes::Nodes;

/// The measurements of the single node and of the cluster.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Both {
    /// Orchestrations per second of the cluster, divided by those of the single node.
    throughput: Option<f64>,
    /// CPU time per orchestration of all nodes together, divided by that of the single node.
    server_cpu: Option<f64>,
    single: Throughput,
    cluster: Throughput,
}

pub(super) async fn round(
    args: &ClusterArgs,
    single_and_cluster: [&Nodes; 2],
    order: Order,
) -> anyhow::Result<Both> {
    let [first, second] = order.of(single_and_cluster);
    let seen = [
        saturated(args, first, first.servers()).await?,
        saturated(args, second, second.servers()).await?,
    ];
    let [single, cluster] = order.of(seen);
    Ok(Both::of(single, cluster))
}

/// Measures `nodes` under full load. Clients and workers connect only to `entrances`.
pub(super) async fn saturated(
    args: &ClusterArgs,
    nodes: &Nodes,
    entrances: impl IntoIterator<Item = &ScratchServer, IntoIter: ExactSizeIterator>,
) -> anyhow::Result<Throughput> {
    let traffic = Traffic::start(args, entrances).await?;
    let seen = traffic
        .saturate(&nodes.processes(), args.warmup, args.duration)
        .await;
    traffic.stop().await;
    Ok(seen)
}

impl Both {
    fn of(single: Throughput, cluster: Throughput) -> Self {
        let to_single = |figure: fn(&Throughput) -> Option<f64>| {
            let both = figure(&cluster).zip(figure(&single));
            both.and_then(|(cluster, single)| ratio(cluster, single))
        };
        Self {
            throughput: to_single(|seen| seen.orchestrations_per_s),
            server_cpu: to_single(Throughput::cpu_us),
            single,
            cluster,
        }
    }
}

impl Round for Both {
    fn ratios(&self) -> Vec<Ratio> {
        vec![
            Ratio {
                label: "hello5: throughput",
                value: self.throughput,
                of: "of a single node's",
            },
            Ratio {
                label: "  CPU of all nodes",
                value: self.server_cpu,
                of: "of a single node's, for one orchestration",
            },
        ]
    }
}

impl Measured for Both {
    fn rows(&self) -> Rows {
        vec![
            ("  single node", self.single.text()),
            ("  three nodes", self.cluster.text()),
        ]
    }

    fn is_clean(&self) -> bool {
        self.single.is_clean() && self.cluster.is_clean()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_compared_with_the_single_node() {
        let single = Throughput::of_test(1_000.0, &[400.0]);
        let cluster = Throughput::of_test(500.0, &[300.0, 500.0, 200.0]);
        let both = Both::of(single, cluster);
        assert_eq!((both.throughput, both.server_cpu), (Some(0.5), Some(2.5)));
        assert!(both.is_clean());
        assert!(!Both::of(Throughput::of_test(0.0, &[1.0]), both.cluster).is_clean());
    }
}
