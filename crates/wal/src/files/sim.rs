//! A simulated disk that knows which changes were synced.
//!
//! Every file has two contents: the one that processes see, and the one that survives a power loss.
//! Likewise, every directory has two sets of names. A sync updates the second from the first. A
//! power loss keeps an arbitrary part of the difference, sector by sector, as a disk with a write
//! cache may do.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::{File, Files, Lock};
use crate::queue::lock;

const SECTOR: usize = 512;

/// A simulated disk. Clones refer to the same disk.
///
/// The functions that damage a file panic if it does not exist.
#[derive(Clone, Debug, Default)]
pub struct SimFiles {
    disk: Arc<Mutex<Disk>>,
}

#[derive(Clone, Debug, Default)]
struct Disk {
    /// Counts crashes of the machine and of the process. File handles of an earlier boot fail.
    boot: u64,
    next_inode: u64,
    inodes: BTreeMap<u64, Inode>,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    unsynced_names: Vec<NameChange>,
    locks: BTreeSet<PathBuf>,
    mutations: u64,
    /// Mutations fail from this number on.
    halt_at: Option<u64>,
    syncs: u64,
    /// The number of the sync that fails.
    fail_sync_at: Option<u64>,
    full: Option<Full>,
}

/// A planned time during which the disk is full.
#[derive(Clone, Copy, Debug)]
struct Full {
    /// The number of changes and syncs that succeed before.
    after: u64,
    /// The number of changes and syncs that then fail.
    attempts: u64,
    /// The error with which they fail.
    why: io::ErrorKind,
}

#[derive(Clone, Debug, Default)]
struct Inode {
    content: Vec<u8>,
    durable: Vec<u8>,
    /// The changes that are not in `durable`, in order.
    changes: Vec<(Change, Durability)>,
}

/// Whether a change survives a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Durability {
    /// It may survive.
    Unsynced,
    /// Its sync failed: it may survive, but no later sync writes it.
    Forsaken,
    /// It survives. It is only listed because it came after a forsaken one.
    Synced,
}

#[derive(Clone, Debug)]
enum Change {
    Write { at: usize, bytes: Vec<u8> },
    Grow(usize),
    Empty,
}

#[derive(Clone, Debug)]
enum NameChange {
    Link(PathBuf, u64),
    Rename(PathBuf, PathBuf),
    Unlink(PathBuf),
}

impl NameChange {
    fn dir(&self) -> Option<&Path> {
        match self {
            NameChange::Link(path, _) | NameChange::Rename(path, _) | NameChange::Unlink(path) => {
                path.parent()
            }
        }
    }

    fn apply(&self, names: &mut BTreeMap<PathBuf, u64>) {
        match self {
            NameChange::Link(path, inode) => {
                names.insert(path.clone(), *inode);
            }
            NameChange::Rename(from, to) => {
                if let Some(inode) = names.remove(from) {
                    names.insert(to.clone(), inode);
                }
            }
            NameChange::Unlink(path) => {
                names.remove(path);
            }
        }
    }
}

/// The random number generator SplitMix64, which returns the same numbers on every machine.
struct Dice(u64);

impl Dice {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let value = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        value ^ value >> 31
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).expect("below a usize")
    }
}

impl SimFiles {
    /// Creates an empty disk.
    pub fn new() -> SimFiles {
        SimFiles::default()
    }

    /// Copies the disk, without its planned faults.
    pub fn fork(&self) -> SimFiles {
        let disk = Disk {
            halt_at: None,
            fail_sync_at: None,
            full: None,
            ..lock(&self.disk).clone()
        };
        SimFiles {
            disk: Arc::new(Mutex::new(disk)),
        }
    }

