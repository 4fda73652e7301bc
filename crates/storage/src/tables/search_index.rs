//! Maintains the [search index](keys::search) of instances by name and tag.
//!
//! Entries do not include the status, so they are normally written once, and deleted with their instance. The index is derived
//! data that each replica builds at its own pace. It exists from [`SearchIndex::LEVEL_MIN`] on.
//!
//! To index existing instances, each checkpoint walks a slice of the index by creation. It walks backward, so that new instances
//! cannot keep it from finishing. The row [`keys::search::STATE`] holds the key below which the walk continues, and is empty once the
//! index is complete.

use std::collections::BTreeSet;

use bytes::Bytes;
use longhaul_engine::{Instance, InstanceKey, TableFault};
use longhaul_types::FeatureLevel;

use super::cache::FrozenRecord;
use super::record::Record;
use crate::fault::fault;
use crate::keys::search::{Field, STATE, Term};
use crate::keys::{self, Kind};
use crate::rows::{RowBatch, Rows, RowsView};
use crate::waiting::Slice;

/// The name of the index in faults.
const INDEX: &str = "search index";

/// Number of a slice's rows that one instance counts as, because its record is a random read.
const ROWS_PER_INSTANCE: usize = 4;

/// Bytes of records after which a slice of the build ends early.
const SLICE_BYTES: usize = 8 << 20;

/// The build pauses while a split has the rows of this many slices left to copy.
const UNCOPIED_SLICES_MAX: usize = 8;

/// The progress of a partition's search index.
#[derive(Clone)]
pub(crate) struct SearchIndex {
    /// Instances below this key in the index by creation may lack their entries.
    unbuilt_below: Vec<u8>,
}

impl SearchIndex {
    /// The level from which checkpoints maintain the index. Rows below it must have none: they can reach a node of the previous
    /// release, which would leave the index stale until the level rises, and then trust it.
    pub(super) const LEVEL_MIN: FeatureLevel = FeatureLevel::V0_5;

    /// Creates the progress from the value of the state row, if there is one.
    pub(crate) fn from_state(state: Option<Bytes>) -> Self {
        Self {
            unbuilt_below: state.map_or_else(|| Kind::Created.range().end, |it| it.to_vec()),
        }
    }

    /// Adds the state row of a complete index to a batch.
    pub(crate) fn mark_complete(batch: &mut RowBatch) {
        batch.put(STATE, &[]);
    }

    /// Returns whether every stored instance is indexed.
    pub(crate) fn is_complete(&self) -> bool {
        self.unbuilt_below.is_empty()
    }

    /// Returns whether some existing instances have been indexed, but not all.
    pub(super) fn is_partly_built(&self) -> bool {
        !self.is_complete() && self.unbuilt_below < Kind::Created.range().end
    }

    /// Returns whether a checkpoint would have work to do even without changed records.
    pub(super) fn has_upkeep(&self, level: FeatureLevel) -> bool {
        level >= Self::LEVEL_MIN && !self.is_complete()
    }

    /// Adds the index changes for `records`, which must be sorted by key, and the next slice of the build to a checkpoint's batch.
    pub(super) fn update(
        &mut self,
        rows: &dyn Rows,
        records: &[FrozenRecord],
        slice: Slice,
        batch: &mut RowBatch,
    ) -> Result<(), TableFault> {
        // A status change can move an instance to where the build has already been, so it gets all its entries.
        let is_building = !self.is_complete();
        let (mut removed, mut added) = (Vec::new(), Vec::new());
        for frozen in records.iter().filter(|it| !it.key.id.is_entity()) {
            let key = &frozen.key;
            let previous = frozen.previous.clone().map(|it| Record::decode(key, it));
            let previous = previous.transpose()?;
            let old = previous.as_ref().and_then(Record::as_instance);
            let new = frozen.record.as_ref().and_then(Record::as_instance);
            let is_unchanged = old
                .zip(new)
                .is_some_and(|(old, new)| has_same_entries(old, new));
            if !is_unchanged {
                removed.extend(old.into_iter().flat_map(|it| entries(key, it)));
            }
            if !is_unchanged || is_building {
                added.extend(new.into_iter().flat_map(|it| entries(key, it)));
            }
        }
        if is_building && slice.uncopied_rows / UNCOPIED_SLICES_MAX < slice.rows {
            let limit = slice.rows.div_ceil(ROWS_PER_INSTANCE);
            self.build(&*rows.view()?, records, limit, &mut added)?;
            batch.put(STATE, &self.unbuilt_below);
        }
        added.sort_unstable();
        removed.retain(|entry| added.binary_search(entry).is_err());
        removed.sort_unstable();
        removed.iter().for_each(|entry| batch.delete(entry));
        added.iter().for_each(|entry| batch.put(entry, &[]));
        Ok(())
    }

