//! Links with faults for tests: they can lose a response, stop receiving, or fail to open.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_peer::{Class, Incoming, Link, Links, MemoryLinks, OpenError};
use longhaul_types::NodeId;
use tokio::sync::watch;

/// The links of a node. Faults affect only the links of [`Class::Forward`] that the node opens.
pub(crate) struct FaultyLinks {
    links: Arc<dyn Links>,
    /// Number of links that will still break at their next incoming frame, and lose it.
    to_break: Arc<AtomicUsize>,
    /// Whether incoming frames are held back. The links stay open.
    silent: watch::Sender<bool>,
    /// The node with which no link can be open.
    apart: watch::Sender<Option<NodeId>>,
}

impl FaultyLinks {
    pub(crate) fn new(links: Arc<dyn Links>) -> Self {
        Self {
            links,
            to_break: Arc::default(),
            silent: watch::Sender::default(),
            apart: watch::Sender::default(),
        }
    }

    /// Breaks the links with a node. From then on, new ones do not open.
    pub(crate) fn partition_from(&self, node: NodeId) {
        self.apart.send_replace(Some(node));
    }

    /// Lets those links open again.
    pub(crate) fn end_partition(&self) {
        self.apart.send_replace(None);
    }

    /// Holds back all incoming frames from now on.
    pub(crate) fn blackhole(&self) {
        self.silent.send_replace(true);
    }

    /// Breaks the next `links` links that receive a frame. The frame is lost.
    pub(crate) fn drop_next_responses(&self, links: usize) {
        self.to_break.store(links, Ordering::SeqCst);
    }

    pub(crate) fn responses_to_drop(&self) -> usize {
        self.to_break.load(Ordering::SeqCst)
    }
}

impl Links for FaultyLinks {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        let opening = self.links.open(to, class);
        if class != Class::Forward {
            return opening;
        }
        let to_break = self.to_break.clone();
        let silent = self.silent.subscribe();
        let mut apart = self.apart.subscribe();
        async move {
            // An error means that the test has ended.
            let _ = apart.wait_for(|node| *node != Some(to)).await;
            let there = opening.await?;
            let (mut here, near) = pipe(to).await?;
            here.version = there.version;
            tokio::spawn(async move {
                tokio::select! {
                    () = carry(near, there, to_break, silent) => {}
                    Ok(_) = apart.wait_for(|node| *node == Some(to)) => {}
                }
            });
            Ok(here)
        }
        .boxed()
    }

    fn accept(&self, class: Class) -> Incoming {
        self.links.accept(class)
    }
}

/// Returns the two ends of a new link in memory. The first end appears to lead to `to`.
async fn pipe(to: NodeId) -> Result<(Link, Link), OpenError> {
    let here = NodeId(u64::MAX);
    let hub = MemoryLinks::new();
    let mut incoming = hub.of(to).accept(Class::Forward);
    let first = hub.of(here).open(to, Class::Forward).await?;
    let second = incoming.recv().await.expect("just opened");
    Ok((first, second))
}

/// Forwards frames in both directions until one side ends, or until a fault breaks the link.
async fn carry(
    mut near: Link,
    mut there: Link,
    to_break: Arc<AtomicUsize>,
    mut silent: watch::Receiver<bool>,
) {
    let out = async {
        while let Ok(Some(frame)) = near.receiver.next().await {
            if there.sender.send(frame).await.is_err() {
                break;
            }
        }
    };
    let back = async {
        while let Ok(Some(frame)) = there.receiver.next().await {
            // An error means that the test has ended.
            let _ = silent.wait_for(|silent| !silent).await;
            let cut =
                to_break.try_update(Ordering::SeqCst, Ordering::SeqCst, |it| it.checked_sub(1));
            if cut.is_ok() || near.sender.send(frame).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = out => {}
        () = back => {}
    }
}