    /// Simulates a power loss. `seed` decides for every unsynced sector and name whether it
    /// survives; changes of names survive in order. Afterwards, open files fail, locks are released
    /// and no faults are planned.
    pub fn crash(&self, seed: u64) {
        let mut disk = lock(&self.disk);
        let mut dice = Dice(seed);
        for inode in disk.inodes.values_mut() {
            inode.lose_power(&mut dice);
        }
        let kept = dice.below(disk.unsynced_names.len() + 1);
        let changes = std::mem::take(&mut disk.unsynced_names);
        for change in &changes[..kept] {
            change.apply(&mut disk.durable_names);
        }
        disk.names = disk.durable_names.clone();
        disk.reboot();
    }

    /// Simulates a crash of the process but not of the machine: everything written stays readable,
    /// synced or not.
    pub fn kill(&self) {
        lock(&self.disk).reboot();
    }

    /// Makes the `nth` sync of a file from now on fail, counting from one.
    pub fn fail_sync(&self, nth: u64) {
        let mut disk = lock(&self.disk);
        disk.fail_sync_at = Some(disk.syncs + nth);
    }

    /// Makes all changes and syncs fail after `count` more, until the next crash, as if the machine
    /// had stopped in the middle of an operation.
    pub fn halt_after(&self, count: u64) {
        let mut disk = lock(&self.disk);
        disk.halt_at = Some(disk.mutations + count);
    }

    /// Simulates a full disk: after `count` more changes and syncs, the next `attempts` fail with
    /// `why`, which is [`io::ErrorKind::StorageFull`] or [`io::ErrorKind::QuotaExceeded`]. A failed
    /// write still writes its first half. After a failed sync, no later sync writes the same
    /// changes.
    pub fn fill_after(&self, count: u64, attempts: u64, why: io::ErrorKind) {
        lock(&self.disk).full = Some(Full {
            after: count,
            attempts,
            why,
        });
    }

    /// Returns the number of changes and syncs so far.
    pub fn mutations(&self) -> u64 {
        lock(&self.disk).mutations
    }

    /// Returns the paths of all files, in order.
    pub fn paths(&self) -> Vec<PathBuf> {
        lock(&self.disk).names.keys().cloned().collect()
    }

    /// Returns the content of a file as processes see it.
    pub fn content(&self, path: &Path) -> Vec<u8> {
        lock(&self.disk).named(path).content.clone()
    }

    /// Replaces the content of a file, durably; creates it if there is none.
    pub fn replace(&self, path: &Path, content: Vec<u8>) {
        let mut disk = lock(&self.disk);
        let inode = Inode {
            durable: content.clone(),
            content,
            ..Inode::default()
        };
        let id = disk.new_inode(inode);
        disk.names.insert(path.into(), id);
        disk.durable_names.insert(path.into(), id);
    }

    /// Inverts the bits of `mask` in one byte.
    pub fn flip(&self, path: &Path, at: usize, mask: u8) {
        self.damage(path, |content| content[at] ^= mask);
    }

    /// Shortens a file to `len` bytes.
    pub fn truncate(&self, path: &Path, len: usize) {
        self.damage(path, |content| content.truncate(len));
    }

    /// Overwrites a part of a file with zeros.
    pub fn zero(&self, path: &Path, range: std::ops::Range<usize>) {
        self.damage(path, |content| content[range].fill(0));
    }

    /// Deletes a file, durably.
    pub fn delete(&self, path: &Path) {
        let mut disk = lock(&self.disk);
        disk.names.remove(path).expect("the file exists");
        disk.durable_names.remove(path);
    }

    fn damage(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut content = self.content(path);
        change(&mut content);
        self.replace(path, content);
    }
}

impl Disk {
    fn named(&self, path: &Path) -> &Inode {
        &self.inodes[self.names.get(path).expect("the file exists")]
    }

    fn new_inode(&mut self, inode: Inode) -> u64 {
        self.next_inode += 1;
        self.inodes.insert(self.next_inode, inode);
        self.next_inode
    }

    fn reboot(&mut self) {
        self.boot += 1;
        self.locks.clear();
        self.halt_at = None;
        self.fail_sync_at = None;
        self.full = None;
        let named: BTreeSet<_> = self
            .names
            .values()
            .chain(self.durable_names.values())
            .copied()
            .collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }

