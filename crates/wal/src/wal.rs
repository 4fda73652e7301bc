//! The log as a whole: opening, closing, its groups, and the thread that drives the writer.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;

use crate::batch::Position;
use crate::config::{Config, Hooks, Identity};
use crate::entry::GroupId;
use crate::error::{OpenError, WalFault};
use crate::files::Files;
use crate::group_log::GroupLog;
use crate::index::Index;
use crate::queue::{Queue, lock};
use crate::recovery::{Recovery, recover};
use crate::room::Room;
use crate::stall::Stall;
use crate::stats::{BatchStats, Stats};
use crate::verification::Verification;
use crate::view::Group;
use crate::volume::{Volume, failed};
use crate::writer::{Progress, Writer};

/// The node's log. Dropping it closes it.
#[derive(Debug)]
pub struct Wal {
    shared: Arc<Shared>,
    recovery: Recovery,
    volume: Volume,
    identity: Identity,
    thread: Option<JoinHandle<()>>,
    /// The thread has the other end, and drops it after the writer.
    running: Weak<()>,
}

/// State shared by [`Wal`], the [`GroupLog`] handles and the [`Writer`].
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) queue: Queue,
    pub(crate) index: Mutex<Index>,
    pub(crate) batch_bytes: u64,
    pub(crate) stall: Mutex<Stall>,
    pub(crate) is_stalled: AtomicBool,
    pub(crate) is_scrubbing: AtomicBool,
    pub(crate) room: Arc<Room>,
    groups: Mutex<BTreeMap<GroupId, Arc<Group>>>,
    status: Mutex<Status>,
    hooks: Hooks,
}

#[derive(Debug)]
struct Status {
    stats: Stats,
    position: Position,
    bytes_in_use: u64,
    fault: Option<WalFault>,
}

impl Wal {
    /// Opens the log of `identity`, or creates it, and starts its writer thread.
    ///
    /// Reads every segment, which takes about a second per GiB on a disk that reads 1 GiB/s.
    ///
    /// # Errors
    /// Returns an error if the log cannot be used; no acknowledged record is changed then. A retry
    /// makes sense only after [`OpenError::Locked`], or if [`OpenError::is_full`] returns true.
    pub fn open(
        config: Config,
        identity: Identity,
        files: Arc<dyn Files>,
    ) -> Result<Wal, OpenError> {
        let idle = config.watermark_idle;
        let dir = config.dir.clone();
        let (mut wal, mut writer) = Wal::open_unthreaded(config, identity, files)?;
        writer
            .settle_in_background()
            .map_err(failed("start the writer of", &dir))?;
        let (shared, running) = (wal.shared.clone(), Arc::new(()));
        wal.running = Arc::downgrade(&running);
        let drive = move || {
            let mut step = || match writer.run_once() {
                Progress::Idle => {
                    let timeout = (!writer.is_settled()).then_some(idle);
                    if !shared.queue.wait(timeout) {
                        writer.settle();
                    }
                    true
                }
                progress => progress == Progress::Worked,
            };
            while catch_unwind(AssertUnwindSafe(&mut step)).unwrap_or_else(|_| shared.panicked()) {}
            drop(writer);
            drop(running);
        };
        let thread = std::thread::Builder::new()
            .name("wal-writer".into())
            .spawn(drive);
        wal.thread = Some(thread.map_err(failed("start the writer of", &dir))?);
        Ok(wal)
    }

