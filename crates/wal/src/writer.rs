//! The writer of the log: takes the queued operations, writes them as one batch, syncs once, and
//! calls the callbacks in order.
//!
//! ```text
//!  take ─► encode ─► write ─► sync ─► note watermark ─► index ─► callbacks ─► free segments
//!                      │        │            │                                      │
//!                      └────────┴────────────┴───────── any error ──────────────────┘
//! ```
//!
//! Any error is a fault: all waiting and later operations fail with it, and nothing is ever written
//! again. The exception is a full disk: the writer repeats the failed step until there is free
//! space, and meanwhile counts as stalled. If the log is closed during that time, operations that
//! are not durable yet fail with [`WalFault::Closed`].
//!
//! The writer is a state machine: a thread calls [`Writer::run_once`] in a loop, and so does a
//! simulation.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use crate::batch::{Builder, Position};
use crate::cache::Cache;
use crate::config::{Config, Identity};
use crate::error::{FileError, WalFault};
use crate::files::Lock;
use crate::queue::{Op, Queued, Taken, lock};
use crate::reader::{Form, Wanted, read_payloads};
use crate::record::{Kind, Record};
use crate::recovery::Recovered;
use crate::segment::{Header, SEGMENT_HEADER_BYTES, Segment};
use crate::settler::Settler;
use crate::stats::BatchStats;
use crate::volume::{Spare, Volume};
use crate::wal::Shared;
use crate::watermark::{Mark, Watermark};

/// The result of one step of the writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It completed some work. There may be more.
    Worked,
    /// There was nothing to do.
    Idle,
    /// The log is closed and no operation is left.
    Closed,
}

/// Writes the log. Dropping it without closing the log has the effect of a process crash.
#[derive(Debug)]
pub struct Writer {
    shared: Arc<Shared>,
    config: Config,
    identity: Identity,
    volume: Volume,
    segment: Arc<Segment>,
    salt: u32,
    /// Offset of the next batch in `segment`.
    at: u64,
    position: Position,
    watermark: Watermark,
    /// Syncs the watermark, unless the writer has to wait for that.
    settler: Option<Settler>,
    /// Batches written since the last sync of the watermark was begun.
    unsettled: u32,
    spares: Vec<Spare>,
    /// Number of spares created so far, used in their names.
    created: u64,
    builder: Builder,
    cache: Cache,
    /// Whether live records of the oldest segment are being moved to the tail.
    moving: bool,
    /// During a scrub, the number of the first segment that stays.
    scrubs_before: Option<u64>,
    _lock: Box<dyn Lock>,
}

