//! Fires timers: when they are due, or earlier at a client's request.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use longhaul_types::{ExecutionId, Timestamp};

use super::context::Context;
use crate::command::DueTimer;
use crate::effects::{Effect, Reply};
use crate::history::event;
use crate::instance::{InboxKind, InboxMessage, Timer};
use crate::key::InstanceKey;
use crate::lists::{map, queue};
use crate::tables::TableFault;

/// Maximum number of an instance's timers that are searched for action ids. All replicas must use the same number.
pub(super) const SEARCHED_MAX: usize = 10_000;

/// Fires due timers that still exist. One that is not due yet by the partition's time is armed again, so that it never
/// fires early.
pub(crate) fn fire(context: &mut Context<'_>, due: Vec<DueTimer>) -> Result<Reply, TableFault> {
    let now = context.now;
    for DueTimer {
        key,
        execution,
        seq,
    } in due
    {
        if !is_live(context, &key, &execution)? {
            continue;
        }
        let Some(Timer { timer_id, fire_at }) = map::get(context.tables, &key, seq)? else {
            continue;
        };
        if fire_at > now.at {
            context.effects.push(Effect::TimerArmed {
                key,
                execution,
                seq,
                fire_at,
            });
            continue;
        }
        deliver(context, &key, seq, |at| {
            fired(at, execution, timer_id, fire_at)
        })?;
    }
    Ok(Reply::Done)
}

/// Fires the timers with these action ids now. Replies [`Reply::Stale`] if none of them exists.
pub(crate) fn fire_early(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    timer_ids: &[i32],
) -> Result<Reply, TableFault> {
    if !is_live(context, key, execution)? {
        return Ok(Reply::Stale);
    }
    let mut wanted = BTreeSet::from_iter(timer_ids);
    let (mut found, mut searched) = (Vec::new(), 0);
    map::visit(context.tables, key, |seq, timer: &Timer| {
        if wanted.remove(&timer.timer_id) {
            found.push((seq, timer.timer_id, timer.fire_at));
        }
        searched += 1;
        if wanted.is_empty() || searched == SEARCHED_MAX {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })?;
    let reply = if found.is_empty() {
        Reply::Stale
    } else {
        Reply::Done
    };
    for (seq, timer_id, fire_at) in found {
        // The event keeps the due time, by which SDKs recognise the end of a long timer. The turn begins at the real time.
        deliver(context, key, seq, |at| InboxMessage {
            kind: InboxKind::TimerFired {
                fire_at: fire_at.min(at),
            },
            ..fired(at, execution.clone(), timer_id, fire_at)
        })?;
    }
    Ok(reply)
}

fn is_live(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
) -> Result<bool, TableFault> {
    let instance = context.tables.instance(key)?;
    Ok(instance.is_some_and(|it| !it.status.is_terminal() && it.execution == *execution))
}

/// Replaces a timer of a live instance by a message in its inbox. `message` gets the time of the instance.
fn deliver(
    context: &mut Context<'_>,
    key: &InstanceKey,
    seq: u64,
    message: impl FnOnce(Timestamp) -> InboxMessage,
) -> Result<(), TableFault> {
    map::remove_if::<Timer>(context.tables, key, seq, |_| true)?;
    let instance = context.tables.instance_mut(key)?.expect("it is live");
    let at = context.now.of_instance(instance.turn_started_at);
    instance.touch(context.real);
    queue::push_back(context.tables, key, message(at))?;
    context.offer_turn(key)?;
    Ok(())
}

/// Creates the inbox message for a timer that has fired.
pub(crate) fn fired(
    at: Timestamp,
    execution: ExecutionId,
    timer_id: i32,
    fire_at: Timestamp,
) -> InboxMessage {
    InboxMessage {
        kind: InboxKind::TimerFired { fire_at },
        execution: Some(execution),
        event: event::timer_fired(at, timer_id, fire_at),
    }
}
