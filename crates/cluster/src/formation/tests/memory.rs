//! Clusters form over calls that get lost, while nodes start and crash at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use proptest::{collection, prelude::*};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time;

use super::{join, spec};
use crate::catalog::{Command, Join, Reply};
use crate::durable_file::{DurableFile, Sync};
use crate::formation::{
    Admitted, Begin, Call, CallFailure, ClusterMembership, DamageReport, Denied, Description,
    Formation, FormationError, FormationHandler, FormationSetup, FormationStatus,
    FormationTransport, Invitation, Peer, Settled,
};
use crate::testing::{Disk, Nodes, eventually};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// A simulated network with the handlers of all nodes that run.
#[derive(Clone, Default)]
struct Net(Arc<Mutex<Wires>>);

#[derive(Default)]
struct Wires {
    handlers: BTreeMap<Box<str>, Arc<FormationHandler>>,
    /// Percentage of requests, and of responses, that are lost.
    lost: u64,
    random: u64,
}

impl Net {
    fn chance(&self) -> bool {
        let mut wires = self.0.lock();
        wires.random = wires
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (wires.random >> 33) % 100 < wires.lost
    }

    /// Calls a node. The request or the response may be lost.
    fn call<T: Send + 'static>(
        &self,
        address: &str,
        respond: impl FnOnce(
            Arc<FormationHandler>,
        ) -> futures::future::BoxFuture<'static, Result<T, Denied>>
        + Send
        + 'static,
    ) -> Call<T> {
        let (net, address) = (self.clone(), Box::<str>::from(address));
        let lost = || CallFailure::Unreachable("lost".to_owned());
        async move {
            // tidy: the clock is paused; this is the latency of a packet.
            time::sleep(Duration::from_millis(3)).await;
            let handler = net.0.lock().handlers.get(&address).cloned();
            let Some(handler) = handler.filter(|_| !net.chance()) else {
                return Err(lost());
            };
            let response = respond(handler).await;
            if net.chance() {
                return Err(lost());
            }
            response.map_err(CallFailure::from)
        }
        .boxed()
    }
}

impl FormationTransport for Net {
    fn describe(&self, address: &str) -> Call<Description> {
        self.call(address, |handler| {
            async move { Ok(handler.describe()) }.boxed()
        })
    }

    fn invite(&self, address: &str, invitation: Invitation) -> Call<()> {
        self.call(address, |handler| {
            async move { handler.accept_invitation(invitation) }.boxed()
        })
    }

    fn join(&self, address: &str, join: Join) -> Call<Admitted> {
        self.call(address, |handler| {
            async move { handler.admit(join).await }.boxed()
        })
    }

    fn confirm_rebuild(&self, address: &str, report: DamageReport) -> Call<Vec<Peer>> {
        self.call(address, |handler| {
            async move { handler.confirm_rebuild(report).await }.boxed()
        })
    }
}

/// A node's directory, and its process if it runs.
struct Node {
    name: &'static str,
    peers: Vec<&'static str>,
    directory: TempDir,
    /// Id of the data directory, and of the cluster that this node would found.
    id: u8,
    begin: Begin,
    running: Option<(Formation, JoinSet<()>)>,
    settled: Arc<Mutex<Option<Result<Settled, FormationError>>>>,
}

impl Node {
    fn new(name: &'static str, id: u8) -> Self {
        Self {
            name,
            peers: NAMES.to_vec(),
            directory: tempfile::tempdir().expect("a directory"),
            id,
            begin: Begin::WithPeers,
            running: None,
            settled: Arc::default(),
        }
    }

    fn formation(&self, net: &Net, known: Option<ClusterMembership>) -> Formation {
        let peers = self.peers.iter();
        let setup = FormationSetup {
            me: join(self.name, self.id),
            peers: peers
                .map(|name| Peer {
                    name: (*name).into(),
                    address: format!("{name}:8083").into(),
                })
                .collect(),
            known,
            begin: self.begin,
            spec: spec(self.id),
            record: DurableFile::real(self.directory.path().join("formation.bin"), Sync::Never),
            transport: Arc::new(net.clone()),
        };
        Formation::new(setup).expect("a record that can be read")
    }

    fn start(&mut self, net: &Net) {
        if self.running.is_some() {
            return;
        }
        let formation = self.formation(net, None);
        let address = join(self.name, self.id).addresses.peers;
        net.0.lock().handlers.insert(address, formation.handler());
        let (mut job, settled) = (JoinSet::new(), self.settled.clone());
        *settled.lock() = None;
        let settling = formation.clone();
        job.spawn(async move {
            let outcome = settling.settle().await;
            *settled.lock() = Some(outcome);
        });
        self.running = Some((formation, job));
    }

