//! Both stores with simulated crashes, for tests.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::config::Config;
use crate::conformance::Subject;
use crate::mem::MemStore;
use crate::rocks::RocksStore;
use crate::rows::Store;

/// The store in memory.
pub(crate) struct InMemory {
    store: MemStore,
}

/// The store on disk.
pub(crate) struct OnDisk {
    store: Option<RocksStore>,
    dir: TempDir,
    crashes: u32,
}

impl InMemory {
    pub(crate) fn new() -> Self {
        Self {
            store: MemStore::new(),
        }
    }
}

impl OnDisk {
    pub(crate) fn new() -> Self {
        let dir = new_dir();
        let store = Some(open(&dir.path().join("0")));
        Self {
            store,
            dir,
            crashes: 0,
        }
    }

    pub(crate) fn rocks(&self) -> &RocksStore {
        self.store.as_ref().expect("open but during a crash")
    }

    /// Returns the current directory of the database.
    pub(crate) fn database(&self) -> PathBuf {
        self.dir.path().join(self.crashes.to_string())
    }
}

impl Subject for InMemory {
    fn store(&self) -> &dyn Store {
        &self.store
    }

    fn crash(&mut self) {
        self.store.crash();
    }
}

impl Subject for OnDisk {
    fn store(&self) -> &dyn Store {
        self.rocks()
    }

    /// Continues with a copy of the files. It is made before the database is closed, because closing it would flush.
    fn crash(&mut self) {
        let before = self.database();
        self.crashes += 1;
        let after = self.database();
        self.rocks().keep_files();
        copy_database(&before, &after);
        self.store = None;
        self.store = Some(open(&after));
    }
}

fn new_dir() -> TempDir {
    TempDir::new().expect("a directory for the test")
}

fn open(dir: &Path) -> RocksStore {
    RocksStore::open(dir, &Config::default()).expect("opened")
}

/// Copies the files of an open database that does not remove files. Tables are copied last, so that the copy has every
/// table that the other files refer to.
fn copy_database(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("created");
    for tables in [false, true] {
        for entry in std::fs::read_dir(from).expect("listed") {
            let entry = entry.expect("listed");
            if entry.file_type().expect("known").is_dir() {
                copy_files(&entry.path(), &to.join(entry.file_name()));
                continue;
            }
            let name = entry.file_name();
            let is_table = Path::new(&name)
                .extension()
                .is_some_and(|kind| kind == "sst" || kind == "blob");
            if is_table == tables {
                std::fs::copy(from.join(&name), to.join(&name)).expect("copied");
            }
        }
    }
}

/// Copies a directory with its content.
fn copy_files(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("created");
    for entry in std::fs::read_dir(from).expect("listed") {
        let entry = entry.expect("listed");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("known").is_dir() {
            copy_files(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("copied");
        }
    }
}
