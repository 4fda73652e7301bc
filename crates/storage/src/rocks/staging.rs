//! Collects rows from another node as SST files, in a subdirectory of the database's directory.
//!
//! ```text
//!  files, synced ─► new column family ─► ingest ─► switch the pointer ─► drop the old column family
//!  a crash here leaves …                      old │ new
//! ```
//!
//! Opening the database removes files that were not ingested, and column families without a pointer.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use rocksdb::SstFileWriter;

use super::{Database, Incarnation, RocksRows};
use crate::fault::fault;
use crate::rows::{CompleteRows, Operation, RowBatch, Rows, StagedRows};

/// Subdirectory of the database's directory. RocksDB ignores files that it does not know.
const DIRECTORY: &str = "staging";

/// Size of the collected rows at which they are written to a file, in bytes.
const FILE_BYTES: usize = 16 << 20;

/// Collects the rows of another node's replica.
pub(super) struct RocksStaged {
    staging: StagingDir,
    files: Vec<PathBuf>,
    /// The rows of the next file.
    waiting: RowBatch,
}

/// The complete rows of another node's replica.
struct RocksComplete {
    staging: StagingDir,
    files: Vec<PathBuf>,
}

/// A directory for files, which is removed when this is dropped.
struct StagingDir {
    database: Arc<Database>,
    partition: PartitionId,
    dir: PathBuf,
}

/// Removes the files of rows that were never installed.
pub(super) fn clear(database: &Path) -> Result<(), TableFault> {
    let dir = database.join(DIRECTORY);
    match std::fs::remove_dir_all(&dir) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(fault(dir.display(), error)),
    }
}

impl RocksStaged {
    /// Creates an empty directory for the rows. `number` must not have been used since the database was opened.
    pub(super) fn begin(
        database: Arc<Database>,
        partition: PartitionId,
        number: u64,
    ) -> Result<Self, TableFault> {
        let dir = database
            .db
            .path()
            .join(DIRECTORY)
            .join(format!("p{partition}-{number}"));
        std::fs::create_dir_all(&dir).map_err(|error| fault(dir.display(), error))?;
        let staging = StagingDir {
            database,
            partition,
            dir,
        };
        Ok(Self {
            staging,
            files: Vec::new(),
            waiting: RowBatch::default(),
        })
    }

    fn write_file(&mut self) -> Result<(), TableFault> {
        let path = self
            .staging
            .dir
            .join(format!("{:06}.sst", self.files.len()));
        let broken = |error| fault(path.display(), error);
        let options = self.staging.database.tuning.partition();
        let mut file = SstFileWriter::create(&options);
        file.open(&path).map_err(broken)?;
        for operation in std::mem::take(&mut self.waiting).operations() {
            if let Operation::Put { key, value } = operation {
                file.put(key, value).map_err(broken)?;
            }
        }
        // This also syncs the file.
        file.finish().map_err(broken)?;
        self.files.push(path);
        Ok(())
    }
}

impl StagedRows for RocksStaged {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.waiting.put(key, value);
        if self.waiting.bytes() < FILE_BYTES {
            return Ok(());
        }
        self.write_file()
    }

    fn finish(mut self: Box<Self>) -> Result<Box<dyn CompleteRows>, TableFault> {
        if self.waiting.bytes() > 0 {
            self.write_file()?;
        }
        let Self { staging, files, .. } = *self;
        Ok(Box::new(RocksComplete { staging, files }))
    }
}

impl CompleteRows for RocksComplete {
    fn install(self: Box<Self>) -> Result<Arc<dyn Rows>, TableFault> {
        let database = &self.staging.database;
        let mut numbers = database.families.lock();
        let old = database.current(self.staging.partition)?;
        let new = database.next(&mut numbers, self.staging.partition, old);
        database.ingest(new, self.files.clone())?;
        database.make_current(&[new])?;
        if let Some(old) = old {
            database.drop_copy(old)?;
        }
        Ok(Arc::new(RocksRows::open(Arc::clone(database), new)?))
    }
}

impl Database {
    /// Creates an incarnation that is not in use yet, and fills it with files in key order.
    pub(super) fn ingest(&self, copy: Incarnation, files: Vec<PathBuf>) -> Result<(), TableFault> {
        let name = copy.name();
        if self.db.cf_handle(&name).is_some() {
            // Left behind by an earlier installation in this process, which failed before the switch.
            self.drop_copy(copy)?;
        }
        self.create_copy(copy)?;
        let family = self.family(&name)?;
        let mut options = rocksdb::IngestExternalFileOptions::default();
        // Links instead of copies; the ingested files are synced before the call returns.
        options.set_move_files(true);
        let ingest = || {
            self.db
                .ingest_external_file_cf_opts(&family, &options, files)
        };
        let ingested = self.room.attempt(ingest);
        ingested.map_err(|error| self.write_failed(&name, &error))
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        // Errors are ignored, because opening the database removes all files here.
        drop(std::fs::remove_dir_all(&self.dir));
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::{DB, Options};

    use super::*;
    use crate::conformance::Subject;
    use crate::testing::OnDisk;

    const PARTITION: PartitionId = PartitionId(3);
    const OLD: Incarnation = Incarnation {
        partition: PARTITION,
        number: 1,
    };
    const NEW: Incarnation = Incarnation {
        partition: PARTITION,
        number: 2,
    };

    /// Creates a node whose partition has the value 1, and staged rows with the value 2.
    fn prepared() -> (OnDisk, RocksStaged) {
        let disk = OnDisk::new();
        let rows = disk.rocks().rows(PARTITION).expect("opened");
        let mut batch = RowBatch::default();
        batch.put(b"i", &[1]);
        rows.write(batch).expect("written");
        rows.flush().expect("flushed");
        let database = Arc::clone(&disk.rocks().database);
        let mut staged = RocksStaged::begin(database, PARTITION, 0).expect("begun");
        staged.put(b"i", &[2]).expect("staged");
        staged.write_file().expect("written");
        (disk, staged)
    }

    fn check(disk: &OnDisk, value: u8, family: &str) {
        let rows = disk.rocks().rows(PARTITION).expect("opened");
        assert_eq!(rows.get(b"i").expect("read").as_deref(), Some(&[value][..]));
        let found = DB::list_cf(&Options::default(), disk.database()).expect("listed");
        assert_eq!(found, ["default", "node", family]);
    }

    #[test]
    fn a_crash_leaves_the_old_rows_before_the_switch_and_the_new_ones_after_it() {
        for (done, value, family) in [
            (1, 1, "p3-1"),
            (2, 1, "p3-1"),
            (3, 2, "p3-2"),
            (4, 2, "p3-2"),
        ] {
            let (mut disk, staged) = prepared();
            let database = &disk.rocks().database;
            let steps: [&dyn Fn() -> Result<(), TableFault>; 4] = [
                &|| database.create_copy(NEW),
                &|| database.ingest(NEW, staged.files.clone()),
                &|| database.make_current(&[NEW]),
                &|| database.drop_copy(OLD),
            ];
            steps[..done].iter().for_each(|step| step().expect("done"));
            drop(staged);
            disk.crash();
            check(&disk, value, family);
        }
    }

    #[test]
    fn an_installation_that_failed_can_be_repeated() {
        let (disk, staged) = prepared();
        disk.rocks().database.create_copy(NEW).expect("created");
        let complete = Box::new(staged).finish().expect("finished");
        complete.install().expect("installed");
        check(&disk, 2, "p3-2");
    }
}
