//! Sends heartbeats to leaders, and asks them to take running items away from workers.

use std::time::Duration;

use futures::future::try_join_all;
use longhaul_dispatch::{Heartbeat, HeartbeatSender, LeaseId, StreamAddress};
use longhaul_engine::InstanceKey;
use longhaul_proto::routing::v1::{self as wire, heartbeat};
use longhaul_types::{Feature, NodeId};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{key, key_to_wire};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;
use crate::router::Router;

/// How long a heartbeat waits for a leader. Its activity waits meanwhile.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

impl Router {
    /// Sends a heartbeat to the leader. Returns false only if the result of its activity is known to be no longer wanted.
    ///
    /// Any error would stop a healthy activity. So a heartbeat is dropped if no leader takes it, or if the leader may not know the call.
    pub async fn heartbeat(&self, heartbeat: Heartbeat) -> bool {
        if !self.has(Feature::Heartbeats) {
            return true;
        }
        let client = self.client(&heartbeat.key);
        let sent = tokio::time::timeout(HEARTBEAT_TIMEOUT, client.call(heartbeat)).await;
        let Ok(Ok(is_wanted)) = sent else {
            tracing::debug!(partition = %client.id(), "dropped a heartbeat, because no leader has taken it");
            return true;
        };
        is_wanted
    }

    /// Takes back the items of a stream in all partitions, and returns their number.
    pub(crate) async fn release_items(&self, stream: &StreamAddress) -> Result<u32, ReadError> {
        let clients = self.all();
        let asked = Vec::from_iter(
            clients
                .iter()
                .map(|it| it.call(ReleaseStream(stream.clone()))),
        );
        Ok(try_join_all(asked).await?.into_iter().sum())
    }
}

impl PartitionClient {
    /// Takes the running activity with this task ID away from its worker. Returns false if there is none. The cluster must have
    /// [`Feature::ReleasingWork`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn release_activity(
        &self,
        key: &InstanceKey,
        task_id: i32,
    ) -> Result<bool, ReadError> {
        Ok(self.call(ReleaseActivity(key.clone(), task_id)).await?)
    }
}

impl Call for Heartbeat {
    type Reply = bool;
    type Message = wire::Heartbeat;

    async fn perform(self, leader: &Leader<'_>) -> Result<bool, Failure> {
        Ok(leader.partition.heartbeat(&self).await?)
    }

    fn encode(&self) -> Request {
        let sender = match self.sender {
            HeartbeatSender::Any => None,
            HeartbeatSender::Task(id) => Some(heartbeat::Sender::TaskId(id)),
            HeartbeatSender::Lease(LeaseId { number, nonce }) => {
                Some(heartbeat::Sender::Lease(heartbeat::Lease { number, nonce }))
            }
        };
        Request::Heartbeat(wire::Heartbeat {
            key: Some(key_to_wire(&self.key)),
            sender,
            progress: self.progress.as_deref().map(str::to_owned),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let sender = match message.sender {
            None => HeartbeatSender::Any,
            Some(heartbeat::Sender::TaskId(id)) => HeartbeatSender::Task(id),
            Some(heartbeat::Sender::Lease(heartbeat::Lease { number, nonce })) => {
                HeartbeatSender::Lease(LeaseId { number, nonce })
            }
        };
        Ok(Self {
            key: key(message.key)?,
            sender,
            progress: message.progress.map(Into::into),
        })
    }

    fn encode_reply(is_wanted: bool) -> Response {
        Response::IsWanted(is_wanted)
    }

    fn decode_reply(response: Response) -> Result<bool, Malformed> {
        variant!(IsWanted, response)
    }
}

/// Takes back the items of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReleaseStream(StreamAddress);

impl Call for ReleaseStream {
    type Reply = u32;
    type Message = wire::Holder;

    async fn perform(self, leader: &Leader<'_>) -> Result<u32, Failure> {
        Ok(leader.partition.release_stream(&self.0).await?)
    }

    fn join(&self, lower: u32, upper: u32) -> u32 {
        lower + upper
    }

    fn encode(&self) -> Request {
        Request::ReleaseStream(wire::Holder {
            node: self.0.node.0,
            stream: self.0.stream,
        })
    }

    fn decode(wire::Holder { node, stream }: Self::Message) -> Result<Self, Malformed> {
        let node = NodeId(node);
        Ok(Self(StreamAddress { node, stream }))
    }

    fn encode_reply(released: u32) -> Response {
        Response::Offered(released)
    }

    fn decode_reply(response: Response) -> Result<u32, Malformed> {
        variant!(Offered, response)
    }
}

/// Takes back the activity of an instance that has a task ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReleaseActivity(InstanceKey, i32);

impl Call for ReleaseActivity {
    type Reply = bool;
    type Message = wire::ReleaseActivity;

    async fn perform(self, leader: &Leader<'_>) -> Result<bool, Failure> {
        Ok(leader.partition.release_activity(&self.0, self.1).await?)
    }

    fn encode(&self) -> Request {
        Request::ReleaseActivity(wire::ReleaseActivity {
            key: Some(key_to_wire(&self.0)),
            task_id: self.1,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(key(message.key)?, message.task_id))
    }

    fn encode_reply(is_released: bool) -> Response {
        Response::Offered(is_released.into())
    }

    fn decode_reply(response: Response) -> Result<bool, Malformed> {
        variant!(Offered, response).map(|it| it > 0)
    }
}

#[cfg(test)]
mod tests {
    use std::any::Any;
    use std::fmt::Debug;

    use longhaul_types::{HubId, InstanceId};

    use super::*;

    fn assert_arrives<C: Call + PartialEq + Debug>(call: &C, reply: C::Reply)
    where
        C::Reply: Copy + PartialEq + Debug,
    {
        let received: Box<dyn Any> = crate::calls::decode(call.encode()).expect("valid");
        assert_eq!(received.downcast_ref(), Some(call));
        assert_eq!(C::decode_reply(C::encode_reply(reply)), Ok(reply));
    }

    #[test]
    fn calls_about_running_work_survive_the_way_to_another_node() {
        let key = InstanceKey::new(HubId(7), InstanceId::trusted("import"));
        for (sender, progress) in [
            (HeartbeatSender::Any, None),
            (HeartbeatSender::Task(0), Some("")),
            (
                HeartbeatSender::Lease(LeaseId::from_parts(1, 2)),
                Some("row 4"),
            ),
        ] {
            let heartbeat = Heartbeat {
                key: key.clone(),
                sender,
                progress: progress.map(Into::into),
            };
            assert_arrives(&heartbeat, progress.is_some());
        }
        let (node, stream) = (NodeId(2), 9);
        assert_arrives(&ReleaseStream(StreamAddress { node, stream }), 3);
        assert_arrives(&ReleaseActivity(key.clone(), 4), true);
        assert_arrives(&ReleaseActivity(key, 0), false);
    }
}
