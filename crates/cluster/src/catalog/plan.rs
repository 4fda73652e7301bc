//! The replicas of one partition: where they are, where they should be, and the move that is in progress.
//!
//! ```text
//!  settled ─Move─► catching up: the new replica learns ─Switch─► switching: voters change ─Settle─► settled
//!     ▲                          │
//!     └── Want: the new replica is not wanted any more
//! ```

use longhaul_types::NodeId;

/// A change that adds a replica, removes one, or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// The node that gets a replica.
    pub add: Option<NodeId>,
    /// The node that loses its replica.
    pub remove: Option<NodeId>,
}

/// The phase of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The new replica is a learner: it receives the state and the log, and does not vote.
    CatchingUp,
    /// The group's voters are being changed.
    Switching,
}

/// The placement of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Nodes whose replicas vote. Empty until the partition has been placed.
    pub voters: Vec<NodeId>,
    /// The first voters, which never change. The first of them initialises the group, unless a split has made it.
    pub founders: Vec<NodeId>,
    /// Nodes that should have the replicas in the end; the first should lead.
    pub wanted: Vec<NodeId>,
    /// The wanted node that should lead in place of the first one, because of the load.
    pub lead: Option<NodeId>,
    /// The move in progress.
    pub moving: Option<(Move, Phase)>,
}

impl Plan {
    /// Returns whether `node` has a replica, as a voter or as a learner.
    #[must_use]
    pub fn holds(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learner() == Some(node)
    }

    /// Returns the wanted nodes in the order in which they should lead.
    pub fn leaders(&self) -> impl Iterator<Item = NodeId> {
        self.lead.into_iter().chain(
            self.wanted
                .iter()
                .copied()
                .filter(|node| Some(*node) != self.lead),
        )
    }

    /// Returns the node that gets a replica in the move in progress.
    #[must_use]
    pub fn learner(&self) -> Option<NodeId> {
        self.moving.and_then(|(change, _)| change.add)
    }

    /// Returns the voters after the move in progress.
    #[must_use]
    pub fn next_voters(&self) -> Vec<NodeId> {
        let Some((Move { add, remove }, _)) = self.moving else {
            return self.voters.clone();
        };
        self.voters_after(Move { add, remove })
    }

    /// Returns the voters that the partition has after a move.
    pub(crate) fn voters_after(&self, Move { add, remove }: Move) -> Vec<NodeId> {
        let stay = self.voters.iter().copied();
        stay.filter(|node| Some(*node) != remove)
            .chain(add)
            .collect()
    }

    /// Returns the moves that lead towards the wanted placement; none while a move is in progress.
    #[must_use]
    pub fn next_moves(&self) -> Vec<Move> {
        let missing = |from: &[NodeId], of: &[NodeId]| {
            let missing: Vec<_> = from
                .iter()
                .filter(|node| !of.contains(node))
                .copied()
                .map(Some)
                .collect();
            if missing.is_empty() {
                vec![None]
            } else {
                missing
            }
        };
        if self.moving.is_some() || same(&self.voters, &self.wanted) {
            return Vec::new();
        }
        let removed = missing(&self.voters, &self.wanted);
        let added = missing(&self.wanted, &self.voters).into_iter();
        added
            .flat_map(|add| removed.iter().map(move |&remove| Move { add, remove }))
            .collect()
    }

    /// Sets the wanted nodes. A partition without replicas begins with replicas on all of them. A move is dropped if
    /// its new replica is still catching up and not wanted any more, because its node may never come back.
    pub(super) fn want(&mut self, wanted: Vec<NodeId>) {
        if self.voters.is_empty() {
            self.voters.clone_from(&wanted);
            self.founders.clone_from(&wanted);
        }
        (self.wanted, self.lead) = (wanted, None);
        let given_up = self.moving.is_some_and(|(change, phase)| {
            let unwanted = change.add.is_some_and(|node| !self.wanted.contains(&node));
            phase == Phase::CatchingUp && unwanted
        });
        if given_up {
            self.moving = None;
        }
    }

    /// Begins a move, which must be among the first `choices` of [`Plan::next_moves`]. This function and the three below return false, and change nothing, if the call does not follow
    /// from the plan.
    pub(super) fn begin(&mut self, change: Move, choices: usize) -> bool {
        if self.moving.is_some_and(|(begun, _)| begun == change) {
            return true;
        }
        if !self
            .next_moves()
            .iter()
            .take(choices)
            .any(|it| *it == change)
        {
            return false;
        }
        self.moving = Some((change, Phase::CatchingUp));
        true
    }

    pub(super) fn lead_at(&mut self, node: NodeId) -> bool {
        self.wanted
            .contains(&node)
            .then(|| self.lead = Some(node))
            .is_some()
    }

    pub(super) fn switch(&mut self, add: Option<NodeId>) -> bool {
        match &mut self.moving {
            Some((change, phase)) if change.add == add => {
                *phase = Phase::Switching;
                true
            }
            _ => false,
        }
    }

    pub(super) fn settle(&mut self, voters: &[NodeId]) -> bool {
        match self.moving {
            Some((_, Phase::Switching)) if same(voters, &self.next_voters()) => {
                self.voters = self.next_voters();
                self.moving = None;
                true
            }
            Some(_) => false,
            None => same(voters, &self.voters),
        }
    }
}

/// Returns whether two lists of distinct nodes have the same elements.
#[must_use]
pub(crate) fn same(a: &[NodeId], b: &[NodeId]) -> bool {
    a.len() == b.len() && a.iter().all(|node| b.contains(node))
}
