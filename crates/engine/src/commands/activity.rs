//! Applies the result of an activity.

use bytes::Bytes;
use longhaul_types::ExecutionId;

use super::context::Context;
use super::rewind::renumber;
use super::{cancel, descendants};
use crate::effects::Reply;
use crate::instance::Activity;
use crate::key::InstanceKey;
use crate::lists::map;
use crate::tables::TableFault;

/// Puts the result into the inbox of the execution that waits for it. The activity is removed, so that a second result
/// is stale.
pub(crate) fn complete(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    seq: u64,
    event: Bytes,
) -> Result<Reply, TableFault> {
    let is_meant = |activity: &Activity| activity.execution == *execution;
    let Some(activity) = map::remove_if(context.tables, key, seq, is_meant)? else {
        return Ok(Reply::Stale);
    };
    let may_be_renumbered = activity.awaited_by != activity.execution
        && !context.legacy().repeats_renumbered_activities();
    let event = match may_be_renumbered {
        true => renumber::with_id(&event, activity.task_id),
        false => event,
    };
    cancel::note_result(context, key, seq)?;
    context.push_result(key, &activity.awaited_by, event)?;
    descendants::settle(context, key)?;
    Ok(Reply::Done)
}
