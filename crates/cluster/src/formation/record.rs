//! The formation record: the membership that a node writes to disk while its cluster is formed.

use std::collections::BTreeMap;

use longhaul_proto::cluster::v1 as proto;
use longhaul_types::NodeId;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::{Admitted, ClusterMembership, FormationError};
use crate::codec::{self, DecodeFault};
use crate::durable_file::DurableFile;
use crate::meta::FirstNodes;

const FORMAT: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) membership: ClusterMembership,
    /// The settings and the first nodes of the cluster; only on these nodes.
    pub(super) first: Option<FirstNodes>,
    /// The addresses of the members at that time.
    pub(super) nodes: BTreeMap<NodeId, Box<str>>,
}

impl Record {
    /// Creates the record of a node of which only the identity is known.
    pub(super) fn of(membership: ClusterMembership) -> Self {
        Self {
            membership,
            first: None,
            nodes: BTreeMap::new(),
        }
    }

    /// Creates the record of one of the first nodes.
    pub(super) fn first(membership: ClusterMembership, first: FirstNodes) -> Self {
        let addresses = first.nodes.iter().map(|it| it.addresses.peers.clone());
        Self {
            membership,
            nodes: first.ids().zip(addresses).collect(),
            first: Some(first),
        }
    }

    /// Creates the record of a node that has joined.
    pub(super) fn admitted(admitted: Admitted) -> Self {
        Self {
            membership: admitted.membership,
            first: admitted.first,
            nodes: admitted.nodes,
        }
    }

    pub(super) fn read(file: &DurableFile) -> Result<Option<Self>, FormationError> {
        let content = file.read()?;
        Ok(content.map(|it| Self::decode(&it)).transpose()?)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut message = proto::Record {
            format: FORMAT,
            membership: Some(membership_message(self.membership)),
            cluster: self.first.as_ref().map(first_message),
            nodes: whereabouts_message(&self.nodes),
            checksum: 0,
        };
        message.checksum = xxh3_64(&message.encode_to_vec());
        message.encode_to_vec()
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeFault> {
        const WHAT: &str = "the formation record";
        let mut message: proto::Record =
            codec::decode(WHAT, bytes).map_err(DecodeFault::of_damage)?;
        if message.format > FORMAT {
            let reason = format!(
                "it has format {}, this release reads format {FORMAT}",
                message.format
            );
            return Err(DecodeFault::new(WHAT, reason));
        }
        let checksum = std::mem::take(&mut message.checksum);
        if xxh3_64(&message.encode_to_vec()) != checksum {
            return Err(DecodeFault::new(WHAT, "its checksum is wrong").of_damage());
        }
        Ok(Self {
            membership: membership(&codec::needed(WHAT, message.membership)?)?,
            first: message.cluster.map(first).transpose()?,
            nodes: addresses_seen(message.nodes),
        })
    }
}

pub(super) fn membership_message(membership: ClusterMembership) -> proto::Membership {
    proto::Membership {
        cluster_id: membership.cluster_id.to_vec().into(),
        node: membership.node.0,
    }
}

pub(super) fn membership(message: &proto::Membership) -> Result<ClusterMembership, DecodeFault> {
    Ok(ClusterMembership {
        cluster_id: codec::array("the id of a cluster", &message.cluster_id)?,
        node: NodeId(message.node),
    })
}

pub(super) fn first_message(first: &FirstNodes) -> proto::Found {
    codec::found_message(&first.spec, &first.nodes)
}

pub(super) fn first(message: proto::Found) -> Result<FirstNodes, DecodeFault> {
    let (spec, nodes) = codec::found(message)?;
    Ok(FirstNodes { spec, nodes })
}

pub(super) fn whereabouts_message(nodes: &BTreeMap<NodeId, Box<str>>) -> Vec<proto::Whereabouts> {
    let nodes = nodes.iter().map(|(node, address)| proto::Whereabouts {
        node: node.0,
        peers_address: address.to_string(),
    });
    nodes.collect()
}

pub(super) fn addresses_seen(messages: Vec<proto::Whereabouts>) -> BTreeMap<NodeId, Box<str>> {
    let nodes = messages.into_iter();
    let nodes = nodes.map(|it| (NodeId(it.node), it.peers_address.into()));
    nodes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formation::tests::{join, spec};

    #[test]
    fn a_record_is_read_as_it_was_written_or_not_at_all() {
        let membership = ClusterMembership {
            cluster_id: [3; 16],
            node: NodeId(2),
        };
        let first = FirstNodes {
            spec: spec(3),
            nodes: vec![join("a", 1), join("b", 2)],
        };
        let record = Record::first(membership, first);
        let bytes = record.encode();
        assert_eq!(Record::decode(&bytes), Ok(record));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 4;
            assert!(Record::decode(&damaged).is_err(), "byte {at}");
        }
        for len in 0..bytes.len() {
            let fault = Record::decode(&bytes[..len]).expect_err("truncated");
            assert!(fault.is_damage(), "{len} bytes: {fault}");
        }
        let newer = proto::Record {
            format: FORMAT + 1,
            ..proto::Record::default()
        };
        let fault = Record::decode(&newer.encode_to_vec()).expect_err("too new");
        assert!(!fault.is_damage(), "{fault}");
    }
}
