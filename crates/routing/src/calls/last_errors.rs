//! Asks leaders for the last errors of the steps that instances are retrying.

use std::collections::BTreeMap;

use longhaul_engine::InstanceKey;
use longhaul_engine::history::retries::LastError;
use longhaul_proto::routing::v1::{self as wire, request, response};
use longhaul_types::HashRange;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{key, key_to_wire, shared, text_to_wire, timestamp, timestamp_to_wire};
use crate::errors::Failure;
use crate::router::Router;

impl Router {
    /// Returns the most recent error of each instance that is retrying a step, as far as their partitions respond.
    pub async fn last_errors(&self, keys: &[InstanceKey]) -> BTreeMap<InstanceKey, LastError> {
        self.ask_about(keys, ReadLastErrors).await
    }
}

/// Reads the last errors of instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadLastErrors(Vec<InstanceKey>);

impl Call for ReadLastErrors {
    type Reply = Vec<(InstanceKey, LastError)>;
    type Message = request::Flags;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.diagnostics().last_errors(self.0).await?)
    }

    fn for_half(&self, half: HashRange) -> Self {
        let keys = self.0.iter().filter(|key| half.covers(key.hashed()));
        Self(keys.cloned().collect())
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        [lower, upper].concat()
    }

    fn encode(&self) -> Request {
        let keys = self.0.iter().map(key_to_wire).collect();
        Request::LastErrors(request::Flags { keys })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let keys = message.keys.into_iter().map(|it| key(Some(it)));
        keys.collect::<Result<_, _>>().map(Self)
    }

    fn encode_reply(errors: Self::Reply) -> Response {
        let errors = errors.into_iter().map(|(key, error)| wire::LastError {
            key: Some(key_to_wire(&key)),
            step: text_to_wire(&error.step),
            failures: error.failures,
            at: Some(timestamp_to_wire(error.at)),
            encoded_failure: error.failure,
        });
        Response::LastErrors(response::LastErrors {
            errors: errors.collect(),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let errors = variant!(LastErrors, response)?.errors.into_iter();
        let errors = errors.map(|it| {
            let error = LastError {
                step: shared(&it.step, "step")?,
                failures: it.failures,
                at: timestamp(it.at)?,
                failure: it.encoded_failure,
            };
            Ok((key(it.key)?, error))
        });
        errors.collect()
    }
}
