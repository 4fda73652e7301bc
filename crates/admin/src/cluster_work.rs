//! The workers and work items of the whole cluster, for the Admin service and for autoscalers.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_all;
use longhaul_dispatch::WorkSelector;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::HubId;
use tokio::sync::watch;
use wire::node_answer::Kind as NodeResponse;
use wire::node_request::Kind as Question;

use super::cluster_source::Cluster;
use super::nodes::Nodes;
use super::work;

/// How often a node that does not respond is asked again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often, and after which pause, the nodes are asked again while two of them list the same partition.
const REPEATS_MAX: usize = 3;
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

type Reports = Vec<(NodeId, Option<wire::Work>)>;

/// Asks all nodes for their work. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClusterWork {
    pub(super) node: NodeId,
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) nodes: Nodes,
    /// The members of the cluster; `None` on a node that runs alone.
    pub(super) changes: Option<watch::Receiver<BTreeSet<NodeId>>>,
}

impl ClusterWork {
    /// Returns every member of the cluster. Includes nodes that are down, so that it can be told which of them did not respond.
    pub(super) fn members(&self) -> Vec<NodeId> {
        let catalog = self.cluster.copy();
        let members = catalog.as_ref().map(|catalog| catalog.members.present());
        let mut members: Vec<NodeId> = members.into_iter().flatten().map(|(id, _)| id).collect();
        if !members.contains(&self.node) {
            members.push(self.node);
        }
        members
    }

    /// Returns the connected workers and the backlog of a task hub; of all, if `hub_id` is 0. The leaders of partitions have
    /// both in memory.
    pub(crate) async fn of_hub(&self, hub_id: u32) -> wire::Work {
        self.of_nodes(&self.members(), hub_id).await
    }

    /// Returns the same, as far as these nodes know it.
    pub(super) async fn of_nodes(&self, nodes: &[NodeId], hub_id: u32) -> wire::Work {
        work::together(without_overlap(|| self.reports(nodes, hub_id)).await)
    }

    async fn reports(&self, nodes: &[NodeId], hub_id: u32) -> Reports {
        let question = Question::Work(wire::GetWorkRequest { hub_id });
        let responses = self.nodes.ask_all(nodes, &question).await;
        let work = responses.into_iter().map(|(node, response)| {
            let work = response.and_then(|response| match response {
                NodeResponse::Work(work) => Some(work),
                _ => None,
            });
            (node, work)
        });
        work.collect()
    }

    /// Waits until selected work of a task hub waits for a worker. The work may have been taken when this returns. While
    /// there is none, only one request to each node is open.
    pub(crate) async fn arrival(&self, hub: HubId, selected: &WorkSelector) {
        let mut changes = self.changes.clone();
        if let Some(changes) = &mut changes {
            changes.mark_unchanged();
        }
        loop {
            let arrivals = self.members().into_iter();
            let arrivals = arrivals.map(|node| self.arrival_on(node, hub, selected).boxed());
            tokio::select! {
                _ = select_all(arrivals) => return,
                // A node that has joined may lead partitions soon.
                () = changed(changes.as_mut()) => {}
            }
        }
    }

    async fn arrival_on(&self, node: NodeId, hub: HubId, selected: &WorkSelector) {
        let wait = Question::AwaitWork(work::await_request(hub, selected));
        while self.nodes.ask(node, wait.clone()).await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Asks again if a leader has changed between the responses of two nodes, because its work would count twice.
async fn without_overlap<F: Future<Output = Reports>>(mut ask: impl FnMut() -> F) -> Reports {
    for _ in 0..REPEATS_MAX {
        let reports = ask().await;
        if !has_overlap(&reports) {
            return reports;
        }
        tokio::time::sleep(REPEAT_PAUSE).await;
    }
    ask().await
}

fn has_overlap(reports: &Reports) -> bool {
    let mut seen = BTreeSet::new();
    let reported = reports.iter().filter_map(|(_, work)| work.as_ref());
    reported
        .flat_map(|work| &work.partitions)
        .any(|id| !seen.insert(id))
}

/// Waits until nodes have joined or left the cluster.
async fn changed(members: Option<&mut watch::Receiver<BTreeSet<NodeId>>>) {
    if let Some(members) = members
        && members.changed().await.is_ok()
    {
        return;
    }
    // There are no other nodes, or this one stops.
    pending().await
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nodes_are_asked_again_a_few_times_while_two_list_one_partition() {
        let leading = |node, partition| {
            let work = wire::Work {
                partitions: vec![partition],
                ..wire::Work::default()
            };
            (NodeId(node), Some(work))
        };
        for (overlaps, expected) in [(0, 1), (2, 3), (99, REPEATS_MAX + 1)] {
            let mut asked = 0;
            let reports = without_overlap(|| {
                asked += 1;
                ready(vec![
                    leading(1, 0),
                    (NodeId(2), None),
                    leading(3, u32::from(asked > overlaps)),
                ])
            })
            .await;
            assert_eq!(
                (asked, has_overlap(&reports)),
                (expected, overlaps > REPEATS_MAX)
            );
        }
    }
}
