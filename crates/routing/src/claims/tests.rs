//! Tests of claims between nodes, with a paused clock. Each node is the only replica of a partition of its own, and
//! therefore its leader.

mod chance;
mod fairness;
mod leaders;
mod pushes;
mod rates;
mod repeats;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Buf;
use futures::{FutureExt, StreamExt};
use longhaul_dispatch::claims::Notice;
use longhaul_dispatch::{
    AbandonDelay, Capabilities, Filters, LeaseId, NameFilter, StreamSpec, WorkerName, WorkerStream,
};
use longhaul_engine::Reply;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse};
use longhaul_partition::testing::start_single_node;
use longhaul_partition::{Config, Partition, Partitions, Setup};
use longhaul_peer::{Class, Contact, MemoryLinks, RpcHandler, RpcSetup};
use longhaul_replication::{BlockingThread, GroupConfig, GroupId, Network, RemoteConfig};
use longhaul_storage::{MemStore, PartitionTables, Store};
use longhaul_types::{NodeId, PartitionCount, PartitionId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::*;
use crate::testing::{Counting, HUB, TokioClock, create, key, log, raise, until};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

/// Size of the items of the instances whose ids begin with `large`.
const LARGE_BYTES: usize = 1 << 20;

/// Nodes that claim from each other.
struct World {
    links: MemoryLinks,
    nodes: Vec<(NodeId, Node)>,
    slow_turn_after: Duration,
}

struct Node {
    partitions: Partitions,
    rpc: RpcEndpoint,
    handler: Arc<RequestHandler>,
}

/// Handles claims. Tests can hold back the responses, and drop notices.
struct RequestHandler {
    claims: ClaimEndpoint,
    /// Number of requests from other nodes.
    asked: AtomicUsize,
    /// While true, requests are handled, but the responses are held back.
    held: watch::Sender<bool>,
    /// Number of notices of work from other nodes.
    notified: AtomicUsize,
    /// While true, these are dropped.
    loses_notices: AtomicBool,
}

impl ConnectionEvents for RequestHandler {
    fn opened(&self, node: NodeId) {
        self.claims.opened(node);
    }

    fn on_notice(&self, node: NodeId, notice: Bytes) {
        if let Ok(Notice::Ready { .. }) = wire::decode_notice(notice.clone()) {
            self.notified.fetch_add(1, Ordering::Relaxed);
            if self.loses_notices.load(Ordering::Relaxed) {
                return;
            }
        }
        self.claims.on_notice(node, notice);
    }

    fn lost(&self, node: NodeId) {
        self.claims.lost(node);
    }
}

impl RpcHandler for RequestHandler {
    fn handle(&self, caller: RpcCaller, mut request: Bytes) -> BoxFuture<'static, Bytes> {
        assert_eq!(request.get_u8(), KIND);
        self.asked.fetch_add(1, Ordering::Relaxed);
        let (response, mut held) = (self.claims.handle(caller, request), self.held.subscribe());
        async move {
            let response = response.await;
            held.wait_for(|held| !*held).await.expect("kept");
            response
        }
        .boxed()
    }

    fn caller_lost(&self, caller: RpcCallerId) {
        self.claims.caller_lost(caller);
    }
}

/// Encodes work items as text, with their kind and instance.
struct Plain;

impl Encoder for Plain {
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        match claimed.key().id.as_str() {
            "impossible" => Err("it cannot be built".to_owned()),
            id if id.starts_with("large") => Ok("x".repeat(LARGE_BYTES).into()),
            id => Ok(format!("{} of {id}", claimed.kind().name()).into()),
        }
    }
}

impl World {
    async fn start(nodes: &[NodeId]) -> Self {
        let world = Self::apart(nodes).await;
        world.meet().await;
        world
    }

    /// Runs a test that holds a turn twice: with the default timeout, and with leaders that never offer it again.
    async fn with_held_turns(test: impl AsyncFn(Self)) {
        for turn_timeout in [Config::default().slow_turn_after, Duration::ZERO] {
            let world = Self::apart_with(&[ONE, TWO], turn_timeout).await;
            world.meet().await;
            test(world).await;
        }
    }

    /// Checks that a stream gets no item, for a time in which no held turn is offered again.
    async fn nothing_yet(&self, stream: &mut WorkerStream) {
        if self.slow_turn_after.is_zero() {
            return nothing(stream).await;
        }
        let claimed = timeout(self.slow_turn_after / 3, stream.next()).await;
        assert!(claimed.is_err(), "{claimed:?}");
    }

    /// Starts nodes without links.
    async fn apart(nodes: &[NodeId]) -> Self {
        Self::apart_with(nodes, Config::default().slow_turn_after).await
    }

