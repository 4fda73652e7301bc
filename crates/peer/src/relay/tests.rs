//! Relayed links between nodes in memory, with a paused clock.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use futures::future::{join, ready};
use tokio::task::JoinSet;

use super::*;
use crate::{MemoryLinks, Rejection, grpc::tests::Trio};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

const MINUTE: Duration = Duration::from_secs(60);

/// The direct links of a node. They count the attempts of class `Relay`.
struct Watched {
    links: Arc<dyn Links>,
    relay_attempts: AtomicUsize,
    /// Whether node two rejects this one.
    is_rejected: AtomicBool,
}

impl Links for Watched {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        if class == Class::Relay {
            self.relay_attempts.fetch_add(1, Ordering::Relaxed);
        }
        if to == TWO && self.is_rejected.load(Ordering::Relaxed) {
            let rejection = Rejection::Certificate(TWO);
            let rejected = ready(Err(OpenError::Rejected { to, rejection }));
            // tidy: the clock is paused.
            return time::sleep(MINUTE / 12).then(|()| rejected).boxed();
        }
        self.links.open(to, class)
    }

    fn accept(&self, class: Class) -> Incoming {
        self.links.accept(class)
    }

    fn speaks(&self) -> Versions {
        self.links.speaks()
    }
}

/// Nodes that keep a link of class `Control` with each other. The tests open those of class `Forward`.
struct Mesh {
    direct: BTreeMap<NodeId, Arc<Watched>>,
    nodes: BTreeMap<NodeId, Arc<dyn Links>>,
    _jobs: JoinSet<()>,
}

impl Mesh {
    async fn start(count: u64, direct: impl Fn(NodeId) -> Arc<dyn Links>) -> Self {
        let ids = || (1..=count).map(NodeId);
        let watched = |links| Watched {
            links,
            relay_attempts: AtomicUsize::new(0),
            is_rejected: AtomicBool::new(false),
        };
        let direct = BTreeMap::from_iter(ids().map(|id| (id, Arc::new(watched(direct(id))))));
        let (mut nodes, mut jobs) = (BTreeMap::new(), JoinSet::new());
        for id in ids() {
            let links: Arc<dyn Links> = Arc::new(RelayedLinks::start(id, direct[&id].clone()));
            jobs.spawn(hold_accepted(links.accept(Class::Control)));
            for other in ids().filter(|other| *other != id) {
                jobs.spawn(keep_link(links.clone(), other));
            }
            nodes.insert(id, links);
        }
        // tidy: the clock is paused.
        time::sleep(2 * SEARCH_AFTER + Duration::from_secs(1)).await;
        Self {
            direct,
            nodes,
            _jobs: jobs,
        }
    }

    async fn in_memory(count: u64) -> (Self, MemoryLinks) {
        let hub = MemoryLinks::new();
        (Self::start(count, |id| hub.of(id)).await, hub)
    }

    /// Opens a link from node one to node two, and returns both ends; `None` if it does not open within `timeout`.
    async fn link(&self, timeout: Duration) -> Option<(Link, Link)> {
        let mut incoming = self.nodes[&TWO].accept(Class::Forward);
        let opening = async {
            loop {
                if let Ok(link) = self.nodes[&ONE].open(TWO, Class::Forward).await {
                    return link;
                }
            }
        };
        let here = time::timeout(timeout, opening).await.ok()?;
        Some((here, incoming.recv().await.expect("the other end")))
    }

    fn relay_attempts(&self) -> usize {
        let nodes = self.direct.values();
        nodes
            .map(|it| it.relay_attempts.load(Ordering::Relaxed))
            .sum()
    }
}

async fn hold_accepted(mut incoming: Incoming) {
    let mut held = JoinSet::new();
    while let Some(link) = incoming.recv().await {
        held.spawn(until_ended(link));
    }
}

async fn keep_link(links: Arc<dyn Links>, to: NodeId) {
    loop {
        if let Ok(link) = links.open(to, Class::Control).await {
            until_ended(link).await;
        }
    }
}

async fn until_ended(mut link: Link) {
    while let Ok(Some(_)) = link.receiver.next().await {}
}

fn cut(hub: &MemoryLinks, one: NodeId, other: NodeId) {
    hub.cut(one, other);
    hub.cut(other, one);
}

