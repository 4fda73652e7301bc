//! Divides the rows of a stopped cluster among another number of partitions.
//!
//! First the messages that are on their way are delivered, in the old partitions, so that they keep their order. After that no
//! row refers to a partition, and each goes to the new partition of its instance. Ids of recent requests are dropped, and so is the
//! index of waiting work, which the new partitions build again. The search index is kept, and its build restarts if it was incomplete.

#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::lists::{List, ListRow};
use longhaul_engine::tables::{PartitionState, TableFault, Tables};
use longhaul_engine::{Command, Reply, apply, blobs, outbox};
use longhaul_types::{PartitionCount, PartitionId, PartitionMap};

use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::{self, Corrupt, PartitionRow};
use crate::rows::{RowBatch, Rows, Store};
use crate::tables::{PartitionTables, SearchIndex};

/// Size of the rows that are collected for all new partitions together before they are written.
const BATCHES_BYTES: usize = 32 << 20;

/// Moves the rows of the `old` partitions in `from` to `new` partitions in `to`, which must have none, and makes them durable.
/// All new partitions get the log position and the members of the first old one.
///
/// # Errors
/// [`TableFault`] if a store is broken, or messages are missing.
pub fn repartition(
    from: &dyn Store,
    old: &PartitionMap,
    to: &dyn Store,
    new: PartitionCount,
) -> Result<(), TableFault> {
    let mut state = PartitionState::new(PartitionId(0), new);
    for ended in deliver_all(from, old)? {
        state.clock = state.clock.max(ended.clock);
        state.level = state.level.max(ended.level);
        state.horizon.merge(ended.horizon);
        state.purges_blobs.extend(ended.purges_blobs);
    }
    let first = from
        .partition(PartitionId(0))?
        .get(keys::PARTITION)?
        .unwrap_or_default();
    let first =
        records::decode_partition_row(first).map_err(|corrupt| fault("partition row", corrupt))?;
    let targets = new
        .all()
        .map(|id| Ok((to.partition(id)?, RowBatch::default())));
    let mut writer = Writer {
        count: new,
        targets: targets.collect::<Result<_, TableFault>>()?,
        tombstones: 0,
    };
    let mut is_indexed = true;
    for id in old.all() {
        let progress = from.partition(id)?.get(keys::search::STATE)?;
        is_indexed &= SearchIndex::from_state(progress).is_complete();
        writer.copy(id, &*from.partition(id)?)?;
        from.remove(id)?;
    }
    state.tombstones = writer.tombstones;
    for (id, (rows, mut batch)) in new.all().zip(writer.targets) {
        let row = PartitionRow {
            state: PartitionState {
                id,
                ..state.clone()
            },
            indexes_version: keys::index::VERSION,
            // They are counted when the tables are opened.
            instance_counts: None,
            ..first.clone()
        };
        batch.put_with(keys::PARTITION, |out| records::put_partition_row(&row, out));
        if is_indexed {
            SearchIndex::mark_complete(&mut batch);
        }
        rows.write(batch)?;
        rows.flush()?;
    }
    Ok(())
}

/// Delivers messages, and those that they cause, until all outboxes are empty. Returns the states of the partitions.
fn deliver_all(store: &dyn Store, map: &PartitionMap) -> Result<Vec<PartitionState>, TableFault> {
    let open = |id| {
        PartitionTables::open(
            store.partition(id)?,
            PartitionState::new(id, map.clone()),
            0,
        )
    };
    let mut all: Vec<PartitionTables> = map.all().map(open).collect::<Result<_, _>>()?;
    for tables in &mut all {
        let now = tables.partition().clock;
        apply(tables, now, Command::Route(map.clone()))?;
    }
    loop {
        let lanes = all
            .iter()
            .map(Tables::partition)
            .flat_map(|it| it.sent.keys().map(|target| (it.id, *target)));
        let mut is_done = true;
        for (source, target) in Vec::from_iter(lanes) {
            while deliver_some(&mut all, source, target)? {
                is_done = false;
            }
        }
        if is_done {
            return Ok(all.iter().map(|it| it.partition().clone()).collect());
        }
    }
}

/// Delivers the next messages of a lane. Returns whether there were any.
fn deliver_some(
    all: &mut [PartitionTables],
    source: PartitionId,
    target: PartitionId,
) -> Result<bool, TableFault> {
    let (sender, receiver) = (usize::from(source.0), usize::from(target.0));
    let Some((delivery, part)) = outbox::next(&mut all[sender], target, 0)? else {
        return Ok(false);
    };
    let (now, first) = (all[sender].partition().clock, delivery.first);
    match apply(&mut all[receiver], now, delivery.into())?.reply {
        Reply::Received { through } if through >= first => {
            all[sender].remove_outbox(target, part.delivered(through))
        }
        _ => {
            return Err(fault(
                format!("outbox of partition {source}"),
                format!("partition {target} lacks the messages before number {first}"),
            ));
        }
    }
    all[receiver].write_through()?;
    all[sender].write_through()?;
    Ok(true)
}

/// Writes rows to the new partitions.
struct Writer {
    count: PartitionCount,
    targets: Vec<(Arc<dyn Rows>, RowBatch)>,
    /// Number of the tombstones so far.
    tombstones: u64,
}

impl Writer {
    fn copy(&mut self, source: PartitionId, rows: &dyn Rows) -> Result<(), TableFault> {
        let view = rows.view()?;
        let mut cursor = view.walk(Vec::new()..vec![u8::MAX])?;
        while let Some((key, value)) = cursor.row() {
            let added = self.add(source, key, value);
            if let Some(target) =
                added.map_err(|corrupt| fault(format!("partition {source}"), corrupt))?
            {
                let (rows, batch) = &mut self.targets[target];
                if batch.bytes() >= BATCHES_BYTES / usize::from(self.count.get()) {
                    rows.write(std::mem::take(batch))?;
                }
            }
            cursor.advance()?;
        }
        Ok(())
    }

    /// Adds a row to the batch of its new partition. Returns the index of that, unless the row is left out.
    fn add(
        &mut self,
        source: PartitionId,
        key: &[u8],
        value: &[u8],
    ) -> Result<Option<usize>, Corrupt> {
        let is_rebuilt = Kind::of(key).is_some_and(|it| Kind::OF_WAITING_WORK.contains(&it));
        let Some(owner) = keys::owner(key)?.filter(|_| !is_rebuilt) else {
            return Ok(None);
        };
        // The rows about blobs belong to no instance, and are looked for in all partitions.
        let is_about_blobs = owner.id.as_str().is_empty();
        let target = match is_about_blobs {
            true => usize::from(source.0 % self.count.get()),
            false => usize::from(self.count.partition_of(owner.hub, &owner.id).0),
        };
        let batch = &mut self.targets[target].1;
        if is_about_blobs && let (_, List::Tombstones, number) = keys::list::decode(key)? {
            let mut row = records::decode_list_row(Bytes::copy_from_slice(value))?;
            if let ListRow::Blob(tombstone) = &mut row {
                // All messages have arrived.
                tombstone
                    .sharers
                    .iter_mut()
                    .for_each(|sharer| sharer.sent = 0);
            }
            self.tombstones += 1;
            let key = keys::list::encode(
                &owner,
                List::Tombstones,
                blobs::renumbered(number, self.tombstones),
            );
            batch.put_with(&key, |out| records::put_list_row(&row, out));
        } else {
            batch.put(key, value);
        }
        Ok(Some(target))
    }
}
