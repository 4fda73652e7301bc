//! The network between nodes. Every link has its own delays. A cut in either direction stalls the link, and breaks it
//! if it lasts. Links also break at random.
//!
//! ```text
//!   node ─ Link ─► pump (waits for the delay, and for the end of a cut) ─► Link ─ node
//! ```
//!
//! Frames are neither lost, repeated nor reordered on a live link, because the streams between real nodes guarantee
//! that. Only notices of work can be taken out of them, because a node must not depend on any single one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use longhaul_cluster::formation::{CallFailure, FormationHandler};
use longhaul_config::{ListenAddress, Value};
use longhaul_peer::{
    Class, Identity, Incoming, Link, LinkReceiver, LinkSender, MemoryLinks, OpenError,
};
use longhaul_proto::peer::v1::Messages;
use longhaul_proto::peer::v1::message::Content;
use longhaul_proto::routing::v1::ClaimNotice;
use longhaul_proto::routing::v1::claim_notice::Notice;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use prost::Message;
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::rng::Rng;

/// Maximum number of links that wait to be accepted by a node, for each class.
const LINKS_WAITING: usize = 16;

/// How long it takes until a link is rejected, as with the backoff of real ones.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Maximum number of frames in transit in one direction of a link.
const FRAMES_ON_THE_WAY: usize = 32;

/// Counts frames by the class of their link.
pub(super) const FRAMES: &str = "simulated_frames_total";

/// A location in the network, with a name and an address. Numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostId(pub(crate) u64);

impl HostId {
    pub(crate) fn name(self) -> String {
        format!("host-{}", self.0)
    }

    /// Returns its index in the list of hosts.
    pub(crate) fn index(self) -> usize {
        usize::try_from(self.0 - 1).expect("few hosts")
    }

    pub(crate) fn address(self) -> ListenAddress {
        ListenAddress::from_text(&format!("{}:8083", self.name())).expect("an address")
    }

    /// Returns the host with an address.
    pub(crate) fn at(address: &str) -> Self {
        let number = address
            .strip_prefix("host-")
            .and_then(|rest| rest.split_once(':'));
        Self(
            number
                .and_then(|(number, _)| number.parse().ok())
                .expect("the address of a host"),
        )
    }
}

/// The notices of work that a link loses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LostNotices {
    None,
    /// Every second one for each profile and kind of work.
    EverySecond,
    All,
}

/// The network. Clones share it.
#[derive(Clone)]
pub(crate) struct Net(Arc<Inner>);

struct Inner {
    /// Where frames travel.
    runtime: Handle,
    state: Mutex<State>,
    /// Notified when a direction is cut or restored.
    changed: Notify,
    seed: u64,
    latency: u64,
}

struct State {
    rng: Rng,
    /// How often a link was opened.
    attempts: BTreeMap<(HostId, HostId, Class), u64>,
    acceptors: BTreeMap<(HostId, Class), (Identity, mpsc::Sender<Link>)>,
    /// The handler of each host's formation calls, and the runtime of its process.
    handlers: BTreeMap<HostId, (Handle, Weak<FormationHandler>)>,
    cuts: BTreeSet<(HostId, HostId)>,
    /// Nodes that neither send nor receive, because they are without power or paused.
    silent: BTreeSet<HostId>,
    /// Additional delay in milliseconds of all frames to and from a node.
    slow: BTreeMap<HostId, u64>,
    links: Vec<Live>,
    lost: LostNotices,
    lost_notices: u64,
}

/// A live link, with the means to break it.
struct Live {
    ends: [HostId; 2],
    wires: [MemoryLinks; 2],
    /// Since when the link is stalled.
    stalled: Option<Duration>,
    /// How long it may be stalled before it breaks.
    timeout: Duration,
    /// Can be upgraded while a pump of the link runs.
    pumps: Weak<()>,
}

impl Net {
    /// Creates a network whose frames travel in this runtime, usually for at most `latency` milliseconds.
    pub(crate) fn new(runtime: Handle, mut rng: Rng, latency: u64) -> Self {
        Self(Arc::new(Inner {
            runtime,
            seed: rng.roll(),
            state: Mutex::new(State {
                rng,
                attempts: BTreeMap::new(),
                acceptors: BTreeMap::new(),
                handlers: BTreeMap::new(),
                cuts: BTreeSet::new(),
                silent: BTreeSet::new(),
                slow: BTreeMap::new(),
                links: Vec::new(),
                lost: LostNotices::None,
                lost_notices: 0,
            }),
            changed: Notify::new(),
            latency,
        }))
    }

