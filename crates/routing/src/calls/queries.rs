//! Reads pages of instances.

use longhaul_engine::InstanceView;
use longhaul_engine::query::{EndedFilter, InstanceFilter, TimePosition};
use longhaul_engine::search::{Direction, InstanceSearch, Order, SearchPage};
use longhaul_proto::routing::v1::{request, response};
use longhaul_types::HubId;

use super::{Call, Leader, Request, Response, pages, variant};
use crate::codec::values::{
    instance, instance_to_wire, limit, position, position_to_wire, required, span, span_to_wire,
    statuses, text, text_to_wire,
};
use crate::codec::{Malformed, search};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// As [`longhaul_partition::Diagnostics::query_instances`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_instances(
        &self,
        filter: InstanceFilter,
        after: Option<TimePosition>,
        limit: usize,
    ) -> Result<Vec<InstanceView>, ReadError> {
        let call = QueryInstances {
            filter,
            after,
            limit,
        };
        Ok(self.call(call).await?)
    }

    /// As [`longhaul_partition::Diagnostics::query_ended`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_ended(
        &self,
        filter: EndedFilter,
        after: Option<TimePosition>,
        limit: usize,
    ) -> Result<Vec<TimePosition>, ReadError> {
        let call = QueryEnded {
            filter,
            after,
            limit,
        };
        Ok(self.call(call).await?)
    }

    /// Reads one page of the partition's instances at its leader.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn search(
        &self,
        search: InstanceSearch,
        direction: Direction,
        beyond: Option<TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, ReadError> {
        let call = Search {
            search,
            direction,
            beyond,
            limit,
        };
        Ok(self.call(call).await?)
    }
}

/// Reads instances in the order of their creation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryInstances {
    pub(crate) filter: InstanceFilter,
    pub(crate) after: Option<TimePosition>,
    pub(crate) limit: usize,
}

impl Call for QueryInstances {
    type Reply = Vec<InstanceView>;
    type Message = request::QueryInstances;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let found =
            leader
                .partition
                .diagnostics()
                .query_instances(self.filter, self.after, self.limit);
        Ok(found.await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        pages::join(
            [lower, upper],
            self.limit,
            |it| (it.created_at, it.key.id.clone()),
            InstanceView::payload_bytes,
        )
    }

    fn encode(&self) -> Request {
        Request::QueryInstances(request::QueryInstances {
            hub: self.filter.hub.0,
            statuses: self.filter.statuses.bits().into(),
            created: Some(span_to_wire(self.filter.created)),
            id_prefix: text_to_wire(&self.filter.id_prefix),
            after: self.after.as_ref().map(position_to_wire),
            limit: self.limit as u64,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            filter: InstanceFilter {
                hub: HubId(message.hub),
                statuses: statuses(message.statuses)?,
                created: span(message.created)?,
                id_prefix: text(&message.id_prefix, "prefix")?.to_owned(),
            },
            after: message.after.map(position).transpose()?,
            limit: limit(message.limit),
        })
    }

    fn encode_reply(views: Self::Reply) -> Response {
        let instances = views.into_iter().map(instance_to_wire).collect();
        Response::Instances(response::Instances { instances })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let views = variant!(Instances, response)?.instances;
        views.into_iter().map(instance).collect()
    }
}

/// Lists instances in the order of their ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryEnded {
    pub(crate) filter: EndedFilter,
    pub(crate) after: Option<TimePosition>,
    pub(crate) limit: usize,
}

impl Call for QueryEnded {
    type Reply = Vec<TimePosition>;
    type Message = request::QueryEnded;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let found = leader
            .partition
            .diagnostics()
            .query_ended(self.filter, self.after, self.limit);
        Ok(found.await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        pages::join([lower, upper], self.limit, Clone::clone, |_| 0)
    }

    fn encode(&self) -> Request {
        Request::QueryEnded(request::QueryEnded {
            hub: self.filter.hub.0,
            statuses: self.filter.statuses.bits().into(),
            completed: Some(span_to_wire(self.filter.completed)),
            after: self.after.as_ref().map(position_to_wire),
            limit: self.limit as u64,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            filter: EndedFilter {
                hub: HubId(message.hub),
                statuses: statuses(message.statuses)?,
                completed: span(message.completed)?,
            },
            after: message.after.map(position).transpose()?,
            limit: limit(message.limit),
        })
    }

    fn encode_reply(positions: Self::Reply) -> Response {
        let positions = positions.iter().map(position_to_wire).collect();
        Response::Ended(response::Ended { positions })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let positions = variant!(Ended, response)?.positions;
        positions.into_iter().map(position).collect()
    }
}

/// Reads the instances that a search finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Search {
    pub(crate) search: InstanceSearch,
    pub(crate) direction: Direction,
    pub(crate) beyond: Option<TimePosition>,
    pub(crate) limit: usize,
}

impl Call for Search {
    type Reply = SearchPage;
    type Message = (request::Browse, Order);

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let found = leader.partition.diagnostics().search(
            self.search,
            self.direction,
            self.beyond,
            self.limit,
        );
        Ok(found.await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        let position = |view: &InstanceView| self.search.order.position(view);
        let order = |a: &TimePosition, b: &TimePosition| self.direction.compare(a, b);
        let reached = [lower.reached, upper.reached]
            .into_iter()
            .flatten()
            .min_by(order);
        let mut found = [lower.found, upper.found].concat();
        found.retain(|it| {
            reached
                .as_ref()
                .is_none_or(|reached| order(&position(it), reached).is_le())
        });
        found.sort_by(|a, b| order(&position(a), &position(b)));
        SearchPage { found, reached }.cut(self.search.order, self.limit)
    }

    fn encode(&self) -> Request {
        let message = request::Browse {
            wanted: Some(search::to_wire(&self.search)),
            backwards: self.direction == Direction::Backwards,
            beyond: self.beyond.as_ref().map(position_to_wire),
            limit: self.limit as u64,
        };
        match self.search.order {
            Order::Created => Request::Browse(message),
            Order::Ended => Request::BrowseEnded(message),
        }
    }

    fn decode((message, order): Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            search: search::from_wire(required(message.wanted, "search")?, order)?,
            direction: if message.backwards {
                Direction::Backwards
            } else {
                Direction::Forwards
            },
            beyond: message.beyond.map(position).transpose()?,
            limit: limit(message.limit),
        })
    }

    fn encode_reply(page: Self::Reply) -> Response {
        Response::Browsed(response::Browsed {
            instances: page.found.into_iter().map(instance_to_wire).collect(),
            reached: page.reached.as_ref().map(position_to_wire),
        })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let page = variant!(Browsed, response)?;
        let found = page.instances.into_iter().map(instance);
        Ok(SearchPage {
            found: found.collect::<Result<_, _>>()?,
            reached: page.reached.map(position).transpose()?,
        })
    }
}