impl Writer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        config: Config,
        identity: Identity,
        volume: Volume,
        recovered: Recovered,
        held: Box<dyn Lock>,
    ) -> Writer {
        let Recovered {
            watermark,
            segment,
            salt,
            at,
            position,
            ..
        } = recovered;
        Writer {
            shared,
            cache: Cache::new(config.cache_bytes),
            config,
            identity,
            volume,
            segment,
            salt,
            at,
            position,
            watermark,
            settler: None,
            unsettled: 0,
            spares: vec![],
            created: 0,
            builder: Builder::default(),
            moving: false,
            scrubs_before: None,
            _lock: held,
        }
    }

    /// Starts a thread for the regular syncs of the watermark.
    pub(crate) fn settle_in_background(&mut self) -> std::io::Result<()> {
        self.settler = Some(Settler::start(self.watermark.clone(), self.shared.clone())?);
        Ok(())
    }

    /// Takes the queued operations, makes them durable and calls their callbacks. Blocks only on
    /// the disk.
    pub fn run_once(&mut self) -> Progress {
        if self.shared.queue.take_scrub()
            && self.shared.fault().is_none()
            && let Err(fault) = self.begin_scrub()
        {
            self.shared.fail(fault);
        }
        let taken = self.shared.queue.take(self.config.batch_bytes);
        if let Some(fault) = self.shared.fault() {
            return self.reject(taken, &fault);
        }
        if taken.is_empty() && !self.moving {
            return if taken.closing {
                self.finish()
            } else {
                Progress::Idle
            };
        }
        match self.commit(&taken) {
            Ok(()) => {
                self.complete(taken.ops);
                self.shared.queue.completed();
            }
            Err(fault) => {
                let fault = self.shared.fail(fault);
                return self.reject(taken, &fault);
            }
        }
        if let Err(fault) = self.tidy() {
            self.shared.fail(fault);
        }
        Progress::Worked
    }

    /// Removes the spares, which may have old content, and continues in a new file.
    fn begin_scrub(&mut self) -> Result<(), WalFault> {
        for spare in std::mem::take(&mut self.spares) {
            self.volume.remove(&spare.path)?;
        }
        self.next_segment(0)?;
        self.scrubs_before = Some(self.segment.seq);
        self.tidy()
    }

    /// Syncs the watermark and prepares a file for the next segment. To be called when the writer
    /// is idle.
    pub fn settle(&mut self) {
        if self.shared.fault().is_some() {
            return;
        }
        let settled = self.settle_watermark().and_then(|()| self.prepare_spare());
        if let Err(error) = settled {
            self.shared.fail(error.into());
        }
    }

    /// Returns whether the watermark is up to date, so that [`Writer::settle`] need not sync it.
    pub fn is_settled(&self) -> bool {
        self.unsettled == 0 || self.shared.fault().is_some()
    }

    /// Writes and syncs one batch. Its records are durable when this returns.
    fn commit(&mut self, taken: &Taken) -> Result<(), WalFault> {
        self.builder
            .begin(usize::try_from(self.config.batch_bytes).unwrap_or(usize::MAX));
        let moved = if self.moving {
            self.push_laggards()?
        } else {
            0
        };
        let mut entries = 0;
        for queued in &taken.ops {
            queued.for_each_record(|record| self.builder.push(&record));
            if let Op::Append(appended) = &queued.op {
                entries += appended.len() as u64;
            }
        }
        for (group, committed) in &taken.committed {
            self.builder
                .push(&Record::of_group(*group, Kind::Committed, committed));
        }
        if self.builder.records() == 0 {
            return Ok(());
        }
        let bytes = self.builder.sealed_len();
        if self.at + bytes > self.segment.bytes {
            self.next_segment(bytes)?;
        }
        let position = self.builder.seal(self.position, self.salt);
        let Segment { file, path, .. } = &*self.segment;
        let started = Instant::now();
        let batch = [(self.at, self.builder.bytes())];
        // On some file systems, even a write into reserved blocks can fail on a full disk. Removing
        // a spare frees space for it.
        let give_spare = || {
            if let Some(spare) = self.spares.pop() {
                self.volume.discard(&spare.path);
            }
        };
        let written = self.volume.persist(&**file, path, &batch, give_spare)?;
        let synced = Instant::now();

        let at = self.at;
        self.at += bytes;
        self.position = position;
        self.unsettled += 1;
        self.watermark.note(&self.mark())?;
        self.apply(at);
        let batch = BatchStats {
            records: u64::from(self.builder.records()),
            entries,
            bytes,
            write: written - started,
            sync: synced - written,
        };
        self.shared.committed(&batch, position, moved);
        self.config.hooks.observer.batch(&batch);
        Ok(())
    }

    /// Adds live records of the oldest segment to the batch. They come first, because later records
    /// of the batch may replace them. Returns their number.
    fn push_laggards(&mut self) -> Result<u64, WalFault> {
        let chunk_bytes = (self.config.segment_bytes / 4).min(1 << 20);
        let (laggards, mut wanted) = (lock(&self.shared.index).laggards(chunk_bytes), vec![]);
        for laggard in laggards.iter().filter(|laggard| laggard.payload.is_none()) {
            let found = lock(&self.shared.index).locate(laggard.group, laggard.index);
            let (location, segment) = found.expect("only the writer changes the index");
            wanted.push(Wanted {
                group: laggard.group,
                index: laggard.index,
                location,
                segment,
            });
        }
        let mut read = read_payloads(&wanted, Form::Stored)?.into_iter();
        for laggard in &laggards {
            let payload = laggard.payload.clone().or_else(|| read.next());
            let payload = payload.expect("one was read for each that was missing");
            self.builder.push(&Record {
                group: laggard.group,
                kind: laggard.kind,
                index: laggard.index,
                term: laggard.location.term,
                payload: &payload,
            });
        }
        Ok(laggards.len() as u64)
    }

    /// Applies the batch that was written at `at` to the index.
    fn apply(&self, at: u64) {
        let mut index = lock(&self.shared.index);
        for record in self.builder.sealed_records() {
            let (offset, record) = record.expect("it was encoded just before");
            index.apply(&record, self.segment.seq, at + offset as u64);
        }
    }

    /// Calls the callbacks in order, and evicts payloads that exceed the limit of the cache.
    fn complete(&mut self, ops: Vec<Queued>) {
        for queued in &ops {
            queued.group.completed(queued.epoch, queued.reaches);
        }
        for queued in ops {
            if let Op::Append(entries) = &queued.op
                && let (Some(first), Some(last)) = (entries.first(), entries.last())
            {
                let bytes = entries.iter().map(|it| it.entry.payload.len() as u64).sum();
                self.cache.keep(
                    queued.group.clone(),
                    first.entry.index,
                    last.entry.index,
                    bytes,
                );
            }
            queued.complete(Ok(()));
        }
    }

    /// Frees segments without live records, decides whether to move records to the tail, and syncs
    /// the watermark if too many batches were written since.
    fn tidy(&mut self) -> Result<(), WalFault> {
        let (dead, in_use, is_scrubbed) = {
            let mut index = lock(&self.shared.index);
            let dead = index.take_dead();
            let is_scrubbed = index.first_segment() >= self.scrubs_before;
            self.moving = index.worth_moving() || !is_scrubbed;
            (dead, index.in_use(), is_scrubbed)
        };
        self.shared.set_in_use(in_use);
        if !dead.is_empty() {
            // Once this mark is durable, recovery no longer expects these segments.
            self.settle_watermark_now()?;
            for segment in dead {
                self.free(segment)?;
            }
            self.volume.sync_dir()?;
        }
        if self.scrubs_before.take_if(|_| is_scrubbed).is_some() {
            self.shared.is_scrubbing.store(false, Ordering::Release);
        }
        if self.unsettled >= self.config.watermark_batches {
            self.settle_watermark()?;
        }
        Ok(())
    }

    /// Reuses the file of a segment as a spare. Removes it instead if a reader still uses it, if it
    /// has another size, if there are enough spares, and during a scrub.
    fn free(&mut self, segment: Arc<Segment>) -> Result<(), FileError> {
        let wanted = segment.bytes == self.config.segment_bytes
            && self.scrubs_before.is_none()
            && self.spares.len() < self.config.spare_segments_max;
        match Arc::try_unwrap(segment) {
            Ok(segment) if wanted => {
                self.spares.push(
                    self.volume
                        .recycle(segment.seq, segment.file, segment.bytes)?,
                );
                Ok(())
            }
            Ok(segment) => self.volume.remove(&segment.path),
            Err(shared) => self.volume.remove(&shared.path),
        }
    }

    /// Begins a segment with room for a batch of `batch_bytes`.
    fn next_segment(&mut self, batch_bytes: u64) -> Result<(), FileError> {
        let bytes = self
            .config
            .segment_bytes
            .max(SEGMENT_HEADER_BYTES + batch_bytes);
        let spare = match self.spares.pop_if(|spare| spare.bytes == bytes) {
            Some(spare) => spare,
            None => self.wait_for_spare(bytes)?,
        };
        let (seq, begins_after, identity) = (self.segment.seq + 1, self.position, self.identity);
        let header = Header {
            seq,
            segment_bytes: bytes,
            identity,
            begins_after,
        };
        self.segment = Segment::install(&self.volume, spare, &header)?;
        self.salt = header.salt();
        self.at = SEGMENT_HEADER_BYTES;
        lock(&self.shared.index).add_segment(self.segment.clone());
        self.settle_watermark_now()
    }

    /// Creates a spare, and waits for free space if the disk is full.
    fn wait_for_spare(&mut self, bytes: u64) -> Result<Spare, FileError> {
        let room = self.volume.room().clone();
        room.wait(|| self.create_spare(bytes))
    }

    /// Creates a spare. If this fails, removes the incomplete file.
    fn create_spare(&mut self, bytes: u64) -> Result<Spare, FileError> {
        self.created += 1;
        self.volume
            .create_spare(self.created, bytes, self.config.prewrite)
            .inspect_err(|error| self.volume.discard(&error.path))
    }

    /// Creates a spare if there is none and the current segment is more than half full, so that the
    /// next segment can begin without a delay.
    fn prepare_spare(&mut self) -> Result<(), FileError> {
        if self.spares.is_empty()
            && self.config.spare_segments_max > 0
            && self.at > self.segment.bytes / 2
        {
            match self.create_spare(self.config.segment_bytes) {
                Ok(spare) => self.spares.push(spare),
                // There may be free space again when the spare is needed.
                Err(error) if error.is_full() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn mark(&self) -> Mark {
        let first_segment = lock(&self.shared.index)
            .first_segment()
            .expect("the newest segment is never freed");
        Mark {
            position: self.position,
            first_segment,
            last_segment: self.segment.seq,
        }
    }

    fn settle_watermark(&mut self) -> Result<(), FileError> {
        if self.unsettled == 0 {
            return Ok(());
        }
        let Some(settler) = &self.settler else {
            return self.settle_watermark_now();
        };
        settler.settle(self.mark());
        self.unsettled = 0;
        Ok(())
    }

    fn settle_watermark_now(&mut self) -> Result<(), FileError> {
        let mark = self.mark();
        self.watermark.settle(&mark)?;
        self.unsettled = 0;
        self.shared.watermark_synced();
        Ok(())
    }

    /// Syncs the watermark of a log that is being closed, and closes the queue.
    fn finish(&mut self) -> Progress {
        self.settler = None;
        if let Err(error) = self.settle_watermark() {
            self.shared.fail(error.into());
        }
        if self.shared.queue.closed() {
            Progress::Closed
        } else {
            Progress::Worked
        }
    }

    /// Fails all taken operations with the fault that stopped the log.
    fn reject(&mut self, taken: Taken, fault: &WalFault) -> Progress {
        let nothing = taken.ops.is_empty();
        for queued in taken.ops {
            queued.complete(Err(fault.clone()));
        }
        match (nothing, taken.closing) {
            (true, true) if self.shared.queue.closed() => Progress::Closed,
            (true, false) => Progress::Idle,
            _ => Progress::Worked,
        }
    }
}