    /// Blocks all frames from one node to another.
    pub(crate) fn cut(&self, from: HostId, to: HostId) {
        self.change(|state| {
            state.cuts.insert((from, to));
        });
    }

    /// Lets frames pass from one node to another again.
    pub(crate) fn mend(&self, from: HostId, to: HostId) {
        self.change(|state| {
            state.cuts.remove(&(from, to));
        });
    }

    /// Stops a node from sending and receiving, or ends that.
    pub(crate) fn set_silent(&self, node: HostId, silent: bool) {
        self.change(|state| {
            if silent {
                state.silent.insert(node);
            } else {
                state.silent.remove(&node);
            }
        });
    }

    /// Delays all frames to and from a node by `millis` more.
    pub(crate) fn slow_down(&self, node: HostId, millis: u64) {
        self.change(|state| {
            state.slow.insert(node, millis);
        });
    }

    /// Sets which notices of work are lost from now on.
    pub(crate) fn lose_notices(&self, lost: LostNotices) {
        self.0.state.lock().lost = lost;
    }

    /// Returns the number of notices that were lost.
    pub(crate) fn lost_notices(&self) -> u64 {
        self.0.state.lock().lost_notices
    }

    /// Ends all cuts and additional delays.
    pub(crate) fn heal(&self) {
        self.change(|state| {
            state.cuts.clear();
            state.slow.clear();
        });
    }

    /// Breaks all links of a node.
    pub(crate) fn break_links_of(&self, node: HostId) {
        self.break_links(|_, link| link.ends.contains(&node));
    }

    /// Breaks each link with a probability of `percent`.
    pub(crate) fn break_some(&self, percent: u64) {
        self.break_links(|rng, _| rng.percent(percent));
    }

    fn break_links(&self, mut breaks: impl FnMut(&mut Rng, &Live) -> bool) {
        let mut state = self.0.state.lock();
        let State { rng, links, .. } = &mut *state;
        links.retain(|link| !breaks(rng, link) || !link.break_now());
    }

