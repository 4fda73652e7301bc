//! Tests of the check with real partitions and links, and a paused clock.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use longhaul_dispatch::{Capabilities, Claimed, StreamSpec, WorkerStream};
use longhaul_engine::seal::Seal;
use tokio::time::timeout;

use super::*;
use crate::claims::Encoder;
use crate::testing::{
    BYSTANDER, Cluster, HUB, NoCompletions, create, done, key, partition_of, until,
};

struct Empty;

impl Encoder for Empty {
    fn encode(&self, _: &Claimed) -> Result<Bytes, String> {
        Ok(Bytes::new())
    }
}

/// Starts a cluster in which the instance `a` waits for a worker. Also returns the leader of its partition.
async fn with_work() -> (Cluster, NodeId) {
    let cluster = Cluster::start_with(Arc::new(NoCompletions), Arc::new(Empty)).await;
    done(&cluster.router(BYSTANDER).client(&key("a")), create("a")).await;
    let leader = cluster.leader(partition_of("a")).await;
    (cluster, leader)
}

fn open(cluster: &Cluster, node: NodeId) -> WorkerStream {
    cluster.router(node).worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: None,
        capabilities: Capabilities::default(),
    })
}

async fn nothing(stream: &mut WorkerStream) {
    let claimed = timeout(Duration::from_secs(30), stream.next()).await;
    assert!(claimed.is_err(), "{claimed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_finds_the_stream_of_a_node_that_never_claims() {
    let (cluster, leader) = with_work().await;
    let bystander = cluster.router(BYSTANDER).0.cluster.as_ref();
    let bystander = bystander.expect("in a cluster");
    until(|| matches!(bystander.rpc.contacts()[&leader], Contact::Up(_))).await;
    // The link stays open, but the claims of this node forget it.
    bystander.claims.events().lost(leader);
    nothing(&mut open(&cluster, BYSTANDER)).await;

    let missed = cluster.router(leader).worker_streams().missed_work();
    let missed = Vec::from_iter(
        missed
            .iter()
            .map(|it| (&it.instance, it.stream.node, it.persists)),
    );
    assert_eq!(missed, [(&key("a"), BYSTANDER, true)]);
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_is_not_read_is_marked_on_its_own_node() {
    let (cluster, leader) = with_work().await;
    for node in [BYSTANDER, leader] {
        let (_unread, streams) = (open(&cluster, node), cluster.router(node).worker_streams());
        until(|| streams.streams(None)[0].unread_for.is_some()).await;
    }
    assert_eq!(cluster.router(leader).worker_streams().missed_work(), []);
}

#[tokio::test(start_paused = true)]
async fn a_sealed_cluster_misses_no_work() {
    let (cluster, leader) = with_work().await;
    let sealed = cluster.router(leader).set_seal(Seal::Draining).await;
    sealed.expect("committed");
    for node in [BYSTANDER, leader] {
        nothing(&mut open(&cluster, node)).await;
    }
    assert_eq!(cluster.router(leader).worker_streams().missed_work(), []);
}

#[test]
fn a_class_survives_the_way_to_another_node() {
    let class = WaitingClass {
        hub: HubId(7),
        kind: WorkKind::Entity,
        name: "A".into(),
        version: Some("2".into()),
        computes_turns: Some(false),
        extensions: Extensions {
            schedules: true,
            large_payloads: false,
        },
        excluded: vec![3, 5],
    };
    assert_eq!(decode_class(encode_class(class.clone())), Some(class));
}
