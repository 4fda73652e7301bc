//! Makes RocksDB replace its manifest, which has the first and the last key of each file that was written since the manifest began.
//! These keys contain ids of instances. A new manifest describes only the files that exist.
//!
//! RocksDB has no call for this, and its binding cannot change the size limit of an open database. So the manifest is filled up to
//! that limit, with the descriptions of short-lived files that have a long key.

use longhaul_engine::tables::TableFault;

use super::{CURRENT_FILE, Database};
use crate::fault::fault;

/// Length of that key. A round adds at least twice as much to the manifest.
const KEY_BYTES: usize = 64 << 10;

/// Enough for a manifest that began with 20 MiB, which describes about 100,000 files.
const ROUNDS_MAX: usize = 1_000;

impl Database {
    /// Returns once RocksDB uses a manifest that it has written after the call began.
    pub(super) fn replace_manifest(&self) -> Result<(), TableFault> {
        let old = self.manifest_name()?;
        for _ in 0..ROUNDS_MAX {
            self.write_and_drop_long_key(KEY_BYTES)?;
            if self.manifest_name()? != old {
                return Ok(());
            }
        }
        Err(fault(old.trim_end(), "RocksDB has not replaced the file"))
    }

    fn manifest_name(&self) -> Result<String, TableFault> {
        std::fs::read_to_string(self.db.path().join(CURRENT_FILE))
            .map_err(|error| fault(CURRENT_FILE, error))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use longhaul_types::PartitionId;

    use crate::config::Config;
    use crate::rocks::RocksStore;
    use crate::rows::Store;

    const KEY: &[u8] = b"q7Zk2XwP9vLr4TnB8yHc";

    /// Returns the names of the files that contain [`KEY`].
    fn files_with_key(dir: &Path) -> Vec<String> {
        let has_key = |content: Vec<u8>| content.windows(KEY.len()).any(|it| it == KEY);
        let files = std::fs::read_dir(dir).expect("listed").flatten();
        let files = files.filter(|file| std::fs::read(file.path()).is_ok_and(has_key));
        files
            .map(|file| file.file_name().to_string_lossy().into_owned())
            .collect()
    }

    #[test]
    fn a_removed_key_leaves_all_files_each_time_and_the_facts_stay() {
        let (dir, partition) = (tempfile::tempdir().expect("a directory"), PartitionId(0));
        let store = RocksStore::open(dir.path(), &Config::default()).expect("opens");
        store.rows(partition).expect("created");
        store.put_node_fact(b"name", b"n1").expect("written");
        for _ in 0..3 {
            let (db, family) = (
                &store.database.db,
                store.family_of(partition).expect("exists"),
            );
            let mut unlogged = rocksdb::WriteOptions::new();
            unlogged.disable_wal(true);
            db.put_cf_opt(&family, KEY, b"", &unlogged)
                .expect("written");
            db.flush_cf(&family).expect("flushed");
            db.delete_cf_opt(&family, KEY, &unlogged).expect("written");
            assert!(store.compact(partition));
            let files = files_with_key(dir.path());
            assert!(
                files.iter().any(|name| name.starts_with("MANIFEST-")),
                "{files:?}"
            );

            store.erase_old_keys().expect("erased");
            // RocksDB deletes files in the background.
            db.wait_for_compact(&rocksdb::WaitForCompactOptions::default())
                .expect("ended");
            assert_eq!(files_with_key(dir.path()), Vec::<String>::new());
        }
        drop(store);
        let store = RocksStore::open(dir.path(), &Config::default()).expect("opens");
        assert_eq!(
            store.node_fact(b"name").expect("read").as_deref(),
            Some(&b"n1"[..])
        );
        assert_eq!(store.partitions().expect("read"), [partition]);
    }
}
