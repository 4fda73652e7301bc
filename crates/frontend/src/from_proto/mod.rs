//! Converts requests to the types of the engine and the partitions. Malformed requests are rejected here, with the rules
//! of [`crate::validation`]. Later steps do not use the protobuf messages.

mod activity;
mod batch;
mod calls;
mod computed;
mod create;
mod entities;
mod failure;
mod purge;
mod queries;
mod turn;
mod work_items;

use bytes::Bytes;
use prost::Message;

pub(crate) use activity::activity_result;
pub(crate) use batch::{batch_response, failure as batch_failure};
pub(crate) use calls::{raise_event, resume, rewind_reason, suspend, terminate};
pub(crate) use computed::{computed_batch, computed_turn, posted, steering};
pub(crate) use create::{create_instance, reuse_action};
pub(crate) use entities::{EntityPage, Signal, clean_entity_storage, entity_query, signal};
pub(crate) use purge::{Purge, Skip, purge, skip};
pub(crate) use queries::{EndedPage, InstancePage, instance_query, list_ids};
pub(crate) use turn::{rejected, turn_response, whole};
pub(crate) use work_items::session_spec;

/// Encodes a part that the server does not interpret.
fn encoded(message: Option<impl Message>) -> Option<Bytes> {
    message.map(|message| message.encode_to_vec().into())
}
