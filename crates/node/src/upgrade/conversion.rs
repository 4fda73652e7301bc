//! Converts a data directory that is older than the baseline.
//!
//! The conversion only raises the directory's format, after which the log and the store write files that its release cannot read. An
//! operator who has skipped a release in a rolling upgrade needs to go back, so a member first checks what the others run.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::join_all;
use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::meta;
use longhaul_peer::{BackoffConfig, Class, Links, OpenError, Rejection};
use longhaul_types::{NodeId, Release};
use tokio::time::{Instant, sleep, timeout};

use crate::data_dir::DataDir;
use crate::formats::Formats;
use crate::membership::{LOG_INTERVAL, Member};

/// Time for a call to another node, in addition to the backoff after a rejected link.
const RESPONSE_TIME: Duration = Duration::from_secs(5);

/// Time for a running member to call this node, in addition to that backoff.
const CALL_TIME: Duration = Duration::from_secs(1);

/// Pause between two rounds of calls.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// The result of a call to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Probe {
    /// It speaks the baseline protocol.
    Compatible,
    /// It runs, but does not accept this node.
    Rejected,
    Unreachable,
}

/// Raises the format of an old directory to the baseline, once a majority of the members speaks the baseline protocol.
///
/// # Errors
/// A member is older than that, or the directory cannot be read or written.
pub(crate) async fn convert(
    data: &mut DataDir,
    member: &Member,
    links: &dyn Links,
) -> anyhow::Result<()> {
    let format = data.identity().format;
    if format >= Formats::BASELINE.directory {
        return Ok(());
    }
    if member.among_others {
        let stored = meta::read_checkpoint(data.catalog_file())
            .context("this node's copy of the catalog cannot be read")?;
        tokio::select! {
            biased;
            node = links.older_member() => {
                bail!("{}; the data directory was not converted, so its release can still open it", Rejection::Older(node));
            }
            () = wait_for_majority(member, stored.as_deref(), links) => {}
        }
    }
    data.raise_format(Formats::BASELINE.directory)?;
    tracing::info!(
        from = format,
        to = Formats::BASELINE.directory,
        "converted the data directory; releases older than {} can no longer open it",
        Release::V0_5
    );
    Ok(())
}

/// Waits for the node's first `catalog` at the baseline level, which a member that is older than that could hold up forever.
///
/// # Errors
/// Such a member has called this node. The error has the upgrade step.
pub(crate) async fn unless_older<T>(
    links: &dyn Links,
    catalog: impl Future<Output = T>,
) -> anyhow::Result<T> {
    tokio::select! {
        biased;
        catalog = catalog => Ok(catalog),
        node = links.older_member() => bail!(
            "{}; this node is already a member, so start it on {} with the same data directory in the meantime",
            Rejection::Older(node),
            Release::V0_5
        ),
    }
}

async fn wait_for_majority(member: &Member, stored: Option<&Catalog>, links: &dyn Links) {
    if stored.is_none() || member.locate_others(stored).is_empty() {
        // A killed node's file may lack the nodes that joined last. They know this one, and call it.
        sleep(BackoffConfig::default().rejected + CALL_TIME).await;
    }
    let mut logged = Instant::now();
    loop {
        let others = member.locate_others(stored);
        let members = stored.map_or(others.len() + 1, count_members);
        let probes = join_all(others.iter().map(|node| probe(links, *node))).await;
        if may_convert(members, &probes) {
            return;
        }
        if logged.elapsed() >= LOG_INTERVAL {
            let missing = others
                .iter()
                .zip(&probes)
                .filter(|(_, it)| **it != Probe::Compatible);
            tracing::warn!(
                missing = ?BTreeSet::from_iter(missing.map(|(node, _)| node.0)),
                "waiting to convert the data directory until a majority of the nodes runs {} or later, and none runs an older \
                 release; start the other nodes on {}, or start the old release and remove those that are lost",
                Release::V0_5,
                Release::Current
            );
            logged = Instant::now();
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// Counts the members, without those that have lost their data and will never respond.
fn count_members(catalog: &Catalog) -> usize {
    let members = catalog.members.present();
    members.filter(|(_, it)| it.replaced_by.is_none()).count()
}

async fn probe(links: &dyn Links, node: NodeId) -> Probe {
    let limit = BackoffConfig::default().rejected + RESPONSE_TIME;
    match timeout(limit, links.open(node, Class::Raft)).await {
        Ok(Ok(_)) => Probe::Compatible,
        Ok(Err(OpenError::Rejected { rejection, .. })) if rejection.is_about_versions() => {
            Probe::Rejected
        }
        Ok(Err(_)) | Err(_) => Probe::Unreachable,
    }
}

/// Decides from the probes of the other nodes. A node that rejects this one calls it soon, and so shows that it is older.
fn may_convert(members: usize, probes: &[Probe]) -> bool {
    let compatible = probes.iter().filter(|it| **it == Probe::Compatible).count();
    compatible + 1 > members / 2 && !probes.contains(&Probe::Rejected)
}

#[cfg(test)]
mod tests {
    use super::Probe::{Compatible, Rejected, Unreachable};
    use super::*;

    #[test]
    fn a_directory_is_converted_once_a_majority_is_compatible_and_no_node_rejects_it() {
        for (members, probes, expected) in [
            (1, &[][..], true),
            (2, &[Unreachable], false),
            (2, &[Compatible], true),
            (3, &[Unreachable, Unreachable], false),
            (3, &[Compatible, Unreachable], true),
            (3, &[Compatible, Rejected], false),
            (
                5,
                &[Compatible, Unreachable, Unreachable, Unreachable],
                false,
            ),
            (5, &[Compatible, Compatible, Unreachable, Unreachable], true),
        ] {
            assert_eq!(
                may_convert(members, probes),
                expected,
                "{members} {probes:?}"
            );
        }
    }
}
