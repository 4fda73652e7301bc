//! Tests of what the crate puts on the wire.
//!
//! The program has a name of its own, so that `cargo xtask generate` can build it without the tests of other crates.

mod encoded_messages;
mod recorded_facts;
