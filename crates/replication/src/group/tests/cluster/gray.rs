//! Tests of nodes whose disk hangs while everything else works.

use std::pin::pin;

use openraft::network::RaftNetworkFactory;

use super::*;
use crate::types::Vote;

#[tokio::test(start_paused = true)]
async fn a_leader_whose_log_hangs_steps_down_until_it_recovers() {
    let mut cluster = Cluster::start(3).await;
    cluster.propose(&[0, 1, 2], 10).await;
    let (at, old, old_term) = cluster.leader(&[0, 1, 2]).await;
    let others: Vec<usize> = (0..3).filter(|other| *other != at).collect();

    cluster.nodes[at].disk.set_hanging(true);
    let waiting = tokio::spawn(old.propose(old_term, Bytes::from_static(b"waiting")));
    let mut seen = old.leadership();
    let given_up = time::timeout(Duration::from_secs(4), async {
        seen.wait_for(|seen| !seen.is_leader).await.map(|_| ())
    });
    given_up.await.expect("in time").expect("running");
    cluster.propose(&others, 20).await;
    let (_, _, term) = cluster.leader(&others).await;
    assert!(term > old_term);

    // It does not disturb the new leader, however long its disk hangs.
    let again = time::timeout(
        Duration::from_secs(30),
        seen.wait_for(|seen| seen.is_leader),
    );
    assert!(again.await.is_err(), "it leads without a disk");
    assert_eq!(cluster.leader(&others).await.2, term);

    cluster.nodes[at].disk.set_hanging(false);
    cluster.propose(&others, 1).await;
    cluster.converge().await;
    // The others may or may not have the entry.
    let _outcome = waiting.await.expect("no panic");
    let (_, leader, _) = cluster.leader(&others).await;
    let node = cluster.nodes[at].id;
    eventually("it may lead again", || {
        let follows = old.leadership().borrow().leader.is_some();
        follows.then_some(())
    })
    .await;
    leader.transfer_leader(node).await.expect("it is fit again");
    cluster.propose(&[at], 1).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_log_hangs_does_not_campaign() {
    let mut cluster = Cluster::start(3).await;
    cluster.propose(&[0, 1, 2], 10).await;
    cluster.converge().await;
    let (at, _, term) = cluster.leader(&[0, 1, 2]).await;
    let follower = (at + 1) % 3;
    let others: Vec<usize> = (0..3).filter(|other| *other != follower).collect();
    cluster.nodes[follower].disk.set_hanging(true);
    cluster.propose(&others, 10).await;
    // tidy: the clock is paused; long enough to notice the hanging disk, and to campaign.
    time::sleep(Duration::from_secs(5)).await;
    cluster.network.cut_off(cluster.nodes[follower].id);
    // tidy: the clock is paused.
    time::sleep(Duration::from_secs(20)).await;
    cluster.network.reconnect(cluster.nodes[follower].id);
    cluster.propose(&others, 10).await;
    assert_eq!(
        cluster.leader(&others).await.2,
        term,
        "the leader was not disturbed"
    );
    cluster.nodes[follower].disk.set_hanging(false);
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_state_is_taken_over_once_the_log_is_durable() {
    let mut cluster = Cluster::start(3).await;
    cluster.propose(&[0, 1, 2], 10).await;
    cluster.converge().await;
    let (at, leader, term) = cluster.leader(&[0, 1, 2]).await;
    let (from, to) = (
        cluster.nodes[at].clone(),
        cluster.nodes[(at + 1) % 3].clone(),
    );
    to.disk.set_hanging(true);
    cluster.propose(&[at], 1).await;
    // The follower has applied the last entry, but has not written it.
    cluster.converge().await;
    leader.checkpoint().await.expect("running");
    let snapshot = leader.0.raft.get_snapshot().await.expect("running");

    let mut connections =
        from.network
            .of(GROUP, from.id, MatchIndexes::default(), Default::default());
    let mut client = connections.new_client(to.id, &()).await;
    let vote = Vote::new_committed(term, from.id);
    let snapshot = snapshot.expect("a checkpoint");
    let mut sent = pin!(
        client
            .peer
            .snapshot(vote, snapshot, Duration::from_secs(10))
    );
    let early = time::timeout(Duration::from_millis(500), &mut sent).await;
    assert!(early.is_err(), "acknowledged without a disk");
    to.disk.set_hanging(false);
    sent.await.expect("taken over");
    cluster.stop().await;
}
