//! Heartbeats of a node, for all of its groups at once, and elections in groups whose leader has failed.
//!
//! ```text
//!   every tick                ping the nodes with which this one shares a vote, and leaders and their learners
//!   an awaited node is silent probe it ─► no response ─► give up its links
//!   every fifth tick          send the heartbeats of all groups that are led here, so that they travel together
//!   a leader is silent        ask the other voters ─► a majority does not hear it either ─► elect another leader
//!   a majority is silent      accept no proposals as a leader until a majority is heard again
//! ```
//!
//! Because of the pings, the heartbeats of the groups can be rare. They are still needed to detect that a single
//! replica has failed, and to extend the leader's lease.
//!
//! The ticks are aligned to the wall clock, so that all nodes have them at the same time, as far as their clocks agree.
//! The messages of other nodes then arrive while a node is awake anyway.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver;
use tokio::time::{self, Instant};

use super::{Attached, HeartbeatClock, Shared, failure_detector::NodeLiveness, rpc_client::Window};
use crate::{
    codec::wire::{self, answer},
    types::{Membership, NodeId},
};

/// Ticks from one heartbeat of a group to the next.
const HEARTBEAT: u64 = 5;

/// Runs the ticks until the network is dropped.
pub(super) async fn keep(shared: Weak<Shared>, interval: Duration, clock: HeartbeatClock) {
    loop {
        match shared.upgrade() {
            Some(shared) => shared.beat(),
            None => return,
        }
        time::sleep(match clock {
            HeartbeatClock::Own => interval,
            HeartbeatClock::System => until_next(interval, SystemTime::now()),
        })
        .await;
    }
}

/// Returns the time until the next whole interval since 1970, or until the one after it if less than a quarter of an
/// interval is left.
fn until_next(interval: Duration, now: SystemTime) -> Duration {
    let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    let nanos = interval.as_nanos().max(1);
    // The remainder is less than an interval, so it fits into a `u64`.
    let left = Duration::from_nanos((nanos - since.as_nanos() % nanos) as u64);
    match left < interval / 4 {
        true => left + interval,
        false => left,
    }
}

/// A replica of this node, with its group's leader and members at this moment.
struct Replica {
    group: longhaul_wal::GroupId,
    replica: Attached,
    leader: Option<NodeId>,
    members: Membership,
}

impl Replica {
    /// Returns whether `is` holds for a majority of the voters. During a change of voters, both the old and the new
    /// ones need one.
    fn majority(&self, mut is: impl FnMut(NodeId) -> bool) -> bool {
        let mut configs = self.members.get_joint_config().iter();
        configs.all(|voters| {
            let count = voters.iter().filter(|voter| is(**voter)).count();
            count > voters.len() / 2
        })
    }

    /// Returns whether two members have to hear from each other. A learner has nothing to do with other followers.
    fn are_neighbours(&self, nodes: [NodeId; 2]) -> bool {
        let votes = |node: &NodeId| self.members.voter_ids().any(|voter| voter == *node);
        self.leader.is_some_and(|leader| nodes.contains(&leader)) || nodes.iter().all(votes)
    }
}

impl Shared {
    fn beat(self: Arc<Self>) {
        let heartbeat = self.failure_detector.beat().is_multiple_of(HEARTBEAT);
        let replicas = self.seen();
        let stalled = replicas
            .first()
            .is_some_and(|it| it.replica.log.is_stalled());
        let kept: Vec<_> = replicas
            .iter()
            .map(|Replica { group, replica, .. }| {
                replica.guard.set_stalled(stalled);
                replica.clone().keep_time(*group, heartbeat)
            })
            .collect();
        // In a task, so that a replica with a full queue does not delay the others.
        tokio::spawn(join_all(kept));
        self.ping(&replicas);
        for replica in &replicas {
            let heard = |node| node == self.node || !self.failure_detector.is_suspected(node);
            replica.replica.guard.set_cut_off(!replica.majority(heard));
        }
        let leaders: BTreeSet<NodeId> = replicas.iter().filter_map(|it| it.leader).collect();
        for leader in leaders {
            if leader != self.node
                && self.failure_detector.is_suspected(leader)
                && self.doubted.lock().insert(leader)
            {
                let shared = self.clone();
                tokio::spawn(async move {
                    shared.confirm_suspicion(leader).await;
                    shared.doubted.lock().remove(&leader);
                });
            }
        }
    }

