//! Tests of when delivered messages leave the outbox.

use longhaul_engine::message::MessageBody;

use longhaul_engine::message::Message;

use super::*;
use crate::Config;
use crate::testing::{Node, key, until};

#[tokio::test(start_paused = true)]
async fn one_entry_removes_the_messages_for_all_targets() {
    let node = Node::with_partitions(Config::default(), 8).await;
    let partition = node.partition();
    let targets: Vec<_> = (1..8).map(PartitionId).collect();
    partition
        .shared
        .with_leader(|leader, tables, notifications| {
            for target in &targets {
                let body = MessageBody::Event(bytes::Bytes::new());
                let count = tables.partition().map.first();
                let mut keys = (0..).map(|number: u32| key(&number.to_string()));
                let key = keys.find(|it| count.partition_of(it.hub, &it.id) == *target);
                tables.partition_mut().sent.insert(*target, 1);
                tables.put_outbox(
                    *target,
                    1,
                    Message {
                        target: key.expect("endless"),
                        body,
                    },
                );
                leader.outbox.insert(*target, Timestamp::EPOCH);
            }
            notifications.outbox = true;
            Ok(())
        });
    let (before, began) = (
        partition.group().last_written(),
        tokio::time::Instant::now(),
    );
    until(|| partition.diagnostics().stats().outboxes == 0).await;
    assert!(began.elapsed() >= ACK_DELAY);
    assert_eq!(partition.group().last_written(), before + 1);
    for target in targets {
        let left = partition.shared.tables().outbox(target, 0, 1);
        assert_eq!(left.expect("readable"), []);
        let received = node.partitions.hosted(target).expect("hosted");
        assert_eq!(
            received.shared.tables().partition().received[&PartitionId(0)],
            1
        );
    }
    node.partitions.stop().await;
}
