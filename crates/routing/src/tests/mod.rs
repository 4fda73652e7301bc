//! Tests of calls between nodes.

mod calls;
mod leaders;
mod removed_events;
mod rewinds;
