//! Encodes claimed work items of all kinds.

use bytes::Bytes;
use longhaul_dispatch::Claimed;
use longhaul_engine::instance::Activity;
use longhaul_proto::raw::EncodedWorkItem;
use longhaul_routing::claims::Encoder;

use super::activity::{MalformedEvent, encode_activity};
use super::batch::encode_batch;
use super::turn::encode_turn;
use crate::spans;

/// Encodes a claimed work item. If another node has encoded it, returns it unchanged.
pub(crate) fn encode(claimed: &Claimed) -> Result<EncodedWorkItem, MalformedEvent> {
    spans::delivered(claimed);
    match claimed {
        Claimed::Turn { token, turn } => Ok(encode_turn(turn, token)),
        Claimed::Batch { token, batch } => Ok(encode_batch(batch, token)),
        Claimed::Activity {
            token,
            key,
            activity,
            alias,
            ..
        } => match *alias {
            None => encode_activity(key, activity, token),
            Some(task_id) => encode_activity(
                key,
                &Activity {
                    task_id,
                    ..Activity::clone(activity)
                },
                token,
            ),
        },
        Claimed::Encoded(item) => Ok(EncodedWorkItem(item.bytes.clone())),
    }
}

/// Encodes work items for the worker streams of other nodes.
pub struct RemoteEncoder;

impl Encoder for RemoteEncoder {
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        let item = encode(claimed).map_err(|malformed| malformed.to_string())?;
        Ok(item.0)
    }
}
