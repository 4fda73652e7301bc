//! Bugs in the surroundings of a cluster's node: its store, and its transport to other partitions.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::TableFault;
use longhaul_engine::outbox::Delivery;
use longhaul_engine::tables::PartitionState;
use longhaul_partition::{OutboxTransport, ProposeError};
use longhaul_storage::PartitionTables;
use longhaul_storage::keys::Kind;
use longhaul_storage::rows::{CompleteRows, Halves, Rows, StagedRows, Store};
use longhaul_types::{PartitionCount, PartitionId};
use parking_lot::Mutex;

use super::splits::{AnyRange, SabotagedHalves};
use super::{Sabotage, sabotaged};
use crate::clients::key_of;
use crate::disk::Disk;
use crate::node::DATA;
use crate::trace_event::{TraceEvent, View};
use crate::world::World;

/// Adds the bug of `sabotage` to the transport to other partitions, if it is a bug of the transport.
pub(crate) fn outbox_transport(
    sabotage: Sabotage,
    outbox_transport: Arc<dyn OutboxTransport>,
) -> Arc<dyn OutboxTransport> {
    match sabotage {
        Sabotage::SentAgain | Sabotage::NeverSent | Sabotage::SentInReverse => {
            Arc::new(BadCourier {
                sabotage,
                outbox_transport,
                ways: Arc::default(),
            })
        }
        Sabotage::OutdatedDelivery => Arc::new(AnyRange(outbox_transport)),
        _ => outbox_transport,
    }
}

/// A transport that repeats, drops or reverses messages. It renumbers them, so that the target does not notice.
struct BadCourier {
    sabotage: Sabotage,
    outbox_transport: Arc<dyn OutboxTransport>,
    ways: Arc<Mutex<BTreeMap<(PartitionId, PartitionId), Way>>>,
}

#[derive(Clone, Copy, Default)]
struct Way {
    deliveries: u64,
    /// How far the target's message numbers are ahead of the source's.
    ahead: i64,
}

/// One delivery in this many is repeated or dropped.
const BAD_ONE_IN: u64 = 3;

impl OutboxTransport for BadCourier {
    fn deliver(&self, mut delivery: Delivery) -> BoxFuture<'static, Result<u64, ProposeError>> {
        let Delivery {
            source,
            target,
            first,
            ..
        } = delivery;
        let (sabotage, outbox_transport) = (self.sabotage, self.outbox_transport.clone());
        let ways = self.ways.clone();
        async move {
            let mut way = ways
                .lock()
                .get(&(source, target))
                .copied()
                .unwrap_or_default();
            way.deliveries += 1;
            let count = i64::try_from(delivery.messages.len()).expect("few");
            let bad = way.deliveries.is_multiple_of(BAD_ONE_IN);
            if sabotage == Sabotage::SentInReverse {
                delivery.messages.reverse();
            }
            let through = first + delivery.messages.len() as u64 - 1;
            let reply = match sabotage {
                Sabotage::NeverSent if bad => {
                    way.ahead -= count;
                    through
                }
                _ => {
                    let at = first.saturating_add_signed(way.ahead);
                    let received = outbox_transport
                        .deliver(Delivery {
                            first: at,
                            ..delivery.clone()
                        })
                        .await?;
                    let reply = received.saturating_add_signed(-way.ahead);
                    if sabotage == Sabotage::SentAgain && bad {
                        let again = outbox_transport
                            .deliver(Delivery {
                                first: received + 1,
                                ..delivery
                            })
                            .await;
                        way.ahead += again.map_or(0, |_| count);
                    }
                    reply
                }
            };
            ways.lock().insert((source, target), way);
            Ok(reply)
        }
        .boxed()
    }
}

