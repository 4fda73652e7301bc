//! Reads the work of an item from the partition's state when a worker claims it.

use std::sync::Arc;

use longhaul_engine::batch::{BatchContext, take_batch_up_to};
use longhaul_engine::dispatch::{self as engine_dispatch, Turn, TurnContext, turn_longer_than};
use longhaul_engine::instance::{Activity, InboxMessage};
use longhaul_engine::lists::map;
use longhaul_engine::{InstanceKey, Now, TableFault, Tables};
use longhaul_types::{Timestamp, limits};

use crate::lease::{Body, fingerprint};
use crate::{ActivityOut, Capabilities, Claimed, Class, Item, LeaseId, Suspicion};

/// Returns the turn of an instance in the form that this worker needs, or `None` if there is none. `early` is the
/// message of its early turn. Clients that compute turns get no early ones.
pub(crate) fn take_turn(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    early: Option<&InboxMessage>,
    now: Now,
    worker: Capabilities,
) -> Result<Option<Turn>, TableFault> {
    let streams = worker.history_streaming;
    match worker.computes_turns {
        true => engine_dispatch::take_turn_to_compute(tables, key, now, streams),
        false => engine_dispatch::take_early_turn(tables, key, now, streams, early),
    }
}

/// Returns the size and the context of a turn that is too long for this worker to receive.
pub(crate) fn overlong(
    tables: &mut dyn Tables,
    item: &Item,
    now: Now,
    worker: Capabilities,
) -> Result<Option<(u64, TurnContext)>, TableFault> {
    // Other workers fetch long histories separately.
    let needs_all = !worker.history_streaming && !worker.computes_turns;
    match (item, worker.message_bytes_max) {
        (Item::Turn(key), Some(max)) if needs_all => turn_longer_than(tables, key, now, max),
        _ => Ok(None),
    }
}

/// Returns the size of an item whose payloads have proved too large for workers like this one.
///
/// Its size alone proves nothing, because workers do not announce their limit, and may have raised it along with the task hub's
/// payload limit.
pub(crate) fn unreceivable(class: &Class, claimed: &Claimed, worker: Capabilities) -> Option<u64> {
    let max = worker
        .message_bytes_max
        .filter(|_| class.suspicion.may_be_unreceivable())?;
    Some(claimed.estimated_bytes()).filter(|it| *it > max.into())
}

/// Returns the work of an item for a worker, or `None` if there is none any more. `token` creates the completion token
/// from the item's fingerprint, if it has one.
pub(crate) fn take(
    tables: &mut dyn Tables,
    item: &Item,
    early: Option<&InboxMessage>,
    (now, hub_time): (Now, Option<Timestamp>),
    worker: Capabilities,
    operations_max: impl FnOnce(&InstanceKey) -> usize,
    token: impl FnOnce(Option<u64>) -> String,
) -> Result<Option<(Body, Claimed)>, TableFault> {
    match item {
        Item::Turn(key) => {
            let Some(mut turn) = take_turn(tables, key, early, now, worker)? else {
                return Ok(None);
            };
            // Clients that compute turns use their own clock.
            if let Some(hub_time) = hub_time.filter(|_| !worker.computes_turns) {
                turn.context.started_at = turn.context.started_at.max(hub_time);
            }
            let body = Body::Turn(Arc::new(turn.context.clone()));
            let claimed = Claimed::Turn {
                token: token(None),
                turn: Box::new(turn),
            };
            Ok(Some((body, claimed)))
        }
        Item::Batch(key) => {
            let Some(batch) = take_batch_up_to(tables, key, operations_max(key))? else {
                return Ok(None);
            };
            let body = Body::Batch(Arc::new(batch.context.clone()));
            let claimed = Claimed::Batch {
                token: token(Some(fingerprint::of_batch(&batch.context))),
                batch: Box::new(batch),
            };
            Ok(Some((body, claimed)))
        }
        Item::Activity(key, seq) => {
            let Some(activity) = map::get::<Activity>(tables, key, *seq)? else {
                return Ok(None);
            };
            let body = Body::Activity {
                execution: activity.execution.clone(),
                task_id: activity.task_id,
            };
            let claimed = Claimed::Activity {
                token: token(Some(fingerprint::of_activity(&activity.execution, *seq))),
                key: key.clone(),
                activity: Box::new(activity),
                alias: None,
                suspicion: Suspicion::default(),
            };
            Ok(Some((body, claimed)))
        }
    }
}

/// Returns the batch that an earlier leader leased under `id`, or `None` if the entity no longer begins with its operations.
pub(crate) fn delivered_batch(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    id: LeaseId,
) -> Result<Option<BatchContext>, TableFault> {
    // A leader of release 0.5 draws a random number, which hardly ever is that of a batch.
    let operations = usize::try_from(fingerprint::number(id.nonce)).unwrap_or(usize::MAX);
    if operations > limits::ENTITY_BATCH_OPERATIONS_MAX {
        return Ok(None);
    }
    let context = take_batch_up_to(tables, key, operations)?.map(|it| it.context);
    Ok(context.filter(|it| fingerprint::of_batch(it) == id.nonce))
}

/// Returns the activity that an earlier leader leased under `id`, or `None` if its result is no longer wanted.
pub(crate) fn delivered_activity(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    id: LeaseId,
) -> Result<Option<ActivityOut>, TableFault> {
    let seq = fingerprint::number(id.nonce);
    let activity = map::get::<Activity>(tables, key, seq)?;
    let activity = activity.filter(|it| fingerprint::of_activity(&it.execution, seq) == id.nonce);
    Ok(activity.map(|activity| ActivityOut {
        leased_at: None,
        is_redelivered: false,
        queue: None,
        name: activity.name.clone(),
        version: activity.version.clone(),
        key: key.clone(),
        execution: activity.execution.clone(),
        seq,
        task_id: activity.task_id,
    }))
}