    /// Collects the entries of the next `limit` instances, except those that the checkpoint changes.
    fn build(
        &mut self,
        view: &dyn RowsView,
        changed: &[FrozenRecord],
        limit: usize,
        added: &mut Vec<Vec<u8>>,
    ) -> Result<(), TableFault> {
        let mut cursor = view.walk_back(Kind::Created.range().start..self.unbuilt_below.clone())?;
        let (mut count, mut bytes) = (0, 0);
        while let Some((row, _)) = cursor.row() {
            if count == limit || bytes >= SLICE_BYTES {
                return Ok(());
            }
            let entry = keys::index::decode(Kind::Created, row)
                .map_err(|corrupt| fault("index entry", corrupt))?;
            let key = InstanceKey::new(entry.hub, entry.id);
            if changed.binary_search_by(|it| it.key.cmp(&key)).is_err()
                && let Some(outline) = view.get_outline(&keys::instance::record(&key))?
            {
                bytes += outline.len();
                if let Record::Instance(instance) = Record::decode(&key, outline)? {
                    added.extend(entries(&key, &instance));
                }
            }
            count += 1;
            self.unbuilt_below = row.to_vec();
            cursor.advance()?;
        }
        self.unbuilt_below.clear();
        Ok(())
    }
}

/// Returns the keys of an instance's entries.
fn entries<'a>(key: &'a InstanceKey, instance: &'a Instance) -> impl Iterator<Item = Vec<u8>> + 'a {
    let tags = instance.tags.as_deref().into_iter().flatten();
    tags.map(|(tag, value)| Term::new(Field::Tag(tag), value))
        .chain([Term::new(Field::Name, &instance.name)])
        .map(move |term| keys::search::encode(key, term, instance.created_at))
}

fn has_same_entries(old: &Instance, new: &Instance) -> bool {
    old.created_at == new.created_at && old.name == new.name && old.tags == new.tags
}

/// Checks that every entry belongs to a record, and that the built part of the index lacks none. Reads all instances.
pub(super) fn verify(view: &dyn RowsView, level: FeatureLevel) -> Result<(), TableFault> {
    let mut stored = BTreeSet::new();
    let mut cursor = view.walk(Kind::Search.range())?;
    while let Some((row, _)) = cursor.row() {
        stored.insert(row.to_vec());
        cursor.advance()?;
    }
    if stored.is_empty() {
        return Ok(());
    }
    if level < SearchIndex::LEVEL_MIN {
        return Err(fault(INDEX, "it exists below the level that maintains it"));
    }
    stored.remove(STATE);
    let index = SearchIndex::from_state(view.get(STATE)?);
    let mut cursor = view.walk(Kind::Instance.range())?;
    while let Some((row, value)) = cursor.row() {
        let key = keys::instance::decode(Kind::Instance, row)
            .map_err(|corrupt| fault("instance", corrupt))?;
        if let Record::Instance(instance) = Record::decode(&key, Bytes::copy_from_slice(value))? {
            let (status, at) = (instance.effective_status(), instance.created_at.into());
            let by_creation = keys::index::encode(Kind::Created, key.hub, status, at, &key.id);
            for entry in BTreeSet::from_iter(entries(&key, &instance)) {
                if !stored.remove(&entry) && by_creation >= index.unbuilt_below {
                    return Err(fault(INDEX, format!("an entry of {key:?} is missing")));
                }
            }
        }
        cursor.advance()?;
    }
    match stored.first() {
        Some(entry) => Err(fault(
            INDEX,
            format!("the entry {} matches no record", entry.escape_ascii()),
        )),
        None => Ok(()),
    }
}
