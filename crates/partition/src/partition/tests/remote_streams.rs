//! Tests of both ends of claims, on one node. The test plays the other nodes.

mod superseded;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::ready;
use futures::{FutureExt, StreamExt};
use longhaul_dispatch::claims::{
    Ask, Claim, ClaimTransport, Claims, Freed, Given, Gone, Leased, LeasesRequest, LinkId, Notice,
    PollSeq, Polled, Response, Returned, Sent,
};
use longhaul_dispatch::{
    AbandonDelay, Capabilities, Claimed, EncodedItem, Filters, Profile, WorkKind, WorkerStream,
};
use longhaul_engine::InstanceKey;
use longhaul_limiter::Priority;
use longhaul_types::{HashRange, HubId, InstanceId, NodeId};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::Config;
use crate::testing::{HUB, Node, creation, key, until};

const TURN: WorkKind = WorkKind::Orchestration;
const TWO: LinkId = LinkId {
    node: NodeId(2),
    number: 1,
};
const THREE: LinkId = LinkId {
    node: NodeId(3),
    number: 2,
};

/// Records the messages of the node.
#[derive(Default)]
struct Recorder {
    notices: Mutex<Vec<(LinkId, Notice)>>,
    /// Claims without a response.
    claims: Mutex<Vec<(Claim, oneshot::Sender<Given>)>>,
    others: Mutex<Vec<Ask>>,
    fails_to_encode: AtomicBool,
}

impl ClaimTransport for Recorder {
    fn claim(&self, _: LinkId, _: HubId, claim: Claim) -> Sent<Given> {
        let (respond, response) = oneshot::channel();
        self.claims.lock().push((claim, respond));
        response.map(|given| Ok(given.expect("responded"))).boxed()
    }

    fn report_leases(&self, _: LinkId, leased: Leased) -> Sent<Vec<u64>> {
        self.others.lock().push(Ask::Leased(leased));
        ready(Ok(Vec::new())).boxed()
    }

    fn tell(&self, _: LinkId, ask: Ask) -> Sent<()> {
        self.others.lock().push(ask);
        ready(Ok(())).boxed()
    }

    fn request_leases(&self, _: LinkId, _: LeasesRequest) -> Sent<()> {
        ready(Ok(())).boxed()
    }

    fn notify(&self, caller: LinkId, notice: Notice) {
        self.notices.lock().push((caller, notice));
    }

    fn encode(&self, _: &Claimed) -> Result<Bytes, String> {
        if self.fails_to_encode.load(Ordering::Relaxed) {
            return Err("it cannot be built".to_owned());
        }
        Ok(Bytes::new())
    }
}

/// The other nodes. Each has one stream.
struct Peers {
    claims: Claims,
    recorder: Arc<Recorder>,
}

impl Peers {
    fn of(node: &Node) -> Self {
        Self::around(&node.partitions)
    }

    fn around(partitions: &crate::Partitions) -> Self {
        let recorder = Arc::new(Recorder::default());
        let claims = Claims::start(partitions.worker_streams(), recorder.clone());
        Self { claims, recorder }
    }

    fn claim(&self, caller: LinkId, slots: u32) -> (Vec<EncodedItem>, Polled) {
        self.claim_with(caller, TURN, slots, None)
    }

    fn claim_with(
        &self,
        caller: LinkId,
        kind: WorkKind,
        slots: u32,
        filters: Option<Filters>,
    ) -> (Vec<EncodedItem>, Polled) {
        let claim = Claim {
            profile: 1,
            introduction: Some(Profile {
                hub: HUB,
                filters,
                capabilities: Capabilities::default(),
            }),
            stream: 1,
            slots: WorkKind::ALL.map(|it| if it == kind { slots } else { 0 }),
            streams: [1; 3],
            gives_credit: false,
        };
        let Response::Given(given) = self.claims.handle(caller, Ask::Claim(claim)) else {
            panic!("the profile is unknown");
        };
        (given.items, given.kinds[kind as usize].expect("requested"))
    }

    fn tell(&self, caller: LinkId, ask: Ask) {
        assert_eq!(self.claims.handle(caller, ask), Response::Empty);
    }

