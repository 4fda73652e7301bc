//! D10: a table, a blob file, a log segment or the manifest of a stopped node is deleted or truncated.

use anyhow::Result;

use super::{
    Fault, SEVERAL, SMALL_STORAGE,
    damage::{self, When},
    damaged_file::{Harm, Kind},
};
use crate::fault_context::{FaultContext, Round};

pub(super) const FAULT: Fault = Fault::of_nodes("D10", "missing or truncated file", |context| {
    Box::pin(round(context))
})
.needing(SEVERAL)
.configured(SMALL_STORAGE);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let kind = context.in_turn(&Kind::ALL);
    let harm = context.rng.pick(&[Harm::Missing, Harm::Truncated]);
    damage::strike(context, kind, harm, When::Stopped).await
}
