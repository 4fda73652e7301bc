//! Reads the log at startup, and rejects to open it if acknowledged records are missing or damaged.
//!
//! The writer writes batch *n + 1* only after batch *n* was synced. Therefore only the last batch
//! may be incomplete without a loss, and each later header proves that all earlier batches were
//! complete. If a batch is incomplete, the outcome depends on what follows it:
//!
//! | after the incomplete batch | meaning | outcome |
//! |---|---|---|
//! | another batch of this segment, or another segment | acknowledged bytes changed | reject |
//! | nothing; the watermark is at or before the last complete batch | a crash cut a write off | cut |
//! | nothing; the watermark is after the last complete batch | acknowledged batches are lost | reject |

use std::sync::Arc;

use crate::batch::{Batch, Header as BatchHeader, Position, SECTOR_BYTES};
use crate::compression::uncompressed_len;
use crate::config::{Config, Identity};
use crate::error::{FileError, Loss, OpenError, UNKNOWN_KIND};
use crate::index::Index;
use crate::segment::{Header, SEGMENT_HEADER_BYTES, Segment};
use crate::volume::{Listing, Volume, read_all, write_at};
use crate::watermark::{Mark, Watermark};

/// Result of reading the log at startup, for the program's log messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// True if there was no log and one was created.
    pub created: bool,
    /// Segments read.
    pub segments: usize,
    /// Complete batches read.
    pub batches: u64,
    /// Records in them.
    pub records: u64,
    /// True if the last write was cut off by a crash. It was never acknowledged.
    pub torn_tail: bool,
}

/// The state from which the writer continues.
#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) index: Index,
    pub(crate) watermark: Watermark,
    /// The newest segment, its salt, and the offset of the next batch in it.
    pub(crate) segment: Arc<Segment>,
    pub(crate) salt: u32,
    pub(crate) at: u64,
    pub(crate) position: Position,
    pub(crate) report: Recovery,
}

/// Reads the log in `volume`. When it returns, everything it found is durable.
pub(crate) fn recover(
    volume: &Volume,
    config: &Config,
    identity: Identity,
) -> Result<Recovered, OpenError> {
    let listing = volume.list()?;
    let (mut watermark, mark) = match Watermark::open(volume, &config.watermark, identity)? {
        Some(found) => {
            // The process that created it may have ended before its name was durable.
            volume.sync_dir_of(&config.watermark)?;
            found
        }
        None if !listing.segments.is_empty() => {
            return Err(OpenError::WatermarkLost {
                path: config.watermark.clone(),
                reason: "is missing",
            });
        }
        None if config.must_exist => return Err(lost(volume, Loss::Everything)),
        None => (
            Watermark::create(volume, &config.watermark, identity)?,
            Mark::START,
        ),
    };
    let segments = clean(volume, listing, &mut watermark, &mark)?;
    let mut scan = Scan {
        volume,
        identity,
        mark,
        index: Index::default(),
        report: Recovery::default(),
        tail: None,
    };
    if segments.is_empty() && mark == Mark::START {
        scan.create(config)?;
    } else {
        check_complete(volume, &segments, &mark)?;
        for seq in segments {
            scan.segment(seq)?;
        }
    }
    let Scan {
        index,
        mut report,
        tail,
        ..
    } = scan;
    let tail = tail.expect("there is at least one segment");
    report.torn_tail = tail.finish(&mark, volume)?;
    if index.hole().is_some() {
        let reason = "an entry is missing although later ones exist";
        return Err(OpenError::Damaged {
            path: volume.dir().into(),
            offset: 0,
            reason,
        });
    }
    let first_segment = index
        .first_segment()
        .expect("there is at least one segment");
    watermark.settle(&Mark {
        position: tail.position,
        first_segment,
        last_segment: tail.segment.seq,
    })?;
    let Tail {
        segment,
        salt,
        at,
        position,
        ..
    } = tail;
    Ok(Recovered {
        index,
        watermark,
        segment,
        salt,
        at,
        position,
        report,
    })
}

fn lost(volume: &Volume, loss: Loss) -> OpenError {
    OpenError::LogLost {
        dir: volume.dir().into(),
        loss,
    }
}

/// Removes all spares, because their state after a crash is unknown, and the segments that were
/// being freed. Returns the numbers of the other segments.
fn clean(
    volume: &Volume,
    listing: Listing,
    watermark: &mut Watermark,
    mark: &Mark,
) -> Result<Vec<u64>, FileError> {
    for spare in &listing.spares {
        volume.remove(spare)?;
    }
    let freed = |seq: &u64| *seq < mark.first_segment;
    let (freed, segments): (Vec<_>, Vec<_>) = listing.segments.into_iter().partition(freed);
    if !freed.is_empty() {
        // The mark may have been read from the page cache only. It must be on disk before the
        // segments are removed, because an older mark would still require them.
        watermark.settle(mark)?;
    }
    for seq in freed {
        volume.remove(&volume.segment_path(seq))?;
    }
    Ok(segments)
}

/// Checks that every segment in the watermark's range exists, and that there is no gap between
/// newer ones.
fn check_complete(volume: &Volume, segments: &[u64], mark: &Mark) -> Result<(), OpenError> {
    let newest = segments.last().copied().unwrap_or(0).max(mark.last_segment);
    let mut found = segments.iter().copied();
    match (mark.first_segment..=newest).find(|expected| found.next() != Some(*expected)) {
        Some(segment) => Err(lost(volume, Loss::Segment { segment })),
        None => Ok(()),
    }
}

/// Reads segments in order.
#[derive(Debug)]
struct Scan<'a> {
    volume: &'a Volume,
    identity: Identity,
    mark: Mark,
    index: Index,
    report: Recovery,
    tail: Option<Tail>,
}

