//! Spreads the names of the entities that have held work, so that every leader can list their callers as held.
//!
//! Each node that leads partitions reports its names to the leader of one fixed partition, and gets those of all nodes in return. A
//! round therefore costs one call per node, regardless of the number of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_partition::Clock;
use longhaul_types::{HubId, NodeId, PartitionId};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::calls::code_mismatches::ShareHeldEntities;
use crate::router::Router;

/// The pause between two reports of a node, and the time limit of one.
const INTERVAL: Duration = Duration::from_secs(2);

/// How long a report counts unless its node replaces it.
const LIFETIME: Duration = Duration::from_secs(7);

/// Maximum number of names in a message. Clients choose the names, so there can be any number of them.
const NAMES_MAX: usize = 1_000;

/// Names of entities, each with its task hub.
pub(crate) type Names = BTreeSet<(HubId, Arc<str>)>;

/// The held entities of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AllHeld {
    pub(crate) names: Names,
    /// Whether the collection has begun so recently that some nodes may not have reported yet.
    pub(crate) is_partial: bool,
}

/// The latest report of each node. Only the node that leads the collecting partition has any.
#[derive(Debug, Default)]
pub(crate) struct HeldEntityReports(Mutex<Reports>);

#[derive(Debug, Default)]
struct Reports {
    by_node: BTreeMap<NodeId, (Instant, Names)>,
    since: Option<Instant>,
}

impl HeldEntityReports {
    /// Replaces the report of a node, and returns the names in all reports.
    pub(crate) fn exchange(&self, node: NodeId, names: Names, now: Instant) -> AllHeld {
        let Reports { by_node, since } = &mut *self.0.lock();
        by_node.retain(|_, (at, _)| now < *at + LIFETIME);
        if by_node.is_empty() {
            *since = Some(now);
        }
        by_node.insert(node, (now, names));
        let names = by_node.values().flat_map(|(_, names)| names);
        AllHeld {
            names: limited(names.cloned().collect()),
            is_partial: since.is_some_and(|since| now < since + LIFETIME),
        }
    }
}

fn limited(names: Names) -> Names {
    names.into_iter().take(NAMES_MAX).collect()
}

impl Router {
    /// Keeps the partitions of this node informed of the held entities of the cluster. Never returns.
    pub async fn share_held_entities(self, clock: Arc<dyn Clock>) {
        let mut known = Names::new();
        loop {
            tokio::time::sleep(INTERVAL).await;
            known = self.held_entities(known).await;
            self.partitions()
                .set_held_entities(known.iter().cloned(), clock.now());
        }
    }

    /// Returns the held entities of the cluster. While some of them are unknown, those of the last round stay.
    async fn held_entities(&self, last: Names) -> Names {
        let Some(own) = self.held_entities_here() else {
            return Names::new();
        };
        let collector = self.partition(PartitionId(0));
        let report = ShareHeldEntities(self.node(), own.clone());
        match tokio::time::timeout(INTERVAL, collector.call(report)).await {
            Ok(Ok(all)) if all.is_partial => limited(&all.names | &last),
            Ok(Ok(all)) => all.names,
            Ok(Err(_)) | Err(_) => limited(&own | &last),
        }
    }

    /// Returns the held entities in the partitions that this node leads; `None` if it leads none, or no task hub holds work.
    fn held_entities_here(&self) -> Option<Names> {
        if !self.partitions().hold_policy().holds_any() {
            return None;
        }
        let hosted = self.partitions().all_hosted();
        let mut led = hosted
            .iter()
            .filter_map(|it| it.diagnostics().backlog(None))
            .peekable();
        led.peek()?;
        let held = led
            .flatten()
            .filter(|it| it.kind == WorkKind::Entity && it.mismatched > 0);
        Some(limited(held.map(|it| (it.hub, it.name)).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Names {
        names.iter().map(|it| (HubId(1), Arc::from(*it))).collect()
    }

    #[test]
    fn a_report_counts_until_it_is_replaced_or_expires() {
        let (reports, start) = (HeldEntityReports::default(), Instant::now());
        // The time, the node, its report, and the reply.
        let steps = [
            (0, 1, &["cart"][..], &["cart"][..], true),
            (1, 2, &["stock"], &["cart", "stock"], true),
            (2, 1, &[], &["stock"], true),
            (7, 1, &[], &["stock"], false),
            (8, 1, &[], &[], false),
            // Another node has led the partition meanwhile.
            (60, 2, &["stock"], &["stock"], true),
            (61, 1, &[], &["stock"], true),
        ];
        for (second, node, reported, all, is_partial) in steps {
            let now = start + Duration::from_secs(second);
            let expected = AllHeld {
                names: names(all),
                is_partial,
            };
            assert_eq!(
                reports.exchange(NodeId(node), names(reported), now),
                expected,
                "{second}"
            );
        }
    }

    #[test]
    fn a_reply_has_a_limited_number_of_names() {
        let reports = HeldEntityReports::default();
        for node in 1..=2 {
            let many = (0..NAMES_MAX).map(|it| (HubId(1), format!("{node}-{it}").into()));
            let all = reports.exchange(NodeId(node), many.collect(), Instant::now());
            assert_eq!(all.names.len(), NAMES_MAX);
        }
    }
}
