//! Asks leaders for the holders of the limits of a task queue, and lends slots.

use std::time::Duration;

use futures::future::try_join_all;
use longhaul_dispatch::deadlocks::Scope;
use longhaul_dispatch::{Holders, RunningItem, StreamAddress};
use longhaul_engine::InstanceKey;
use longhaul_limiter::Need;
use longhaul_proto::routing::v1::{self as wire, holders, response};
use longhaul_proto::storage::v1 as stored;
use longhaul_types::{HubId, NodeId};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::values::{id, id_to_wire, key, key_to_wire, timestamp, timestamp_to_wire};
use crate::codec::{Malformed, limiter};
use crate::errors::{Failure, ReadError};
use crate::router::Router;

/// How long the partitions are waited for. An explanation is of more use without the holders than late.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Router {
    /// Returns up to `limit` holders of the limit for which work with a need waits. Returns `None` if a partition does not respond.
    pub async fn holders(
        &self,
        (hub, scope, need): (HubId, &Scope, Need),
        limit: usize,
    ) -> Option<Holders> {
        let call = ListHolders {
            hub,
            scope: scope.clone(),
            need,
            limit,
        };
        self.ask_for_holders(call, limit).await
    }

    /// Returns the oldest `limit` work items that a stream has. Returns `None` if a partition does not respond.
    pub async fn leased_to(&self, stream: StreamAddress, limit: usize) -> Option<Holders> {
        self.ask_for_holders(ListLeased { stream, limit }, limit)
            .await
    }

    async fn ask_for_holders(
        &self,
        call: impl Call<Reply = Holders>,
        limit: usize,
    ) -> Option<Holders> {
        let clients = self.all();
        let asked = Vec::from_iter(clients.iter().map(|it| it.call(call.clone())));
        let parts = tokio::time::timeout(TIMEOUT, try_join_all(asked))
            .await
            .ok()?
            .ok()?;
        parts.into_iter().reduce(|all, part| all.and(part, limit))
    }

    /// As [`longhaul_partition::Partition::lend_slot`].
    pub(crate) async fn lend_slot(&self, key: InstanceKey) -> Result<(), ReadError> {
        Ok(self.client(&key).call(LendSlot(key)).await?)
    }
}

/// Lists the holders of a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListHolders {
    hub: HubId,
    scope: Scope,
    need: Need,
    limit: usize,
}

impl Call for ListHolders {
    type Reply = Holders;
    type Message = wire::ListHolders;

    async fn perform(self, leader: &Leader<'_>) -> Result<Holders, Failure> {
        Ok(leader
            .partition
            .diagnostics()
            .holders((self.hub, &self.scope, self.need), self.limit)?)
    }

    fn join(&self, lower: Holders, upper: Holders) -> Holders {
        lower.and(upper, self.limit)
    }

    fn encode(&self) -> Request {
        Request::ListHolders(wire::ListHolders {
            hub: self.hub.0,
            queue: self.scope.queue.to_string(),
            tenant: self.scope.tenant.as_deref().map(str::to_owned),
            need: self.need as u32,
            limit: u32::try_from(self.limit).unwrap_or(u32::MAX),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            hub: HubId(message.hub),
            scope: Scope {
                queue: message.queue.into(),
                tenant: message.tenant.map(Into::into),
            },
            need: limiter::need(message.need)?,
            limit: message.limit as usize,
        })
    }

    fn encode_reply(Holders { instances, running }: Holders) -> Response {
        let instances = instances.into_iter().map(|(id, tenant)| holders::Instance {
            id: id_to_wire(&id),
            tenant: tenant.to_string(),
        });
        let running = running.into_iter().map(|it| holders::Item {
            id: id_to_wire(&it.id),
            name: it.name.to_string(),
            since: Some(timestamp_to_wire(it.since)),
            node: it.stream.as_ref().map_or(0, |it| it.node.0),
            stream: it.stream.as_ref().map_or(0, |it| it.stream),
            orphaned: it.is_orphaned,
        });
        Response::Holders(wire::Holders {
            instances: instances.collect(),
            running: running.collect(),
        })
    }

