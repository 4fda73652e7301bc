//! Checks on a running member whether the cluster can do without the data of a damaged one.
//!
//! Nothing is concluded from remembered state. The meta group and each partition serve a read that needs a round trip to a
//! majority, while the damaged member is silent. So each of them has a leader with all acknowledged entries, and a quorum that can
//! add a replica. Which replicas are damaged is known from the controller's last pass.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::controller::Contact;
use longhaul_cluster::formation::{DamageReport, Peer, RebuildCheck};
use longhaul_cluster::meta::{Meta, MetaStatus, SILENCE, Unavailable};
use longhaul_routing::Router;
use longhaul_types::{NodeId, PartitionId};

use super::DamageHealth;

/// The time that a partition has to serve a read.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The length of a member's turn to leave, and the part at its end in which the others notice that it has left.
const TURN_SECONDS: u64 = 5;
const NOTICING_SECONDS: u64 = 2;

/// Checks the quorums of the cluster.
pub(super) struct Quorums {
    pub(super) meta: Meta,
    pub(super) router: Router,
    pub(super) health: DamageHealth,
}

impl Quorums {
    /// Checks that every partition has a leader, a quorum and an intact replica on a running node now.
    pub(super) async fn check_partitions(&self, catalog: &Catalog) -> Result<(), String> {
        check_none_lacks("quorum", self.router.without_quorum(READ_TIMEOUT).await)?;
        let status = self.meta.leader_status().await.map_err(no_quorum)?;
        check_intact(catalog.map.all(), &status, None)
    }

    async fn check(&self, report: &DamageReport) -> Result<Arc<Catalog>, String> {
        let catalog = self.meta.read().await.map_err(no_quorum)?;
        let status = self.meta.leader_status().await.map_err(no_quorum)?;
        check_member(&catalog, &status, report)?;
        self.check_partitions(&catalog).await?;
        Ok(catalog)
    }

    /// Returns the member with a name, according to this node's copy of the catalog.
    pub(super) fn named(&self, name: &str) -> Option<NodeId> {
        let catalog = self.meta.catalog().borrow().clone()?;
        catalog.members.named(name)
    }
}

impl RebuildCheck for Quorums {
    fn confirm(&self, report: DamageReport) -> BoxFuture<'_, Result<Vec<Peer>, String>> {
        async move {
            let checked = self.check(&report).await;
            if let Some(node) = self.named(&report.name) {
                let obstacle = checked.as_ref().err().cloned();
                self.health.note_report(node, &report, obstacle);
            }
            let catalog = checked?;
            let members = catalog.members.present().map(|(_, it)| Peer {
                name: it.described.name.clone(),
                address: it.described.addresses.peers.clone(),
            });
            Ok(members.filter(|it| it.name != report.name).collect())
        }
        .boxed()
    }
}

fn no_quorum(_: Unavailable) -> String {
    "the meta group has no quorum".to_owned()
}

/// Fails if any partitions lack `what`, and names them.
fn check_none_lacks(
    what: &str,
    lacking: impl IntoIterator<Item = PartitionId>,
) -> Result<(), String> {
    let lacking = Vec::from_iter(lacking.into_iter().map(|id| id.to_string()));
    match &lacking[..] {
        [] => Ok(()),
        [one] => Err(format!("partition {one} has no {what}")),
        all => Err(format!("partitions {} have no {what}", all.join(", "))),
    }
}

/// Checks that each of `partitions` is known to have an intact voter on a running node other than `without`.
pub(super) fn check_intact(
    partitions: impl Iterator<Item = PartitionId>,
    status: &MetaStatus,
    without: Option<NodeId>,
) -> Result<(), String> {
    let lacking = partitions.filter(|id| {
        !status.groups.get(id).is_some_and(|group| {
            group.voters.iter().any(|voter| {
                Some(*voter) != without
                    && matches!(status.contacts.get(voter), Some(Contact::Up(_)))
                    && !group.damaged.contains(voter)
            })
        })
    });
    check_none_lacks("intact replica on a running node", lacking)
}

