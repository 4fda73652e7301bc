//! Queries that read every page while other clients change the instances.

use longhaul_engine::Status;
use longhaul_proto::sidecar::{
    EntityQuery, InstanceQuery, QueryEntitiesRequest, QueryInstancesRequest,
};
use longhaul_types::Timestamp;

use super::reads::seen;
use crate::frontend::Frontend;
use crate::history::timestamp;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::trace_event::{Found, TraceEvent, Wanted};
use crate::world::World;

/// Returns a random query.
pub(super) fn wanted(rng: &mut Rng) -> Wanted {
    let prefix = rng.pick(&["", "", "run-", "hold-", "again-", "@ledger@"]);
    let ended = [Status::Completed, Status::Failed, Status::Terminated];
    let statuses = match rng.below(4) {
        0 => vec![Status::Completed],
        1 => ended.to_vec(),
        2 => vec![Status::Running, Status::Pending, Status::Suspended],
        _ => vec![],
    };
    Wanted {
        entities: prefix.starts_with('@'),
        prefix: prefix.to_owned(),
        statuses,
    }
}

/// Lists all instances and all entities.
pub(crate) async fn list(world: &World, frontend: &Frontend) {
    for prefix in ["", "@"] {
        let wanted = Wanted {
            prefix: prefix.to_owned(),
            statuses: vec![],
            entities: !prefix.is_empty(),
        };
        read(world, frontend, wanted, &mut Rng::new(0, "list")).await;
    }
}

/// Reads every page of a query.
pub(super) async fn read(world: &World, frontend: &Frontend, wanted: Wanted, rng: &mut Rng) {
    let query = world.number();
    world.note(TraceEvent::QueryAsked {
        query,
        wanted: wanted.clone(),
    });
    let pages = Pages {
        world,
        frontend,
        wanted: &wanted,
        size: i32::try_from(rng.between(1, 8)).expect("small"),
    };
    let found = pages.all(rng).await;
    let complete = found.is_ok();
    if let Ok(found) = found {
        world.note(TraceEvent::PagesRead { query, found });
    }
    world.note(TraceEvent::QueryEnded { query, complete });
}

struct Pages<'a> {
    world: &'a World,
    frontend: &'a Frontend,
    wanted: &'a Wanted,
    size: i32,
}

/// The results of a page, and the token of the next one.
type Page = (Vec<Found>, Option<String>);

impl Pages<'_> {
    async fn all(&self, rng: &mut Rng) -> Result<Vec<Found>, tonic::Status> {
        let (mut all, mut token) = (Vec::new(), None);
        loop {
            let (page, next) = if self.wanted.entities {
                self.entities(token).await?
            } else {
                self.instances(token).await?
            };
            // Not in the last listings, by which retention is checked.
            let sabotaged = self.world.sabotage() == Sabotage::SkippedRow && !self.world.healed();
            let skips = sabotaged && !all.is_empty() && page.len() > 1;
            all.extend(page.into_iter().skip(usize::from(skips)));
            token = next;
            if token.is_none() {
                return Ok(all);
            }
            // Other clients change instances between two pages.
            if !self.world.healed() {
                tokio::time::sleep(rng.millis(0, 60)).await;
            }
        }
    }

    async fn instances(&self, continuation_token: Option<String>) -> Result<Page, tonic::Status> {
        let query = Some(InstanceQuery {
            runtime_status: self.wanted.statuses.iter().map(|it| it.to_wire()).collect(),
            max_instance_count: self.size,
            continuation_token,
            instance_id_prefix: Some(self.wanted.prefix.clone()),
            fetch_inputs_and_outputs: true,
            ..Default::default()
        });
        let mut stub = self.frontend.stub();
        let page = stub
            .query_instances(QueryInstancesRequest { query })
            .await?;
        let page = page.into_inner();
        let found = page.orchestration_state.into_iter().map(|state| Found {
            id: state.instance_id.clone(),
            at: timestamp(state.created_timestamp.as_ref()),
            ended: state.completed_timestamp.map(|at| timestamp(Some(&at))),
            parent: state.parent_instance_id.clone(),
            view: Some(seen(state)),
            state: None,
        });
        Ok((found.collect(), page.continuation_token))
    }

    async fn entities(&self, continuation_token: Option<String>) -> Result<Page, tonic::Status> {
        let query = Some(EntityQuery {
            instance_id_starts_with: Some(self.wanted.prefix.clone()),
            include_state: true,
            page_size: Some(self.size),
            continuation_token,
            ..Default::default()
        });
        let mut stub = self.frontend.stub();
        let page = stub.query_entities(QueryEntitiesRequest { query }).await?;
        let page = page.into_inner();
        let found = page.entities.into_iter().map(|entity| Found {
            id: entity.instance_id,
            at: Timestamp::EPOCH,
            ended: None,
            parent: None,
            view: None,
            state: entity.serialized_state,
        });
        Ok((found.collect(), page.continuation_token))
    }
}
