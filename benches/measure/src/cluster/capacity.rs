//! Measures whether nodes share the work: the same load while one, two or all nodes lead partitions.
//!
//! Clients and workers are connected only to the nodes that lead. The others are drained, so they are not ready, and a
//! load balancer would not send clients to them.

use longhaul_bench::output::{Measured, Rows, ratio};
use serde::Serialize;

use super::{ClusterArgs, hello5, traffic::Throughput};
use crate::rounds::{Order, Ratio, Round};
use crate::servers::{
    leaders::{self, Lead},
    nodes::Nodes,
};

/// The measurements with one, two and three leading nodes.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Shared {
    /// CPU time per orchestration of the busiest node while two nodes lead, divided by that of a node that leads alone.
    two_to_one: Option<f64>,
    /// The same ratio while all three nodes lead.
    three_to_one: Option<f64>,
    one: Throughput,
    two: Throughput,
    three: Throughput,
}

pub(super) async fn round(
    args: &ClusterArgs,
    nodes: &Nodes,
    order: Order,
) -> anyhow::Result<Shared> {
    let [first, second, third] = order.of([Lead::Some(1), Lead::Some(2), Lead::All]);
    let seen = [
        led_by(first, args, nodes).await?,
        led_by(second, args, nodes).await?,
        led_by(third, args, nodes).await?,
    ];
    let [one, two, three] = order.of(seen);
    Ok(Shared::of(one, two, three))
}

async fn led_by(lead: Lead, args: &ClusterArgs, nodes: &Nodes) -> anyhow::Result<Throughput> {
    let leading = leaders::arrange(&mut nodes.admin().await?, lead).await?;
    hello5::saturated(args, nodes, nodes.named(&leading)).await
}

impl Shared {
    fn of(one: Throughput, two: Throughput, three: Throughput) -> Self {
        let to_one = |shared: &Throughput| {
            let both = shared.busiest_cpu_us().zip(one.busiest_cpu_us());
            both.and_then(|(shared, one)| ratio(shared, one))
        };
        Self {
            two_to_one: to_one(&two),
            three_to_one: to_one(&three),
            one,
            two,
            three,
        }
    }
}

impl Round for Shared {
    fn ratios(&self) -> Vec<Ratio> {
        let of = "of the CPU of a node that leads alone, for one orchestration";
        vec![
            Ratio {
                label: "capacity: busiest of three",
                value: self.three_to_one,
                of,
            },
            Ratio {
                label: "  busiest of two",
                value: self.two_to_one,
                of,
            },
        ]
    }
}

impl Measured for Shared {
    fn rows(&self) -> Rows {
        vec![
            ("  one leads", self.one.text()),
            ("  two lead", self.two.text()),
            ("  three lead", self.three.text()),
        ]
    }

    fn is_clean(&self) -> bool {
        [&self.one, &self.two, &self.three]
            .into_iter()
            .all(Throughput::is_clean)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_nodes_are_compared() {
        let shared = Shared::of(
            Throughput::of_test(10.0, &[1_000.0, 200.0, 200.0]),
            Throughput::of_test(10.0, &[500.0, 600.0, 200.0]),
            Throughput::of_test(10.0, &[400.0, 450.0, 430.0]),
        );
        assert_eq!(
            (shared.two_to_one, shared.three_to_one),
            (Some(0.6), Some(0.45))
        );
        assert!(shared.is_clean());
    }
}
