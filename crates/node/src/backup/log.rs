//! Uploads the new entries of all partitions that this node leads.
//!
//! A round reads the clock first, and then passes the read barrier of each partition. So what it uploads includes everything that
//! was acknowledged before that time. Only applied entries are uploaded, so two leaders can only upload the same ones.
//!
//! A round usually fits in one segment. The rest of a larger round is uploaded in parallel lanes. Each partition stays in one lane, so
//! its segments arrive in order, and readers see the same as if several nodes had uploaded them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use longhaul_backup::in_bucket::{Millis, Segment, Slice, encoding, names};
use longhaul_engine::Command;
use longhaul_engine::seal::Seal;
use longhaul_engine::upload::UploadMark;
use longhaul_partition::{BackupState, Partition, Partitions};
use longhaul_replication::read_commands;
use longhaul_types::{NodeId, PartitionId};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, timeout};

use super::catalogs::Versions;
use super::history::History;
use super::missing_log::MissingLog;
use super::progress::{Progress, new_mark};
use super::{Request, Shared, report, term_led};
use crate::files::Files;
use crate::node::Node;
use crate::replicas::group_of;

/// How long a partition may take to confirm its leader, or to commit a note. One that is slower waits for the next round.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(2);

/// A lane holds up to three copies of a segment, so a node gets one lane for this much of its memory.
const MEMORY_PER_LANE: u64 = 512 << 20;
const LANES_MAX: u64 = 8;

pub(super) struct LogUploader {
    shared: Arc<Shared>,
    node: NodeId,
    partitions: Partitions,
    files: Files,
    catalogs: Versions,
    history: History,
    missing: MissingLog,
    /// Counts the segments of this process.
    number: AtomicU64,
    lanes: u64,
}

/// The segment that is being filled.
#[derive(Clone)]
struct OpenSegment {
    catalog: String,
    through: Millis,
    /// Each with the number of the seal that it ends with.
    slices: Vec<(Slice, Option<u64>)>,
    bytes: usize,
}

impl LogUploader {
    pub(super) fn new(shared: &Arc<Shared>, node: &Node, catalogs: Versions) -> Self {
        Self {
            shared: shared.clone(),
            node: node.id(),
            partitions: node.partitions.clone(),
            files: node.files.clone(),
            catalogs,
            history: History::default(),
            missing: MissingLog::default(),
            number: AtomicU64::new(0),
            lanes: (node.machine.memory.limit / MEMORY_PER_LANE).clamp(1, LANES_MAX),
        }
    }

