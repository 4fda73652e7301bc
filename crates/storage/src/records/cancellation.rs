//! Encoding of cancellations.

use longhaul_engine::cancel::{
    Advance, Cancellation, CancellationView, Phase, Request, RetryWatch, Step,
};
use longhaul_proto::storage::v1 as wire;
use wire::advance_cancellation as a;
use wire::cancellation as c;

use super::Corrupt;
use super::values::{
    execution, execution_to_wire, key, key_to_wire, optional_text, optional_text_to_wire,
    out_of_range, required, text, text_to_wire, timestamp, timestamp_to_wire,
};

/// Defines both directions of the mapping between an enum and its message type, whose variants have the same names.
macro_rules! map_enum {
    ($encode:ident, $decode:ident, $name:ident: $($variant:ident),*) => {
        fn $encode(value: $name) -> i32 {
            match value {
                $($name::$variant => c::$name::$variant.into(),)*
            }
        }

        fn $decode(number: i32) -> Result<$name, Corrupt> {
            match c::$name::try_from(number) {
                $(Ok(c::$name::$variant) => Ok($name::$variant),)*
                Err(_) => Err(out_of_range("state of a cancellation", number)),
            }
        }
    };
}

map_enum!(phase_to_wire, phase, Phase: Requested, Postponed, Stopping, Delivered, CleaningUp, Ignored, Deferred, Finished);
map_enum!(watch_to_wire, watch, RetryWatch: Off, On, Due);

pub(super) fn request_to_wire(request: &Request) -> wire::CancelRequest {
    wire::CancelRequest {
        reason: request.reason.clone(),
        force: request.force,
    }
}

pub(super) fn request(request: Option<wire::CancelRequest>) -> Result<Request, Corrupt> {
    let wire::CancelRequest { reason, force } = required(request, "request of a cancellation")?;
    Ok(Request { reason, force })
}

pub(super) fn to_wire(cancellation: &Cancellation) -> wire::Cancellation {
    wire::Cancellation {
        requested_at: Some(timestamp_to_wire(cancellation.requested_at)),
        request: Some(request_to_wire(&cancellation.request)),
        caller: optional_text_to_wire(cancellation.caller.as_ref()),
        phase: phase_to_wire(cancellation.phase),
        stopped_through: cancellation.stopped_through,
        spared: cancellation.spared.iter().copied().collect(),
        unread: cancellation.unread,
        has_failed_calls: cancellation.has_failed_calls,
        retry_watch: watch_to_wire(cancellation.retry_watch),
    }
}

pub(super) fn from_wire(cancellation: wire::Cancellation) -> Result<Box<Cancellation>, Corrupt> {
    Ok(Box::new(Cancellation {
        requested_at: timestamp(cancellation.requested_at, "requested_at")?,
        request: request(cancellation.request)?,
        caller: optional_text(cancellation.caller.as_ref(), "caller")?,
        phase: phase(cancellation.phase)?,
        stopped_through: cancellation.stopped_through,
        spared: cancellation.spared.into_iter().collect(),
        unread: cancellation.unread,
        has_failed_calls: cancellation.has_failed_calls,
        retry_watch: watch(cancellation.retry_watch)?,
    }))
}

/// Encodes the view of a cancellation.
#[must_use]
pub fn cancellation_view_to_wire(view: CancellationView) -> wire::Cancellation {
    wire::Cancellation {
        requested_at: Some(timestamp_to_wire(view.requested_at)),
        request: Some(wire::CancelRequest {
            reason: view.reason,
            force: false,
        }),
        caller: optional_text_to_wire(view.caller.as_ref()),
        phase: phase_to_wire(view.phase),
        ..wire::Cancellation::default()
    }
}

/// Decodes the view of a cancellation.
///
/// # Errors
/// [`Corrupt`] says what is wrong with it.
pub fn cancellation_view_from_wire(view: wire::Cancellation) -> Result<CancellationView, Corrupt> {
    let cancellation = *from_wire(view)?;
    Ok(CancellationView {
        requested_at: cancellation.requested_at,
        reason: cancellation.request.reason,
        caller: cancellation.caller,
        phase: cancellation.phase,
    })
}

pub(super) fn advance_to_wire(advance: &Advance) -> wire::AdvanceCancellation {
    let step = match advance.step.clone() {
        Step::Stop { spared } => a::Step::Stop(a::Stop { spared }),
        Step::Postpone { timers } => a::Step::Postpone(a::Postpone { timer_ids: timers }),
        Step::Defer => a::Step::Defer(a::Defer {}),
        Step::Deliver { kept, replies } => a::Step::Deliver(a::Deliver {
            kept_task_ids: kept,
            request_ids: replies.iter().map(|it| text_to_wire(it)).collect(),
        }),
        Step::Proceed { timers, watches } => a::Step::Proceed(a::Proceed {
            timer_ids: timers,
            watches,
        }),
    };
    wire::AdvanceCancellation {
        key: Some(key_to_wire(&advance.key)),
        execution_id: execution_to_wire(&advance.execution),
        turn: advance.turn,
        step: Some(step),
    }
}

pub(super) fn advance(advance: wire::AdvanceCancellation) -> Result<Box<Advance>, Corrupt> {
    let step = match required(advance.step, "step of a cancellation")? {
        a::Step::Stop(it) => Step::Stop { spared: it.spared },
        a::Step::Postpone(it) => Step::Postpone {
            timers: it.timer_ids,
        },
        a::Step::Defer(_) => Step::Defer,
        a::Step::Deliver(it) => {
            let replies = it.request_ids.iter().map(|it| text(it, "request id"));
            Step::Deliver {
                replies: replies.collect::<Result<_, _>>()?,
                kept: it.kept_task_ids,
            }
        }
        a::Step::Proceed(it) => Step::Proceed {
            timers: it.timer_ids,
            watches: it.watches,
        },
    };
    Ok(Box::new(Advance {
        key: key(advance.key)?,
        execution: execution(&advance.execution_id)?,
        turn: advance.turn,
        step,
    }))
}
