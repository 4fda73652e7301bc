//! The formats of backups, and their verification. [`in_bucket`] has those in buckets. One in a directory is:
//!
//! ```text
//! DIR/partition-00000.rows …   the rows of each partition, in order of keys, as `rows` reads and writes them
//! DIR/keys-and-settings        the hashes of keys, the lock-outs, and the settings of task hubs
//! DIR/manifest.json            lists the files with their checksums; written last, so a backup without it is incomplete
//! ```
//!
//! The copies of the partitions form a consistent cut ([`consistency`]): a message that one partition has sent was
//! received by the other one or will be sent again, and none was received that was not sent. The server's part is in
//! `admin/src/backup`.

pub mod consistency;
pub mod directory;
pub mod in_bucket;
pub mod keys_and_settings;
pub mod manifest;
mod problems;
pub mod rows;
pub mod series;
mod status;

pub use directory::BackupLocation;
pub use problems::{Problem, find_problems, problems};
pub use series::chosen;
pub use status::shown_status;
