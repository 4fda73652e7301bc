//! Encoding of log entries. Each one is a batch of commands.
//!
//! This is on the hot path twice: entries are encoded when they are proposed, and decoded when they are applied.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::command::{
    Batch, Command, CompleteBatch, CreateInstance, DueOperation, DueTimer, PurgeTarget,
    ReusePolicy, StateChange, Undo,
};
use longhaul_engine::history::fields::Fields;
use longhaul_engine::{Now, RequestId};
use longhaul_proto::storage::v1 as wire;
use longhaul_types::{HubId, NodeId};
use wire::command as c;
use wire::command::Command as Body;

use super::values::{
    execution, execution_to_wire, key, key_to_wire, optional_timestamp, partition_id, required,
    status, text, text_to_wire, timestamp, timestamp_to_wire,
};
use super::{
    Corrupt, blobs, cancellation, creation, entity, envelope, message, partition, rewinding, turn,
};

/// The number of the field [`wire::Batch::commands`].
const COMMANDS_FIELD: u32 = 4;

/// The average command size above which an entry consists mostly of payloads. Commands without payloads take about a third of this.
const LARGE_COMMAND_BYTES: usize = 512;

/// Encodes a batch as a log entry.
#[must_use]
pub fn encode_batch(batch: &Batch) -> Bytes {
    envelope::seal(&wire::Batch {
        at: Some(timestamp_to_wire(batch.now.at)),
        ahead_ms: u64::try_from(batch.now.ahead.as_millis()).unwrap_or(u64::MAX),
        proposer: batch.proposer,
        number: batch.number,
        commands: batch.commands.iter().map(command_to_wire).collect(),
    })
}

/// Decodes the batch in a log entry. Its payloads are slices of the entry.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the entry.
pub fn decode_batch(entry: Bytes) -> Result<Batch, Corrupt> {
    // Commands are large, so lists that grow would copy much.
    let fields = Fields::of(envelope::content(&entry)).flatten();
    let count = fields.filter(|it| it.number == COMMANDS_FIELD).count();
    let empty = wire::Batch {
        commands: Vec::with_capacity(count),
        ..wire::Batch::default()
    };
    let batch = envelope::open_into(entry, empty)?;
    let mut commands = Vec::with_capacity(count);
    for command in batch.commands {
        commands.push(command_from_wire(command)?);
    }
    Ok(Batch {
        now: Now {
            at: timestamp(batch.at, "time of the batch")?,
            ahead: Duration::from_millis(batch.ahead_ms),
        },
        proposer: batch.proposer,
        number: batch.number,
        commands,
    })
}

/// Returns whether the commands in a log entry are large on average. Does not decode them.
#[must_use]
pub fn has_large_commands(entry: &[u8]) -> bool {
    let count_max = entry.len() / LARGE_COMMAND_BYTES;
    let fields = Fields::of(envelope::content(entry)).flatten();
    let mut commands = fields.filter(|it| it.number == COMMANDS_FIELD);
    count_max > 0 && commands.nth(count_max).is_none()
}

