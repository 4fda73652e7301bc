//! Handles the requests of other nodes about the cluster.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_peer::{ConnectionEvents, RpcCaller, RpcCallerId, RpcHandler};
use longhaul_proto::cluster::v1::{self as proto, answer, request};
use longhaul_replication::{ProposeError, ReadError};
use longhaul_types::{NodeId, PartitionMap};
use prost::Message;

use super::{Inner, RequestId};
use crate::catalog::{Command, Join, Rejection, Reply};
use crate::codec::{self, DecodeFault};
use crate::controller::Contact;

/// How long a node must be silent before a new node with the same name replaces it.
pub const SILENCE: Duration = Duration::from_secs(10);

/// Timeout for the leader of a partition to change its group.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Handles requests while this node's part of the meta group exists.
pub(super) struct Control(pub(super) Weak<Inner>);

impl RpcHandler for Control {
    fn handle(&self, _asker: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes> {
        let inner = self.0.clone();
        async move {
            let kind = match (proto::Request::decode(request), inner.upgrade()) {
                (Ok(request), Some(inner)) => inner.respond(request).await,
                (Ok(_), None) => not_now("this node is stopping"),
                (Err(error), _) => not_now(error),
            };
            let response = proto::Answer { kind: Some(kind) };
            response.encode_to_vec().into()
        }
        .boxed()
    }

    fn caller_lost(&self, _asker: RpcCallerId) {}
}

/// Ignores connection events, because nodes send no notices on these links.
pub(super) struct Silent;

impl ConnectionEvents for Silent {
    fn opened(&self, _node: NodeId) {}

    fn on_notice(&self, _node: NodeId, _notice: Bytes) {}

    fn lost(&self, _node: NodeId) {}
}

fn not_now(reason: impl ToString) -> answer::Kind {
    answer::Kind::NotNow(reason.to_string())
}

fn outcome(done: Result<(), String>) -> answer::Kind {
    match done {
        Ok(()) => answer::Kind::Done(proto::Nothing {}),
        Err(reason) => answer::Kind::Failed(reason),
    }
}

impl Inner {
    /// Handles a request. The future is boxed, because a request may lead to another request to this same node.
    pub(super) fn respond(&self, request: proto::Request) -> BoxFuture<'_, answer::Kind> {
        async move {
            let response = match request.kind {
                Some(kind) => self.respond_to_kind(kind).await,
                None => Ok(not_now("this node does not know this kind of request")),
            };
            response.unwrap_or_else(not_now)
        }
        .boxed()
    }

    async fn respond_to_kind(&self, kind: request::Kind) -> Result<answer::Kind, DecodeFault> {
        Ok(match kind {
            request::Kind::Propose(entry) => {
                let (request, command) = codec::entry(entry)?;
                let outcome = match self.removed_node(&command) {
                    Some(node) => Ok((Reply::Rejected(Rejection::NoMember(node)), 0)),
                    None => self.propose_here(request, command).await,
                };
                match outcome {
                    Ok((reply, index)) => answer::Kind::Applied(proto::Applied {
                        reply: Some(codec::reply_message(&reply)),
                        index,
                    }),
                    Err(response) => response,
                }
            }
            request::Kind::Read(_) => self.current_here().await,
            request::Kind::Status(_) => match self.leads() {
                Ok(_) => answer::Kind::Status(self.status_message()),
                Err(response) => response,
            },
            request::Kind::Transfer(asked) => match self.leads() {
                Ok(_) => self.transfer_here(asked).await?,
                Err(response) => response,
            },
            request::Kind::CheckBackup(report) => match self.leads() {
                Ok(_) => {
                    let checked = self.hosting.check_backup(report).await;
                    checked.map_or_else(answer::Kind::Failed, answer::Kind::BackupChecked)
                }
                Err(response) => response,
            },
            request::Kind::Led(_) => {
                let led = self.hosting.led();
                let led = led.iter().map(|(partition, group)| (partition, group));
                let node = self
                    .current()
                    .map(|catalog| codec::report_message(self.hosting.report(&catalog)));
                answer::Kind::Groups(proto::Groups {
                    node,
                    damaged: codec::numbers(&self.hosting.damaged()),
                    ..codec::groups_message(led)
                })
            }
            request::Kind::Split(asked) => {
                let parents = codec::partitions(asked.parents)?;
                let map = self
                    .current()
                    .and_then(|it| PartitionMap::new(it.spec.partitions, parents));
                outcome(
                    self.hosting
                        .split(
                            codec::needed("a valid split", map)?,
                            codec::nodes(asked.voters),
                        )
                        .await,
                )
            }
            request::Kind::AddLearner(asked) => {
                let partition = codec::partition(asked.partition)?;
                let added = self.hosting.add_learner(partition, NodeId(asked.node));
                outcome(added.await)
            }
            request::Kind::ChangeVoters(asked) => {
                let partition = codec::partition(asked.partition)?;
                let voters = codec::nodes(asked.voters);
                outcome(self.hosting.change_voters(partition, voters).await)
            }
            request::Kind::TransferLeader(asked) => {
                let partition = codec::partition(asked.partition)?;
                let transferred = self.hosting.transfer_leader(partition, NodeId(asked.to));
                outcome(transferred.await)
            }
        })
    }

