//! The watermark: a small file outside the log that records how far the log must reach.
//!
//! A log without its last batches looks the same whether these were never acknowledged or were
//! lost. The watermark distinguishes the two cases: the log must reach the recorded position, with
//! the same content as at that time.
//!
//! ```text
//!  0            4096         8192          12288
//!  ├ settled A ─┼ settled B ─┼ noted ──────┤        each slot: one mark in its first sector, rest zeros
//! ```
//!
//! - *Noted*: written after every sync of a batch, before its callbacks, and never synced by
//!   itself. It costs one small write into the page cache and is exact unless the whole machine
//!   crashes.
//! - *Settled*: written to A and B alternately, and synced; see `docs/internals/wal.md` for when. Only one of
//!   them is written at a time, so a torn write leaves the other intact.
//!
//! The highest readable mark counts. A mark is written only after the part of the log that it
//! describes is durable, so it is never too high. Besides the position, it holds the range of
//! segments that must exist, so a missing file is always detected.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::batch::{Position, SECTOR_BYTES};
use crate::config::Identity;
use crate::error::{FileError, OpenError};
use crate::files::File;
use crate::queue::lock;
use crate::record::{u32_at, u64_at};
use crate::segment::FORMAT_VERSION;
use crate::volume::{Volume, read_all};

const MAGIC: &[u8; 8] = b"LHWALMRK";
const ENCODED_BYTES: usize = 72;
const SLOT_BYTES: u64 = 4096;
const SETTLED_SLOTS: u64 = 2;
const NOTED_SLOT: u64 = 2;
const FILE_BYTES: u64 = 3 * SLOT_BYTES;

/// The minimum that the log must contain. None of the fields ever decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    /// The log was synced up to this position.
    pub(crate) position: Position,
    /// The oldest segment that was not freed.
    pub(crate) first_segment: u64,
    /// The newest segment that was created; zero before the first.
    pub(crate) last_segment: u64,
}

impl Mark {
    /// The mark of an empty log.
    pub(crate) const START: Mark = Mark {
        position: Position::START,
        first_segment: 1,
        last_segment: 0,
    };

    fn encode(&self, identity: Identity) -> [u8; SECTOR_BYTES as usize] {
        let mut bytes = [0; SECTOR_BYTES as usize];
        bytes[0..8].copy_from_slice(MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        bytes[16..32].copy_from_slice(&identity.cluster_id);
        bytes[32..40].copy_from_slice(&identity.node_id.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.first_segment.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.last_segment.to_le_bytes());
        bytes[56..64].copy_from_slice(&self.position.batch_seq.to_le_bytes());
        bytes[64..72].copy_from_slice(&self.position.chain.to_le_bytes());
        let crc = checksum(&bytes);
        bytes[12..16].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes a slot into its format version, the identity of its owner and the mark. Returns
    /// `None` if the slot is unreadable.
    fn decode(bytes: &[u8]) -> Option<(u32, Identity, Mark)> {
        if bytes.len() < ENCODED_BYTES
            || &bytes[..8] != MAGIC
            || u32_at(bytes, 12)? != checksum(bytes)
        {
            return None;
        }
        let identity = Identity {
            cluster_id: bytes[16..32].try_into().ok()?,
            node_id: u64_at(bytes, 32)?,
        };
        let mark = Mark {
            position: Position {
                batch_seq: u64_at(bytes, 56)?,
                chain: u64_at(bytes, 64)?,
            },
            first_segment: u64_at(bytes, 40)?,
            last_segment: u64_at(bytes, 48)?,
        };
        Some((u32_at(bytes, 8)?, identity, mark))
    }
}

/// Returns the CRC32C of the encoded mark without the field for the CRC.
fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[16..ENCODED_BYTES])
}

/// The open watermark file. Clones write the same file.
#[derive(Clone, Debug)]
pub(crate) struct Watermark {
    volume: Volume,
    path: PathBuf,
    file: Arc<dyn File>,
    identity: Identity,
    /// Locked while a settled slot is written.
    settled: Arc<Mutex<Settled>>,
}

#[derive(Debug)]
struct Settled {
    /// The newest mark that was settled since the file was opened.
    mark: Mark,
    /// The slot to write next: never the one that holds the newest settled mark.
    next_slot: u64,
}

