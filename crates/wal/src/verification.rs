//! Checks the sealed segments of an open log in small steps, so that damage is found before a start
//! or a reader needs the bytes.
//!
//! Files are opened by name in each step, because an open file stays readable after it was deleted.

use std::path::PathBuf;
use std::sync::Arc;

use crate::batch::{
    BATCH_HEADER_BYTES, Batch, Header as BatchHeader, Position, SECTOR_BYTES, whole_sectors,
};
use crate::config::Identity;
use crate::error::OpenError;
use crate::files::File;
use crate::segment::{Header, SEGMENT_HEADER_BYTES};
use crate::volume::{Volume, failed};

/// The progress of a pass of [`crate::Wal::verify`]. The default is the beginning of a pass.
#[derive(Clone, Copy, Debug, Default)]
pub struct Verification {
    /// Earlier segments are done.
    segment: u64,
    /// The newest segment when the pass began. It ends there, because the log may grow faster than it is verified.
    end: Option<u64>,
    /// The offset of the next batch in that segment, and the position of the log before it.
    next: Option<(u64, Position)>,
}

impl Verification {
    /// Returns the segment to continue with, or `None` if no sealed one is left. `in_use` is ascending.
    pub(crate) fn choose_segment(&mut self, in_use: &[u64]) -> Option<u64> {
        let left = self.segment..*self.end.get_or_insert(*in_use.last()?);
        let segment = *in_use.iter().find(|seq| left.contains(*seq))?;
        if segment != self.segment {
            (self.segment, self.next) = (segment, None);
        }
        Some(segment)
    }

    /// Checks the next batches of the chosen segment. Leaves the segment at its end, or after an error.
    pub(crate) fn step(
        &mut self,
        volume: &Volume,
        identity: Identity,
        bytes_max: u64,
    ) -> Result<(), OpenError> {
        let checked = self.check(volume, identity, bytes_max);
        self.next = checked.as_ref().ok().copied().flatten();
        if self.next.is_none() {
            self.segment += 1;
        }
        checked.map(drop)
    }

    /// Returns where to continue, or `None` at the end of the segment.
    fn check(
        &self,
        volume: &Volume,
        identity: Identity,
        bytes_max: u64,
    ) -> Result<Option<(u64, Position)>, OpenError> {
        let sealed = OpenSegment::open(volume, self.segment, identity)?;
        let successor = OpenSegment::open(volume, self.segment + 1, identity)?;
        let first = (SEGMENT_HEADER_BYTES, sealed.header.begins_after);
        if self.next.is_none() {
            // The page cache may still have intact bytes that the disk has lost.
            sealed
                .file
                .forget()
                .map_err(failed("evict", &sealed.path))?;
        }
        let (start, mut position) = self.next.unwrap_or(first);
        let mut at = start;
        while position != successor.header.begins_after {
            if at > start && at - start >= bytes_max {
                return Ok(Some((at, position)));
            }
            (at, position) = sealed.check_batch(at, position)?;
        }
        Ok(None)
    }
}

/// A segment whose header and length are valid.
struct OpenSegment {
    path: PathBuf,
    file: Arc<dyn File>,
    header: Header,
    salt: u32,
}

impl OpenSegment {
    fn open(volume: &Volume, seq: u64, identity: Identity) -> Result<Self, OpenError> {
        let path = volume.segment_path(seq);
        let Some(file) = volume.open(&path)? else {
            let (offset, reason) = (0, "the file is missing");
            return Err(OpenError::Damaged {
                path,
                offset,
                reason,
            });
        };
        let file_bytes = file.len().map_err(failed("read", &path))?;
        let mut start = vec![0; file_bytes.min(SECTOR_BYTES) as usize];
        file.read_at(&mut start, 0).map_err(failed("read", &path))?;
        let header = Header::decode_start(&start, file_bytes, path.clone(), seq, identity)?;
        Ok(Self {
            path,
            file,
            header,
            salt: header.salt(),
        })
    }

    /// Checks the batch that must follow `previous` at offset `at`. Returns the offset and the position after it.
    fn check_batch(&self, at: u64, previous: Position) -> Result<(u64, Position), OpenError> {
        let damaged = || OpenError::Damaged {
            path: self.path.clone(),
            offset: at,
            reason: "the batch there is missing or has a wrong checksum",
        };
        let read = |len: u64| -> Result<Vec<u8>, OpenError> {
            if at + len > self.header.segment_bytes {
                return Err(damaged());
            }
            let mut bytes = vec![0; len as usize];
            let done = self.file.read_at(&mut bytes, at);
            done.map_err(failed("read", &self.path))?;
            Ok(bytes)
        };
        let mut bytes = read(SECTOR_BYTES)?;
        let header = BatchHeader::decode(&bytes, self.salt).ok_or_else(damaged)?;
        let len = whole_sectors(BATCH_HEADER_BYTES as u64 + u64::from(header.body_len));
        if len > SECTOR_BYTES {
            bytes = read(len)?;
        }
        let batch = Batch::decode(&bytes, self.salt, previous).ok_or_else(damaged)?;
        Ok((at + batch.sealed_len, batch.position))
    }
}
