//! Transfers the rows of a replica to another node as a stream of bytes. The sender reads them from a view. The
//! receiver stores them separately from the rows that they will replace.
//!
//! ```text
//! stream   format, 1 byte │ row … │ end
//! row      length of the key, u32 │ length of the value, u32 │ key │ value          in key order
//! end      ff ff ff ff │ number of rows, u64 │ XXH3 of all rows, u64
//! ```
//!
//! Integers are little-endian. The stream does not depend on the type of the store, so the stores of both nodes may differ.
//!
//! Each chunk is a zstd frame with up to 1 MiB of that stream, and must arrive whole. A skippable frame pads a chunk that compresses
//! extremely well. The receiver also accepts the plain stream, divided at any byte, which a node of release 0.5 sends until it has read
//! the level of its catalog.

use bytes::{Buf, Bytes};
use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use xxhash_rust::xxh3::Xxh3;

use crate::fault::fault;
use crate::keys;
use crate::records::{PartitionRow, Position, decode_partition_row};
use crate::rows::{CompleteRows, Rows, RowsView, StagedRows, Store};

/// Version of the format, with which a stream begins.
const FORMAT: u8 = 1;

/// Marks the end of the rows, in place of a key's length.
const END: u32 = u32::MAX;

/// The first bytes of a zstd frame.
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const ZSTD_LEVEL: i32 = 1;

/// The first bytes of a zstd frame that decoders skip. Its length follows, as a u32.
const SKIPPABLE_MAGIC: &[u8] = &[0x50, 0x2a, 0x4d, 0x18];

/// Chunks are padded to at most this compression ratio. The link's flow control counts compressed bytes, so without a bound the
/// receiver could fall gigabytes behind, and miss the sender's deadline for the installation in every attempt.
const COMPRESSION_RATIO_MAX: usize = 128;

/// Maximum size of a chunk before compression, in bytes. Receivers reject compressed chunks that hold more.
const CHUNK_BYTES: usize = 1 << 20;

/// Maximum size of a row, in bytes. A stream with a larger row is damaged.
const ROW_BYTES_MAX: usize = 1 << 30;

const LENGTHS_BYTES: usize = 8;
const END_BYTES: usize = 4 + 8 + 8;

/// Greater than every key.
const KEYS_END: &[u8] = &[0xff];

/// Sends the rows of a replica as of its last written checkpoint. Later writes do not change them.
pub struct Outgoing {
    view: Box<dyn RowsView>,
    row: PartitionRow,
    /// The key from which to continue reading; `None` after all rows were read.
    next: Option<Vec<u8>>,
    /// Bytes of the stream that were not returned yet.
    ready: Vec<u8>,
    count: u64,
    hash: Xxh3,
}

