//! Serves the links of class `relay` that other nodes open. The first message of a link says what it is for.

use std::{collections::BTreeMap, future::pending, sync::Arc};

use futures::future::try_join;
use longhaul_proto::peer::v1 as proto;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{
    Shared,
    message::{self, Content},
    tunnel,
};
use crate::link::{Broken, Class, Incoming, Link, LinkReceiver, LinkSender};

/// Serves each link in a job of its own.
pub(super) async fn accept(shared: Arc<Shared>, mut links: Incoming) {
    while let Some(link) = links.recv().await {
        shared.spawn(serve(shared.clone(), link));
    }
}

async fn serve(shared: Arc<Shared>, mut link: Link) {
    // Without a timeout, because a node first waits whether a direct path lasts.
    let Ok(Some(request)) = message::next(&mut link.receiver).await else {
        return;
    };
    let peer = link.peer;
    let served = match request {
        Content::Reaches(node) => shared.tell_reach(link, NodeId(node)).await,
        Content::PassOn(asked) => shared.pass_on(link, asked).await,
        Content::Arrive(asked) => shared.arrive(link, asked).await,
        Content::Resume(number) => shared.resume(link, number).await,
        Content::Accepted(_) | Content::Rejected(_) | Content::Payload(_) | Content::Moved(_) => {
            reject(&link.sender, "a link must begin with a request").await
        }
    };
    if let Err(broken) = served {
        tracing::debug!(%peer, %broken, "a link of class relay has ended");
    }
}

impl Shared {
    async fn tell_reach(&self, link: Link, node: NodeId) -> Result<(), Broken> {
        if !self.routes.is_steady(node) {
            return reject(&link.sender, NO_LINK).await;
        }
        confirm(&link.sender, proto::Accepted::default()).await
    }

    /// Opens the second leg of a relayed link, and passes its frames on until it ends.
    async fn pass_on(&self, near: Link, asked: proto::RelayedLink) -> Result<(), Broken> {
        let target = NodeId(asked.node);
        if !self.routes.is_direct(target) {
            return reject(&near.sender, NO_LINK).await;
        }
        let arrival = Content::Arrive(proto::RelayedLink {
            node: near.peer.0,
            incarnation: near.incarnation,
            ..asked
        });
        let (far, mut accepted) = match self.request(target, arrival).await {
            Ok(opened) => opened,
            Err(reason) => return reject(&near.sender, &reason).await,
        };
        accepted.incarnation = far.incarnation;
        confirm(&near.sender, accepted).await?;
        let forth = pass_frames(near.receiver, far.sender);
        let back = pass_frames(far.receiver, near.sender);
        try_join(forth, back).await.map(drop)
    }

    /// Hands a relayed link to the part of this node that accepts its class.
    async fn arrive(&self, leg: Link, asked: proto::RelayedLink) -> Result<(), Broken> {
        let class = Class::ALL.into_iter().find(|it| it.name() == asked.class);
        let acceptor = class.and_then(|class| self.acceptors.lock().get(&class).cloned());
        let Some(slot) = acceptor.and_then(|it| it.try_reserve_owned().ok()) else {
            return reject(&leg.sender, "it does not accept links of this class now").await;
        };
        let peer = NodeId(asked.node);
        let version = asked.version.min(self.direct.speaks().newest);
        let entry = self.resumable.add(peer);
        let accepted = proto::Accepted {
            number: entry.number,
            version,
            incarnation: 0,
        };
        confirm(&leg.sender, accepted).await?;

        let ended = self.routes.tunnels_ended(peer);
        let (hand_over, handed) = oneshot::channel();
        let (sender, sending) = tunnel::sender(leg.sender, async move {
            match handed.await {
                Ok(direct) => direct,
                // The user has dropped its receiver, so the link stays where it is.
                Err(_) => pending().await,
            }
        });
        self.spawn_until(ended.clone(), sending);
        let receiver = tunnel::receiver(leg.receiver, ended, move || {
            let path = entry.take_path()?;
            // The user may have dropped its sender.
            drop(hand_over.send(path.sender));
            Some(path.receiver)
        });
        slot.send(Link {
            peer,
            incarnation: asked.incarnation,
            version,
            sender,
            receiver,
        });
        Ok(())
    }

    /// Keeps a direct path for a relayed link, which its opener then moves.
    async fn resume(&self, path: Link, number: u64) -> Result<(), Broken> {
        // The path is stored before the response, because the move may follow at once.
        let responses = path.sender.share();
        if !self.resumable.offer_path(number, path) {
            return reject(&responses, "the relayed link has ended").await;
        }
        confirm(&responses, proto::Accepted::default()).await
    }
}

const NO_LINK: &str = "the relay has no direct link with that node";

async fn confirm(sender: &LinkSender, accepted: proto::Accepted) -> Result<(), Broken> {
    sender
        .send(message::frame(Content::Accepted(accepted)))
        .await
}

async fn reject(sender: &LinkSender, reason: &str) -> Result<(), Broken> {
    let rejected = Content::Rejected(reason.to_owned());
    sender.send(message::frame(rejected)).await
}

/// Passes on the frames of one direction, without decoding them. Its end leaves the other direction open, whose last frames may
/// still be on their way.
///
/// # Errors
/// The leg from which the frames come is broken.
async fn pass_frames(mut from: LinkReceiver, to: LinkSender) -> Result<(), Broken> {
    while let Some(frame) = from.next().await? {
        if to.send(frame).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// The relayed links that end at this node and have not moved yet. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Resumable(Arc<Mutex<Paths>>);

#[derive(Default)]
struct Paths {
    last_number: u64,
    /// The newest direct path of each link, by its opener and its number.
    offered: BTreeMap<(NodeId, u64), Option<Link>>,
}

/// A link in [`Resumable`]. It is removed when this is dropped.
struct Entry {
    links: Resumable,
    opener: NodeId,
    number: u64,
}

impl Resumable {
    fn add(&self, opener: NodeId) -> Entry {
        let mut paths = self.0.lock();
        paths.last_number += 1;
        let number = paths.last_number;
        paths.offered.insert((opener, number), None);
        Entry {
            links: self.clone(),
            opener,
            number,
        }
    }

    /// Stores a direct path for a link that the path's peer has opened. Returns false if there is no such link.
    fn offer_path(&self, number: u64, path: Link) -> bool {
        let mut paths = self.0.lock();
        let Some(offered) = paths.offered.get_mut(&(path.peer, number)) else {
            return false;
        };
        *offered = Some(path);
        true
    }
}

impl Entry {
    fn take_path(&self) -> Option<Link> {
        let mut paths = self.links.0.lock();
        paths.offered.remove(&(self.opener, self.number))?
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        drop(self.take_path());
    }
}
