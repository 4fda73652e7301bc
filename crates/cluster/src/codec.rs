//! Encoding of the meta group's commands, replies and state, see `proto/longhaul/cluster/v1/catalog.proto`.
//!
//! ```text
//! command.rs   entries of the log
//! reply.rs     replies, which are part of the state too
//! state.rs     the catalog, its file, and the position in the log
//! hubs.rs      task hubs, which are part of commands and of the state
//! keys.rs      keys, which are part of both, too
//! queues.rs    task queues, likewise
//! retention.rs retention settings, likewise
//! control.rs   messages that are sent and never stored
//! ```

mod command;
mod control;
mod hubs;
mod keys;
mod queues;
mod reply;
mod retention;
mod state;
#[cfg(test)]
mod tests;

use longhaul_proto::cluster::v1 as proto;
use longhaul_types::{HubName, NodeId, PartitionCount, PartitionId};
use prost::Message;

pub use command::{decode_commands, encode_commands};
pub(crate) use command::{
    decode_entry, encode_entry, entry, entry_message, found, found_message, join, join_message,
};
pub(crate) use control::{
    contacts, contacts_message, groups, groups_message, report, report_message,
};
pub(crate) use reply::{reply, reply_message};
pub(crate) use state::{decode_file, decode_state, encode_file, encode_state};

/// Bytes that cannot be decoded, because they are damaged or written by a newer release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} cannot be read: {reason}")]
pub struct DecodeFault {
    what: &'static str,
    reason: String,
    is_damage: bool,
}

impl DecodeFault {
    pub(crate) fn new(what: &'static str, reason: impl ToString) -> Self {
        Self {
            what,
            reason: reason.to_string(),
            is_damage: false,
        }
    }

    /// Marks this as the fault of a file that no release can have written.
    pub(crate) fn of_damage(self) -> Self {
        Self {
            is_damage: true,
            ..self
        }
    }

    /// Returns whether a file is certainly damaged, and not written by a newer release.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        self.is_damage
    }
}

pub(crate) fn decode<M: Message + Default>(
    what: &'static str,
    bytes: &[u8],
) -> Result<M, DecodeFault> {
    M::decode(bytes).map_err(|error| DecodeFault::new(what, error))
}

/// Returns a field that must be present.
pub(crate) fn needed<T>(what: &'static str, field: Option<T>) -> Result<T, DecodeFault> {
    field.ok_or_else(|| DecodeFault::new(what, "it is missing"))
}

pub(crate) fn array<const N: usize>(
    what: &'static str,
    bytes: &[u8],
) -> Result<[u8; N], DecodeFault> {
    let wrong = |_| DecodeFault::new(what, format!("{} bytes instead of {N}", bytes.len()));
    bytes.try_into().map_err(wrong)
}

pub(crate) fn nodes(ids: Vec<u64>) -> Vec<NodeId> {
    ids.into_iter().map(NodeId).collect()
}

pub(crate) fn ids<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<u64> {
    nodes.into_iter().map(|node| node.0).collect()
}

pub(crate) fn partition(number: u32) -> Result<PartitionId, DecodeFault> {
    let wrong = |error| DecodeFault::new("a partition", error);
    u16::try_from(number).map(PartitionId).map_err(wrong)
}

pub(crate) fn partitions(numbers: Vec<u32>) -> Result<Vec<PartitionId>, DecodeFault> {
    numbers.into_iter().map(partition).collect()
}

pub(crate) fn numbers(partitions: &[PartitionId]) -> Vec<u32> {
    partitions.iter().map(|it| it.0.into()).collect()
}

fn partition_count(count: u32) -> Result<PartitionCount, DecodeFault> {
    let count = u16::try_from(count).ok().and_then(PartitionCount::new);
    needed("a number of partitions", count)
}

fn hub_name(name: &str) -> Result<HubName, DecodeFault> {
    HubName::parse(name).map_err(|error| DecodeFault::new("the name of a task hub", error))
}

fn move_message(change: &crate::catalog::Move) -> proto::Move {
    proto::Move {
        add: change.add.map(|node| node.0),
        remove: change.remove.map(|node| node.0),
    }
}

fn move_of(message: &proto::Move) -> crate::catalog::Move {
    crate::catalog::Move {
        add: message.add.map(NodeId),
        remove: message.remove.map(NodeId),
    }
}