impl Settled {
    fn before(next_slot: u64) -> Arc<Mutex<Settled>> {
        let mark = Mark::START;
        Arc::new(Mutex::new(Settled { mark, next_slot }))
    }
}

impl Watermark {
    /// Opens the watermark and reads the highest mark. Returns `None` if the file does not exist.
    pub(crate) fn open(
        volume: &Volume,
        path: &Path,
        identity: Identity,
    ) -> Result<Option<(Watermark, Mark)>, OpenError> {
        let Some(file) = volume.open(path)? else {
            return Ok(None);
        };
        let bytes = read_all(&*file, path)?;
        if bytes.len() as u64 != FILE_BYTES {
            let reason = "does not have the length it was created with";
            return Err(OpenError::WatermarkLost {
                path: path.into(),
                reason,
            });
        }
        let mut slots = [None; 3];
        for (slot, bytes) in slots
            .iter_mut()
            .zip(bytes.as_chunks::<{ SLOT_BYTES as usize }>().0)
        {
            let Some((version, owner, mark)) = Mark::decode(bytes) else {
                continue;
            };
            if version != FORMAT_VERSION {
                let (found, supported) = (version, FORMAT_VERSION);
                return Err(OpenError::UnsupportedVersion {
                    path: path.into(),
                    found,
                    supported,
                });
            }
            if owner != identity {
                return Err(OpenError::WrongIdentity {
                    path: path.into(),
                    expected: identity,
                    found: owner,
                });
            }
            *slot = Some(mark);
        }
        let [a, b, noted] = slots;
        // One settled slot is always intact, because a crash can tear only the one being written.
        let Some(settled) = a.max(b) else {
            return Err(OpenError::WatermarkLost {
                path: path.into(),
                reason: "is unreadable",
            });
        };
        let watermark = Watermark {
            volume: volume.clone(),
            path: path.into(),
            file,
            identity,
            settled: Settled::before(u64::from(a > b)),
        };
        Ok(Some((watermark, settled.max(noted.unwrap_or(settled)))))
    }

    /// Creates the watermark of an empty log. When this returns, the file is durable.
    pub(crate) fn create(
        volume: &Volume,
        path: &Path,
        identity: Identity,
    ) -> Result<Watermark, FileError> {
        // Written under another name first, because a crash must not leave a watermark without a
        // readable slot.
        let draft = path.with_extension("watermark-draft");
        let file = volume.create(&draft, FILE_BYTES)?;
        let watermark = Watermark {
            volume: volume.clone(),
            path: draft,
            file,
            identity,
            settled: Settled::before(0),
        };
        watermark.settle(&Mark::START)?;
        volume.rename(&watermark.path, path)?;
        volume.sync_dir_of(path)?;
        Ok(Watermark {
            path: path.into(),
            ..watermark
        })
    }

    /// Writes a mark without syncing it. The log must already be durable up to the mark.
    pub(crate) fn note(&self, mark: &Mark) -> Result<(), FileError> {
        let slot = mark.encode(self.identity);
        self.volume
            .write(&*self.file, &self.path, (NOTED_SLOT * SLOT_BYTES, &slot))
    }

    /// Writes and syncs the newest mark. The log must already be durable up to the mark.
    pub(crate) fn settle(&self, mark: &Mark) -> Result<(), FileError> {
        self.settle_with(mark, &[NOTED_SLOT])
    }

    /// Does the same for a mark after which newer ones may have been noted or settled.
    pub(crate) fn settle_earlier(&self, mark: &Mark) -> Result<(), FileError> {
        self.settle_with(mark, &[])
    }

    fn settle_with(&self, mark: &Mark, other_slots: &[u64]) -> Result<(), FileError> {
        let mut settled = lock(&self.settled);
        if *mark < settled.mark {
            return Ok(());
        }
        let slot = mark.encode(self.identity);
        let numbers = std::iter::once(&settled.next_slot).chain(other_slots);
        let slots: Vec<_> = numbers
            .map(|number| (number * SLOT_BYTES, &slot[..]))
            .collect();
        self.volume
            .persist(&*self.file, &self.path, &slots, || {})?;
        settled.mark = *mark;
        settled.next_slot = (settled.next_slot + 1) % SETTLED_SLOTS;
        Ok(())
    }
}
