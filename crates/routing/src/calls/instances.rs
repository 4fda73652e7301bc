//! Reads single instances.

use longhaul_engine::lineage::Candidates;
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_partition::{Inspection, WaitFor};
use longhaul_proto::routing::v1::{request, response};
use longhaul_proto::storage::v1 as stored;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::values::{instance, instance_to_wire, key, key_to_wire, required};
use crate::codec::{Malformed, inspection, lineage};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;
use crate::retry::RetryLimit;

impl PartitionClient {
    /// Returns an instance. The read sees everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn view(&self, key: &InstanceKey) -> Result<Option<InstanceView>, ReadError> {
        if let Some(view) = self
            .read_alone(async |partition| partition.view(key).await)
            .await
        {
            return Ok(view?);
        }
        Ok(self.call(View(key.clone())).await?)
    }

    /// Waits until an instance has begun or ended, also across changes of leaders and for an instance that does not
    /// exist yet.
    ///
    /// # Errors
    /// [`ReadError`]: storage is broken, or this is a single node that does not lead.
    pub async fn wait(&self, key: &InstanceKey, until: WaitFor) -> Result<InstanceView, ReadError> {
        if let Some(view) = self
            .read_alone(async |partition| partition.wait(key, until).await)
            .await
        {
            return Ok(view?);
        }
        let key = key.clone();
        Ok(self
            .run(Wait { key, until }, RetryLimit::CallerLifetime)
            .await?)
    }

    /// As [`longhaul_partition::Partition::children`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn children(&self, key: &InstanceKey) -> Result<Candidates, ReadError> {
        Ok(self.call(Children(key.clone())).await?)
    }

    /// As [`longhaul_partition::Diagnostics::inspect`].
    ///
    /// # Errors
    /// [`ReadError`]: also if the partition has no leader, which is then the reason why the instance waits.
    pub async fn inspect(&self, key: &InstanceKey) -> Result<Option<Inspection>, ReadError> {
        Ok(self.call(Inspect(key.clone())).await?)
    }
}

/// Reads an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct View(pub(crate) InstanceKey);

impl Call for View {
    type Reply = Option<InstanceView>;
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.view(&self.0).await?)
    }

    fn encode(&self) -> Request {
        Request::View(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply(view: Self::Reply) -> Response {
        let instance = view.map(instance_to_wire);
        Response::View(response::View { instance })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        variant!(View, response)?.instance.map(instance).transpose()
    }
}

/// Waits until an instance has begun or ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) key: InstanceKey,
    pub(crate) until: WaitFor,
}

impl Call for Wait {
    type Reply = InstanceView;
    type Message = request::Wait;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.wait(&self.key, self.until).await?)
    }

    fn encode(&self) -> Request {
        Request::Wait(request::Wait {
            key: Some(key_to_wire(&self.key)),
            ended: self.until == WaitFor::Ended,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let until = if message.ended {
            WaitFor::Ended
        } else {
            WaitFor::Begun
        };
        key(message.key).map(|key| Self { key, until })
    }

    fn encode_reply(view: Self::Reply) -> Response {
        View::encode_reply(Some(view))
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        required(View::decode_reply(response)?, "instance")
    }
}

/// Lists an instance's children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Children(pub(crate) InstanceKey);

impl Call for Children {
    type Reply = Candidates;
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.children(&self.0).await?)
    }

    fn encode(&self) -> Request {
        Request::Children(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply(candidates: Self::Reply) -> Response {
        Response::Children(lineage::candidates_to_wire(&candidates))
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        lineage::candidates(variant!(Children, response)?)
    }
}

/// Finds out what an instance waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Inspect(pub(crate) InstanceKey);

impl Call for Inspect {
    type Reply = Option<Inspection>;
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.diagnostics().inspect(&self.0).await?)
    }

    fn encode(&self) -> Request {
        Request::Inspect(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply(found: Self::Reply) -> Response {
        let inspection = found.map(inspection::to_wire);
        Response::Inspected(response::Inspected { inspection })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let found = variant!(Inspected, response)?.inspection;
        found.map(inspection::from_wire).transpose()
    }
}
