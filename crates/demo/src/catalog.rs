//! The import of a supplier's catalog. One of its many pictures fails, three levels down.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use longhaul::{Client, Ctx, Result, Retry, Task, join_all};
use serde::{Deserialize, Serialize};

use crate::work;

const SHELVES: [(&str, u32); 2] = [("kettles", 12), ("mugs", 120)];
const RESIZE_RETRY: Retry = Retry::times(3).backoff(Duration::from_secs(1), 2.0);
/// The picture that cannot be read, and for how long after its shelf's pictures were listed. A later rewind succeeds.
const CORRUPT: (&str, Duration) = ("mugs-077.jpg", Duration::from_secs(20));

/// The pictures that this process has failed once.
static FAILED_ONCE: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Shelf {
    name: String,
    pictures: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Picture {
    file: String,
    width: u32,
    listed_at: String,
}

#[derive(Debug, thiserror::Error)]
#[error("{0} is corrupt: unexpected end of JPEG")]
struct CorruptPicture(String);

#[derive(Debug, thiserror::Error)]
#[error("the picture store is busy")]
struct StoreBusy;

pub(crate) async fn import_catalog(ctx: Ctx, supplier: String) -> Result<u32> {
    let mut imported = 0;
    for shelf in ctx.call(list_shelves, supplier).await? {
        imported += ctx
            .child(import_shelf, &shelf)
            .id(format!("{}-{}", ctx.instance_id(), shelf.name))
            .await?;
    }
    Ok(imported)
}

pub(crate) async fn import_shelf(ctx: Ctx, shelf: Shelf) -> Result<u32> {
    ctx.call(read_prices, &shelf.name).await?;
    ctx.child(import_pictures, shelf)
        .id(format!("{}-pictures", ctx.instance_id()))
        .await
}

pub(crate) async fn import_pictures(ctx: Ctx, shelf: Shelf) -> Result<u32> {
    let listed_at = humantime::format_rfc3339_seconds(ctx.now()).to_string();
    let resized = (1..=shelf.pictures).map(|number| {
        let picture = Picture {
            file: format!("{}-{number:03}.jpg", shelf.name),
            width: 1_600,
            listed_at: listed_at.clone(),
        };
        ctx.call(resize, picture).retry(RESIZE_RETRY)
    });
    join_all(resized).await.collect::<Result<()>>()?;
    Ok(shelf.pictures)
}

pub(crate) async fn list_shelves(_: Task<Client>, _supplier: String) -> Result<Vec<Shelf>> {
    work(300).await;
    let shelf = |(name, pictures): (&str, u32)| Shelf {
        name: name.to_owned(),
        pictures,
    };
    Ok(SHELVES.map(shelf).into())
}

pub(crate) async fn read_prices(_: Task<Client>, _shelf: String) -> Result<()> {
    work(400).await;
    Ok(())
}

pub(crate) async fn resize(_: Task<Client>, picture: Picture) -> Result<()> {
    work(400).await;
    let age = humantime::parse_rfc3339(&picture.listed_at)?
        .elapsed()
        .unwrap_or_default();
    if picture.file == CORRUPT.0 && age < CORRUPT.1 {
        return Err(CorruptPicture(picture.file).into());
    }
    // Some others fail once, unless several nodes run the demo.
    if picture.file.ends_with("5.jpg")
        && FAILED_ONCE
            .lock()
            .expect("no thread panics")
            .insert(picture.file)
    {
        return Err(StoreBusy.into());
    }
    Ok(())
}
