//! Encoding of the options of a rewind, and of the work that a rewound execution takes over.

use std::num::NonZeroU32;

use bytes::Bytes;
use longhaul_engine::instance::{Handover, ResultKey, Withdrawn};
use longhaul_engine::rewind::{FromStep, RewindOptions};
use longhaul_engine::{Command, InstanceKey};
use longhaul_proto::storage::v1 as wire;
use longhaul_types::ExecutionId;
use wire::command as c;
use wire::command::Command as Body;
use wire::handover::withdrawn::Awaits;

use super::Corrupt;
use super::values::{execution, execution_to_wire, key, key_to_wire, text, text_to_wire};

/// Returns the options that the shorter form stands for.
fn only_step(name: String) -> RewindOptions {
    RewindOptions {
        from: Some(FromStep::first(name)),
        ..RewindOptions::default()
    }
}

/// Encodes a [`Command::RewindWith`], in a shorter form if its only option is the name of a step.
pub(super) fn command_to_wire(
    key: &InstanceKey,
    execution: &ExecutionId,
    reason: Option<Bytes>,
    options: &RewindOptions,
) -> Body {
    let (key, execution_id) = (Some(key_to_wire(key)), execution_to_wire(execution));
    match &options.from {
        Some(from) if *options == only_step(from.name.clone()) => Body::RewindFrom(c::RewindFrom {
            key,
            execution_id,
            reason,
            step: from.name.clone(),
        }),
        from => Body::RewindWith(c::RewindWith {
            key,
            execution_id,
            reason,
            from: from.as_ref().map(|it| c::FromStep {
                name: it.name.clone(),
                call: it.call.map_or(0, NonZeroU32::get),
                drop_events: it.drop_events,
            }),
            reopen: options.reopen,
            drop_kept_events: options.drop_kept_events,
            if_execution_id: options.if_execution.as_ref().map(execution_to_wire),
        }),
    }
}

pub(super) fn from_step(rewind: c::RewindFrom) -> Result<Command, Corrupt> {
    Ok(Command::RewindWith {
        key: key(rewind.key)?,
        execution: execution(&rewind.execution_id)?,
        reason: rewind.reason,
        options: Box::new(FromStep::first(rewind.step).into()),
    })
}

pub(super) fn with_options(rewind: c::RewindWith) -> Result<Command, Corrupt> {
    let options = RewindOptions {
        from: rewind.from.map(|it| FromStep {
            name: it.name,
            call: NonZeroU32::new(it.call),
            drop_events: it.drop_events,
        }),
        reopen: rewind.reopen,
        drop_kept_events: rewind.drop_kept_events,
        if_execution: rewind.if_execution_id.as_ref().map(execution).transpose()?,
    };
    Ok(Command::RewindWith {
        key: key(rewind.key)?,
        execution: execution(&rewind.execution_id)?,
        reason: rewind.reason,
        options: Box::new(options),
    })
}

pub(super) fn handover_to_wire(handover: &Handover) -> wire::Handover {
    let withdrawn = |it: &Withdrawn| wire::handover::Withdrawn {
        execution_id: execution_to_wire(&it.execution),
        encoded_event: it.event.clone(),
        encoded_result: it.result.clone(),
        follows_termination: it.follows_termination,
        awaits: it.awaits.as_ref().map(|key| match key {
            ResultKey::Activity(id) => Awaits::TaskId(*id),
            ResultKey::Call(id) => Awaits::RequestId(text_to_wire(id)),
        }),
    };
    let calls = handover.unchecked_calls.iter();
    wire::Handover {
        unchecked_calls: calls.map(|id| text_to_wire(id)).collect(),
        withdrawn: handover.withdrawn.iter().map(withdrawn).collect(),
    }
}

pub(super) fn handover(handover: wire::Handover) -> Result<Box<Handover>, Corrupt> {
    let withdrawn = |it: wire::handover::Withdrawn| {
        Ok(Withdrawn {
            execution: execution(&it.execution_id)?,
            awaits: match it.awaits {
                Some(Awaits::TaskId(id)) => Some(ResultKey::Activity(id)),
                Some(Awaits::RequestId(id)) => Some(ResultKey::Call(text(&id, "request id")?)),
                None => None,
            },
            event: it.encoded_event,
            result: it.encoded_result,
            follows_termination: it.follows_termination,
        })
    };
    let calls = handover.unchecked_calls.iter();
    let withdrawn = handover.withdrawn.into_iter().map(withdrawn);
    Ok(Box::new(Handover {
        unchecked_calls: calls
            .map(|id| text(id, "request id"))
            .collect::<Result<_, _>>()?,
        withdrawn: withdrawn.collect::<Result<_, Corrupt>>()?,
    }))
}