/// Checks that the cluster still wants the damaged node, and that no process of that name can be part of a quorum.
fn check_member(
    catalog: &Catalog,
    status: &MetaStatus,
    report: &DamageReport,
) -> Result<(), String> {
    let (members, name) = (&catalog.members, &report.name);
    let node = members.named(name);
    let is_wanted = node
        .and_then(|it| members.get(it))
        .is_some_and(|it| it.state.may_hold());
    if !is_wanted && !report.rejoins_if_removed {
        return Err(format!(
            "{name} has another name in the cluster, or was removed from it; to join anyway, set node.rejoin = true"
        ));
    }
    match node.map(|it| status.contacts.get(&it)) {
        None => Ok(()),
        Some(Some(Contact::Down(since))) if *since >= SILENCE => Ok(()),
        Some(_) => Err(format!(
            "{name} has not been silent for {} seconds yet",
            SILENCE.as_secs()
        )),
    }
}

/// Returns whether all groups of a node would keep a majority of running voters without it.
pub(super) fn can_spare(catalog: &Catalog, status: &MetaStatus, node: NodeId) -> bool {
    let stays = |voter: &&NodeId| {
        **voter != node && matches!(status.contacts.get(*voter), Some(Contact::Up(_)))
    };
    let of_meta = Vec::from_iter(status.voters.iter().copied());
    let groups = catalog.plans.iter().map(|plan| &plan.voters);
    let mut ours = groups.chain([&of_meta]).filter(|it| it.contains(&node));
    ours.all(|voters| voters.iter().filter(stays).count() * 2 > voters.len())
}

/// Returns whether a check that has run `during` these times since 1970 lies within one turn of `node`. Members take turns, because two
/// that check at the same moment would each count on the other, and leave together.
pub(super) fn has_turn(catalog: &Catalog, node: NodeId, during: Range<Duration>) -> bool {
    let members = Vec::from_iter(catalog.members.present().map(|(id, _)| id));
    let turn = during.start.as_secs() / TURN_SECONDS;
    let owner = turn.checked_rem(members.len() as u64);
    owner.is_some_and(|it| members[it as usize] == node)
        && during.end.as_secs() < (turn + 1) * TURN_SECONDS - NOTICING_SECONDS
}

