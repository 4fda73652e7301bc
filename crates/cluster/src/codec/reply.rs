//! Replies to commands.

use longhaul_proto::cluster::v1::{self as proto, rejection, reply::Kind};
use longhaul_types::{HubId, NodeId};

use super::{
    DecodeFault, array, needed, partition,
    state::{member_state, member_state_message},
};
use crate::catalog::{Rejection, Reply};

pub(crate) fn reply_message(reply: &Reply) -> proto::Reply {
    let kind = match reply {
        Reply::Done => Kind::Done(proto::Nothing {}),
        Reply::Joined(node) => Kind::Joined(node.0),
        Reply::Hub(hub) => Kind::Hub(hub.0),
        Reply::Rejected(rejection) => Kind::Rejected(rejection_message(rejection)),
    };
    proto::Reply { kind: Some(kind) }
}

pub(crate) fn reply(message: proto::Reply) -> Result<Reply, DecodeFault> {
    Ok(match needed("a reply", message.kind)? {
        Kind::Done(_) => Reply::Done,
        Kind::Joined(node) => Reply::Joined(NodeId(node)),
        Kind::Hub(hub) => Reply::Hub(HubId(hub)),
        Kind::Rejected(message) => Reply::Rejected(rejection(message)?),
    })
}

fn rejection_message(rejection: &Rejection) -> proto::Rejection {
    let kind = match rejection {
        Rejection::Founded(cluster) => {
            rejection::Kind::Founded(cluster.to_be_bytes().to_vec().into())
        }
        Rejection::Unfounded => rejection::Kind::Unfounded(proto::Nothing {}),
        Rejection::NoMember(node) => rejection::Kind::NoMember(node.0),
        Rejection::NameTaken { name, node } => rejection::Kind::NameTaken(rejection::NameTaken {
            name: name.to_string(),
            node: node.0,
        }),
        Rejection::State { node, from, to } => rejection::Kind::State(rejection::WrongState {
            node: node.0,
            from: member_state_message(*from).into(),
            to: member_state_message(*to).into(),
        }),
        Rejection::HoldsReplicas { node, left } => {
            rejection::Kind::HoldsReplicas(rejection::HoldsReplicas {
                node: node.0,
                left: u64::try_from(*left).unwrap_or(u64::MAX),
            })
        }
        Rejection::Outdated(partition) => rejection::Kind::Outdated(partition.0.into()),
        Rejection::HubsFull { name } => rejection::Kind::HubsFull(name.to_string()),
        Rejection::KeysFull { name } => rejection::Kind::KeysFull(name.to_string()),
        Rejection::QueuesChanged => rejection::Kind::QueuesChanged(proto::Nothing {}),
        Rejection::QueuesFull => rejection::Kind::QueuesFull(proto::Nothing {}),
        Rejection::RevocationsFull => rejection::Kind::RevocationsFull(proto::Nothing {}),
    };
    proto::Rejection { kind: Some(kind) }
}

fn rejection(message: proto::Rejection) -> Result<Rejection, DecodeFault> {
    Ok(match needed("a refusal", message.kind)? {
        rejection::Kind::Founded(cluster) => {
            let cluster = array("the id of a cluster", &cluster)?;
            Rejection::Founded(u128::from_be_bytes(cluster))
        }
        rejection::Kind::Unfounded(_) => Rejection::Unfounded,
        rejection::Kind::NoMember(node) => Rejection::NoMember(NodeId(node)),
        rejection::Kind::NameTaken(message) => Rejection::NameTaken {
            name: message.name.into(),
            node: NodeId(message.node),
        },
        rejection::Kind::State(message) => Rejection::State {
            node: NodeId(message.node),
            from: member_state(message.from())?,
            to: member_state(message.to())?,
        },
        rejection::Kind::HoldsReplicas(message) => Rejection::HoldsReplicas {
            node: NodeId(message.node),
            left: usize::try_from(message.left).unwrap_or(usize::MAX),
        },
        rejection::Kind::Outdated(number) => Rejection::Outdated(partition(number)?),
        rejection::Kind::HubsFull(name) => Rejection::HubsFull { name: name.into() },
        rejection::Kind::KeysFull(name) => Rejection::KeysFull { name: name.into() },
        rejection::Kind::QueuesChanged(_) => Rejection::QueuesChanged,
        rejection::Kind::QueuesFull(_) => Rejection::QueuesFull,
        rejection::Kind::RevocationsFull(_) => Rejection::RevocationsFull,
    })
}
