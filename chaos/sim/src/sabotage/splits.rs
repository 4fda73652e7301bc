//! Bugs in splits.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::TableFault;
use longhaul_engine::outbox::Delivery;
use longhaul_partition::{OutboxTransport, ProposeError};
use longhaul_storage::keys::Kind;
use longhaul_storage::records::{decode_partition_row, put_partition_row};
use longhaul_storage::rows::{Halves, Operation, RowBatch, Rows};
use longhaul_storage::testing::{Alteration, Altered};

use super::Sabotage;

/// A transport that guesses the range of a target that was split, so that the source never follows the split.
pub(super) struct AnyRange(pub(super) Arc<dyn OutboxTransport>);

impl OutboxTransport for AnyRange {
    fn deliver(&self, mut delivery: Delivery) -> BoxFuture<'static, Result<u64, ProposeError>> {
        let transport = self.0.clone();
        async move {
            loop {
                match transport.deliver(delivery.clone()).await {
                    Err(ProposeError::Moved) if delivery.halvings < 16 => delivery.halvings += 1,
                    outcome => return outcome,
                }
            }
        }
        .boxed()
    }
}

/// Halves to which some rows are written wrongly.
pub(super) struct SabotagedHalves(pub(super) Sabotage, pub(super) Box<dyn Halves>);

impl Halves for SabotagedHalves {
    fn rows(&self) -> [Arc<dyn Rows>; 2] {
        let [parent, child] = self.1.rows();
        [parent, Altered::new(child, ChildRows(self.0))]
    }

    fn install(&mut self, with_child: bool) -> Result<(), TableFault> {
        self.1.install(with_child)
    }
}

struct ChildRows(Sabotage);

impl Alteration for ChildRows {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        let mut changed = RowBatch::default();
        for operation in batch.operations() {
            match (self.0, operation) {
                (Sabotage::ChildForgetsReceived, Operation::Put { key, value })
                    if Kind::of(key) == Some(Kind::Partition) =>
                {
                    let mut row =
                        decode_partition_row(Bytes::copy_from_slice(value)).expect("just encoded");
                    row.state.received.clear();
                    changed.put_with(key, |out| put_partition_row(&row, out));
                }
                (
                    Sabotage::ChildKeepsRemovedRows,
                    Operation::Delete { .. } | Operation::DeleteRange { .. },
                ) => {}
                (_, Operation::Put { key, value }) => changed.put(key, value),
                (_, Operation::Delete { key }) => changed.delete(key),
                (_, Operation::DeleteRange { from, to }) => changed.delete_range(from, to),
            }
        }
        rows.write(changed)
    }
}
