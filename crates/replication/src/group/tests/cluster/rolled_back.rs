//! Tests of a node that returns with an older copy of its disk, and has lost votes and entries.

use openraft::network::RaftNetworkFactory;

use super::*;
use crate::types::{LogId, Vote};

#[tokio::test(start_paused = true)]
async fn a_node_that_was_rolled_back_never_votes_again() {
    let mut cluster = Cluster::start(3).await;
    cluster.propose(&[0, 1, 2], 20).await;
    cluster.converge().await;
    let (leader, _, _) = cluster.leader(&[0, 1, 2]).await;
    let (back, slow) = ((leader + 1) % 3, (leader + 2) % 3);
    let node = cluster.nodes[back].clone();
    let older = (node.disk.fork(), node.ledger.fork());
    cluster.network.cut_off(cluster.nodes[slow].id);
    cluster.propose(&[leader], 20).await;

    // The leader notices that entries are missing, and tells the node.
    cluster.groups[back].take().expect("running").stop().await;
    (cluster.nodes[back].disk, cluster.nodes[back].ledger) = older;
    cluster.groups[back] = Some(cluster.nodes[back].start().await.expect("starts"));
    let fault = cluster.nodes[back].fault().await;
    assert!(fault.contains("older copy"), "{fault}");

    // It does not start again, even if its replica is removed.
    cluster.groups[back].take().expect("ended").stop().await;
    cluster.nodes[back].disk.crash();
    let again = cluster.nodes[back].start().await;
    assert!(matches!(again, Err(StartError::RolledBack(_))), "{again:?}");
    cluster.nodes[back].disk.crash();
    let log = cluster.nodes[back].disk.open(GROUP);
    crate::destroy_log(&log).await.expect("the disk works");
    assert!(crate::is_rolled_back(&log).expect("a note"));

    // With its vote, the third node would lead without entries that were acknowledged.
    cluster.network.cut_off(cluster.nodes[leader].id);
    cluster.network.reconnect(cluster.nodes[slow].id);
    // tidy: the clock is paused; long enough for many elections.
    time::sleep(20 * GroupConfig::default().election_timeout_max).await;
    let third = cluster.groups[slow].as_ref().expect("running");
    assert!(!third.leadership().borrow().is_leader);

    cluster.network.reconnect(cluster.nodes[leader].id);
    cluster.propose(&[leader, slow], 1).await;
    eventually("the third has everything", || {
        (cluster.nodes[slow].ledger.commands() == cluster.acknowledged).then_some(())
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_has_lost_nothing_continues() {
    let mut cluster = Cluster::start(3).await;
    cluster.propose(&[0, 1, 2], 20).await;
    cluster.converge().await;
    let (leader, _, term) = cluster.leader(&[0, 1, 2]).await;
    let (from, to) = (&cluster.nodes[leader], (leader + 1) % 3);
    let follower = cluster.groups[to].as_ref().expect("running");
    let last = follower.progress().last.expect("entries");

    let mut connections =
        from.network
            .of(GROUP, from.id, MatchIndexes::default(), Default::default());
    let mut client = connections.new_client(cluster.nodes[to].id, &()).await;
    let told = [
        // It has the entry.
        (term, last),
        // It lacks the entry, but there is a newer leader, which may have replaced it.
        (term - 1, last + 1_000),
    ];
    for (leads_in, index) in told {
        let vote = Vote::new_committed(leads_in, from.id);
        let had = LogId::new_term_index(term, index);
        let timeout = Duration::from_secs(1);
        let Err(failure) = client.peer.report_rollback(vote, had, timeout).await;
        let failure = failure.to_string();
        assert!(failure.contains("no entry is lost"), "{failure}");
    }
    cluster.propose(&[0, 1, 2], 1).await;
    cluster.converge().await;
    cluster.stop().await;
}
