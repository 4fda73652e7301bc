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
use wire::node_answer::Kind as Answer;
use wire::node_request::Kind as Question;

use super::cluster_source::Cluster;
use super::nodes::Nodes;
use super::work;

/// How often a node that cannot report new work by itself is asked for its work: it is down, or runs an earlier release.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
        let question = Question::Work(wire::GetWorkRequest { hub_id });
        let answers = self.nodes.ask_all(nodes, &question).await;
        let work = answers.into_iter().map(|(node, answer)| {
            let work = answer.and_then(|answer| match answer {
                Answer::Work(work) => Some(work),
                _ => None,
            });
            (node, work)
        });
        work::together(work)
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
        let look = Question::Work(wire::GetWorkRequest { hub_id: hub.0 });
        loop {
            if self.nodes.ask(node, wait.clone()).await.is_ok() {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Ok(Answer::Work(work)) = self.nodes.ask(node, look.clone()).await
                && work::has_waiting(&work, selected)
            {
                return;
            }
        }
    }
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