/// The end of the segment read last.
#[derive(Debug)]
struct Tail {
    segment: Arc<Segment>,
    salt: u32,
    bytes: Vec<u8>,
    /// The offset after its last complete batch.
    at: u64,
    /// The offset up to which the watermark proves that it was synced.
    proven: u64,
    position: Position,
}

impl Scan<'_> {
    /// Creates the first segment of a new log.
    fn create(&mut self, config: &Config) -> Result<(), FileError> {
        let spare = self
            .volume
            .create_spare(0, config.segment_bytes, config.prewrite)?;
        let (segment_bytes, identity) = (config.segment_bytes, self.identity);
        let header = Header {
            seq: 1,
            segment_bytes,
            identity,
            begins_after: Position::START,
        };
        let segment = Segment::install(self.volume, spare, &header)?;
        self.index.add_segment(segment.clone());
        self.report.created = true;
        self.tail = Some(Tail {
            segment,
            salt: header.salt(),
            bytes: vec![],
            at: SEGMENT_HEADER_BYTES,
            proven: SEGMENT_HEADER_BYTES,
            position: Position::START,
        });
        Ok(())
    }

    /// Reads one segment, which must begin where the one before it ended.
    fn segment(&mut self, seq: u64) -> Result<(), OpenError> {
        let path = self.volume.segment_path(seq);
        let Some(file) = self.volume.open(&path)? else {
            return Err(lost(self.volume, Loss::Segment { segment: seq }));
        };
        if let Some(before) = &mut self.tail {
            // Only one segment is in memory at a time.
            before.bytes = vec![];
        }
        let bytes = read_all(&*file, &path)?;
        let header = Header::decode(&bytes, path.clone(), seq, self.identity)?;
        if let Some(before) = self.tail.take()
            && before.position != header.begins_after
        {
            return Err(before.damaged("batches before the next segment are missing or damaged"));
        }
        let segment = Arc::new(Segment {
            seq,
            bytes: bytes.len() as u64,
            path,
            file,
        });
        self.index.add_segment(segment.clone());
        let (at, position) = (SEGMENT_HEADER_BYTES, header.begins_after);
        let mut tail = Tail {
            segment,
            salt: header.salt(),
            bytes,
            at,
            proven: at,
            position,
        };
        self.check_history(position)?;
        self.batches(&mut tail)?;
        self.report.segments += 1;
        self.tail = Some(tail);
        Ok(())
    }

    /// Applies the batches of a segment, up to the first one that is incomplete.
    fn batches(&mut self, tail: &mut Tail) -> Result<(), OpenError> {
        while let Some(batch) = Batch::decode(tail.rest(), tail.salt, tail.position) {
            for record in batch.records() {
                let Some((offset, record)) = record else {
                    return Err(tail.damaged(UNKNOWN_KIND));
                };
                if !self.index.admits(&record) {
                    return Err(tail.damaged("a record has an impossible index"));
                }
                if record.kind.is_compressed() && uncompressed_len(record.payload).is_none() {
                    return Err(tail.damaged("a compressed record has an impossible size"));
                }
                self.index
                    .apply(&record, tail.segment.seq, tail.at + offset as u64);
                self.report.records += 1;
            }
            self.report.batches += 1;
            let (sealed_len, position) = (batch.sealed_len, batch.position);
            self.check_history(position)?;
            tail.at += sealed_len;
            tail.position = position;
            if position.batch_seq <= self.mark.position.batch_seq {
                tail.proven = tail.at;
            }
        }
        Ok(())
    }

    /// Checks that the log has the same content at the position of the watermark as when the mark
    /// was written.
    fn check_history(&self, position: Position) -> Result<(), OpenError> {
        let expected = self.mark.position;
        if position.batch_seq == expected.batch_seq && position != expected {
            return Err(lost(
                self.volume,
                Loss::History {
                    batch_seq: position.batch_seq,
                },
            ));
        }
        Ok(())
    }
}

impl Tail {
    fn rest(&self) -> &[u8] {
        self.bytes.get(self.range(self.at)).unwrap_or_default()
    }

    fn range(&self, from: u64) -> std::ops::RangeFrom<usize> {
        usize::try_from(from).expect("the segment is in memory")..
    }

    fn damaged(&self, reason: &'static str) -> OpenError {
        OpenError::Damaged {
            path: self.segment.path.clone(),
            offset: self.at,
            reason,
        }
    }

    /// Checks the bytes after the last complete batch, and makes the batches that are kept durable.
    /// Returns whether an incomplete write was cut off.
    fn finish(&self, mark: &Mark, volume: &Volume) -> Result<bool, OpenError> {
        let mut torn = false;
        for (nth, sector) in self.rest().chunks(SECTOR_BYTES as usize).enumerate() {
            let Some(header) = BatchHeader::decode(sector, self.salt) else {
                continue;
            };
            if nth > 0 || header.previous != self.position {
                return Err(self.damaged("the batch there is incomplete, but a later one exists"));
            }
            torn = true;
        }
        let (expected, found) = (mark.position.batch_seq, self.position.batch_seq);
        if found < expected {
            return Err(lost(volume, Loss::Tail { expected, found }));
        }
        // If the process ended between write and sync, or because of a failed sync, some batches
        // may be readable from the page cache but not be on disk. Another sync would not write
        // them, so they are written again.
        if let Some(unproven) = self.bytes.get(self.range(self.proven)) {
            let kept = usize::try_from(self.at - self.proven).expect("the segment is in memory");
            write_at(
                &*self.segment.file,
                &self.segment.path,
                &unproven[..kept],
                self.proven,
            )?;
        }
        volume.sync(&*self.segment.file, &self.segment.path)?;
        volume.sync_dir()?;
        Ok(torn)
    }
}
