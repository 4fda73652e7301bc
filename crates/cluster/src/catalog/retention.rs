//! The retention settings of the cluster. Each node records those of its configuration, and the longest period applies. So a
//! longer period takes effect with the first node that has it, and a shorter one with the last.
//!
//! A cluster that is restored, recovered or promoted has none of the original nodes. It inherits their rules, and keeps these until
//! all of its own nodes have recorded periods that are at least as long.

use std::collections::BTreeMap;

use longhaul_types::{NodeId, RetentionRules};

use super::Catalog;

/// The recorded rules by node, and the inherited ones under `None`.
pub type RecordedRetention = BTreeMap<Option<NodeId>, RetentionRules>;

impl Catalog {
    /// Returns the rules that apply to task hubs without a retention of their own; `None` if none are recorded yet.
    #[must_use]
    pub fn retention_rules(&self) -> Option<RetentionRules> {
        let recorded = self.retention.iter();
        let mut rules =
            recorded.filter(|(node, _)| node.is_none_or(|it| self.members.get(it).is_some()));
        let first = rules.next()?.1.clone();
        Some(rules.fold(first, |longest, (_, it)| longest.longest(it)))
    }

    pub(super) fn set_retention(&mut self, node: Option<NodeId>, rules: RetentionRules) {
        let (recorded, members) = (&mut self.retention, &self.members);
        recorded.insert(node, rules);
        recorded.retain(|node, _| node.is_none_or(|it| members.get(it).is_some()));
        let is_redundant = |inherited: &RetentionRules| {
            recorded.len() > 1
                && recorded
                    .values()
                    .all(|it| it.shorter_than(inherited).is_none())
        };
        if recorded.get(&None).is_some_and(is_redundant) {
            recorded.remove(&None);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use longhaul_types::{PartitionCount, RetentionAges};

    use super::*;
    use crate::catalog::{Addresses, ClusterSpec, Command, Join, MemberState};
    use crate::{decode_commands, encode_commands};

    fn cluster(nodes: u8) -> Catalog {
        let spec = ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(1).expect("a power of two"),
            replicas: 1,
            token_key: [2; 32],
        };
        let nodes = (1..=nodes).map(|number| Join {
            directory: [number; 16],
            name: format!("n{number}").into(),
            addresses: Addresses {
                peers: format!("n{number}:8081").into(),
                clients: format!("n{number}:8080").into(),
            },
            zone: None,
        });
        Catalog::found(spec, nodes.collect())
    }

    fn days(count: u64) -> RetentionRules {
        let age = Duration::from_secs(count * 86_400);
        RetentionRules {
            by_status: RetentionAges::same(Some(age)),
            by_hub: BTreeMap::from([("audit".to_owned(), RetentionAges::same(None))]),
        }
    }

    /// Applies steps of a node, its configured days, and the days that the cluster then keeps instances.
    fn configure(catalog: &mut Catalog, steps: &[(u64, u64, u64)]) {
        for &(node, configured, kept) in steps {
            catalog.apply(Command::SetRetention(Some(NodeId(node)), days(configured)));
            assert_eq!(
                catalog.retention_rules(),
                Some(days(kept)),
                "{node}: {configured}"
            );
        }
    }

    #[test]
    fn the_first_node_lengthens_the_retention_and_the_last_one_shortens_it() {
        let mut catalog = cluster(2);
        assert_eq!(catalog.retention_rules(), None);
        configure(
            &mut catalog,
            &[(1, 30, 30), (2, 90, 90), (1, 7, 90), (2, 7, 7)],
        );
    }

    #[test]
    fn a_node_counts_until_it_has_left() {
        let (mut catalog, node) = (cluster(2), NodeId(2));
        configure(&mut catalog, &[(1, 7, 7), (2, 90, 90)]);
        for (state, kept) in [(MemberState::Leaving, 90), (MemberState::Gone, 7)] {
            catalog.apply(Command::SetState { node, state });
            assert_eq!(catalog.retention_rules(), Some(days(kept)));
        }
    }

    #[test]
    fn a_copy_keeps_the_retention_of_the_original_until_all_of_its_nodes_have_had_it() {
        let (mut original, mut copy) = (cluster(2), cluster(2));
        configure(&mut original, &[(1, 7, 7), (2, 90, 90)]);
        let backup = encode_commands(&original.keys_and_settings());
        for command in decode_commands(&backup).expect("valid") {
            copy.apply(command);
        }
        configure(&mut copy, &[(1, 7, 90), (2, 90, 90), (2, 7, 90)]);
        configure(
            &mut copy,
            &[(1, 90, 90), (2, 90, 90), (1, 7, 90), (2, 7, 7)],
        );
    }
}
