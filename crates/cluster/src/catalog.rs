//! The catalog: the state on which all nodes of the cluster agree, and the commands that change it.
//!
//! A command whose effect is in place already changes nothing and gets the same reply, so a caller that lost a reply
//! can send the command again. The exceptions are [`Command::RecreateHub`] and [`Command::ChangeQueues`]: the meta
//! group recognises their repetition by the id of the request.

mod hubs;
mod keys;
mod members;
mod plan;
mod retention;
mod splits;
#[cfg(test)]
mod tests;

use longhaul_auth::{KeyId, KeyRecord, Predecessor, Revoke, TokenSigner};
use longhaul_limiter::Change;
use longhaul_types::{
    Feature, FeatureLevel, HubId, HubName, NodeId, PartitionCount, PartitionId, PartitionMap,
    RetentionRules,
};

pub use hubs::{Hub, HubSetting, HubSettings, Hubs, Keep};
pub use keys::Keys;
pub use members::{Addresses, Join, Member, MemberState, Members};
pub(crate) use plan::same;
pub use plan::{Move, Phase, Plan};
pub use retention::RecordedRetention;
pub use splits::Split;

/// The settings that are fixed when a cluster is formed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSpec {
    /// The cluster's id.
    pub cluster_id: [u8; 16],
    /// Number of partitions before any split.
    pub partitions: PartitionCount,
    /// Replicas of each partition. There are fewer while the cluster has fewer nodes.
    pub replicas: u8,
    /// Key that authenticates completion and page tokens.
    pub token_key: [u8; 32],
}

/// The state of the meta group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// The settings of the cluster, which never change.
    pub spec: ClusterSpec,
    /// The nodes.
    pub members: Members,
    /// The task hubs.
    pub hubs: Hubs,
    /// The partitions, without the child of a split in progress.
    pub map: PartitionMap,
    /// The partition that is being split.
    pub splitting: Option<PartitionId>,
    /// Current and wanted replicas of each partition, in order of partitions, with the child of a split in progress.
    pub plans: Vec<Plan>,
    /// The keys with which programs and people sign in.
    pub keys: Keys,
    /// The retention settings of the nodes; see [`Self::retention_rules`].
    pub retention: RecordedRetention,
    /// The version of the protocol between nodes that all members have been seen to speak; see [`Self::level`]. It never
    /// falls, so features that need it stay usable while a node is down. A new catalog has 0, and the first leader raises it.
    pub protocol: u32,
}

