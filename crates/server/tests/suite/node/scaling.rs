//! KEDA's part towards a node and a cluster: its calls, in its order.

use std::time::Duration;

use futures::future::try_join_all;
use longhaul_client::Client;
use longhaul_config::{Config, Label, Peer};
use longhaul_config::{ListenAddress, OptionalAddress};
use longhaul_proto::keda::external_scaler_client::ExternalScalerClient;
use longhaul_proto::keda::{GetMetricsRequest, IsActiveResponse, ScaledObjectRef};
use longhaul_proto::sidecar::{CreateInstanceRequest, GetWorkItemsRequest};
use longhaul_server::server::Server;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::node::support::{
    channel, complete_turn, connect_to, new_dir, next_turn, setup, start, start_in,
};

/// Far longer than any step of the tests takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A trigger, and the connection with which KEDA calls for it.
pub(crate) struct Keda {
    client: ExternalScalerClient<Channel>,
    reference: ScaledObjectRef,
}

impl Keda {
    /// Connects to a node, with a trigger for `orders` that has these keys, too.
    pub(crate) async fn connect(node: &Server, metadata: &[(&str, &str)]) -> Self {
        let usual = [
            ("scalerAddress", "longhaul:8080"),
            ("taskhubName", "orders"),
            ("maxConcurrentWorkItemsCount", "2"),
        ];
        let metadata = usual.iter().chain(metadata);
        let metadata = metadata.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        Self {
            client: ExternalScalerClient::new(channel(node).await),
            reference: ScaledObjectRef {
                name: "workers".to_owned(),
                namespace: "default".to_owned(),
                scaler_metadata: metadata.collect(),
            },
        }
    }

    /// Makes the calls of one poll: the target, the value, and whether there is work.
    pub(crate) async fn poll(&self) -> Result<(f64, f64, bool), Status> {
        let mut client = self.client.clone();
        let specs = client.get_metric_spec(self.reference.clone()).await?;
        let spec = specs.into_inner().metric_specs.remove(0);
        let request = GetMetricsRequest {
            scaled_object_ref: Some(self.reference.clone()),
            metric_name: spec.metric_name.clone(),
        };
        let values = client.get_metrics(request).await?.into_inner();
        let value = &values.metric_values[0];
        assert_eq!(value.metric_name, spec.metric_name);
        let active = client.is_active(self.reference.clone()).await?;
        Ok((
            spec.target_size_float,
            value.metric_value_float,
            active.into_inner().result,
        ))
    }

    pub(crate) async fn stream(&self) -> Result<Streaming<IsActiveResponse>, Status> {
        let mut client = self.client.clone();
        let stream = client.stream_is_active(self.reference.clone()).await?;
        Ok(stream.into_inner())
    }
}

/// Returns the next message of a stream; `None` if it ends with OK.
pub(crate) async fn next(stream: &mut Streaming<IsActiveResponse>) -> Result<Option<bool>, Status> {
    let message = timeout(TIMEOUT, stream.message()).await.expect("in time")?;
    Ok(message.map(|it| it.result))
}

async fn begin(client: &Client, id: &str) {
    begin_in(client, id, None).await;
}

async fn begin_in(client: &Client, id: &str, version: Option<&str>) {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Order".to_owned(),
        version: version.map(Into::into),
        ..CreateInstanceRequest::default()
    };
    client.start(request).await.expect("started");
}

