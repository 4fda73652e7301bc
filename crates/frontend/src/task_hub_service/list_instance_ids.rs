//! ListInstanceIds: returns the ids of ended instances in pages, in the order in which they ended.

use std::time::Duration;

use longhaul_engine::query::{EndedFilter, TimePosition};
use longhaul_proto::sidecar::{ListInstanceIdsRequest, ListInstanceIdsResponse};
use longhaul_types::{Feature, Timestamp};
use tonic::{Request, Status};

use super::TaskHubService;
use super::pages::{Rendered, next_page};
use crate::export::{ExportKey, Horizons, Window};
use crate::from_proto::{EndedPage, list_ids};
use crate::status::{self, Repeat};

/// How often a page is read. Twice is enough, unless a clock is corrected during the call.
const ATTEMPTS: usize = 4;

/// How long an instance is held back after its end while some nodes do not support horizons.
const DELAY_WITHOUT_HORIZONS: Duration = Duration::from_secs(10);

type Ids = Rendered<String, TimePosition>;

/// Returns a key with every page that is not empty. The SDKs' export of histories continues after the last key: without
/// one, .NET and JavaScript start from the beginning, and Java fails.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<ListInstanceIdsRequest>,
) -> Result<ListInstanceIdsResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let router = &service.dependencies.router;
    let key = router.token_key();
    let asked = list_ids(request.into_inner(), hub, key)?;
    let (page, era) = match router.has(Feature::ExportHorizon) {
        true => final_page(service, &asked).await?,
        false => delayed_page(service, &asked).await?,
    };
    let next = page.last.map(|last| ExportKey { last, era });
    Ok(ListInstanceIdsResponse {
        instance_ids: page.items,
        last_instance_key: next.map(|next| asked.listing.token(&next, key)),
    })
}

/// Returns a page to which no instance can be added later, and its era. Advances the horizons only if the page needs it, so
/// reading old instances and finding no new ones write nothing.
async fn final_page(service: &TaskHubService, asked: &EndedPage) -> Result<(Ids, u32), Status> {
    let (router, completed) = (&service.dependencies.router, asked.filter.completed);
    let mut end = Timestamp::MAX;
    for _ in 0..ATTEMPTS {
        let readings = router.horizons().await;
        let horizons = Horizons {
            readings: readings.map_err(|error| status::of_read_error(&error))?,
            key: asked.after.as_ref(),
        };
        // The end never moves forward, or a busy cluster would always be ahead of its horizons.
        end = end.min(horizons.reach());
        let page = read(service, asked, horizons.resume(completed).before(end)).await?;
        if horizons.cover(page.last.as_ref(), completed.to.filter(|to| *to <= end)) {
            return Ok((page, horizons.era()));
        }
        let advanced = router.advance_horizons(horizons.era(), end).await;
        advanced.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))?;
    }
    Err(Status::unavailable(
        "try again: the clock of a node was set back during the call",
    ))
}

/// Returns a page without the newest instances, and the era of the key that was sent.
async fn delayed_page(service: &TaskHubService, asked: &EndedPage) -> Result<(Ids, u32), Status> {
    let window = Window {
        after: asked.after.as_ref().map(|it| it.last.clone()),
        completed: asked.filter.completed,
    };
    let end = service.dependencies.clock.now() - DELAY_WITHOUT_HORIZONS;
    let page = read(service, asked, window.before(end)).await?;
    Ok((page, asked.after.as_ref().map_or(0, |it| it.era)))
}

async fn read(service: &TaskHubService, asked: &EndedPage, window: Window) -> Result<Ids, Status> {
    let Window { after, completed } = window;
    next_page(
        service,
        (asked.size, usize::MAX),
        after,
        |client, after, limit| {
            let filter = EndedFilter {
                completed,
                ..asked.filter
            };
            async move { client.query_ended(filter, after, limit).await }
        },
        |ended: &TimePosition| Ok(ended.id.as_str().to_owned()),
    )
    .await
}
