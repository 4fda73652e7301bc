//! Bugs in the simulated surroundings of the node, to test that an invariant notices them. The node's own code stays as
//! it is, but for the steps of its controller.

pub(crate) mod cluster;
pub(crate) mod controller;
pub(crate) mod limiter;
mod splits;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::TableFault;
use longhaul_partition::{Clock, Randomness};
use longhaul_storage::keys;
use longhaul_storage::rows::{Operation, RowBatch, Rows};
use longhaul_storage::testing::{Alteration, Altered};
use longhaul_types::Timestamp;
use longhaul_wal::{File, Files, Lock};

use crate::replay::entities::guid;
use crate::trace_event::Request;

/// A bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sabotage {
    /// No bug.
    #[default]
    None,
    /// The disk sometimes reports a sync as done without doing it.
    DeafDisk,
    /// The store sometimes loses a row.
    LeakyStore,
    /// The store reports rows as durable without making them durable.
    LazyStore,
    /// The clock is ahead.
    HastyClock,
    /// The source of randomness returns the same bytes every time.
    StuckRandomness,
    /// Clients get an acknowledgement when a command is proposed, not when it is committed.
    EarlyResponse,
    /// An activity runs as soon as a worker has decided it, and not when the turn is committed.
    EarlyActivity,
    /// The result of an activity is acknowledged and dropped.
    LostResult,
    /// A worker's completion of a batch is acknowledged and dropped.
    LostBatch,
    /// Callers of an entity get another result than the one that the worker computed.
    WrongResult,
    /// The store sometimes keeps an older record of an entity.
    StaleEntities,
    /// The index of waiting work lacks some alarms.
    LostAlarms,
    /// The index of waiting work lacks some rows of ready work.
    LostReadyRows,
    /// The index of waiting work keeps the rows of work that has ended.
    KeptReadyRows,
    /// The index of waiting work keeps the first number of rows that each class has had.
    StaleClassCounts,
    /// The search index lacks some entries.
    LostSearchEntries,
    /// A signal is acknowledged and dropped.
    LostSignal,
    /// A repeated signal is treated as a new one.
    ForgottenRequest,
    /// The time at which a signal is due is ignored.
    HastySignal,
    /// A critical section locks its first entity only.
    LooseLock,
    /// Cron schedules let their runs overlap, regardless of their policy.
    IgnoredOverlapPolicy,
    /// Cron schedules skip the runs that they should queue.
    SkippedInsteadOfQueued,
    /// The lease of a step of a saga ends while the step is running.
    ForgottenLease,
    /// A query leaves out a row between two pages.
    SkippedRow,
    /// An export resumes after the newest instance that any partition has returned.
    ExportIgnoresHorizons,
    /// Retention deletes what it should keep.
    HastyRetention,
    /// A completion is accepted for another lease of the same instance than its own.
    AnyToken,
    /// A completion without a token counts for any turn of its instance that is leased.
    UnconfirmedCompletion,
    /// A result without a token is recognised by the task id of its activity alone.
    NoTaskAliases,
    /// Reads use a replica that does not lead.
    LocalRead,
    /// Only the first action of a turn is committed.
    TornTurn,
    /// The completion of an early turn is applied although the inbox begins with another message.
    UncheckedEarlyTurn,
    /// Messages between partitions are delivered twice, under new numbers.
    SentAgain,
    /// Messages between partitions are acknowledged and dropped.
    NeverSent,
    /// Messages between partitions are delivered in reverse order.
    SentInReverse,
    /// A delivery is accepted by a partition that was split since.
    OutdatedDelivery,
    /// The child of a split does not know which messages its parent has received.
    ChildForgetsReceived,
    /// The child of a split misses that rows were removed after they were copied.
    ChildKeepsRemovedRows,
    /// A leader opens its session with the limiter without saying how much of the limits it uses.
    SessionOpensEmpty,
    /// A leader gets each permit twice.
    PermitsTwice,
    /// The permits that the limiter grants never reach a leader.
    LostPermits,
    /// Leaders do not learn that a tenant is no longer at its limit.
    LostVacancies,
    /// The limiter does not learn which starts of different partitions go to the same workers.
    UnrelatedStarts,
    /// The limiter does not learn which partitions still follow a pause that has ended.
    HiddenRevisions,
    /// Nodes do not learn that a worker supports schedules.
    HiddenCapability,
    /// Nodes apply the responses that report a code mismatch.
    AppliedMismatch,
    /// Notices of work never reach the other node.
    LostNotices,
    /// A stream ignores its wake-ups for some seconds after each item.
    SleepyStream,
    /// A node that has lost everything comes back under its old id.
    ReusedNodeId,
    /// Every replica is a Raft group of its own.
    ClustersOfOne,
    /// A replica installs only half the rows of a snapshot.
    HalfSnapshot,
    /// Snapshots lack the rows that mark instances with pending work, and the alarms.
    SnapshotWithoutTimers,
    /// The controller ends a move before the group has changed its voters.
    MoveEndsEarly,
    /// The controller never gives up a node that is down.
    LostNodeIsKept,
    /// The controller takes a draining node for an active one.
    DrainIsIgnored,
    /// The controller moves replicas, but does not let the node that had them leave.
    NodeNeverLeaves,
    /// A restore cuts the logs of all partitions by time alone.
    CutByTimeAlone,
    /// A restore applies deliveries of messages that their source has not sent yet.
    CutIgnoresSenders,
    /// A restore removes messages from outboxes that their target has not received yet.
    CutIgnoresReceivers,
    /// The safe time is what the nodes remember to have uploaded.
    SafeTimeFromUploads,
}

