//! The state of a replica of the meta group, and the file that holds it.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_proto::cluster::v1 as proto;
use longhaul_replication::{Applied, Position};
use longhaul_types::{NodeId, PartitionMap};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    DecodeFault,
    command::{join, join_message, request_id, request_message, spec, spec_message},
    decode,
    hubs::{hubs, hubs_message},
    ids,
    keys::{key, key_message, predecessor, predecessor_message, revocation, revocation_message},
    move_message, move_of, needed, nodes,
    reply::{reply, reply_message},
    retention::{rules, rules_message},
};
use crate::catalog::{Catalog, Keys, Member, MemberState, Members, Phase, Plan};
use crate::meta::State;

/// Format of the encoded state. Increased by every change that older releases cannot read.
const FORMAT: u32 = 1;

/// Releases that do not know keys would drop them from the state without notice. They cannot decode this element, so they
/// reject the state instead.
const UNREADABLE_WITHOUT_KEYS: proto::Answered = proto::Answered {
    request: None,
    reply: None,
};

/// The same for releases that do not know the version of the protocol, and what the catalog has from then on.
const UNREADABLE_BEFORE_PROTOCOL_6: proto::Answered = proto::Answered {
    request: None,
    reply: Some(proto::Reply { kind: None }),
};

pub(crate) fn encode_file(state: &Bytes) -> Vec<u8> {
    let file = proto::StateFile {
        format: FORMAT,
        state: state.clone(),
        checksum: xxh3_64(state),
    };
    file.encode_to_vec()
}

/// Returns the encoded state in a file, after checking its format and checksum.
pub(crate) fn decode_file(bytes: &[u8]) -> Result<Bytes, DecodeFault> {
    const WHAT: &str = "the file of the cluster's catalog";
    let file: proto::StateFile = decode(WHAT, bytes).map_err(DecodeFault::of_damage)?;
    if file.format > FORMAT {
        let reason = format!(
            "it has format {}, this release reads format {FORMAT}",
            file.format
        );
        return Err(DecodeFault::new(WHAT, reason));
    }
    if file.format != FORMAT || xxh3_64(&file.state) != file.checksum {
        return Err(DecodeFault::new(WHAT, "its checksum is wrong").of_damage());
    }
    Ok(file.state)
}

pub(crate) fn encode_state(state: &State) -> Bytes {
    let replies = state
        .replies
        .iter()
        .map(|(request, reply)| proto::Answered {
            request: Some(request_message(*request)),
            reply: Some(reply_message(reply)),
        });
    let has_keys = state
        .catalog
        .as_ref()
        .is_some_and(|it| !it.keys.is_unused());
    let replies = replies.chain(has_keys.then_some(UNREADABLE_WITHOUT_KEYS));
    let has_protocol = state.catalog.as_ref().is_some_and(|it| it.protocol > 0);
    let replies = replies.chain(has_protocol.then_some(UNREADABLE_BEFORE_PROTOCOL_6));
    let message = proto::State {
        applied: state.applied.position.map(|position| proto::Position {
            term: position.term,
            index: position.index,
        }),
        encoded_membership: state.applied.membership.clone(),
        catalog: state.catalog.as_deref().map(catalog_message),
        answered: replies.collect(),
    };
    message.encode_to_vec().into()
}

pub(crate) fn decode_state(bytes: &[u8]) -> Result<State, DecodeFault> {
    let message: proto::State = decode("the state of the meta group", bytes)?;
    let replies = message.answered.into_iter();
    let replies = replies
        .filter(|entry| ![UNREADABLE_WITHOUT_KEYS, UNREADABLE_BEFORE_PROTOCOL_6].contains(entry));
    let replies = replies.map(|entry| {
        let request = needed("the id of a request", entry.request)?;
        let reply = reply(needed("a reply", entry.reply)?)?;
        Ok((request_id(&request), reply))
    });
    Ok(State {
        applied: Applied {
            position: message.applied.map(|position| Position {
                term: position.term,
                index: position.index,
            }),
            membership: message.encoded_membership,
        },
        catalog: message.catalog.map(catalog).transpose()?.map(Arc::new),
        replies: replies.collect::<Result<_, _>>()?,
    })
}