/// A change of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Founds the cluster. All other commands are rejected before this one.
    Found {
        /// The settings that are fixed from then on.
        spec: ClusterSpec,
        /// The first nodes; their ids count from 1 in this order.
        nodes: Vec<Join>,
    },
    /// Adds a node, or updates the description of a member.
    Join(Join),
    /// Adds a node under the name of a silent member, which loses the name and starts to leave.
    Replace {
        /// The new node.
        join: Join,
        /// The member that has the name.
        node: NodeId,
    },
    /// Changes the state of a member.
    SetState {
        /// The member.
        node: NodeId,
        /// Its new state.
        state: MemberState,
    },
    /// Sets where the replicas of all partitions should be.
    Want {
        /// Nodes of each partition, in order of partitions; the first should lead.
        replicas: Vec<Vec<NodeId>>,
    },
    /// Begins to move a replica.
    Move {
        /// The partition.
        partition: PartitionId,
        /// The node that gets a replica, and the node that loses one.
        change: Move,
    },
    /// Records that the new replica of a move has caught up, so that the group's voters can change.
    Switch {
        /// The partition.
        partition: PartitionId,
        /// The node of the new replica; `None` if the move only removes one.
        add: Option<NodeId>,
    },
    /// Ends a move, because the group has its new voters.
    Settle {
        /// The partition.
        partition: PartitionId,
        /// The group's voters.
        voters: Vec<NodeId>,
    },
    /// Creates a task hub, unless it exists.
    CreateHub(HubName),
    /// Replaces a task hub by an empty one with the same name and a new id.
    RecreateHub(HubName),
    /// Deletes a task hub.
    DeleteHub(HubName),
    /// Forgets a deleted task hub whose content has been removed.
    ForgetHub(HubId),
    /// Adds a key, or replaces the one with the same id.
    PutKey(KeyRecord),
    /// Removes a key.
    RemoveKey(KeyId),
    /// Ends all sessions and access tokens that were issued before this time, in seconds since 1970.
    EndSessions(u64),
    /// Records that all members speak this version of the protocol.
    RaiseProtocol(u32),
    /// Locks a principal out, lets it in again, or ends one of its sessions.
    Revoke(Revoke),
    /// Accepts the access tokens of the cluster that this one is a copy of. Needs [`Feature::PortableTokens`].
    AddPredecessor(Predecessor),
    /// Changes a setting of a task hub.
    SetHub(HubName, HubSetting),
    /// Records the retention settings of a node, or without a node those of the cluster that this one is a copy of. Needs
    /// [`Feature::ReplicatedRetention`].
    SetRetention(Option<NodeId>, RetentionRules),
    /// Changes the task queues of a task hub.
    ChangeQueues {
        /// The task hub.
        hub: HubName,
        /// The revision of its task queues from which the change was computed; `None` for any.
        base: Option<u64>,
        /// The change.
        change: Change,
    },
    /// Begins a split.
    BeginSplit(Split),
    /// Ends a split, because the child has a leader.
    EndSplit(Split),
    /// Gives a cluster that is being restored the splits of its backup: see [`PartitionMap::parents`].
    RestoreSplits(Vec<PartitionId>),
    /// Chooses the leader of a partition by load, until the wanted placement changes.
    Lead {
        /// The partition.
        partition: PartitionId,
        /// One of its wanted nodes.
        node: NodeId,
    },
}

/// The reply to a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command has taken effect, now or earlier.
    Done,
    /// The node's id.
    Joined(NodeId),
    /// The hub's id.
    Hub(HubId),
    /// The command changed nothing.
    Rejected(Rejection),
}

/// The reason why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The meta group already has the catalog of another cluster.
    #[error("the cluster has been founded already, with id {0:032x}")]
    Founded(u128),
    /// The cluster has not been founded yet.
    #[error("the cluster has not been founded yet")]
    Unfounded,
    /// The node is unknown, or has left the cluster.
    #[error("node {0} is not a member of this cluster")]
    NoMember(NodeId),
    /// Another member has the name, and is not known to have stopped.
    #[error(
        "the name {name} belongs to node {node}, which has another data directory and may still be running; to replace \
         that node, stop or decommission it, or choose another name for this one"
    )]
    NameTaken {
        /// The name.
        name: Box<str>,
        /// The member that has it.
        node: NodeId,
    },
    /// The member cannot change to this state.
    #[error("node {node} is {from} and cannot become {to}")]
    State {
        /// The member.
        node: NodeId,
        /// Its current state.
        from: MemberState,
        /// The wanted state.
        to: MemberState,
    },
    /// The node still holds replicas.
    #[error("node {node} still holds replicas of {left} partitions")]
    HoldsReplicas {
        /// The node.
        node: NodeId,
        /// Number of partitions that have a replica on it.
        left: usize,
    },
    /// The command does not follow from the current plan of the partition.
    #[error("the placement plan of partition {0} has changed since this command was decided")]
    Outdated(PartitionId),
    /// The number of task hubs has reached its limit.
    #[error("there are {max} task hubs, counting deleted ones whose content is still being removed, so {name} cannot be created", max = longhaul_types::limits::HUBS_MAX)]
    HubsFull {
        /// The hub's name.
        name: Box<str>,
    },
    /// The number of keys has reached its limit.
    #[error("there are {max} keys, so {name} cannot be added; revoke those that are no longer used", max = longhaul_types::limits::KEYS_MAX)]
    KeysFull {
        /// The key's name.
        name: Box<str>,
    },
    /// The number of lock-outs, or of recent sign-outs, has reached its limit.
    #[error("the cluster remembers {max} lock-outs or sign-outs already; let some in again, or end all sessions", max = longhaul_auth::REVOCATIONS_MAX)]
    RevocationsFull,
    /// Another change of the task queues has come first, or their task hub was deleted.
    #[error("the task queues have changed since this command was decided")]
    QueuesChanged,
    /// The number of task queues has reached its limit.
    #[error("a cluster has at most {max} task queues", max = longhaul_limiter::QUEUES_MAX)]
    QueuesFull,
}

