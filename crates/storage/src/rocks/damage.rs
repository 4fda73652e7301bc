//! Records which incarnations have damaged files. Every error of RocksDB that may mean damage passes through here.
//!
//! A compaction that reads a damaged file makes RocksDB reject all writes, to every column family, until it is opened again. So the
//! mark of an incarnation is a file of its own, `<column family>.damaged`, with the first error and then one damaged file per line.
//! Compactions that would read those files stay switched off while the mark exists.
//!
//! Column families share no files, because splits and snapshots copy rows.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use rocksdb::{WriteBatch, WriteOptions};

use super::{Database, Incarnation, node_metadata};
use crate::damage::{DAMAGED, Damage, OnMetadataDamage, means_damage};
use crate::fault::fault;

const EXTENSION: &str = "damaged";

/// The marks of a database, by the name of the column family.
pub(super) struct Marks {
    dir: PathBuf,
    all: Mutex<BTreeMap<String, Damage>>,
    notify: OnceLock<Box<dyn Fn() + Send + Sync>>,
    on_metadata_damage: OnceLock<OnMetadataDamage>,
    /// Locked while the file that has stopped all writes is looked for.
    searching: Mutex<()>,
    is_halted: AtomicBool,
}

impl Marks {
    /// Reads the marks of these incarnations, and removes those of others, whose names may be used again.
    pub(super) fn load(dir: &Path, copies: &[Incarnation]) -> Self {
        let mut all = BTreeMap::new();
        for file in std::fs::read_dir(dir).into_iter().flatten().flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            let Some((family, EXTENSION)) = name.split_once('.') else {
                continue;
            };
            if !Incarnation::parse(family).is_some_and(|it| copies.contains(&it)) {
                // If this fails, a later incarnation is needlessly rebuilt.
                drop(std::fs::remove_file(file.path()));
                continue;
            }
            let text = std::fs::read_to_string(file.path()).unwrap_or_default();
            let mut lines = text.lines().map(str::to_owned);
            let reason = lines.next().unwrap_or_default();
            let files = lines.collect();
            all.insert(family.to_owned(), Damage { reason, files });
        }
        Self {
            dir: dir.to_owned(),
            all: Mutex::new(all),
            notify: OnceLock::new(),
            on_metadata_damage: OnceLock::new(),
            searching: Mutex::default(),
            is_halted: AtomicBool::new(false),
        }
    }

    pub(super) fn listen(&self, notify: Box<dyn Fn() + Send + Sync>) {
        self.notify.get_or_init(|| notify);
    }

    pub(super) fn listen_for_metadata(&self, report: OnMetadataDamage) {
        self.on_metadata_damage.get_or_init(|| report);
    }

    pub(super) fn has(&self, family: &str) -> bool {
        self.all.lock().contains_key(family)
    }

    pub(super) fn get(&self, family: &str) -> Option<Damage> {
        self.all.lock().get(family).cloned()
    }

    /// Returns whether damage has made RocksDB reject all writes, and is marked so that the next opening avoids it.
    pub(super) fn is_halted(&self) -> bool {
        self.is_halted.load(Ordering::Relaxed)
    }

    pub(super) fn remove(&self, family: &str) {
        let mut all = self.all.lock();
        if all.remove(family).is_some() {
            // If this fails, the next opening or the next scrub removes the file.
            drop(std::fs::remove_file(self.path(family)));
            drop(all);
            self.changed();
        }
    }

    /// Returns whether this is news.
    fn add(&self, family: &str, reason: &str, file: Option<&str>) -> bool {
        let mut all = self.all.lock();
        let is_first = !all.contains_key(family);
        let damage = all.entry(family.to_owned()).or_insert_with(|| Damage {
            reason: reason.replace('\n', " "),
            ..Damage::default()
        });
        let is_new = file.is_some_and(|it| damage.files.insert(it.to_owned())) || is_first;
        if is_new {
            // If this fails, the scrub after the next start finds the damage again.
            drop(self.store(family, damage));
        }
        is_new
    }

    fn store(&self, family: &str, damage: &Damage) -> io::Result<()> {
        let mut file = File::create(self.path(family))?;
        for line in std::iter::once(&damage.reason).chain(&damage.files) {
            writeln!(file, "{line}")?;
        }
        file.sync_all()?;
        File::open(&self.dir)?.sync_all()
    }

    fn path(&self, family: &str) -> PathBuf {
        self.dir.join(format!("{family}.{EXTENSION}"))
    }

    fn changed(&self) {
        if let Some(notify) = self.notify.get() {
            notify();
        }
    }
}

