//! The nodes of the cluster.
//!
//! ```text
//!  Join ─► Active ◄──► Draining ─► Leaving ─► Gone
//!            └──────────────────────▲
//! ```

use std::collections::BTreeMap;
use std::fmt;

use longhaul_types::NodeId;

use super::Rejection;

/// The addresses of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// For other nodes, `host:port`.
    pub peers: Box<str>,
    /// For SDKs, `host:port`.
    pub clients: Box<str>,
}

/// A node as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// Id of its data directory, drawn when that was made. It distinguishes the node from another one of the same name.
    pub directory: [u8; 16],
    /// Name by which operators and other nodes refer to it.
    pub name: Box<str>,
    /// Its addresses.
    pub addresses: Addresses,
    /// Its failure domain: nodes of one zone may fail together.
    pub zone: Option<Box<str>>,
}

/// The state that is wanted of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// Holds replicas and leads partitions.
    Active,
    /// Holds replicas, and leads only partitions that no other node can lead.
    Draining,
    /// Its replicas are being moved to other nodes.
    Leaving,
    /// Has left the cluster. Its id is never reused.
    Gone,
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Leaving => "leaving",
            Self::Gone => "gone",
        })
    }
}

impl MemberState {
    /// Returns whether replicas may be placed on a node in this state.
    #[must_use]
    pub fn may_hold(self) -> bool {
        matches!(self, Self::Active | Self::Draining)
    }

    fn may_become(self, next: Self) -> bool {
        match self {
            Self::Active | Self::Draining => next != Self::Gone,
            Self::Leaving => next == Self::Gone,
            Self::Gone => false,
        }
    }
}

/// A node with its latest description and its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its latest description of itself.
    pub described: Join,
    /// The state that is wanted of it.
    pub state: MemberState,
    /// The node that has taken over its name after its data directory was lost.
    pub replaced_by: Option<NodeId>,
}

/// All nodes that are or were members, by id. Ids begin with 1 and are never reused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub(crate) all: BTreeMap<NodeId, Member>,
}

impl Members {
    /// Adds a node, or updates the member with the same data directory. A node that has left gets
    /// [`Rejection::NoMember`].
    pub(super) fn join(&mut self, join: Join) -> Result<NodeId, Rejection> {
        let known = self
            .all
            .iter_mut()
            .find(|(_, member)| member.described.directory == join.directory);
        if let Some((node, member)) = known {
            if member.state == MemberState::Gone {
                return Err(Rejection::NoMember(*node));
            }
            member.described = join;
            return Ok(*node);
        }
        if let Some(node) = self.named(&join.name) {
            return Err(Rejection::NameTaken {
                name: join.name,
                node,
            });
        }
        Ok(self.add(join))
    }

    /// Adds a node like [`Members::join`], except that a `node` with the same name loses the name and starts to leave.
    pub(super) fn replace(&mut self, join: Join, node: NodeId) -> Result<NodeId, Rejection> {
        let known = self.by_directory(join.directory).is_some();
        if known || self.named(&join.name) != Some(node) {
            return self.join(join);
        }
        let next = self.add(join);
        let old = self.all.get_mut(&node).expect("it has the name");
        old.replaced_by = Some(next);
        old.state = MemberState::Leaving;
        Ok(next)
    }

    fn add(&mut self, join: Join) -> NodeId {
        let next = self.all.last_key_value().map_or(1, |(last, _)| last.0 + 1);
        let member = Member {
            described: join,
            state: MemberState::Active,
            replaced_by: None,
        };
        self.all.insert(NodeId(next), member);
        NodeId(next)
    }

    /// Returns the member that has a name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<NodeId> {
        let mut members = self.present();
        let named = members.find(|(_, it)| it.replaced_by.is_none() && *it.described.name == *name);
        named.map(|(node, _)| node)
    }

    /// Returns whether a member has this name, or had it before it left.
    #[must_use]
    pub fn has_ever_had(&self, name: &str) -> bool {
        self.named(name)
            .or_else(|| self.gone(|_, it| it == name))
            .is_some()
    }

    /// Returns the node with a data directory, even if it has left.
    #[must_use]
    pub fn by_directory(&self, directory: [u8; 16]) -> Option<NodeId> {
        let mut all = self.all.iter();
        let found = all.find(|(_, member)| member.described.directory == directory);
        found.map(|(node, _)| *node)
    }

    pub(super) fn set_state(&mut self, node: NodeId, state: MemberState) -> Result<(), Rejection> {
        let member = self.all.get_mut(&node);
        let member = member.ok_or(Rejection::NoMember(node))?;
        if member.state != state && !member.state.may_become(state) {
            let from = member.state;
            return Err(Rejection::State {
                node,
                from,
                to: state,
            });
        }
        member.state = state;
        Ok(())
    }

    /// Returns a node, if it is a member.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Option<&Member> {
        self.all
            .get(&node)
            .filter(|member| member.state != MemberState::Gone)
    }

    /// Returns the zone of a node, if it is a member and has one.
    #[must_use]
    pub fn zone(&self, node: NodeId) -> Option<&str> {
        self.get(node)?.described.zone.as_deref()
    }

    /// Returns the latest node with this id or name that has left the cluster.
    pub fn gone(&self, is_called: impl Fn(NodeId, &str) -> bool) -> Option<NodeId> {
        let mut all = self.all.iter().rev();
        let gone = all.find(|(node, member)| {
            member.state == MemberState::Gone && is_called(**node, &member.described.name)
        });
        gone.map(|(node, _)| *node)
    }

    /// Returns the members, in order of ids.
    pub fn present(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        let all = self.all.iter().map(|(node, member)| (*node, member));
        all.filter(|(_, member)| member.state != MemberState::Gone)
    }
}
