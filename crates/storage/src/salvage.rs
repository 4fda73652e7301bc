//! Reads all that is left of a damaged replica, without the instances and entities that have lost a row.
//!
//! A cursor cannot pass damage, and does not tell at which key it has failed. But it fails only if its range includes that key, so
//! a binary search over the bounds finds the *gap*: the key of a damaged value, or the range of a damaged block.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use longhaul_engine::{InstanceKey, TableFault};

use crate::damage::says_damaged;
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::{self, PartitionRow};
use crate::rows::RowsView;

/// Greater than every key.
const KEYS_END: &[u8] = &[u8::MAX];

/// Longer than every key.
const KEY_BYTES_MAX: usize = 4 << 10;

type Keys = Range<Vec<u8>>;

/// The losses of a damaged replica.
#[derive(Debug, Default)]
pub struct Lost {
    /// The instances and entities with a row that is damaged, or that would be in a damaged block.
    pub named: BTreeSet<InstanceKey>,
    /// Whether there may be more, of which no readable row has the id.
    pub has_unnamed: bool,
}

/// Passes the rows that remain to `put`, in order. The indexes are left out, and are rebuilt from the records when the rows are used.
/// Reads all rows twice.
///
/// # Errors
/// [`TableFault`] if the partition cannot do without the damaged rows, if the store is broken, or if `put` fails.
pub fn salvage(
    view: &dyn RowsView,
    mut put: impl FnMut(&[u8], &[u8]) -> Result<(), TableFault>,
) -> Result<Lost, TableFault> {
    let mut gaps = Gaps::default();
    gaps.find(view, Vec::new(), KEYS_END)?;
    for kind in [Kind::Partition, Kind::Active, Kind::Outbox] {
        if gaps.overlap(&kind.range()) {
            let reason = "the damage affects the whole partition, so only a backup can restore it";
            return Err(fault(format!("rows of kind {kind:?}"), reason));
        }
    }
    let mut lost = gaps.owners();
    for range in gaps.readable() {
        let mut cursor = view.walk(range)?;
        while let Some((key, value)) = cursor.row() {
            let owner = keys::owner(key).map_err(|corrupt| fault("key", corrupt))?;
            if let Some(owner) = owner.filter(|it| gaps.affect(it)) {
                lost.named.insert(owner);
            } else if key == keys::PARTITION {
                put(key, &without_indexes(value)?)?;
            } else if !is_index(key) {
                put(key, value)?;
            }
            cursor.advance()?;
        }
    }
    Ok(lost)
}

fn is_index(key: &[u8]) -> bool {
    Kind::of(key).is_some_and(|kind| {
        Kind::OF_WAITING_WORK.contains(&kind)
            || matches!(kind, Kind::Created | Kind::Finished | Kind::Search)
    })
}

/// Changes the partition's own row so that its indexes and counts are rebuilt.
fn without_indexes(row: &[u8]) -> Result<Vec<u8>, TableFault> {
    let row = records::decode_partition_row(Bytes::copy_from_slice(row));
    let row = PartitionRow {
        indexes_version: 0,
        instance_counts: None,
        ..row.map_err(|corrupt| fault("partition row", corrupt))?
    };
    let mut encoded = Vec::new();
    records::put_partition_row(&row, &mut encoded);
    Ok(encoded)
}

/// The ranges of keys that cannot be read, in order.
#[derive(Default)]
struct Gaps(Vec<Keys>);

impl Gaps {
    /// Adds the gaps between `from` and `end`.
    fn find(
        &mut self,
        view: &dyn RowsView,
        mut from: Vec<u8>,
        end: &[u8],
    ) -> Result<(), TableFault> {
        let fails = |from: &[u8], end: &[u8]| {
            let opened = view.walk(from.to_vec()..end.to_vec());
            opened.is_err_and(|fault| says_damaged(&fault.reason))
        };
        while from.as_slice() < end {
            let before = from.clone();
            match walk(view, &mut from, end) {
                Ok(()) => break,
                Err(fault) if !says_damaged(&fault.reason) => return Err(fault),
                Err(_) if from != before => continue,
                Err(_) => {}
            }
            let mut gap =
                boundary(|key| key <= from.as_slice() || (key < end && !fails(&from, key)));
            let is_in_block = |key: &[u8]| key < end && fails(key, &after(key));
            if is_in_block(&gap.end) {
                gap.end = boundary(|key| key <= gap.end.as_slice() || is_in_block(key)).end;
            }
            self.find(view, from, &gap.start)?;
            from = gap.end.clone();
            self.0.push(gap);
        }
        Ok(())
    }

    fn overlap(&self, range: &Keys) -> bool {
        let first = self.0.partition_point(|gap| gap.end <= range.start);
        self.0.get(first).is_some_and(|gap| gap.start < range.end)
    }

    /// Returns whether a gap may hold the record, the history or a list of `owner`. The rows about a task hub's blobs are
    /// independent of each other.
    fn affect(&self, owner: &InstanceKey) -> bool {
        let (mut prefix, own) = (keys::instance::record(owner), keys::instance::kind(owner));
        let history = (own == Kind::Instance).then_some(Kind::History);
        !owner.id.as_str().is_empty()
            && [own, Kind::List].into_iter().chain(history).any(|kind| {
                prefix[0] = kind as u8;
                keys::end_of(&prefix).is_some_and(|end| self.overlap(&(prefix.clone()..end)))
            })
    }

    /// Returns what the gaps themselves tell about the losses.
    fn owners(&self) -> Lost {
        let mut lost = Lost::default();
        for gap in &self.0 {
            if gap.end == after(&gap.start) {
                let owner = keys::owner(&gap.start).ok().flatten();
                lost.named.extend(owner.filter(|it| self.affect(it)));
            } else {
                let records = [Kind::Entity, Kind::Instance].map(Kind::range);
                let mut records = records.iter();
                lost.has_unnamed |= records.any(|it| gap.start < it.end && it.start < gap.end);
            }
        }
        lost
    }

    /// Returns the ranges between the gaps.
    fn readable(&self) -> impl Iterator<Item = Keys> {
        let starts = std::iter::once(Vec::new()).chain(self.0.iter().map(|gap| gap.end.clone()));
        let ends = self.0.iter().map(|gap| gap.start.clone());
        let ranges = starts.zip(ends.chain([KEYS_END.to_vec()]));
        ranges
            .map(|(start, end)| start..end)
            .filter(|it| !it.is_empty())
    }
}

/// Walks to `end`, and moves `from` past each row that could be read.
fn walk(view: &dyn RowsView, from: &mut Vec<u8>, end: &[u8]) -> Result<(), TableFault> {
    let mut cursor = view.walk(from.clone()..end.to_vec())?;
    while let Some((key, _)) = cursor.row() {
        *from = after(key);
        cursor.advance()?;
    }
    Ok(())
}

/// Returns the smallest key that is greater than `key`.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the range from the last key for which `is_before` holds to the first one for which it does not. Finds one byte after the
/// other.
fn boundary(is_before: impl Fn(&[u8]) -> bool) -> Keys {
    let mut key = Vec::new();
    while is_before(&after(&key)) {
        if key.len() == KEY_BYTES_MAX {
            let end = keys::end_of(&key).unwrap_or_else(|| KEYS_END.to_vec());
            return key..end;
        }
        let (mut low, mut high) = (0, u8::MAX);
        while low < high {
            let middle: u8 = high - (high - low) / 2;
            match is_before(&[key.as_slice(), &[middle]].concat()) {
                true => low = middle,
                false => high = middle - 1,
            }
        }
        key.push(low);
    }
    let end = after(&key);
    key..end
}
