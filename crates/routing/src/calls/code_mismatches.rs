//! Asks leaders about work that is held because of a code mismatch.

use std::time::Duration;

use futures::future::join_all;
use longhaul_dispatch::NextMismatch;
use longhaul_engine::InstanceKey;
use longhaul_proto::routing::v1::{self as wire, request, response};
use longhaul_types::{HubId, NodeId, OnCodeMismatch};
use tokio::time::Instant;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{key, key_to_wire};
use crate::errors::{Failure, ReadError};
use crate::held_entities::{AllHeld, Names};
use crate::partition_client::PartitionClient;
use crate::router::Router;

/// How long a change of the setting waits for the leaders, and how often it asks them.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(20);

impl Router {
    /// Waits until all leaders follow the setting of a task hub. Returns false if some do not in time.
    pub async fn confirm_hold_setting(&self, hub: HubId, setting: OnCodeMismatch) -> bool {
        let wanted = setting == OnCodeMismatch::Hold;
        let leaders = self.all().into_iter().map(|client| async move {
            while client.call(HoldsMismatches(hub)).await.ok() != Some(wanted) {
                tokio::time::sleep(CONFIRMATION_PAUSE).await;
            }
        });
        let confirmed = tokio::time::timeout(CONFIRMATION_TIMEOUT, join_all(leaders));
        confirmed.await.is_ok()
    }
}

impl PartitionClient {
    /// As [`longhaul_partition::Partition::retry_held`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn retry_held(
        &self,
        key: &InstanceKey,
        next: NextMismatch,
    ) -> Result<u32, ReadError> {
        Ok(self.call(RetryHeld(key.clone(), next)).await?)
    }
}

/// Delivers held items again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RetryHeld(InstanceKey, NextMismatch);

impl Call for RetryHeld {
    type Reply = u32;
    type Message = request::RetryHeld;

    async fn perform(self, leader: &Leader<'_>) -> Result<u32, Failure> {
        Ok(leader.partition.retry_held(&self.0, self.1)?)
    }

    fn encode(&self) -> Request {
        Request::RetryHeld(request::RetryHeld {
            key: Some(key_to_wire(&self.0)),
            gives_up: self.1 == NextMismatch::Fails,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let next = match message.gives_up {
            true => NextMismatch::Fails,
            false => NextMismatch::Holds,
        };
        Ok(Self(key(message.key)?, next))
    }

    fn encode_reply(retried: u32) -> Response {
        Response::Offered(retried)
    }

    fn decode_reply(response: Response) -> Result<u32, Malformed> {
        variant!(Offered, response)
    }
}

/// Reports the held entities of a node, and returns those of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShareHeldEntities(pub(crate) NodeId, pub(crate) Names);

impl Call for ShareHeldEntities {
    type Reply = AllHeld;
    type Message = request::ShareHeldEntities;

    async fn perform(self, leader: &Leader<'_>) -> Result<AllHeld, Failure> {
        leader.partition.barrier().await?;
        Ok(leader
            .held_entities
            .exchange(self.0, self.1, Instant::now()))
    }

    fn encode(&self) -> Request {
        Request::ShareHeldEntities(request::ShareHeldEntities {
            node: self.0.0,
            names: names_to_wire(&self.1),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(NodeId(message.node), names(message.names)))
    }

    fn encode_reply(all: AllHeld) -> Response {
        Response::HeldEntities(response::HeldEntities {
            names: names_to_wire(&all.names),
            is_partial: all.is_partial,
        })
    }

    fn decode_reply(response: Response) -> Result<AllHeld, Malformed> {
        let all = variant!(HeldEntities, response)?;
        Ok(AllHeld {
            names: names(all.names),
            is_partial: all.is_partial,
        })
    }
}

fn names_to_wire(names: &Names) -> Vec<wire::EntityName> {
    let names = names.iter().map(|(hub, name)| wire::EntityName {
        hub: hub.0,
        name: name.to_string(),
    });
    names.collect()
}

fn names(names: Vec<wire::EntityName>) -> Names {
    let names = names.into_iter();
    names.map(|it| (HubId(it.hub), it.name.into())).collect()
}

/// Asks whether a task hub holds work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HoldsMismatches(HubId);

impl Call for HoldsMismatches {
    type Reply = bool;
    type Message = u32;

    async fn perform(self, leader: &Leader<'_>) -> Result<bool, Failure> {
        leader.partition.barrier().await?;
        Ok(leader.partition.holds_mismatches(self.0))
    }

    fn encode(&self) -> Request {
        Request::HoldsMismatches(self.0.0)
    }

    fn decode(hub: u32) -> Result<Self, Malformed> {
        Ok(Self(HubId(hub)))
    }

    fn encode_reply(holds: bool) -> Response {
        Response::HoldsMismatches(holds)
    }

    fn decode_reply(response: Response) -> Result<bool, Malformed> {
        variant!(HoldsMismatches, response)
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::InstanceId;

    use super::*;

    #[test]
    fn the_calls_survive_the_way_to_another_node() {
        for next in [NextMismatch::Holds, NextMismatch::Fails] {
            let call = RetryHeld(InstanceKey::new(HubId(7), InstanceId::trusted("a")), next);
            let Request::RetryHeld(message) = call.encode() else {
                panic!("another request");
            };
            assert_eq!(RetryHeld::decode(message), Ok(call));
        }
        let names = Names::from([(HubId(7), "cart".into())]);
        let call = ShareHeldEntities(NodeId(2), names.clone());
        let Request::ShareHeldEntities(message) = call.encode() else {
            panic!("another request");
        };
        assert_eq!(ShareHeldEntities::decode(message), Ok(call));
        let all = AllHeld {
            names,
            is_partial: true,
        };
        let response = ShareHeldEntities::encode_reply(all.clone());
        assert_eq!(ShareHeldEntities::decode_reply(response), Ok(all));
    }
}
