//! Reads the data directory of a stopped node.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use longhaul_backup::in_bucket::Millis;
use longhaul_cluster::meta::{self, Version};
use longhaul_config::Config;
use longhaul_engine::tables::{PartitionState, TableFault};
use longhaul_recovery::Cut;
use longhaul_replication::read_commands;
use longhaul_storage::records::{Position, decode_partition_row};
use longhaul_storage::salvage::{Lost, salvage};
use longhaul_storage::{RowsView, Store, keys, says_damaged};
use longhaul_types::{NodeId, PartitionId};
use longhaul_wal::Wal;

use crate::component_configs::{storage_config, wal_config};
use crate::data_dir::DataDir;
use crate::formats::Formats;
use crate::machine::Machine;
use crate::replicas::group_of;

pub(super) struct Survivor {
    pub(super) node: NodeId,
    pub(super) catalog: Version,
    wal: Wal,
    store: Arc<dyn Store>,
    /// The partitions that the store has.
    stored: Vec<PartitionId>,
    /// Dropped last, because it locks the directory.
    data: DataDir,
}

impl Survivor {
    pub(super) fn open(
        dir: &Path,
        config: &Config,
        machine: &Machine,
        allow_conversion: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        const NO_MEMBER: &str = "its node has never been a member of a cluster";
        let mut data = DataDir::open(dir, machine.fresh_directory())?;
        let member = data.identity().membership.context(NO_MEMBER)?;
        // Opening the store can write files that older releases cannot read.
        if data.identity().format < Formats::BASELINE.directory {
            allow_conversion()?;
            data.raise_format(Formats::BASELINE.directory)?;
        }
        let owner = longhaul_wal::Identity {
            cluster_id: member.cluster_id,
            node_id: member.node.0,
        };
        let wal = machine
            .disk
            .open_log(wal_config(config, &data, machine), owner)?;
        let storage = storage_config(config, &machine.memory, 0);
        let store = machine.disk.open_store(&data.state_dir(), &storage)?;
        let catalog = meta::read_stopped(data.catalog_file(), &wal.group(meta::GROUP))?;
        Ok(Self {
            node: member.node,
            catalog: catalog.context(NO_MEMBER)?,
            wal,
            stored: store.partitions()?,
            store,
            data,
        })
    }

    pub(super) fn dir(&self) -> &Path {
        self.data.path()
    }

    /// Returns the last entry that the rows of a partition include.
    fn applied(&self, id: PartitionId) -> anyhow::Result<Option<Position>> {
        if !self.stored.contains(&id) {
            return Ok(None);
        }
        let row = self.store.partition(id)?.get(keys::PARTITION)?;
        Ok(row
            .map(decode_partition_row)
            .transpose()?
            .and_then(|it| it.applied))
    }

    /// Returns the last entry that this node has of a partition; `None` if it has no replica.
    pub(super) fn end_of(&self, id: PartitionId) -> anyhow::Result<Option<Position>> {
        if !self.stored.contains(&id) && !self.wal.groups().contains(&group_of(id)) {
            return Ok(None);
        }
        let (applied, log) = (self.applied(id)?, self.wal.group(group_of(id)));
        let last = log.last().map(|(term, index)| Position { term, index });
        Ok(last_usable(applied, log.first_index().zip(last)))
    }

    /// Returns whether the rows of a partition are known to be damaged.
    pub(super) fn is_damaged(&self, id: PartitionId) -> bool {
        self.store.damage().contains_key(&id)
    }

    /// Gives `cut` the rows of a partition, and the entries after them. Returns what was left out because it is damaged.
    pub(super) fn copy(&self, id: PartitionId, cut: &mut Cut) -> anyhow::Result<Lost> {
        let (applied, mut lost) = (self.applied(id)?, Lost::default());
        if applied.is_some() {
            let view = self.store.partition(id)?.view()?;
            match copy_all(&*view, id, cut) {
                Err(fault) if says_damaged(&fault.reason) => {
                    let mut writer = cut.replace(id)?;
                    lost = salvage(&*view, |key, value| writer.put(key, value))
                        .with_context(|| format!("partition {id}"))?;
                    cut.add(writer)?;
                }
                copied => copied?,
            }
        } else {
            cut.open_tables(PartitionState::new(id, self.catalog.1.spec.partitions))?;
        }
        let next = applied.map_or(0, |it| it.index + 1);
        let entries = read_commands(&self.wal.group(group_of(id)), next..=u64::MAX, u64::MAX)?;
        for (index, entry) in (next..).zip(entries) {
            cut.push((id, index), entry, (Millis::default(), Millis::MAX))?;
        }
        Ok(lost)
    }

    /// Closes the files, and returns the directory, which stays locked.
    pub(super) fn close(self) -> DataDir {
        // Nothing was written to the log.
        drop(self.wal.close());
        self.data
    }
}

fn copy_all(view: &dyn RowsView, id: PartitionId, cut: &mut Cut) -> Result<(), TableFault> {
    let mut writer = cut.replace(id)?;
    let mut cursor = view.walk(Vec::new()..vec![u8::MAX])?;
    while let Some((key, value)) = cursor.row() {
        writer.put(key, value)?;
        cursor.advance()?;
    }
    cut.add(writer)
}

/// Returns the last entry that rows and log reach without a gap. `log` is the index of its first entry, and its last entry.
fn last_usable(applied: Option<Position>, log: Option<(u64, Position)>) -> Option<Position> {
    let next = applied.map_or(0, |it| it.index + 1);
    let log = log.filter(|(first, _)| *first <= next);
    applied.max(log.map(|(_, last)| last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_counts_only_if_it_continues_the_rows() {
        let at = |term, index| Position { term, index };
        for (applied, log, expected) in [
            (None, None, None),
            (None, Some((0, at(1, 4))), Some(at(1, 4))),
            (None, Some((1, at(1, 4))), None),
            (Some(at(2, 10)), None, Some(at(2, 10))),
            (Some(at(2, 10)), Some((5, at(3, 12))), Some(at(3, 12))),
            (Some(at(2, 10)), Some((11, at(2, 12))), Some(at(2, 12))),
            (Some(at(2, 10)), Some((12, at(2, 14))), Some(at(2, 10))),
            // The rows come from a snapshot that is ahead of the log, or that replaces its entries.
            (Some(at(2, 10)), Some((0, at(2, 7))), Some(at(2, 10))),
            (Some(at(2, 10)), Some((0, at(1, 15))), Some(at(2, 10))),
        ] {
            assert_eq!(last_usable(applied, log), expected, "{applied:?}, {log:?}");
        }
    }
}