    async fn apart_with(nodes: &[NodeId], slow_turn_after: Duration) -> Self {
        let links = MemoryLinks::new();
        let mut started = Vec::new();
        for node in nodes {
            started.push((*node, Node::start(*node, &links, slow_turn_after).await));
        }
        let nodes = started;
        Self {
            links,
            nodes,
            slow_turn_after,
        }
    }

    async fn meet(&self) {
        let all: BTreeSet<NodeId> = self.nodes.iter().map(|(id, _)| *id).collect();
        for (id, node) in &self.nodes {
            let mut others = all.clone();
            others.remove(id);
            node.rpc.keep(others);
        }
        until(|| self.nodes.iter().all(|(_, node)| node.is_linked())).await;
    }

    fn node(&self, id: NodeId) -> &Node {
        let found = self.nodes.iter().find(|(it, _)| *it == id);
        &found.expect("started").1
    }

    /// Returns the number of requests between all nodes.
    fn asked(&self) -> usize {
        let asked = |(_, node): &(NodeId, Node)| node.handler.asked.load(Ordering::Relaxed);
        self.nodes.iter().map(asked).sum()
    }
}

impl Node {
    async fn start(node: NodeId, links: &MemoryLinks, slow_turn_after: Duration) -> Self {
        let count = PartitionCount::new(1).expect("a power of two");
        let rows = MemStore::new().partition(PartitionId(0)).expect("memory");
        let state = PartitionState::new(PartitionId(0), count);
        let tables = PartitionTables::open(rows, state, usize::MAX).expect("memory");
        let setup = Setup {
            count,
            node,
            config: Config {
                slow_turn_after,
                checkpoint_thread: BlockingThread::Caller,
                ..Config::default()
            },
            group_config: GroupConfig {
                checkpoint_thread: BlockingThread::Caller,
                ..GroupConfig::default()
            },
            network: Network::remote(node, MemoryLinks::new().of(node), RemoteConfig::default()),
            clock: Arc::new(TokioClock(Instant::now())),
            randomness: Arc::new(Counting(AtomicU64::new(node.0 << 32))),
            token_key: [5; 32],
            on_fault: Arc::new(|_, fault| panic!("{fault}")),
        };
        let log = log(node).group(GroupId(1));
        let partitions = start_single_node(setup, vec![(tables, log)]);
        let partitions = partitions.await.expect("starts");
        let claims = ClaimEndpoint::start(&partitions, Arc::new(Plain));
        let handler = Arc::new(RequestHandler {
            claims: claims.clone(),
            asked: AtomicUsize::new(0),
            held: watch::Sender::new(false),
            notified: AtomicUsize::new(0),
            loses_notices: AtomicBool::new(false),
        });
        let rpc = RpcEndpoint::start(RpcSetup {
            links: links.of(node),
            class: Class::Forward,
            handler: handler.clone(),
            events: handler.clone(),
        });
        claims.serve(&rpc);
        Self {
            partitions,
            rpc,
            handler,
        }
    }

    fn is_linked(&self) -> bool {
        let contacts = self.rpc.contacts();
        contacts.values().all(|it| matches!(it, Contact::Up(_)))
    }

    fn lose_notices(&self, loses: bool) {
        self.handler.loses_notices.store(loses, Ordering::Relaxed);
    }

    fn partition(&self) -> Partition {
        self.partitions
            .hosted(PartitionId(0))
            .expect("the only one")
    }

    async fn create(&self, id: &str) {
        let reply = self.partition().propose(create(id)).await;
        assert_eq!(reply.expect("committed"), Reply::Done);
    }

    fn stream(&self, limit: u32) -> WorkerStream {
        self.stream_of([limit; 3], None)
    }

    fn stream_of(&self, limits: [u32; 3], filters: Option<Filters>) -> WorkerStream {
        self.partitions.worker_streams().open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits,
            filters,
            capabilities: Capabilities::default(),
        })
    }

    fn out(&self) -> u64 {
        self.partitions.worker_streams().out()
    }

    fn lease(&self, claimed: &Claimed) -> LeaseId {
        let (kind, token) = (claimed.kind(), claimed.token());
        let found = self.partitions.open_token(HUB, kind, token);
        found.expect("ours")
    }

    /// Completes a turn by scheduling an activity.
    async fn respond_to_turn(&self, claimed: &Claimed) {
        let action = Action::ScheduleTask {
            name: "X".to_owned(),
            version: None,
            input: None,
            tags: Default::default(),
            trace: None,
        };
        let response = TurnResponse {
            actions: vec![Decided { id: 1, action }],
            ..TurnResponse::default()
        };
        self.complete_turn(claimed, response).await;
    }

    async fn complete_turn(&self, claimed: &Claimed, response: TurnResponse) {
        let partition = self.partition();
        let lease = partition.turn_lease(self.lease(claimed));
        let completed = partition.complete_turn(lease.expect("leased"), response);
        completed.await.expect("committed");
    }
}

