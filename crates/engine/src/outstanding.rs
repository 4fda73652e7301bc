//! Derives from the state alone what a new leader has to do.

use std::ops::ControlFlow;

use longhaul_types::Timestamp;

use crate::commands::terminate;
use crate::dispatch;
use crate::effects::Effect;
use crate::entity::Scheduled;
use crate::instance::{Activity, Instance, Timer};
use crate::key::InstanceKey;
use crate::lists::map;
use crate::now::Now;
use crate::read_budget::ReadBudget;
use crate::tables::{TableFault, Tables};

/// Calls `read` for up to `limit` active instances and entities after `after`, within a [`ReadBudget`]. Returns their keys, and
/// the key after which further ones may follow.
///
/// # Errors
/// [`TableFault`] if the state cannot be read.
pub fn read_active(
    tables: &mut dyn Tables,
    after: Option<&InstanceKey>,
    limit: usize,
    read: impl FnMut(&mut dyn Tables, &InstanceKey) -> Result<(), TableFault>,
) -> Result<(Vec<InstanceKey>, Option<InstanceKey>), TableFault> {
    let mut keys = tables.active(after, limit)?;
    let count = ReadBudget::read_some(tables, &keys, read)?;
    let has_more = count < keys.len() || count == limit;
    keys.truncate(count);
    let next = keys.last().filter(|_| has_more).cloned();
    Ok((keys, next))
}

/// Adds the outstanding work of one instance or entity to `effects`.
///
/// # Errors
/// [`TableFault`] if the state cannot be read.
pub fn outstanding_of(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: Now,
    effects: &mut Vec<Effect>,
) -> Result<(), TableFault> {
    let now = now.not_before(tables.partition().clock).real();
    match key.id.is_entity() {
        true => of_entity(tables, key, now, effects),
        false => of_instance(tables, key, now, effects),
    }
}

/// Returns an effect for each partition for which there are messages in the outbox.
///
/// # Errors
/// [`TableFault`] if the state cannot be read.
pub fn outstanding_messages(tables: &mut dyn Tables) -> Result<Vec<Effect>, TableFault> {
    let targets: Vec<_> = tables.partition().sent.keys().copied().collect();
    let mut effects = Vec::new();
    for target in targets {
        if !tables.outbox(target, 0, 1)?.is_empty() {
            effects.push(Effect::OutboxGrew { target });
        }
    }
    Ok(effects)
}

/// Returns an [`Effect::TerminationArmed`] if a termination waits for a worker, which gets its time from `now` on.
#[must_use]
pub fn termination_effect(
    key: &InstanceKey,
    instance: &Instance,
    now: Timestamp,
) -> Option<Effect> {
    instance
        .is_terminating()
        .then(|| terminate::deadline(key, now))
}

/// Returns an [`Effect::CancellationChanged`] if a cancellation may need the leader's next step.
#[must_use]
pub fn cancellation_effect(key: &InstanceKey, instance: &Instance) -> Option<Effect> {
    instance
        .needs_cancellation_step()
        .then(|| Effect::CancellationChanged { key: key.clone() })
}

fn of_instance(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: Timestamp,
    effects: &mut Vec<Effect>,
) -> Result<(), TableFault> {
    let Some(instance) = tables.instance(key)? else {
        return Ok(());
    };
    effects.extend(dispatch::turn_effect(key, instance, now));
    effects.extend(dispatch::start_effect(key, instance, now));
    effects.extend(termination_effect(key, instance, now));
    effects.extend(cancellation_effect(key, instance));
    let execution = instance.execution.clone();
    map::visit(tables, key, |seq, activity: &Activity| {
        effects.push(Effect::ActivityReady {
            key: key.clone(),
            seq,
            name: activity.name.clone(),
            version: activity.version.clone(),
        });
        ControlFlow::Continue(())
    })?;
    map::visit(tables, key, |seq, timer: &Timer| {
        effects.push(Effect::TimerArmed {
            key: key.clone(),
            execution: execution.clone(),
            seq,
            fire_at: timer.fire_at,
        });
        ControlFlow::Continue(())
    })
}

fn of_entity(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: Timestamp,
    effects: &mut Vec<Effect>,
) -> Result<(), TableFault> {
    let Some(entity) = tables.entity(key)? else {
        return Ok(());
    };
    if entity.batch_ready() {
        effects.push(Effect::BatchReady { key: key.clone() });
    }
    let expiry = entity.expires_at();
    let expiry = expiry.filter(|at| *at > now || entity.is_empty());
    map::visit(tables, key, |seq, scheduled: &Scheduled| {
        effects.push(Effect::OperationArmed {
            key: key.clone(),
            seq,
            due: scheduled.due,
        });
        ControlFlow::Continue(())
    })?;
    effects.extend(expiry.map(|at| Effect::ExpiryArmed {
        key: key.clone(),
        at,
    }));
    Ok(())
}
