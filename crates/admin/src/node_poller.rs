//! Periodically asks all other nodes for their clocks, to check that of this node, and for the time of the last backup.
//! Also counts and logs the nodes that are down, and counts those that the cluster can do without.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use longhaul_replication::NodeId;
use metrics::gauge;

use super::backup::LastBackup;
use super::backup::status::status;
use super::cluster_source::Cluster;
use super::health::CLOCKS_APART;
use super::nodes::Nodes;
use super::{missing_nodes, preconditions};

/// How often the nodes are asked.
const INTERVAL: Duration = Duration::from_secs(15);

/// The same for a node that has just started, until it has compared its clock with the others.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);

const SKEW: &str = "longhaul_clock_skew_seconds";
const DOWN: &str = "longhaul_cluster_nodes_down";
const REMOVABLE: &str = "longhaul_nodes_safe_to_remove";

/// Registers the metrics, and returns a future that polls the nodes and never ends.
pub(super) fn run(
    nodes: Nodes,
    cluster: Arc<dyn Cluster>,
    first_nodes: Arc<[String]>,
    last_backup: Arc<LastBackup>,
) -> impl Future<Output = ()> + Send {
    let (skew, down, removable) = (gauge!(SKEW), gauge!(DOWN), gauge!(REMOVABLE));
    async move {
        let (mut apart, mut silent) = (false, BTreeSet::new());
        loop {
            if let Some(catalog) = cluster.copy() {
                let seen = preconditions::Cluster {
                    catalog: &catalog,
                    status: &cluster.status(),
                };
                removable.set(u32::try_from(seen.removable()).unwrap_or(u32::MAX));
            }
            let has_started = nodes.clock().is_compared();
            tokio::time::sleep(match has_started {
                true => INTERVAL,
                false => FIRST_INTERVAL,
            })
            .await;
            let members: Vec<NodeId> = {
                let catalog = cluster.copy();
                let present = catalog.iter().flat_map(|it| it.members.present());
                present.map(|(node, _)| node).collect()
            };
            let count = members.len();
            let reports = nodes.reports(members.clone()).await;
            // While a cluster starts, it is normal that some nodes do not respond yet.
            for catalog in cluster.copy().iter().filter(|_| has_started) {
                for (id, member) in catalog.members.present() {
                    let (node, responds) = (&member.described.name, reports.contains_key(&id.0));
                    if responds && silent.remove(&id) {
                        tracing::info!(%node, "a node answers again");
                    } else if !responds && members.contains(&id) && silent.insert(id) {
                        tracing::warn!(%node, "a node does not answer; other nodes lead its partitions if they have a majority");
                    }
                }
            }
            let missing = cluster
                .copy()
                .map_or(0, |it| missing_nodes::names(&first_nodes, &it).len());
            down.set(u32::try_from(count - reports.len() + missing).unwrap_or(u32::MAX));
            let others = reports.iter().filter(|(node, _)| **node != nodes.here().0);
            let ahead: Vec<i64> = others.map(|(_, report)| report.ahead_ms).collect();
            nodes.clock().compare(&ahead, count);
            let farthest = reports
                .iter()
                .max_by_key(|(_, report)| report.ahead_ms.unsigned_abs());
            let Some((node, report)) = farthest else {
                continue;
            };
            let difference = Duration::from_millis(report.ahead_ms.unsigned_abs());
            skew.set(difference.as_secs_f64());
            let before = std::mem::replace(&mut apart, difference > CLOCKS_APART);
            if apart && !before {
                tracing::warn!(
                    node,
                    ahead_ms = report.ahead_ms,
                    "the clocks of this and another node differ by more than a second; nodes use the time of the \
                     majority until all clocks are synchronized (NTP)"
                );
            }
            let backups = reports.values().map(|it| it.message.last_backup_ms);
            last_backup.note(backups.max().unwrap_or(0));
            let reports = Vec::from_iter(reports.values().map(|it| &it.message));
            let partitions = cluster.copy().map_or(0, |it| it.map.count());
            last_backup.note_safe(status(&reports, partitions).safe_ms);
        }
    }
}
