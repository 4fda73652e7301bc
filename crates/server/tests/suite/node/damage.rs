//! Tests of nodes with damaged files.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::PathBuf;

use futures::future::join_all;
use longhaul_client::{Client, Detail, Reach};
use longhaul_proto::admin::v1::GetClusterRequest;
use longhaul_proto::admin::v1::admin_client::AdminClient;
use longhaul_proto::sidecar::{CreateInstanceRequest, GetWorkItemsRequest, OrchestratorResponse};
use longhaul_server::server::Server;
use tempfile::TempDir;

use crate::node::operating::{on, text, typed};
use crate::node::restoring::Machines;
use crate::node::support::{
    channel, complete_turn, connect_to, findings, new_dir, next_turn, start_in, until,
};

const ORDERS: usize = 40;

/// Returns an input that is large enough for a blob file, and does not compress much.
fn input(order: usize) -> String {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    String::from_iter((0..1_000).map(|word| format!("{:016x}", hasher.hash_one((order, word)))))
}

async fn start_order(client: &Client, order: usize) {
    let request = CreateInstanceRequest {
        instance_id: format!("order-{order}"),
        name: "Order".to_owned(),
        input: Some(input(order)),
        ..CreateInstanceRequest::default()
    };
    client.start(request).await.expect("started");
}

async fn fill(node: &Server) {
    let client = connect_to(node, "default").await;
    for order in 0..ORDERS {
        start_order(&client, order).await;
    }
}

/// Reads all orders once. Returns those that cannot be read or are missing, and checks the others.
async fn unreadable(node: &Server) -> Vec<usize> {
    let (client, mut failed) = (connect_to(node, "default").await, Vec::new());
    for order in 0..ORDERS {
        match client
            .get(&format!("order-{order}"), Detail::Payloads)
            .await
        {
            Ok(Some(state)) => assert_eq!(state.input, Some(input(order))),
            Ok(None) | Err(_) => failed.push(order),
        }
    }
    failed
}

/// Flips a bit in the largest blob file of a stopped node, and returns that file.
fn flip_bit(dir: &TempDir) -> PathBuf {
    let files = std::fs::read_dir(dir.path().join("data/state")).expect("listed");
    let paths = files.map(|file| file.expect("listed").path());
    let blobs = paths.filter(|path| path.extension().is_some_and(|it| it == "blob"));
    let largest = blobs.max_by_key(|path| path.metadata().expect("exists").len());
    let path = largest.expect("a blob file");
    let mut content = std::fs::read(&path).expect("read");
    let middle = content.len() / 2;
    content[middle] ^= 1;
    std::fs::write(&path, content).expect("written");
    path
}

async fn wait_until_available(node: &Server) {
    assert_eq!(on(node, &["cluster", "wait", "--timeout=120s"]).await, 0);
}