/// Returns whether a node has replaced all earlier ones of its name, and votes in all partitions that are meant for it.
pub(super) fn is_rebuilt(catalog: &Catalog, node: NodeId) -> bool {
    let Some(member) = catalog.members.get(node) else {
        return false;
    };
    let members = catalog.members.present();
    let namesakes = members.filter(|(_, it)| it.described.name == member.described.name);
    let mut meant = catalog.plans.iter().filter(|it| it.wanted.contains(&node));
    namesakes.count() == 1 && meant.all(|plan| plan.voters.contains(&node))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use longhaul_cluster::catalog::{Addresses, ClusterSpec, Command, Join};
    use longhaul_cluster::controller::Group;
    use longhaul_types::PartitionCount;

    use super::*;

    const UP: Contact = Contact::Up(SILENCE);
    const SILENT: Contact = Contact::Down(SILENCE);

    fn join(name: &str, directory: u8) -> Join {
        Join {
            directory: [directory; 16],
            name: name.into(),
            addresses: Addresses {
                peers: format!("{name}:8081").into(),
                clients: format!("{name}:8080").into(),
            },
            zone: None,
        }
    }

    /// Returns a cluster of n1, n2 and n3, whose partition is on the first `replicas` of them.
    fn catalog(replicas: u8) -> Catalog {
        let spec = ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(1).expect("a power of two"),
            replicas,
            token_key: [1; 32],
        };
        let mut catalog = Catalog::found(spec, vec![join("n1", 1), join("n2", 2), join("n3", 3)]);
        let voters = Vec::from_iter((1..=u64::from(replicas)).map(NodeId));
        (catalog.plans[0].voters, catalog.plans[0].wanted) = (voters.clone(), voters);
        catalog
    }

    fn status(contacts: [Contact; 3]) -> MetaStatus {
        MetaStatus {
            voters: (1..=3).map(NodeId).collect(),
            contacts: (1..=3).map(NodeId).zip(contacts).collect(),
            ..MetaStatus::default()
        }
    }

    #[test]
    fn only_a_silent_member_that_is_still_wanted_may_rejoin() {
        for (name, contact, rejoins_if_removed, expected) in [
            ("n1", SILENT, false, true),
            ("n1", Contact::Down(SILENCE / 2), false, false),
            ("n1", UP, true, false),
            ("n4", SILENT, false, false),
            ("n4", SILENT, true, true),
        ] {
            let report = DamageReport {
                cluster_id: [1; 16],
                name: name.into(),
                file: "wal".to_owned(),
                rejoins_if_removed,
            };
            let checked = check_member(&catalog(3), &status([contact, UP, UP]), &report);
            assert_eq!(checked.is_ok(), expected, "{report:?}, {contact:?}");
        }
    }

    #[test]
    fn a_node_that_still_works_leaves_only_if_its_groups_keep_a_majority() {
        assert!(can_spare(&catalog(3), &status([UP; 3]), NodeId(1)));
        assert!(!can_spare(
            &catalog(3),
            &status([UP, UP, SILENT]),
            NodeId(1)
        ));
        assert!(!can_spare(&catalog(1), &status([UP; 3]), NodeId(1)));
        assert!(can_spare(&catalog(1), &status([UP; 3]), NodeId(2)));
    }

    #[test]
    fn nodes_leave_in_turns_with_a_pause_between_them() {
        let catalog = catalog(3);
        let leaving = |from, to| {
            let during = Duration::from_secs(from)..Duration::from_secs(to);
            let may_leave = |id: &u64| has_turn(&catalog, NodeId(*id), during.clone());
            Vec::from_iter((1..=4).filter(may_leave))
        };
        for (second, node) in [(0, 1), (2, 1), (5, 2), (12, 3), (15, 1)] {
            assert_eq!(leaving(second, second), [node], "{second}");
        }
        for (from, to) in [(3, 3), (4, 4), (2, 3), (4, 5), (0, 15)] {
            assert!(leaving(from, to).is_empty(), "{from} to {to}");
        }
    }

    #[test]
    fn a_partition_needs_an_intact_replica_on_another_running_node() {
        let id = PartitionId(0);
        let check = |status: &MetaStatus, without| check_intact([id].into_iter(), status, without);
        assert!(check(&status([UP; 3]), None).is_err(), "nothing is known");
        for (first, damaged, without, expected) in [
            (SILENT, vec![2], None, true),
            (SILENT, vec![2, 3], None, false),
            (UP, vec![2, 3], None, true),
            (UP, vec![2, 3], Some(NodeId(1)), false),
        ] {
            let mut status = status([first, UP, UP]);
            let group = Group {
                leader: NodeId(2),
                voters: (1..=3).map(NodeId).collect(),
                changing: false,
                learners: BTreeMap::new(),
                behind: BTreeMap::new(),
                damaged: damaged.into_iter().map(NodeId).collect(),
                bytes: 0,
                commands_per_second: 0,
            };
            status.groups.insert(id, group);
            assert_eq!(check(&status, without).is_ok(), expected, "{status:?}");
        }
    }

    #[test]
    fn a_node_is_not_rebuilt_while_it_lacks_a_replica_or_its_predecessor_is_a_member() {
        let mut catalog = catalog(2);
        assert!(is_rebuilt(&catalog, NodeId(3)));
        catalog.plans[0].wanted.push(NodeId(3));
        assert!(!is_rebuilt(&catalog, NodeId(3)));
        let (join, node) = (join("n1", 4), NodeId(1));
        catalog.apply(Command::Replace { join, node });
        assert!(catalog.members.get(NodeId(4)).is_some());
        assert!(!is_rebuilt(&catalog, NodeId(4)));
    }
}
