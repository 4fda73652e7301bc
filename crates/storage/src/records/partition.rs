//! The single row of the partition itself, which every replica has.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use longhaul_engine::outbox::Inherited;
use longhaul_engine::requests::{Purged, RecentRequests, RequestId};
use longhaul_engine::seal::Seal;
use longhaul_engine::tables::PartitionState;
use longhaul_proto::storage::v1::{self as wire, partition_state as w};
use longhaul_types::{FeatureLevel, HubId, PartitionCount, PartitionId, PartitionMap, Timestamp};

use super::values::{out_of_range, partition_id, required, timestamp, timestamp_to_wire};
use super::{Corrupt, InstanceCounts, backup_state, envelope, instance_counts};

/// Size of a request's id.
const ID_BYTES: usize = 16;

/// A position in the log of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Term of the leader that appended the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
}

/// The replica's position in the log, and the state of the partition that belongs to no instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRow {
    /// Position of the last applied entry, whose state the rows have; `None` before the first.
    pub applied: Option<Position>,
    /// The group's membership as of `applied`. It is opaque here.
    pub membership: Option<Bytes>,
    /// The state that the engine keeps.
    pub state: PartitionState,
    /// Version of the indexes that the rows have; 0 if there are none. See [`crate::keys::index`].
    pub indexes_version: u32,
    /// Number of instances in the rows; `None` if the row was written by a release that did not count them.
    pub instance_counts: Option<InstanceCounts>,
}

/// Appends the record of the row.
pub fn put_partition_row(row: &PartitionRow, out: &mut impl BufMut) {
    let level = row.state.level;
    let row = wire::PartitionRow {
        applied: row.applied.map(position_to_wire),
        encoded_membership: row.membership.clone(),
        state: Some(state_to_wire(&row.state)),
        indexes_version: row.indexes_version,
        instance_counts: row.instance_counts.as_ref().map(instance_counts::to_wire),
    };
    if level >= FeatureLevel::V0_3 {
        envelope::put_since_0_3(&row, out);
    } else {
        envelope::put(&row, out);
    }
}

/// Decodes the record of the row.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the record.
pub fn decode_partition_row(record: Bytes) -> Result<PartitionRow, Corrupt> {
    let row: wire::PartitionRow = envelope::open(record)?;
    Ok(PartitionRow {
        applied: row.applied.map(position),
        membership: row.encoded_membership,
        state: state(required(row.state, "partition state")?)?,
        indexes_version: row.indexes_version,
        instance_counts: row
            .instance_counts
            .map(instance_counts::from_wire)
            .transpose()?,
    })
}

pub(super) fn position_to_wire(position: Position) -> wire::Position {
    wire::Position {
        term: position.term,
        index: position.index,
    }
}

pub(super) fn position(position: wire::Position) -> Position {
    Position {
        term: position.term,
        index: position.index,
    }
}

fn state_to_wire(state: &PartitionState) -> wire::PartitionState {
    let map = map_to_wire(&state.map);
    let inherited = state.inherited.iter().flat_map(|(target, parts)| {
        parts.iter().map(|it| w::Inherited {
            target: target.0.into(),
            source: it.source.0.into(),
            through: it.through,
        })
    });
    wire::PartitionState {
        partition: state.id.0.into(),
        partition_count: map.first_count,
        split_parents: map.parents,
        inherited: inherited.collect(),
        clock: Some(timestamp_to_wire(state.clock)),
        sent: numbers_to_wire(&state.sent),
        received: numbers_to_wire(&state.received),
        requests: requests_to_wire(&state.requests),
        level: level_to_wire(state.level),
        purges_blobs: state.purges_blobs.iter().map(|hub| hub.0).collect(),
        tombstones: state.tombstones,
        seal: (state.seal != Seal::Open).then(|| backup_state::seal_to_wire(state.seal)),
        upload: state.upload.as_ref().map(backup_state::mark_to_wire),
        horizon: super::horizon_to_wire(&state.horizon),
    }
}

fn state(state: wire::PartitionState) -> Result<PartitionState, Corrupt> {
    let map = map(wire::PartitionMap {
        first_count: state.partition_count,
        parents: state.split_parents,
    })?;
    let mut inherited: BTreeMap<PartitionId, Vec<Inherited>> = BTreeMap::new();
    for w::Inherited {
        target,
        source,
        through,
    } in state.inherited
    {
        let source = partition_id(source)?;
        inherited
            .entry(partition_id(target)?)
            .or_default()
            .push(Inherited { source, through });
    }
    Ok(PartitionState {
        id: partition_id(state.partition)?,
        map,
        inherited,
        clock: timestamp(state.clock, "clock")?,
        sent: numbers(state.sent)?,
        received: numbers(state.received)?,
        requests: requests(state.requests)?,
        level: level(state.level)?,
        purges_blobs: state.purges_blobs.into_iter().map(HubId).collect(),
        tombstones: state.tombstones,
        seal: backup_state::seal(state.seal.unwrap_or_default())?,
        upload: state.upload.map(backup_state::mark),
        horizon: super::horizon_from_wire(state.horizon)?,
    })
}

