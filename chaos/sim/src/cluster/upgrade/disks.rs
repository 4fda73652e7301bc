//! Writes the logs of an old release, and the rows that result from them, to the disks of a cluster.
//!
//! The replicas of a partition differ in how much of the log they have, know to be committed, have applied and have purged. All entries
//! are on a majority, because clients and workers have seen them acknowledged.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::meta;
use longhaul_engine::apply;
use longhaul_engine::tables::PartitionState;
use longhaul_proto::raft::v1::entry_payload::Payload;
use longhaul_proto::raft::v1::{EntryPayload, LogPosition, Membership, Vote, VoterSet};
use longhaul_replication::initial_state;
use longhaul_storage::keys::Kind;
use longhaul_storage::records::{Position, decode_batch};
use longhaul_storage::rows::RowBatch;
use longhaul_storage::{PartitionTables, Store};
use longhaul_types::{NodeId, PartitionId};
use longhaul_wal::{Done, Entry, GroupId, GroupLog, Identity, Progress, Wal};
use prost::Message;

use super::old_release::Log;
use crate::disk::Disk;
use crate::node::DATA;
use crate::rng::Rng;
use crate::world::World;

/// The term of the old entries. It is above those in which the cluster has formed.
const TERM: u64 = 1_000;

/// One replica of an old partition. Entry 0 of its log names the voters, and the batches follow.
struct Replica<'a> {
    id: PartitionId,
    voters: &'a [NodeId],
    leader: NodeId,
    batches: &'a [Bytes],
    committed: u64,
    applied: u64,
    has_purged: bool,
    /// Whether it keeps the index of waiting work, which only release 0.4 has.
    keeps_index: bool,
}

/// Replaces the replicas of all partitions. No process may run.
pub(super) fn write(
    world: &World,
    catalog: &Catalog,
    disks: &BTreeMap<NodeId, Disk>,
    logs: &[Log],
    rng: &mut Rng,
) -> anyhow::Result<()> {
    let mut replicas: BTreeMap<NodeId, Vec<Replica<'_>>> = BTreeMap::new();
    for ((id, plan), log) in catalog.map.all().zip(&catalog.plans).zip(logs) {
        let (leader, lagging) = (rng.pick(&plan.voters), rng.pick(&plan.voters));
        for node in &plan.voters {
            let mut last = log.len() as u64;
            if *node == lagging && *node != leader {
                last = rng.between(0, last);
            }
            let some = rng.between(0, last);
            let applied = rng.pick(&[some, some, last]);
            if applied < last {
                world.count("old entries to apply");
            }
            if last < log.len() as u64 {
                world.count("old entries to replicate");
            }
            replicas.entry(*node).or_default().push(Replica {
                id,
                voters: &plan.voters,
                leader,
                batches: &log[..usize::try_from(last)?],
                committed: rng.between(applied, last),
                applied,
                has_purged: rng.percent(50),
                keeps_index: rng.percent(30),
            });
        }
    }
    for (node, replicas) in replicas {
        let disk = &disks[&node];
        let config = longhaul_wal::Config {
            segment_bytes: world.plan().segment_bytes,
            must_exist: true,
            ..longhaul_wal::Config::new(Path::new(DATA).join("wal"))
        };
        let identity = Identity {
            cluster_id: catalog.spec.cluster_id,
            node_id: node.0,
        };
        let files = Arc::new(disk.files.clone());
        let (wal, mut writer) = Wal::open_unthreaded(config, identity, files)?;
        for replica in replicas {
            let group = GroupId(meta::GROUP.0 + 1 + u32::from(replica.id.0));
            replica.write_log(&wal.group(group));
            replica.write_rows(&disk.store, catalog)?;
        }
        while matches!(writer.run_once(), Progress::Worked) {}
        writer.settle();
        drop((wal, writer));
        disk.files.kill();
    }
    Ok(())
}

impl Replica<'_> {
    fn write_log(&self, log: &GroupLog) {
        let done = || -> Done { Box::new(|written| written.expect("the disk works")) };
        let node_ids = Vec::from_iter(self.voters.iter().map(|it| it.0));
        let membership = Payload::Membership(Membership {
            voter_sets: vec![VoterSet {
                node_ids: node_ids.clone(),
            }],
            node_ids,
        });
        let batches = self.batches.iter().cloned().map(Payload::Commands);
        let payloads = std::iter::once(membership).chain(batches).map(Some);
        let entries = (0..).zip(payloads).map(|(index, payload)| Entry {
            term: position(index).term,
            index,
            payload: EntryPayload { payload }.encode_to_vec().into(),
        });
        let vote = Vote {
            term: TERM,
            node_id: self.leader.0,
            committed: true,
        };
        let encoded = |index| {
            let Position { term, index } = position(index);
            Bytes::from(LogPosition { term, index }.encode_to_vec())
        };
        log.destroy(done());
        log.append(entries.collect(), done());
        log.save_committed(encoded(self.committed));
        log.save_vote(vote.encode_to_vec().into(), done());
        if self.has_purged {
            log.purge(self.applied, encoded(self.applied), done());
        }
    }

    fn write_rows(&self, store: &dyn Store, catalog: &Catalog) -> anyhow::Result<()> {
        store.remove(self.id)?;
        let rows = store.partition(self.id)?;
        let empty = PartitionState::new(self.id, catalog.map.clone());
        let mut tables = PartitionTables::open(rows.clone(), empty, usize::MAX)?;
        let first = initial_state(self.voters.iter().copied().collect());
        tables.set_membership(&first.membership.expect("it names the voters"));
        tables.set_applied(position(0));
        for (index, batch) in (1..=self.applied).zip(self.batches) {
            let batch = decode_batch(batch.clone())?;
            for command in batch.commands {
                apply(&mut tables, batch.now, command)?;
            }
            tables.set_applied(position(index));
        }
        tables.write_through()?;
        if !self.keeps_index {
            let mut batch = RowBatch::default();
            for range in Kind::OF_WAITING_WORK.map(Kind::range) {
                batch.delete_range(&range.start, &range.end);
            }
            rows.write(batch)?;
        }
        Ok(rows.flush()?)
    }
}

fn position(index: u64) -> Position {
    let term = if index == 0 { 0 } else { TERM };
    Position { term, index }
}
