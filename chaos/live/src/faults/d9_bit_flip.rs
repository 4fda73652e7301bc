//! D9: one bit flips in a table, a blob file, a log segment or the manifest, on a running or a stopped node.

use anyhow::Result;

use super::{
    Fault, SEVERAL, SMALL_STORAGE,
    damage::{self, When},
    damaged_file::{Harm, Kind},
};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault =
    Fault::of_nodes("D9", "bit flip", |context| Box::pin(round(context)))
        .needing(SEVERAL)
        .configured(SMALL_STORAGE);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let kind = context.in_turn(&Kind::ALL);
    let when = context.rng.pick(&[When::Running, When::Stopped]);
    damage::strike(context, kind, Harm::FlippedBit, when).await
}
