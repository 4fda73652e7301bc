//! The work of the shop besides orders.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use longhaul::client::Status;
use longhaul::{Client, Ctx, EntityId, Remote, Result, Task};

use crate::customers::ITEMS;
use crate::stock::Stock;

/// No worker has this activity, so that the dashboard has a stuck instance to explain.
const COUNT_SHELVES: Remote<(), u32> = Remote::named("count_shelves");

/// Age at which ended instances are deleted, so that a demo that is left running does not fill the disk.
const KEPT_FOR: Duration = Duration::from_secs(24 * 3600);

/// Holds the lock of an item that no customer orders, until a worker counts the shelves.
pub(crate) async fn audit(ctx: Ctx, (): ()) -> Result<u32> {
    let _locked = ctx.lock([EntityId::of::<Stock>("teapot")]).await;
    ctx.entity::<Stock>("teapot").call(Stock::change, 3).await?;
    ctx.call(COUNT_SHELVES, ()).await
}

/// Returns the stock of each item. A cron schedule starts it on weekday mornings.
pub(crate) async fn stock_report(ctx: Ctx, (): ()) -> Result<BTreeMap<String, u32>> {
    let mut report = BTreeMap::new();
    for item in ITEMS {
        let available = ctx.entity::<Stock>(item).call(Stock::available, ()).await?;
        report.insert(item.to_owned(), available);
    }
    Ok(report)
}

pub(crate) async fn clean_up(ctx: Ctx, (): ()) -> Result<u32> {
    ctx.call(purge_old_instances, ()).await
}

pub(crate) async fn purge_old_instances(client: Task<Client>, (): ()) -> Result<u32> {
    let mut purged = 0;
    for prefix in ["order-", "clean-up-"] {
        let old = client.instances().id_prefix(prefix);
        let old = old.created(SystemTime::UNIX_EPOCH..=SystemTime::now() - KEPT_FOR);
        let mut ended = old.status(Status::Completed).status(Status::Failed);
        while let Some(state) = ended.next().await? {
            purged += u32::from(
                client
                    .instance(crate::orders::order, state.id)
                    .purge()
                    .await?,
            );
        }
    }
    Ok(purged)
}
