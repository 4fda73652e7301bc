//! Encodings of everything that is stored or logged: a format version byte, then a protobuf message.
//!
//! ```text
//!   engine type ──to_wire──► longhaul.storage.v1 message ──► 0x01 │ protobuf
//!               ◄─from_wire─                              ◄──
//! ```
//!
//! Decoded payloads and texts are slices of the input and keep it in memory. Only this module knows the formats. Tests
//! compare them with the golden bytes in `testdata/`.

mod backup_state;
#[cfg(test)]
mod bad_input;
mod blobs;
mod cancellation;
pub(crate) mod chunked;
mod command;
mod corrupt;
mod creation;
mod entity;
mod envelope;
#[cfg(test)]
mod golden;
mod history_run;
mod horizon;
mod incarnation;
mod instance;
mod instance_counts;
mod lineage;
mod list;
mod message;
mod partition;
mod rewinding;
mod rewinds;
#[cfg(test)]
pub(crate) mod samples;
#[cfg(test)]
pub(crate) mod strategies;
#[cfg(test)]
mod tests;
mod turn;
mod values;
mod waiting;

pub use blobs::{tombstone, tombstone_to_wire};
pub use cancellation::{cancellation_view_from_wire, cancellation_view_to_wire};
pub use command::{
    command_from_wire, command_to_wire, decode_batch, encode_batch, has_large_commands,
};
pub use corrupt::Corrupt;
pub(crate) use entity::encode_entity;
pub use entity::{decode_entity, failures_from_wire, failures_to_wire, put_entity};
pub(crate) use history_run::encode_history_run;
pub use history_run::{decode_history_run, put_history_run};
pub use horizon::{horizon_from_wire, horizon_to_wire};
pub use incarnation::{decode_incarnation, encode_incarnation};
pub(crate) use instance::encode_instance;
pub use instance::{decode_instance, late_events_from_wire, late_events_to_wire, put_instance};
pub use instance_counts::InstanceCounts;
pub use list::{decode_list_row, put_list_row};
pub use message::{decode_message, put_message};
pub use partition::{
    PartitionRow, Position, decode_partition_row, map as map_from_wire, map_to_wire,
    put_partition_row,
};
pub use rewinds::{rewinds_from_wire, rewinds_to_wire};
pub use waiting::{IndexRow, decode_class, decode_index_row, put_class, put_index_row};
