//! Implements openraft's log storage with one group's part of the write-ahead log.
//!
//! Appending, truncating and purging only enqueue an operation. The write-ahead log keeps their order, and entries can
//! be read as soon as they are enqueued. Only a vote is waited for, because no other node may learn of it before it is
//! durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::{
    fmt::Debug,
    future, io,
    ops::{Bound, RangeBounds},
    path::Path,
    time::Duration,
};

use futures::{Stream, TryStreamExt, stream};
use longhaul_wal::{Done, GroupLog, WalFault};
use openraft::{
    EntryPayload, OptionalSend,
    entry::RaftEntry,
    storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage},
};
use tokio::{sync::oneshot, task::coop, time::Instant};

use crate::{
    codec,
    divergence::Divergence,
    fault::{Faults, RolledBack},
    machine::CompressionFilter,
    network::MatchIndexes,
    replica_record::ReplicaRecord,
    server_state::StoredLeader,
    single_voter::SingleVoter,
    types::{Content, Entry, LogId, NodeId, TypeConfig, Vote},
};

/// The log counts as stalled when it has completed no operation for this long, although some are waiting.
const STALL_MAX: Duration = Duration::from_secs(2);

/// Gauge that is 1 while the node's log is stalled.
const STALLED: &str = "longhaul_wal_stalled";

/// Maximum size of the entries that are read at a time, unless a single one is larger.
const READ_BYTES: u64 = 4 << 20;

/// Maximum number of entries that are read at a time.
const READ_ENTRIES: u64 = 64;

/// The log of one group. Clones read and write the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: GroupLog,
    solo: SingleVoter,
    matched: MatchIndexes,
    faults: Faults,
    sync_time: SyncTime,
    is_saving_vote: Arc<AtomicBool>,
    stored_leader: StoredLeader,
    should_compress: CompressionFilter,
}

/// The shortest of the recent times from an append until it was durable, in microseconds. It follows a shorter time at once
/// and a longer one slowly, because an append may also have waited for an earlier sync, or for the CPU.
#[derive(Clone, Default)]
struct SyncTime(Arc<AtomicU64>);

impl SyncTime {
    fn record(&self, took: Duration) {
        let took = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let before = self.0.load(Ordering::Relaxed);
        self.0
            .store(took.min(before + before / 8 + 100), Ordering::Relaxed);
    }
}

impl LogStore {
    pub(crate) fn new(
        log: GroupLog,
        solo: SingleVoter,
        matched: MatchIndexes,
        faults: Faults,
    ) -> Self {
        Self {
            log,
            solo,
            matched,
            faults,
            sync_time: SyncTime::default(),
            is_saving_vote: Arc::default(),
            stored_leader: StoredLeader::default(),
            should_compress: |_| false,
        }
    }

    /// Sets which entries are compressed. Must be called before the log is cloned.
    pub(crate) fn set_compression_filter(&mut self, filter: CompressionFilter) {
        self.should_compress = filter;
    }

    /// Finds the leader that the replica on `node` followed before it started. Must be called before the log is cloned.
    pub(crate) fn recall_leader(&mut self, node: NodeId) -> io::Result<()> {
        let vote = self.stored(self.log.vote(), codec::decode_vote)?;
        self.stored_leader = StoredLeader::new(node, vote);
        Ok(())
    }

    pub(crate) fn stored_leader(&self) -> StoredLeader {
        self.stored_leader
    }

    /// Estimates how long a sync of the log takes.
    pub(crate) fn sync_time(&self) -> Duration {
        Duration::from_micros(self.sync_time.0.load(Ordering::Relaxed))
    }

    /// Returns whether openraft waits until a vote is durable. Meanwhile it reports the state from before, and each campaign
    /// that is triggered waits to replace that vote. On a slow disk, no election would ever end.
    pub(crate) fn is_saving_vote(&self) -> bool {
        self.is_saving_vote.load(Ordering::Relaxed)
    }