/// Completes as many orchestrations as there are. Returns the worker's stream, which is still open.
async fn complete(client: &Client, count: usize) -> impl Send {
    let request = GetWorkItemsRequest::default();
    let mut items = client.work_items(request).await.expect("connected");
    for _ in 0..count {
        let turn = next_turn(&mut items).await.expect("open");
        complete_turn(client, turn).await;
    }
    items
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_are_wanted_from_the_first_work_item_to_the_last() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let keda = Keda::connect(&node, &[("workItemType", "Orchestration")]).await;
    let activities = Keda::connect(&node, &[("workItemType", "Activity")]).await;
    let others = Keda::connect(&node, &[("name", "Refund")]).await;
    assert_eq!(keda.poll().await.expect("a response"), (2.0, 0.0, false));
    let mut stream = keda.stream().await.expect("opened");
    assert_eq!(next(&mut stream).await.expect("open"), Some(false));
    let mut client = keda.client.clone();
    let specs = client.stream_metric_spec(keda.reference.clone()).await;
    // KEDA then relies on GetMetricSpec.
    assert_eq!(specs.expect_err("not served").code(), Code::Unimplemented);

    let orders = connect_to(&node, "orders").await;
    let began = Instant::now();
    begin(&orders, "1").await;
    assert_eq!(next(&mut stream).await.expect("open"), Some(true));
    println!(
        "the first work item was reported after {:?}",
        began.elapsed()
    );
    begin(&orders, "2").await;
    begin(&orders, "3").await;
    assert_eq!(keda.poll().await.expect("a response"), (2.0, 3.0, true));
    assert_eq!(activities.poll().await.expect("a response").1, 0.0);
    assert_eq!(others.poll().await.expect("a response").1, 0.0);

    let worker = complete(&orders, 3).await;
    // The work of the last seconds keeps the workers that took it.
    let named = Keda::connect(&node, &[("name", "order")]).await;
    for keda in [&keda, &named] {
        let (_, value, is_active) = keda.poll().await.expect("a response");
        assert!(value >= 1.0 && is_active, "{value}");
    }
    for keda in [&activities, &others] {
        assert_eq!(keda.poll().await.expect("a response"), (2.0, 0.0, false));
    }
    assert_eq!(next(&mut stream).await.expect("open"), Some(false));
    assert_eq!(keda.poll().await.expect("a response"), (2.0, 0.0, false));
    drop(worker);
    node.stop().await;
    // KEDA connects again soon after an end without an error.
    assert_eq!(next(&mut stream).await.expect("no error"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_triggers_are_rejected_with_what_to_change() {
    let dir = new_dir();
    let node = start(&dir, |config| config.hubs.dynamic = false);
    let node = node.await.expect("starts");
    for (metadata, code, expected) in [
        (
            ("taskHubName", "default"),
            Code::InvalidArgument,
            "did you mean taskhubName?",
        ),
        (
            ("maxConcurrentWorkItemsCount", "none"),
            Code::InvalidArgument,
            "such as 10",
        ),
        (
            ("taskhubName", "missing"),
            Code::NotFound,
            "longhaul hub create missing",
        ),
    ] {
        let keda = Keda::connect(&node, &[metadata]).await;
        let rejected = keda.poll().await.expect_err(expected);
        assert_eq!(rejected.code(), code, "{rejected}");
        assert!(rejected.message().contains(expected), "{rejected}");
        let rejected = keda.stream().await.expect_err(expected);
        assert_eq!(rejected.code(), code, "{rejected}");
    }
    node.stop().await;
}

/// Starts three nodes that are one cluster.
pub(super) async fn start_cluster(dirs: &[tempfile::TempDir; 3]) -> Vec<Server> {
    start_lingering_cluster(dirs, Duration::ZERO).await
}

/// Starts three nodes, of which the first has this `linger`.
pub(super) async fn start_lingering_cluster(
    dirs: &[tempfile::TempDir; 3],
    mut linger: Duration,
) -> Vec<Server> {
    let mut held = Vec::new();
    let mut peers = Vec::new();
    for nth in 1..=dirs.len() {
        let socket = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let port = socket.local_addr().expect("bound").port();
        held.push(socket);
        peers.push(Peer {
            name: format!("node-{nth}"),
            address: ListenAddress {
                host: "127.0.0.1".to_owned(),
                port,
            },
        });
    }
    drop(held);
    let nodes = dirs.iter().zip(&peers).map(|(dir, peer)| {
        let peers = peers.clone();
        let setup = setup(dir, move |config: &mut Config| {
            config.cluster.name = Label(Some(peer.name.clone()));
            config.listen.peers = OptionalAddress::On(peer.address.clone());
            config.cluster.peers = peers;
            config.cluster.replicas = 3;
        });
        let mut setup = setup.expect("valid");
        setup.linger = std::mem::take(&mut linger);
        setup.grace = setup.grace.max(setup.linger);
        Server::start(setup)
    });
    try_join_all(nodes).await.expect("they form a cluster")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_of_a_cluster_responds_for_the_whole_task_hub() {
    const INSTANCES: usize = 12;
    let dirs = [new_dir(), new_dir(), new_dir()];
    let nodes = start_cluster(&dirs).await;
    let mut triggers = Vec::new();
    let mut streams = Vec::new();
    for node in &nodes {
        let keda = Keda::connect(node, &[]).await;
        let mut stream = keda.stream().await.expect("opened");
        assert_eq!(next(&mut stream).await.expect("open"), Some(false));
        triggers.push(keda);
        streams.push(stream);
    }
    let orders = connect_to(&nodes[0], "orders").await;
    let began = Instant::now();
    begin(&orders, "0").await;
    for stream in &mut streams {
        assert_eq!(next(stream).await.expect("open"), Some(true));
    }
    println!("all nodes reported it after {:?}", began.elapsed());
    for id in 1..INSTANCES {
        begin(&orders, &id.to_string()).await;
    }
    for keda in &triggers {
        let found = keda.poll().await.expect("a response");
        assert_eq!(found, (2.0, 12.0, true));
    }
    let worker = complete(&orders, INSTANCES).await;
    for keda in &triggers {
        let (_, value, is_active) = keda.poll().await.expect("a response");
        assert!(value >= 1.0 && is_active, "{value}");
    }
    drop(worker);
    for (keda, stream) in triggers.iter().zip(&mut streams) {
        assert_eq!(next(stream).await.expect("open"), Some(false));
        let found = keda.poll().await.expect("a response");
        assert_eq!(found, (2.0, 0.0, false));
    }
    futures::future::join_all(nodes.into_iter().map(Server::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_for_a_version_sees_only_that_version_on_every_node() {
    let dirs = [new_dir(), new_dir(), new_dir()];
    let nodes = start_cluster(&dirs).await;
    let idle = Keda::connect(&nodes[1], &[("version", "0.9")]).await;
    let old = Keda::connect(&nodes[2], &[("version", "1.0")]).await;
    let plain = Keda::connect(&nodes[0], &[("unversioned", "true")]).await;
    let orders = connect_to(&nodes[0], "orders").await;
    for id in 0..12 {
        begin_in(&orders, &format!("new-{id}"), Some("2.0")).await;
    }
    begin(&orders, "plain").await;
    let mut stream = old.stream().await.expect("opened");
    assert_eq!(next(&mut stream).await.expect("open"), Some(false));
    for id in ["old-1", "old-2"] {
        begin_in(&orders, id, Some("1.0")).await;
    }
    assert_eq!(next(&mut stream).await.expect("open"), Some(true));
    for node in &nodes {
        let new = Keda::connect(node, &[("version", "2.0")]).await;
        assert_eq!(new.poll().await.expect("a response"), (2.0, 12.0, true));
    }
    assert_eq!(old.poll().await.expect("a response"), (2.0, 2.0, true));
    assert_eq!(plain.poll().await.expect("a response"), (2.0, 1.0, true));

    // Recently finished work also counts only for its own version.
    let worker = complete(&orders, 15).await;
    assert!(old.poll().await.expect("a response").2);
    assert_eq!(idle.poll().await.expect("a response"), (2.0, 0.0, false));
    drop(worker);
    futures::future::join_all(nodes.into_iter().map(Server::stop)).await;
}
