//! Decides which nodes may talk to each other. Pure: takes a hello and what is known of the node, and returns a
//! decision.

use std::collections::BTreeMap;

use longhaul_proto::peer::v1 as proto;
use longhaul_types::{NodeId, Release};
use tokio_util::sync::CancellationToken;

use crate::identity::{ClusterId, Identity, Versions};

/// The reason why a node rejects a link.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The node belongs to this cluster, but does not speak the protocol of the previous release.
    #[error(
        "node {0} runs a release older than {previous}, or names one in node.compatible_with; first finish the upgrade to \
         {previous} on all nodes, or stop all nodes and start them on {current}",
        previous = Release::V0_5,
        current = Release::Current
    )]
    Older(NodeId),
    /// The other node speaks only later protocol versions.
    #[error(
        "it speaks {theirs} of the inter-node protocol, this node speaks {ours}; upgrade the older node, one release at a time"
    )]
    Version {
        /// The versions of the other node.
        theirs: Versions,
        /// The versions of this node.
        ours: Versions,
    },
    /// The nodes belong to different clusters.
    #[error("it belongs to another cluster")]
    Cluster,
    /// The link has reached another node than intended, because an address is outdated.
    #[error(
        "the node ids do not match: found {theirs}, expected {expected}; an address is outdated, or a node was replaced"
    )]
    Node {
        /// The node that responded, or the node that was asked for.
        theirs: NodeId,
        /// The node that should be there.
        expected: NodeId,
    },
    /// A later start of the same node is known.
    #[error("a later start of node {0} is known")]
    Superseded(NodeId),
    /// Another process with the same node id and incarnation is known. This happens if two processes run on copies of
    /// one data directory.
    #[error("another process claims to be node {0}")]
    Claimed(NodeId),
    /// The certificate is not the node's.
    #[error("its certificate is not that of node {0}")]
    Certificate(NodeId),
    /// The link would carry plain text to another machine.
    #[error("{0} is not on this machine; configure TLS between nodes, or allow plain text")]
    PlainText(std::net::SocketAddr),
    /// The first frame was not a hello.
    #[error("its first frame was not a hello")]
    Speechless,
    /// The other node rejected the link, for this reason.
    #[error("it refused: {0}")]
    Theirs(String),
}

impl Rejection {
    /// Returns whether the two nodes have no protocol version in common. The other node gives its reason only as text, which
    /// begins with the same words in every release.
    #[must_use]
    pub fn is_about_versions(&self) -> bool {
        match self {
            Self::Older(_) | Self::Version { .. } => true,
            Self::Theirs(reason) => reason.starts_with("it speaks "),
            _ => false,
        }
    }

    /// Returns the name of the reason in metrics.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Older(_) | Self::Version { .. } => "version",
            Self::Cluster => "cluster",
            Self::Node { .. } => "node",
            Self::Superseded(_) => "superseded",
            Self::Claimed(_) => "claimed",
            Self::Certificate(_) => "certificate",
            Self::PlainText(_) => "plain_text",
            Self::Speechless => "speechless",
            Self::Theirs(_) => "theirs",
        }
    }
}

/// Returns the hello that this node sends to node `to`.
pub(crate) fn hello(me: &Identity, to: NodeId) -> proto::Frame {
    let hello = proto::Hello {
        protocol_version: me.speaks.oldest,
        cluster_id: me.cluster.0.to_vec().into(),
        node_id: me.node.0,
        target_node_id: to.0,
        incarnation: me.incarnation,
        process: me.process,
        newest_version: me.speaks.newest,
    };
    proto::Frame {
        content: Some(proto::frame::Content::Hello(hello)),
    }
}