    /// Returns the node that asks to join although it was removed. A removal is final, so any copy of the catalog can tell:
    /// the removed node may be unable to find the leader.
    fn removed_node(&self, command: &Command) -> Option<NodeId> {
        let Command::Join(join) = command else {
            return None;
        };
        let members = &self.current()?.members;
        let node = members.by_directory(join.directory)?;
        members.get(node).is_none().then_some(node)
    }

    /// Returns the term in which this node leads.
    ///
    /// # Errors
    /// This node does not lead; names the leader, if known.
    pub(super) fn leads(&self) -> Result<u64, answer::Kind> {
        let seen = *self.group.leadership().borrow();
        if seen.is_leader {
            return Ok(seen.term);
        }
        let leader = seen.leader.filter(|leader| *leader != self.me.node);
        Err(not_leader(leader))
    }

    /// Proposes a command on this node, which must be the leader. Returns the reply and the index of the entry.
    pub(super) async fn propose_here(
        &self,
        request: RequestId,
        command: Command,
    ) -> Result<(Reply, u64), answer::Kind> {
        let _slot = self.proposals.acquire().await.map_err(not_now)?;
        let term = self.leads()?;
        if self.current().is_none() && !matches!(command, Command::Found { .. }) {
            return Err(not_now("the cluster has not been founded yet"));
        }
        let entry = codec::encode_entry(request, &self.as_replacement(command));
        match self.group.propose(term, entry).await {
            Ok(position) => match self.copy.take_reply(position) {
                Some(reply) => Ok((reply, position.index)),
                None => Err(answer::Kind::Unknown(
                    "the command was applied, but its reply is lost".to_owned(),
                )),
            },
            Err(ProposeError::NotLeader { leader }) => {
                let leader = leader.filter(|leader| *leader != self.me.node);
                Err(not_leader(leader))
            }
            Err(error @ (ProposeError::RetryHere | ProposeError::Stopped(_))) => {
                Err(not_now(error))
            }
            Err(error @ ProposeError::Unknown) => Err(answer::Kind::Unknown(error.to_string())),
        }
    }

    /// Turns the request to join under the name of a silent node into a replacement of that node.
    fn as_replacement(&self, command: Command) -> Command {
        match command {
            Command::Join(join) => match self.silent_namesake(&join) {
                Some(node) => Command::Replace { join, node },
                None => Command::Join(join),
            },
            command => command,
        }
    }

    fn silent_namesake(&self, join: &Join) -> Option<NodeId> {
        let catalog = self.current()?;
        let node = catalog.members.named(&join.name)?;
        let known = catalog.members.by_directory(join.directory).is_some();
        let contact = self.contacts().remove(&node);
        let silent = matches!(contact, Some(Contact::Down(since)) if since >= SILENCE);
        (!known && silent).then_some(node)
    }

    /// Returns the index that a copy must have applied to contain everything that has been acknowledged so far.
    async fn current_here(&self) -> answer::Kind {
        if let Err(response) = self.leads() {
            return response;
        }
        match self.group.read_barrier().await {
            Ok(()) => answer::Kind::Current(proto::Current {
                index: *self.copy.applied().borrow(),
            }),
            Err(ReadError::NotLeader { leader }) => not_leader(leader),
            Err(error @ (ReadError::RetryHere | ReadError::Stopped(_))) => not_now(error),
        }
    }

    fn status_message(&self) -> proto::Status {
        let status = self.status();
        proto::Status {
            leader: status.leader.map(|node| node.0),
            term: status.term,
            voters: codec::ids(&status.voters),
            contacts: codec::contacts_message(&status.contacts),
            groups: codec::groups_message(&status.groups).groups,
            reports: status
                .reports
                .iter()
                .map(|(node, it)| (node.0, codec::report_message(*it)))
                .collect(),
        }
    }

    /// Makes the leader of a partition transfer its leadership.
    async fn transfer_here(
        &self,
        asked: proto::TransferPartition,
    ) -> Result<answer::Kind, DecodeFault> {
        let partition = codec::partition(asked.partition)?;
        let leader = self.groups.lock().get(&partition).map(|group| group.leader);
        let Some(leader) = leader else {
            let reason = "its leader is not known";
            return Ok(answer::Kind::Failed(reason.to_owned()));
        };
        // A node that was seen to lead is asked even if it is the wanted one, because it may not lead any more.
        let (to, kind) = (NodeId(asked.to), request::Kind::TransferLeader(asked));
        let response = self.ask_node(leader, kind, CHANGE_TIMEOUT).await;
        if let Ok(answer::Kind::Done(_)) = response {
            self.observe_new_leader(partition, to).await;
        }
        Ok(response.unwrap_or_else(answer::Kind::Failed))
    }
}

fn not_leader(leader: Option<NodeId>) -> answer::Kind {
    let leader = leader.map(|leader| leader.0);
    answer::Kind::NotLeader(proto::NotLeader { leader })
}
