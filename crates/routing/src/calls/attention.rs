//! Asks leaders which instances need attention.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use longhaul_engine::InstanceKey;
use longhaul_engine::attention::{Flag, Summary};
use longhaul_proto::routing::v1::{request, response};
use longhaul_types::{HashRange, HubId};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::values::{key, key_to_wire};
use crate::codec::{Malformed, attention};
use crate::errors::Failure;
use crate::partition_client::PartitionClient;
use crate::router::Router;

/// How long a partition is waited for. Health and lists are of more use without it than late.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Router {
    /// Counts the instances that need attention, of one task hub or of all. The result is partial if a partition does not respond.
    pub async fn attention(&self, hub: Option<HubId>) -> Summary {
        let asked = self.all().into_iter().map(|client| async move {
            let summary = client.try_briefly(Summarize(hub)).await;
            summary.unwrap_or_else(|| Summary {
                is_partial: true,
                ..Summary::default()
            })
        });
        join_all(asked)
            .await
            .into_iter()
            .fold(Summary::default(), Summary::and)
    }

    /// Returns the flags of those instances that need attention, as far as their partitions respond.
    pub async fn flags(&self, keys: &[InstanceKey]) -> BTreeMap<InstanceKey, Flag> {
        self.ask_about(keys, |keys| ReadFlags { keys }).await
    }

    /// Asks each partition about those of some instances that it has, and leaves out partitions that do not respond in time.
    pub(super) async fn ask_about<T, C: Call<Reply = Vec<(InstanceKey, T)>>>(
        &self,
        keys: &[InstanceKey],
        call: fn(Vec<InstanceKey>) -> C,
    ) -> BTreeMap<InstanceKey, T> {
        let asked = self.all().into_iter().map(|client| async move {
            let keys = Vec::from_iter(
                keys.iter()
                    .filter(|key| client.reaches(key.hashed()))
                    .cloned(),
            );
            match keys.is_empty() {
                true => None,
                false => client.try_briefly(call(keys)).await,
            }
        });
        join_all(asked)
            .await
            .into_iter()
            .flatten()
            .flatten()
            .collect()
    }
}

impl PartitionClient {
    async fn try_briefly<C: Call>(&self, call: C) -> Option<C::Reply> {
        tokio::time::timeout(TIMEOUT, self.call(call))
            .await
            .ok()?
            .ok()
    }
}

/// Counts the instances that need attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Summarize(Option<HubId>);

impl Call for Summarize {
    type Reply = Summary;
    type Message = u32;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.diagnostics().attention(self.0).await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        lower.and(upper)
    }

    fn encode(&self) -> Request {
        Request::Attention(self.0.map_or(0, |hub| hub.0))
    }

    fn decode(hub: Self::Message) -> Result<Self, Malformed> {
        Ok(Self((hub != 0).then_some(HubId(hub))))
    }

    fn encode_reply(summary: Self::Reply) -> Response {
        Response::Attention(attention::summary_to_wire(summary))
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        attention::summary(variant!(Attention, response)?)
    }
}

/// Reads why instances need attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadFlags {
    keys: Vec<InstanceKey>,
}

impl Call for ReadFlags {
    type Reply = Vec<(InstanceKey, Flag)>;
    type Message = request::Flags;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let flags = leader.partition.diagnostics().flags(&self.keys)?;
        Ok(self
            .keys
            .into_iter()
            .zip(flags)
            .filter_map(|(key, flag)| Some((key, flag?)))
            .collect())
    }

    fn for_half(&self, half: HashRange) -> Self {
        let keys = self.keys.iter().filter(|key| half.covers(key.hashed()));
        Self {
            keys: keys.cloned().collect(),
        }
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        [lower, upper].concat()
    }

    fn encode(&self) -> Request {
        Request::Flags(request::Flags {
            keys: self.keys.iter().map(key_to_wire).collect(),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            keys: message
                .keys
                .into_iter()
                .map(|it| key(Some(it)))
                .collect::<Result<_, _>>()?,
        })
    }

    fn encode_reply(flags: Self::Reply) -> Response {
        Response::Flags(response::Flags {
            flags: flags.into_iter().map(attention::flag_to_wire).collect(),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        variant!(Flags, response)?
            .flags
            .into_iter()
            .map(attention::flag)
            .collect()
    }
}
