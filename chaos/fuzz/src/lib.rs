//! Fuzz targets for all code that reads untrusted bytes. Each is a function over bytes.
//!
//! ```text
//!   targets/   one file each: fn(&[u8]), which panics when a promise is broken
//!   TARGETS    the table of them
//!      │
//!      ├─ tests/fuzz      replays corpus/<target>/ and small changes to it, with every test run
//!      └─ libfuzzer/      searches for new inputs, guided by coverage: `cargo xtask fuzz`
//! ```
//!
//! For any input, a target neither panics nor allocates memory for data that the input only claims to contain. The
//! table has the further promises of each target.

mod input;
pub mod mutations;
mod targets;

pub use targets::commands::Step;

/// A fuzz target.
#[derive(Clone, Copy)]
pub struct Target {
    /// Name of its corpus and of its libFuzzer binary.
    pub name: &'static str,
    /// Panics if the promise is broken for this input.
    pub run: fn(&[u8]),
    /// The guarantee that holds for every input.
    pub promise: &'static str,
}

/// Every target.
pub const TARGETS: [Target; 11] = [
    Target {
        name: "requests",
        run: targets::requests::run,
        promise: "any message of any call is accepted or rejected with a short error, always in the same way, and commands \
                  made from it can be read back from the log",
    },
    Target {
        name: "commands",
        run: targets::commands::run,
        promise: "for all messages of clients and workers, the engine's invariants hold, and the log gives every replica the \
                  same rows, replies and effects",
    },
    Target {
        name: "wal_damage",
        run: targets::wal_damage::run,
        promise: "a damaged log fails to open, or has its state after one of its batches, and accepts new entries",
    },
    Target {
        name: "wal_forgery",
        run: targets::wal_forgery::run,
        promise: "a log with invalid records and valid checksums fails to open, or opens with the same state each time",
    },
    Target {
        name: "log_records",
        run: targets::log_records::run,
        promise: "a vote, position, membership or entry is rejected, or has the same value after being written and read again",
    },
    Target {
        name: "stored_records",
        run: targets::stored_records::run,
        promise: "a stored record is rejected, or has the same value after being written and read again",
    },
    Target {
        name: "keys",
        run: targets::keys::run,
        promise: "a key is rejected, or is the only encoding of its value; keys sort like their values",
    },
    Target {
        name: "tokens",
        run: targets::tokens::run,
        promise: "completion and page tokens are accepted only unchanged, and only in the context that they were issued for",
    },
    Target {
        name: "config",
        run: targets::config::run,
        promise: "a configuration is rejected with an error for each line, or can be printed and read again",
    },
    Target {
        name: "partial_completions",
        run: targets::partial_completions::run,
        promise: "parts of a completion are joined by their numbers, up to a limit",
    },
    Target {
        name: "history",
        run: targets::history::run,
        promise: "any history is streamed event by event or reported as damaged; any event is read or ignored",
    },
];

/// Returns the target with this name.
#[must_use]
pub fn target(name: &str) -> Option<Target> {
    TARGETS.into_iter().find(|target| target.name == name)
}

/// Runs one target, for a libFuzzer binary of that name.
///
/// # Panics
/// If there is no such target, or its promise is broken.
pub fn run(name: &str, input: &[u8]) {
    let target = target(name).expect("a binary is named after its target");
    (target.run)(input);
}
