//! The index of waiting work, and a leader's windows on it. Pure: rows and time are arguments.
//!
//! ```text
//!   records ──entries──► index (storage, at each checkpoint) ──Report──► Windows ──► the leader's queues
//!                          ├─ alarms, by time                              │  evicts items that do not fit,
//!                          └─ rows, by class, group and age ◄──── reads ───┘  and loads them again in order
//! ```
//!
//! Effects put new work into the leader's memory, as they would without an index. So the leader has all work that no checkpoint has
//! written, and never merges rows with unwritten changes. A row is only a hint: the record decides whether there is work.
//! `docs/internals/waiting-work.md` describes the whole mechanism.

mod alarm;
mod class;
mod entries;
mod index;
mod position;
mod windows;

pub use alarm::{Alarm, AlarmKind};
pub use class::{ClassId, ClassKind, Definitions, RowClass, Stage, work};
pub use entries::{
    ClassEntry, Entry, Owner, batch_since, is_suspended, shows_symptoms, turn_since,
};
pub use index::{AlarmChange, ClassChange, Index, IndexState, Report};
pub use position::{Group, ItemId, Position};
pub use windows::{CLASS_BYTES, Presence, Queues, Room, Unread, Windows};

/// Version of the rules by which entries are derived from records. Must be raised whenever they give other keys for the same
/// record. A replica then builds its index again.
pub const VERSION: u32 = 1;