/// Returns an instance as stored by a replica that does not lead.
pub(crate) fn view_of_a_follower(world: &World, instance: &str) -> Option<View> {
    let key = key_of(instance);
    let count = PartitionCount::new(world.plan().partitions)?;
    let id = count.partition_of(key.hub, &key.id);
    let leader = world.leader(id)?.node;
    let follower = if leader == 1 { 1 } else { 0 };
    let rows = world.machine(follower).disk.store.partition(id).ok()?;
    let tables = PartitionTables::open(rows, PartitionState::new(id, count), 0).ok()?;
    let view = tables.read(&key).view().ok()??;
    let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
    Some(View {
        execution: view.execution.to_string(),
        status: view.status,
        input: view.input.map(text).unwrap_or_default(),
        output: view.output.map(text),
    })
}

/// Gives an empty disk the identity of another one, as if its node had not written a log yet.
pub(crate) fn copy_identity(from: &Disk, to: &Disk) {
    let [identity, record] =
        ["identity.json", "founding.json"].map(|name| Path::new(DATA).join(name));
    let text = String::from_utf8(from.files.content(&identity)).expect("JSON");
    to.files.replace(
        &identity,
        text.replace("\"has_log\": true", "\"has_log\": false")
            .into(),
    );
    to.files.replace(&record, from.files.content(&record));
}

/// A store that may install only some rows of a snapshot.
pub(crate) struct SabotagedStore {
    pub(crate) world: World,
    /// The host that it belongs to.
    pub(crate) node: u64,
    pub(crate) inner: Arc<dyn Store>,
}

impl Store for SabotagedStore {
    fn partition(&self, partition: PartitionId) -> Result<Arc<dyn Rows>, TableFault> {
        let rows = self.inner.partition(partition)?;
        Ok(sabotaged(self.world.sabotage(), rows))
    }

    fn stage(&self, partition: PartitionId) -> Result<Box<dyn StagedRows>, TableFault> {
        Ok(Box::new(Staged {
            world: self.world.clone(),
            replica: (self.node, partition),
            inner: self.inner.stage(partition)?,
            taken: 0,
        }))
    }

    fn halves(
        &self,
        parent: PartitionId,
        child: PartitionId,
    ) -> Result<Box<dyn Halves>, TableFault> {
        Ok(Box::new(SabotagedHalves(
            self.world.sabotage(),
            self.inner.halves(parent, child)?,
        )))
    }

    fn partitions(&self) -> Result<Vec<PartitionId>, TableFault> {
        self.inner.partitions()
    }

    fn remove(&self, partition: PartitionId) -> Result<(), TableFault> {
        self.inner.remove(partition)
    }

    fn node_fact(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        self.inner.node_fact(key)
    }

    fn put_node_fact(&self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.inner.put_node_fact(key, value)
    }
}

struct Staged {
    world: World,
    replica: (u64, PartitionId),
    inner: Box<dyn StagedRows>,
    taken: u64,
}

impl StagedRows for Staged {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.taken += 1;
        let lost = match (self.world.sabotage(), Kind::of(key)) {
            (_, Some(Kind::Partition)) => false,
            (Sabotage::HalfSnapshot, _) => self.taken.is_multiple_of(2),
            (Sabotage::SnapshotWithoutTimers, Some(Kind::Active | Kind::Alarm)) => true,
            _ => false,
        };
        match lost {
            true => Ok(()),
            false => self.inner.put(key, value),
        }
    }

    fn finish(self: Box<Self>) -> Result<Box<dyn CompleteRows>, TableFault> {
        let Self {
            world,
            replica,
            inner,
            ..
        } = *self;
        Ok(Box::new(Complete {
            world,
            replica,
            inner: inner.finish()?,
        }))
    }
}

struct Complete {
    world: World,
    replica: (u64, PartitionId),
    inner: Box<dyn CompleteRows>,
}

impl CompleteRows for Complete {
    fn install(self: Box<Self>) -> Result<Arc<dyn Rows>, TableFault> {
        let rows = self.inner.install()?;
        let (node, partition) = self.replica;
        self.world.note(TraceEvent::Installed {
            node,
            partition: partition.0,
        });
        Ok(sabotaged(self.world.sabotage(), rows))
    }
}
