//! Records how this node reaches each other one, and decides what a search for a relay does next. Sends nothing.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use longhaul_types::NodeId;
use metrics::Gauge;
use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    link::{Link, OpenError},
    meters,
};

/// How long this node must have reached another one before it offers to relay. A node that has just come back is reached
/// directly by all others within that time.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// The routes to all other nodes. Clones share them.
#[derive(Clone)]
pub(super) struct Routes(Arc<Mutex<Table>>);

struct Table {
    routes: BTreeMap<NodeId, Route>,
    relayed_nodes: Gauge,
    closing: CancellationToken,
}

/// The route to one node.
struct Route {
    /// Number of the direct links that this node has opened.
    direct: usize,
    /// Since when there has been one without interruption.
    direct_since: Instant,
    /// Whether the last direct attempt was rejected. A relay must not get around the checks of the handshake.
    is_rejected: bool,
    /// The relay for new links. Each caller that waits for a link has a receiver.
    relay: watch::Sender<Option<NodeId>>,
    is_searching: bool,
    /// The relay of each link that has no direct path.
    relayed: Vec<NodeId>,
    /// Cancelled to break the relayed links with the node, in both directions.
    tunnels_ended: CancellationToken,
}

/// The next step of a search for a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchStep {
    /// Ask this node whether it reaches the target.
    Ask(NodeId),
    /// No relay is needed now, or there is no node to ask.
    Wait,
    /// No caller waits for a link any more.
    End,
}

impl Routes {
    pub(super) fn new(closing: CancellationToken) -> Self {
        Self(Arc::new(Mutex::new(Table {
            routes: BTreeMap::new(),
            relayed_nodes: meters::relayed_nodes(),
            closing,
        })))
    }

    fn with<R>(&self, node: NodeId, act: impl FnOnce(&mut Route) -> R) -> R {
        act(self.0.lock().route(node))
    }

    /// Registers a caller that waits for a link. Returns the channel with the relay, and whether the caller has to start the search.
    pub(super) fn want(&self, to: NodeId) -> (watch::Receiver<Option<NodeId>>, bool) {
        self.with(to, |route| {
            let was_searching = std::mem::replace(&mut route.is_searching, true);
            (route.relay.subscribe(), !was_searching)
        })
    }

    /// Returns the next step of the search for a relay to `to`. Successive values of `turn` select each candidate.
    pub(super) fn next_step(&self, to: NodeId, turn: u64) -> SearchStep {
        let mut table = self.0.lock();
        let route = table.route(to);
        if route.relay.receiver_count() == 0 {
            route.is_searching = false;
            return SearchStep::End;
        }
        if !route.needs_relay() {
            return SearchStep::Wait;
        }
        let candidates = table.routes.iter().filter(|(_, it)| it.is_usable());
        let candidates: Vec<NodeId> = candidates.map(|(node, _)| *node).collect();
        let chosen = turn.checked_rem(candidates.len() as u64);
        chosen.map_or(SearchStep::Wait, |at| {
            SearchStep::Ask(candidates[at as usize])
        })
    }

    /// Lets new links with `to` go through `via`, unless they have stopped needing a relay meanwhile.
    pub(super) fn use_relay(&self, to: NodeId, via: NodeId) {
        self.with(to, |route| {
            if route.needs_relay() {
                route.relay.send_replace(Some(via));
            }
        });
    }

    /// Lets the search continue, because `via` has not relayed a link.
    pub(super) fn drop_relay(&self, to: NodeId, via: NodeId) {
        self.with(to, |route| {
            let forget = |relay: &mut Option<NodeId>| relay.take_if(|it| *it == via).is_some();
            route.relay.send_if_modified(forget);
        });
    }

    /// Records the outcome of an attempt to open a direct link.
    pub(super) fn note_attempt(&self, to: NodeId, error: Option<&OpenError>) {
        self.with(to, |route| {
            route.is_rejected = matches!(error, Some(OpenError::Rejected { .. }));
            if route.is_rejected {
                route.forget_relay();
            }
        });
    }

