//! Requests to the leader of the meta group, from any node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_peer::RpcError;
use longhaul_proto::cluster::v1::{self as proto, answer, request::Kind};
use longhaul_types::{NodeId, PartitionId};
use prost::Message;
use tokio::time::{self, Instant};

use super::{Inner, MetaStatus, TransferError, Unavailable};
use crate::catalog::{Catalog, Command, Reply};
use crate::codec::{self, DecodeFault};

/// How long a request is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of one attempt, after which another node is asked.
const TIMEOUT: Duration = Duration::from_millis(1_500);

/// Waits between attempts: the first, and the longest.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(320)];

/// Wait before a failed transfer of leadership is repeated.
const TRANSFER_PAUSE: Duration = Duration::from_millis(100);

/// The outcome of one attempt.
enum Attempt {
    Responded(answer::Kind),
    /// Nothing was done. Carries the leader, if known, and the reason.
    Elsewhere(Option<NodeId>, String),
    /// It may have been done.
    Unknown(String),
}

impl Inner {
    pub(super) async fn propose(&self, command: Command) -> Result<Reply, Unavailable> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let entry = codec::entry_message(self.next_request(), &command);
        match self.ask_leader(Kind::Propose(entry), deadline).await? {
            answer::Kind::Applied(applied) => {
                let reply = codec::needed("a reply", applied.reply).and_then(codec::reply);
                // The change is committed, even if this node's copy does not have it in time.
                drop(self.wait_applied(Some(applied.index), deadline).await);
                reply.map_err(|fault| Unavailable::Unknown(fault.to_string()))
            }
            other => Err(Unavailable::Unknown(strange(&other))),
        }
    }

    pub(super) async fn read(&self) -> Result<Arc<Catalog>, Unavailable> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let asked = self.ask_leader(Kind::Read(proto::Nothing {}), deadline);
        let answer::Kind::Current(current) = asked.await.map_err(not_applied)? else {
            return Err(Unavailable::NotApplied(
                "unexpected response to a read".to_owned(),
            ));
        };
        self.wait_applied(current.index, deadline).await?;
        let late = || Unavailable::NotApplied("the cluster has not been founded yet".to_owned());
        let mut catalog = self.copy.catalog();
        let founded = catalog.wait_for(Option::is_some);
        let founded = time::timeout_at(deadline, founded).await;
        let founded = founded.map_err(|_| late())?.map_err(|_| late())?;
        founded.clone().ok_or_else(late)
    }

    pub(super) async fn leader_status(&self) -> Result<MetaStatus, Unavailable> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let asked = self.ask_leader(Kind::Status(proto::Nothing {}), deadline);
        match asked.await.map_err(not_applied)? {
            answer::Kind::Status(status) => {
                let status = status_of(status);
                status.map_err(|fault| Unavailable::NotApplied(fault.to_string()))
            }
            other => Err(Unavailable::NotApplied(strange(&other))),
        }
    }

    /// Repeats a failed transfer, because the meta group's leader sends it to the partition's leader of its last pass, and an election
    /// or the controller may have replaced that one since.
    pub(super) async fn transfer(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> Result<(), TransferError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let request = Kind::Transfer(proto::TransferPartition {
            partition: partition.0.into(),
            to: to.0,
        });
        let failed = |reason| TransferError::Failed { partition, reason };
        loop {
            let asked = self.ask_leader(request.clone(), Instant::now() + RETRY_TIMEOUT);
            match asked.await? {
                answer::Kind::Done(_) => return Ok(()),
                answer::Kind::Failed(_) if Instant::now() < deadline => {
                    time::sleep(TRANSFER_PAUSE).await;
                }
                answer::Kind::Failed(reason) => return Err(failed(reason)),
                other => return Err(failed(strange(&other))),
            }
        }
    }

    pub(super) async fn check_backup(&self, report: Bytes) -> Result<Bytes, String> {
        let asked = self.ask_leader(Kind::CheckBackup(report), Instant::now() + RETRY_TIMEOUT);
        match asked.await.map_err(|error| error.to_string())? {
            answer::Kind::BackupChecked(result) => Ok(result),
            answer::Kind::Failed(reason) => Err(reason),
            other => Err(strange(&other)),
        }
    }

    /// Waits until this node's copy has applied an entry.
    async fn wait_applied(&self, index: Option<u64>, deadline: Instant) -> Result<(), Unavailable> {
        let mut applied = self.copy.applied();
        let reached = applied.wait_for(|applied| *applied >= index);
        match time::timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Unavailable::NotApplied("this node is stopping".to_owned())),
            Err(_) => Err(Unavailable::NotApplied(
                "this node's copy of the catalog is behind".to_owned(),
            )),
        }
    }

    /// Sends a request to the leader, and retries until it responds or the deadline has passed.
    async fn ask_leader(&self, kind: Kind, deadline: Instant) -> Result<answer::Kind, Unavailable> {
        let request = proto::Request { kind: Some(kind) };
        let encoded = Bytes::from(request.encode_to_vec());
        let mut leadership = self.group.leadership();
        let (mut hint, mut attempts, mut pause) = (None, 0, PAUSES[0]);
        let mut perhaps = None;
        let mut reason = "no leader is known".to_owned();
        while Instant::now() < deadline {
            let leader = leadership.borrow_and_update().leader;
            let target = hint
                .take()
                .or(leader.filter(|it| self.is_reachable(*it)))
                .or_else(|| self.next_contact(attempts));
            attempts += 1;
            if let Some(target) = target {
                match self.attempt(target, &request, &encoded, deadline).await {
                    Attempt::Responded(response) => return Ok(response),
                    Attempt::Elsewhere(leader, why) => {
                        // A node that names itself although it does not lead would only be asked again.
                        hint = leader.filter(|leader| *leader != target);
                        reason = why;
                    }
                    Attempt::Unknown(why) => perhaps = Some(why),
                }
            }
            if hint.is_some() && attempts % 4 != 0 {
                continue;
            }
            let wake = deadline.min(Instant::now() + pause);
            pause = PAUSES[1].min(pause * 2);
            // A new leader ends the wait early. If the group has stopped, its channel is closed and the wait is a plain
            // sleep.
            if let Ok(Err(_)) = time::timeout_at(wake, leadership.changed()).await {
                time::sleep_until(wake).await;
            }
        }
        Err(match perhaps {
            Some(why) => Unavailable::Unknown(why),
            None => Unavailable::NotApplied(reason),
        })
    }

    /// Returns whether a node can be asked. A node that was removed from the group learns of no later leader, so the one that it
    /// knows may be gone for good.
    fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me.node || self.rpc.channel(node).is_some()
    }

    /// Returns the next node to ask, in round-robin order, while no leader is known or reachable.
    fn next_contact(&self, attempts: usize) -> Option<NodeId> {
        let contacts = self.rpc.contacts();
        let count = contacts.len().max(1);
        contacts.keys().nth(attempts % count).copied()
    }

    async fn attempt(
        &self,
        target: NodeId,
        request: &proto::Request,
        encoded: &Bytes,
        deadline: Instant,
    ) -> Attempt {
        let until = deadline.min(Instant::now() + TIMEOUT);
        let late = || Attempt::Unknown(format!("node {target} has not answered in time"));
        if target == self.me.node {
            let response = self.respond(request.clone());
            let response = time::timeout_at(until, response).await;
            return response.map_or_else(|_| late(), sorted);
        }
        let asked = self.rpc.call(target, encoded.clone());
        match time::timeout_at(until, asked).await {
            Err(_) => late(),
            Ok(Err(RpcError::NotSent(reason))) => Attempt::Elsewhere(None, reason),
            Ok(Err(RpcError::Unknown(reason))) => Attempt::Unknown(reason),
            Ok(Ok(response)) => match decode_response(&response) {
                Ok(response) => sorted(response),
                Err(fault) => Attempt::Unknown(fault.to_string()),
            },
        }
    }

    /// Sends a request to one node, once.
    pub(super) async fn ask_node(
        &self,
        to: NodeId,
        kind: Kind,
        timeout: Duration,
    ) -> Result<answer::Kind, String> {
        let request = proto::Request { kind: Some(kind) };
        let late = |_| format!("node {to} has not answered in time");
        if to == self.me.node {
            return time::timeout(timeout, self.respond(request))
                .await
                .map_err(late);
        }
        let asked = self.rpc.call(to, request.encode_to_vec().into());
        let response = time::timeout(timeout, asked).await.map_err(late)?;
        let response = response.map_err(|error| error.to_string())?;
        decode_response(&response).map_err(|fault| fault.to_string())
    }
}