    /// Returns the notices of work that a node has got.
    fn ready(&self, caller: LinkId) -> Vec<(WorkKind, PollSeq)> {
        let notices = self.recorder.notices.lock();
        let ready = notices.iter().filter_map(|(to, notice)| match notice {
            Notice::Ready { kind, poll, .. } if *to == caller => Some((*kind, *poll)),
            _ => None,
        });
        ready.collect()
    }

    /// Returns the number of slots for turns that were reported as free.
    async fn freed(&self) -> u32 {
        exchange().await;
        let notices = self.recorder.notices.lock();
        let freed = notices.iter().map(|(_, notice)| match notice {
            Notice::Freed(streams) => streams.values().map(|it| it.slots[TURN as usize]).sum(),
            _ => 0,
        });
        freed.sum()
    }

    /// Returns the node's only open claim.
    async fn open_claim(&self) -> (Claim, oneshot::Sender<Given>) {
        exchange().await;
        let mut claims = self.recorder.claims.lock();
        assert_eq!(claims.len(), 1);
        claims.remove(0)
    }

    fn free_turn(&self, stream: u64) {
        let freed = Freed {
            slots: [1, 0, 0],
            ended: Vec::new(),
            without_response: 0,
            occupying: Vec::new(),
        };
        self.claims
            .on_notice(TWO.node, Notice::Freed([(stream, freed)].into()));
    }
}