    /// Opens the log without a writer thread. The caller drives the writer itself, so that the
    /// order of all steps can be reproduced: it calls [`Writer::run_once`] after each
    /// [`crate::Hooks::wake`] until the writer is idle, and [`Writer::settle`] from time to time.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn open_unthreaded(
        config: Config,
        identity: Identity,
        files: Arc<dyn Files>,
    ) -> Result<(Wal, Writer), OpenError> {
        config.validate()?;
        let room = Arc::new(Room::new(config.dir.clone(), config.hooks.pause.clone()));
        let volume = Volume::new(files, &config, room.clone());
        volume.create_dirs(&config.watermark)?;
        let Some(held) = volume.lock()? else {
            return Err(OpenError::Locked { dir: config.dir });
        };
        let mut recovered = recover(&volume, &config, identity)?;
        room.set_awaited(true);
        let recovery = recovered.report;
        let index = std::mem::take(&mut recovered.index);
        let groups = index
            .groups()
            .map(|(id, group)| (id, Arc::new(Group::recovered(id, group))))
            .collect();
        let (segments, bytes_in_use) = index.in_use();
        let stats = Stats {
            segments: segments as u64,
            ..Stats::default()
        };
        let shared = Arc::new(Shared {
            queue: Queue::new(config.hooks.wake.clone()),
            index: Mutex::new(index),
            batch_bytes: config.batch_bytes,
            stall: Mutex::default(),
            is_stalled: AtomicBool::new(false),
            is_scrubbing: AtomicBool::new(false),
            room,
            groups: Mutex::new(groups),
            status: Mutex::new(Status {
                stats,
                position: recovered.position,
                bytes_in_use,
                fault: None,
            }),
            hooks: config.hooks.clone(),
        });
        let writer = Writer::new(
            shared.clone(),
            config,
            identity,
            volume.clone(),
            recovered,
            held,
        );
        Ok((
            Wal {
                shared,
                recovery,
                volume,
                identity,
                thread: None,
                running: Weak::new(),
            },
            writer,
        ))
    }

    /// Returns a handle to the log of one group, which need not exist yet.
    pub fn group(&self, id: GroupId) -> GroupLog {
        let mut groups = lock(&self.shared.groups);
        let group = groups.entry(id).or_insert_with(|| Arc::new(Group::new(id)));
        GroupLog::new(self.shared.clone(), group.clone())
    }

    /// Returns the groups that have records in the log, in ascending order.
    pub fn groups(&self) -> Vec<GroupId> {
        lock(&self.shared.groups)
            .values()
            .filter(|group| group.exists())
            .map(|group| group.id)
            .collect()
    }

    /// Returns what was found when the log was opened.
    pub fn recovery(&self) -> Recovery {
        self.recovery
    }

    /// Returns the position up to which the log is durable. Peers that remember it can detect that
    /// the node's whole disk was restored to an older state.
    pub fn position(&self) -> Position {
        lock(&self.shared.status).position
    }

    /// Returns the size of the segments in use, in bytes. Purging groups reduces it, one segment at
    /// a time.
    pub fn bytes_in_use(&self) -> u64 {
        lock(&self.shared.status).bytes_in_use
    }

    /// Begins to remove the bytes of all purged entries from the disk: the writer starts a new file,
    /// moves the live records there, and deletes all other files instead of reusing them.
    pub fn scrub(&self) {
        self.shared.is_scrubbing.store(true, Ordering::Release);
        self.shared.queue.ask_for_scrub();
    }

    /// Returns whether a [`Wal::scrub`] is in progress.
    pub fn is_scrubbing(&self) -> bool {
        self.shared.is_scrubbing.load(Ordering::Acquire)
    }

    /// Continues a pass over the segments that were sealed when it began. Reads whole
    /// batches of one segment from the disk until it has `bytes_max` bytes, and checks them as a
    /// start does. Returns true once the pass is complete. Blocks, but does not delay the writer.
    ///
    /// # Errors
    /// The error with which the next start would fail. Damage is also passed to
    /// [`Hooks::on_damage`]. The pass continues with the next segment.
    pub fn verify(&self, pass: &mut Verification, bytes_max: u64) -> Result<bool, OpenError> {
        let in_use = || Vec::from_iter(lock(&self.shared.index).segments().map(|it| it.seq));
        let Some(seq) = pass.choose_segment(&in_use()) else {
            return Ok(true);
        };
        match pass.step(&self.volume, self.identity, bytes_max) {
            // The writer may have freed the segment meanwhile, and reused its file.
            Err(error) if in_use().contains(&seq) => {
                if let Some(path) = error.damaged_file() {
                    (self.shared.hooks.on_damage)(path, &error);
                }
                Err(error)
            }
            _ => Ok(false),
        }
    }

    /// Returns whether `path` is a segment that the next start would read.
    pub fn uses(&self, path: &Path) -> bool {
        let index = lock(&self.shared.index);
        index.segments().any(|segment| segment.path == path)
    }

    /// Reports that the node cannot store its state, because the disk is full. The log then counts
    /// as full and stalled until it is closed, so that the node stops leading and rejects calls.
    /// It still writes as long as it can.
    pub fn report_full_disk(&self) {
        self.shared.room.report_full();
    }

    /// Returns whether the writer is waiting for free space, or a full disk was reported.
    pub fn lacks_room(&self) -> bool {
        self.shared.room.lacking_for().is_some()
    }

    /// Returns the counters and gauges.
    pub fn stats(&self) -> Stats {
        let stats = lock(&self.shared.status).stats;
        Stats {
            queued_bytes: self.shared.queue.bytes(),
            ..stats
        }
    }

    /// Returns a function that tells whether the writer has ended and unlocked the log.
    pub fn watch_closing(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let running = self.running.clone();
        move || running.strong_count() == 0
    }

    /// Makes all queued operations durable, then stops the writer. Later operations fail with
    /// [`WalFault::Closed`], and so do queued ones if the disk is full. Without a writer thread,
    /// this only asks the writer to finish; [`Writer::run_once`] returns [`Progress::Closed`] when
    /// it has.
    ///
    /// # Errors
    /// Returns the fault that stopped the log, if there was one.
    pub fn close(mut self) -> Result<(), WalFault> {
        self.stop();
        self.shared.fault().map_or(Ok(()), Err)
    }

    fn stop(&mut self) {
        self.shared.room.set_awaited(false);
        self.shared.queue.close();
        if let Some(thread) = self.thread.take() {
            // The thread catches its panics, so there is no error to report.
            let _ = thread.join();
        }
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Shared {
    /// Returns the fault that stopped the log, if there is one.
    pub(crate) fn fault(&self) -> Option<WalFault> {
        lock(&self.status).fault.clone()
    }

    /// Stops the log permanently. Only the first fault is kept and reported.
    fn set_fault(&self, fault: &WalFault) {
        let mut status = lock(&self.status);
        if status.fault.is_some() {
            return;
        }
        status.fault = Some(fault.clone());
        drop(status);
        self.report_damage(fault);
        (self.hooks.on_fault)(fault.clone());
    }

    /// Calls [`Hooks::on_damage`] if the fault is caused by a damaged segment.
    pub(crate) fn report_damage(&self, fault: &WalFault) {
        if let Some(path) = fault.damaged_file() {
            (self.hooks.on_damage)(path, fault);
        }
    }

    /// Stops the log permanently and returns the fault. A full disk is an error only while the log
    /// is being closed, which then ends without reporting a fault.
    pub(crate) fn fail(&self, fault: WalFault) -> WalFault {
        if matches!(&fault, WalFault::File(error) if error.is_full()) {
            lock(&self.status).fault.get_or_insert(WalFault::Closed);
            return WalFault::Closed;
        }
        self.set_fault(&fault);
        fault
    }

    /// Stops the log because a callback or hook panicked. Returns true, so that the writer keeps
    /// running and fails the operations that follow.
    fn panicked(&self) -> bool {
        // The hook may panic as well.
        let _ = catch_unwind(AssertUnwindSafe(|| self.set_fault(&WalFault::Panicked)));
        true
    }

    /// Counts a batch that became durable.
    pub(crate) fn committed(&self, batch: &BatchStats, position: Position, moved: u64) {
        let mut status = lock(&self.status);
        status.position = position;
        let stats = &mut status.stats;
        stats.batches += 1;
        stats.bytes += batch.bytes;
        stats.entries += batch.entries;
        stats.moved += moved;
        stats.last_sync_ns = u64::try_from(batch.sync.as_nanos()).unwrap_or(u64::MAX);
    }

    pub(crate) fn watermark_synced(&self) {
        lock(&self.status).stats.watermark_syncs += 1;
    }

    pub(crate) fn set_in_use(&self, (segments, bytes): (usize, u64)) {
        let mut status = lock(&self.status);
        status.stats.segments = segments as u64;
        status.bytes_in_use = bytes;
    }
}