/// Returns the identity in a first frame, if its sender belongs to this cluster and wants to talk to this node.
///
/// # Errors
/// [`Rejection`].
pub(crate) fn introduced(
    frame: Option<proto::Frame>,
    me: &Identity,
) -> Result<Identity, Rejection> {
    let Some(proto::frame::Content::Hello(hello)) = frame.and_then(|frame| frame.content) else {
        return Err(Rejection::Speechless);
    };
    let speaks = Versions {
        oldest: hello.protocol_version,
        newest: hello.newest_version.max(hello.protocol_version),
    };
    if hello.cluster_id != me.cluster.0.as_slice() {
        return Err(Rejection::Cluster);
    }
    if hello.target_node_id != me.node.0 {
        return Err(Rejection::Node {
            theirs: NodeId(hello.target_node_id),
            expected: me.node,
        });
    }
    let node = NodeId(hello.node_id);
    if node == me.node {
        return Err(Rejection::Claimed(node));
    }
    if speaks.newest < me.speaks.oldest {
        return Err(Rejection::Older(node));
    }
    if me.speaks.common(speaks).is_none() {
        return Err(Rejection::Version {
            theirs: speaks,
            ours: me.speaks,
        });
    }
    Ok(Identity {
        cluster: ClusterId(me.cluster.0),
        node,
        incarnation: hello.incarnation,
        process: hello.process,
        speaks,
    })
}

/// Returns the protocol version that this node speaks with a node that it has accepted.
pub(crate) fn common_version(me: &Identity, them: &Identity) -> u32 {
    let common = me.speaks.common(them.speaks);
    common.expect("a node without a common version is rejected")
}

/// The newest known process of each node.
#[derive(Debug, Default)]
pub(crate) struct Acquaintances(BTreeMap<NodeId, Known>);

#[derive(Debug)]
struct Known {
    incarnation: u64,
    process: u64,
    /// Cancelled when a later process of the node appears.
    current: CancellationToken,
}

impl Acquaintances {
    /// Ends the current links with a node. Links that are opened later are not affected.
    pub(crate) fn end_links(&mut self, node: NodeId, closing: &CancellationToken) {
        if let Some(known) = self.0.get_mut(&node) {
            std::mem::replace(&mut known.current, closing.child_token()).cancel();
        }
    }