/// Files of which only some syncs are done.
#[derive(Debug)]
pub(crate) struct DeafFiles {
    inner: Arc<dyn Files>,
    syncs: Arc<AtomicU64>,
}

/// One sync in this many is done.
const HEARD_ONE_IN: u64 = 3;

#[derive(Debug)]
struct DeafFile {
    inner: Arc<dyn File>,
    syncs: Arc<AtomicU64>,
}

impl DeafFiles {
    pub(crate) fn new(inner: Arc<dyn Files>) -> Self {
        Self {
            inner,
            syncs: Arc::default(),
        }
    }

    fn deafen(&self, inner: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(DeafFile {
            inner,
            syncs: self.syncs.clone(),
        })
    }
}

impl Files for DeafFiles {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.create_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.deafen(self.inner.create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.deafen(self.inner.open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.inner.lock(path)
    }
}

impl File for DeafFile {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        self.inner.read_at(buffer, at)
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.inner.write_at(bytes, at)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    fn sync(&self) -> io::Result<()> {
        match self.syncs.fetch_add(1, Ordering::Relaxed) % HEARD_ONE_IN {
            0 => self.inner.sync(),
            _ => Ok(()),
        }
    }

    fn forget(&self) -> io::Result<()> {
        self.inner.forget()
    }
}

/// One row in this many is lost.
const LOST_ONE_IN: u64 = 5;

/// Drops some of the rows that are written.
#[derive(Default)]
pub(crate) struct Leaky(AtomicU64);

impl Alteration for Leaky {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        let kept = without(&batch, |key| {
            let written = self.0.fetch_add(1, Ordering::Relaxed) + 1;
            Ok(key != keys::PARTITION && written.is_multiple_of(LOST_ONE_IN))
        });
        rows.write(kept?)
    }
}

/// Reports rows as durable without making them durable.
pub(crate) struct Lazy;

impl Alteration for Lazy {
    fn get_durable(&self, rows: &dyn Rows, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        rows.get(key)
    }

    fn flush(&self, _: &dyn Rows) -> Result<(), TableFault> {
        Ok(())
    }
}

/// Drops some updates of entities, so that their older rows stay.
#[derive(Default)]
pub(crate) struct Stale(AtomicU64);