/// Makes the first node lead all partitions.
async fn lead_all(nodes: &[Server]) {
    wait_until_available(&nodes[0]).await;
    for name in ["n2", "n3"] {
        assert_eq!(on(&nodes[0], &["node", "drain", name]).await, 0);
    }
    until(async || {
        let mut admin = AdminClient::new(channel(&nodes[0]).await);
        let cluster = admin.get_cluster(GetClusterRequest {}).await.ok()?;
        let cluster = cluster.into_inner();
        let first = cluster.nodes.iter().find(|it| it.name == "n1")?;
        (first.partitions_led == cluster.partition_count).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_a_flipped_bit_is_rebuilt_and_no_read_fails() {
    let machines = Machines::new(11);
    let mut nodes = machines.start(&[0, 1, 2]).await;
    wait_until_available(&nodes[0]).await;
    fill(&nodes[0]).await;
    nodes.remove(0).stop().await;
    let damaged = flip_bit(&machines.dirs[0]);

    nodes.insert(0, machines.start_again(0).await);
    lead_all(&nodes).await;
    assert_eq!(unreadable(&nodes[1]).await, [0; 0]);
    until(async || (!damaged.exists()).then_some(())).await;
    wait_until_available(&nodes[0]).await;

    // The rebuilt replica has all instances, and is needed for a majority.
    lead_all(&nodes).await;
    nodes.remove(2).stop().await;
    assert_eq!(unreadable(&nodes[0]).await, [0; 0]);
    start_order(&connect_to(&nodes[0], "default").await, ORDERS).await;
    assert_eq!(findings(&nodes[0], "replica-damaged").await, [""; 0]);
    join_all(nodes.into_iter().map(Server::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_serves_the_rest_until_the_damaged_instance_is_dropped() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    fill(&node).await;
    node.stop().await;
    flip_bit(&dir);

    let node = start_in(&dir).await;
    let damaged = unreadable(&node).await;
    assert_eq!(damaged.len(), 1);
    until(async || {
        let found = findings(&node, "replica-damaged").await;
        found.iter().any(|it| it.contains(".blob")).then_some(())
    })
    .await;
    let client = connect_to(&node, "default").await;
    let again = CreateInstanceRequest {
        instance_id: format!("order-{}", damaged[0]),
        name: "Order".to_owned(),
        ..CreateInstanceRequest::default()
    };
    client.start(again).await.expect_err("it is damaged");
    let mut stream = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("opened");
    for _ in 1..ORDERS {
        complete_turn(&client, next_turn(&mut stream).await.expect("a turn")).await;
    }
    drop((stream, client));
    assert_eq!(unreadable(&node).await, damaged);
    node.stop().await;

    let data = format!("--data={}", text(&dir.path().join("data")));
    let mut words = vec!["recover".to_owned(), "--yes".to_owned(), data];
    assert_eq!(typed(words.clone()).await, 1);
    words.push("--drop-damaged".to_owned());
    assert_eq!(typed(words).await, 0);

    let node = start_in(&dir).await;
    assert_eq!(unreadable(&node).await, damaged);
    start_order(&connect_to(&node, "default").await, damaged[0]).await;
    assert_eq!(unreadable(&node).await, [0; 0]);
    assert_eq!(findings(&node, "replica-damaged").await, [""; 0]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_history_does_not_stop_the_other_instances() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    for order in 0..ORDERS {
        let id = format!("order-{order}");
        let request = CreateInstanceRequest {
            instance_id: id.clone(),
            name: "Order".to_owned(),
            ..CreateInstanceRequest::default()
        };
        client.start(request).await.expect("started");
        // So large that the history is stored apart from the record.
        let event = String::from_iter((0..3).map(|part| input(order + part * ORDERS)));
        let raised = client.raise_event(&id, "large", Some(event)).await;
        raised.expect("raised");
    }
    let opened = client.work_items(GetWorkItemsRequest::default()).await;
    let mut stream = opened.expect("opened");
    for _ in 0..ORDERS {
        let (instance_id, completion_token) = next_turn(&mut stream).await.expect("a turn");
        let waits = OrchestratorResponse {
            instance_id,
            completion_token,
            ..OrchestratorResponse::default()
        };
        let completed = client.complete_orchestration(waits).await;
        completed.expect("accepted");
    }
    drop((stream, client));
    node.stop().await;
    flip_bit(&dir);

    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    let mut woken = 0;
    for order in 0..ORDERS {
        // This fails for the damaged instance if the leader has already looked at its history.
        let id = format!("order-{order}");
        woken += usize::from(client.raise_event(&id, "go", None).await.is_ok());
    }
    assert!(woken >= ORDERS - 1, "{woken}");
    let opened = client.work_items(GetWorkItemsRequest::default()).await;
    let mut stream = opened.expect("opened");
    for _ in 1..ORDERS {
        complete_turn(&client, next_turn(&mut stream).await.expect("a turn")).await;
    }
    until(async || findings(&node, "replica-damaged").await.pop()).await;
    drop((stream, client));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn purging_an_unreadable_instance_does_not_stop_its_partition() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    for order in 0..ORDERS {
        // A purge does not read payloads, but it reads tags.
        let request = CreateInstanceRequest {
            instance_id: format!("order-{order}"),
            name: "Order".to_owned(),
            tags: [("large".to_owned(), input(order))].into(),
            ..CreateInstanceRequest::default()
        };
        client.start(request).await.expect("started");
    }
    drop(client);
    node.stop().await;
    flip_bit(&dir);

    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    let damaged = async || {
        let mut damaged = Vec::new();
        for id in (0..ORDERS).map(|order| format!("order-{order}")) {
            if client.get(&id, Detail::Payloads).await.is_err() {
                damaged.push(id);
            }
        }
        damaged
    };
    let before = damaged().await;
    assert_eq!(before.len(), 1);
    let purged = client.purge(&before[0], Reach::Instance).await;
    purged.expect_err("it is damaged");
    assert_eq!(damaged().await, before);
    drop(client);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_runs_when_the_scrub_finds_it_readable_again() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    fill(&node).await;
    node.stop().await;
    let damaged = flip_bit(&dir);

    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    let opened = client.work_items(GetWorkItemsRequest::default()).await;
    let mut stream = opened.expect("opened");
    for _ in 1..ORDERS {
        complete_turn(&client, next_turn(&mut stream).await.expect("a turn")).await;
    }
    until(async || findings(&node, "replica-damaged").await.pop()).await;
    assert_eq!(flip_bit(&dir), damaged);
    complete_turn(&client, next_turn(&mut stream).await.expect("a turn")).await;
    drop((stream, client));
    node.stop().await;
}
