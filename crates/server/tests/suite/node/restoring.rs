//! Tests of restores into clusters of three nodes.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use futures::future::join_all;
use longhaul_client::Detail;
use longhaul_config::{Label, Peer};
use longhaul_proto::admin::v1::GetClusterRequest;
use longhaul_proto::admin::v1::admin_client::AdminClient;
use longhaul_server::server::Server;
use tempfile::TempDir;

use crate::node::operating::{on, start_orchestration, text, typed};
use crate::node::support::{channel, connect_to, findings, new_dir, start, until};

/// The directories and addresses of three nodes.
pub(crate) struct Machines {
    pub(crate) dirs: [TempDir; 3],
    peers: Vec<Peer>,
}

impl Machines {
    /// Each test has a network of its own on the loopback device, so that no other test takes its ports.
    pub(crate) fn new(network: u8) -> Self {
        let free = std::net::TcpListener::bind((std::net::Ipv4Addr::new(127, 37, network, 1), 0));
        let port = free
            .and_then(|it| it.local_addr())
            .expect("a free port")
            .port();
        let peers = (1..=3).map(|number| Peer {
            name: format!("n{number}"),
            address: format!("127.37.{network}.{number}:{port}")
                .parse()
                .expect("an address"),
        });
        Self {
            dirs: std::array::from_fn(|_| new_dir()),
            peers: peers.collect(),
        }
    }

    async fn restore(&self, node: usize, backup: &Path) {
        let data = self.dirs[node].path().join("data");
        // A new volume.
        std::fs::create_dir_all(data.join("lost+found")).expect("created");
        let words = vec![
            "restore".into(),
            text(backup),
            format!("--data={}", text(&data)),
        ];
        assert_eq!(typed(words).await, 0);
    }

    async fn try_start(&self, node: usize) -> anyhow::Result<Server> {
        start(&self.dirs[node], |config| {
            config.cluster.name = Label(Some(self.peers[node].name.clone()));
            config.cluster.peers.clone_from(&self.peers);
        })
        .await
    }

    /// Starts a node that has stopped. Its peer port closes with its last task, which can take a moment longer.
    pub(crate) async fn start_again(&self, node: usize) -> Server {
        let address = self.peers[node].address.to_string();
        until(async || std::net::TcpListener::bind(&address).ok().map(drop)).await;
        self.try_start(node).await.expect("starts")
    }

    pub(crate) async fn start(&self, nodes: &[usize]) -> Vec<Server> {
        let started = join_all(nodes.iter().map(|node| self.try_start(*node))).await;
        started
            .into_iter()
            .map(|node| node.expect("starts"))
            .collect()
    }
}

/// Returns the backup of a node with one instance.
async fn backup(dir: &TempDir) -> PathBuf {
    let node = start(dir, |config| config.cluster.partitions = 1)
        .await
        .expect("starts");
    start_orchestration(&connect_to(&node, "default").await, "Pay", "payment").await;
    let backup = dir.path().join("backup");
    std::fs::create_dir_all(backup.join("lost+found")).expect("created");
    assert_eq!(on(&node, &["backup", "create", &text(&backup)]).await, 0);
    node.stop().await;
    backup
}

