//! Counts the instances that have not ended and the activities without a result, by name and version.

use std::sync::Arc;

use longhaul_partition::{ActivityGap, OpenActivities, OpenGroup, OpenInstances};
use longhaul_proto::routing::v1::{request, response};
use longhaul_types::HubId;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{required, shared, text_to_wire, timestamp, timestamp_to_wire};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// As [`longhaul_partition::Diagnostics::count_open`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn count_open(
        &self,
        hub: HubId,
        name: Option<&str>,
    ) -> Result<OpenInstances, ReadError> {
        let name = name.map(Arc::from);
        Ok(self.call(CountOpen { hub, name }).await?)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CountOpen {
    hub: HubId,
    name: Option<Arc<str>>,
}

impl Call for CountOpen {
    type Reply = OpenInstances;
    type Message = request::CountOpen;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader
            .partition
            .diagnostics()
            .count_open(self.hub, self.name)
            .await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        lower.and(upper)
    }

    fn encode(&self) -> Request {
        Request::CountOpen(request::CountOpen {
            hub: self.hub.0,
            name: self.name.as_deref().map(text_to_wire),
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            hub: HubId(message.hub),
            name: message.name.map(|it| shared(&it, "name")).transpose()?,
        })
    }

    fn encode_reply(open: Self::Reply) -> Response {
        let groups = open
            .groups
            .iter()
            .map(|((name, version), group)| response::OpenGroup {
                name: text_to_wire(name),
                version: version.as_deref().map(text_to_wire),
                count: group.count,
                oldest: Some(timestamp_to_wire(group.oldest)),
            });
        Response::OpenInstances(response::OpenInstances {
            groups: groups.collect(),
            is_unindexed: open.is_unindexed,
            is_cut: open.is_cut,
            activities: Some(encode_activities(&open.activities)),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let open = variant!(OpenInstances, response)?;
        let groups = open.groups.into_iter().map(|it| {
            let version = it.version.map(|it| shared(&it, "version")).transpose()?;
            let (count, oldest) = (it.count, timestamp(it.oldest)?);
            Ok((
                (shared(&it.name, "name")?, version),
                OpenGroup { count, oldest },
            ))
        });
        Ok(OpenInstances {
            groups: groups.collect::<Result<_, Malformed>>()?,
            is_unindexed: open.is_unindexed,
            is_cut: open.is_cut,
            activities: decode_activities(required(open.activities, "activities")?)?,
        })
    }
}

fn encode_activities(activities: &OpenActivities) -> response::OpenActivities {
    let (counts, gap) = (activities.counts.iter(), activities.gap);
    let groups = counts.map(|((name, version), count)| response::OpenGroup {
        name: text_to_wire(name),
        version: version.as_deref().map(text_to_wire),
        count: *count,
        oldest: None,
    });
    response::OpenActivities {
        groups: groups.collect(),
        is_unindexed: gap == Some(ActivityGap::Unindexed),
        is_cut: gap == Some(ActivityGap::Cut),
    }
}

fn decode_activities(activities: response::OpenActivities) -> Result<OpenActivities, Malformed> {
    let gap = match activities.is_unindexed {
        true => Some(ActivityGap::Unindexed),
        false => activities.is_cut.then_some(ActivityGap::Cut),
    };
    let counts = activities.groups.into_iter().map(|it| {
        let version = it.version.map(|it| shared(&it, "version")).transpose()?;
        Ok(((shared(&it.name, "name")?, version), it.count))
    });
    Ok(OpenActivities {
        counts: counts.collect::<Result<_, Malformed>>()?,
        gap,
    })
}

#[cfg(test)]
mod tests {
    use longhaul_types::Timestamp;

    use super::*;

    #[test]
    fn a_reply_keeps_its_groups_and_says_what_it_lacks() {
        let group = OpenGroup {
            count: 3,
            oldest: Timestamp {
                seconds: 7,
                nanos: 1,
            },
        };
        for (is_cut, gap) in [
            (false, None),
            (false, Some(ActivityGap::Unindexed)),
            (true, Some(ActivityGap::Cut)),
        ] {
            let open = OpenInstances {
                groups: [None, Some("1.0".into())]
                    .map(|it| (("Order".into(), it), group))
                    .into(),
                is_unindexed: !is_cut,
                is_cut,
                activities: OpenActivities {
                    counts: [(("Ship".into(), Some("1.0".into())), 7)].into(),
                    gap,
                },
            };
            let sent = CountOpen::encode_reply(open.clone());
            assert_eq!(CountOpen::decode_reply(sent).ok(), Some(open));
        }
    }

    #[test]
    fn a_reply_without_activities_is_not_taken_for_zero_activities() {
        let reply = Response::OpenInstances(response::OpenInstances::default());
        assert!(CountOpen::decode_reply(reply).is_err());
    }
}