    /// Breaks the links that have been stalled for too long. `now` may come from any clock that never goes back.
    pub(crate) fn break_stalled(&self, now: Duration) {
        let mut state = self.0.state.lock();
        let mut links = std::mem::take(&mut state.links);
        links.retain_mut(|link| {
            let [a, b] = link.ends;
            if state.is_open(a, b) && state.is_open(b, a) {
                link.stalled = None;
                return link.pumps.strong_count() > 0;
            }
            let since = *link.stalled.get_or_insert(now);
            now - since < link.timeout || !link.break_now()
        });
        state.links = links;
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.0.state.lock());
        self.0.changed.notify_waiters();
    }

    /// Returns the delay of a frame. Each direction has a random number generator of its own, because the links of a
    /// process that ends are dropped in no particular order.
    fn latency(&self, rng: &mut Rng, from: HostId, to: HostId) -> Duration {
        let state = self.0.state.lock();
        let usual = match rng.below(20) {
            0 => rng.below(4 * self.0.latency + 1),
            _ => rng.below(self.0.latency + 1),
        };
        let slow = |node| state.slow.get(&node).copied().unwrap_or(0);
        Duration::from_millis(usual + slow(from) + slow(to))
    }

    /// Returns the random number generator of the next link. It does not depend on other links that are opened at the
    /// same time.
    fn rng_of_next(&self, from: HostId, to: HostId, class: Class) -> Rng {
        let mut state = self.0.state.lock();
        let attempt = state.attempts.entry((from, to, class)).or_default();
        *attempt += 1;
        Rng::new(self.0.seed, &format!("{from:?} {to:?} {class} {attempt}"))
    }

    async fn until_open(&self, from: HostId, to: HostId) {
        loop {
            let changed = self.0.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if self.0.state.lock().is_open(from, to) {
                return;
            }
            changed.await;
        }
    }

    /// Lets a node accept links of a class on its host.
    pub(super) fn accept(&self, host: HostId, node: Identity, class: Class) -> Incoming {
        let (acceptor, incoming) = mpsc::channel(LINKS_WAITING);
        let mut state = self.0.state.lock();
        state.acceptors.insert((host, class), (node, acceptor));
        incoming
    }

    /// Lets the current runtime handle the formation calls to a host.
    pub(super) fn serve(&self, host: HostId, handler: &Arc<FormationHandler>) {
        let served = (Handle::current(), Arc::downgrade(handler));
        self.0.state.lock().handlers.insert(host, served);
    }

    /// Runs work in the network's runtime, which goes on while processes are paused.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.0.runtime.spawn(work)
    }

    /// Waits for a round trip between two hosts. Returns false if there is none within `timeout`.
    async fn connect(
        &self,
        (from, to): (HostId, HostId),
        rng: &mut Rng,
        timeout: Duration,
    ) -> bool {
        sleep(self.latency(rng, from, to) + self.latency(rng, to, from)).await;
        let ways = async {
            self.until_open(from, to).await;
            self.until_open(to, from).await;
        };
        tokio::time::timeout(timeout, ways).await.is_ok()
    }

    /// Makes a formation call. The request or the response is lost if the hosts are cut off.
    pub(super) async fn call<T: Send + 'static, F>(
        self,
        ends: (HostId, HostId),
        handle: impl FnOnce(Arc<FormationHandler>) -> F,
    ) -> Result<T, CallFailure>
    where
        F: Future<Output = Result<T, CallFailure>> + Send + 'static,
    {
        let lost = || CallFailure::Unreachable("no response".to_owned());
        let mut rng = self.rng_of_next(ends.0, ends.1, Class::Control);
        let timeout = rng.millis(300, 2_000);
        if !self.connect(ends, &mut rng, timeout).await {
            return Err(lost());
        }
        let served = self.0.state.lock().handlers.get(&ends.1).cloned();
        let (runtime, handler) = served.ok_or_else(lost)?;
        let response = runtime
            .spawn(handle(handler.upgrade().ok_or_else(lost)?))
            .await;
        if !self.connect(ends, &mut rng, timeout).await {
            return Err(lost());
        }
        response.map_err(|_| lost())?
    }

    /// Opens a link from the node `caller` to the node `target`, if that is the one on its host.
    pub(super) async fn open(
        self,
        (from, caller): (HostId, Identity),
        (to, target): (HostId, NodeId),
        class: Class,
    ) -> Result<Link, OpenError> {
        let unreachable = |reason: &str| OpenError::Unreachable {
            to: target,
            reason: reason.to_owned(),
        };
        let mut rng = self.rng_of_next(from, to, class);
        let timeout = rng.millis(300, 2_000);
        if !self.connect((from, to), &mut rng, timeout).await {
            return Err(unreachable("no response"));
        }
        let acceptor = self.0.state.lock().acceptors.get(&(to, class)).cloned();
        let acceptor = acceptor.filter(|(it, _)| (it.cluster, it.node) == (caller.cluster, target));
        let accepted = async {
            let room = acceptor?.1.reserve_owned().await.ok()?;
            let (near, far) = self
                .wire((from, caller.node), (to, target), class, &mut rng)
                .await;
            room.send(far);
            Some(near)
        };
        match tokio::time::timeout(timeout, accepted).await {
            Ok(Some(link)) => Ok(link),
            _ => {
                sleep(RETRY_PAUSE).await;
                Err(unreachable("the target accepts no links"))
            }
        }
    }

    /// Creates a link. Returns both ends.
    async fn wire(
        &self,
        (from, caller): (HostId, NodeId),
        (to, target): (HostId, NodeId),
        class: Class,
        rng: &mut Rng,
    ) -> (Link, Link) {
        let (near_wire, near, near_inside) = end(target).await;
        let (far_wire, far, far_inside) = end(caller).await;
        let pumps = Arc::new(());
        self.0.state.lock().links.push(Live {
            ends: [from, to],
            wires: [near_wire, far_wire],
            stalled: None,
            timeout: rng.millis(300, 2_000),
            pumps: Arc::downgrade(&pumps),
        });
        let forth = (near_inside.receiver, far_inside.sender);
        let back = (far_inside.receiver, near_inside.sender);
        for (ends, (receiver, sender)) in [((from, to), forth), ((to, from), back)] {
            let pump = Pump {
                net: self.clone(),
                rng: Rng::new(rng.roll(), "way"),
                ends,
                class,
                lost_last: BTreeSet::new(),
                frames: metrics::counter!(FRAMES, "class" => class.to_string()),
                receiver,
                sender,
                on_the_way: VecDeque::new(),
                _alive: pumps.clone(),
            };
            tokio::spawn(pump.run());
        }
        (near, far)
    }
}

