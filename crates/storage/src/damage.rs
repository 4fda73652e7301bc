//! Damage to the files of a partition replica, and the scrub that looks for it.

use std::collections::BTreeSet;
use std::path::Path;

use longhaul_engine::tables::TableFault;

/// The words in every fault that is caused by damage.
pub(crate) const DAMAGED: &str = "stored data is damaged";

/// The known damage to one replica's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The first error.
    pub reason: String,
    /// Names of the damaged files in the store's directory. May be empty until [`crate::Store::locate_damage`] has run.
    pub files: BTreeSet<String>,
}

/// Called with a damaged file of the node's own metadata, or its directory if the file is not known, and with the error.
pub type OnMetadataDamage = Box<dyn Fn(&Path, &str) + Send + Sync>;

/// One pass over all files of a store. Damage that it finds is recorded like that which any other read meets.
pub trait Scrub: Send {
    /// Reads and verifies about `bytes` more bytes. Returns whether there is more to read. Blocks.
    ///
    /// # Errors
    /// [`TableFault`] if something cannot be read, and the cause is not damage to a replica. The pass is then incomplete.
    fn step(&mut self, bytes: usize) -> Result<bool, TableFault>;
}

/// Returns whether the text of an error quotes a fault that was caused by damage. Other replicas may be intact.
#[must_use]
pub fn says_damaged(error: &str) -> bool {
    error.contains(DAMAGED)
}

/// Returns whether an error of RocksDB means that stored bytes are lost. Its C interface returns nothing but the text.
#[must_use]
pub fn means_damage(error: &str) -> bool {
    // RocksDB also reports a table file that it may not open as a corruption.
    match error.split_once("IO error: ") {
        Some((_, cause)) => {
            let is_read = cause.starts_with("While pread") || cause.starts_with("While reading");
            let is_unreadable = is_read && cause.contains("Input/output error");
            is_unreadable || cause.starts_with("No such file or directory")
        }
        None => error.contains("Corruption: "),
    }
}
