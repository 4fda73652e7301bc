//! The jobs that every node runs for its part of the meta group: links, checkpoints, registration, and the version of the
//! protocol.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::{FeatureLevel, NodeId};
use tokio::time;

use super::control::{CHANGE_TIMEOUT, SILENCE};
use super::{FirstNodes, Inner};
use crate::catalog::{Command, Rejection, Reply};
use crate::controller::Contact;

/// How often the members of the group are polled. There is no event for their changes.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(1);

/// Time from a change until it is written to the catalog file. Until then it is only in the log.
const CHECKPOINT_AFTER: Duration = Duration::from_secs(5);

/// How often a node checks whether it is still a member.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(5);

/// How often the versions of the members are compared, until all speak that of this release.
const PROTOCOL_INTERVAL: Duration = Duration::from_millis(250);

/// Wait between two attempts to register this node.
const INTRODUCTION_PAUSE: Duration = Duration::from_secs(1);

/// Keeps links with the voters. A voter keeps links with all members, because it may become the leader, and the leader
/// must know for how long each of them has been up.
pub(super) async fn keep_links(inner: Arc<Inner>) {
    let mut catalog = inner.copy.catalog();
    let mut leadership = inner.group.leadership();
    let mut kept = BTreeSet::new();
    loop {
        let nodes = inner.to_keep();
        if nodes != kept {
            inner.rpc.keep(nodes.clone());
            kept = nodes;
        }
        tokio::select! {
            changed = catalog.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = time::sleep(MEMBERS_INTERVAL) => {}
        }
    }
}

/// Writes the catalog file some time after a change, so that the log does not grow.
pub(super) async fn keep_checkpoints(inner: Arc<Inner>) {
    let mut applied = inner.copy.applied();
    loop {
        if applied.changed().await.is_err() {
            return;
        }
        time::sleep(CHECKPOINT_AFTER).await;
        applied.mark_unchanged();
        if inner.group.checkpoint().await.is_err() {
            return;
        }
    }
}

/// Records in the catalog the newest protocol version that all members speak, whenever this node leads and sees a newer one.
pub(super) async fn raise_protocol(inner: Arc<Inner>) {
    let (mut catalog, mut leadership) = (inner.copy.catalog(), inner.group.leadership());
    loop {
        let recorded = catalog.borrow_and_update().as_ref().map(|it| it.level());
        if recorded == Some(FeatureLevel::CURRENT) {
            break;
        }
        let level = inner.level_of_members();
        if inner.leads().is_ok() && recorded.is_some_and(|it| it < level) {
            // If this fails, it is repeated.
            let raise = Command::RaiseProtocol(level.protocol());
            drop(inner.propose(raise).await);
        }
        tokio::select! {
            Ok(()) = catalog.changed() => {}
            Ok(()) = leadership.changed() => {}
            () = time::sleep(PROTOCOL_INTERVAL) => {}
        }
    }
    std::future::pending().await
}

/// Registers this node, and from then on watches whether it is still a member.
pub(super) async fn keep_membership(inner: Arc<Inner>) {
    let is_member = introduce(&inner).await && !removal(&inner).await;
    if !is_member {
        inner.removed.send_replace(true);
    }
    // The job of a member never ends, because its node may be removed later.
    std::future::pending().await
}

/// Waits until this node is no longer a member of the cluster. Entries of the meta group do not tell it reliably, because a
/// removed node may not receive the one that removes it.
async fn removal(inner: &Inner) -> bool {
    loop {
        time::sleep(MEMBERSHIP_INTERVAL).await;
        let here = inner.current();
        let is_gone = here.is_some_and(|catalog| catalog.members.get(inner.me.node).is_none());
        // The leader keeps links with all members.
        let is_known = || async {
            let status = inner.leader_status().await;
            status.is_ok_and(|status| status.contacts.contains_key(&inner.me.node))
        };
        if !is_gone && is_known().await {
            continue;
        }
        let asked = inner.propose(Command::Join(inner.me.described.clone()));
        if let Ok(Reply::Rejected(Rejection::NoMember(_))) = asked.await {
            return true;
        }
    }
}

