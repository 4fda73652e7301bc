//! Counts and removes the content of a task hub.

use std::collections::BTreeMap;

use longhaul_dispatch::Load;
use longhaul_engine::Status;
use longhaul_proto::routing::v1::response;
use longhaul_types::HubId;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::status;
use crate::errors::{Failure, ProposeError, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// As [`longhaul_partition::Diagnostics::count`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn count(&self, hub: HubId) -> Result<BTreeMap<Status, u64>, ReadError> {
        Ok(self.call(Count(hub)).await?)
    }

    /// Returns the backlog of a task hub.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn load(&self, hub: HubId) -> Result<Load, ReadError> {
        Ok(self.call(GetLoad(hub)).await?)
    }

    /// Deletes all data of a task hub in this partition, in batches.
    ///
    /// # Errors
    /// [`ProposeError`]: some of the data may be left.
    pub async fn remove_hub(&self, hub: HubId) -> Result<(), ProposeError> {
        Ok(self.call(RemoveHub(hub)).await?)
    }
}

/// Counts instances by status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Count(pub(crate) HubId);

impl Call for Count {
    type Reply = BTreeMap<Status, u64>;
    type Message = u32;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.diagnostics().count(self.0).await?)
    }

    fn join(&self, mut lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        for (status, count) in upper {
            *lower.entry(status).or_default() += count;
        }
        lower
    }

    fn encode(&self) -> Request {
        Request::Count(self.0.0)
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(HubId(message)))
    }

    fn encode_reply(counts: Self::Reply) -> Response {
        let counts = counts.into_iter().map(|(status, count)| response::Count {
            status: status.to_wire(),
            count,
        });
        let counts = counts.collect();
        Response::Counts(response::Counts { counts })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let counts = variant!(Counts, response)?.counts.into_iter();
        counts
            .map(|it| Ok((status(it.status)?, it.count)))
            .collect()
    }
}

/// Counts work items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GetLoad(pub(crate) HubId);

impl Call for GetLoad {
    type Reply = Load;
    type Message = u32;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.load(self.0))
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        lower.and(upper)
    }

    fn encode(&self) -> Request {
        Request::Load(self.0.0)
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(HubId(message)))
    }

    fn encode_reply(load: Self::Reply) -> Response {
        Response::Load(response::Load {
            pending: load.pending.to_vec(),
            active: load.active.to_vec(),
            oldest_secs: load.oldest_secs.to_vec(),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let load = variant!(Load, response)?;
        let by_kind = |counts: Vec<u64>| {
            counts
                .try_into()
                .map_err(|_| Malformed::Value("a list by kind"))
        };
        Ok(Load {
            pending: by_kind(load.pending)?,
            active: by_kind(load.active)?,
            oldest_secs: by_kind(load.oldest_secs)?,
        })
    }
}

/// Deletes all instances and entities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoveHub(pub(crate) HubId);

impl Call for RemoveHub {
    type Reply = ();
    type Message = u32;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.remove_hub(self.0).await?)
    }

    fn encode(&self) -> Request {
        Request::RemoveHub(self.0.0)
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(HubId(message)))
    }

    fn encode_reply((): Self::Reply) -> Response {
        Response::Done(response::Nothing {})
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        variant!(Done, response).map(drop)
    }
}
