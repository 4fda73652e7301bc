//! Backups in a bucket: their objects, and which times they can restore.
//!
//! ```text
//! URL/CLUSTER/cluster.json                              format, release, partitions, replicas
//!             catalog/VERSION-TIME                      task hubs, task queues and hashes of keys, after each change
//!             base/PARTITION/TIME-INDEX/0001 … manifest the rows at one log index; the manifest is written last
//!             base/PARTITION/gap-INDEX-TIME             the log is broken between that time and that index
//!             log/DAY/HOUR/MINUTE/TIME-NODE-NUMBER      a segment: slices of the logs that one node leads
//!             sealed.json, promoted.json, seals/, …     a change of sites
//! URL/CLUSTER-TIME/                                     a single backup: bases of one moment, and no log
//! ```
//!
//! `docs/internals/backups.md` describes the rules.

mod base_writer;
mod catalogs;
mod choice;
pub mod encoding;
mod expiry;
mod growing_log;
mod inventory;
mod millis;
pub mod names;
mod other_clusters;
mod records;
mod safe_time;
pub mod seals;
mod segments;
mod source;
mod tail;
#[cfg(test)]
mod testing;
mod timeline;

pub use base_writer::BaseWriter;
pub use catalogs::{Catalogs, catalog_object};
pub use choice::{Found, choose, find_all};
pub use expiry::Expiry;
pub use growing_log::GrowingLog;
pub use inventory::{Inventory, InventoryStep};
pub use longhaul_proto::backup::v1::{Base, Catalog, Segment, Slice};
pub use millis::{CLOCK_SKEW, Millis};
pub use other_clusters::{OtherCluster, other_cluster, seems_to_run, successor};
pub use records::{Description, FORMAT, Promoted, Record, Sealed};
pub use safe_time::SafeTime;
pub use segments::{Segments, Selection};
pub use source::{Damage, Dated, ReadError, Source};
pub use tail::{LogEnd, Tail, TailLimits, checked_until};
pub use timeline::{Gap, Timeline, Window};