impl Catalog {
    /// Returns the features that all members have been seen to have.
    #[must_use]
    pub fn level(&self) -> FeatureLevel {
        FeatureLevel::of_protocol(self.protocol)
    }

    /// Returns whether commands follow the rules of releases 0.1 and 0.2, which rejected splits, and all moves but the first of
    /// [`Plan::next_moves`]. Only the replay of their logs needs this.
    fn has_legacy_placement(&self) -> bool {
        self.level() < FeatureLevel::V0_3
    }

    /// Creates the catalog of a cluster without members.
    #[must_use]
    pub fn new(spec: ClusterSpec) -> Self {
        let plans = spec.partitions.all().map(|_| Plan::default()).collect();
        Self {
            map: spec.partitions.into(),
            splitting: None,
            spec,
            members: Members::default(),
            hubs: Hubs::default(),
            plans,
            keys: Keys::default(),
            retention: RecordedRetention::new(),
            protocol: 0,
        }
    }

    /// Creates the catalog of a cluster with its first members.
    #[must_use]
    pub fn found(spec: ClusterSpec, nodes: Vec<Join>) -> Self {
        let mut catalog = Self::new(spec);
        for node in nodes {
            // A second node with the same name is rejected, and left out.
            drop(catalog.members.join(node));
        }
        catalog
    }

    /// Applies one command. The result depends only on the catalog and the command, so all replicas agree.
    pub fn apply(&mut self, command: Command) -> Reply {
        let outcome = match command {
            Command::Found { spec, .. } => {
                let ours = self.spec.cluster_id;
                match spec.cluster_id == ours {
                    true => Ok(Reply::Done),
                    false => Err(Rejection::Founded(u128::from_be_bytes(ours))),
                }
            }
            Command::Join(join) => self.members.join(join).map(Reply::Joined),
            Command::Replace { join, node } => self.members.replace(join, node).map(Reply::Joined),
            Command::SetState { node, state } => self.set_state(node, state),
            Command::Want { replicas } => {
                for (plan, wanted) in self.plans.iter_mut().zip(replicas) {
                    plan.want(wanted);
                }
                Ok(Reply::Done)
            }
            Command::Move { partition, change } => {
                let choices = if self.has_legacy_placement() {
                    1
                } else {
                    usize::MAX
                };
                let may_move = !self.is_in_split(partition);
                self.change_plan(partition, |plan| may_move && plan.begin(change, choices))
            }
            Command::Lead { partition, node } => {
                self.change_plan(partition, |plan| plan.lead_at(node))
            }
            Command::BeginSplit(split) => self.begin_split(split),
            Command::EndSplit(split) => self.end_split(split),
            Command::RestoreSplits(parents) => self.restore_splits(parents),
            Command::Switch { partition, add } => {
                self.change_plan(partition, |plan| plan.switch(add))
            }
            Command::Settle { partition, voters } => {
                self.change_plan(partition, |plan| plan.settle(&voters))
            }
            Command::CreateHub(name) => self.hubs.create(name).map(Reply::Hub),
            Command::RecreateHub(name) => self.hubs.recreate(name).map(Reply::Hub),
            Command::DeleteHub(name) => {
                self.hubs.delete(&name);
                Ok(Reply::Done)
            }
            Command::ForgetHub(hub) => {
                self.hubs.forget(hub);
                Ok(Reply::Done)
            }
            Command::SetHub(name, setting) => {
                self.hubs.set(&name, setting);
                Ok(Reply::Done)
            }
            Command::SetRetention(node, rules) => {
                self.set_retention(node, rules);
                Ok(Reply::Done)
            }
            Command::ChangeQueues { hub, base, change } => self
                .hubs
                .change_queues(&hub, base, change)
                .map(|()| Reply::Done),
            Command::PutKey(key) => self.keys.put(key).map(|()| Reply::Done),
            Command::AddPredecessor(predecessor) => {
                self.keys.add_predecessor(predecessor);
                Ok(Reply::Done)
            }
            Command::RemoveKey(id) => {
                self.keys.remove(&id);
                Ok(Reply::Done)
            }
            Command::EndSessions(since) => {
                self.keys.end_sessions(since);
                Ok(Reply::Done)
            }
            Command::RaiseProtocol(version) => {
                self.protocol = self.protocol.max(version);
                Ok(Reply::Done)
            }
            Command::Revoke(revoke) => {
                let applied = self.keys.revocations.apply(revoke);
                applied
                    .map(|()| Reply::Done)
                    .map_err(|_| Rejection::RevocationsFull)
            }
        };
        outcome.unwrap_or_else(Reply::Rejected)
    }

