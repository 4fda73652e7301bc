//! Tests of both ends of remote work, on one node.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use longhaul_dispatch::{
    AbandonDelay, Capabilities, Claimed, EncodedItem, Filters, PollSeq, RemotePoller, RemoteStream,
    RemoteWork, StreamHandle, StreamSpec, Urgency, WorkKind, WorkListener, WorkSubscription,
    WorkerStream, WorkerStreams,
};
use longhaul_limiter::Priority;
use longhaul_types::{HashRange, InstanceId, NodeId, PartitionId};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use parking_lot::Mutex;

use crate::testing::{HUB, Node, creation, key, until};
use crate::{Config, Partitions};

/// Records the notices of a subscription and the freed slots of a remote stream.
#[derive(Clone, Default)]
struct Told {
    ready: Arc<Mutex<Vec<(WorkKind, PollSeq)>>>,
    freed: Arc<Mutex<Vec<(WorkKind, u32)>>>,
}

impl WorkListener for Told {
    fn ready(&self, kind: WorkKind, look: PollSeq, _: Priority) {
        self.ready.lock().push((kind, look));
    }
}

impl Told {
    fn remote_stream(&self, worker_streams: &WorkerStreams) -> RemoteStream {
        let freed = self.freed.clone();
        let spec = StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [u32::MAX; 3],
            filters: None,
            capabilities: Capabilities::default(),
        };
        worker_streams.open_remote_stream((NodeId(2), 1), spec, move |kind, _ended| {
            freed.lock().push((kind, 1))
        })
    }

    fn watch(&self, worker_streams: &WorkerStreams, filters: Option<Filters>) -> WorkSubscription {
        worker_streams.watch(HUB, filters, Capabilities::default(), self.clone())
    }
}

const TURN: WorkKind = WorkKind::Orchestration;

fn lease(partitions: &Partitions, claimed: &Claimed) -> longhaul_dispatch::LeaseId {
    let found = partitions.open_token(HUB, claimed.kind(), claimed.token());
    found.expect("ours")
}

