//! The task hubs of a backup: those that exist after the copies were taken, and the ids of those that were deleted
//! meanwhile.

use std::collections::BTreeSet;

use longhaul_cluster::catalog::Hubs;
use longhaul_proto::admin::v1 as wire;

/// Returns every hub whose instances may be in copies that were taken between `before` and `after`.
///
/// Hubs that were created meanwhile are in `after`. The copies may still have instances of hubs that were deleted
/// meanwhile. These hubs are returned as being deleted, so that a restored cluster deletes the instances again.
#[must_use]
pub fn between(before: &Hubs, after: &Hubs) -> wire::Hubs {
    let listed: Vec<wire::Hub> = after
        .list()
        .map(|hub| wire::Hub {
            id: hub.id.0,
            name: hub.name.as_str().to_owned(),
        })
        .collect();
    let ids = |hubs: &Hubs| -> BTreeSet<u32> {
        let listed = hubs.list().map(|hub| hub.id.0);
        listed
            .chain(hubs.being_deleted().map(|hub| hub.0))
            .collect()
    };
    let mut being_deleted = ids(before);
    being_deleted.extend(ids(after));
    for hub in &listed {
        being_deleted.remove(&hub.id);
    }
    wire::Hubs {
        last_id: after.last_id().0,
        listed,
        doomed: being_deleted.into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_cluster::catalog::{Catalog, ClusterSpec, Command};
    use longhaul_types::{HubId, HubName, PartitionCount};

    use super::*;

    fn hubs(commands: &[Command]) -> Hubs {
        let mut catalog = Catalog::new(ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(1).expect("a power of two"),
            replicas: 1,
            token_key: [2; 32],
        });
        for command in commands {
            catalog.apply(command.clone());
        }
        catalog.hubs
    }

    fn name(name: &str) -> HubName {
        HubName::parse(name).expect("valid")
    }

    #[test]
    fn hubs_deleted_meanwhile_are_doomed_even_if_the_catalog_has_forgotten_them() {
        let mut commands = vec![
            Command::CreateHub(name("a")),
            Command::CreateHub(name("b")),
            Command::CreateHub(name("c")),
            Command::DeleteHub(name("c")),
        ];
        let before = hubs(&commands);
        commands.extend([
            Command::DeleteHub(name("a")),
            Command::ForgetHub(HubId(1)),
            Command::ForgetHub(HubId(3)),
            Command::CreateHub(name("d")),
            Command::RecreateHub(name("b")),
        ]);
        let found = between(&before, &hubs(&commands));
        let listed: Vec<(u32, &str)> = found
            .listed
            .iter()
            .map(|hub| (hub.id, &*hub.name))
            .collect();
        assert_eq!(listed, [(5, "b"), (4, "d")]);
        assert_eq!(found.doomed, [1, 2, 3]);
        assert_eq!(found.last_id, 5);
    }

    #[test]
    fn a_cluster_without_hubs_has_none() {
        let none = hubs(&[]);
        assert_eq!(between(&none, &none), wire::Hubs::default());
    }
}
