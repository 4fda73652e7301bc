//! Tests of leases and quiet periods, and of how soon a group works again despite them.

use openraft::raft::VoteRequest;

use super::*;
use crate::{
    server_state::ServerWatch,
    types::{LogId, Vote},
};

const ALL: [usize; 3] = [0, 1, 2];

fn lease() -> Duration {
    GroupConfig::default().election_timeout_max
}

async fn pass(time: Duration) {
    // tidy: the clock is paused.
    time::sleep(time).await;
}

impl Cluster {
    async fn working() -> Self {
        let mut cluster = Self::start(3).await;
        cluster.propose(&ALL, 3).await;
        cluster.converge().await;
        cluster
    }

    async fn restart(&mut self, at: usize) -> Group {
        self.groups[at].take().expect("running").stop().await;
        self.nodes[at].disk.crash();
        let group = self.nodes[at].start().await.expect("starts");
        self.groups[at].insert(group).clone()
    }
}

/// Returns whether a replica votes for another candidate, which has a long log.
async fn grants(group: &Group, term: u64, transfer: bool) -> bool {
    let vote = Vote::new(term, NodeId(9));
    let mut request = VoteRequest::new(vote, Some(LogId::new_term_index(term, 99)));
    request.leadership_transfer_from = transfer.then_some(vote);
    let response = group.0.guard.vote(group.raft(), request).await;
    response.expect("running").vote_granted
}

#[tokio::test(start_paused = true)]
async fn a_restarted_group_does_not_wait_for_a_lease() {
    let mut cluster = Cluster::working().await;
    let begun = time::Instant::now();
    for at in ALL {
        cluster.restart(at).await;
    }
    cluster.propose(&ALL, 1).await;
    assert!(begun.elapsed() < lease(), "{:?}", begun.elapsed());
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_restarted_follower_keeps_its_leader_until_a_transfer() {
    let mut cluster = Cluster::working().await;
    let (at, leader, term) = cluster.leader(&ALL).await;
    let next = (at + 1) % 3;
    cluster.network.cut_off(cluster.nodes[next].id);
    let follower = cluster.restart(next).await;
    let known = eventually("it knows a leader", || {
        follower.leadership().borrow().leader
    })
    .await;
    assert_eq!(known, leader.node());
    assert!(!grants(&follower, term, true).await, "one vote in a term");

    cluster.network.reconnect(follower.node());
    cluster.propose(&ALL, 1).await;
    cluster.converge().await;
    assert!(!grants(&follower, term + 1, false).await, "leased again");
    assert!(grants(&follower, term + 2, true).await);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn entries_and_heartbeats_are_no_change_of_state() {
    let mut cluster = Cluster::working().await;
    let (at, leader, _) = cluster.leader(&ALL).await;
    let follower = cluster.groups[(at + 1) % 3].clone().expect("running");
    let mut watch = ServerWatch::new(follower.raft());
    cluster.propose(&ALL, 3).await;
    assert!(time::timeout(2 * lease(), watch.changed()).await.is_err());
    leader
        .transfer_leader(follower.node())
        .await
        .expect("leads");
    assert_eq!(time::timeout(lease(), watch.changed()).await, Ok(Ok(())));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_returns_in_a_quiet_period_gets_entries_at_once() {
    let mut cluster = Cluster::working().await;
    let (at, leader, term) = cluster.leader(&ALL).await;
    let followers = [1, 2].map(|step| (at + step) % 3);
    for at in followers {
        cluster.groups[at].take().expect("running").stop().await;
    }
    let proposal = leader.propose(term, commands(99));
    let period = GroupConfig::default().quorum_loss_probe_interval;
    for (time, quiet) in [
        (lease() / 2, false),
        (lease(), true),
        (period, false),
        (period, true),
    ] {
        pass(time).await;
        assert_eq!(leader.0.quiet.is_quiet(leader.raft()), quiet);
    }

    let back = followers[0];
    cluster.nodes[back].disk.crash();
    cluster.groups[back] = Some(cluster.nodes[back].start().await.expect("starts"));
    let applied = time::timeout(period / 6, proposal).await;
    applied.expect("in time").expect("applied");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn followers_with_stalled_logs_do_not_keep_a_lease_alive() {
    let cluster = Cluster::working().await;
    let (at, leader, term) = cluster.leader(&ALL).await;
    let disks = [1, 2].map(|step| cluster.nodes[(at + step) % 3].disk.clone());
    disks.iter().for_each(|disk| disk.set_hanging(true));
    drop(leader.propose(term, commands(98)));
    pass(4 * lease()).await;
    for _ in 0..20 {
        let rejected = time::timeout(lease(), leader.propose(term, commands(99))).await;
        assert_eq!(rejected, Ok(Err(ProposeError::RetryHere)));
        pass(lease() / 10).await;
    }
    disks.iter().for_each(|disk| disk.set_hanging(false));
    cluster.stop().await;
}

/// The other voter needs its vote, and cannot get it with a shorter log.
#[tokio::test(start_paused = true)]
async fn a_leader_that_alone_knows_of_its_removal_campaigns_after_a_restart() {
    let mut cluster = Cluster::start(2).await;
    cluster.propose(&[0, 1], 3).await;
    let (at, leader, _) = cluster.leader(&[0, 1]).await;
    let other = cluster.nodes[1 - at].id;
    cluster.groups[1 - at].take().expect("running").stop().await;
    let change = leader.change_voters([other].into());
    assert!(time::timeout(lease(), change).await.is_err());
    cluster.restart(at).await;
    cluster.nodes[1 - at].disk.crash();
    cluster.groups[1 - at] = Some(cluster.nodes[1 - at].start().await.expect("starts"));
    cluster.propose(&[1 - at], 1).await;
    cluster.stop().await;
}
