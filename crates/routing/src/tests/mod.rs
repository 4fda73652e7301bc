//! Tests of calls between nodes.

mod calls;
mod histories;
mod leaders;
mod removed_events;
mod rewinds;
