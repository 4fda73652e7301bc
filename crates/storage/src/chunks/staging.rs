//! Chunks the records that arrive from a snapshot or a backup.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::TableFault;

use super::{Chunking, chunk_key, is_instance};
use crate::records::chunked;
use crate::rows::{CompleteRows, Rows, StagedRows};

/// Wraps a store's own [`StagedRows`], and later its [`CompleteRows`].
pub(crate) struct ChunkedStaging<T> {
    pub(crate) stored: T,
    pub(crate) chunking: Chunking,
}

impl<T: StagedRows> StagedRows for ChunkedStaging<T> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        let split = is_instance(key).then(|| {
            chunked::split(
                &Bytes::copy_from_slice(value),
                None,
                self.chunking.bytes_min,
            )
        });
        let Some(split) = split.flatten() else {
            return self.stored.put(key, value);
        };
        let mut head = Vec::new();
        split.head.encode(&mut head);
        self.stored.put(key, &head)?;
        if let Some(chunk) = split.chunk {
            self.stored
                .put(&chunk_key(key, chunk.number), &chunk.encode())?;
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<Box<dyn CompleteRows>, TableFault> {
        Ok(Box::new(ChunkedStaging {
            stored: Box::new(self.stored).finish()?,
            chunking: self.chunking,
        }))
    }
}

impl CompleteRows for ChunkedStaging<Box<dyn CompleteRows>> {
    fn install(self: Box<Self>) -> Result<Arc<dyn Rows>, TableFault> {
        Ok(self.chunking.wrap(self.stored.install()?))
    }
}
