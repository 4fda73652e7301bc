//! Messages about groups and contacts, which nodes send each other and do not store.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_proto::cluster::v1 as proto;
use longhaul_types::{NodeId, PartitionId};

use super::{DecodeFault, ids, nodes, partition};
use crate::controller::{Contact, DiskSpace, Group, Report};

pub(crate) fn groups_message<'a>(
    groups: impl IntoIterator<Item = (&'a PartitionId, &'a Group)>,
) -> proto::Groups {
    let groups = groups.into_iter();
    let groups = groups.map(|(partition, group)| proto::Group {
        partition: partition.0.into(),
        leader: group.leader.0,
        voters: ids(&group.voters),
        changing: group.changing,
        damaged: ids(&group.damaged),
        bytes: group.bytes,
        commands_per_second: group.commands_per_second,
        learners: group.learners.iter().map(learner_message).collect(),
        behind: group
            .behind
            .iter()
            .map(|(node, &snapshots)| proto::Behind {
                node: node.0,
                snapshots,
            })
            .collect(),
    });
    proto::Groups {
        groups: groups.collect(),
        ..proto::Groups::default()
    }
}

pub(crate) fn report_message(report: Report) -> proto::NodeReport {
    let DiskSpace { bytes, free_bytes } = report.disk.unwrap_or_default();
    proto::NodeReport {
        disk_bytes: bytes,
        disk_free_bytes: free_bytes,
        is_stopping: report.is_stopping,
        prepared: report.prepared.map(|it| it.0.into()),
    }
}

pub(crate) fn report(message: proto::NodeReport) -> Report {
    let disk = DiskSpace {
        bytes: message.disk_bytes,
        free_bytes: message.disk_free_bytes,
    };
    Report {
        is_stopping: message.is_stopping,
        disk: Some(disk).filter(|it| it.bytes > 0),
        prepared: message.prepared.and_then(|it| partition(it).ok()),
    }
}

fn learner_message((node, lag): (&NodeId, &Option<u64>)) -> proto::Learner {
    proto::Learner {
        node: node.0,
        lag: *lag,
    }
}

pub(crate) fn groups(message: proto::Groups) -> Result<Vec<(PartitionId, Group)>, DecodeFault> {
    let groups = message.groups.into_iter().map(|group| {
        let learners = group.learners.into_iter();
        let seen = Group {
            leader: NodeId(group.leader),
            voters: nodes(group.voters),
            damaged: nodes(group.damaged),
            changing: group.changing,
            bytes: group.bytes,
            commands_per_second: group.commands_per_second,
            learners: learners.map(|it| (NodeId(it.node), it.lag)).collect(),
            behind: group
                .behind
                .iter()
                .map(|it| (NodeId(it.node), it.snapshots))
                .collect(),
        };
        Ok((partition(group.partition)?, seen))
    });
    groups.collect()
}

pub(crate) fn contacts_message(contacts: &BTreeMap<NodeId, Contact>) -> Vec<proto::Contact> {
    let contacts = contacts.iter().map(|(node, contact)| {
        let (up, since) = match contact {
            Contact::Up(since) => (true, since),
            Contact::Down(since) => (false, since),
        };
        proto::Contact {
            node: node.0,
            up,
            milliseconds: u64::try_from(since.as_millis()).unwrap_or(u64::MAX),
        }
    });
    contacts.collect()
}

pub(crate) fn contacts(messages: Vec<proto::Contact>) -> BTreeMap<NodeId, Contact> {
    let contacts = messages.into_iter().map(|contact| {
        let since = Duration::from_millis(contact.milliseconds);
        let seen = match contact.up {
            true => Contact::Up(since),
            false => Contact::Down(since),
        };
        (NodeId(contact.node), seen)
    });
    contacts.collect()
}