impl Alteration for Stale {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        let kept = without(&batch, |key| {
            if keys::Kind::of(key) != Some(keys::Kind::Entity) {
                return Ok(false);
            }
            let written = self.0.fetch_add(1, Ordering::Relaxed) + 1;
            Ok(written.is_multiple_of(LOST_ONE_IN) && rows.get(key)?.is_some())
        });
        rows.write(kept?)
    }
}

/// Writes an index incorrectly.
struct WrongIndex(Sabotage, AtomicU64);

impl Alteration for WrongIndex {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        let is_hit = || (self.1.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(LOST_ONE_IN);
        let mut kept = without(&batch, |key| {
            Ok(match (self.0, keys::Kind::of(key)) {
                (Sabotage::LostAlarms, Some(keys::Kind::Alarm))
                | (Sabotage::LostSearchEntries, Some(keys::Kind::Search))
                | (Sabotage::LostReadyRows, Some(keys::Kind::Waiting)) => is_hit(),
                (Sabotage::StaleClassCounts, Some(keys::Kind::Class)) => {
                    key != keys::waiting::STATE && rows.get(key)?.is_some()
                }
                _ => false,
            })
        })?;
        for operation in batch
            .operations()
            .filter(|_| self.0 == Sabotage::KeptReadyRows)
        {
            if let Operation::Delete { key } = operation
                && keys::Kind::of(key) == Some(keys::Kind::Waiting)
            {
                kept.put(key, &[]);
            }
        }
        rows.write(kept)
    }
}

/// Returns the batch without the puts for which `is_lost` returns true.
fn without(
    batch: &RowBatch,
    mut is_lost: impl FnMut(&[u8]) -> Result<bool, TableFault>,
) -> Result<RowBatch, TableFault> {
    let mut kept = RowBatch::default();
    for operation in batch.operations() {
        match operation {
            Operation::Put { key, value } => {
                if !is_lost(key)? {
                    kept.put(key, value);
                }
            }
            Operation::Delete { key } => kept.delete(key),
            Operation::DeleteRange { from, to } => kept.delete_range(from, to),
        }
    }
    Ok(kept)
}

/// Returns the request that is sent in place of a client's, if the bug is one of signals.
pub(crate) fn altered(sabotage: Sabotage, mut sent: Request, call: u64) -> Request {
    if let Request::Signal { request, due, .. } = &mut sent {
        match sabotage {
            Sabotage::ForgottenRequest if due.is_none() => *request = guid(call.into()),
            Sabotage::HastySignal => *due = None,
            _ => {}
        }
    }
    sent
}

/// A clock that is ahead of the one it reads by 50 ms.
pub(crate) struct HastyClock(pub(crate) Arc<dyn Clock>);

impl Clock for HastyClock {
    fn now(&self) -> Timestamp {
        self.0.now() + Duration::from_millis(50)
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A source that returns the same bytes every time.
pub(crate) struct StuckRandomness;

impl Randomness for StuckRandomness {
    fn fill(&self, out: &mut [u8]) {
        out.fill(7);
    }
}

/// Adds the bug of `sabotage` to the rows of a replica, if it is a bug of the store.
pub(crate) fn sabotaged(sabotage: Sabotage, rows: Arc<dyn Rows>) -> Arc<dyn Rows> {
    match sabotage {
        Sabotage::LeakyStore => Altered::new(rows, Leaky::default()),
        Sabotage::StaleEntities => Altered::new(rows, Stale::default()),
        Sabotage::LazyStore => Altered::new(rows, Lazy),
        Sabotage::LostAlarms
        | Sabotage::LostReadyRows
        | Sabotage::LostSearchEntries
        | Sabotage::KeptReadyRows
        | Sabotage::StaleClassCounts => {
            Altered::new(rows, WrongIndex(sabotage, AtomicU64::default()))
        }
        _ => rows,
    }
}