/// Encodes a map of partitions.
#[must_use]
pub fn map_to_wire(map: &PartitionMap) -> wire::PartitionMap {
    wire::PartitionMap {
        first_count: map.first().get().into(),
        parents: map.parents().iter().map(|id| id.0.into()).collect(),
    }
}

/// Decodes a map of partitions.
///
/// # Errors
/// [`Corrupt`] if no cluster can have these partitions.
pub fn map(
    wire::PartitionMap {
        first_count,
        parents,
    }: wire::PartitionMap,
) -> Result<PartitionMap, Corrupt> {
    let first = u16::try_from(first_count)
        .ok()
        .and_then(PartitionCount::new);
    let first = first.ok_or_else(|| out_of_range("partition count", first_count))?;
    let parents: Vec<_> = parents
        .into_iter()
        .map(partition_id)
        .collect::<Result<_, _>>()?;
    PartitionMap::new(first, parents.iter().copied())
        .ok_or_else(|| out_of_range("splits", parents.len() as i64))
}

/// Levels are numbered from 0, which is that of release 0.2. Each later protocol version has the next number.
const PROTOCOL_OF_LEVEL_0: u32 = 5;

pub(super) fn level_to_wire(level: FeatureLevel) -> i32 {
    let number = level.protocol().saturating_sub(PROTOCOL_OF_LEVEL_0);
    number.cast_signed()
}

pub(super) fn level(number: i32) -> Result<FeatureLevel, Corrupt> {
    let level = FeatureLevel::of_protocol(PROTOCOL_OF_LEVEL_0.saturating_add_signed(number));
    if level_to_wire(level) != number {
        return Err(out_of_range("feature level", number));
    }
    Ok(level)
}

fn requests_to_wire(requests: &RecentRequests) -> Vec<w::Requests> {
    let mut by_time: Vec<(Timestamp, BytesMut, Vec<w::Purged>)> = Vec::new();
    for (at, request, purge) in requests.iter() {
        if by_time.last().is_none_or(|(last, ..)| *last != at) {
            by_time.push((at, BytesMut::new(), Vec::new()));
        }
        if let Some((_, ids, purged)) = by_time.last_mut() {
            purged.extend(purge.map(|Purged { count, live }| w::Purged {
                request: (ids.len() / ID_BYTES) as u32,
                count,
                live,
            }));
            ids.put_u128(request.0);
        }
    }
    let by_time = by_time.into_iter();
    by_time
        .map(|(at, ids, purged)| w::Requests {
            at: Some(timestamp_to_wire(at)),
            ids: ids.freeze(),
            purged,
        })
        .collect()
}

fn requests(requests: Vec<w::Requests>) -> Result<RecentRequests, Corrupt> {
    let mut all = RecentRequests::default();
    for w::Requests {
        at,
        mut ids,
        purged,
    } in requests
    {
        let at = timestamp(at, "time of requests")?;
        let mut purged = purged.into_iter().peekable();
        for number in 0.. {
            if ids.is_empty() {
                break;
            }
            let id = ids.try_get_u128();
            let id = id.map_err(|_| out_of_range("bytes of requests", ids.len() as i64))?;
            let purge = purged.next_if(|it| it.request == number);
            let purge = purge.map(|w::Purged { count, live, .. }| Purged { count, live });
            all.add(at, RequestId(id), purge);
        }
    }
    Ok(all)
}

fn numbers_to_wire(numbers: &BTreeMap<PartitionId, u64>) -> BTreeMap<u32, u64> {
    numbers
        .iter()
        .map(|(partition, number)| (partition.0.into(), *number))
        .collect()
}

fn numbers(numbers: BTreeMap<u32, u64>) -> Result<BTreeMap<PartitionId, u64>, Corrupt> {
    let numbers = numbers.into_iter();
    numbers
        .map(|(partition, number)| Ok((partition_id(partition)?, number)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_keep_their_numbers_and_unknown_ones_are_rejected() {
        for (known, number) in [
            (FeatureLevel::V0_2, wire::FeatureLevel::V02),
            (FeatureLevel::V0_3, wire::FeatureLevel::V03),
            (FeatureLevel::V0_4, wire::FeatureLevel::V04),
            (FeatureLevel::V0_5, wire::FeatureLevel::V05),
            (FeatureLevel::V0_6, wire::FeatureLevel::V06),
        ] {
            assert_eq!(level_to_wire(known), i32::from(number));
            assert_eq!(level(number.into()).ok(), Some(known));
        }
        let newest = level_to_wire(FeatureLevel::CURRENT);
        assert_eq!(level(newest).ok(), Some(FeatureLevel::CURRENT));
        for unknown in [i32::MIN, -1, newest + 1, i32::MAX] {
            assert!(level(unknown).is_err(), "{unknown}");
        }
    }
}
