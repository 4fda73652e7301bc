//! Brings the message counters of a backup's copies to the same map of partitions, so that they can be compared.

use std::collections::BTreeMap;

use longhaul_proto::admin::v1 as wire;
use longhaul_types::{PartitionId, PartitionMap};

use super::pinned::with;

/// Returns whether a copy was taken after the last split of `map`, or later.
pub(super) fn knows(copy: &wire::PartitionCopy, map: &PartitionMap) -> bool {
    copy.known_partitions >= map.count().into()
}

/// Changes the counters of the copies, which are in order, to those that they have once they follow all splits of `map`. A message
/// that a child has removed from its outbox counts as acknowledged by the partition that has sent it.
///
/// # Errors
/// A copy is from before one of its own splits, or from after a split that `map` lacks.
pub(super) fn align(
    copies: &mut [&mut wire::PartitionCopy],
    map: &PartitionMap,
) -> Result<(), String> {
    let number = |id: u32| PartitionId(id as u16);
    let mut lanes: Vec<BTreeMap<PartitionId, wire::Exchanged>> = Vec::new();
    let mut inherited = Vec::new();
    for copy in copies.iter_mut() {
        let known = copy.known_partitions;
        let unknown = || {
            map.splits()
                .filter(|(_, child)| u32::from(child.0) >= known)
        };
        if known > map.count().into() || unknown().any(|(parent, _)| parent == number(copy.id)) {
            return Err(format!(
                "partition {} was copied before or after a split that the others lack",
                copy.id
            ));
        }
        let mut exchanged =
            BTreeMap::from_iter(copy.exchanged.iter().map(|it| (number(it.partition), *it)));
        let mut of_ancestors = std::mem::take(&mut copy.inherited);
        for (parent, child) in unknown() {
            if let Some(&wire::Exchanged {
                sent, acknowledged, ..
            }) = exchanged.get(&parent)
            {
                let lane = with(&mut exchanged, child);
                (lane.sent, lane.acknowledged) = (sent, acknowledged);
            }
            let copied = of_ancestors.iter().filter(|it| number(it.target) == parent);
            of_ancestors.extend(Vec::from_iter(copied.map(|it| wire::InheritedMessages {
                target: child.0.into(),
                ..*it
            })));
        }
        lanes.push(exchanged);
        inherited.extend(of_ancestors);
    }
    for it in inherited {
        let lane = with(
            &mut lanes[usize::from(number(it.source).0)],
            number(it.target),
        );
        lane.acknowledged = lane.acknowledged.max(it.acknowledged);
    }
    for (copy, lanes) in copies.iter_mut().zip(lanes) {
        copy.exchanged = lanes.into_values().collect();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use longhaul_types::PartitionCount;

    use super::*;

    fn copy(id: u32, known_partitions: u32, exchanged: &[wire::Exchanged]) -> wire::PartitionCopy {
        wire::PartitionCopy {
            id,
            known_partitions,
            exchanged: exchanged.to_vec(),
            ..Default::default()
        }
    }

    fn lane(partition: u32, acknowledged: u64, sent: u64) -> wire::Exchanged {
        wire::Exchanged {
            partition,
            sent,
            acknowledged,
            received: 0,
        }
    }

    fn aligned(mut copies: [wire::PartitionCopy; 3]) -> Result<[Vec<wire::Exchanged>; 3], String> {
        let map = PartitionMap::new(PartitionCount::new(2).expect("valid"), [PartitionId(1)])
            .expect("valid");
        align(&mut copies.each_mut(), &map).map(|()| copies.map(|it| it.exchanged))
    }

    #[test]
    fn counters_follow_the_splits() {
        let mut child = copy(2, 3, &[]);
        child.inherited.push(wire::InheritedMessages {
            source: 1,
            target: 0,
            acknowledged: 8,
        });
        let copies = [
            copy(0, 2, &[lane(1, 3, 5)]),
            copy(1, 3, &[lane(0, 6, 9)]),
            child,
        ];
        assert_eq!(
            aligned(copies),
            Ok([
                vec![lane(1, 3, 5), lane(2, 3, 5)],
                vec![lane(0, 8, 9)],
                vec![]
            ])
        );
    }

    #[test]
    fn copies_from_both_sides_of_a_split_do_not_fit() {
        assert!(aligned([copy(0, 2, &[]), copy(1, 2, &[]), copy(2, 3, &[])]).is_err());
        assert!(aligned([copy(0, 4, &[]), copy(1, 3, &[]), copy(2, 3, &[])]).is_err());
    }
}