/// Sends numbered frames in both directions for this long, to slow readers. Checks that each arrives once and in order.
async fn exchange(one: &mut Link, other: &mut Link, time: Duration) {
    const PACE: Duration = Duration::from_millis(50);
    let frames = || {
        let numbers = 0..time.as_millis() / PACE.as_millis();
        // The first frame is empty.
        numbers.map(|number| Bytes::from(number.to_string().repeat(usize::from(number > 0))))
    };
    let one_way = async |sender: &crate::LinkSender, receiver: &mut crate::LinkReceiver| {
        let sending = async {
            for frame in frames() {
                sender.send(frame).await.expect("sent");
            }
        };
        let receiving = async {
            for frame in frames() {
                // tidy: the clock is paused.
                time::sleep(PACE).await;
                assert_eq!(receiver.next().await, Ok(Some(frame)));
            }
        };
        join(sending, receiving).await;
    };
    let forth = one_way(&one.sender, &mut other.receiver);
    let back = one_way(&other.sender, &mut one.receiver);
    let exchanged = time::timeout(time + MINUTE, join(forth, back)).await;
    exchanged.expect("no frame is held up");
}

async fn assert_ends(link: Link) {
    let ended = time::timeout(Duration::from_secs(1), until_ended(link)).await;
    ended.expect("the link ends");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_relayed_or_asked_while_all_links_open() {
    let (mesh, _hub) = Mesh::in_memory(3).await;
    let (mut here, mut there) = mesh.link(MINUTE).await.expect("a link");
    exchange(&mut here, &mut there, MINUTE).await;
    assert_eq!(mesh.relay_attempts(), 0);
    assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn a_link_goes_through_a_third_node_within_a_second_of_a_cut() {
    for is_mutual in [true, false] {
        let (mesh, hub) = Mesh::in_memory(3).await;
        hub.cut(ONE, TWO);
        if is_mutual {
            hub.cut(TWO, ONE);
        }
        let (mut here, mut there) = mesh.link(Duration::from_secs(1)).await.expect("a link");
        assert_eq!((here.peer, there.peer), (TWO, ONE));
        assert_eq!([here.version, there.version], [Versions::OURS.newest; 2]);
        exchange(&mut here, &mut there, MINUTE).await;
        assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::from([(TWO, THREE)]));
        assert_eq!(mesh.nodes[&TWO].relays().contains_key(&ONE), is_mutual);
        assert_eq!(mesh.nodes[&THREE].relays(), BTreeMap::new());
    }
}

#[tokio::test(start_paused = true)]
async fn the_search_finds_the_only_node_that_reaches_both() {
    for relay in (3..=6).map(NodeId) {
        let (mesh, hub) = Mesh::in_memory(6).await;
        for node in (1..=6).map(NodeId).filter(|it| ![TWO, relay].contains(it)) {
            cut(&hub, node, TWO);
        }
        let _link = mesh.link(Duration::from_secs(3)).await.expect("a link");
        // tidy: the clock is paused.
        time::sleep(SEARCH_AFTER).await;
        assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::from([(TWO, relay)]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_relayed_link_moves_to_the_direct_path_without_losing_a_frame() {
    let (mesh, hub) = Mesh::in_memory(3).await;
    cut(&hub, ONE, TWO);
    let (mut here, mut there) = mesh.link(MINUTE).await.expect("a link");
    hub.mend();
    exchange(&mut here, &mut there, 2 * RETURN_AFTER).await;
    assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::new());

    hub.cut_off(THREE);
    exchange(&mut here, &mut there, MINUTE).await;

    hub.cut(ONE, TWO);
    assert_ends(here).await;
    assert_ends(there).await;
}

#[tokio::test(start_paused = true)]
async fn a_relayed_link_outlasts_a_direct_path_that_flaps() {
    let (mesh, hub) = Mesh::in_memory(3).await;
    cut(&hub, ONE, TWO);
    let (mut here, mut there) = mesh.link(MINUTE).await.expect("a link");
    for _ in 0..5 {
        hub.mend();
        exchange(&mut here, &mut there, RETURN_AFTER * 9 / 10).await;
        cut(&hub, ONE, TWO);
        exchange(&mut here, &mut there, RETURN_AFTER / 10).await;
    }
    assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::from([(TWO, THREE)]));
}

#[tokio::test(start_paused = true)]
async fn a_relayed_link_ends_with_either_leg_and_another_relay_takes_over() {
    for end in [ONE, TWO] {
        let (mesh, hub) = Mesh::in_memory(4).await;
        cut(&hub, ONE, TWO);
        let (here, there) = mesh.link(MINUTE).await.expect("a link");
        // tidy: the clock is paused.
        time::sleep(SEARCH_AFTER).await;
        let first = mesh.nodes[&ONE].relays()[&TWO];
        cut(&hub, end, first);
        assert_ends(here).await;
        assert_ends(there).await;

        let (mut here, mut there) = mesh.link(Duration::from_secs(5)).await.expect("a link");
        exchange(&mut here, &mut there, Duration::from_secs(1)).await;
        assert_ne!(mesh.nodes[&ONE].relays()[&TWO], first);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_frame_of_a_relayed_link_arrives() {
    let (mesh, hub) = Mesh::in_memory(3).await;
    cut(&hub, ONE, TWO);
    let (mut here, there) = mesh.link(MINUTE).await.expect("a link");
    there.sender.send("last".into()).await.expect("sent");
    drop(there);
    assert_eq!(here.receiver.next().await, Ok(Some("last".into())));
    assert_eq!(here.receiver.next().await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn giving_up_a_node_ends_the_relayed_links_with_it() {
    for (node, other) in [(ONE, TWO), (TWO, ONE)] {
        let (mesh, hub) = Mesh::in_memory(3).await;
        cut(&hub, ONE, TWO);
        let (here, there) = mesh.link(MINUTE).await.expect("a link");
        mesh.nodes[&node].give_up(other);
        assert_ends(here).await;
        assert_ends(there).await;
        let (mut here, mut there) = mesh.link(MINUTE).await.expect("another link");
        exchange(&mut here, &mut there, Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_down_costs_each_other_one_a_question_every_few_seconds() {
    const NODES: u64 = 64;
    let (mesh, hub) = Mesh::in_memory(NODES).await;
    hub.cut_off(TWO);
    // A second class waits, too, and shares the search.
    assert!(mesh.link(MINUTE).await.is_none());
    let per_node = mesh.relay_attempts().div_ceil(NODES as usize - 1);
    assert!((15..=34).contains(&per_node), "{per_node} in a minute");

    hub.reconnect(TWO);
    // tidy: the clock is paused.
    time::sleep(MINUTE).await;
    let before = mesh.relay_attempts();
    // tidy: the clock is paused.
    time::sleep(MINUTE).await;
    assert_eq!(mesh.relay_attempts(), before);
}

#[tokio::test(start_paused = true)]
async fn a_relay_does_not_get_around_a_rejection() {
    let (mesh, hub) = Mesh::in_memory(3).await;
    mesh.direct[&ONE].is_rejected.store(true, Ordering::Relaxed);
    let rejected = mesh.nodes[&ONE].open(TWO, Class::Forward).await;
    assert!(matches!(rejected, Err(OpenError::Rejected { .. })));
    cut(&hub, ONE, TWO);
    assert!(mesh.link(MINUTE).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_accept_a_class_yet_is_not_taken_for_cut_off() {
    let (mesh, _hub) = Mesh::in_memory(3).await;
    let opening = async { while mesh.nodes[&ONE].open(TWO, Class::Admin).await.is_err() {} };
    time::timeout(MINUTE, opening).await.expect_err("no link");
    assert_eq!(mesh.relay_attempts(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_link_over_grpc_is_relayed_and_moves_to_the_direct_path() {
    let trio = Trio::apart();
    let mesh = Mesh::start(3, |id| trio.links(id)).await;
    let (mut here, mut there) = mesh.link(MINUTE).await.expect("a link");
    assert_eq!((here.incarnation, there.incarnation), (20, 10));
    exchange(&mut here, &mut there, RETURN_AFTER).await;
    assert_eq!(mesh.nodes[&ONE].relays(), BTreeMap::from([(TWO, THREE)]));

    trio.mend();
    // The windows of HTTP/2 hold all frames of a round, so each end reads that the other has moved one round later.
    for _ in 0..4 {
        exchange(&mut here, &mut there, RETURN_AFTER).await;
    }
    trio.links(THREE).give_up(ONE);
    trio.links(THREE).give_up(TWO);
    exchange(&mut here, &mut there, RETURN_AFTER).await;
}