    /// Records the process of a node that has sent its hello. The returned token ends its links when a later process of
    /// that node appears, or when `closing` is cancelled.
    ///
    /// # Errors
    /// A later start of the node is known, or another process with the same incarnation.
    pub(crate) fn meet(
        &mut self,
        them: &Identity,
        closing: &CancellationToken,
    ) -> Result<CancellationToken, Rejection> {
        if let Some(known) = self.0.get(&them.node) {
            if them.incarnation < known.incarnation {
                return Err(Rejection::Superseded(them.node));
            }
            if them.incarnation == known.incarnation {
                return if them.process == known.process {
                    Ok(known.current.clone())
                } else {
                    Err(Rejection::Claimed(them.node))
                };
            }
            known.current.cancel();
        }
        let current = closing.child_token();
        let known = Known {
            incarnation: them.incarnation,
            process: them.process,
            current: current.clone(),
        };
        self.0.insert(them.node, known);
        Ok(current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Identity = Identity {
        cluster: ClusterId([1; 16]),
        node: NodeId(1),
        incarnation: 5,
        process: 50,
        speaks: Versions::OURS,
    };
    const THEM: Identity = Identity {
        node: NodeId(2),
        incarnation: 9,
        process: 90,
        ..ME
    };

    fn changed(change: impl FnOnce(&mut proto::Hello)) -> Result<Identity, Rejection> {
        let mut frame = hello(&THEM, ME.node);
        if let Some(proto::frame::Content::Hello(hello)) = &mut frame.content {
            change(hello);
        }
        introduced(Some(frame), &ME)
    }

    #[test]
    fn ending_links_does_not_affect_later_ones() {
        let closing = CancellationToken::new();
        let mut known = Acquaintances::default();
        let before = known.meet(&THEM, &closing).expect("the first");
        known.end_links(THEM.node, &closing);
        assert!(before.is_cancelled());
        let after = known.meet(&THEM, &closing).expect("the same process");
        assert!(!after.is_cancelled() && !closing.is_cancelled());
    }

    #[test]
    fn nodes_of_one_cluster_accept_each_other() {
        assert_eq!(changed(|_| ()), Ok(THEM));
    }

    #[test]
    fn nodes_speak_the_newest_version_that_both_know() {
        let of = |oldest, newest| Versions { oldest, newest };
        assert_eq!(of(1, 2).common(of(1, 2)), Some(2));
        assert_eq!(of(1, 2).common(of(1, 1)), Some(1));
        assert_eq!(of(1, 2).common(of(2, 3)), Some(2));
        assert_eq!(of(1, 2).common(of(3, 4)), None);
    }

    #[test]
    fn only_a_member_that_is_older_than_the_previous_release_gets_the_upgrade_step() {
        let speaking =
            |newest| changed(|hello| (hello.protocol_version, hello.newest_version) = (1, newest));
        assert!(speaking(Release::V0_5.protocol()).is_ok());
        for newest in 0..Release::V0_5.protocol() {
            assert_eq!(speaking(newest), Err(Rejection::Older(THEM.node)));
        }
        let stranger = changed(|hello| {
            (hello.protocol_version, hello.newest_version) = (1, 1);
            hello.cluster_id = vec![2; 16].into();
        });
        assert_eq!(stranger, Err(Rejection::Cluster));
    }

    #[test]
    fn a_hello_that_does_not_match_is_rejected_with_the_reason() {
        let later = Versions::OURS.newest + 1;
        let version = Rejection::Version {
            theirs: Versions {
                oldest: later,
                newest: later,
            },
            ours: Versions::OURS,
        };
        let hello = changed(|hello| hello.protocol_version = later);
        assert!(Rejection::Theirs(version.to_string()).is_about_versions());
        assert!(!Rejection::Theirs(Rejection::Cluster.to_string()).is_about_versions());
        assert_eq!(hello, Err(version));
        let other = vec![2; 16];
        assert_eq!(
            changed(|hello| hello.cluster_id = other.into()),
            Err(Rejection::Cluster)
        );
        assert_eq!(
            changed(|hello| hello.cluster_id = vec![1; 15].into()),
            Err(Rejection::Cluster)
        );
        let node = Rejection::Node {
            theirs: NodeId(3),
            expected: NodeId(1),
        };
        assert_eq!(changed(|hello| hello.target_node_id = 3), Err(node));
        let claimed = Rejection::Claimed(NodeId(1));
        assert_eq!(changed(|hello| hello.node_id = 1), Err(claimed));
        assert_eq!(introduced(None, &ME), Err(Rejection::Speechless));
        let payload = proto::Frame {
            content: Some(proto::frame::Content::Payload("payload".into())),
        };
        assert_eq!(introduced(Some(payload), &ME), Err(Rejection::Speechless));
    }

    #[test]
    fn a_later_process_ends_the_links_of_its_predecessor() {
        let closing = CancellationToken::new();
        let mut known = Acquaintances::default();
        let first = known.meet(&THEM, &closing).expect("a stranger");
        known.meet(&THEM, &closing).expect("the same");
        assert!(!first.is_cancelled());
        let later = Identity {
            incarnation: THEM.incarnation + 1,
            process: 91,
            ..THEM
        };
        let second = known.meet(&later, &closing).expect("later");
        assert!(first.is_cancelled() && !second.is_cancelled());
        assert_eq!(
            known.meet(&THEM, &closing).expect_err("earlier"),
            Rejection::Superseded(THEM.node)
        );
        closing.cancel();
        assert!(second.is_cancelled());
    }

    #[test]
    fn of_two_processes_with_equal_claims_the_first_is_accepted() {
        let closing = CancellationToken::new();
        let mut known = Acquaintances::default();
        let first = known.meet(&THEM, &closing).expect("a stranger");
        let copy = Identity {
            process: THEM.process + 1,
            ..THEM
        };
        assert_eq!(
            known.meet(&copy, &closing).expect_err("a copy"),
            Rejection::Claimed(THEM.node)
        );
        assert!(!first.is_cancelled());
    }
}