    fn mutate(&mut self) -> io::Result<()> {
        if self
            .halt_at
            .is_some_and(|halt_at| self.mutations >= halt_at)
        {
            return Err(io::Error::other("the simulated machine has stopped"));
        }
        if let Some(full) = &mut self.full {
            match (full.after, full.attempts) {
                (0, 0) => self.full = None,
                (0, _) => {
                    full.attempts -= 1;
                    return Err(full.why.into());
                }
                _ => full.after -= 1,
            }
        }
        self.mutations += 1;
        Ok(())
    }

    fn rename_durably(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.unsynced_names.push(change);
    }
}

impl Inode {
    fn change(&mut self, change: Change) {
        change.apply(&mut self.content, |_| true);
        self.changes.push((change, Durability::Unsynced));
    }

    fn sync(&mut self, outcome: Durability) {
        for (_, durability) in self
            .changes
            .iter_mut()
            .filter(|(_, durability)| *durability == Durability::Unsynced)
        {
            *durability = outcome;
        }
        let settled = self
            .changes
            .iter()
            .take_while(|(_, durability)| *durability == Durability::Synced)
            .count();
        for (change, _) in self.changes.drain(..settled) {
            change.apply(&mut self.durable, |_| true);
        }
    }

    /// Drops cached changes whose sync failed, so that reads return the content on disk.
    fn forget(&mut self) {
        self.content = self.durable.clone();
        for (change, durability) in &self.changes {
            if *durability != Durability::Forsaken {
                change.apply(&mut self.content, |_| true);
            }
        }
    }

    fn lose_power(&mut self, dice: &mut Dice) {
        // All changes survive, none does, or chance decides for each sector.
        let luck = dice.below(4);
        for (change, durability) in self.changes.drain(..) {
            change.apply(&mut self.durable, |_| match luck {
                _ if durability == Durability::Synced => true,
                0 => false,
                1 => true,
                _ => dice.next() & 1 == 1,
            });
        }
        self.content = self.durable.clone();
    }
}

impl Change {
    /// Returns the part of a change that is applied when the disk is full.
    fn first_part(self) -> Option<Change> {
        match self {
            Change::Write { at, mut bytes } => {
                bytes.truncate(bytes.len() / 2);
                Some(Change::Write { at, bytes })
            }
            Change::Grow(_) | Change::Empty => None,
        }
    }

    /// Applies the change to the sectors for which `survives` returns true.
    fn apply(&self, content: &mut Vec<u8>, mut survives: impl FnMut(usize) -> bool) {
        match self {
            Change::Write { at, bytes } => {
                let mut from = *at;
                let end = at + bytes.len();
                while from < end {
                    let to = end.min((from / SECTOR + 1) * SECTOR);
                    if survives(from) {
                        if content.len() < to {
                            content.resize(to, 0);
                        }
                        content[from..to].copy_from_slice(&bytes[from - at..to - at]);
                    }
                    from = to;
                }
            }
            Change::Grow(len) => {
                if content.len() < *len && survives(*len) {
                    content.resize(*len, 0);
                }
            }
            Change::Empty => {
                if survives(0) {
                    content.clear();
                }
            }
        }
    }
}