    /// Counts a direct link that this node has opened, until its receiver is dropped.
    pub(super) fn count_direct(&self, mut link: Link) -> Link {
        self.with(link.peer, |route| {
            if route.direct == 0 {
                route.direct_since = Instant::now();
            }
            route.direct += 1;
            route.forget_relay();
        });
        link.receiver.hold(DirectLink(self.clone(), link.peer));
        link
    }

    /// Counts a relayed link that has no direct path, until the returned value is dropped.
    pub(super) fn count_relayed(&self, to: NodeId, via: NodeId) -> RelayedLink {
        let mut table = self.0.lock();
        let relayed = &mut table.route(to).relayed;
        relayed.push(via);
        if relayed.len() == 1 {
            table.relayed_nodes.increment(1);
            tracing::warn!(
                node = %to,
                %via,
                "a node cannot be reached directly; another one relays the links until the network is repaired"
            );
        }
        RelayedLink {
            routes: self.clone(),
            to,
            via,
        }
    }

    /// Returns whether there is a direct link with `node`, in a protocol version with relaying.
    pub(super) fn is_direct(&self, node: NodeId) -> bool {
        let table = self.0.lock();
        table.routes.get(&node).is_some_and(Route::is_usable)
    }

    /// Returns whether that has been so for a while.
    pub(super) fn is_steady(&self, node: NodeId) -> bool {
        let is_steady = |it: &Route| it.is_usable() && it.direct_since.elapsed() >= STEADY_AFTER;
        self.0.lock().routes.get(&node).is_some_and(is_steady)
    }

    /// Returns the nodes to which there is no direct path, each with the relay of its newest link.
    pub(super) fn relays(&self) -> BTreeMap<NodeId, NodeId> {
        let table = self.0.lock();
        let routes = table.routes.iter();
        let relayed = routes.filter_map(|(node, it)| Some((*node, *it.relayed.last()?)));
        relayed.collect()
    }

    /// Returns the token that breaks a new relayed link with a node.
    pub(super) fn tunnels_ended(&self, node: NodeId) -> CancellationToken {
        self.with(node, |route| route.tunnels_ended.clone())
    }

    /// Breaks the present relayed links with a node.
    pub(super) fn end_tunnels(&self, node: NodeId) {
        let mut table = self.0.lock();
        let next = table.closing.child_token();
        std::mem::replace(&mut table.route(node).tunnels_ended, next).cancel();
    }
}

impl Table {
    fn route(&mut self, node: NodeId) -> &mut Route {
        self.routes.entry(node).or_insert_with(|| Route {
            direct: 0,
            direct_since: Instant::now(),
            is_rejected: false,
            relay: watch::Sender::new(None),
            is_searching: false,
            relayed: Vec::new(),
            tunnels_ended: self.closing.child_token(),
        })
    }
}

impl Route {
    /// Returns whether the node can be a relay, or the target of links that this node relays.
    fn is_usable(&self) -> bool {
        self.direct > 0
    }

    /// Returns whether a relay is missing. A node with a direct link of another class is not cut off, but starts or stops.
    fn needs_relay(&self) -> bool {
        self.direct == 0 && !self.is_rejected && self.relay.borrow().is_none()
    }

    fn forget_relay(&self) {
        self.relay.send_if_modified(|relay| relay.take().is_some());
    }
}

/// Counts a direct link with a node for as long as it lives.
struct DirectLink(Routes, NodeId);

impl Drop for DirectLink {
    fn drop(&mut self) {
        self.0.with(self.1, |route| route.direct -= 1);
    }
}

/// Counts a relayed link for as long as it lives.
pub(super) struct RelayedLink {
    routes: Routes,
    to: NodeId,
    via: NodeId,
}

impl Drop for RelayedLink {
    fn drop(&mut self) {
        let mut table = self.routes.0.lock();
        let relayed = &mut table.route(self.to).relayed;
        if let Some(at) = relayed.iter().position(|it| *it == self.via) {
            relayed.remove(at);
        }
        if relayed.is_empty() {
            table.relayed_nodes.decrement(1);
        }
    }
}