    fn decode_reply(response: Response) -> Result<Holders, Malformed> {
        let wire::Holders { instances, running } = variant!(Holders, response)?;
        let instances = instances
            .into_iter()
            .map(|it| Ok((id(&it.id)?, it.tenant.into())));
        let running = running.into_iter().map(|it| {
            Ok(RunningItem {
                id: id(&it.id)?,
                name: it.name.into(),
                since: timestamp(it.since)?,
                stream: (it.node != 0).then_some(StreamAddress {
                    node: NodeId(it.node),
                    stream: it.stream,
                }),
                is_orphaned: it.orphaned,
            })
        });
        Ok(Holders {
            instances: instances.collect::<Result<_, Malformed>>()?,
            running: running.collect::<Result<_, Malformed>>()?,
        })
    }
}

/// Lists the work items of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListLeased {
    stream: StreamAddress,
    limit: usize,
}

impl Call for ListLeased {
    type Reply = Holders;
    type Message = wire::ListLeased;

    async fn perform(self, leader: &Leader<'_>) -> Result<Holders, Failure> {
        Ok(leader
            .partition
            .diagnostics()
            .leased_to(&self.stream, self.limit)?)
    }

    fn join(&self, lower: Holders, upper: Holders) -> Holders {
        lower.and(upper, self.limit)
    }

    fn encode(&self) -> Request {
        Request::ListLeased(wire::ListLeased {
            node: self.stream.node.0,
            stream: self.stream.stream,
            limit: u32::try_from(self.limit).unwrap_or(u32::MAX),
        })
    }

    fn decode(
        wire::ListLeased {
            node,
            stream,
            limit,
        }: Self::Message,
    ) -> Result<Self, Malformed> {
        Ok(Self {
            stream: StreamAddress {
                node: NodeId(node),
                stream,
            },
            limit: limit as usize,
        })
    }

    fn encode_reply(holders: Holders) -> Response {
        ListHolders::encode_reply(holders)
    }

    fn decode_reply(response: Response) -> Result<Holders, Malformed> {
        ListHolders::decode_reply(response)
    }
}

/// Lets a sub-orchestration begin above the limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LendSlot(InstanceKey);

impl Call for LendSlot {
    type Reply = ();
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<(), Failure> {
        Ok(leader.partition.lend_slot(&self.0)?)
    }

    fn encode(&self) -> Request {
        Request::LendSlot(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply((): ()) -> Response {
        Response::Done(response::Nothing {})
    }

    fn decode_reply(response: Response) -> Result<(), Malformed> {
        variant!(Done, response).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{InstanceId, Timestamp};

    use super::*;

    #[test]
    fn holders_survive_the_way_to_another_node() {
        for tenant in [None, Some("".into()), Some("acme".into())] {
            let queue = "imports".into();
            let call = ListHolders {
                hub: HubId(7),
                scope: Scope { queue, tenant },
                need: Need::Run,
                limit: 3,
            };
            let Request::ListHolders(message) = call.encode() else {
                panic!("another request");
            };
            assert_eq!(ListHolders::decode(message), Ok(call));
        }
        let item = |stream: Option<StreamAddress>| RunningItem {
            id: InstanceId::trusted("monday"),
            name: "Export".into(),
            since: Timestamp {
                seconds: 5,
                nanos: 6,
            },
            is_orphaned: stream.is_some(),
            stream,
        };
        let (node, stream) = (NodeId(2), 9);
        let sent = Holders {
            instances: vec![(InstanceId::trusted("a"), "acme".into())],
            running: vec![item(Some(StreamAddress { node, stream })), item(None)],
        };
        let received = ListHolders::decode_reply(ListHolders::encode_reply(sent.clone()));
        assert_eq!(received, Ok(sent));
    }
}
