//! Decides for `longhaul restore --if-new` whether this node is the one that fills a new cluster from the backup.
//!
//! All nodes of a cluster run the same command before each start. Exactly one of them may restore, and only once: a node
//! that has lost its disk has to join the running cluster, and not to found another one with old data.

use longhaul_config::Config;

use crate::data_dir;
use crate::other_peers::{INTERVAL, OtherPeers, PeerStatus};

/// Returns why this node must not restore a backup, or `None` if it must. Waits until all other first nodes have responded.
///
/// # Errors
/// The certificates cannot be used.
pub async fn reason_against(config: &Config) -> anyhow::Result<Option<String>> {
    let data = &config.node.data_dir;
    if data_dir::has_data(data) {
        return Ok(Some(format!("{} has data already", data.display())));
    }
    let peers = config.cluster.peers.iter().map(|peer| &*peer.name);
    if let Some(first) = other_restorer(peers, &config.node_name()) {
        return Ok(Some(format!("{first} restores the backup")));
    }
    let Some(others) = OtherPeers::of(config).await? else {
        return Ok(None);
    };
    let mut printed = String::new();
    loop {
        let waiting = match decide(&others.ask().await) {
            RestoreDecision::Restore => return Ok(None),
            RestoreDecision::Join(name) => {
                return Ok(Some(format!(
                    "{name} belongs to a cluster, which this node joins"
                )));
            }
            RestoreDecision::Wait(name, reason) => {
                format!("waiting for {name}, which may belong to a cluster: {reason}")
            }
        };
        if waiting != printed {
            eprintln!("{waiting}");
            printed = waiting;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns the peer that restores instead of `me`: the one with the first name.
fn other_restorer<'a>(peers: impl Iterator<Item = &'a str>, me: &str) -> Option<&'a str> {
    peers.min().filter(|first| *first != me)
}

#[derive(Debug, PartialEq, Eq)]
enum RestoreDecision<'a> {
    Restore,
    /// This node belongs to a cluster.
    Join(&'a str),
    /// This node has not responded for this reason.
    Wait(&'a str, &'a str),
}

fn decide(statuses: &[PeerStatus]) -> RestoreDecision<'_> {
    if let Some(member) = statuses.iter().find(|it| matches!(it.cluster, Ok(Some(_)))) {
        return RestoreDecision::Join(&member.name);
    }
    let silent = statuses
        .iter()
        .find_map(|it| Some(RestoreDecision::Wait(&it.name, it.cluster.as_ref().err()?)));
    silent.unwrap_or(RestoreDecision::Restore)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_peer_with_the_first_name_restores() {
        for (peers, me, expected) in [
            (&[][..], "n2", None),
            (&["n2", "n1", "n3"], "n1", None),
            (&["n2", "n1", "n3"], "n2", Some("n1")),
            // A node that joins later is not among the peers.
            (&["n2", "n3"], "n1", Some("n2")),
        ] {
            assert_eq!(
                other_restorer(peers.iter().copied(), me),
                expected,
                "{me} with {peers:?}"
            );
        }
    }

    #[test]
    fn a_node_restores_only_if_all_others_say_that_they_have_no_cluster() {
        let (empty, silent, member) = (Ok(None), Err("down".to_owned()), Ok(Some([1; 16])));
        for (n2, n3, expected) in [
            (&empty, &empty, RestoreDecision::Restore),
            (&empty, &silent, RestoreDecision::Wait("n3", "down")),
            (&member, &empty, RestoreDecision::Join("n2")),
            (&silent, &member, RestoreDecision::Join("n3")),
        ] {
            let statuses = [("n2", n2), ("n3", n3)].map(|(name, cluster)| PeerStatus {
                name: name.into(),
                cluster: cluster.clone(),
            });
            assert_eq!(decide(&statuses), expected);
        }
    }

    #[tokio::test]
    async fn a_single_node_restores_unless_it_has_data() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::server());
        config.node.data_dir = dir.path().to_owned();
        assert_eq!(reason_against(&config).await.unwrap(), None);
        std::fs::create_dir(dir.path().join("wal")).unwrap();
        let reason = reason_against(&config).await.unwrap().unwrap();
        assert!(reason.ends_with("has data already"), "{reason}");
    }
}