fn decode_response(bytes: &[u8]) -> Result<answer::Kind, DecodeFault> {
    let response: proto::Answer = codec::decode("an answer", bytes)?;
    codec::needed("an answer", response.kind)
}

fn sorted(response: answer::Kind) -> Attempt {
    match response {
        answer::Kind::NotLeader(proto::NotLeader { leader }) => {
            Attempt::Elsewhere(leader.map(NodeId), "the node does not lead".to_owned())
        }
        answer::Kind::NotNow(reason) => Attempt::Elsewhere(None, reason),
        answer::Kind::Unknown(reason) => Attempt::Unknown(reason),
        response => Attempt::Responded(response),
    }
}

/// Converts the error of a request that changes nothing.
fn not_applied(error: Unavailable) -> Unavailable {
    match error {
        rejected @ Unavailable::Rejected(_) => rejected,
        Unavailable::NotApplied(reason) | Unavailable::Unknown(reason) => {
            Unavailable::NotApplied(reason)
        }
    }
}

fn strange(response: &answer::Kind) -> String {
    format!("unexpected response: {response:?}")
}

fn status_of(message: proto::Status) -> Result<MetaStatus, DecodeFault> {
    let groups = proto::Groups {
        groups: message.groups,
        ..proto::Groups::default()
    };
    Ok(MetaStatus {
        leader: message.leader.map(NodeId),
        term: message.term,
        voters: message.voters.into_iter().map(NodeId).collect(),
        contacts: codec::contacts(message.contacts),
        groups: codec::groups(groups)?.into_iter().collect(),
        reports: message
            .reports
            .into_iter()
            .map(|(node, it)| (NodeId(node), codec::report(it)))
            .collect(),
    })
}
