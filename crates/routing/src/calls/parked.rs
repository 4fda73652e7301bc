//! Asks a leader to offer parked work before its time.

use longhaul_engine::InstanceKey;
use longhaul_proto::storage::v1 as stored;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{key, key_to_wire};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// Offers the parked work items of an instance or entity now, and returns their number.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn offer_parked(&self, key: &InstanceKey) -> Result<u32, ReadError> {
        Ok(self.call(OfferParked(key.clone())).await?)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OfferParked(InstanceKey);

impl Call for OfferParked {
    type Reply = u32;
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<u32, Failure> {
        Ok(leader.partition.offer_parked(&self.0)?)
    }

    fn encode(&self) -> Request {
        Request::OfferParked(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply(offered: u32) -> Response {
        Response::Offered(offered)
    }

    fn decode_reply(response: Response) -> Result<u32, Malformed> {
        variant!(Offered, response)
    }
}
