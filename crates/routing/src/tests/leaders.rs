//! Tests of calls while leaders change and links break.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use longhaul_engine::seal::Seal;
use longhaul_engine::{Reply, Status};
use longhaul_partition::WaitFor;
use longhaul_types::NodeId;
use tokio::time::Instant;

use crate::leader_cache::Route;
use crate::testing::{
    BYSTANDER, Cluster, ELECTION_WAIT, REPLICAS, RETRY_TIMEOUT, create, done, key, partition_of,
    raise, terminate, until,
};
use crate::{PartitionClient, ProposeError, ReadError};

/// Returns the number of events in an instance's inbox. To find it out, fills the inbox and counts the events that are
/// accepted.
async fn pending(cluster: &Cluster, id: &str) -> usize {
    let client = cluster.router(BYSTANDER).client(&key(id));
    let mut room = 0;
    loop {
        match client.propose(raise(id)).await {
            Ok(Reply::Done) => room += 1,
            Err(ProposeError::Full { pending, .. }) => return pending - room,
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_whose_response_is_lost_is_raised_once() {
    let cluster = Cluster::start().await;
    done(&cluster.router(BYSTANDER).client(&key("a")), create("a")).await;
    let leader = cluster.leader(partition_of("a")).await;
    let follower = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
    for node in [BYSTANDER, follower] {
        for responses_lost in 1..=2 {
            let faulty_links = &cluster.nodes[&node].faulty_links;
            faulty_links.drop_next_responses(responses_lost);
            done(&cluster.router(node).client(&key("a")), raise("a")).await;
            assert_eq!(
                faulty_links.responses_to_drop(),
                0,
                "the responses were lost"
            );
        }
    }
    assert_eq!(pending(&cluster, "a").await, 4);
}

#[tokio::test(start_paused = true)]
async fn calls_are_retried_while_the_leader_changes_and_applied_once() {
    let cluster = Cluster::start().await;
    done(&cluster.router(BYSTANDER).client(&key("a")), create("a")).await;
    let leader = cluster.leader(partition_of("a")).await;
    let rest: Vec<NodeId> = REPLICAS
        .into_iter()
        .chain([BYSTANDER])
        .filter(|node| *node != leader)
        .collect();
    let raising = rest.iter().map(|node| {
        let router = cluster.router(*node);
        async move {
            for _ in 0..5 {
                done(&router.client(&key("a")), raise("a")).await;
            }
        }
    });
    let stopping = async {
        tokio::task::yield_now().await;
        cluster.nodes[&leader].partitions.stop().await;
    };
    tokio::join!(join_all(raising), stopping);
    assert_ne!(cluster.leader(partition_of("a")).await, leader);
    assert_eq!(pending(&cluster, "a").await, 15);
}

#[tokio::test(start_paused = true)]
async fn calls_of_an_isolated_leader_reach_the_next_leader_when_it_is_back() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader(partition_of("a")).await;
    done(&cluster.router(leader).client(&key("a")), create("a")).await;
    cluster.links.cut_off(leader);
    let router = cluster.router(leader).clone();
    let raising = tokio::spawn(async move { router.client(&key("a")).propose(raise("a")).await });
    until(|| {
        let others = REPLICAS.into_iter().filter(|it| *it != leader);
        others.into_iter().any(|it| {
            let replica = cluster.replica(it, partition_of("a")).expect("hosted");
            replica.leadership().borrow().is_leader
        })
    })
    .await;
    cluster.links.reconnect(leader);
    assert_eq!(raising.await.expect("no panic"), Ok(Reply::Done));
    assert_eq!(pending(&cluster, "a").await, 1);
}

/// An outbox makes a new call for each attempt, so only the cache can lead it to another node.
#[tokio::test(start_paused = true)]
async fn first_attempts_reach_every_replica_although_earlier_leaders_name_each_other() {
    let (cluster, id) = (Cluster::start().await, partition_of("a"));
    let leaders = &cluster
        .router(BYSTANDER)
        .0
        .cluster
        .as_ref()
        .expect("a cluster")
        .leaders;
    leaders.record(id, NodeId(8));
    let asked = [(); 4].map(|()| {
        let Route::Remote(node) = leaders.route(id, 0, None) else {
            panic!("there are other nodes");
        };
        let named = match node {
            NodeId(8) => Some(NodeId(9)),
            NodeId(9) => Some(NodeId(8)),
            _ => None,
        };
        leaders.redirect(id, node, named);
        node
    });
    assert_eq!(asked, [8, 1, 2, 3].map(NodeId));
}

#[tokio::test(start_paused = true)]
async fn waits_continue_at_the_next_leader() {
    let cluster = Cluster::start().await;
    let id = partition_of("a");
    let leader = cluster.leader(id).await;
    let rest = REPLICAS.into_iter().chain([BYSTANDER]);
    let rest: Vec<NodeId> = rest.filter(|node| *node != leader).collect();
    let client = |node: NodeId| cluster.router(node).client(&key("a"));
    let waiting: Vec<_> = rest
        .iter()
        .map(|node| {
            let client = client(*node);
            tokio::spawn(async move { client.wait(&key("a"), WaitFor::Ended).await })
        })
        .collect();
    let old = cluster.replica(leader, id).expect("it leads");
    until(|| old.diagnostics().stats().waiters == rest.len() as u64).await;
    drop(old);
    cluster.nodes[&leader].partitions.stop().await;
    let next = cluster.leader(id).await;
    let new = cluster.replica(next, id).expect("it leads");
    until(|| new.diagnostics().stats().waiters == rest.len() as u64).await;
    done(&client(BYSTANDER), create("a")).await;
    done(&client(BYSTANDER), terminate("a")).await;
    for waited in join_all(waiting).await {
        let view = waited.expect("no panic").expect("ended");
        assert_eq!(view.status, Status::Terminated);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_names_the_leader_which_is_called_from_then_on() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    let id = partition_of("a");
    assert_eq!(router.leaders()[&id], None, "no node was called yet");
    let leader = cluster.leader(id).await;
    done(&router.client(&key("a")), create("a")).await;
    assert_eq!(router.leaders()[&id], Some(leader));
    for node in REPLICAS {
        assert_eq!(cluster.router(node).leaders()[&id], Some(leader));
    }
}

async fn assert_rejected_after(client: &PartitionClient, timeout: Duration) {
    let began = Instant::now();
    let rejected = client.propose(create("a")).await;
    assert!(
        matches!(rejected, Err(ProposeError::NotApplied(_))),
        "{rejected:?}"
    );
    let held = began.elapsed();
    assert!(
        held <= timeout && held > timeout - Duration::from_millis(200),
        "{held:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_sealed_cluster_does_not_hold_calls_for_an_election() {
    let cluster = Cluster::start().await;
    let router = cluster.router(REPLICAS[0]);
    router.set_seal(Seal::Sealed(1)).await.expect("committed");
    assert_rejected_after(&router.client(&key("a")), RETRY_TIMEOUT).await;
}

#[tokio::test(start_paused = true)]
async fn a_call_without_a_leader_waits_longer_while_a_majority_is_reachable() {
    let cluster = Cluster::start().await;
    for node in REPLICAS {
        cluster.nodes[&node].partitions.stop().await;
    }
    let client = cluster.router(BYSTANDER).client(&key("a"));
    for (lost, timeout) in REPLICAS.into_iter().zip([ELECTION_WAIT, RETRY_TIMEOUT]) {
        cluster.links.cut_off(lost);
        // tidy: the clock is paused.
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_rejected_after(&client, timeout).await;
    }
    let unread = client.view(&key("a")).await;
    assert!(
        matches!(unread, Err(crate::ReadError::Unavailable(_))),
        "{unread:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_call_to_a_silent_leader_goes_to_the_next_one_and_is_applied_once() {
    let cluster = Cluster::start().await;
    let id = partition_of("a");
    let leader = cluster.leader(id).await;
    let next = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
    done(&cluster.router(leader).client(&key("a")), create("a")).await;
    cluster.nodes[&next].faulty_links.blackhole();
    let client = cluster.router(next).client(&key("a"));
    let raising = tokio::spawn(async move { client.propose(raise("a")).await });
    until_raised(&cluster, leader).await;
    let group = cluster.replica(leader, id).expect("leads").group().clone();
    group.transfer_leader(next).await.expect("handed over");
    let raised = tokio::time::timeout(RETRY_TIMEOUT, raising).await;
    let raised = raised.expect("it is not waited for").expect("no panic");
    assert_eq!(raised, Ok(Reply::Done));
    assert_eq!(pending(&cluster, "a").await, 1);
}

/// Waits until the leader has applied an event.
async fn until_raised(cluster: &Cluster, leader: NodeId) {
    let replica = cluster.replica(leader, partition_of("a")).expect("leads");
    let before = replica.group().progress().applied;
    until(|| replica.group().progress().applied > before).await;
}

#[tokio::test(start_paused = true)]
async fn calls_to_a_lost_partition_fail_at_once() {
    let cluster = Cluster::start().await;
    for node in &REPLICAS[1..] {
        cluster.links.cut_off(*node);
    }
    let client = cluster.router(BYSTANDER).client(&key("a"));
    let (until, waiting) = (WaitFor::Ended, client.clone());
    let waiting = tokio::spawn(async move { waiting.wait(&key("a"), until).await });
    let held = client.propose(create("a")).await;
    assert!(
        matches!(
            held,
            Err(ProposeError::NotApplied(_) | ProposeError::Unknown(_))
        ),
        "a majority may come back: {held:?}"
    );

    cluster.lost.store(true, Ordering::Relaxed);
    let lost = client.propose(create("b")).await;
    assert_eq!(lost, Err(ProposeError::Lost));
    assert_eq!(client.view(&key("a")).await, Err(ReadError::Lost));
    assert_eq!(waiting.await.expect("no panic"), Err(ReadError::Lost));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_link_to_the_leader_calls_through_another_node() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader(partition_of("a")).await;
    let follower = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
    done(&cluster.router(leader).client(&key("a")), create("a")).await;
    let apart = [follower, BYSTANDER];
    for node in apart {
        cluster.nodes[&node].faulty_links.partition_from(leader);
    }
    for node in apart {
        let client = cluster.router(node).client(&key("a"));
        let raised = tokio::time::timeout(RETRY_TIMEOUT, client.propose(raise("a"))).await;
        assert_eq!(raised.expect("not held up"), Ok(Reply::Done), "{node}");
    }
    assert_eq!(pending(&cluster, "a").await, 2);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_node_reaches_no_partition_until_it_is_back() {
    let cluster = Cluster::start().await;
    let id = partition_of("a");
    let leader = cluster.leader(id).await;
    let follower = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
    for node in [leader, follower] {
        assert!(cluster.router(node).reaches(id), "{node}");
    }
    for node in [follower, leader] {
        cluster.links.cut_off(node);
        let partition = cluster.replica(node, id).expect("hosted");
        until_reached(&cluster, node, false).await;
        assert!(partition.confirm().await.is_err(), "{node} is not certain");
        cluster.links.reconnect(node);
        until_reached(&cluster, node, true).await;
    }
}

async fn until_reached(cluster: &Cluster, node: NodeId, wanted: bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(10));
    let looking = async {
        while cluster.router(node).reaches(partition_of("a")) != wanted {
            looks.tick().await;
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(60), looking).await;
    found.unwrap_or_else(|_| panic!("{node} reaches the leader: {}", !wanted));
}
