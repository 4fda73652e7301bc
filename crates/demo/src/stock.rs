//! The stock of each item, as an entity.

use longhaul::{Client, Ctx, Error, Result, Task};
use serde::{Deserialize, Serialize};

use crate::work;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Stock {
    available: u32,
}

impl Stock {
    pub(crate) fn available(&self, (): ()) -> Result<u32> {
        Ok(self.available)
    }

    pub(crate) fn change(&mut self, by: i32) -> Result<()> {
        self.available = self
            .available
            .checked_add_signed(by)
            .ok_or(Error::new("sold out"))?;
        Ok(())
    }
}

/// Takes one of each item. The locks keep two orders from reordering the same item, or from taking the same last one.
pub(crate) async fn reserve(ctx: &Ctx, items: &[String]) -> Result<()> {
    let _locked = ctx
        .lock(items.iter().map(|item| ctx.entity::<Stock>(item).id()))
        .await;
    for item in items {
        let stock = ctx.entity::<Stock>(item);
        if stock.call(Stock::available, ()).await? == 0 {
            let delivered = ctx.call(reorder, item).await?;
            stock.call(Stock::change, delivered).await?;
        }
        stock.call(Stock::change, -1).await?;
    }
    Ok(())
}

pub(crate) fn put_back(ctx: &Ctx, items: &[String]) {
    for item in items {
        ctx.entity::<Stock>(item).signal(Stock::change, 1);
    }
}

pub(crate) async fn reorder(_: Task<Client>, _item: String) -> Result<i32> {
    work(600).await;
    Ok(fastrand::i32(10..30))
}
