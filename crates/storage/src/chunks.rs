//! Stores the payloads of instances in rows of their own, so that each is written once and purging does not read it.
//!
//! ```text
//!   instance key            head: the record without its payloads, rewritten on every change
//!   instance key, number    chunk: the payloads that one checkpoint added
//! ```
//!
//! This layer lies between [`Rows`] and a store. Its callers read and write whole records and never see a chunk, so snapshots,
//! backups, splits and digests do not depend on how a replica has chunked them. Small records, and those written by earlier
//! releases, are stored whole.

mod staging;
#[cfg(test)]
mod tests;
mod view;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::TableFault;

use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::Corrupt;
use crate::records::chunked::{self, Head};
use crate::rows::{Row, RowBatch, Rows, RowsView};
pub(crate) use staging::ChunkedStaging;
use view::ChunkedView;

/// How a store divides records into chunks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chunking {
    /// The minimum size of a new chunk.
    pub(crate) bytes_min: usize,
}

impl Chunking {
    /// Adds this layer to a store's own rows. They must have only one writer at a time.
    pub(crate) fn wrap(self, stored: Arc<dyn Rows>) -> Arc<dyn Rows> {
        Arc::new(ChunkedRows {
            stored,
            chunking: self,
        })
    }
}

struct ChunkedRows {
    stored: Arc<dyn Rows>,
    chunking: Chunking,
}

impl Rows for ChunkedRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        match self.stored.get(key)? {
            // Needs a snapshot, because a checkpoint may replace the chunks between two reads.
            Some(value) if is_instance(key) && chunked::is_head(&value) => self.view()?.get(key),
            other => Ok(other),
        }
    }

    fn get_outline(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        outline(key, self.stored.get(key)?, || self.get(key))
    }

    fn get_durable(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        read(key, |key| self.stored.get_durable(key))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, TableFault> {
        if !prefix.is_empty() && Kind::of(prefix) != Some(Kind::Instance) {
            return self.stored.scan(prefix, after, limit);
        }
        let (mut found, mut after) = (Vec::new(), after.map(Bytes::copy_from_slice));
        while found.len() < limit {
            let page = self
                .stored
                .scan(prefix, after.as_deref(), limit - found.len())?;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.clone());
            for (key, value) in page {
                if is_instance(&key) && chunked::is_head(&value) {
                    found.extend(self.get(&key)?.map(|record| (key, record)));
                } else if !is_chunk(&key) {
                    found.push((key, value));
                }
            }
        }
        Ok(found)
    }

    fn view(&self) -> Result<Box<dyn RowsView>, TableFault> {
        Ok(Box::new(ChunkedView(self.stored.view()?)))
    }

    fn write(&self, batch: RowBatch) -> Result<(), TableFault> {
        self.stored.write(write::translate(
            &*self.stored,
            batch,
            self.chunking.bytes_min,
        )?)
    }

    fn flush(&self) -> Result<(), TableFault> {
        self.stored.flush()
    }

    fn is_damaged(&self) -> bool {
        self.stored.is_damaged()
    }
}

fn is_instance(key: &[u8]) -> bool {
    keys::instance::after_record(key).is_some_and(<[u8]>::is_empty)
}

fn is_chunk(key: &[u8]) -> bool {
    keys::instance::after_record(key).is_some_and(|it| it.len() == size_of::<u64>())
}

/// Instance keys mark their own end, so chunks sort directly after their head and usually share its block.
fn chunk_key(key: &[u8], number: u64) -> Vec<u8> {
    [key, &number.to_be_bytes()].concat()
}

/// Decodes a stored row if it is a head.
fn head(key: &[u8], value: Option<&[u8]>) -> Result<Option<Head>, TableFault> {
    match value.filter(|_| is_instance(key)) {
        Some(value) => Head::decode(value).map_err(|corrupt| damaged(key, corrupt)),
        None => Ok(None),
    }
}

/// Reads a whole row from stored rows.
fn read(
    key: &[u8],
    get: impl Fn(&[u8]) -> Result<Option<Bytes>, TableFault>,
) -> Result<Option<Bytes>, TableFault> {
    let value = get(key)?;
    match head(key, value.as_deref())? {
        Some(head) => join(key, &head, get).map(Some),
        None => Ok(value),
    }
}

/// Reads the chunks of a head in key order, and returns the whole record.
fn join(
    key: &[u8],
    head: &Head,
    mut get: impl FnMut(&[u8]) -> Result<Option<Bytes>, TableFault>,
) -> Result<Bytes, TableFault> {
    let mut chunks = BTreeMap::new();
    for number in head.chunks() {
        chunks.extend(get(&chunk_key(key, number))?.map(|chunk| (number, chunk)));
    }
    head.join(&chunks).map_err(|corrupt| damaged(key, corrupt))
}

/// Returns the result of [`Rows::get_outline`] for a stored value.
fn outline(
    key: &[u8],
    value: Option<Bytes>,
    read_whole: impl FnOnce() -> Result<Option<Bytes>, TableFault>,
) -> Result<Option<Bytes>, TableFault> {
    match head(key, value.as_deref())?.map(Head::into_outline) {
        None => Ok(value),
        Some(None) => read_whole(),
        Some(outline) => Ok(outline),
    }
}

fn damaged(key: &[u8], corrupt: Corrupt) -> TableFault {
    match keys::instance::decode(Kind::Instance, key) {
        Ok(key) => fault(format!("instance {key:?}"), corrupt),
        Err(malformed) => fault("instance", malformed),
    }
}