impl Outgoing {
    /// Takes a view of the rows, which is cheap. Returns `None` if no checkpoint was written yet.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn open(rows: &dyn Rows) -> Result<Option<Self>, TableFault> {
        let view = rows.view()?;
        let Some(record) = view.get(keys::PARTITION)? else {
            return Ok(None);
        };
        let row = decode(record)?;
        Ok(row.applied.is_some().then(|| Self {
            view,
            row,
            next: Some(Vec::new()),
            ready: vec![FORMAT],
            count: 0,
            hash: Xxh3::new(),
        }))
    }

    /// Returns the log position whose state the rows have.
    #[must_use]
    pub fn applied(&self) -> Option<Position> {
        self.row.applied
    }

    /// Returns the group's membership as of that position. It is opaque here.
    #[must_use]
    pub fn membership(&self) -> Option<&Bytes> {
        self.row.membership.as_ref()
    }

    /// Returns the next chunk of the stream, with at most 1 MiB before compression; `None` after the last one.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken, or if the rows were replaced.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, TableFault> {
        if self.ready.len() < CHUNK_BYTES
            && let Some(from) = self.next.take()
        {
            self.read(from)?;
        }
        if self.ready.is_empty() {
            return Ok(None);
        }
        let rest = self.ready.split_off(self.ready.len().min(CHUNK_BYTES));
        let plain = std::mem::replace(&mut self.ready, rest);
        Ok(Some(compress(&plain)?.into()))
    }

    /// Reads rows until there are enough for a chunk, or until the last one.
    fn read(&mut self, from: Vec<u8>) -> Result<(), TableFault> {
        let mut cursor = self.view.walk(from..KEYS_END.to_vec())?;
        while let Some((key, value)) = cursor.row() {
            if self.ready.len() >= CHUNK_BYTES {
                self.next = Some(key.to_vec());
                break;
            }
            self.ready.extend_from_slice(&length(key).to_le_bytes());
            self.ready.extend_from_slice(&length(value).to_le_bytes());
            self.ready.extend_from_slice(key);
            self.ready.extend_from_slice(value);
            self.hash.update(&length(key).to_le_bytes());
            self.hash.update(&length(value).to_le_bytes());
            self.hash.update(key);
            self.hash.update(value);
            self.count += 1;
            cursor.advance()?;
        }
        if self.next.is_none() {
            self.ready.extend_from_slice(&END.to_le_bytes());
            self.ready.extend_from_slice(&self.count.to_le_bytes());
            self.ready
                .extend_from_slice(&self.hash.digest().to_le_bytes());
        }
        Ok(())
    }
}

/// Compresses a chunk, and pads it if it exceeds [`COMPRESSION_RATIO_MAX`].
fn compress(plain: &[u8]) -> Result<Vec<u8>, TableFault> {
    let mut chunk = zstd::bulk::compress(plain, ZSTD_LEVEL)
        .map_err(|error| fault("snapshot compression", error))?;
    let missing = (plain.len() / COMPRESSION_RATIO_MAX).saturating_sub(chunk.len());
    if missing > 0 {
        let padding = vec![0; missing];
        chunk.extend_from_slice(SKIPPABLE_MAGIC);
        chunk.extend_from_slice(&length(&padding).to_le_bytes());
        chunk.extend_from_slice(&padding);
    }
    // The link limits queued chunks by their length, so they must not hold unused capacity.
    chunk.shrink_to_fit();
    Ok(chunk)
}

/// Receives the rows of another node's replica. If this is dropped, they are removed.
pub struct Incoming {
    partition: PartitionId,
    staged: Box<dyn StagedRows>,
    /// Received bytes that are not a complete row yet.
    rest: Vec<u8>,
    /// Whether the version of the format was received.
    begun: bool,
    ended: bool,
    is_compressed: bool,
    last_key: Vec<u8>,
    row: Option<PartitionRow>,
    count: u64,
    hash: Xxh3,
}

/// The complete and checked rows of another node's replica. If this is dropped, they are removed.
pub struct Arrived {
    rows: Box<dyn CompleteRows>,
    row: PartitionRow,
}

impl Incoming {
    /// Begins to receive rows. Several transfers to the same partition may run at a time.
    ///
    /// # Errors
    /// [`TableFault`] if the rows cannot be stored.
    pub fn begin(store: &dyn Store, partition: PartitionId) -> Result<Self, TableFault> {
        Ok(Self {
            partition,
            staged: store.stage(partition)?,
            rest: Vec::new(),
            begun: false,
            ended: false,
            is_compressed: false,
            last_key: Vec::new(),
            row: None,
            count: 0,
            hash: Xxh3::new(),
        })
    }