    fn crash(&mut self, net: &Net) {
        let address = join(self.name, self.id).addresses.peers;
        net.0.lock().handlers.remove(&address);
        self.running = None;
    }

    fn wipe(&mut self, net: &Net, id: u8) {
        self.crash(net);
        *self = Self::new(self.name, id);
    }

    /// Returns the identity in the node's formation record.
    fn recorded(&self) -> Option<ClusterMembership> {
        let formation = self.formation(&Net::default(), None);
        formation.handler().describe().membership
    }

    fn settled(&self) -> Option<ClusterMembership> {
        let settled = self.settled.lock();
        let settled = settled.as_ref()?.as_ref().expect("lists are equal");
        Some(ClusterMembership {
            cluster_id: settled.cluster_id,
            node: settled.node_id,
        })
    }
}

#[derive(Clone, Debug)]
enum Event {
    Start(usize),
    Crash(usize),
    Wipe(usize),
    Pass(u64),
    Lose(u64),
}

fn event() -> impl Strategy<Value = Event> {
    let node = 0_usize..3;
    prop_oneof![
        5 => node.clone().prop_map(Event::Start),
        3 => node.clone().prop_map(Event::Crash),
        1 => node.prop_map(Event::Wipe),
        6 => prop_oneof![1_u64..10, 100_u64..2_000].prop_map(Event::Pass),
        2 => (0_u64..90).prop_map(Event::Lose),
    ]
}

/// Plays all events, then stops losing packets and checks the outcome. Returns whether a directory was wiped.
async fn happen(events: Vec<Event>, seed: u64) -> Result<bool, TestCaseError> {
    let net = Net::default();
    net.0.lock().random = seed;
    let mut nodes: Vec<Node> = NAMES
        .iter()
        .zip(1..)
        .map(|(name, id)| Node::new(name, id))
        .collect();
    let (mut ids, mut wiped) = (3, false);
    let mut clusters = BTreeSet::new();
    for event in events {
        match event {
            Event::Start(node) => nodes[node].start(&net),
            Event::Crash(node) => nodes[node].crash(&net),
            Event::Wipe(node) => {
                ids += 1;
                wiped = true;
                nodes[node].wipe(&net, ids);
            }
            Event::Lose(lost) => net.0.lock().lost = lost,
            // tidy: the clock is paused.
            Event::Pass(millis) => time::sleep(Duration::from_millis(millis)).await,
        }
        let recorded: Vec<_> = nodes.iter().filter_map(Node::recorded).collect();
        let now: BTreeSet<_> = recorded.iter().map(|it| it.cluster_id).collect();
        prop_assert!(now.len() <= 1, "two clusters: {now:?}");
        let distinct: BTreeSet<_> = recorded.iter().map(|it| it.node).collect();
        prop_assert_eq!(distinct.len(), recorded.len(), "an id given twice");
        clusters.extend(now);
    }
    prop_assert!(
        wiped || clusters.len() <= 1,
        "one after another: {clusters:?}"
    );
    if wiped {
        return Ok(true);
    }
    net.0.lock().lost = 0;
    nodes.iter_mut().for_each(|node| node.start(&net));
    for (node, id) in nodes.iter().zip(1..) {
        let settled = eventually("every node belongs to the cluster", || node.settled()).await;
        prop_assert_eq!(settled.node, NodeId(id));
        clusters.insert(settled.cluster_id);
        prop_assert_eq!(node.recorded(), Some(settled));
    }
    prop_assert_eq!(clusters, BTreeSet::from([[1; 16]]));
    Ok(false)
}

proptest! {
    #[test]
    fn there_is_never_a_second_cluster(
        events in collection::vec(event(), 0..40),
        seed in any::<u64>(),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime");
        runtime.block_on(happen(events, seed))?;
    }
}

fn three() -> Vec<Node> {
    let names = NAMES.iter().zip(1..);
    names.map(|(name, id)| Node::new(name, id)).collect()
}