/// Converts a command into the message that batches contain, so that it can be encoded as a part of something else.
#[must_use]
pub fn command_to_wire(command: &Command) -> wire::Command {
    let body = match command {
        Command::CreateInstance(create) => Body::CreateInstance(create_to_wire(create)),
        Command::RaiseEvent { key, event } => Body::RaiseEvent(c::RaiseEvent {
            key: Some(key_to_wire(key)),
            encoded_event: event.clone(),
        }),
        Command::Suspend { key, reason } => Body::Suspend(c::Suspend {
            key: Some(key_to_wire(key)),
            reason: reason.clone(),
        }),
        Command::Resume { key, reason } => Body::Resume(c::Resume {
            key: Some(key_to_wire(key)),
            reason: reason.clone(),
        }),
        Command::Terminate {
            key,
            output,
            recurse,
        } => Body::Terminate(c::Terminate {
            key: Some(key_to_wire(key)),
            output: output.clone(),
            recurse: *recurse,
        }),
        Command::CompleteTurn(turn) => Body::CompleteTurn(turn::to_wire(turn)),
        Command::CompleteActivity {
            key,
            execution,
            seq,
            event,
        } => Body::CompleteActivity(c::CompleteActivity {
            key: Some(key_to_wire(key)),
            execution_id: execution_to_wire(execution),
            seq: *seq,
            encoded_event: event.clone(),
        }),
        Command::Rewind {
            key,
            execution,
            reason,
            undo,
        } => {
            let rewind = c::Rewind {
                key: Some(key_to_wire(key)),
                execution_id: execution_to_wire(execution),
                reason: reason.clone(),
            };
            match undo {
                Undo::EveryFailure => Body::Rewind(rewind),
                Undo::UnhandledFailures => Body::RewindUnhandled(rewind),
            }
        }
        Command::RewindWith {
            key,
            execution,
            reason,
            options,
        } => rewinding::command_to_wire(key, execution, reason.clone(), options),
        Command::Restart {
            key,
            execution,
            parent_trace,
        } => Body::Restart(c::Restart {
            encoded_parent_trace: parent_trace.clone(),
            key: Some(key_to_wire(key)),
            execution_id: execution_to_wire(execution),
        }),
        Command::ForceTerminate { key, reason } => Body::ForceTerminate(c::ForceTerminate {
            key: Some(key_to_wire(key)),
            reason: reason.clone(),
        }),
        Command::Purge { targets } => Body::Purge(c::Purge {
            targets: targets.iter().map(purge_target_to_wire).collect(),
        }),
        Command::Remove { keys } => Body::Remove(c::Remove {
            keys: keys.iter().map(key_to_wire).collect(),
        }),
        Command::SignalEntity {
            key,
            request_id,
            event,
            due,
        } => Body::SignalEntity(c::SignalEntity {
            key: Some(key_to_wire(key)),
            request_id: text_to_wire(request_id),
            encoded_event: event.clone(),
            due: due.map(timestamp_to_wire),
        }),
        Command::CompleteBatch(batch) => Body::CompleteBatch(batch_to_wire(batch)),
        Command::ReleaseOperations(due) => Body::ReleaseOperations(c::ReleaseOperations {
            operations: due.iter().map(due_operation_to_wire).collect(),
        }),
        Command::ExpireEntities(keys) => Body::ExpireEntities(c::ExpireEntities {
            keys: keys.iter().map(key_to_wire).collect(),
        }),
        Command::FireTimers(due) => Body::FireTimers(c::FireTimers {
            timers: due.iter().map(due_timer_to_wire).collect(),
        }),
        Command::Cancel { key, request } => Body::Cancel(c::Cancel {
            key: Some(key_to_wire(key)),
            request: Some(cancellation::request_to_wire(request)),
        }),
        Command::AdvanceCancellation(advance) => {
            Body::AdvanceCancellation(cancellation::advance_to_wire(advance))
        }
        Command::ForceTurn { key } => Body::ForceTurn(key_to_wire(key)),
        Command::FireEarly {
            key,
            execution,
            timer_ids,
        } => Body::FireEarly(c::FireEarly {
            key: Some(key_to_wire(key)),
            execution_id: execution_to_wire(execution),
            timer_ids: timer_ids.clone(),
        }),
        Command::Deliver {
            source,
            halvings,
            first,
            messages,
        } => Body::Deliver(c::Deliver {
            halvings: (*halvings).into(),
            source: source.0.into(),
            first: *first,
            messages: messages.iter().map(message::to_wire).collect(),
        }),
        Command::Once { request, command } => Body::Once(Box::new(c::Once {
            request_high: (request.0 >> 64) as u64,
            request_low: request.0 as u64,
            command: Some(Box::new(command_to_wire(command))),
        })),
        Command::By { caller, command } => Body::By(Box::new(c::By {
            caller: caller.to_string(),
            command: Some(Box::new(command_to_wire(command))),
        })),
        Command::Send(message) => Body::Send(message::to_wire(message)),
        Command::AckOutbox { target, through } => Body::AckOutbox(c::AckOutbox {
            target: target.0.into(),
            through: *through,
        }),
        Command::AckOutboxes(lanes) => {
            let lanes = lanes.iter().map(|(target, through)| c::AckOutbox {
                target: target.0.into(),
                through: *through,
            });
            Body::AckOutboxes(c::AckOutboxes {
                lanes: lanes.collect(),
            })
        }
        Command::AdvanceHorizon { era, to } => Body::AdvanceHorizon(c::AdvanceHorizon {
            era: *era,
            to: Some(timestamp_to_wire(*to)),
        }),
        Command::NoteUpload(mark) => Body::NoteUpload(super::backup_state::mark_to_wire(mark)),
        Command::Seal(seal) => Body::Seal(super::backup_state::seal_to_wire(*seal)),
        Command::Route(map) => Body::Route(partition::map_to_wire(map)),
        Command::Split { map, voters } => Body::Split(c::Split {
            map: Some(partition::map_to_wire(map)),
            voters: voters.iter().map(|node| node.0).collect(),
        }),
        Command::RaiseFeatureLevel(level) => {
            Body::RaiseFeatureLevel(partition::level_to_wire(*level))
        }
        Command::EndTerminating(keys) => Body::EndTerminating(c::EndTerminating {
            keys: keys.iter().map(key_to_wire).collect(),
        }),
        Command::Blobs { hub, change } => Body::Blobs(c::Blobs {
            hub: hub.0,
            change: Some(blobs::change_to_wire(change)),
        }),
    };
    wire::Command {
        command: Some(body),
    }
}

