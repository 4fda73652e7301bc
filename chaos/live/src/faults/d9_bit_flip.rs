//! D9: one bit of one file is flipped while the node is down.
//!
//! The node may notice it at its start, or when it reads the file much later, or never, if nothing depends on the bit.
//! The node is always emptied before the round ends, because the next fault must not find a damaged node.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};

use super::{Fault, SEVERAL};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault =
    Fault::of_nodes("D9", "bit flip", |context| Box::pin(round(context))).needing(SEVERAL);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let victim = context.any();
    let began = context.now();
    context.node(victim).kill()?;
    let data = context.node(victim).data();
    let files = files(&data)?;
    ensure!(!files.is_empty(), "{} is empty", data.display());
    let file = &files[context.rng.index(files.len())];
    let mut content = fs::read(file)?;
    let bit = context.rng.index(content.len() * 8);
    content[bit / 8] ^= 1 << (bit % 8);
    fs::write(file, content)?;
    let name = file.strip_prefix(&data)?.display().to_string();
    let outcome = match context.restart(victim).await {
        Err(_) => "refused",
        Ok(()) => {
            context.linger(2_000..=10_000).await;
            match context.node(victim).process()?.ended() {
                // Only a fault that the node detected can have ended it.
                Some(_) => "noticed later",
                None => "harmless",
            }
        }
    };
    context.node(victim).end();
    context.empty(victim)?;
    context.restart(victim).await?;
    context.lab.settled().await?;
    let what = format!("{name}: {outcome}, then emptied");
    Ok(context.over(began, vec![victim], what))
}

/// Returns all files that have content, always in the same order.
fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.extend(files(&entry.path())?);
        } else if entry.metadata()?.len() > 0 {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}