impl State {
    fn is_open(&self, from: HostId, to: HostId) -> bool {
        let silent = self.silent.contains(&from) || self.silent.contains(&to);
        !silent && !self.cuts.contains(&(from, to))
    }
}

impl Live {
    /// Breaks the link. Always returns true, for use in a condition.
    fn break_now(&self) -> bool {
        for wire in &self.wires {
            wire.cut_off(INSIDE);
        }
        true
    }
}

/// The two sides of a wire: the node, and the inside of the network.
const OUTSIDE: NodeId = NodeId(1);
const INSIDE: NodeId = NodeId(2);

/// Creates one end of a link. Returns the wire by which it can be cut, the node's side, and the network's side.
async fn end(peer: NodeId) -> (MemoryLinks, Link, Link) {
    let wire = MemoryLinks::new();
    let mut incoming = wire.of(INSIDE).accept(Class::Raft);
    let opened = wire.of(OUTSIDE).open(INSIDE, Class::Raft).await;
    let mut outside = opened.expect("the other side was opened above");
    outside.peer = peer;
    let inside = incoming.recv().await.expect("just opened");
    (wire, outside, inside)
}

/// Carries the frames of one direction of a link.
struct Pump {
    net: Net,
    rng: Rng,
    ends: (HostId, HostId),
    class: Class,
    /// The profiles and kinds of work whose last notice was lost.
    lost_last: BTreeSet<(u64, u32)>,
    /// Counts the frames of the link's class.
    frames: metrics::Counter,
    receiver: LinkReceiver,
    sender: LinkSender,
    /// Frames in transit with their time of arrival; `None` is the end of the stream.
    on_the_way: VecDeque<(Instant, Option<Bytes>)>,
    _alive: Arc<()>,
}

impl Pump {
    async fn run(mut self) {
        let mut ended = false;
        loop {
            let first = self.on_the_way.front().map(|(due, _)| *due);
            let (net, (from, to)) = (self.net.clone(), self.ends);
            tokio::select! {
                biased;
                () = arrival(&net, from, to, first) => {
                    let Some((_, Some(frame))) = self.on_the_way.pop_front() else {
                        return;
                    };
                    let frame = self.without_lost_notices(frame);
                    if self.sender.send(frame).await.is_err() {
                        return;
                    }
                }
                frame = self.receiver.next(),
                    if !ended && self.on_the_way.len() < FRAMES_ON_THE_WAY => match frame {
                    Ok(frame) => {
                        ended = frame.is_none();
                        self.frames.increment((!ended).into());
                        let last = self.on_the_way.back().map(|(due, _)| *due);
                        let due = Instant::now() + net.latency(&mut self.rng, from, to);
                        self.on_the_way.push_back((last.map_or(due, |last| due.max(last)), frame));
                    }
                    Err(_) => return,
                }
            }
        }
    }

    fn without_lost_notices(&mut self, frame: Bytes) -> Bytes {
        let mut state = self.net.0.state.lock();
        if state.lost == LostNotices::None || self.class != Class::Forward {
            return frame;
        }
        let mut decoded = Messages::decode(frame).expect("a frame of messages");
        decoded.messages.retain(|message| {
            let Some(subject) = subject_of_notice(message.content.as_ref()) else {
                return true;
            };
            if state.lost == LostNotices::EverySecond && self.lost_last.remove(&subject) {
                return true;
            }
            self.lost_last.insert(subject);
            state.lost_notices += 1;
            false
        });
        decoded.encode_to_vec().into()
    }
}

/// Returns the profile and the kind of work, if a message is a notice of work.
fn subject_of_notice(content: Option<&Content>) -> Option<(u64, u32)> {
    let Content::Notice(notice) = content? else {
        return None;
    };
    match ClaimNotice::decode(notice.clone()).ok()?.notice? {
        Notice::Ready(ready) => Some((ready.profile, ready.kind)),
        _ => None,
    }
}

async fn arrival(net: &Net, from: HostId, to: HostId, due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
    net.until_open(from, to).await;
}