/// Converts a message back into the command from which [`command_to_wire`] created it.
///
/// # Errors
/// [`Corrupt`] says what is wrong with it.
pub fn command_from_wire(command: wire::Command) -> Result<Command, Corrupt> {
    Ok(match required(command.command, "command")? {
        Body::CreateInstance(create) => Command::CreateInstance(Box::new(self::create(create)?)),
        Body::RaiseEvent(raise) => Command::RaiseEvent {
            key: key(raise.key)?,
            event: raise.encoded_event,
        },
        Body::Suspend(suspend) => Command::Suspend {
            key: key(suspend.key)?,
            reason: suspend.reason,
        },
        Body::Resume(resume) => Command::Resume {
            key: key(resume.key)?,
            reason: resume.reason,
        },
        Body::Terminate(terminate) => Command::Terminate {
            key: key(terminate.key)?,
            output: terminate.output,
            recurse: terminate.recurse,
        },
        Body::CompleteTurn(turn) => Command::CompleteTurn(Box::new(turn::from_wire(turn)?)),
        Body::CompleteActivity(complete) => Command::CompleteActivity {
            key: key(complete.key)?,
            execution: execution(&complete.execution_id)?,
            seq: complete.seq,
            event: complete.encoded_event,
        },
        Body::Rewind(rewind) => self::rewind(rewind, Undo::EveryFailure)?,
        Body::RewindUnhandled(rewind) => self::rewind(rewind, Undo::UnhandledFailures)?,
        Body::RewindFrom(rewind) => rewinding::from_step(rewind)?,
        Body::RewindWith(rewind) => rewinding::with_options(rewind)?,
        Body::Restart(restart) => Command::Restart {
            key: key(restart.key)?,
            execution: execution(&restart.execution_id)?,
            parent_trace: restart.encoded_parent_trace,
        },
        Body::ForceTerminate(force) => Command::ForceTerminate {
            key: key(force.key)?,
            reason: force.reason,
        },
        Body::Purge(purge) => {
            let targets = purge.targets.into_iter().map(purge_target);
            Command::Purge {
                targets: targets.collect::<Result<_, _>>()?,
            }
        }
        Body::Remove(remove) => Command::Remove {
            keys: keys(remove.keys)?,
        },
        Body::SignalEntity(signal) => Command::SignalEntity {
            key: key(signal.key)?,
            request_id: text(&signal.request_id, "request id")?,
            event: signal.encoded_event,
            due: optional_timestamp(signal.due, "due")?,
        },
        Body::CompleteBatch(batch) => Command::CompleteBatch(Box::new(self::batch(batch)?)),
        Body::ReleaseOperations(release) => {
            let operations = release.operations.into_iter().map(due_operation);
            Command::ReleaseOperations(operations.collect::<Result<_, _>>()?)
        }
        Body::ExpireEntities(expire) => Command::ExpireEntities(keys(expire.keys)?),
        Body::FireTimers(fire) => {
            let timers = fire.timers.into_iter().map(due_timer);
            Command::FireTimers(timers.collect::<Result<_, _>>()?)
        }
        Body::Cancel(cancel) => Command::Cancel {
            key: key(cancel.key)?,
            request: cancellation::request(cancel.request)?,
        },
        Body::AdvanceCancellation(advance) => {
            Command::AdvanceCancellation(cancellation::advance(advance)?)
        }
        Body::ForceTurn(target) => Command::ForceTurn {
            key: key(Some(target))?,
        },
        Body::FireEarly(fire) => Command::FireEarly {
            key: key(fire.key)?,
            execution: execution(&fire.execution_id)?,
            timer_ids: fire.timer_ids,
        },
        Body::Deliver(deliver) => Command::Deliver {
            source: partition_id(deliver.source)?,
            halvings: u8::try_from(deliver.halvings)
                .map_err(|_| super::values::out_of_range("halvings", deliver.halvings))?,
            first: deliver.first,
            messages: deliver
                .messages
                .into_iter()
                .map(message::from_wire)
                .collect::<Result<_, _>>()?,
        },
        Body::Once(once) => Command::Once {
            request: RequestId(u128::from(once.request_high) << 64 | u128::from(once.request_low)),
            command: Box::new(command_from_wire(*required(once.command, "command")?)?),
        },
        Body::By(by) => Command::By {
            caller: by.caller.into(),
            command: Box::new(command_from_wire(*required(by.command, "command")?)?),
        },
        Body::Send(message) => Command::Send(Box::new(message::from_wire(message)?)),
        Body::AckOutbox(ack) => Command::AckOutbox {
            target: partition_id(ack.target)?,
            through: ack.through,
        },
        Body::AckOutboxes(acks) => {
            let lanes = acks
                .lanes
                .iter()
                .map(|ack| Ok((partition_id(ack.target)?, ack.through)));
            Command::AckOutboxes(lanes.collect::<Result<_, Corrupt>>()?)
        }
        Body::AdvanceHorizon(c::AdvanceHorizon { era, to }) => Command::AdvanceHorizon {
            era,
            to: timestamp(to, "horizon")?,
        },
        Body::NoteUpload(mark) => Command::NoteUpload(Box::new(super::backup_state::mark(mark))),
        Body::Seal(seal) => Command::Seal(super::backup_state::seal(seal)?),
        Body::Route(map) => Command::Route(partition::map(map)?),
        Body::Split(split) => Command::Split {
            map: partition::map(required(split.map, "map")?)?,
            voters: split.voters.into_iter().map(NodeId).collect(),
        },
        Body::RaiseFeatureLevel(level) => Command::RaiseFeatureLevel(partition::level(level)?),
        Body::EndTerminating(end) => Command::EndTerminating(keys(end.keys)?),
        Body::Blobs(command) => Command::Blobs {
            hub: HubId(command.hub),
            change: blobs::change(required(command.change, "change")?)?,
        },
    })
}

