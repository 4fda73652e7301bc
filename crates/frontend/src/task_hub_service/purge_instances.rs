//! PurgeInstances: deletes ended instances and entities: one, several, or all that match a filter.
//!
//! ```text
//!   one, several ─┬─────────────► delete ─► count
//!   matching ─ page by page ─┘      ▲
//!                       recursive: the tree below an instance, its leaves first
//! ```
//!
//! A tree is only deleted if all instances in it have ended. Children are deleted before their parents: if the call is
//! interrupted, the remaining instances can still be found through their parents.
//!
//! A purge by filter spares the instances that are [still needed](longhaul_routing::Need).

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::query::InstanceFilter;
use longhaul_engine::{Command, InstanceKey, InstanceView, Reply};
use longhaul_proto::sidecar::{
    PurgeInstancesRequest, PurgeInstancesResponse, purge_instances_request,
};
use longhaul_routing::{Listed, PartitionClient, TreeObstacle};
use longhaul_types::InstanceId;
use tokio::time::Instant;
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::Audit;
use crate::calls::CallName;
use crate::from_proto::{self, Purge};
use crate::rpc::Rpc;
use crate::status::{self, Repeat};
use crate::validation::fields::PURGE_ID;
use crate::validation::rules::LIVE;
use crate::{metadata, validation};

/// Maximum number of instances in one command, so that other commands do not wait for long.
const TARGETS_MAX: usize = 128;

/// Time between the response and the caller's deadline. Some SDKs set the deadline to the timeout of the filter.
const RESPONSE_MARGIN: Duration = Duration::from_millis(250);

/// Notes for the audit log which instances a request names.
fn note(audit: &Audit, request: &PurgeInstancesRequest) {
    use purge_instances_request::Request::{InstanceBatch, InstanceId, PurgeInstanceFilter};
    match &request.request {
        Some(InstanceId(id)) => audit.instance("purge", id),
        Some(InstanceBatch(batch)) => batch
            .instance_ids
            .iter()
            .for_each(|id| audit.instance("purge", id)),
        Some(PurgeInstanceFilter(filter)) => audit.object("purge", || {
            let [from, to] = [filter.created_time_from, filter.created_time_to]
                .map(|time| time.map_or("any time".to_owned(), |time| time.to_string()));
            let statuses = Vec::from_iter(filter.runtime_status());
            format!("instances created from {from} to {to}, statuses {statuses:?}")
        }),
        None => {}
    }
}

pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<PurgeInstancesRequest>,
) -> Result<PurgeInstancesResponse, Status> {
    let began = Instant::now();
    let timeout = metadata::timeout(request.metadata());
    let hub = service.hub(request.metadata()).await?;
    let name = service.name_of(Rpc::PurgeInstances, hub, &request);
    note(&Audit::of(&request), request.get_ref());
    let request = request.into_inner();
    let recursive = request.recursive;
    let purge = from_proto::purge(request, hub)?;
    let until = [
        timeout.map(|timeout| timeout.saturating_sub(RESPONSE_MARGIN)),
        purge.timeout(),
    ];
    let mut sweep = Sweep {
        service,
        name,
        recursive,
        until: until.into_iter().flatten().min().map(|it| began + it),
        pending: Vec::new(),
        deleted: 0,
        live: 0,
        open: None,
    };
    let reached = match purge {
        Purge::One {
            key,
            is_orchestration,
        } => {
            let reached = sweep.all(key.clone()).await?;
            match key {
                Some(key) if sweep.live > 0 && is_orchestration => {
                    return Err(rejected(&key, sweep.open));
                }
                Some(_) | None => reached,
            }
        }
        Purge::Batch(keys) => sweep.all(keys).await?,
        Purge::Matching { filter, .. } => sweep.matching(&filter).await?,
    };
    Ok(PurgeInstancesResponse {
        deleted_instance_count: i32::try_from(sweep.deleted).unwrap_or(i32::MAX),
        is_complete: Some(reached == Reached::TheEnd),
    })
}

/// Returns the error for an instance that has not ended, or whose descendant `open` has not.
fn rejected(key: &InstanceKey, open: Option<InstanceId>) -> Status {
    let id = &key.id;
    if let Some(descendant) = open.filter(|it| it != id) {
        return Status::failed_precondition(format!(
            "cannot purge '{id}' recursively, because its descendant '{descendant}' has not finished: terminate '{descendant}' first"
        ));
    }
    let rejection: validation::RuleViolation = PURGE_ID.reject(&LIVE, id);
    rejection.into()
}

/// How far a purge got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reached {
    TheEnd,
    TheTimeLimit,
}

/// How the caller has selected an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Selection {
    ById,
    ByFilter,
}

struct Sweep<'a> {
    service: &'a TaskHubService,
    name: CallName,
    recursive: bool,
    until: Option<Instant>,
    /// Instances to delete. None of them is the parent of another.
    pending: Vec<PurgeTarget>,
    deleted: u64,
    /// Number of instances that were not deleted because they have not ended.
    live: u64,
    /// The last such instance that was found in a tree.
    open: Option<InstanceId>,
}