impl Files for SimFiles {
    /// Directories always exist.
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let disk = lock(&self.disk);
        let inside = disk.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(inside
            .filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()))
            .collect())
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let mut disk = lock(&self.disk);
        disk.mutate()?;
        let inode = match disk.names.get(path).copied() {
            Some(inode) => {
                disk.inodes
                    .get_mut(&inode)
                    .expect("named")
                    .change(Change::Empty);
                inode
            }
            None => {
                let inode = disk.new_inode(Inode::default());
                disk.rename_durably(NameChange::Link(path.into(), inode));
                inode
            }
        };
        Ok(Arc::new(SimFile {
            disk: self.disk.clone(),
            boot: disk.boot,
            inode,
        }))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let disk = lock(&self.disk);
        let inode = *disk.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile {
            disk: self.disk.clone(),
            boot: disk.boot,
            inode,
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut disk = lock(&self.disk);
        disk.mutate()?;
        if !disk.names.contains_key(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        disk.rename_durably(NameChange::Rename(from.into(), to.into()));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut disk = lock(&self.disk);
        disk.mutate()?;
        if !disk.names.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        disk.rename_durably(NameChange::Unlink(path.into()));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut disk = lock(&self.disk);
        disk.mutate()?;
        let changes = std::mem::take(&mut disk.unsynced_names);
        let (synced, others) = changes
            .into_iter()
            .partition::<Vec<_>, _>(|change| change.dir() == Some(dir));
        disk.unsynced_names = others;
        for change in synced {
            change.apply(&mut disk.durable_names);
        }
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let mut disk = lock(&self.disk);
        if !disk.locks.insert(path.into()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimLock {
            disk: self.disk.clone(),
            boot: disk.boot,
            path: path.into(),
        }))
    }
}

/// An open file. It fails after a simulated crash.
#[derive(Debug)]
struct SimFile {
    disk: Arc<Mutex<Disk>>,
    boot: u64,
    inode: u64,
}

impl SimFile {
    fn with<T>(&self, act: impl FnOnce(&mut Disk, u64) -> io::Result<T>) -> io::Result<T> {
        let mut disk = lock(&self.disk);
        if disk.boot != self.boot {
            return Err(io::Error::other("the process that opened the file is gone"));
        }
        act(&mut disk, self.inode)
    }

    fn change(&self, change: Change) -> io::Result<()> {
        self.with(|disk, inode| {
            let outcome = disk.mutate();
            let change = match &outcome {
                Ok(()) => Some(change),
                Err(error) if is_full(error) => change.first_part(),
                Err(_) => None,
            };
            if let Some(change) = change {
                disk.inodes
                    .get_mut(&inode)
                    .expect("kept while its boot lasts")
                    .change(change);
            }
            outcome
        })
    }
}

impl File for SimFile {
    fn len(&self) -> io::Result<u64> {
        self.with(|disk, inode| Ok(disk.inodes[&inode].content.len() as u64))
    }

    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        self.with(|disk, inode| {
            let content = &disk.inodes[&inode].content;
            let at = usize::try_from(at).map_err(io::Error::other)?;
            let found = content
                .get(at..at + buffer.len())
                .ok_or(io::ErrorKind::UnexpectedEof)?;
            buffer.copy_from_slice(found);
            Ok(())
        })
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        let at = usize::try_from(at).map_err(io::Error::other)?;
        self.change(Change::Write {
            at,
            bytes: bytes.to_vec(),
        })
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.change(Change::Grow(
            usize::try_from(len).map_err(io::Error::other)?,
        ))
    }

    fn sync(&self) -> io::Result<()> {
        self.with(|disk, inode| {
            let mut outcome = disk.mutate();
            if outcome.as_ref().is_err_and(|error| !is_full(error)) {
                return outcome;
            }
            disk.syncs += 1;
            if disk.fail_sync_at == Some(disk.syncs) {
                outcome = Err(io::Error::other("the simulated disk failed to sync"));
            }
            let inode = disk
                .inodes
                .get_mut(&inode)
                .expect("kept while its boot lasts");
            inode.sync(match outcome {
                Ok(()) => Durability::Synced,
                Err(_) => Durability::Forsaken,
            });
            outcome
        })
    }

    fn forget(&self) -> io::Result<()> {
        self.with(|disk, inode| {
            disk.inodes
                .get_mut(&inode)
                .expect("kept while its boot lasts")
                .forget();
            Ok(())
        })
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Holds a simulated lock until dropped.
#[derive(Debug)]
struct SimLock {
    disk: Arc<Mutex<Disk>>,
    boot: u64,
    path: PathBuf,
}

impl Lock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut disk = lock(&self.disk);
        if disk.boot == self.boot {
            disk.locks.remove(&self.path);
        }
    }
}