#[tokio::test(start_paused = true)]
async fn a_remote_stream_gets_the_items_that_it_claims_and_its_slots_are_freed() {
    let node = Node::start(Config::default()).await;
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let (remote, watch) = (
        told.remote_stream(worker_streams),
        told.watch(worker_streams, None),
    );
    for id in ["a", "b", "c"] {
        node.create(id).await;
    }
    let found = remote.claim(&watch, TURN, 2);
    assert_eq!((found.items.len(), found.more), (2, true));
    let rest = remote.claim(&watch, TURN, 2);
    assert_eq!((rest.items.len(), rest.more), (1, false));
    assert!(rest.look > found.look);
    assert_eq!(
        worker_streams.out(),
        0,
        "none of them on a stream of this node"
    );

    let lease = lease(&node.partitions, &found.items[0]);
    let partition = node.partition();
    partition.abandon(lease, AbandonDelay::None);
    assert_eq!(*told.freed.lock(), [(TURN, 1)]);
    drop(remote);
    assert_eq!(told.freed.lock().len(), 3);
    let mut local = node.stream(3);
    for expected in ["b", "c", "a"] {
        let claimed = timeout(Duration::from_secs(1), local.next()).await;
        let claimed = claimed.expect("at once").expect("open");
        assert_eq!(claimed.key(), &key(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn returned_items_reach_their_leader_beside_a_replica_from_before_a_split() {
    let node = Node::with_partitions(Config::default(), 2).await;
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let (remote, watch) = (
        told.remote_stream(worker_streams),
        told.watch(worker_streams, None),
    );
    for id in ["a", "b", "c", "d", "e", "f"] {
        let owner = node.partitions.map().at(key(id).hashed());
        let partition = node.partitions.hosted(owner).expect("hosted");
        partition.propose(creation(id)).await.expect("committed");
    }
    let found = remote.claim(&watch, TURN, 6);
    for partition in node.partitions.all_hosted() {
        *partition.shared.range.write() = HashRange::around(0, 0);
    }
    remote.put_back(&Vec::from_iter(
        found.items.iter().map(|it| it.token().to_owned()),
    ));
    assert_eq!(told.freed.lock().len(), 6);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_cannot_be_delivered_is_offered_again_after_a_delay() {
    let node = Node::start(Config::default()).await;
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let (remote, watch) = (
        told.remote_stream(worker_streams),
        told.watch(worker_streams, None),
    );
    node.create("a").await;
    let found = remote.claim(&watch, TURN, 1);
    remote.give_back(&found.items[0]);
    assert_eq!(*told.freed.lock(), [(TURN, 1)]);
    // Other streams of that node may take it at once.
    until(|| !told.ready.lock().is_empty()).await;
    let refused = remote.claim(&watch, TURN, 1);
    assert!(refused.items.is_empty() && refused.refused);
    told.ready.lock().clear();
    until(|| !told.ready.lock().is_empty()).await;
    let again = remote.claim(&watch, TURN, 1);
    assert_eq!(again.items[0].key(), &key("a"));
    assert_ne!(again.items[0].token(), found.items[0].token());
}

#[tokio::test(start_paused = true)]
async fn a_subscription_is_notified_once_after_each_poll_of_work_that_it_accepts() {
    let node = Node::start(Config::default()).await;
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let none = Some(Filters::default());
    let (remote, watch) = (
        told.remote_stream(worker_streams),
        told.watch(worker_streams, None),
    );
    let picky = Told::default();
    let nothing = picky.watch(worker_streams, none);
    node.create("before the first poll").await;
    assert!(told.ready.lock().is_empty());
    let look = remote.claim(&watch, TURN, 5).look;
    let other_kind = remote.claim(&watch, WorkKind::Activity, 5).look;
    let _ = picky.remote_stream(worker_streams).claim(&nothing, TURN, 5);
    for id in ["a", "b"] {
        node.create(id).await;
    }
    let ready = told.ready.lock().clone();
    let [(TURN, first)] = ready[..] else {
        panic!("{ready:?}");
    };
    assert!(first > look && first > other_kind);
    assert!(picky.ready.lock().is_empty());

    assert!(remote.claim(&watch, TURN, 5).look > first);
    node.create("c").await;
    assert_eq!(told.ready.lock().len(), 2);
    let _ = remote.claim(&watch, TURN, 5);
    drop(watch);
    node.create("d").await;
    assert_eq!(told.ready.lock().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn nodes_that_want_more_share_what_is_ready() {
    let node = Node::start(Config::default()).await;
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let remotes = [
        told.remote_stream(worker_streams),
        told.remote_stream(worker_streams),
    ];
    let watches = [
        told.watch(worker_streams, None),
        told.watch(worker_streams, None),
    ];
    let claim = |which: usize, slots| remotes[which].claim(&watches[which], TURN, slots);
    for which in 0..2 {
        assert!(claim(which, 9).items.is_empty());
    }
    for n in 0..8 {
        node.create(&n.to_string()).await;
    }
    let half = claim(0, 9);
    assert_eq!((half.items.len(), half.more), (4, true));
    let filled = claim(1, 1);
    assert_eq!((filled.items.len(), filled.more), (1, true));
    let rest = claim(0, 9);
    assert_eq!(rest.items.len(), 3, "the other has what it wanted");
}

/// Lets another node poll in vain, and notifies it of work that streams here leave, until the returned task is aborted.
fn watching_in_vain(node: &Node) -> (Told, RemoteStream, WorkSubscription, JoinHandle<()>) {
    let (told, worker_streams) = (Told::default(), node.partitions.worker_streams());
    let (remote, watch) = (
        told.remote_stream(worker_streams),
        told.watch(worker_streams, None),
    );
    let sharing = tokio::spawn(worker_streams.clone().share_what_is_left());
    assert!(remote.claim(&watch, TURN, 5).items.is_empty());
    (told, remote, watch, sharing)
}

#[tokio::test(start_paused = true)]
async fn other_nodes_are_not_notified_of_work_that_a_stream_here_takes() {
    let node = Node::start(Config::default()).await;
    let (told, remote, watch, sharing) = watching_in_vain(&node);
    let mut stream = node.stream(2);
    pending(&mut stream);
    node.create("a").await;
    assert!(stream.next().await.is_some());
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(told.ready.lock().is_empty());

    for id in ["b", "c"] {
        node.create(id).await;
    }
    assert!(told.ready.lock().is_empty(), "there is a slot");
    assert!(stream.next().await.is_some());
    assert_eq!(told.ready.lock().len(), 1, "and now there is none");
    assert_eq!(remote.claim(&watch, TURN, 5).items.len(), 1);
    sharing.abort();
}

#[tokio::test(start_paused = true)]
async fn work_that_a_stream_here_does_not_take_is_offered_to_other_nodes() {
    let node = Node::start(Config::default()).await;
    let (told, remote, watch, sharing) = watching_in_vain(&node);
    let mut stuck = node.stream(9);
    pending(&mut stuck);
    node.create("a").await;
    assert!(told.ready.lock().is_empty());
    until(|| !told.ready.lock().is_empty()).await;
    assert_eq!(remote.claim(&watch, TURN, 5).items.len(), 1);

    node.create("b").await;
    assert_eq!(
        told.ready.lock().len(),
        2,
        "other nodes are notified at once"
    );
    sharing.abort();
}

/// Gives the test the streams that open, and records their polls.
#[derive(Default)]
struct Handed {
    handles: Mutex<Vec<StreamHandle>>,
    /// Number of the stream for each poll.
    polls: Arc<Mutex<Vec<u64>>>,
    closed: Arc<Mutex<Vec<u64>>>,
}

struct Noted {
    stream: StreamHandle,
    reserves: u32,
    polls: Arc<Mutex<Vec<u64>>>,
    closed: Arc<Mutex<Vec<u64>>>,
}

impl RemoteWork for Handed {
    fn open(&self, stream: StreamHandle) -> Box<dyn RemotePoller> {
        self.handles.lock().push(stream.clone());
        Box::new(Noted {
            stream,
            reserves: 1,
            polls: self.polls.clone(),
            closed: self.closed.clone(),
        })
    }

    fn drain(&self, _stream: u64) {}

    fn report_leases(
        &self,
        _: PartitionId,
        _: longhaul_types::HashRange,
    ) -> BoxFuture<'static, ()> {
        std::future::ready(()).boxed()
    }
}

impl RemotePoller for Noted {
    fn take_pushed(&mut self) -> bool {
        false
    }

    fn look(&mut self, _: [Urgency; 3]) {
        self.polls.lock().push(self.stream.id());
        self.stream.reserve(TURN, self.reserves);
        self.reserves = 0;
    }
}

impl Drop for Noted {
    fn drop(&mut self) {
        self.closed.lock().push(self.stream.id());
    }
}

fn item(id: &str) -> EncodedItem {
    EncodedItem {
        kind: TURN,
        token: "token".to_owned(),
        key: InstanceKey::new(HUB, InstanceId::trusted(id)),
        bytes: Bytes::from_static(b"item"),
    }
}

fn pending(stream: &mut WorkerStream) {
    assert!(stream.next().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_stream_polls_other_nodes_when_it_has_free_slots_and_takes_their_items() {
    let node = Node::start(Config::default()).await;
    let remote_work = Arc::new(Handed::default());
    node.partitions
        .worker_streams()
        .set_remote_work(remote_work.clone());
    let mut stream = node.stream(2);
    let handle = remote_work.handles.lock()[0].clone();
    node.create("a").await;
    let local = stream.next().await.expect("open");
    assert!(matches!(local, Claimed::Turn { .. }));
    assert_eq!(handle.free(TURN), 0, "one slot for it, one kept");

    let mut waiting = tokio::spawn(async move { (stream.next().await, stream) });
    assert!(timeout(Duration::from_secs(1), &mut waiting).await.is_err());
    handle.hand([item("b")]);
    let (handed, mut stream) = waiting.await.expect("no panic");
    assert_eq!(handed.map(|it| it.key().clone()), Some(key("b")));
    pending(&mut stream);
    assert_eq!(handle.free(TURN), 0);

    // Freed slots bring the stream back to what has become ready here.
    node.create("c").await;
    pending(&mut stream);
    handle.release(TURN, 1);
    let local = stream.next().now_or_never().flatten();
    assert_eq!(local.map(|it| it.key().clone()), Some(key("c")));
    assert!(!remote_work.polls.lock().is_empty());
    assert!(remote_work.closed.lock().is_empty());
    drop(stream);
    assert_eq!(*remote_work.closed.lock(), [handle.id()]);
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_waits_and_has_a_free_slot_is_woken() {
    let node = Node::start(Config::default()).await;
    let remote_work = Arc::new(Handed::default());
    node.partitions
        .worker_streams()
        .set_remote_work(remote_work.clone());
    let mut stream = node.stream(1);
    let handle = remote_work.handles.lock()[0].clone();
    let polls = || remote_work.polls.lock().len();
    pending(&mut stream);
    let running = tokio::spawn(async move { while stream.next().await.is_some() {} });
    tokio::task::yield_now().await;
    let before = polls();
    handle.wake(TURN);
    tokio::task::yield_now().await;
    assert_eq!(polls(), before, "its only slot is kept");
    handle.wake(WorkKind::Activity);
    tokio::task::yield_now().await;
    assert_eq!(polls(), before + 1);
    running.abort();
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_drains_gets_items_on_their_way_and_polls_no_more() {
    let node = Node::start(Config::default()).await;
    let remote_work = Arc::new(Handed::default());
    let worker_streams = node.partitions.worker_streams();
    worker_streams.set_remote_work(remote_work.clone());
    let mut stream = node.stream(1);
    let handle = remote_work.handles.lock()[0].clone();
    pending(&mut stream);
    worker_streams.drain();
    let polls = remote_work.polls.lock().len();
    pending(&mut stream);
    handle.hand([item("a")]);
    let handed = stream.next().now_or_never().flatten();
    assert!(matches!(handed, Some(Claimed::Encoded(it)) if it == item("a")));
    pending(&mut stream);
    handle.release(TURN, 1);
    assert!(matches!(stream.next().now_or_never(), Some(None)));
    assert_eq!(remote_work.polls.lock().len(), polls);
}
