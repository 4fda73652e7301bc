//! Deletes ended instances, entities, and everything in a task hub that was deleted.

use super::context::Context;
use super::descendants::{self, Inheritance};
use super::{blobs, ending, entity, locks, removed};
use crate::command::PurgeTarget;
use crate::effects::{Effect, Reply};
use crate::history::event;
use crate::instance::Status;
use crate::key::InstanceKey;
use crate::lists;
use crate::tables::TableFault;

/// Deletes entities and ended instances. Live instances are skipped and counted.
pub(crate) fn purge(
    context: &mut Context<'_>,
    targets: Vec<PurgeTarget>,
) -> Result<Reply, TableFault> {
    let (mut count, mut live) = (0, 0);
    for PurgeTarget { key, completed_at } in targets {
        if key.id.is_entity() {
            count += u32::from(entity::purge(context, &key)?);
            continue;
        }
        let Some(instance) = context.tables.instance_outline(&key)? else {
            continue;
        };
        if !instance.status.is_terminal() {
            live += 1;
        } else if completed_at.is_none() || completed_at == instance.completed_at {
            delete(context, &key)?;
            count += 1;
        }
    }
    Ok(Reply::Purged { count, live })
}

/// Deletes instances and entities, live or not. A live instance releases its locks, because an entity that was created
/// after its partition was searched for keys to delete would stay locked.
pub(crate) fn remove(
    context: &mut Context<'_>,
    keys: Vec<InstanceKey>,
) -> Result<Reply, TableFault> {
    let mut count = 0;
    for key in keys {
        if context.tables.entity(&key)?.is_some() {
            lists::remove_all(context.tables, &key)?;
            context.tables.remove_entity(&key);
            context.effects.push(Effect::BatchVoided { key });
            count += 1;
        } else if let Some(instance) = context.tables.instance(&key)? {
            let execution = instance.execution.clone();
            locks::release_all(context, &key, &execution)?;
            delete(context, &key)?;
            count += 1;
        }
    }
    Ok(Reply::Purged { count, live: 0 })
}

/// Deletes the instance that has the key, so that a new one can take its place. If it was live, its parent is told that
/// it was terminated.
pub(crate) fn make_way(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Option<Inheritance>, TableFault> {
    let Some(existing) = context.tables.instance(key)? else {
        return Ok(None);
    };
    if !existing.status.is_terminal() {
        let execution = existing.execution.clone();
        let failure = event::failure_details(
            "OrchestrationTerminated",
            "the instance was replaced by a new one",
        );
        ending::notify_parent(context, key, Status::Terminated, None, Some(&failure))?;
        locks::release_all(context, key, &execution)?;
    }
    let inheritance = descendants::bequeath(context, key)?;
    delete(context, key)?;
    Ok(inheritance)
}

fn delete(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let Some(existing) = context.tables.instance_outline(key)? else {
        return Ok(());
    };
    let (rows, sealed) = (existing.history_rows().clone(), existing.history.sealed);
    let has_list_rows = lists::has_rows(existing);
    let rewinds = existing.rewinds.clone();
    descendants::before_deletion(context, key)?;
    blobs::bury_all(context, key)?;
    if has_list_rows {
        lists::remove_all(context.tables, key)?;
    }
    context.tables.remove_history(key, &rows, sealed);
    removed::delete(context, key, rewinds.as_deref());
    context.tables.remove_instance(key);
    context
        .effects
        .push(Effect::TurnVoided { key: key.clone() });
    context
        .effects
        .push(Effect::ActivitiesVoided { key: key.clone() });
    Ok(())
}
