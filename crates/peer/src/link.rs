//! The interface of links, which are streams of frames between two nodes.

use std::{collections::BTreeMap, fmt};

use bytes::Bytes;
use futures::{
    StreamExt,
    future::BoxFuture,
    stream::{BoxStream, Fuse},
};
use longhaul_types::NodeId;
use tokio::sync::mpsc;

use crate::{handshake::Rejection, identity::Versions};

/// Largest frame, in bytes. Frames are usually far smaller, except for content that cannot be divided.
pub const FRAME_BYTES_MAX: usize = 64 << 20;

/// Number of frames that a link buffers on the sending side.
pub(crate) const FRAMES_WAITING: usize = 4;

/// Number of opened links that wait until this node takes them.
pub(crate) const LINKS_WAITING: usize = 16;

/// The purpose of a link. Links of different classes never wait for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Raft messages of all groups: one link from each node to each other node.
    Raft,
    /// Snapshots: one link for each transfer.
    Bulk,
    /// Cluster metadata, and orders to change groups: one link from each voter of the meta group to each other member,
    /// and from each member to each voter.
    Control,
    /// Calls and work items for partitions that another node leads: one link from each node to each other node.
    Forward,
    /// Reports, statistics and backups for operators: one link from each node to each other node.
    Admin,
    /// The legs of relayed links, and the search for a relay. Only [`RelayedLinks`](crate::RelayedLinks) uses it.
    Relay,
}

impl Class {
    /// All classes.
    pub const ALL: [Self; 6] = [
        Self::Raft,
        Self::Bulk,
        Self::Control,
        Self::Forward,
        Self::Admin,
        Self::Relay,
    ];

    /// Returns the name of the class in metrics and messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Bulk => "bulk",
            Self::Control => "control",
            Self::Forward => "forward",
            Self::Admin => "admin",
            Self::Relay => "relay",
        }
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Opens links to other nodes, and accepts those that others open.
pub trait Links: Send + Sync + 'static {
    /// Opens a link. Resolves when both nodes have checked each other's identity.
    ///
    /// After a failure, the next attempt for the same node and class first waits, longer after each further failure and
    /// longest after a rejection. A new address ends the wait. The future may be dropped at any time.
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>>;

    /// Returns a channel with the links of a class that others open from now on. It replaces the channel of an earlier
    /// call. Links of a class without a channel are rejected.
    fn accept(&self, class: Class) -> Incoming;

    /// Returns the protocol versions that this node speaks.
    fn speaks(&self) -> Versions {
        Versions::OURS
    }

    /// Waits until a member has been rejected with [`Rejection::Older`], and returns it.
    fn older_member(&self) -> BoxFuture<'static, NodeId> {
        Box::pin(std::future::pending())
    }

    /// Breaks all links with a node that has fallen silent, so that their users do not have to wait for a timeout. New
    /// links with the node can be opened.
    fn give_up(&self, node: NodeId) {
        let _ = node;
    }

    /// Returns the nodes that this one does not reach directly, each with the node that relays its links.
    fn relays(&self) -> BTreeMap<NodeId, NodeId> {
        BTreeMap::new()
    }
}

/// The links of one class that others have opened. When it is dropped, links of that class are rejected.
pub type Incoming = mpsc::Receiver<Link>;

/// A bidirectional stream of frames to another node. It ends when either side drops it.
#[derive(Debug)]
pub struct Link {
    /// The node at the other end. Both sides have checked this.
    pub peer: NodeId,
    /// The incarnation of the other node, which grows with each of its starts. Always the same on links within one
    /// process.
    pub incarnation: u64,
    /// The newest protocol version that both nodes speak.
    pub version: u32,
    /// Sends frames to the other node.
    pub sender: LinkSender,
    /// Receives frames from the other node.
    pub receiver: LinkReceiver,
}

/// Sends frames, in order. When it is dropped, the other side sees the end of the stream after the last frame.
#[derive(Debug)]
pub struct LinkSender(mpsc::Sender<Bytes>);

/// Receives frames, in order.
pub struct LinkReceiver {
    /// Fused, because some streams panic if they are polled after their end.
    frames: Fuse<BoxStream<'static, Result<Bytes, Broken>>>,
    /// See [`LinkReceiver::hold`].
    held: Vec<Box<dyn Send>>,
}

/// A link is broken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the link is broken: {0}")]
pub struct Broken(pub String);

/// The reason why a link was not opened. Callers may try again at once, because [`Links::open`] waits by itself.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The node did not respond, or not with a valid hello.
    #[error("node {to} cannot be reached: {reason}")]
    Unreachable {
        /// The node.
        to: NodeId,
        /// The reason.
        reason: String,
    },
    /// The machine of the node refused the connection, so the node's process does not run.
    #[error("node {to} does not run: {reason}")]
    Absent {
        /// The node.
        to: NodeId,
        /// The reason.
        reason: String,
    },
    /// One of the two nodes rejected the link.
    #[error("no link with node {to}: {rejection}")]
    Rejected {
        /// The node.
        to: NodeId,
        /// The reason.
        rejection: Rejection,
    },
}

impl LinkSender {
    pub(crate) fn new(frames: mpsc::Sender<Bytes>) -> Self {
        Self(frames)
    }

    /// Returns a second sender. The other side sees the end of the stream when both are dropped.
    pub(crate) fn share(&self) -> Self {
        Self(self.0.clone())
    }

    /// Waits for room in the buffer and sends a frame. If the future is dropped, either the whole frame is sent or
    /// nothing.
    ///
    /// # Errors
    /// The link is broken, or the other side has dropped it. Success does not mean that the frame arrives.
    pub async fn send(&self, frame: Bytes) -> Result<(), Broken> {
        self.room().await?.send(frame)
    }

    /// Waits for room in the buffer. If the future is dropped, it has taken none.
    ///
    /// # Errors
    /// As [`LinkSender::send`].
    pub async fn room(&self) -> Result<Room<'_>, Broken> {
        let room = self.0.reserve().await;
        room.map(Room).map_err(|_| no_receiver())
    }
}

/// Room for one frame in the buffer of a link.
#[derive(Debug)]
pub struct Room<'a>(mpsc::Permit<'a, Bytes>);

impl Room<'_> {
    /// Sends a frame without waiting.
    ///
    /// # Errors
    /// The frame is too long.
    pub fn send(self, frame: Bytes) -> Result<(), Broken> {
        if frame.len() > FRAME_BYTES_MAX {
            return Err(Broken(format!(
                "a frame has {} bytes, the limit is {FRAME_BYTES_MAX}",
                frame.len()
            )));
        }
        self.0.send(frame);
        Ok(())
    }
}

fn no_receiver() -> Broken {
    Broken("the other side has closed it".to_owned())
}

impl LinkReceiver {
    pub(crate) fn new(frames: BoxStream<'static, Result<Bytes, Broken>>) -> Self {
        Self {
            frames: frames.fuse(),
            held: Vec::new(),
        }
    }

    /// Keeps a guard until this receiver is dropped.
    pub(crate) fn hold(&mut self, guard: impl Send + 'static) {
        self.held.push(Box::new(guard));
    }

    /// Returns the next frame. `None` means that the other side has dropped its sender, and sometimes that its process
    /// has ended, so the frames themselves must show whether the last one has arrived. If the future is dropped, no
    /// frame is lost. After the end or an error, all further calls return `None`.
    ///
    /// # Errors
    /// The link is broken. Frames that were on their way are lost.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Broken> {
        self.frames.next().await.transpose()
    }
}

impl fmt::Debug for LinkReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LinkReceiver")
    }
}
