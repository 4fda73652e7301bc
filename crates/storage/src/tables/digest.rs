//! A digest of the whole state of a partition, which is the same on all replicas.

use std::collections::BTreeSet;

use longhaul_engine::tables::{TableFault, Tables};
use xxhash_rust::xxh3::xxh3_128;

use super::PartitionTables;
use super::cache::CachedRecord;
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records;
use crate::rows::Row;

/// Rows read at a time.
const PAGE_ROWS: usize = 1024;

impl PartitionTables {
    /// Returns a digest of the partition's state, instances, entities, history, lists and outbox, whether they are in memory
    /// or in rows. It does not depend on the applied position and the membership, nor on rows that are derived from
    /// others. Reads everything, so it is only for tests and for comparing replicas.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read, or if the counts of instances or the indexes differ from the records.
    pub fn state_digest(&mut self) -> Result<u128, TableFault> {
        self.verify_counts()?;
        crate::waiting::verify(&*self.rows.view()?)?;
        super::search_index::verify(&*self.rows.view()?, self.row.state.level)?;
        let mut digest = Digest::default();
        let row = records::PartitionRow {
            applied: None,
            membership: None,
            state: self.row.state.clone(),
            indexes_version: 0,
            instance_counts: None,
        };
        digest.add(keys::PARTITION, |out| records::put_partition_row(&row, out));
        self.digest_records(&mut digest)?;
        self.digest_runs(&mut digest)?;
        self.digest_lists(&mut digest)?;
        self.digest_outbox(&mut digest)?;
        Ok(digest.sum)
    }

    fn digest_records(&self, digest: &mut Digest) -> Result<(), TableFault> {
        for (key, cached) in self.record_cache.iter() {
            let Some(cached) = cached else { continue };
            digest.add(&keys::instance::record(key), |out| match cached {
                CachedRecord::Decoded(record) => out.extend_from_slice(&record.encode()),
                CachedRecord::Encoded(encoded) => out.extend_from_slice(&encoded),
            });
        }
        for kind in [Kind::Entity, Kind::Instance] {
            self.for_each_row(kind, |(key, record)| {
                let decoded = keys::instance::decode(kind, key);
                let decoded = decoded.map_err(|corrupt| fault("instance", corrupt))?;
                if self.record_cache.find(&decoded).is_none() {
                    digest.add(key, |out| out.extend_from_slice(record));
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn digest_runs(&self, digest: &mut Digest) -> Result<(), TableFault> {
        let in_memory = self.runs.in_memory();
        for (key, run) in &in_memory {
            let Some(framed) = run else { continue };
            digest.add(&key.encode(), |out| records::put_history_run(framed, out));
        }
        self.for_each_row(Kind::History, |(key, record)| {
            let decoded = keys::history::RunKey::decode(key);
            let decoded = decoded.map_err(|corrupt| fault("history", corrupt))?;
            if !in_memory.contains_key(&decoded) {
                digest.add(key, |out| out.extend_from_slice(record));
            }
            Ok(())
        })
    }

    fn digest_lists(&mut self, digest: &mut Digest) -> Result<(), TableFault> {
        let changed: BTreeSet<_> = self.lists.changed().cloned().collect();
        for (key, list) in &changed {
            for (number, row) in self.list_page(key, *list, None, usize::MAX)? {
                digest.add(&keys::list::encode(key, *list, number), |out| {
                    records::put_list_row(&row, out)
                });
            }
        }
        self.for_each_row(Kind::List, |(key, record)| {
            let (owner, list, _) =
                keys::list::decode(key).map_err(|corrupt| fault("list", corrupt))?;
            if !changed.contains(&(owner, list)) {
                digest.add(key, |out| out.extend_from_slice(record));
            }
            Ok(())
        })
    }

    fn digest_outbox(&mut self, digest: &mut Digest) -> Result<(), TableFault> {
        let targets: Vec<_> = self.outbox.targets().collect();
        for target in targets {
            let mut after = 0;
            loop {
                let page = self.outbox(target, after, PAGE_ROWS)?;
                let Some((last, _)) = page.last() else { break };
                after = *last;
                for (number, message) in &page {
                    let key = keys::outbox::encode(target, *number);
                    digest.add(&key, |out| records::put_message(message, out));
                }
            }
        }
        Ok(())
    }

    fn for_each_row(
        &self,
        kind: Kind,
        mut visit: impl FnMut(&Row) -> Result<(), TableFault>,
    ) -> Result<(), TableFault> {
        let mut after = None;
        loop {
            let page = self
                .rows
                .scan(&kind.prefix(), after.as_deref(), PAGE_ROWS)?;
            page.iter().try_for_each(&mut visit)?;
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after = Some(last.to_vec());
        }
    }
}

/// A sum of the rows' hashes, which does not depend on their order.
#[derive(Default)]
struct Digest {
    sum: u128,
    buffer: Vec<u8>,
}

impl Digest {
    /// Adds a row. The hash includes the key's length, so that it depends on where the key ends.
    fn add(&mut self, key: &[u8], encode: impl FnOnce(&mut Vec<u8>)) {
        self.buffer.clear();
        self.buffer
            .extend_from_slice(&(key.len() as u64).to_le_bytes());
        self.buffer.extend_from_slice(key);
        encode(&mut self.buffer);
        self.sum = self.sum.wrapping_add(xxh3_128(&self.buffer));
    }
}