/// Founds the cluster if this node is one of the first, and registers the current description of this node. Returns whether
/// the node is a member.
async fn introduce(inner: &Inner) -> bool {
    let mut catalog = inner.copy.catalog();
    loop {
        let now = catalog.borrow_and_update().clone();
        let me = &inner.me;
        let command = match (now, &inner.first) {
            (Some(now), _) => {
                let known = now.members.get(me.node);
                if known.is_some_and(|member| member.described == me.described) {
                    return true;
                }
                Command::Join(me.described.clone())
            }
            (None, Some(FirstNodes { spec, nodes })) => Command::Found {
                spec: spec.clone(),
                nodes: nodes.clone(),
            },
            // The meta group's leader sends the catalog to a node that has joined.
            (None, None) => match catalog.changed().await {
                Ok(()) => continue,
                Err(_) => return true,
            },
        };
        match inner.propose(command).await {
            Ok(Reply::Rejected(Rejection::NoMember(_))) => return false,
            Ok(Reply::Rejected(rejection)) => {
                tracing::error!(
                    %rejection,
                    "the cluster refused to register this node; not retrying"
                );
                return true;
            }
            Ok(Reply::Joined(node)) if node != me.node => {
                tracing::error!(
                    %node,
                    expected = %me.node,
                    "the cluster has registered this data directory as another node"
                );
                return true;
            }
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(%error, "could not register this node; retrying");
                time::sleep(INTRODUCTION_PAUSE).await;
            }
        }
    }
}

impl Inner {
    /// Returns the level that all members are known to have. That is at least the baseline, because older nodes cannot connect.
    fn level_of_members(&self) -> FeatureLevel {
        // The common version covers only the nodes with which this node keeps links.
        let contacts = self.contacts();
        let all_are_linked = self.current().is_some_and(|catalog| {
            catalog
                .members
                .present()
                .all(|(node, _)| contacts.contains_key(&node))
        });
        match all_are_linked {
            true => FeatureLevel::of_protocol(self.rpc.common_version()),
            false => FeatureLevel::BASELINE,
        }
    }

    fn to_keep(&self) -> BTreeSet<NodeId> {
        let membership = self.group.membership();
        let votes = membership.voters.contains(&self.me.node);
        let mut nodes = membership.voters;
        // Voters that are all silent may have been replaced without this node.
        let contacts = self.contacts();
        let is_silent =
            |node| matches!(contacts.get(node), Some(Contact::Down(since)) if *since >= SILENCE);
        if votes || nodes.iter().all(is_silent) {
            nodes.extend(membership.learners.into_keys());
            if let Some(catalog) = self.current() {
                nodes.extend(catalog.members.present().map(|(node, _)| node));
            }
        }
        nodes.remove(&self.me.node);
        nodes
    }

    pub(super) async fn stop(&self) {
        if let Some(to) = self.successor() {
            let handed = self.group.transfer_leader(to);
            let handed = time::timeout(CHANGE_TIMEOUT, handed).await;
            tracing::debug!(%to, ?handed, "tried to transfer the leadership of the meta group");
        }
        // If this fails, the latest changes are still in the log.
        let _ = self.group.checkpoint().await;
        self.group.stop().await;
    }

    /// Returns the voter to which this node should transfer leadership; `None` if this node does not lead.
    fn successor(&self) -> Option<NodeId> {
        self.leads().ok()?;
        let contacts = self.contacts();
        let is_up = |node: &NodeId| matches!(contacts.get(node), Some(Contact::Up(_)));
        let mut voters = self.group.membership().voters.into_iter();
        voters.find(|node| *node != self.me.node && is_up(node))
    }
}
