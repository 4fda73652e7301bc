//! Links between nodes in one process, which tests can cut.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use crate::identity::Versions;
use crate::link::{
    Broken, Class, FRAMES_WAITING, Incoming, LINKS_WAITING, Link, LinkReceiver, LinkSender, Links,
    OpenError,
};

/// A network of nodes in one process. Clones are the same network.
#[derive(Clone)]
pub struct MemoryLinks(Arc<Hub>);

struct Hub {
    acceptors: Mutex<BTreeMap<(NodeId, Class), mpsc::Sender<Link>>>,
    cuts: watch::Sender<Cuts>,
    /// The protocol versions of nodes that simulate the previous release.
    older: Mutex<BTreeMap<NodeId, Versions>>,
}

/// The paths on which no link can be open.
#[derive(Default)]
struct Cuts {
    nodes: BTreeSet<NodeId>,
    /// Pairs of the node that opens a link and the one that accepts it.
    paths: BTreeSet<(NodeId, NodeId)>,
}

impl Cuts {
    fn separate(&self, from: NodeId, to: NodeId) -> bool {
        self.nodes.contains(&from) || self.nodes.contains(&to) || self.paths.contains(&(from, to))
    }
}

impl Default for MemoryLinks {
    fn default() -> Self {
        Self(Arc::new(Hub {
            acceptors: Mutex::default(),
            cuts: watch::Sender::default(),
            older: Mutex::default(),
        }))
    }
}

impl MemoryLinks {
    /// Creates a network without nodes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the links of one node.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Arc<dyn Links> {
        Arc::new(NodeLinks {
            hub: self.0.clone(),
            node,
        })
    }

    /// Makes a node speak the protocol versions of another release, on links that are opened from now on.
    pub fn let_speak(&self, node: NodeId, versions: Versions) {
        self.0.older.lock().insert(node, versions);
    }

    /// Cuts a node off from all others. Its links break, and new ones wait until it is reconnected.
    pub fn cut_off(&self, node: NodeId) {
        self.0.cuts.send_modify(|cuts| {
            cuts.nodes.insert(node);
        });
    }

    /// Undoes [`MemoryLinks::cut_off`].
    pub fn reconnect(&self, node: NodeId) {
        self.0.cuts.send_modify(|cuts| {
            cuts.nodes.remove(&node);
        });
    }

    /// Breaks the links that one node has opened to another. New ones wait until [`MemoryLinks::mend`] is called.
    pub fn cut(&self, from: NodeId, to: NodeId) {
        self.0.cuts.send_modify(|cuts| {
            cuts.paths.insert((from, to));
        });
    }

    /// Undoes all calls of [`MemoryLinks::cut`].
    pub fn mend(&self) {
        self.0.cuts.send_modify(|cuts| cuts.paths.clear());
    }
}

impl fmt::Debug for MemoryLinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryLinks")
    }
}

struct NodeLinks {
    hub: Arc<Hub>,
    node: NodeId,
}

impl Links for NodeLinks {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        let (hub, from) = (self.hub.clone(), self.node);
        async move { hub.open(from, to, class).await }.boxed()
    }

    fn accept(&self, class: Class) -> Incoming {
        let (acceptor, incoming) = mpsc::channel(LINKS_WAITING);
        self.hub
            .acceptors
            .lock()
            .insert((self.node, class), acceptor);
        incoming
    }

    fn speaks(&self) -> Versions {
        self.hub.speaks(self.node)
    }
}

impl Hub {
    async fn open(&self, from: NodeId, to: NodeId, class: Class) -> Result<Link, OpenError> {
        let unreachable = |reason: &str| OpenError::Unreachable {
            to,
            reason: reason.to_owned(),
        };
        let mut cuts = self.cuts.subscribe();
        // Wait until both nodes are connected, instead of failing.
        let together = cuts.wait_for(|cuts| !cuts.separate(from, to));
        together
            .await
            .map_err(|_| unreachable("the network is gone"))?;
        let acceptor = self.acceptors.lock().get(&(to, class)).cloned();
        let Some(acceptor) = acceptor else {
            // A caller that retries at once would otherwise keep a paused clock from advancing.
            tokio::time::sleep(ATTEMPT_PAUSE).await;
            return Err(unreachable("the node does not accept links of this class"));
        };
        let (there, here) = self.pipe(from, to);
        match acceptor.send(there).await {
            Ok(()) => Ok(here),
            Err(_) => {
                tokio::time::sleep(ATTEMPT_PAUSE).await;
                Err(unreachable(
                    "the node no longer accepts links of this class",
                ))
            }
        }
    }

    fn speaks(&self, node: NodeId) -> Versions {
        let older = self.older.lock();
        older.get(&node).copied().unwrap_or(Versions::OURS)
    }

    /// Returns both ends of a new link.
    fn pipe(&self, from: NodeId, to: NodeId) -> (Link, Link) {
        let (forth, forth_frames) = mpsc::channel(FRAMES_WAITING);
        let (back, back_frames) = mpsc::channel(FRAMES_WAITING);
        let version = self.speaks(from).common(self.speaks(to));
        let end = |peer, sender, frames| Link {
            peer,
            incarnation: 0,
            version: version.expect("nodes of one network have a common version"),
            sender: LinkSender::new(sender),
            receiver: self.receiver(ReceiverStream::new(frames), [from, to]),
        };
        (end(from, back, forth_frames), end(to, forth, back_frames))
    }

    /// Returns a receiver that fails as soon as the path from the first node to the second is cut.
    fn receiver(&self, frames: ReceiverStream<bytes::Bytes>, nodes: [NodeId; 2]) -> LinkReceiver {
        let mut cuts = self.cuts.subscribe();
        let cut = async move {
            let apart = |cuts: &Cuts| cuts.separate(nodes[0], nodes[1]);
            // If the network has been dropped, no node is cut off any more.
            if cuts.wait_for(apart).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        // Marks the end of the frames, because the merged stream would otherwise stay open until a cut.
        let ended = stream::once(async { None });
        let cut = stream::once(cut).map(|()| Some(Err(Broken("a node is cut off".to_owned()))));
        let frames = frames.map(|frame| Some(Ok(frame))).chain(ended);
        let either =
            stream::select_with_strategy(cut, frames, |(): &mut ()| stream::PollNext::Left);
        let received = either
            .scan(false, |broken, item| {
                let ended = *broken || item.is_none();
                *broken = matches!(item, Some(Err(_)));
                std::future::ready(if ended { None } else { item })
            })
            .boxed();
        LinkReceiver::new(received)
    }
}

/// Wait after an attempt that fails at once.
const ATTEMPT_PAUSE: std::time::Duration = std::time::Duration::from_millis(10);