fn filter(name: &str) -> NameFilter {
    NameFilter {
        name: name.to_owned(),
        versions: Vec::new(),
    }
}

/// Returns the next item of a stream. Panics if none arrives within a minute.
async fn next(stream: &mut WorkerStream) -> Claimed {
    let claimed = timeout(Duration::from_secs(60), stream.next()).await;
    claimed.expect("work").expect("nothing drains")
}

/// Checks that a stream gets no item within a minute.
async fn nothing(stream: &mut WorkerStream) {
    let claimed = timeout(Duration::from_secs(60), stream.next()).await;
    assert!(claimed.is_err(), "{claimed:?}");
}

async fn pass(time: Duration) {
    // tidy: the clock is paused.
    tokio::time::sleep(time).await;
}

/// Returns the text of an item from another node.
fn text(claimed: &Claimed) -> String {
    match claimed {
        Claimed::Encoded(item) => String::from_utf8(item.bytes.to_vec()).expect("text"),
        other => panic!("{other:?} is from this node"),
    }
}

#[tokio::test(start_paused = true)]
async fn work_reaches_a_stream_of_another_node_and_ends_there() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(2);
    nothing(&mut stream).await;
    let leader = world.node(TWO);
    leader.create("a").await;
    let turn = next(&mut stream).await;
    assert_eq!(text(&turn), "orchestration of a");
    assert_eq!(turn.key(), &key("a"));
    assert_eq!(world.node(ONE).out(), 1);

    leader.respond_to_turn(&turn).await;
    let activity = next(&mut stream).await;
    assert_eq!(text(&activity), "activity of a");
    until(|| world.node(ONE).out() == 1).await;
    let lease = leader.lease(&activity);
    leader.partition().abandon(lease, AbandonDelay::None);
    let again = next(&mut stream).await;
    assert_eq!(text(&again), "activity of a");
    assert_ne!(again.token(), activity.token());
    until(|| world.node(ONE).out() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn items_older_than_the_stream_or_the_link_are_found() {
    let world = World::apart(&[ONE, TWO]).await;
    world.node(TWO).create("a").await;
    let mut early = world.node(ONE).stream(1);
    nothing(&mut early).await;
    world.meet().await;
    assert_eq!(text(&next(&mut early).await), "orchestration of a");
    world.node(TWO).create("b").await;
    let mut late = world.node(ONE).stream(1);
    assert_eq!(text(&next(&mut late).await), "orchestration of b");
}

#[tokio::test(start_paused = true)]
async fn a_stream_takes_the_work_of_its_own_node_first() {
    let world = World::start(&[ONE, TWO]).await;
    for id in ["a", "b"] {
        world.node(TWO).create(id).await;
        world.node(ONE).create(id).await;
    }
    let mut stream = world.node(ONE).stream(2);
    for _ in 0..2 {
        let claimed = next(&mut stream).await;
        assert!(matches!(claimed, Claimed::Turn { .. }), "{claimed:?}");
    }
    nothing(&mut stream).await;
    drop(stream);
    let mut stream = world.node(ONE).stream(3);
    for _ in 0..2 {
        let claimed = next(&mut stream).await;
        assert!(matches!(claimed, Claimed::Turn { .. }), "{claimed:?}");
    }
    text(&next(&mut stream).await);
}

#[tokio::test(start_paused = true)]
async fn no_requests_are_sent_without_work_and_each_item_is_claimed_once() {
    let world = World::start(&[ONE, TWO, THREE]).await;
    let mut streams: Vec<WorkerStream> = (0..4).map(|_| world.node(ONE).stream(8)).collect();
    for stream in &mut streams {
        nothing(stream).await;
    }
    // The four streams have the same profile, so only one of them has claimed.
    let asked = world.asked();
    assert_eq!(asked, 2, "one request to each of the other nodes");
    let mut all = futures::stream::select_all(streams);
    assert!(
        timeout(Duration::from_secs(3_600), all.next())
            .await
            .is_err()
    );
    assert_eq!(world.asked(), asked);

    for id in ["a", "b", "c"] {
        world.node(TWO).create(id).await;
        let claimed = timeout(Duration::from_secs(1), all.next()).await;
        let claimed = claimed.expect("in time").expect("open");
        assert_eq!(text(&claimed), format!("orchestration of {id}"));
    }
    let for_items = world.asked() - asked;
    assert!(for_items <= 3, "{for_items} requests for three items");
}

#[tokio::test(start_paused = true)]
async fn filters_and_kinds_are_respected() {
    let world = World::start(&[ONE, TWO]).await;
    let only = |orchestrations: &[&str], activities: &[&str]| Filters {
        orchestrations: orchestrations.iter().map(|name| filter(name)).collect(),
        activities: activities.iter().map(|name| filter(name)).collect(),
        entities: Vec::new(),
    };
    let node = world.node(ONE);
    let mut others = node.stream_of([4; 3], Some(only(&["B"], &["Y"])));
    let mut activities = node.stream_of([4; 3], Some(only(&[], &["X"])));
    let mut no_room = node.stream_of([0, 4, 4], None);
    for stream in [&mut others, &mut activities, &mut no_room] {
        nothing(stream).await;
    }
    world.node(TWO).create("a").await;
    for stream in [&mut others, &mut activities, &mut no_room] {
        nothing(stream).await;
    }
    let mut turns = node.stream_of([4; 3], Some(only(&["A"], &[])));
    let turn = next(&mut turns).await;
    drop(no_room);
    world.node(TWO).respond_to_turn(&turn).await;
    assert_eq!(text(&next(&mut activities).await), "activity of a");
    nothing(&mut others).await;
    nothing(&mut turns).await;
}

#[tokio::test(start_paused = true)]
async fn when_the_link_is_cut_slots_are_free_and_items_offered_again() {
    World::with_held_turns(async |world| {
        let mut stream = world.node(ONE).stream(3);
        for id in ["a", "b"] {
            world.node(TWO).create(id).await;
            next(&mut stream).await;
        }
        assert_eq!(world.node(ONE).out(), 2);
        world.links.cut_off(ONE);
        until(|| world.node(ONE).out() == 0).await;
        let mut local = world.node(TWO).stream(1);
        let claimed = next(&mut local).await;
        assert_eq!(claimed.key(), &key("a"), "the oldest first");
        world.nothing_yet(&mut stream).await;
        world.links.reconnect(ONE);
        assert_eq!(text(&next(&mut stream).await), "orchestration of b");
        assert_eq!(world.node(ONE).out(), 1);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_open_claim_leaves_no_leases_when_its_link_is_cut() {
    let world = World::start(&[ONE, TWO]).await;
    world.node(TWO).create("a").await;
    world.node(TWO).handler.held.send_replace(true);
    let mut stream = world.node(ONE).stream(3);
    nothing(&mut stream).await;
    assert_eq!(
        world.node(ONE).out(),
        9,
        "slots are reserved for the open claim"
    );
    world.links.cut_off(ONE);
    until(|| world.node(ONE).out() == 0).await;
    let mut local = world.node(TWO).stream(1);
    next(&mut local).await;
}

#[tokio::test(start_paused = true)]
async fn items_for_a_stream_that_has_ended_are_given_back() {
    World::with_held_turns(async |world| {
        for id in ["a", "b"] {
            world.node(TWO).create(id).await;
        }
        let mut stream = world.node(ONE).stream(1);
        next(&mut stream).await;
        let mut second = world.node(ONE).stream(1);
        world.node(TWO).handler.held.send_replace(true);
        world.nothing_yet(&mut second).await;
        drop((stream, second));
        let mut local = world.node(TWO).stream(2);
        assert_eq!(next(&mut local).await.key(), &key("a"), "at once");
        world.nothing_yet(&mut local).await;
        world.node(TWO).handler.held.send_replace(false);
        assert_eq!(next(&mut local).await.key(), &key("b"));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn only_the_leases_of_a_stream_end_with_it() {
    World::with_held_turns(async |world| {
        let mut first = world.node(ONE).stream(1);
        let mut second = world.node(ONE).stream(1);
        for id in ["a", "b"] {
            world.node(TWO).create(id).await;
        }
        let (of_first, of_second) = (next(&mut first).await, next(&mut second).await);
        drop(first);
        let mut local = world.node(TWO).stream(2);
        assert_eq!(next(&mut local).await.key(), of_first.key());
        world.nothing_yet(&mut local).await;
        world.node(TWO).respond_to_turn(&of_second).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_slot_that_is_free_again_is_filled() {
    let world = World::start(&[ONE, TWO]).await;
    for id in ["a", "b", "c"] {
        world.node(TWO).create(id).await;
    }
    // The stream takes no activities, which these turns schedule.
    let mut stream = world.node(ONE).stream_of([1, 0, 0], None);
    let mut seen = BTreeSet::new();
    for _ in 0..3 {
        let turn = next(&mut stream).await;
        seen.insert(text(&turn));
        assert!(
            timeout(Duration::from_secs(1), stream.next())
                .await
                .is_err()
        );
        world.node(TWO).respond_to_turn(&turn).await;
    }
    assert_eq!(seen.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn slots_are_free_when_the_replica_no_longer_leads() {
    let world = World::start(&[ONE, TWO]).await;
    world.node(TWO).create("a").await;
    let mut stream = world.node(ONE).stream(2);
    next(&mut stream).await;
    assert_eq!(world.node(ONE).out(), 1);
    world.node(TWO).partitions.retire(PartitionId(0)).await;
    until(|| world.node(ONE).out() == 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_item_that_cannot_be_encoded_is_offered_again_and_does_not_block_others() {
    let world = World::start(&[ONE, TWO]).await;
    world.node(TWO).create("impossible").await;
    world.node(TWO).create("a").await;
    let mut stream = world.node(ONE).stream(2);
    assert_eq!(text(&next(&mut stream).await), "orchestration of a");
    let mut local = world.node(TWO).stream(1);
    assert_eq!(next(&mut local).await.key(), &key("impossible"));
    until(|| world.node(ONE).out() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_has_given_an_item_back_gets_work_whose_notice_overtakes_a_response() {
    let world = World::start(&[ONE, TWO]).await;
    let leader = world.node(TWO);
    leader.create("rejected").await;
    let mut stream = world.node(ONE).stream(2);
    let lease = leader.lease(&next(&mut stream).await);
    let moment = Duration::from_millis(100);
    leader.handler.held.send_replace(true);
    leader.partition().abandon(lease, AbandonDelay::Backoff);
    // The stream claims, and the response says that only other streams may take what is left.
    assert!(timeout(moment, stream.next()).await.is_err());
    leader.create("sound").await;
    assert!(timeout(moment, stream.next()).await.is_err());
    leader.handler.held.send_replace(false);
    assert_eq!(next(&mut stream).await.key(), &key("sound"));
    assert_eq!(next(&mut stream).await.key(), &key("rejected"));
}

#[tokio::test(start_paused = true)]
async fn a_draining_stream_stays_open_until_its_remote_leases_have_ended() {
    let world = World::start(&[ONE, TWO]).await;
    world.node(TWO).create("a").await;
    let mut stream = world.node(ONE).stream(2);
    let turn = next(&mut stream).await;
    world.node(ONE).partitions.worker_streams().drain();
    world.node(TWO).create("b").await;
    nothing(&mut stream).await;
    world.node(TWO).respond_to_turn(&turn).await;
    let end = timeout(Duration::from_secs(60), stream.next()).await;
    assert!(matches!(end, Ok(None)), "{end:?}");
}

#[tokio::test(start_paused = true)]
async fn no_instance_waits_for_a_draining_worker_of_another_node() {
    World::with_held_turns(async |world| {
        let leader = world.node(TWO);
        let mut sdk = world.node(ONE).stream_of([1, 0, 0], None);
        sdk.came_on(1);
        leader.create("a").await;
        let first = next(&mut sdk).await;
        leader.respond_to_turn(&first).await;
        leader.create("b").await;
        let kept = next(&mut sdk).await;
        // This turn is for the SDK's worker, which has no free slot.
        let raised = leader.partition().propose(raise("a")).await;
        assert_eq!(raised.expect("committed"), Reply::Done);
        let mut framework = leader.partitions.worker_streams().open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [1, 0, 0],
            filters: None,
            capabilities: Capabilities {
                computes_turns: true,
                ..Capabilities::default()
            },
        });
        world.nothing_yet(&mut framework).await;
        let (worker_streams, worker) = (
            world.node(ONE).partitions.worker_streams(),
            WorkerName::Connection(1),
        );
        assert!(worker_streams.drain_worker(HUB, &worker));
        assert_eq!(next(&mut framework).await.key(), &key("a"));
        leader.respond_to_turn(&kept).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn subscriptions_end_with_the_streams_and_the_link_of_a_node() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(2);
    nothing(&mut stream).await;
    let claims = &world.node(TWO).handler.claims.claims;
    assert_eq!(claims.subscriptions(), 1);
    drop(stream);
    until(|| claims.subscriptions() == 0).await;
    let mut stream = world.node(ONE).stream(2);
    nothing(&mut stream).await;
    assert_eq!(claims.subscriptions(), 1);
    world.links.cut_off(ONE);
    until(|| claims.subscriptions() == 0).await;
}
