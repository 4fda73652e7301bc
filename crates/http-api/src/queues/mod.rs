//! Task queues as the API shows and changes them.

mod change;
mod notes;
pub(crate) mod pauses;
pub(crate) mod series;
pub(crate) mod settings;
mod size;

use futures::future::try_join_all;
use longhaul_dispatch::{StreamAddress, TenantStats};
use longhaul_http_types::{self as types, Time};
use longhaul_limiter::{HubQueues, Need, Pause, Queue, Tenant};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::{HubId, NodeId};

pub(crate) use self::change::{Decision, Mode, change};
use crate::api_error::ApiError;
use crate::render;
use crate::state::ApiState;
use crate::why::worker_ref;

/// The task queues of a task hub, and their numbers.
#[derive(Clone, Copy)]
pub(crate) struct QueueFacts<'a> {
    pub(crate) hub: HubId,
    pub(crate) queues: &'a HubQueues,
    pub(crate) work: &'a admin::Work,
}

impl<'a> QueueFacts<'a> {
    pub(crate) fn stats(&self, queue: &str) -> Option<&'a admin::QueueWork> {
        self.work
            .queues
            .iter()
            .find(|it| it.hub_id == self.hub.0 && it.name == queue)
    }

    /// Returns the limiter, if it grants permits.
    pub(crate) fn limiter(&self) -> Option<&'a admin::Limiter> {
        self.work
            .limiters
            .iter()
            .find(|it| it.hub_id == self.hub.0 && it.is_ready)
    }

    /// Returns the name of the limit that holds back work with this need.
    pub(crate) fn limit_reached(&self, queue: &str, need: Need) -> Option<&'a str> {
        let limit = self
            .limiter()?
            .queues
            .get(queue)?
            .held_by
            .get(need as usize)?;
        Some(limit.as_str()).filter(|it| !it.is_empty())
    }

    pub(crate) fn show(&self, queue: &Queue) -> types::Queue {
        let stats = self.stats(&queue.name).cloned().unwrap_or_default();
        let definition = &queue.definition;
        let held_by = if definition.pause.is_some() {
            "pause"
        } else if self.queues.pause().is_some() {
            "hub-pause"
        } else if definition.needs_limiter() && self.limiter().is_none() {
            "limiter"
        } else {
            let mut limits = [Need::Start, Need::Run, Need::Turn].into_iter();
            limits
                .find_map(|need| self.limit_reached(&queue.name, need))
                .unwrap_or("workers")
        };
        types::Queue {
            name: queue.name.to_string(),
            settings: settings::of(definition),
            pause: definition.pause.as_ref().map(pause),
            waiting: stats.waiting,
            oldest_since: render::from_milliseconds(stats.oldest_ms),
            running: stats.running,
            instances: stats.instances,
            per_second: (stats.per_second * 100.0).round() / 100.0,
            held_by: (stats.waiting > 0).then(|| held_by.to_owned()),
            orphaned: stats.orphans.map(|it| self.orphaned(it)),
        }
    }

    fn orphaned(&self, orphans: admin::Orphans) -> types::OrphanedActivities {
        let stream = orphans.stream.map(|it| StreamAddress {
            node: NodeId(it.node),
            stream: it.number,
        });
        types::OrphanedActivities {
            count: orphans.count,
            name: orphans.name,
            instance_id: orphans.instance,
            since: render::from_milliseconds(orphans.since_ms),
            worker: stream.map(|it| worker_ref(&self.work.streams, &it)),
        }
    }
}

pub(crate) fn pause(pause: &Pause) -> types::Pause {
    types::Pause {
        since: Time::new(i64::try_from(pause.since).unwrap_or_default(), 0),
        reason: Some(pause.reason.clone()).filter(|it| !it.is_empty()),
    }
}

/// Returns the numbers of one tenant of a task queue, or of the largest ones, from all partitions.
pub(crate) async fn tenants(
    api: &ApiState,
    hub: HubId,
    queue: &str,
    only: Option<&str>,
) -> Result<Vec<(Tenant, TenantStats)>, ApiError> {
    let partitions = api.router().all();
    let parts = try_join_all(partitions.iter().map(|it| it.tenants(hub, queue, only))).await?;
    Ok(TenantStats::add_up(parts.into_iter().flatten())
        .into_iter()
        .collect())
}