impl Sweep<'_> {
    async fn all(
        &mut self,
        keys: impl IntoIterator<Item = InstanceKey>,
    ) -> Result<Reached, Status> {
        let mut reached = Reached::TheEnd;
        for key in keys {
            reached = if self.recursive && !key.id.is_entity() {
                if let Some(root) = self.view(&key).await? {
                    self.tree(root, Selection::ById).await?;
                }
                self.progress()
            } else {
                let completed_at = None;
                self.add(PurgeTarget { key, completed_at }).await?;
                self.progress()
            };
            if reached == Reached::TheTimeLimit {
                break;
            }
        }
        self.flush().await?;
        Ok(reached)
    }

    async fn matching(&mut self, filter: &InstanceFilter) -> Result<Reached, Status> {
        for client in self.service.dependencies.router.all() {
            if self.matching_in(&client, filter).await? == Reached::TheTimeLimit {
                return Ok(Reached::TheTimeLimit);
            }
        }
        Ok(Reached::TheEnd)
    }

    async fn matching_in(
        &mut self,
        client: &PartitionClient,
        filter: &InstanceFilter,
    ) -> Result<Reached, Status> {
        let mut after = None;
        loop {
            let found = client
                .query_instances(filter.clone(), after, TARGETS_MAX)
                .await
                .map_err(|error| status::of_read_error(&error))?;
            after = found.last().map(Listed::position);
            if after.is_none() {
                return Ok(Reached::TheEnd);
            }
            let mut reached = Reached::TheEnd;
            let is_selected = |parent: &InstanceView| filter.admits(parent);
            let needs = self
                .service
                .dependencies
                .router
                .needs(&found, &is_selected)
                .await;
            let needs = needs.map_err(|error| status::of_read_error(&error))?;
            for (view, need) in found.into_iter().zip(needs) {
                match need {
                    Some(_) => {}
                    None if self.recursive => self.tree(view, Selection::ByFilter).await?,
                    None => self.add(target(view)).await?,
                }
                reached = self.progress();
                if reached == Reached::TheTimeLimit {
                    break;
                }
            }
            self.flush().await?;
            if reached == Reached::TheTimeLimit {
                return Ok(reached);
            }
        }
    }

    fn progress(&self) -> Reached {
        match self.until {
            Some(until) if Instant::now() >= until => Reached::TheTimeLimit,
            Some(_) | None => Reached::TheEnd,
        }
    }

    /// Deletes an instance with all of its descendants, or nothing if one of them is open or is spared.
    async fn tree(&mut self, root: InstanceView, selection: Selection) -> Result<(), Status> {
        let router = &self.service.dependencies.router;
        let tree = router.finished_tree(root, self.until).await;
        let levels = match tree.map_err(|error| status::of_read_error(&error))? {
            Ok(levels) => levels,
            Err(TreeObstacle::Open(id)) => {
                self.live += 1;
                self.open = Some(id);
                return Ok(());
            }
            Err(TreeObstacle::NeedsUpgrade(error)) => {
                return Err(Status::failed_precondition(error.to_string()));
            }
        };
        let mut ties = levels.iter().flatten().filter_map(|it| it.ties.as_ref());
        if selection == Selection::ByFilter && ties.any(|it| it.activities > 0 || it.holds_replaced)
        {
            return Ok(());
        }
        for level in levels.into_iter().rev() {
            for view in level {
                self.add(target(view)).await?;
            }
            self.flush().await?;
        }
        Ok(())
    }

    async fn view(&self, key: &InstanceKey) -> Result<Option<InstanceView>, Status> {
        let client = self.service.dependencies.router.client(key);
        let view = client.view(key).await;
        view.map_err(|error| status::of_read_error(&error))
    }

    async fn add(&mut self, target: PurgeTarget) -> Result<(), Status> {
        self.pending.push(target);
        if self.pending.len() < TARGETS_MAX {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), Status> {
        let router = &self.service.dependencies.router;
        let mut by_home = BTreeMap::new();
        for target in self.pending.drain(..) {
            let client = router.client(&target.key);
            let (_, targets) = by_home.entry(client.id()).or_insert((client, Vec::new()));
            targets.push(target);
        }
        let name = self.name;
        let proposals = by_home.into_values().map(|(client, targets)| async move {
            let name = name.part(targets.iter().map(|target| target.key.id.as_str()));
            client.propose(name.of(Command::Purge { targets })).await
        });
        let replies = try_join_all(proposals)
            .await
            .map_err(|error| status::of_propose_error(&error, Repeat::Harmless))?;
        for reply in replies {
            match reply {
                Reply::Purged { count, live } => {
                    self.deleted += u64::from(count);
                    self.live += u64::from(live);
                }
                _ => return Err(status::fault("unexpected reply to a purge")),
            }
        }
        Ok(())
    }
}

/// Returns the target for an instance that was read before. If another instance has the same id by now, it is not
/// deleted.
fn target(view: InstanceView) -> PurgeTarget {
    PurgeTarget {
        key: view.key,
        completed_at: view.completed_at,
    }
}