    /// Returns the replicas of this node.
    fn seen(&self) -> Vec<Replica> {
        let attached = self.replicas.all().into_iter();
        let described = attached.map(|(group, replica)| {
            let seen = replica.raft.server_metrics().borrow_watched().clone();
            Replica {
                group,
                leader: replica.log.stored_leader().current_leader(&seen),
                replica,
                members: seen.membership_config.membership().clone(),
            }
        });
        described.collect()
    }

    /// Tells the neighbours that this node is alive, and watches them and the awaited nodes. A node whose log has stalled sends
    /// no pings, because the groups that it leads cannot make progress.
    fn ping(self: &Arc<Self>, replicas: &[Replica]) {
        if replicas.iter().any(|it| it.replica.guard.is_stalled()) {
            return;
        }
        let awaited = self.awaited.get().map(|awaited| awaited());
        let pinged = replicas.iter().flat_map(|it| {
            let others = it
                .members
                .nodes()
                .map(|(node, ())| *node)
                .filter(|node| *node != self.node);
            others.filter(move |node| it.are_neighbours([self.node, *node]))
        });
        let pinged: BTreeSet<NodeId> = pinged.collect();
        for node in pinged.union(&awaited.unwrap_or_default()) {
            match self.failure_detector.watch(*node) {
                NodeLiveness::Dead => self.links.give_up(*node),
                NodeLiveness::Probe => drop(tokio::spawn(self.clone().probe(*node))),
                NodeLiveness::Wait => {}
            }
        }
        for node in pinged {
            self.dialogue(node).ping();
        }
    }

    /// Asks a node for a sign of life. Calls that wait for a node with a stalled log are ended, because they would get no response.
    async fn probe(self: Arc<Self>, node: NodeId) {
        if self.is_alive(node, node).await == Some(false)
            && self.failure_detector.note_stalled(node)
        {
            self.links.give_up(node);
        }
    }

    /// Asks the other voters whether they hear from a silent leader. Groups in which a majority of the voters does not
    /// then elect another leader.
    async fn confirm_suspicion(self: &Arc<Self>, leader: NodeId) {
        let led = |replicas: Vec<Replica>| {
            let led = replicas.into_iter().filter(|it| it.leader == Some(leader));
            led.collect::<Vec<_>>()
        };
        let voters = led(self.seen());
        let voters = voters.iter().flat_map(|it| it.members.voter_ids());
        let others: BTreeSet<NodeId> = voters
            .filter(|node| *node != leader && *node != self.node)
            .collect();
        let asked = others.into_iter().map(|node| async move {
            let is_alive = self.is_alive(node, leader).await;
            (is_alive == Some(false)).then_some(node)
        });
        let agree: BTreeSet<NodeId> = asked
            .collect::<FuturesUnordered<_>>()
            .filter_map(std::future::ready)
            .collect()
            .await;
        if !self.failure_detector.is_suspected(leader) {
            return;
        }
        for Replica { group, replica, .. } in led(self.seen())
            .into_iter()
            .filter(|it| it.majority(|node| node == self.node || agree.contains(&node)))
        {
            tokio::spawn(replica.elect_successor(group, leader));
        }
    }

    /// Asks a node whether it receives frames from another one, or about itself whether its log works.
    /// Returns `None` if there is no response in time.
    async fn is_alive(&self, node: NodeId, other: NodeId) -> Option<bool> {
        let deadline = Instant::now() + 2 * self.config.beat;
        let call = async {
            let session = self.dialogue(node).session(deadline).await.ok()?;
            let body = wire::indirect_probe_message(other);
            let reply = session.send(wire::NO_GROUP, Window::Control, body).await;
            match reply.ok()?.await {
                Ok(answer::Body::IndirectProbe(is_alive)) => Some(is_alive),
                _ => None,
            }
        };
        time::timeout_at(deadline, call).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(200);

    fn after(millis: u64) -> u128 {
        let now = UNIX_EPOCH + Duration::from_millis(1_700_000_000_000 + millis);
        until_next(INTERVAL, now).as_millis()
    }

    #[test]
    fn beats_are_on_the_clocks_whole_intervals() {
        assert_eq!([after(0), after(1), after(150)], [200, 199, 50]);
    }

    #[test]
    fn after_a_late_beat_there_is_a_pause() {
        assert_eq!([after(151), after(199)], [249, 201]);
    }
}