/// Checks that the nodes become one cluster that has the instance three times, and stops them.
async fn check_one_cluster(nodes: Vec<Server>) {
    let cluster_of = |node: &Server| node.about().formed.get().expect("formed").cluster.clone();
    assert!(
        nodes
            .iter()
            .all(|node| cluster_of(node) == cluster_of(&nodes[0]))
    );
    assert_eq!(
        on(&nodes[0], &["cluster", "wait", "--timeout=120s"]).await,
        0
    );
    let mut admin = AdminClient::new(channel(&nodes[0]).await);
    let cluster = admin
        .get_cluster(GetClusterRequest {})
        .await
        .expect("a response");
    assert_eq!(cluster.get_ref().partitions[0].voters.len(), 3);
    for node in &nodes {
        let client = connect_to(node, "default").await;
        let found = until(async || client.get("payment", Detail::Payloads).await.ok()).await;
        assert!(found.is_some());
    }
    drop(admin);
    join_all(nodes.into_iter().map(Server::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_on_every_node_makes_one_cluster() {
    let (dir, machines) = (new_dir(), Machines::new(1));
    let backup = backup(&dir).await;
    for node in 0..3 {
        machines.restore(node, &backup).await;
    }
    check_one_cluster(machines.start(&[2, 1, 0]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_node_warns_until_the_others_have_its_data() {
    let (dir, machines) = (new_dir(), Machines::new(2));
    machines.restore(0, &backup(&dir).await).await;
    let mut nodes = machines.start(&[0]).await;
    let missing =
        "n2 and n3 of cluster.peers have never joined the cluster; partitions have 1 of 3 replicas";
    assert_eq!(findings(&nodes[0], "node-missing").await, [missing]);
    assert_eq!(
        on(&nodes[0], &["cluster", "wait", "--timeout=200ms"]).await,
        6
    );
    nodes.extend(machines.start(&[1, 2]).await);
    check_one_cluster(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_node_does_not_start_beside_a_cluster_with_other_data() {
    let (dirs, machines) = ([new_dir(), new_dir()], Machines::new(3));
    for (node, dir) in dirs.iter().enumerate() {
        machines.restore(node, &backup(dir).await).await;
    }
    let first = machines.try_start(0).await.expect("starts");
    for _ in 0..2 {
        let rejected = machines.try_start(1).await.err().expect("rejected");
        assert!(
            format!("{rejected:#}").contains("n1 belongs to cluster"),
            "{rejected:#}"
        );
    }
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_reports_a_listed_node_that_serves_another_cluster() {
    let (dir, machines) = (new_dir(), Machines::new(4));
    let backup = backup(&dir).await;
    for node in 0..2 {
        machines.restore(node, &backup).await;
    }
    let mut nodes = machines.start(&[0]).await;
    assert!(findings(&nodes[0], "second-cluster").await.is_empty());
    let without_n1 = start(&machines.dirs[1], |config| {
        config.cluster.name = Label(Some("n2".to_owned()));
        config.cluster.peers = machines.peers[1..].to_vec();
    });
    nodes.push(without_n1.await.expect("starts"));
    let found = until(async || findings(&nodes[0], "second-cluster").await.pop()).await;
    assert!(
        found.contains("the peer n2 runs, but belongs to another cluster"),
        "{found}"
    );
    join_all(nodes.into_iter().map(Server::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_its_owner_can_read_a_backup() {
    let dir = new_dir();
    let node = start(&dir, |_| {}).await.expect("starts");
    let backup = dir.path().join("backup");
    assert_eq!(on(&node, &["backup", "create", &text(&backup)]).await, 0);
    node.stop().await;
    let mode = |path: &Path| path.metadata().expect("there").permissions().mode() & 0o777;
    assert_eq!(mode(&backup), 0o700);
    for file in std::fs::read_dir(&backup).expect("listed") {
        assert_eq!(mode(&file.expect("listed").path()), 0o600);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_restored_with_another_number_of_partitions() {
    let (dir, restored) = (new_dir(), new_dir());
    let backup = backup(&dir).await;
    let words = [
        "restore",
        &text(&backup),
        "--partitions=8",
        "--data",
        &text(&restored.path().join("data")),
    ];
    assert_eq!(typed(words.map(str::to_owned).into()).await, 0);
    let node = start(&restored, |_| {}).await.expect("starts");
    let mut admin = AdminClient::new(channel(&node).await);
    let cluster = admin
        .get_cluster(GetClusterRequest {})
        .await
        .expect("a response");
    assert_eq!(cluster.get_ref().partition_count, 8);
    let found = connect_to(&node, "default")
        .await
        .get("payment", Detail::Payloads)
        .await;
    assert!(found.expect("a response").is_some());
    drop(admin);
    node.stop().await;
}