impl Database {
    /// Returns the damage of the incarnations that are in use.
    pub(super) fn damage(&self) -> BTreeMap<PartitionId, Damage> {
        let all = self.marks.all.lock().clone();
        let current = all.into_iter().filter_map(|(family, damage)| {
            let copy = Incarnation::parse(&family)?;
            (self.current(copy.partition).ok()? == Some(copy)).then_some((copy.partition, damage))
        });
        current.collect()
    }

    /// Marks a column family. Returns false if it is not an incarnation or was dropped. Damage to the node's metadata is only
    /// reported, because no replica can replace it.
    pub(super) fn mark(&self, family: &str, reason: &str, file: Option<&str>) -> bool {
        if family == node_metadata::FAMILY
            && let Some(report) = self.marks.on_metadata_damage.get()
        {
            let dir = &self.marks.dir;
            report(&file.map_or_else(|| dir.clone(), |it| dir.join(it)), reason);
        }
        let (Some(_), Ok(handle)) = (Incarnation::parse(family), self.family(family)) else {
            return false;
        };
        if self.marks.add(family, reason, file) {
            if file.is_some_and(is_table) {
                // This takes effect even if RocksDB fails to record it.
                let off = [("disable_auto_compactions", "true")];
                drop(self.db.set_options_cf(&handle, &off));
            }
            self.marks.changed();
        }
        true
    }

    /// Returns the fault for the error of a read, and marks the column family if that means damage.
    pub(super) fn read_failed(&self, family: &str, error: &rocksdb::Error) -> TableFault {
        let text: &str = error.as_ref();
        match means_damage(text) && self.mark(family, text, named_file(text)) {
            true => fault(family, format!("{DAMAGED}: {text}")),
            false => fault(family, text),
        }
    }

    /// Returns the fault for the error of a write. If a compaction has met damage, in any column family, that one is marked.
    pub(super) fn write_failed(&self, family: &str, error: &rocksdb::Error) -> TableFault {
        let text: &str = error.as_ref();
        if !means_damage(text) {
            return fault(family, text);
        }
        let _searching = self.marks.searching.lock();
        if !self.marks.is_halted() && !self.mark_cause(text) {
            return fault(family, text);
        }
        self.marks.is_halted.store(true, Ordering::Relaxed);
        self.marks.changed();
        fault(family, format!("{DAMAGED}: {text}"))
    }

    /// Finds out whether a manual compaction has met damage. RocksDB's binding reports that only to the next write.
    pub(super) fn check_compactions(&self) {
        let mut unlogged = WriteOptions::new();
        unlogged.disable_wal(true);
        if let Err(error) = self.db.write_opt(WriteBatch::new(), &unlogged) {
            drop(self.write_failed("compaction", &error));
        }
    }

    /// Marks the column families with a file that may have caused a compaction's error. Returns whether there is one.
    fn mark_cause(&self, error: &str) -> bool {
        let files = self.expected_files(|_| true);
        let mut is_found = false;
        for file in &files {
            if named_file(error).map_or_else(|| self.has_bad_blob(file), |it| it == file.name) {
                is_found |= self.mark(&file.family, error, Some(&file.name));
            }
        }
        is_found
    }

    /// Adds the first blob file with a wrong checksum to a mark without files. RocksDB's errors name only table files.
    pub(super) fn locate_damage(&self, family: &str) {
        let Some(damage) = self.marks.get(family).filter(|it| it.files.is_empty()) else {
            return;
        };
        if !self.check_sizes(|it| it == family) {
            return;
        }
        let files = self.expected_files(|it| it == family);
        if let Some(file) = files.iter().find(|it| self.has_bad_blob(it)) {
            self.mark(family, &damage.reason, Some(&file.name));
        }
    }
}

/// Returns whether every compaction may read the damage. Only the collection of garbage reads blob files.
pub(super) fn is_in_table(damage: &Damage) -> bool {
    damage.files.iter().any(|it| is_table(it))
}

pub(super) fn is_table(file: &str) -> bool {
    matches!(file.split_once('.'), Some((_, "sst")))
}

/// Returns the name of the first table file or blob file in the text of an error.
fn named_file(error: &str) -> Option<&str> {
    let mut words = error.split(|it: char| !it.is_ascii_alphanumeric() && it != '.');
    words.find(|word| {
        matches!(word.split_once('.'), Some((number, "sst" | "blob")) if number.parse::<u64>().is_ok())
    })
}

#[cfg(test)]
mod tests;
