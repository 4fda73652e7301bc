//! Links through a third node, for two nodes that do not reach each other.
//!
//! ```text
//!   opener ══ link of class `relay` ══► relay ══ link of class `relay` ══► target
//!
//!   mod.rs      opens a link directly, or through a relay that a search has found
//!   routes.rs   records how each node is reached, and decides which node a search asks next
//!   serve.rs    responds to searches, passes frames on as a relay, and accepts relayed links
//!   tunnel.rs   the two ends of a relayed link, which move to a direct path without losing a frame
//! ```
//!
//! A relayed link is a [`Link`] like any other: it keeps frames in order, makes a fast sender wait, and is lost when either of its
//! legs is. Direct links are handed to their users as they are, and nothing is sent while all of them open.

mod message;
mod routes;
mod serve;
#[cfg(test)]
mod tests;
mod tunnel;

use std::{collections::BTreeMap, fmt, pin::pin, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use longhaul_proto::peer::v1 as proto;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot, watch},
    time,
};
use tokio_util::sync::CancellationToken;

use self::{
    message::Content,
    routes::{Routes, SearchStep},
    serve::Resumable,
};
use crate::{
    backoff::{Backoff, BackoffConfig},
    identity::Versions,
    link::{Class, Incoming, LINKS_WAITING, Link, Links, OpenError},
};

/// How long a direct link may take to open before the search for a relay begins.
const SEARCH_AFTER: Duration = Duration::from_millis(500);

/// The waits between the questions of a search, which lasts as long as a node is down.
const SEARCH_BACKOFF: BackoffConfig = BackoffConfig {
    first: Duration::from_millis(250),
    longest: Duration::from_secs(4),
    rejected: Duration::from_secs(4),
};

/// Time limit for opening a link of class [`Class::Relay`] and getting the response to its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a direct path must last before a relayed link moves to it. Each break of a flapping path would lose the link.
const RETURN_AFTER: Duration = Duration::from_secs(10);

/// Pause after a direct path has not lasted.
const RETURN_PAUSE: Duration = Duration::from_millis(400);

/// Links that go through a third node while there is no direct path. Relaying ends when this is dropped.
pub struct RelayedLinks(Arc<Shared>);

struct Shared {
    node: NodeId,
    direct: Arc<dyn Links>,
    routes: Routes,
    /// The channels that [`Links::accept`] has returned.
    acceptors: Mutex<BTreeMap<Class, mpsc::Sender<Link>>>,
    resumable: Resumable,
    runtime: Handle,
    /// Cancelled to end all jobs and relayed links.
    closing: CancellationToken,
}

impl RelayedLinks {
    /// Adds relaying to the links of `node`, and relays for other nodes from now on. Must be called within a tokio runtime.
    #[must_use]
    pub fn start(node: NodeId, direct: Arc<dyn Links>) -> Self {
        let closing = CancellationToken::new();
        let shared = Arc::new(Shared {
            node,
            direct,
            routes: Routes::new(closing.clone()),
            acceptors: Mutex::default(),
            resumable: Resumable::default(),
            runtime: Handle::current(),
            closing,
        });
        let incoming = shared.direct.accept(Class::Relay);
        shared.spawn(serve::accept(shared.clone(), incoming));
        Self(shared)
    }
}

impl Drop for RelayedLinks {
    fn drop(&mut self) {
        self.0.closing.cancel();
    }
}

impl Links for RelayedLinks {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        self.0.clone().open(to, class).boxed()
    }

    fn accept(&self, class: Class) -> Incoming {
        let (acceptor, incoming) = mpsc::channel(LINKS_WAITING);
        self.0.acceptors.lock().insert(class, acceptor.clone());
        self.0
            .spawn(pass_accepted(self.0.direct.accept(class), acceptor));
        incoming
    }

    fn speaks(&self) -> Versions {
        self.0.direct.speaks()
    }

    fn older_member(&self) -> BoxFuture<'static, NodeId> {
        self.0.direct.older_member()
    }

    fn give_up(&self, node: NodeId) {
        self.0.direct.give_up(node);
        self.0.routes.end_tunnels(node);
    }

    fn relays(&self) -> BTreeMap<NodeId, NodeId> {
        self.0.routes.relays()
    }
}

impl fmt::Debug for RelayedLinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RelayedLinks").field(&self.0.node).finish()
    }
}

