//! Reads and creates the encoded `TraceContext` messages that tie instances and work items to distributed traces.
//!
//! A context that is not a valid W3C one is passed on unchanged, and is ignored here.

use bytes::{Bytes, BytesMut};
use longhaul_types::TraceParent;

use crate::dispatch::Turn;
use crate::history::fields::Fields;
use crate::history::wire::{put_string_value, put_text};

/// Fields of `TraceContext`.
const PARENT: u32 = 1;
const STATE: u32 = 3;

/// Encodes a `TraceContext`.
#[must_use]
pub fn encode(parent: TraceParent, state: Option<&[u8]>) -> Bytes {
    let mut out = BytesMut::new();
    put_text(&mut out, PARENT, &parent.to_string());
    put_string_value(&mut out, STATE, state);
    out.freeze()
}

/// Returns the context of a new trace with the sampling decision and state of `context`. The seed must be unique.
#[must_use]
pub fn successor(context: &[u8], seed: &str) -> Option<Bytes> {
    let parent = parent_in(context)?.successor(seed);
    Some(encode(parent, nested(context, &[STATE, 1])))
}

/// Returns the parent of a turn: the span that the SDK keeps for the orchestration, or else the span of its start.
#[must_use]
pub fn of_turn(turn: &Turn) -> Option<TraceParent> {
    let start = parent_in(turn.parent_trace.as_deref()?)?;
    // The value of `OrchestrationTraceContext.spanID`.
    let own = turn.trace.as_deref().and_then(|it| nested(it, &[1, 1]));
    let own = own.and_then(|span| start.with_span(str::from_utf8(span).ok()?));
    Some(own.unwrap_or(start))
}

/// Returns the parent of an activity, from its TaskScheduled event.
#[must_use]
pub fn of_activity(event: &[u8]) -> Option<TraceParent> {
    // `HistoryEvent.taskScheduled.parentTraceContext`.
    parent_in(nested(event, &[6, 4])?)
}

fn parent_in(context: &[u8]) -> Option<TraceParent> {
    TraceParent::parse(str::from_utf8(nested(context, &[PARENT])?).ok()?)
}

/// Returns the content of the field that these field numbers lead to.
fn nested<'a>(message: &'a [u8], path: &[u32]) -> Option<&'a [u8]> {
    path.iter().try_fold(message, |message, number| {
        let mut fields = Fields::of(message).map_while(Result::ok);
        Some(fields.find(|it| it.number == *number)?.content())
    })
}
