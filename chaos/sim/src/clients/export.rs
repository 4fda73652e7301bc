//! An export that resumes from its last key. Clients take turns at it, through any node and across all processes.

use std::collections::BTreeSet;
use std::time::Duration;

use longhaul_engine::query::{EndedFilter, Span, StatusSet, TimePosition};
use longhaul_proto::sidecar::ListInstanceIdsRequest;
use longhaul_routing::{ReadError, Router};

use crate::frontend::Frontend;
use crate::sabotage::Sabotage;
use crate::world::{HUB, World};

const PROMISE: &str = "an export misses no finished instance";

/// Small, so that keys also point into the middle of what is listed.
const PAGE: i32 = 3;

/// Progress of the export.
#[derive(Default)]
pub(crate) struct Export {
    key: Option<String>,
    /// Takes the place of the key with [`Sabotage::ExportIgnoresHorizons`].
    position: Option<TimePosition>,
    listed: BTreeSet<String>,
}

/// Reads pages until one is empty. Returns `None` if a call fails.
pub(super) async fn resume(world: &World, frontend: &Frontend) -> Option<()> {
    if world.sabotage() == Sabotage::ExportIgnoresHorizons {
        let after = world.export().lock().position.clone();
        let ended = ended(&frontend.router, after, Span::default()).await.ok()?;
        let mut export = world.export().lock();
        export
            .listed
            .extend(ended.iter().map(|it| it.id.to_string()));
        export.position = export.position.take().max(ended.into_iter().max());
        return Some(());
    }
    loop {
        let key = world.export().lock().key.clone();
        let request = ListInstanceIdsRequest {
            page_size: PAGE,
            last_instance_key: key.clone(),
            ..Default::default()
        };
        let page = frontend.stub().list_instance_ids(request).await.ok()?;
        let page = page.into_inner();
        if page.instance_ids.is_empty() {
            return Some(());
        }
        let mut export = world.export().lock();
        // Otherwise another client was faster, and this page could hide a gap in that one's.
        if export.key == key {
            export.key = page.last_instance_key;
            export.listed.extend(page.instance_ids);
            world.count("page exported");
        }
    }
}

/// Finishes the export, and checks that it has listed every finished instance.
pub(crate) async fn check_export(world: &World, frontend: &Frontend) {
    loop {
        match missed(world, frontend).await {
            Some(missed) if missed.is_empty() => return,
            Some(missed) => return world.broken(PROMISE, format!("never listed: {missed:?}")),
            None => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn missed(world: &World, frontend: &Frontend) -> Option<Vec<TimePosition>> {
    // An instance that a fast clock has dated is listed once the other clocks have caught up.
    let readings = frontend.router.horizons().await.ok()?;
    let past = Span {
        from: None,
        to: readings.iter().map(|it| it.real).min(),
    };
    let mut finished = ended(&frontend.router, None, past).await.ok()?;
    resume(world, frontend).await?;
    let export = world.export().lock();
    finished.retain(|it| !export.listed.contains(it.id.as_str()));
    Some(finished)
}

/// Reads finished instances directly from the partitions.
async fn ended(
    router: &Router,
    after: Option<TimePosition>,
    completed: Span,
) -> Result<Vec<TimePosition>, ReadError> {
    let filter = EndedFilter {
        hub: HUB,
        statuses: StatusSet::ALL,
        completed,
    };
    let mut all = Vec::new();
    for client in router.all() {
        all.extend(
            client
                .query_ended(filter.clone(), after.clone(), usize::MAX)
                .await?,
        );
    }
    Ok(all)
}
