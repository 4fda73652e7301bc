//! QueryEntities: returns the matching entities of the hub in pages, in the order of their ids.

use longhaul_engine::query::EntityView;
use longhaul_proto::sidecar::{QueryEntitiesRequest, QueryEntitiesResponse};
use tonic::{Request, Status};

use super::TaskHubService;
use super::pages::next_page;
use crate::from_proto::{EntityPage, entity_query};
use crate::to_proto::entity_metadata;

/// Returns a token with every page except the last one.
pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<QueryEntitiesRequest>,
) -> Result<QueryEntitiesResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let key = service.dependencies.router.token_key();
    let EntityPage {
        query,
        after,
        size,
        detail,
        listing,
    } = entity_query(request.into_inner(), hub, key)?;
    let (entities, last) = next_page(
        service,
        (size, usize::MAX),
        after,
        |client, after, limit| {
            let query = query.clone();
            async move { client.query_entities(query, after, limit).await }
        },
        |view: &EntityView| Ok(entity_metadata(view, detail)),
    )
    .await?
    .next();
    Ok(QueryEntitiesResponse {
        entities,
        continuation_token: last.map(|last| listing.token(&last, key)),
    })
}
