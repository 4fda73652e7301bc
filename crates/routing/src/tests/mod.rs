//! Tests of calls between nodes.

mod calls;
mod leaders;
mod older_nodes;
mod removed_events;
mod rewinds;
