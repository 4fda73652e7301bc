//! Backups of a running cluster. `status` and `sealing` serve the continuous one, which the nodes upload themselves. A single
//! one is taken like this:
//!
//! ```text
//!  coordinator, on the node that received the call  copies, on every node
//!  1 read the task hubs
//!  2 hold    ─────────────────────────────────────► partitions send no messages to each other
//!  3 pin     ─────────────────────────────────────► leaders pin a view of their state
//!  4 end the hold; if the views are inconsistent, repeat from 2
//!  5 read the task hubs again
//!  6 read    ─────────────────────────────────────► rows of the views, one chunk at a time
//! ```
//!
//! The hold lasts only until the views are pinned, not until their rows are read. It makes consistent views likely, but
//! does not guarantee them, because leaders and nodes may change meanwhile. Whether they are consistent is checked with
//! the message numbers in them: see `longhaul_backup::consistency`.

mod coordinator;
mod copies;
mod last;
mod pinned;
mod sealing;
mod splits;
pub(super) mod status;

pub(super) use coordinator::{Coordinator, PartStream};
pub(super) use copies::Copies;
pub(super) use last::LastBackup;
pub(super) use sealing::Sealing;