/// Waits far longer than a round of calls takes.
async fn rounds() {
    // tidy: the clock is paused.
    time::sleep(Duration::from_secs(20)).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiting_node_names_the_missing_peer() {
    let net = Net::default();
    let mut nodes = three();
    nodes[0].start(&net);
    nodes[1].start(&net);
    rounds().await;
    assert!(nodes.iter().all(|node| node.recorded().is_none()));
    for node in &nodes[..2] {
        let (formation, _) = node.running.as_ref().expect("it runs");
        let status = formation.status().borrow().clone();
        let said = status.to_string();
        assert!(matches!(status, FormationStatus::Waiting(_)), "{said}");
        assert!(said.contains("c does not answer"), "{said}");
    }
    nodes[2].start(&net);
    for node in &nodes {
        eventually("a cluster", || node.settled()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_of_one_calls_no_other_node() {
    for peers in [vec![], vec!["a"]] {
        let mut node = Node::new("a", 1);
        node.peers = peers;
        let formation = node.formation(&Net::default(), None);
        let settled = formation.settle().now_or_never().expect("at once");
        let settled = settled.expect("settled");
        assert_eq!((settled.cluster_id, settled.node_id), ([1; 16], NodeId(1)));
        let first = settled.first.expect("it begins the cluster");
        assert_eq!(first.nodes, [join("a", 1)]);
    }
}

#[tokio::test(start_paused = true)]
async fn different_lists_are_an_error_that_names_the_difference() {
    let net = Net::default();
    let mut nodes = three();
    nodes[1].peers = vec!["a", "b"];
    nodes.iter_mut().for_each(|node| node.start(&net));
    let outcome = nodes[0].settled.clone();
    let error = eventually("an error", || {
        let outcome = outcome.lock().take()?;
        Some(outcome.expect_err("the lists differ").to_string())
    })
    .await;
    assert!(
        error.contains("a, b, c") && error.contains("b has a, b"),
        "{error}"
    );
    assert!(nodes.iter().all(|node| node.recorded().is_none()));
}

#[tokio::test(start_paused = true)]
async fn the_wrong_node_at_an_address_and_a_copied_directory_found_nothing() {
    let net = Net::default();
    let mut nodes = three();
    nodes.iter_mut().for_each(|node| node.start(&net));
    {
        let mut wires = net.0.lock();
        let b = wires.handlers["b:8083"].clone();
        wires.handlers.insert("c:8083".into(), b);
    }
    rounds().await;
    assert!(nodes.iter().all(|node| node.recorded().is_none()));
    let (formation, _) = nodes[0].running.as_ref().expect("it runs");
    let said = formation.status().borrow().to_string();
    assert!(
        said.contains("c is expected at c:8083, but there is b"),
        "{said}"
    );

    let net = Net::default();
    let mut nodes = three();
    nodes[2].id = 2;
    nodes.iter_mut().for_each(|node| node.start(&net));
    let outcome = nodes[0].settled.clone();
    let error = eventually("an error", || outcome.lock().take()).await;
    let error = error.expect_err("one directory, two nodes");
    assert!(
        matches!(error, FormationError::SameDirectory(..)),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_identity_and_the_formation_record_must_agree() {
    let net = Net::default();
    let mut nodes = three();
    nodes.iter_mut().for_each(|node| node.start(&net));
    let b = eventually("a cluster", || nodes[1].settled()).await;
    nodes[1].crash(&net);
    let again = nodes[1].formation(&net, Some(b)).settle().await;
    let again = again.expect("it is what it was");
    assert_eq!((again.cluster_id, again.node_id), (b.cluster_id, b.node));
    assert_eq!(again.first.expect("one of the first").nodes.len(), 3);

    let other = ClusterMembership {
        cluster_id: [9; 16],
        ..b
    };
    let setup = |known| {
        let record = nodes[1].directory.path().join("formation.bin");
        Formation::new(FormationSetup {
            me: join("b", 2),
            peers: Vec::new(),
            known,
            begin: Begin::WithPeers,
            spec: spec(2),
            record: DurableFile::real(record, Sync::Never),
            transport: Arc::new(net.clone()),
        })
    };
    let rejected = setup(Some(other)).map(drop).expect_err("another cluster");
    assert!(
        matches!(rejected, FormationError::OtherRecord { .. }),
        "{rejected}"
    );
    let path = nodes[1].directory.path().join("formation.bin");
    std::fs::write(path, b"damaged").expect("written");
    let damaged = setup(None).map(drop).expect_err("damaged");
    assert!(matches!(damaged, FormationError::Record(_)), "{damaged}");
}

#[tokio::test(start_paused = true)]
async fn an_operator_may_begin_a_cluster_alone_and_others_join_it() {
    let net = Net::default();
    let mut nodes = three();
    let formation = {
        let mut alone = Node::new("b", 2);
        std::mem::swap(&mut alone.directory, &mut nodes[1].directory);
        let formation = Formation::new(FormationSetup {
            me: join("b", 2),
            peers: vec![],
            known: None,
            begin: Begin::Alone,
            spec: spec(2),
            record: DurableFile::real(nodes[1].directory.path().join("other.bin"), Sync::Never),
            transport: Arc::new(net.clone()),
        });
        formation.expect("new")
    };
    let settled = formation.settle().now_or_never().expect("at once");
    let first = settled.expect("settled").first.expect("it begins");
    let mut cluster = Nodes::new(first);
    cluster.start(NodeId(1)).await;
    cluster.until(1, "the catalog", |_| Some(())).await;
    formation.admit_by(cluster.at(1));
    net.0
        .lock()
        .handlers
        .insert("b:8083".into(), formation.handler());

    nodes[0].start(&net);
    let a = eventually("it has joined", || nodes[0].settled()).await;
    assert_eq!((a.cluster_id, a.node), ([2; 16], NodeId(2)));
    let (joined, _) = nodes[0].running.as_ref().expect("it runs");
    let addresses_seen = joined.addresses_seen().borrow().clone();
    assert_eq!(addresses_seen[&NodeId(1)].as_ref(), "b:8083");
}

#[tokio::test(start_paused = true)]
async fn a_wiped_directory_joins_as_another_node_when_the_old_one_is_silent() {
    let net = Net::default();
    let mut nodes = three();
    nodes.iter_mut().for_each(|node| node.start(&net));
    let mut first = None;
    for node in &nodes {
        eventually("a cluster", || node.settled()).await;
        let settled = node.settled.lock();
        let settled = settled.as_ref().and_then(|it| it.as_ref().ok());
        first = settled.expect("settled").first.clone();
    }
    let mut cluster = Nodes::new(first.expect("the first nodes"));
    for (node, id) in nodes.iter().zip(1..) {
        cluster.start(NodeId(id)).await;
        let (formation, _) = node.running.as_ref().expect("it runs");
        formation.admit_by(cluster.at(id));
    }
    cluster.until(3, "the catalog", |_| Some(())).await;

    // While the old process is up, the new node waits and reports the reason.
    nodes[2].wipe(&net, 9);
    nodes[2].start(&net);
    rounds().await;
    let (formation, _) = nodes[2].running.as_ref().expect("it runs");
    let said = formation.status().borrow().to_string();
    assert!(said.contains("the name c belongs to node 3"), "{said}");
    cluster.kill(NodeId(3));
    let new = eventually("another id", || nodes[2].settled()).await;
    assert_eq!(new.node, NodeId(4));
    cluster.disks.insert(new.node, (Disk::new(), join("c", 9)));
    cluster.start(new.node).await;
    cluster
        .until(4, "the old id leaves", |catalog| {
            let replaced = catalog.members.get(NodeId(3));
            replaced
                .is_none_or(|it| it.replaced_by == Some(NodeId(4)))
                .then_some(())
        })
        .await;
    let asked = cluster.at(4).propose(Command::Join(join("c", 9))).await;
    assert_eq!(asked, Ok(Reply::Joined(NodeId(4))));
}

#[tokio::test(start_paused = true)]
async fn a_node_of_another_cluster_at_a_listed_address_is_not_joined() {
    let net = Net::default();
    let mut production = Node::new("production", 9);
    production.peers.clear();
    production.start(&net);
    eventually("a cluster", || production.settled()).await;
    {
        let mut wires = net.0.lock();
        let reused = wires.handlers["production:8083"].clone();
        wires.handlers.insert("c:8083".into(), reused);
    }
    let mut staging = Node::new("a", 1);
    staging.start(&net);
    rounds().await;
    let (formation, _) = staging.running.as_ref().expect("it runs");
    let said = formation.status().borrow().to_string();
    assert!(
        said.contains("c is expected at c:8083, but there is production"),
        "{said}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_that_rejoins_neither_founds_a_cluster_nor_joins_another() {
    let net = Net::default();
    let mut nodes = three();
    nodes[0].begin = Begin::Rejoin([9; 16]);
    for node in &mut nodes {
        node.start(&net);
    }
    rounds().await;
    assert!(nodes.iter().all(|node| node.settled().is_none()));

    nodes[0].crash(&net);
    nodes[0].peers.clear();
    nodes[0].start(&net);
    rounds().await;
    assert_eq!(nodes[0].settled(), None, "without peers");

    nodes[1].crash(&net);
    nodes[1].begin = Begin::Alone;
    nodes[1].start(&net);
    nodes[0].crash(&net);
    nodes[0].peers = NAMES.to_vec();
    nodes[0].start(&net);
    rounds().await;
    assert!(nodes[1].settled().is_some());
    let (formation, _) = nodes[0].running.as_ref().expect("it runs");
    let status = formation.status().borrow().to_string();
    assert!(status.contains("no member of its cluster"), "{status}");
}