fn create_to_wire(create: &CreateInstance) -> c::CreateInstance {
    let reuse = match &create.reuse {
        ReusePolicy::Default => None,
        ReusePolicy::Replace(states) => Some(c::Reuse {
            replace: states.iter().map(|status| status.to_wire()).collect(),
        }),
    };
    c::CreateInstance {
        key: Some(key_to_wire(&create.key)),
        creation: Some(creation::to_wire(&create.creation)),
        reuse,
        retry_window_s: create.retry_window.as_secs() as u32,
    }
}

fn create(create: c::CreateInstance) -> Result<CreateInstance, Corrupt> {
    let reuse = match create.reuse {
        None => ReusePolicy::Default,
        Some(reuse) => {
            let states = reuse.replace.into_iter().map(status);
            ReusePolicy::Replace(states.collect::<Result<_, _>>()?)
        }
    };
    Ok(CreateInstance {
        key: key(create.key)?,
        creation: creation::from_wire(create.creation)?,
        reuse,
        retry_window: Duration::from_secs(create.retry_window_s.into()),
    })
}

fn rewind(rewind: c::Rewind, undo: Undo) -> Result<Command, Corrupt> {
    Ok(Command::Rewind {
        key: key(rewind.key)?,
        execution: execution(&rewind.execution_id)?,
        reason: rewind.reason,
        undo,
    })
}

