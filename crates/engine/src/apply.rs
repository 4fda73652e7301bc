//! Dispatches each command to the module that applies it.

use crate::command::{Command, Undo};
use crate::commands::context::Context;
use crate::commands::{
    activity, blobs, cancel, create, delivery, entity, purge, raise, rewind, suspension, terminate,
    timers, turn,
};
use crate::effects::{Outcome, Reply};
use crate::now::Now;
use crate::requests::RequestId;
use crate::rewind::RewindOptions;
use crate::tables::{TableFault, Tables};
use crate::{seal, split, upload};

/// Applies one committed command. The same state and the same command give the same outcome on every replica.
///
/// `now` is the leader's time when it proposed the command. If the partition's own time is ahead of it, the command is
/// applied at that time, because a partition's time never goes back.
///
/// # Errors
/// [`TableFault`] if this replica's storage is broken; the replica must then stop. A rejected request is no error but a
/// [`Reply`].
pub fn apply(
    tables: &mut dyn Tables,
    now: impl Into<Now>,
    command: Command,
) -> Result<Outcome, TableFault> {
    let now = now.into().not_before(tables.partition().clock);
    if now.at > tables.partition().clock {
        let partition = tables.partition_mut();
        partition.clock = now.at;
        partition.requests.forget(now.at);
    }
    let mut context = Context::new(tables, now);
    let reply = match command {
        command
            if context
                .tables
                .partition()
                .seal
                .rejection(&command)
                .is_some() =>
        {
            Reply::Rejected
        }
        command if split::has_moved(context.tables.partition(), &command) => Reply::Moved,
        Command::Once { request, command } => once(&mut context, request, *command)?,
        command => apply_inner(&mut context, command)?,
    };
    context.finish(reply)
}

/// Applies a client's command unless the same request took effect before. In that case, returns the earlier reply.
fn once(
    context: &mut Context<'_>,
    request: RequestId,
    command: Command,
) -> Result<Reply, TableFault> {
    if let Some(reply) = context.tables.partition().requests.reply(request) {
        return Ok(reply);
    }
    let reply = apply_inner(context, command)?;
    let at = context.now.at;
    let requests = &mut context.tables.partition_mut().requests;
    requests.note(at, request, &reply);
    Ok(reply)
}

fn apply_inner(context: &mut Context<'_>, command: Command) -> Result<Reply, TableFault> {
    Ok(match command {
        Command::CreateInstance(create) => create::from_client(context, *create)?,
        Command::RaiseEvent { key, event } => raise::event(context, &key, event)?,
        Command::Suspend { key, reason } => suspension::suspend(context, &key, reason.as_deref())?,
        Command::Resume { key, reason } => suspension::resume(context, &key, reason.as_deref())?,
        Command::Terminate {
            key,
            output,
            recurse,
        } => {
            let request = terminate::Request {
                output,
                recurse,
                at_once: false,
            };
            terminate::request(context, &key, request)?
        }
        Command::Cancel { key, request } => cancel::request(context, &key, request)?,
        Command::AdvanceCancellation(advance) => cancel::advance(context, *advance)?,
        Command::CompleteTurn(turn) => turn::complete(context, *turn)?,
        Command::ForceTurn { key } => turn::force(context, &key)?,
        Command::CompleteActivity {
            key,
            execution,
            seq,
            event,
        } => activity::complete(context, &key, &execution, seq, event)?,
        Command::Rewind {
            key,
            execution,
            reason,
            undo,
        } => {
            let options = RewindOptions::default();
            rewind::from_client(context, &key, execution, reason, &options, undo)?
        }
        Command::RewindWith {
            key,
            execution,
            reason,
            options,
        } => {
            let undo = Undo::UnhandledFailures;
            rewind::from_client(context, &key, execution, reason, &options, undo)?
        }
        Command::Restart {
            key,
            execution,
            parent_trace,
        } => create::restart(context, key, execution, parent_trace)?,
        Command::ForceTerminate { key, reason } => {
            terminate::force(context, &key, reason.as_ref())?
        }
        Command::Purge { targets } => purge::purge(context, targets)?,
        Command::Remove { keys } => purge::remove(context, keys)?,
        Command::SignalEntity {
            key,
            request_id,
            event,
            due,
        } => entity::signal(context, &key, request_id, event, due)?,
        Command::CompleteBatch(batch) => entity::complete(context, *batch)?,
        Command::ReleaseOperations(due) => entity::release(context, due)?,
        Command::ExpireEntities(keys) => entity::expire(context, keys)?,
        Command::Send(message) => raise::message(context, *message)?,
        Command::FireTimers(due) => timers::fire(context, due)?,
        Command::FireEarly {
            key,
            execution,
            timer_ids,
        } => timers::fire_early(context, &key, &execution, &timer_ids)?,
        Command::Deliver {
            source,
            first,
            messages,
            ..
        } => delivery::receive(context, source, first, messages)?,
        Command::AckOutbox { target, through } => {
            context.tables.remove_outbox(target, through);
            Reply::Done
        }
        Command::AckOutboxes(lanes) => {
            for (target, through) in lanes {
                context.tables.remove_outbox(target, through);
            }
            Reply::Done
        }
        Command::RaiseFeatureLevel(level) => {
            let partition = context.tables.partition_mut();
            partition.level = partition.level.max(level);
            Reply::Done
        }
        Command::EndTerminating(keys) => terminate::end_overdue(context, keys)?,
        Command::Blobs { hub, change } => blobs::change(context, hub, change)?,
        Command::Route(map) => split::route(context, &map)?,
        Command::Split { .. } => Reply::Rejected,
        Command::AdvanceHorizon { era, to } => {
            context.tables.partition_mut().horizon.advance(era, to);
            Reply::Done
        }
        Command::NoteUpload(mark) => {
            upload::note(context.tables.partition_mut(), *mark);
            Reply::Done
        }
        Command::Seal(seal) => {
            seal::set(context.tables.partition_mut(), seal);
            Reply::Done
        }
        // Proposers never nest `Once`. If it happens, the inner request is deduplicated, too.
        Command::Once { request, command } => once(context, request, *command)?,
        Command::By { caller, command } => {
            context.caller = Some(caller);
            apply_inner(context, *command)?
        }
    })
}