fn catalog_message(catalog: &Catalog) -> proto::Catalog {
    let members = catalog.members.all.iter();
    let members = members.map(|(node, member)| proto::Member {
        node: node.0,
        described: Some(join_message(&member.described)),
        state: member_state_message(member.state).into(),
        replaced_by: member.replaced_by.map(|node| node.0),
    });
    proto::Catalog {
        founding: Some(spec_message(&catalog.spec)),
        members: members.collect(),
        hubs: Some(hubs_message(&catalog.hubs)),
        plans: catalog.plans.iter().map(plan_message).collect(),
        keys: catalog.keys.by_id.values().map(key_message).collect(),
        sessions_since: catalog.keys.sessions_since,
        predecessors: catalog
            .keys
            .predecessors
            .iter()
            .map(predecessor_message)
            .collect(),
        protocol: catalog.protocol,
        retention: catalog
            .retention
            .iter()
            .map(|(node, rules)| rules_message(*node, rules))
            .collect(),
        split_parents: super::numbers(catalog.map.parents()),
        splitting: catalog.splitting.map(|it| it.0.into()),
        revocations: catalog
            .keys
            .revocations
            .0
            .iter()
            .map(revocation_message)
            .collect(),
    }
}

fn catalog(message: proto::Catalog) -> Result<Catalog, DecodeFault> {
    let spec = spec(&needed("the settings of a cluster", message.founding)?)?;
    let map = PartitionMap::new(spec.partitions, super::partitions(message.split_parents)?);
    let map = needed("a valid list of splits", map)?;
    let splitting = message.splitting.map(super::partition).transpose()?;
    if message.plans.len() != usize::from(map.count()) + usize::from(splitting.is_some()) {
        let reason = format!("there are {} of them", message.plans.len());
        return Err(DecodeFault::new("the plans of partitions", reason));
    }
    let members = message.members.into_iter().map(member);
    let keys = message.keys.into_iter().map(|message| {
        let key = key(message)?;
        Ok((key.id.clone(), key))
    });
    Ok(Catalog {
        spec,
        map,
        splitting,
        members: Members {
            all: members.collect::<Result<_, _>>()?,
        },
        hubs: hubs(message.hubs.unwrap_or_default())?,
        plans: message.plans.into_iter().map(plan).collect(),
        keys: Keys {
            by_id: keys.collect::<Result<_, DecodeFault>>()?,
            sessions_since: message.sessions_since,
            predecessors: message
                .predecessors
                .iter()
                .map(predecessor)
                .collect::<Result<_, _>>()?,
            revocations: longhaul_auth::Revocations(
                message
                    .revocations
                    .into_iter()
                    .map(revocation)
                    .collect::<Result<_, _>>()?,
            ),
        },
        protocol: message.protocol,
        retention: message.retention.into_iter().map(rules).collect(),
    })
}

fn member(message: proto::Member) -> Result<(NodeId, Member), DecodeFault> {
    let state = member_state(message.state())?;
    let member = Member {
        described: join(needed("the description of a node", message.described)?)?,
        state,
        replaced_by: message.replaced_by.map(NodeId),
    };
    Ok((NodeId(message.node), member))
}

fn plan_message(plan: &Plan) -> proto::Plan {
    proto::Plan {
        voters: ids(&plan.voters),
        wanted: ids(&plan.wanted),
        moving: plan.moving.as_ref().map(|(change, _)| move_message(change)),
        switching: matches!(plan.moving, Some((_, Phase::Switching))),
        founders: ids(&plan.founders),
        lead: plan.lead.map(|node| node.0),
    }
}

fn plan(message: proto::Plan) -> Plan {
    let phase = match message.switching {
        true => Phase::Switching,
        false => Phase::CatchingUp,
    };
    Plan {
        voters: nodes(message.voters),
        founders: nodes(message.founders),
        lead: message.lead.map(NodeId),
        wanted: nodes(message.wanted),
        moving: message.moving.map(|change| (move_of(&change), phase)),
    }
}

pub(super) fn member_state_message(state: MemberState) -> proto::MemberState {
    match state {
        MemberState::Active => proto::MemberState::Active,
        MemberState::Draining => proto::MemberState::Draining,
        MemberState::Leaving => proto::MemberState::Leaving,
        MemberState::Gone => proto::MemberState::Gone,
    }
}

pub(super) fn member_state(message: proto::MemberState) -> Result<MemberState, DecodeFault> {
    match message {
        proto::MemberState::Active => Ok(MemberState::Active),
        proto::MemberState::Draining => Ok(MemberState::Draining),
        proto::MemberState::Leaving => Ok(MemberState::Leaving),
        proto::MemberState::Gone => Ok(MemberState::Gone),
        proto::MemberState::Unspecified => {
            Err(DecodeFault::new("the state of a node", "it is not known"))
        }
    }
}
