//! Decides at the first start after a restore whether the node serves its data.
//!
//! Each restore founds a cluster of its own. If an operator restores on every node, as other databases require, only one of these
//! clusters may run, because each would run the same orchestrations. The node with the first name serves. The others delete their
//! copy, and join it.
//!
//! A node responds to no calls of other nodes until it has decided. So a node that responds with "no cluster" has restored nothing.

use anyhow::bail;
use longhaul_config::Config;
use longhaul_peer::ClusterId;

use crate::data_dir::DataDir;
use crate::machine::Machine;
use crate::other_peers::{INTERVAL, OtherPeers, PeerStatus};

/// Bytes at the beginning of a restored cluster's id that are random. The others name the backup.
const RANDOM_BYTES: usize = 8;

/// Puts the fingerprint of the backup into the id of a new cluster, by which all of its nodes show where their data comes from.
pub(super) fn name_backup(cluster_id: &mut [u8; 16], fingerprint: u64) {
    cluster_id[RANDOM_BYTES..].copy_from_slice(&fingerprint.to_be_bytes());
}

/// Waits until it is known whether newly restored data is served, and deletes it if not. Does nothing with other data.
///
/// # Errors
/// One of the peers belongs to a cluster with other data, or the directory cannot be written.
pub(crate) async fn settle(
    config: &Config,
    data: &mut DataDir,
    machine: &Machine,
) -> anyhow::Result<()> {
    if !data.is_newly_restored() {
        return Ok(());
    }
    let (Some(ours), Some(others)) = (data.identity().membership, OtherPeers::of(config).await?)
    else {
        return Ok(data.keep_restored()?);
    };
    let (me, mut logged) = (config.node_name(), String::new());
    let is_listed = config.listed().is_some();
    let precedes_me = |name: &str| !is_listed || name < me.as_str();
    loop {
        match decide(ours.cluster_id, precedes_me, &others.ask().await) {
            FirstStart::Serve => return Ok(data.keep_restored()?),
            FirstStart::Join(node) => {
                tracing::info!(
                    node,
                    "another node has restored the same backup; deleting this node's copy, and joining it"
                );
                return Ok(data.discard_restored(machine.fresh_directory())?);
            }
            FirstStart::Reject(node, cluster) => bail!(
                "this node was restored or recovered, but {node} belongs to cluster {}, and both would run the same orchestrations; \
                 stop all nodes of that cluster and empty their data directories, or move this node's data away to join that cluster",
                ClusterId(cluster)
            ),
            FirstStart::Wait(node, reason) if node != logged => {
                tracing::warn!(
                    node,
                    reason,
                    "waiting for a node that may have restored the backup, too; start it, or empty its data directory and then remove it from cluster.peers"
                );
                logged = node.to_owned();
            }
            FirstStart::Wait(..) => {}
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum FirstStart<'a> {
    Serve,
    /// This node serves the same backup already.
    Join(&'a str),
    /// This node belongs to a cluster with other data.
    Reject(&'a str, [u8; 16]),
    /// This node comes first, and has not responded for this reason.
    Wait(&'a str, &'a str),
}

fn decide(
    ours: [u8; 16],
    precedes_me: impl Fn(&str) -> bool,
    statuses: &[PeerStatus],
) -> FirstStart<'_> {
    let mut members = statuses
        .iter()
        .filter_map(|it| Some((&*it.name, *it.cluster.as_ref().ok()?.as_ref()?)));
    let has_other_data =
        |(_, cluster): &(&str, [u8; 16])| cluster[RANDOM_BYTES..] != ours[RANDOM_BYTES..];
    if let Some((node, cluster)) = members.clone().find(has_other_data) {
        return FirstStart::Reject(node, cluster);
    }
    if let Some((node, _)) = members.next() {
        return FirstStart::Join(node);
    }
    let mut earlier = statuses.iter().filter(|it| precedes_me(&it.name));
    let silent =
        earlier.find_map(|it| Some(FirstStart::Wait(&it.name, it.cluster.as_ref().err()?)));
    silent.unwrap_or(FirstStart::Serve)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restored(random: u8, backup: u64) -> [u8; 16] {
        let mut id = [random; 16];
        name_backup(&mut id, backup);
        id
    }

    #[test]
    fn a_node_serves_only_if_no_other_can_serve_the_same_data() {
        let (empty, silent) = (Ok(None), Err("down".to_owned()));
        let (same, other) = (restored(2, 7), restored(2, 8));
        for (n1, n3, expected) in [
            (empty.clone(), silent.clone(), FirstStart::Serve),
            (
                silent.clone(),
                empty.clone(),
                FirstStart::Wait("n1", "down"),
            ),
            (Ok(Some(same)), silent.clone(), FirstStart::Join("n1")),
            (silent, Ok(Some(same)), FirstStart::Join("n3")),
            (empty, Ok(Some(other)), FirstStart::Reject("n3", other)),
            (
                Ok(Some(same)),
                Ok(Some(other)),
                FirstStart::Reject("n3", other),
            ),
        ] {
            let statuses = [("n1", n1), ("n3", n3)].map(|(name, cluster)| PeerStatus {
                name: name.into(),
                cluster,
            });
            assert_eq!(
                decide(restored(1, 7), |name| name < "n2", &statuses),
                expected
            );
        }
    }
}