/// Lets the jobs of the node send their messages.
async fn exchange() {
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_remote_stream_gets_the_items_that_it_claims_and_its_slots_are_freed() {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    for id in ["a", "b", "c"] {
        node.create(id).await;
    }
    let (items, first) = peers.claim(TWO, 2);
    assert_eq!((items.len(), first.more), (2, true));
    let (rest, second) = peers.claim(TWO, 2);
    assert_eq!((rest.len(), second.more), (1, false));
    assert!(second.poll > first.poll);
    assert_eq!(
        node.partitions.worker_streams().out(),
        0,
        "none of them on a stream of this node"
    );

    let lease = node.partitions.open_token(HUB, TURN, &items[0].token);
    node.partition()
        .abandon(lease.expect("ours"), AbandonDelay::None);
    assert_eq!(peers.freed().await, 1);
    let (streams, profiles) = (vec![1], Vec::new());
    peers.tell(TWO, Ask::Gone(Gone { streams, profiles }));
    assert_eq!(peers.freed().await, 3);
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
    let peers = Peers::of(&node);
    for id in ["a", "b", "c", "d", "e", "f"] {
        let owner = node.partitions.map().at(key(id).hashed());
        let partition = node.partitions.hosted(owner).expect("hosted");
        partition.propose(creation(id)).await.expect("committed");
    }
    let (items, _) = peers.claim(TWO, 6);
    for partition in node.partitions.all_hosted() {
        *partition.shared.range.write() = HashRange::around(0, 0);
    }
    let returned = Returned {
        stream: 1,
        kind: TURN,
        tokens: items.into_iter().map(|it| it.token).collect(),
    };
    peers.tell(TWO, Ask::Returned(returned));
    assert_eq!(peers.freed().await, 6);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_cannot_be_delivered_is_offered_again_after_a_delay() {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    node.create("a").await;
    peers
        .recorder
        .fails_to_encode
        .store(true, Ordering::Relaxed);
    let (items, polled) = peers.claim(TWO, 1);
    assert_eq!((items.len(), polled.unsent), (0, 1));
    assert_eq!(peers.freed().await, 1);
    peers
        .recorder
        .fails_to_encode
        .store(false, Ordering::Relaxed);
    // Other streams of that node may take it at once.
    until(|| !peers.ready(TWO).is_empty()).await;
    let (items, polled) = peers.claim(TWO, 1);
    assert!(items.is_empty() && polled.rejected);
    peers.recorder.notices.lock().clear();
    until(|| !peers.ready(TWO).is_empty()).await;
    assert_eq!(peers.claim(TWO, 1).0[0].key, key("a"));
}

#[tokio::test(start_paused = true)]
async fn a_subscription_is_notified_once_after_each_poll_of_work_that_it_accepts() {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    let (_, other_kind) = peers.claim_with(TWO, WorkKind::Activity, 5, None);
    node.create("before the first poll").await;
    assert!(peers.ready(TWO).is_empty());
    let (_, polled) = peers.claim(TWO, 5);
    peers.claim_with(THREE, TURN, 5, Some(Filters::default()));
    for id in ["a", "b"] {
        node.create(id).await;
    }
    let ready = peers.ready(TWO);
    let [(TURN, first)] = ready[..] else {
        panic!("{ready:?}");
    };
    assert!(first > polled.poll && first > other_kind.poll);
    assert!(peers.ready(THREE).is_empty());

    assert!(peers.claim(TWO, 5).1.poll > first);
    node.create("c").await;
    assert_eq!(peers.ready(TWO).len(), 2);
    peers.claim(TWO, 5);
    let (streams, profiles) = (Vec::new(), vec![1]);
    peers.tell(TWO, Ask::Gone(Gone { streams, profiles }));
    node.create("d").await;
    assert_eq!(peers.ready(TWO).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn nodes_that_want_more_share_what_is_ready() {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    let claim = |caller, slots| {
        let (items, polled) = peers.claim(caller, slots);
        (items.len(), polled.more)
    };
    for caller in [TWO, THREE] {
        assert_eq!(claim(caller, 9), (0, false));
    }
    for n in 0..8 {
        node.create(&n.to_string()).await;
    }
    assert_eq!(claim(TWO, 9), (4, true));
    assert_eq!(claim(THREE, 1), (1, true));
    assert_eq!(claim(TWO, 9).0, 3, "the other has what it wanted");
}

/// Starts a node at which another one has polled in vain.
async fn polled_in_vain() -> (Node, Peers) {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    assert!(peers.claim(TWO, 5).0.is_empty());
    (node, peers)
}

#[tokio::test(start_paused = true)]
async fn other_nodes_are_not_notified_of_work_that_a_stream_here_takes() {
    let (node, peers) = polled_in_vain().await;
    let mut stream = node.stream(2);
    pending(&mut stream);
    node.create("a").await;
    assert!(stream.next().await.is_some());
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(peers.ready(TWO).is_empty());

    for id in ["b", "c"] {
        node.create(id).await;
    }
    assert!(peers.ready(TWO).is_empty(), "there is a slot");
    assert!(stream.next().await.is_some());
    assert_eq!(peers.ready(TWO).len(), 1, "and now there is none");
    assert_eq!(peers.claim(TWO, 5).0.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn work_that_a_stream_here_does_not_take_is_offered_to_other_nodes() {
    let (node, peers) = polled_in_vain().await;
    let mut stuck = node.stream(9);
    pending(&mut stuck);
    node.create("a").await;
    assert!(peers.ready(TWO).is_empty());
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(peers.ready(TWO).len(), 1);
    assert_eq!(peers.claim(TWO, 5).0.len(), 1);

    node.create("b").await;
    assert_eq!(
        peers.ready(TWO).len(),
        2,
        "other nodes are notified at once"
    );
}

/// Starts a node that has a link with a leader.
async fn linked() -> (Node, Peers) {
    let node = Node::start(Config::default()).await;
    let peers = Peers::of(&node);
    peers.claims.link_opened(TWO);
    (node, peers)
}

fn item(id: &str) -> EncodedItem {
    EncodedItem {
        kind: TURN,
        token: "token".to_owned(),
        key: InstanceKey::new(HUB, InstanceId::trusted(id)),
        bytes: Bytes::from_static(b"item"),
        suspicion: longhaul_dispatch::Suspicion::default(),
    }
}

/// Returns a response with these items, after which nothing is left.
fn given(items: Vec<EncodedItem>) -> Given {
    let polled = Polled {
        poll: PollSeq(1),
        more: false,
        unsent: 0,
        rejected: false,
        has_left_fan_out: false,
        waited: Duration::ZERO,
        priority: Priority::DEFAULT,
    };
    Given {
        items,
        kinds: [Some(polled); 3],
        tells_ended: true,
    }
}

fn pending(stream: &mut WorkerStream) {
    assert!(stream.next().now_or_never().is_none());
}

fn notify(peers: &Peers, claim: &Claim, kind: WorkKind) {
    let notice = Notice::Ready {
        passes: false,
        profile: claim.profile,
        kind,
        poll: PollSeq(2),
        priority: Priority::DEFAULT,
    };
    peers.claims.on_notice(TWO.node, notice);
}

#[tokio::test(start_paused = true)]
async fn a_stream_polls_other_nodes_when_it_has_free_slots_and_takes_their_items() {
    let (node, peers) = linked().await;
    let mut stream = node.stream(2);
    node.create("a").await;
    let local = stream.next().await.expect("open");
    assert!(matches!(local, Claimed::Turn { .. }));
    let (claim, respond) = peers.open_claim().await;
    assert_eq!(claim.slots, [1, 2, 2]);

    let mut waiting = tokio::spawn(async move { (stream.next().await, stream) });
    assert!(timeout(Duration::from_secs(1), &mut waiting).await.is_err());
    respond.send(given(vec![item("b")])).expect("awaited");
    let (handed, mut stream) = waiting.await.expect("no panic");
    assert_eq!(handed.map(|it| it.key().clone()), Some(key("b")));
    pending(&mut stream);
    assert_eq!(node.partitions.worker_streams().out(), 2);

    // Freed slots bring the stream back to what has become ready here.
    node.create("c").await;
    pending(&mut stream);
    peers.free_turn(claim.stream);
    let local = stream.next().now_or_never().flatten();
    assert_eq!(local.map(|it| it.key().clone()), Some(key("c")));
    assert!(peers.recorder.others.lock().is_empty());
    drop(stream);
    let (streams, profiles) = (vec![claim.stream], vec![claim.profile]);
    assert_eq!(
        *peers.recorder.others.lock(),
        [Ask::Gone(Gone { streams, profiles })]
    );
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_waits_and_has_a_free_slot_is_woken() {
    let (node, peers) = linked().await;
    let (mut stream, polls) = (node.stream(1), Arc::new(Mutex::new(0)));
    let counted = polls.clone();
    let running = tokio::spawn(std::future::poll_fn(move |cx| {
        *counted.lock() += 1;
        while stream.poll_claim(cx).is_ready() {}
        std::task::Poll::<()>::Pending
    }));
    let (claim, respond) = peers.open_claim().await;
    respond.send(given(vec![item("a")])).expect("awaited");
    exchange().await;
    let before = *polls.lock();
    notify(&peers, &claim, TURN);
    exchange().await;
    assert_eq!(*polls.lock(), before, "its only slot is taken");
    notify(&peers, &claim, WorkKind::Activity);
    exchange().await;
    assert_eq!(*polls.lock(), before + 1);
    running.abort();
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_drains_gets_items_on_their_way_and_polls_no_more() {
    let (node, peers) = linked().await;
    let mut stream = node.stream(1);
    pending(&mut stream);
    let (claim, respond) = peers.open_claim().await;
    node.partitions.worker_streams().drain();
    pending(&mut stream);
    respond.send(given(vec![item("a")])).expect("awaited");
    exchange().await;
    let handed = stream.next().now_or_never().flatten();
    assert!(matches!(handed, Some(Claimed::Encoded(it)) if it == item("a")));
    notify(&peers, &claim, WorkKind::Activity);
    pending(&mut stream);
    peers.free_turn(claim.stream);
    assert!(matches!(stream.next().now_or_never(), Some(None)));
    exchange().await;
    assert!(peers.recorder.claims.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_rejected_stream_does_not_claim_again_by_itself() {
    let (node, peers) = linked().await;
    let mut stream = node.stream(1);
    let running = tokio::spawn(async move { stream.next().await });
    let (_, respond) = peers.open_claim().await;
    let mut rejection = given(Vec::new());
    rejection.kinds[TURN as usize]
        .as_mut()
        .expect("requested")
        .rejected = true;
    respond.send(rejection).expect("awaited");
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(peers.recorder.claims.lock().len(), 0);
    running.abort();
}
