//! Decides for `longhaul restore --if-new` whether this node is the one that fills a new cluster from the backup.
//!
//! All nodes of a cluster run the same command before each start. Exactly one of them may restore, and only once: a node
//! that has lost its disk has to join the running cluster, and not to found another one with old data.

use longhaul_config::Config;

use crate::data_dir;
use crate::other_peers::{INTERVAL, OtherPeers};

/// Returns why this node must not restore a backup, or `None` if it must. Waits until all other first nodes have answered.
///
/// # Errors
/// The certificates cannot be used.
pub async fn reason_against(config: &Config) -> anyhow::Result<Option<String>> {
    let data = &config.node.data_dir;
    if data_dir::has_data(data) {
        return Ok(Some(format!("{} has data already", data.display())));
    }
    let first = config.cluster.peers.iter().map(|peer| &peer.name).min();
    if let Some(first) = first.filter(|first| **first != config.node_name()) {
        return Ok(Some(format!("{first} restores the backup")));
    }
    let Some(others) = OtherPeers::of(config).await? else {
        return Ok(None);
    };
    let mut printed = String::new();
    loop {
        let answers = others.ask().await;
        if let Some(member) = answers.iter().find(|it| matches!(it.cluster, Ok(Some(_)))) {
            let name = &member.name;
            return Ok(Some(format!(
                "{name} belongs to a cluster, which this node joins"
            )));
        }
        let Some((name, reason)) = answers
            .iter()
            .find_map(|it| Some((&it.name, it.cluster.as_ref().err()?)))
        else {
            return Ok(None);
        };
        let waiting = format!("waiting for {name}, which may belong to a cluster: {reason}");
        if waiting != printed {
            eprintln!("{waiting}");
            printed = waiting;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