fn keys(keys: Vec<wire::InstanceKey>) -> Result<Vec<longhaul_engine::InstanceKey>, Corrupt> {
    keys.into_iter().map(|it| key(Some(it))).collect()
}

fn purge_target_to_wire(target: &PurgeTarget) -> c::PurgeTarget {
    c::PurgeTarget {
        key: Some(key_to_wire(&target.key)),
        completed_at: target.completed_at.map(timestamp_to_wire),
    }
}

fn purge_target(target: c::PurgeTarget) -> Result<PurgeTarget, Corrupt> {
    Ok(PurgeTarget {
        key: key(target.key)?,
        completed_at: optional_timestamp(target.completed_at, "completed_at")?,
    })
}

fn batch_to_wire(batch: &CompleteBatch) -> c::CompleteBatch {
    let (keep_state, state) = match &batch.state {
        StateChange::Keep => (true, None),
        StateChange::Set(state) => (false, state.clone()),
    };
    c::CompleteBatch {
        key: Some(key_to_wire(&batch.key)),
        batch: batch.batch,
        keep_state,
        state,
        encoded_answers: batch.responses.clone(),
        messages: batch.messages.iter().map(message::to_wire).collect(),
        answer: batch.response_id,
        failures: entity::failures_to_wire(&batch.failures),
    }
}

fn batch(batch: c::CompleteBatch) -> Result<CompleteBatch, Corrupt> {
    let messages = batch.messages.into_iter().map(message::from_wire);
    Ok(CompleteBatch {
        key: key(batch.key)?,
        batch: batch.batch,
        state: if batch.keep_state {
            StateChange::Keep
        } else {
            StateChange::Set(batch.state)
        },
        responses: batch.encoded_answers,
        messages: messages.collect::<Result<_, _>>()?,
        response_id: batch.answer,
        failures: entity::failures_from_wire(batch.failures)?,
    })
}

fn due_operation_to_wire(due: &DueOperation) -> c::DueOperation {
    c::DueOperation {
        key: Some(key_to_wire(&due.key)),
        seq: due.seq,
    }
}

fn due_operation(due: c::DueOperation) -> Result<DueOperation, Corrupt> {
    Ok(DueOperation {
        key: key(due.key)?,
        seq: due.seq,
    })
}

fn due_timer_to_wire(due: &DueTimer) -> c::DueTimer {
    c::DueTimer {
        key: Some(key_to_wire(&due.key)),
        execution_id: execution_to_wire(&due.execution),
        seq: due.seq,
    }
}

fn due_timer(due: c::DueTimer) -> Result<DueTimer, Corrupt> {
    Ok(DueTimer {
        key: key(due.key)?,
        execution: execution(&due.execution_id)?,
        seq: due.seq,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(bytes: usize) -> wire::Command {
        wire::Command {
            command: Some(Body::RaiseEvent(c::RaiseEvent {
                key: None,
                encoded_event: vec![0; bytes].into(),
            })),
        }
    }

    #[test]
    fn the_average_command_size_counts_rather_than_the_entry_size() {
        for (sizes, expected) in [
            (vec![], false),
            (vec![300], false),
            (vec![300; 200], false),
            (vec![900], true),
            (vec![900; 200], true),
            (vec![10, 10, 10, 10_000], true),
        ] {
            let entry = envelope::seal(&wire::Batch {
                commands: sizes.iter().copied().map(event).collect(),
                ..wire::Batch::default()
            });
            assert_eq!(has_large_commands(&entry), expected, "{sizes:?}");
        }
    }
}