    /// Waits until everything enqueued so far is durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let (done, durable) = durable();
        self.log.append(Vec::new(), done);
        self.wait(durable).await
    }

    /// Returns whether the entry at `index` is durable on this node. A committed entry may be durable on other nodes
    /// only.
    pub(crate) fn is_durable(&self, index: u64) -> bool {
        self.log
            .durable_index()
            .is_some_and(|durable| index <= durable)
    }

    /// Returns the index of the last entry, even if it has been purged, or 0 if there was none.
    pub(crate) fn last_index(&self) -> u64 {
        let last = self.log.last().map(|(_, index)| index);
        let purged = || self.log.purged().map(|(index, _)| index);
        last.or_else(purged).unwrap_or(0)
    }

    /// Returns the uncompressed size of the durable entries after `index`.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        self.log.bytes_from(index + 1)
    }

    /// Returns whether the node's log has stalled, so that groups cannot make progress with this node as the leader.
    /// Must be called often, because the time is measured from the first call that finds the log waiting.
    pub(crate) fn is_stalled(&self) -> bool {
        let stalled = self.log.stalled_for(Instant::now().into_std()) >= STALL_MAX;
        if self.log.note_stalled(stalled) {
            metrics::gauge!(STALLED).set(if stalled { 1.0 } else { 0.0 });
            match (stalled, self.log.lacks_room()) {
                (true, true) => tracing::error!(
                    "the disk is full; this node steps down and does not campaign until there is room"
                ),
                (true, false) => tracing::error!(
                    seconds = STALL_MAX.as_secs(),
                    "the disk of the write-ahead log completes no writes; this node steps down and does not campaign until it does"
                ),
                (false, _) => tracing::info!(
                    "the disk of the write-ahead log completes writes again; this node may lead again"
                ),
            }
        }
        stalled
    }

    /// Returns the directory of the log, if its disk has been full for at least `time`.
    pub(crate) fn full_for(&self, time: Duration) -> Option<&Path> {
        self.log.full_for(time)
    }

    /// Records durably that the state differs from the majority's.
    pub(crate) async fn mark_diverged(&self, diverged: Divergence) -> io::Result<()> {
        let note = ReplicaRecord {
            diverged: Some(diverged),
            ..self.note()?
        };
        self.save_note(&note).await
    }

    /// Records durably that this node lacks the entry `lost`, which it had acknowledged, and stops the replica
    /// permanently.
    pub(crate) async fn give_up(&self, lost: LogId) -> io::Result<()> {
        let before = self.note()?;
        let note = ReplicaRecord {
            previous_end: before.previous_end.max(Some(lost)),
            rolled_back: true,
            ..before
        };
        self.save_note(&note).await?;
        self.faults.report(RolledBack.into());
        Ok(())
    }

    fn note(&self) -> io::Result<ReplicaRecord> {
        ReplicaRecord::of(&self.log).map_err(|fault| self.faults.report_log(fault.into()))
    }

    async fn save_note(&self, note: &ReplicaRecord) -> io::Result<()> {
        let (done, durable) = durable();
        self.log.save_note(codec::encode_note(note), done);
        self.wait(durable).await
    }

    async fn wait(&self, durable: oneshot::Receiver<Result<(), WalFault>>) -> io::Result<()> {
        let result = durable.await.unwrap_or(Err(WalFault::Closed));
        result.map_err(|fault| self.faults.report_log(fault.into()))
    }

    /// Returns a callback that only reports a fault. For operations that are not waited for: if one fails, all later
    /// ones fail, too.
    fn report_only(&self) -> Done {
        let faults = self.faults.clone();
        Box::new(move |result| {
            if let Err(fault) = result {
                faults.report_log(fault.into());
            }
        })
    }

    /// Reads the first entries from `start` up to, but not including, `end`: at most [`READ_ENTRIES`], and about
    /// [`READ_BYTES`].
    fn read_first(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let end = end.min(start.saturating_add(READ_ENTRIES));
        let read = self.log.read_first(start..end, READ_BYTES);
        read.and_then(decoded)
            .map_err(|error| self.faults.report_log(error))
    }

    /// Returns the entries from `start` up to, but not including, `end` in order. Reads them a few at a time.
    pub(crate) fn stream(
        self,
        start: u64,
        end: u64,
    ) -> impl Stream<Item = io::Result<Entry>> + Send + 'static {
        let parts = stream::try_unfold(start, move |next| {
            let read = match next < end {
                true => self.read_first(next, end),
                false => Ok(Vec::new()),
            };
            let part = read.map(|entries| {
                let last = entries.last()?.log_id.index();
                Some((stream::iter(entries.into_iter().map(Ok)), last + 1))
            });
            future::ready(part)
        });
        parts.try_flatten()
    }

    /// Returns the entry with its commands, if they were left in the log. They are still there, because committed
    /// entries are purged only after a checkpoint or snapshot, and both wait until earlier entries have been applied.
    pub(crate) fn load(&self, entry: Entry) -> io::Result<Entry> {
        let EntryPayload::Normal(Content::InLog) = entry.payload else {
            return Ok(entry);
        };
        let id = entry.log_id;
        let found = self.read_first(id.index(), id.index() + 1)?.pop();
        found.filter(|found| found.log_id == id).ok_or_else(|| {
            let missing = format!("entry {id} was removed before it was applied");
            self.faults.report_log(io::Error::other(missing))
        })
    }

    fn stored<T>(
        &self,
        bytes: Option<bytes::Bytes>,
        decode: impl FnOnce(bytes::Bytes) -> Result<T, codec::DecodeFault>,
    ) -> io::Result<Option<T>> {
        bytes
            .map(decode)
            .transpose()
            .map_err(|fault| self.faults.report_log(fault.into()))
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let read = self.log.read(range);
        read.and_then(decoded)
            .map_err(|error| self.faults.report_log(error))
    }

    /// Returns entries for the state machine without their commands, which it gets from [`LogStore::load`]. openraft
    /// collects the whole range and reads up to 1,024 entries ahead, however large they are.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.clone()
            .stream(start, end)
            .and_then(|mut entry| async move {
                if let EntryPayload::Normal(content @ Content::Commands(_)) = &mut entry.payload {
                    *content = Content::InLog;
                }
                // The range can be very long, and other tasks need this thread.
                coop::consume_budget().await;
                Ok(entry)
            })
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read_first(start, end)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let vote = self.stored(self.log.vote(), codec::decode_vote)?;
        Ok(vote.map(|vote| self.stored_leader.without_lease(vote)))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let purged = self.log.purged().map(|(_, upto)| upto);
        let last_purged_log_id = self.stored(purged, codec::decode_log_id)?;
        let last = self
            .log
            .last()
            .map(|(term, index)| LogId::new_term_index(term, index));
        Ok(LogState {
            last_log_id: last.or(last_purged_log_id),
            last_purged_log_id,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.solo.note_vote(*vote);
        let (done, durable) = durable();
        self.log.save_vote(codec::encode_vote(vote), done);
        self.is_saving_vote.store(true, Ordering::Relaxed);
        let saved = self.wait(durable).await;
        self.is_saving_vote.store(false, Ordering::Relaxed);
        saved
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(committed) = committed {
            self.log.save_committed(codec::encode_log_id(&committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.stored(self.log.committed(), codec::decode_log_id)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(|entry| {
            if let EntryPayload::Membership(members) = &entry.payload {
                self.solo.note_members(entry.log_id.index());
                self.matched.note_members(members);
            }
            let encoded = longhaul_wal::Entry {
                term: entry.log_id.committed_leader_id().term,
                index: entry.log_id.index(),
                payload: codec::encode_payload(&entry.payload),
            };
            match &entry.payload {
                EntryPayload::Normal(Content::Commands(commands))
                    if (self.should_compress)(commands) =>
                {
                    self.log.compress(encoded)
                }
                _ => encoded.into(),
            }
        });
        let entries = entries.collect();
        let faults = self.faults.clone();
        let (sync_time, began) = (self.sync_time.clone(), Instant::now());
        let done = move |result: Result<(), WalFault>| {
            sync_time.record(began.elapsed());
            callback.io_completed(result.map_err(|fault| faults.report_log(fault.into())));
        };
        self.log.append_prepared(entries, Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.log
            .truncate_after(last.map(|id| id.index()), self.report_only());
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.log.purge(
            upto.index(),
            codec::encode_log_id(&upto),
            self.report_only(),
        );
        Ok(())
    }
}

fn decoded(entries: Vec<longhaul_wal::Entry>) -> io::Result<Vec<Entry>> {
    let decoded = entries.into_iter().map(|entry| {
        let payload = codec::decode_payload(entry.payload)?;
        let id = LogId::new_term_index(entry.term, entry.index);
        Ok(Entry::new(id, payload))
    });
    decoded.collect()
}

/// Returns a callback for an operation of the log, and a receiver that resolves once the operation is durable.
pub(crate) fn durable() -> (Done, oneshot::Receiver<Result<(), WalFault>>) {
    let (sender, receiver) = oneshot::channel();
    // An error means that the caller no longer waits.
    let done = move |result| drop(sender.send(result));
    (Box::new(done), receiver)
}

#[cfg(test)]
mod tests;
