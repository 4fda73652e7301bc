//! The addresses of other nodes.
//!
//! | source | has |
//! |---|---|
//! | the record of how this node became a member | the addresses at that time |
//! | the catalog | the addresses that the nodes reported at their last starts |
//! | peers that have responded at an address of `cluster.peers` | their present addresses |
//!
//! The newest change of any source is used. If all nodes got new addresses while they were down, the catalog is out of
//! date until a majority of the nodes has found each other through the third source.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::formation::Formation;
use longhaul_peer::AddressBook;
use longhaul_replication::NodeId;
use tokio::sync::watch;

/// Keeps `book` up to date until the node stops.
pub(super) async fn follow(
    book: AddressBook,
    formation: Formation,
    mut catalog: watch::Receiver<Option<Arc<Catalog>>>,
) {
    let (mut recorded, mut found) = (formation.addresses_seen(), formation.found());
    // Dropped, because calls of other nodes end only when the last clone is dropped.
    drop(formation);
    let mut sources = [const { Source::new() }; 3];
    loop {
        let [of_record, of_catalog, of_peers] = &mut sources;
        let mut news = of_record.news(recorded.borrow_and_update().clone());
        news.extend(of_catalog.news(of_members(catalog.borrow_and_update().as_deref())));
        news.extend(of_peers.news(found.borrow_and_update().clone()));
        for (node, address) in news {
            book.set(node, Some(address.into()));
        }
        tokio::select! {
            changed = catalog.changed() => if changed.is_err() { return },
            Ok(()) = recorded.changed() => {}
            Ok(()) = found.changed() => {}
        }
    }
}

/// Returns the addresses that the three sources have now.
pub(super) fn known(
    formation: &Formation,
    catalog: Option<&Catalog>,
) -> BTreeMap<NodeId, Box<str>> {
    let mut known = formation.addresses_seen().borrow().clone();
    known.extend(of_members(catalog));
    known.extend(formation.found().borrow().clone());
    known
}

fn of_members(catalog: Option<&Catalog>) -> BTreeMap<NodeId, Box<str>> {
    let members = catalog.into_iter().flat_map(|it| it.members.present());
    let known = members.map(|(node, member)| (node, member.described.addresses.peers.clone()));
    known.filter(|(_, address)| !address.is_empty()).collect()
}

/// The last addresses from one source.
#[derive(Debug)]
struct Source(BTreeMap<NodeId, Box<str>>);

impl Source {
    const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Stores `now`, and returns the nodes whose address is new or has changed.
    fn news(&mut self, now: BTreeMap<NodeId, Box<str>>) -> BTreeMap<NodeId, Box<str>> {
        let mut news = now.clone();
        news.retain(|node, address| self.0.get(node) != Some(address));
        self.0 = now;
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(addresses: &[(u64, &str)]) -> BTreeMap<NodeId, Box<str>> {
        let addresses = addresses.iter();
        addresses
            .map(|(node, it)| (NodeId(*node), (*it).into()))
            .collect()
    }

    #[test]
    fn a_source_reports_only_changed_addresses() {
        let mut source = Source::new();
        let first = at(&[(1, "a:1"), (2, "b:1")]);
        assert_eq!(source.news(first.clone()), first);
        assert_eq!(source.news(first), at(&[]));
        let moved = at(&[(1, "a:1"), (2, "b:2"), (3, "c:1")]);
        assert_eq!(source.news(moved), at(&[(2, "b:2"), (3, "c:1")]));
    }
}
