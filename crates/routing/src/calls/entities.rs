//! Reads entities.

use longhaul_engine::InstanceKey;
use longhaul_engine::query::{EntityQuery, EntityView};
use longhaul_proto::routing::v1::{request, response};
use longhaul_types::{HubId, InstanceId};

use super::{Call, Leader, Request, Response, pages, variant};
use crate::codec::Malformed;
use crate::codec::values::{
    entity, entity_to_wire, id, id_to_wire, key, key_to_wire, limit, span, span_to_wire, text,
    text_to_wire,
};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// Returns an entity. Without `transient`, only an entity with a state. Locks of orchestrations that have ended are
    /// left out.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn entity(
        &self,
        key: &InstanceKey,
        transient: bool,
    ) -> Result<Option<EntityView>, ReadError> {
        let (hub, key) = (key.hub, key.clone());
        let views = Vec::from_iter(self.call(Entity { key, transient }).await?);
        Ok(self.router.without_ended_owners(hub, views).await.pop())
    }

    /// As [`longhaul_partition::Diagnostics::query_entities`], without locks of orchestrations that have ended.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_entities(
        &self,
        query: EntityQuery,
        mut after: Option<InstanceId>,
        mut limit: usize,
    ) -> Result<Vec<EntityView>, ReadError> {
        let mut found = Vec::new();
        loop {
            let call = QueryEntities {
                query: query.clone(),
                after,
                limit,
            };
            let page = self.call(call).await?;
            let read = page.len();
            after = page.last().map(|it| it.id.clone());
            let page = self.router.without_ended_owners(query.hub, page).await;
            // Callers take a short page for the last one, so entities that were left out are replaced.
            limit = read - page.len();
            found.extend(page);
            if limit == 0 {
                return Ok(found);
            }
        }
    }
}

/// Reads an entity as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entity {
    pub(crate) key: InstanceKey,
    pub(crate) transient: bool,
}

impl Call for Entity {
    type Reply = Option<EntityView>;
    type Message = request::Entity;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader
            .partition
            .diagnostics()
            .entity(&self.key, self.transient)
            .await?)
    }

    fn encode(&self) -> Request {
        Request::Entity(request::Entity {
            key: Some(key_to_wire(&self.key)),
            transient: self.transient,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            key: key(message.key)?,
            transient: message.transient,
        })
    }

    fn encode_reply(view: Self::Reply) -> Response {
        let entity = view.map(entity_to_wire);
        Response::Entity(response::Entity { entity })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        variant!(Entity, response)?.entity.map(entity).transpose()
    }
}

/// Reads a page of entities as they are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryEntities {
    pub(crate) query: EntityQuery,
    pub(crate) after: Option<InstanceId>,
    pub(crate) limit: usize,
}

impl Call for QueryEntities {
    type Reply = Vec<EntityView>;
    type Message = request::QueryEntities;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let Self {
            query,
            after,
            limit,
        } = self;
        Ok(leader
            .partition
            .diagnostics()
            .query_entities(query, after, limit)
            .await?)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        pages::join(
            [lower, upper],
            self.limit,
            |it| it.id.clone(),
            EntityView::payload_bytes,
        )
    }

    fn encode(&self) -> Request {
        Request::QueryEntities(request::QueryEntities {
            hub: self.query.hub.0,
            id_prefix: text_to_wire(&self.query.id_prefix),
            modified: Some(span_to_wire(self.query.modified)),
            transient: self.query.transient,
            after: self.after.as_ref().map(id_to_wire),
            limit: self.limit as u64,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self {
            query: EntityQuery {
                hub: HubId(message.hub),
                id_prefix: text(&message.id_prefix, "prefix")?.to_owned(),
                modified: span(message.modified)?,
                transient: message.transient,
            },
            after: message.after.as_ref().map(id).transpose()?,
            limit: limit(message.limit),
        })
    }

    fn encode_reply(views: Self::Reply) -> Response {
        let entities = views.into_iter().map(entity_to_wire).collect();
        Response::Entities(response::Entities { entities })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let views = variant!(Entities, response)?.entities;
        views.into_iter().map(entity).collect()
    }
}
