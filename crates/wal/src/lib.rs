//! The node's write-ahead log, shared by every Raft group on the node.
//!
//! One writer drains everything that was queued, writes it as one batch, syncs once, and only then
//! completes the callbacks, in order. While it syncs, the next batch gathers: group commit without
//! timers.
//!
//! ```text
//!  GroupLog::append ────┐                     ┌─► write ─► sync ─► watermark ─► callbacks
//!  GroupLog::save_vote ─┼─► queue ─► Writer ──┤
//!  GroupLog::purge ─────┘                     └─► free or recycle segments
//! ```
//!
//! The log never
//!
//! - completes a callback before its bytes are durable,
//! - treats a failed sync as successful because a second one returns no error,
//! - opens if it ends before the last batch that it acknowledged,
//! - interprets a payload.
//!
//! It depends on neither Raft nor an async runtime.
//!
//! `docs/internals/wal.md` describes the files on disk and how the log reacts to each kind of damage.

mod batch;
mod cache;
mod compression;
mod config;
mod entry;
mod error;
mod files;
mod group_log;
mod index;
mod queue;
mod reader;
mod record;
mod recovery;
mod room;
mod segment;
mod settler;
mod stall;
mod stats;
mod verification;
mod view;
mod volume;
mod wal;
mod watermark;
mod writer;

#[cfg(feature = "testing")]
pub mod testing;

pub use batch::Position;
pub use config::{Config, ConfigError, Hooks, Identity};
pub use entry::{Entry, GroupId, PAYLOAD_BYTES_MAX, PreparedEntry};
pub use error::{FileError, Loss, OpenError, WalFault};
pub use files::{File, Files, Lock, RealFiles};
pub use group_log::GroupLog;
pub use queue::Done;
pub use recovery::Recovery;
pub use stats::{BatchStats, Observer, Stats};
pub use verification::Verification;
pub use wal::Wal;
pub use writer::{Progress, Writer};
