//! Reads and advances the horizons of all partitions: see [`longhaul_engine::horizon`].

use futures::future::try_join_all;
use longhaul_engine::Command;
use longhaul_engine::horizon::HorizonReading;
use longhaul_proto::routing::v1::{request, response};
use longhaul_storage::records::{horizon_from_wire, horizon_to_wire};
use longhaul_types::Timestamp;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{timestamp, timestamp_to_wire};
use crate::errors::{Failure, ProposeError, ReadError};
use crate::router::Router;

impl Router {
    /// Returns the horizon of every partition. Needs [`longhaul_types::Feature::ExportHorizon`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn horizons(&self) -> Result<Vec<HorizonReading>, ReadError> {
        let clients = self.all();
        let readings = try_join_all(clients.iter().map(|it| it.call(ReadHorizon))).await?;
        Ok(readings.concat())
    }

    /// Advances the horizon of every partition. Needs [`longhaul_types::Feature::ExportHorizon`].
    ///
    /// # Errors
    /// [`ProposeError`]: some horizons may have advanced.
    pub async fn advance_horizons(&self, era: u32, to: Timestamp) -> Result<(), ProposeError> {
        let (clients, command) = (self.all(), Command::AdvanceHorizon { era, to });
        try_join_all(clients.iter().map(|it| it.propose(command.clone()))).await?;
        Ok(())
    }
}

/// Reads the horizon of a partition, or those of its halves if it was split.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadHorizon;

impl Call for ReadHorizon {
    type Reply = Vec<HorizonReading>;
    type Message = request::ReadHorizon;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(vec![leader.partition.diagnostics().horizon().await?])
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        [lower, upper].concat()
    }

    fn encode(&self) -> Request {
        Request::ReadHorizon(request::ReadHorizon {})
    }

    fn decode(_: Self::Message) -> Result<Self, Malformed> {
        Ok(Self)
    }

    fn encode_reply(readings: Self::Reply) -> Response {
        let readings = readings.iter().map(|it| response::horizons::Reading {
            horizon: horizon_to_wire(&it.horizon),
            real: Some(timestamp_to_wire(it.real)),
        });
        Response::Horizons(response::Horizons {
            readings: readings.collect(),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let readings = variant!(Horizons, response)?.readings.into_iter();
        let readings = readings.map(|it| {
            Ok(HorizonReading {
                horizon: horizon_from_wire(it.horizon)?,
                real: timestamp(it.real)?,
            })
        });
        readings.collect()
    }
}