    /// Returns the commands that give another cluster with the same task hubs the keys, lock-outs, settings and task queues of this one.
    /// Sign-outs are left out, because sessions are valid only in the cluster that has issued them.
    #[must_use]
    pub fn keys_and_settings(&self) -> Vec<Command> {
        let signer = self.level().has(Feature::PortableTokens).then(|| {
            Command::AddPredecessor(TokenSigner::new(&self.spec.token_key).as_predecessor())
        });
        let settings = self.hubs.list().flat_map(|hub| {
            let changes = hub.settings.changes();
            changes.map(|setting| Command::SetHub(hub.name.clone(), setting))
        });
        let commands = std::iter::once(Command::RaiseProtocol(self.protocol))
            .chain(self.keys.commands())
            .chain(signer);
        let queues = self.hubs.list().filter(|hub| !hub.queues.is_empty());
        let queues = queues.map(|hub| Command::ChangeQueues {
            hub: hub.name.clone(),
            base: None,
            change: hub.queues.content(),
        });
        let retention = self
            .retention_rules()
            .map(|it| Command::SetRetention(None, it));
        commands
            .chain(retention)
            .chain(settings)
            .chain(queues)
            .collect()
    }

    /// Returns [`Catalog::plans`] with their partitions.
    pub fn all_plans(&self) -> impl Iterator<Item = (PartitionId, &Plan)> {
        (0..).map(PartitionId).zip(&self.plans)
    }

    /// Returns the partitions with a replica on `node`, including one that is being added.
    pub fn held_by(&self, node: NodeId) -> impl Iterator<Item = PartitionId> {
        self.all_plans()
            .filter(move |(_, plan)| plan.holds(node))
            .map(|(it, _)| it)
    }

    /// Returns whether the partition can never have a leader again, because a majority of its voters has lost its data.
    /// A node has lost its data if its name belongs to another data directory by now, or if it is gone.
    #[must_use]
    pub fn is_lost(&self, partition: PartitionId) -> bool {
        let Some(plan) = self.plans.get(usize::from(partition.0)) else {
            return false;
        };
        let keeps = |node: &&NodeId| {
            let member = self.members.get(**node);
            member.is_some_and(|member| member.replaced_by.is_none())
        };
        let lost = |voters: &[NodeId]| {
            let kept = voters.iter().filter(keeps).count();
            !voters.is_empty() && kept <= voters.len() / 2
        };
        // During a change of voters, the new voters may be in charge already.
        lost(&plan.voters) && lost(&plan.next_voters())
    }

    fn set_state(&mut self, node: NodeId, state: MemberState) -> Result<Reply, Rejection> {
        if state == MemberState::Gone {
            let left = self.held_by(node).count();
            if left > 0 {
                return Err(Rejection::HoldsReplicas { node, left });
            }
        }
        self.members.set_state(node, state)?;
        Ok(Reply::Done)
    }

    fn change_plan(
        &mut self,
        partition: PartitionId,
        change: impl FnOnce(&mut Plan) -> bool,
    ) -> Result<Reply, Rejection> {
        let plan = self.plans.get_mut(usize::from(partition.0));
        match plan.is_some_and(change) {
            true => Ok(Reply::Done),
            false => Err(Rejection::Outdated(partition)),
        }
    }
}
