//! Reads which blobs of large payloads may be deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use longhaul_engine::blobs::Tombstone;
use longhaul_partition::NeededBlobs;
use longhaul_proto::routing::v1::{request, response};
use longhaul_storage::records;
use longhaul_types::{HubId, InstanceId};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{id, id_to_wire, limit};
use crate::errors::Failure;

/// Reads the tombstones that are due, with their numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tombstones {
    pub(crate) hub: HubId,
    pub(crate) limit: usize,
}

impl Call for Tombstones {
    type Reply = Vec<(u64, Tombstone)>;
    type Message = request::Tombstones;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.tombstones(self.hub, self.limit).await?)
    }

    fn encode(&self) -> Request {
        Request::Tombstones(request::Tombstones {
            hub: self.hub.0,
            limit: self.limit as u64,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            hub: HubId(message.hub),
            limit: limit(message.limit),
        })
    }

    fn encode_reply(due: Self::Reply) -> Response {
        let tombstones = due
            .iter()
            .map(|(number, it)| (*number, records::tombstone_to_wire(it)))
            .collect();
        Response::Tombstones(response::Tombstones { tombstones })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let due = variant!(Tombstones, response)?.tombstones.into_iter();
        due.map(|(number, it)| Ok((number, records::tombstone(it)?)))
            .collect()
    }
}

/// Finds out which of some blobs are still needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FindNeededBlobs {
    pub(crate) hub: HubId,
    pub(crate) references: BTreeSet<Arc<str>>,
    pub(crate) sharers: Vec<InstanceId>,
}

impl Call for FindNeededBlobs {
    type Reply = NeededBlobs;
    type Message = request::NeededBlobs;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let needed = leader
            .partition
            .needed_blobs(self.hub, &self.references, &self.sharers);
        Ok(needed.await?)
    }

    fn join(&self, mut lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        lower.kept.extend(upper.kept);
        lower.in_use.extend(upper.in_use);
        lower
    }

    fn encode(&self) -> Request {
        Request::NeededBlobs(request::NeededBlobs {
            hub: self.hub.0,
            references: self.references.iter().map(ToString::to_string).collect(),
            sharers: self.sharers.iter().map(id_to_wire).collect(),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            hub: HubId(message.hub),
            references: message.references.into_iter().map(Into::into).collect(),
            sharers: message.sharers.iter().map(id).collect::<Result<_, _>>()?,
        })
    }

    fn encode_reply(needed: Self::Reply) -> Response {
        Response::NeededBlobs(response::NeededBlobs {
            kept: needed.kept.iter().map(ToString::to_string).collect(),
            in_use: needed.in_use.iter().map(ToString::to_string).collect(),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let needed = variant!(NeededBlobs, response)?;
        Ok(NeededBlobs {
            kept: needed.kept.into_iter().map(Into::into).collect(),
            in_use: needed.in_use.into_iter().map(Into::into).collect(),
        })
    }
}