    /// Runs a round every interval, and for each request. Never returns.
    pub(super) async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let mut ticks = tokio::time::interval(self.shared.settings.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let mut callers = Vec::new();
            tokio::select! {
                biased;
                _ = requests.recv_many(&mut callers, super::REQUESTS_MAX) => {}
                _ = ticks.tick() => {}
            }
            let outcome = self.round().await;
            self.shared.has_news.notify_one();
            self.note_all(!callers.is_empty()).await;
            report::show_safe_time(&self.shared);
            if outcome.is_ok() {
                self.shared.uploaded.notify_one();
            }
            for caller in callers {
                // The caller may have gone.
                drop(caller.send(outcome.clone()));
            }
        }
    }

    async fn round(&mut self) -> Result<(), String> {
        // Its error counts only after the partitions are prepared, so that gaps are noticed while the bucket fails.
        let is_read = self
            .history
            .read(&self.shared)
            .await
            .map_err(|error| error.to_string());
        let (through, hosted) = (self.shared.now(), self.partitions.all_hosted());
        self.shared.progress.lock().retain(|id, progress| {
            self.partitions.hosted(*id).and_then(|it| term_led(&it)) == Some(progress.term)
        });
        let prepared = hosted.iter().map(|partition| async {
            let state = timeout(PARTITION_TIMEOUT, self.prepare(partition)).await;
            Some((partition.id(), state.ok()??))
        });
        let prepared = Vec::from_iter(join_all(prepared).await.into_iter().flatten());
        is_read?;
        let compared = self
            .history
            .compare(&self.shared, &self.files, &prepared)
            .await;
        compared.map_err(|error| error.to_string())?;
        let mut open = OpenSegment {
            catalog: self
                .catalogs
                .upload()
                .await
                .map_err(|error| error.to_string())?,
            through,
            slices: Vec::new(),
            bytes: 0,
        };
        let mut pending = VecDeque::from(prepared);
        while let Some((id, state)) = pending.front()
            && self.add_slice(&mut open, *id, state).await?
        {
            pending.pop_front();
        }
        self.upload(&mut open).await?;

        let pending = Mutex::new(pending);
        let lanes = (0..self.lanes).map(|_| self.run_lane(open.clone(), &pending));
        // A failed lane does not cancel the others, so that their progress is recorded.
        join_all(lanes).await.into_iter().collect()
    }

    /// Uploads one pending partition after another, until none is left.
    async fn run_lane(
        &self,
        mut open: OpenSegment,
        pending: &Mutex<VecDeque<(PartitionId, BackupState)>>,
    ) -> Result<(), String> {
        let next = || pending.lock().pop_front();
        while let Some((id, state)) = next() {
            while !self.add_slice(&mut open, id, &state).await? {
                self.upload(&mut open).await?;
            }
        }
        self.upload(&mut open).await
    }

    /// Passes the read barrier of a partition that this node leads, and finds out where its upload goes on.
    async fn prepare(&self, partition: &Partition) -> Option<BackupState> {
        let (id, term) = (partition.id(), term_led(partition)?);
        partition.barrier().await.ok()?;
        let (state, destination) = (partition.backup_state(), self.shared.destination);
        let own = self
            .shared
            .progress
            .lock()
            .get(&id)
            .map(|it| it.mark.clone());
        let noted = state
            .upload
            .clone()
            .filter(|it| it.destination == destination);
        let purged = self
            .files
            .wal
            .group(group_of(id))
            .purged()
            .map_or(0, |it| it.0);
        let mark = match own.clone().or(noted) {
            Some(mark) if mark.index >= purged => match own {
                Some(_) => return Some(state),
                None => mark,
            },
            old => {
                if let Some(old) = old.as_ref().filter(|it| it.is_restorable())
                    && self
                        .missing
                        .leave_to_another_voter(&self.shared, partition, old.index)
                        .await
                {
                    return None;
                }
                // Noted first, so that no later leader takes the log for complete.
                let mark = new_mark(destination, state.applied, old.as_ref());
                note(partition, mark.clone()).await.then_some(())?;
                // A gap that no base has ended yet only becomes longer.
                if old.is_some_and(|it| it.safe_ms > it.gap_from_ms) {
                    report::count_gap(
                        id.0.into(),
                        "log entries were purged before they were in the bucket",
                    );
                }
                mark
            }
        };
        let progress = Progress::new(term, mark);
        self.shared.progress.lock().insert(id, progress);
        Some(state)
    }

    /// Adds the next entries of a partition. Returns false if the segment is full, and more are left.
    async fn add_slice(
        &self,
        open: &mut OpenSegment,
        id: PartitionId,
        state: &BackupState,
    ) -> Result<bool, String> {
        let mark = self.shared.progress.lock()[&id].mark.clone();
        let (first, last) = (mark.index + 1, state.applied);
        let mut entries = Vec::new();
        if first <= last {
            let Some(room) = encoding::OBJECT_BYTES.checked_sub(open.bytes) else {
                return Ok(false);
            };
            let log = self.files.wal.group(group_of(id));
            let read = move || read_commands(&log, first..=last, room as u64);
            match self.files.blocking.run(read).await {
                Ok(Ok(read)) if !read.is_empty() => entries = read,
                // If they were purged meanwhile, the next round finds the gap.
                Ok(Ok(_)) => return Ok(true),
                Ok(Err(error)) => return Err(format!("cannot read the log: {error}")),
                Err(error) => return Err(error.to_string()),
            }
        }
        let is_complete = first + entries.len() as u64 > last;
        let has_base = mark.base.is_some_and(|it| it.time_ms <= open.through.0);
        open.bytes += entries.iter().map(|it| it.len()).sum::<usize>();
        let slice = Slice {
            partition: id.0.into(),
            first,
            entries,
            previous: mark.object,
            through: if is_complete { open.through.0 } else { 0 },
            has_base: has_base || mark.follows_split,
            children: state.children.iter().map(|it| it.0.into()).collect(),
        };
        let seal = match state.seal {
            Seal::Sealed(number) => Some(number),
            Seal::Open | Seal::Draining | Seal::Superseded => None,
        };
        open.slices.push((slice, seal));
        Ok(is_complete)
    }

    /// Uploads the segment, unless it is empty, and begins the next one.
    async fn upload(&self, open: &mut OpenSegment) -> Result<(), String> {
        if open.slices.is_empty() {
            return Ok(());
        }
        let (slices, seals): (_, Vec<_>) = std::mem::take(&mut open.slices).into_iter().unzip();
        let (catalog, checked) = (
            open.catalog.clone(),
            Some(self.shared.exchange.lock().safe_time().0),
        );
        open.bytes = 0;
        let name = names::segment(
            self.shared.now().max(open.through),
            self.node.0,
            self.number.fetch_add(1, Ordering::Relaxed) + 1,
        );
        let packed = self.files.blocking.run(move || {
            let segment = Segment {
                slices,
                catalog,
                checked,
            };
            (encoding::pack(&segment.encode_to_vec()), segment)
        });
        let (object, segment) = packed.await.map_err(|error| error.to_string())?;
        let written = self.shared.bucket.put(&name, object).await;
        written.map_err(|error| error.to_string())?;
        self.shared.exchange.lock().add_segment(name.clone());
        let mut all = self.shared.progress.lock();
        for (slice, seal) in segment.slices.iter().zip(seals) {
            if let Some(progress) = all.get_mut(&PartitionId(slice.partition as u16)) {
                progress.uploaded(slice, &name, seal);
            }
        }
        Ok(())
    }

    /// Notes the progress of the partitions for which that is due.
    async fn note_all(&self, is_urgent: bool) {
        let (interval, mut due) = (self.shared.settings.interval, Vec::new());
        for (id, progress) in &*self.shared.progress.lock() {
            if progress.needs_note(interval, is_urgent) {
                due.extend(self.partitions.hosted(*id).zip(Some(progress.mark.clone())));
            }
        }
        let notes = due.into_iter().map(|(partition, mark)| async move {
            if timeout(PARTITION_TIMEOUT, note(&partition, mark.clone())).await == Ok(true)
                && let Some(progress) = self.shared.progress.lock().get_mut(&partition.id())
            {
                progress.noted = (mark, Instant::now());
            }
        });
        join_all(notes).await;
    }
}

/// Returns whether the mark is in the log.
async fn note(partition: &Partition, mark: UploadMark) -> bool {
    let command = Command::NoteUpload(Box::new(mark));
    partition.propose(command).await.is_ok()
}