    /// Processes the next chunk.
    ///
    /// # Errors
    /// [`TableFault`] if the chunk is damaged or cannot be stored.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), TableFault> {
        self.is_compressed |= !self.begun && chunk.starts_with(ZSTD_MAGIC);
        if !self.is_compressed {
            return self.write_plain(chunk);
        }
        let plain = zstd::bulk::decompress(chunk, CHUNK_BYTES)
            .map_err(|error| self.damaged(&format!("a chunk cannot be decompressed: {error}")))?;
        self.write_plain(&plain)
    }

    fn write_plain(&mut self, chunk: &[u8]) -> Result<(), TableFault> {
        let mut received = std::mem::take(&mut self.rest);
        received.extend_from_slice(chunk);
        let mut input = &received[..];
        if !self.begun && input.has_remaining() {
            let format = input.get_u8();
            if format != FORMAT {
                return Err(self.damaged(&format!("its format is {format}, not {FORMAT}")));
            }
            self.begun = true;
        }
        while self.take_one(&mut input)? {}
        self.rest = input.to_vec();
        Ok(())
    }

    /// Processes one row, or the end of the stream. Returns false if `input` does not contain all of it.
    fn take_one(&mut self, input: &mut &[u8]) -> Result<bool, TableFault> {
        if self.ended {
            return match input.is_empty() {
                true => Ok(false),
                false => Err(self.damaged("there is data after its end")),
            };
        }
        let mut ahead = *input;
        let Ok(key_length) = ahead.try_get_u32_le() else {
            return Ok(false);
        };
        if key_length == END {
            if input.len() < END_BYTES {
                return Ok(false);
            }
            let (count, digest) = (ahead.get_u64_le(), ahead.get_u64_le());
            if (count, digest) != (self.count, self.hash.digest()) {
                return Err(self.damaged("the number or the checksum of its rows is wrong"));
            }
            self.ended = true;
            *input = ahead;
            return Ok(true);
        }
        let Ok(value_length) = ahead.try_get_u32_le() else {
            return Ok(false);
        };
        let (key_length, value_length) = (key_length as usize, value_length as usize);
        if key_length.saturating_add(value_length) > ROW_BYTES_MAX {
            return Err(self.damaged("a row is too long"));
        }
        let whole = LENGTHS_BYTES + key_length + value_length;
        if input.len() < whole {
            return Ok(false);
        }
        self.hash.update(&input[..whole]);
        self.count += 1;
        let (key, value) = ahead[..key_length + value_length].split_at(key_length);
        self.put(key, value)?;
        input.advance(whole);
        Ok(true)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        if key <= &self.last_key[..] {
            return Err(self.damaged("its rows are not in order"));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        if key == keys::PARTITION {
            self.row = Some(decode(Bytes::copy_from_slice(value))?);
        }
        self.staged.put(key, value)
    }

    /// Ends the transfer after the last chunk. The rows are then durable, but not in use.
    ///
    /// # Errors
    /// [`TableFault`] if rows are missing or cannot be stored, or if they are of another partition.
    pub fn finish(self) -> Result<Arrived, TableFault> {
        if !self.ended {
            return Err(self.damaged("its end is missing"));
        }
        let found = self.row.as_ref().map(|row| row.state.id);
        if found != Some(self.partition) {
            return Err(self.damaged("it is not of this partition"));
        }
        let row = self.row.expect("just seen");
        Ok(Arrived {
            rows: self.staged.finish()?,
            row,
        })
    }

    fn damaged(&self, reason: &str) -> TableFault {
        fault(format!("snapshot of partition {}", self.partition), reason)
    }
}

impl Arrived {
    /// Returns the log position whose state the rows have.
    #[must_use]
    pub fn applied(&self) -> Option<Position> {
        self.row.applied
    }

    /// Returns the group's membership as of that position. It is opaque here.
    #[must_use]
    pub fn membership(&self) -> Option<&Bytes> {
        self.row.membership.as_ref()
    }

    /// Replaces the rows of the partition by these, durably and atomically: a crash leaves either the old rows or
    /// these. Handles to the old rows fail afterwards.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn install(self) -> Result<std::sync::Arc<dyn Rows>, TableFault> {
        self.rows.install()
    }
}

fn decode(record: Bytes) -> Result<PartitionRow, TableFault> {
    decode_partition_row(record).map_err(|corrupt| fault("partition row", corrupt))
}

fn length(part: &[u8]) -> u32 {
    u32::try_from(part.len()).expect("a row is far below 4 GiB")
}

#[cfg(test)]
mod tests;