impl Shared {
    /// Runs a job until it ends or the links are dropped.
    fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.spawn_until(self.closing.clone(), job);
    }

    fn spawn_until(
        &self,
        ended: CancellationToken,
        job: impl Future<Output = ()> + Send + 'static,
    ) {
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                () = ended.cancelled() => {}
                () = job => {}
            }
        });
    }

    /// Opens a link on the path that works first. The error is always that of the direct path.
    async fn open(self: Arc<Self>, to: NodeId, class: Class) -> Result<Link, OpenError> {
        let (mut relay, begins_search) = self.routes.want(to);
        if begins_search {
            self.spawn(self.clone().search(to));
        }
        let mut direct = pin!(self.open_directly(to, class));
        loop {
            let via = tokio::select! {
                biased;
                Some(via) = until_found(&mut relay) => via,
                opened = &mut direct => return opened,
            };
            let mut relayed = pin!(self.open_through(via, to, class));
            let link = tokio::select! {
                biased;
                opened = &mut direct => return match opened {
                    Ok(_) | Err(OpenError::Rejected { .. }) => opened,
                    Err(error) => relayed.await.ok_or(error),
                },
                link = &mut relayed => link,
            };
            if let Some(link) = link {
                return Ok(link);
            }
        }
    }

    async fn open_directly(&self, to: NodeId, class: Class) -> Result<Link, OpenError> {
        let opened = self.direct.open(to, class).await;
        self.routes.note_attempt(to, opened.as_ref().err());
        opened.map(|link| self.routes.count_direct(link))
    }

    /// Asks one node after another whether it reaches `to`, for as long as a caller waits for a link with that node.
    async fn search(self: Arc<Self>, to: NodeId) {
        let seed = self.node.0.rotate_left(32) ^ to.0;
        let mut backoff = Backoff::new(SEARCH_BACKOFF, seed);
        time::sleep(SEARCH_AFTER).await;
        // Nodes begin with different candidates, so that they do not all use the same relay.
        let mut turn = self.node.0.wrapping_add(to.0);
        loop {
            let pause = match self.routes.next_step(to, turn) {
                SearchStep::End => return,
                SearchStep::Wait => SEARCH_AFTER,
                SearchStep::Ask(candidate) => {
                    turn = turn.wrapping_add(1);
                    let asked = self.request(candidate, Content::Reaches(to.0));
                    if asked.await.is_ok() {
                        self.routes.use_relay(to, candidate);
                    }
                    backoff.failed()
                }
            };
            time::sleep(pause).await;
        }
    }

    async fn open_through(self: &Arc<Self>, via: NodeId, to: NodeId, class: Class) -> Option<Link> {
        let request = Content::PassOn(proto::RelayedLink {
            node: to.0,
            class: class.name().to_owned(),
            version: self.direct.speaks().newest,
            incarnation: 0,
        });
        let opened = if self.routes.is_direct(via) {
            self.request(via, request).await
        } else {
            Err("there is no link with the relay any more".to_owned())
        };
        let (leg, accepted) = match opened {
            Ok(opened) => opened,
            Err(reason) => {
                tracing::debug!(node = %to, %via, %class, reason, "could not open a relayed link; searching another relay");
                self.routes.drop_relay(to, via);
                return None;
            }
        };
        let ended = self.routes.tunnels_ended(to);
        let (hand_over, mut handed) = oneshot::channel();
        let returning = self.clone().return_to_direct(to, via, accepted.number);
        let (sender, sending) = tunnel::sender(leg.sender, async move {
            let path = returning.await;
            // The user may have dropped its receiver.
            drop(hand_over.send(path.receiver));
            path.sender
        });
        self.spawn_until(ended.clone(), sending);
        Some(Link {
            peer: to,
            incarnation: accepted.incarnation,
            version: accepted.version,
            sender,
            receiver: tunnel::receiver(leg.receiver, ended, move || handed.try_recv().ok()),
        })
    }

    /// Returns a direct path that has lasted, and on which `to` expects the relayed link with this number to continue.
    async fn return_to_direct(self: Arc<Self>, to: NodeId, via: NodeId, number: u64) -> Link {
        loop {
            let relayed = self.routes.count_relayed(to, via);
            let mut path = loop {
                if let Ok(path) = self.direct.open(to, Class::Relay).await {
                    break path;
                }
            };
            drop(relayed);
            // The other node sends nothing before a request, so this returns early only if the path ends.
            let has_lasted = time::timeout(RETURN_AFTER, path.receiver.next())
                .await
                .is_err();
            if has_lasted {
                let resuming = message::request(&mut path, Content::Resume(number));
                if matches!(time::timeout(REQUEST_TIMEOUT, resuming).await, Ok(Ok(_))) {
                    return self.routes.count_direct(path);
                }
            }
            drop(path);
            time::sleep(RETURN_PAUSE).await;
        }
    }

    /// Opens a link of class [`Class::Relay`], and sends its request.
    ///
    /// # Errors
    /// The reason why the request was not accepted.
    async fn request(
        &self,
        to: NodeId,
        request: Content,
    ) -> Result<(Link, proto::Accepted), String> {
        let asked = time::timeout(REQUEST_TIMEOUT, async {
            let opened = self.direct.open(to, Class::Relay).await;
            let mut link = opened.map_err(|error| error.to_string())?;
            let accepted = message::request(&mut link, request).await?;
            Ok((link, accepted))
        });
        let late = |_| Err(format!("node {to} has not answered in time"));
        asked.await.unwrap_or_else(late)
    }
}

/// Waits until there is a relay.
async fn until_found(relay: &mut watch::Receiver<Option<NodeId>>) -> Option<NodeId> {
    *relay.wait_for(Option::is_some).await.ok()?
}

/// Passes direct links to the channel that also gets the relayed ones, until either channel is closed.
async fn pass_accepted(mut direct: Incoming, acceptor: mpsc::Sender<Link>) {
    loop {
        let link = tokio::select! {
            biased;
            () = acceptor.closed() => return,
            link = direct.recv() => link,
        };
        let Some(link) = link else { return };
        if acceptor.send(link).await.is_err() {
            return;
        }
    }
}
