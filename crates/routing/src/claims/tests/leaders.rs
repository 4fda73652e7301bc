//! Tests of claims while the leaders of partitions change, and while links are cut.

use std::task::Poll;

use longhaul_dispatch::claims::LeasesRequest;
use longhaul_dispatch::{RECONNECT_MAX, Reconnects, Runs, UNSEEN_MAX, WorkKind, WorkerIdentity};

use super::*;
use crate::testing::{BYSTANDER, Cluster, NoCompletions, REPLICAS, done, partition_of};
use crate::{CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion};

#[tokio::test(start_paused = true)]
async fn after_a_change_of_leader_items_come_again_from_the_next_one() {
    let cluster = Cluster::start_with(Arc::new(NoCompletions), Arc::new(Plain)).await;
    let id = partition_of("a");
    let router = cluster.router(BYSTANDER);
    let mut stream = router.worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: None,
        capabilities: Capabilities::default(),
    });
    done(&router.client(&key("a")), create("a")).await;
    let first = next(&mut stream).await;
    assert_eq!(text(&first), "orchestration of a");

    let old = cluster.leader(id).await;
    let heir = REPLICAS.into_iter().find(|it| *it != old).expect("two");
    let group = cluster.replica(old, id).expect("it leads");
    let handed = group.group().transfer_leader(heir).await;
    handed.expect("handed over");
    // The stream has one slot, so the first lease must have ended.
    let again = next(&mut stream).await;
    assert_eq!(text(&again), "orchestration of a");
    assert_ne!(again.token(), first.token());
    assert_eq!(router.worker_streams().out(), 1);
}

/// A cluster in which an activity of `a` is leased to a worker of the node without replicas.
struct Leased {
    cluster: Cluster,
    stream: WorkerStream,
    activity: Claimed,
}

fn open(router: &crate::Router) -> WorkerStream {
    router.worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: None,
        capabilities: Capabilities::default(),
    })
}

impl Leased {
    async fn start() -> Self {
        Self::on(Cluster::start_with(Arc::new(NoCompletions), Arc::new(Plain)).await).await
    }

    /// Starts with a cut between the worker's node and the node that `apart` selects from the leader and its successor.
    async fn start_cut(apart: fn(NodeId, NodeId) -> NodeId) -> Self {
        let cluster = Cluster::start_with(Arc::new(NoCompletions), Arc::new(Plain)).await;
        let leader = cluster.leader(partition_of("a")).await;
        let heir = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
        cluster.links.cut(BYSTANDER, apart(leader, heir));
        cluster.links.cut(apart(leader, heir), BYSTANDER);
        // tidy: the clock is paused.
        tokio::time::sleep(Duration::from_secs(5)).await;
        Self::on(cluster).await
    }

    async fn on(cluster: Cluster) -> Self {
        let router = cluster.router(BYSTANDER);
        let mut stream = open(router);
        done(&router.client(&key("a")), create("a")).await;
        let turn = next(&mut stream).await;
        let partition = Self::leader(&cluster).await;
        let lease = partition.turn_lease(Self::lease(&cluster, &turn));
        let action = Action::ScheduleTask {
            name: "X".to_owned(),
            version: None,
            input: None,
            tags: Default::default(),
            trace: None,
        };
        let response = TurnResponse {
            actions: vec![Decided { id: 1, action }],
            ..TurnResponse::default()
        };
        let completed = partition.complete_turn(lease.expect("leased"), response);
        completed.await.expect("committed");
        let activity = next(&mut stream).await;
        assert_eq!(text(&activity), "activity of a");
        Self {
            cluster,
            stream,
            activity,
        }
    }

    async fn leader(cluster: &Cluster) -> Partition {
        let id = partition_of("a");
        let node = cluster.leader(id).await;
        cluster.replica(node, id).expect("it leads")
    }

    fn lease(cluster: &Cluster, claimed: &Claimed) -> LeaseId {
        let router = cluster.router(BYSTANDER);
        let found = router.by_token(HUB, claimed.kind(), claimed.token());
        found.expect("ours").1
    }

    async fn move_leader(&self) {
        let id = partition_of("a");
        let old = self.cluster.leader(id).await;
        let heir = REPLICAS.into_iter().find(|it| *it != old).expect("two");
        let group = self.cluster.replica(old, id).expect("it leads");
        let handed = group.group().transfer_leader(heir).await;
        handed.expect("handed over");
        let leads = || self.cluster.replica(heir, id);
        until(|| leads().is_some_and(|it| it.leadership().borrow().is_leader)).await;
    }

    /// Completes the activity at the current leader.
    async fn respond(&self) {
        let partition = Self::leader(&self.cluster).await;
        let lease = Self::lease(&self.cluster, &self.activity);
        let lease = partition.activity_lease(&key("a"), lease);
        let result = longhaul_partition::ActivityResult::Completed(None);
        let completed = partition.complete_activity(lease.expect("leased"), result);
        completed.await.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn heartbeats_and_an_occupied_slot_outlast_leaders() {
    use longhaul_dispatch::{Heartbeat, HeartbeatSender, Responded};

    let leased = Leased::start().await;
    let router = leased.cluster.router(BYSTANDER);
    let heartbeat = |task| Heartbeat {
        key: key("a"),
        sender: HeartbeatSender::Task(task),
        progress: None,
    };
    let client = router.client(&key("a"));
    leased.move_leader().await;
    assert!(client.call(heartbeat(1)).await.expect("taken"));
    assert!(!client.call(heartbeat(2)).await.expect("taken"));

    let view = || router.worker_streams().streams(None).remove(0);
    let address = longhaul_dispatch::StreamAddress {
        node: BYSTANDER,
        stream: view().number,
    };
    let elsewhere = leased.cluster.router(REPLICAS[0]);
    assert_eq!(elsewhere.release_stream(HUB, &address).await.ok(), Some(1));
    until(|| view().occupied.count == 1).await;
    leased.move_leader().await;
    assert_eq!(
        (view().occupied.is_released, view().windows),
        (true, [1, 0, 1])
    );

    // A proxy sends the worker's result to another node than its stream.
    let lease = Leased::lease(&leased.cluster, &leased.activity);
    elsewhere.note_late_response(HUB, Responded::Lease(lease));
    until(|| view().occupied.count == 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_activity_stays_with_its_worker_while_leaders_change() {
    let mut leased = Leased::start().await;
    let mut other = open(leased.cluster.router(REPLICAS[0]));
    for _ in 0..3 {
        leased.move_leader().await;
        nothing(&mut other).await;
        let worker_streams = leased.cluster.router(BYSTANDER).worker_streams();
        assert_eq!(worker_streams.out(), 1, "it still takes its slot");
    }
    leased.respond().await;
    // The slot is free again, so the next turn may go to either stream.
    let turn = tokio::select! {
        turn = next(&mut leased.stream) => turn,
        turn = next(&mut other) => turn,
    };
    assert_eq!(turn.kind(), longhaul_dispatch::WorkKind::Orchestration);
    until(|| {
        let worker_streams = leased.cluster.router(BYSTANDER).worker_streams();
        worker_streams.streams(None)[0].out[1] == 0 && worker_streams.leases().is_empty()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_activity_stays_leased_to_a_worker_whose_node_stops() {
    let leased = Leased::start().await;
    let mut other = open(leased.cluster.router(REPLICAS[0]));
    leased.cluster.router(BYSTANDER).announce_stop().await;
    let Leased {
        cluster,
        stream,
        activity,
    } = leased;
    drop(stream);
    let waits = timeout(RECONNECT_MAX.mul_f32(0.95), other.next()).await;
    assert!(waits.is_err(), "{waits:?}");
    let again = next(&mut other).await;
    assert_eq!(again.key(), &key("a"));
    assert_ne!(again.token(), activity.token());
    drop(cluster);
}

#[tokio::test(start_paused = true)]
async fn the_announcement_of_a_stop_is_not_canceled_if_a_node_is_slow() {
    let world = World::start(&[ONE, TWO]).await;
    let (stopping, slow) = (world.node(ONE), world.node(TWO));
    slow.handler.held.send_replace(true);
    stopping.handler.claims.announce_stop().await;
    assert_eq!(stopping.rpc.awaited(), BTreeSet::from([TWO]));
    slow.handler.held.send_replace(false);
    until(|| stopping.rpc.awaited().is_empty()).await;
}

fn open_as(router: &crate::Router, name: &str) -> WorkerStream {
    let stream = router.worker_streams().open(StreamSpec {
        worker_id: Some(name.to_owned()),
        ..open(router).spec().clone()
    });
    stream.identify(
        WorkerIdentity::named(HUB, None, name),
        Reconnects::WhileRunning,
    );
    stream
}

/// Does what a node does for its workers when it stops.
async fn stop(router: &crate::Router, stream: WorkerStream) {
    router.worker_streams().drain();
    router.announce_stop().await;
    drop(stream);
    router.announce_stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_worker_keeps_its_activity_and_its_slot_while_one_node_after_the_other_stops() {
    for first in REPLICAS {
        let mut leased = Leased::start().await;
        let identity = WorkerIdentity::named(HUB, None, "w");
        leased.stream.identify(identity, Reconnects::WhileRunning);
        let [second, third] = [1, 2].map(|step| {
            let mut nodes = REPLICAS.into_iter().cycle().skip_while(|it| *it != first);
            nodes.nth(step).expect("endless")
        });
        let mut other = open_as(leased.cluster.router(third), "other");
        let mut node = BYSTANDER;
        for next in [first, second] {
            let placeholder = open(leased.cluster.router(third));
            let stream = std::mem::replace(&mut leased.stream, placeholder);
            stop(leased.cluster.router(node), stream).await;
            leased.move_leader().await;
            assert!(timeout(RECONNECT_MAX / 2, other.next()).await.is_err());
            (node, leased.stream) = (next, open_as(leased.cluster.router(next), "w"));
            assert!(timeout(RECONNECT_MAX, other.next()).await.is_err());
            assert_eq!(leased.cluster.router(next).worker_streams().out(), 1);
            assert_eq!(leased.cluster.router(third).worker_streams().out(), 0);
        }
        leased.respond().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_shutting_down_keeps_its_activity_for_longer_when_its_node_stops() {
    let Leased {
        cluster, stream, ..
    } = Leased::start().await;
    let mut other = open(cluster.router(REPLICAS[0]));
    stream.close();
    stop(cluster.router(BYSTANDER), stream).await;
    assert!(
        timeout(UNSEEN_MAX.mul_f32(0.99), other.next())
            .await
            .is_err()
    );
    assert!(timeout(RECONNECT_MAX, other.next()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_short_activity_does_not_wait_that_long_for_a_worker_that_is_shutting_down() {
    let Leased {
        cluster, stream, ..
    } = Leased::start().await;
    let leader = cluster.router(cluster.leader(partition_of("a")).await);
    record_short_runs(leader);
    let mut other = open(leader);
    stream.close();
    stop(cluster.router(BYSTANDER), stream).await;
    let waits = timeout(RECONNECT_MAX.mul_f32(0.9), other.next()).await;
    assert!(waits.is_err());
    assert!(timeout(RECONNECT_MAX / 2, other.next()).await.is_ok());
}

fn record_short_runs(router: &crate::Router) {
    let name = (HUB, WorkKind::Activity, "X".into());
    let runs = Runs {
        count: 500,
        ..Runs::default()
    };
    router.worker_streams().run_times().add(name, runs);
}

/// Closes a stream, and drops it when it awaits no more completions, as the frontend does.
async fn shut_down(mut stream: WorkerStream) {
    stream.close();
    let completed = std::future::poll_fn(|cx| {
        drop(stream.poll_claim(cx));
        match stream.awaits_completions() {
            true => Poll::Pending,
            false => Poll::Ready(()),
        }
    });
    completed.await;
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_shutting_down_keeps_its_activity_while_leaders_change() {
    for node in [BYSTANDER, REPLICAS[0], REPLICAS[1]] {
        let mut leased = Leased::start().await;
        let router = leased.cluster.router(node);
        if node != BYSTANDER {
            // The activity moves to a worker whose node leads at times.
            drop(std::mem::replace(&mut leased.stream, open(router)));
            leased.activity = next(&mut leased.stream).await;
        }
        let stream = std::mem::replace(&mut leased.stream, open(router));
        let shutting_down = tokio::spawn(shut_down(stream));
        for _ in 0..3 {
            leased.move_leader().await;
            nothing(&mut leased.stream).await;
            assert!(!shutting_down.is_finished(), "{node}");
        }
        leased.respond().await;
        until(|| shutting_down.is_finished()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_activity_that_a_stopping_worker_has_dropped_moves_before_the_worker_exits() {
    for is_at_leader in [false, true] {
        let mut leased = Leased::start().await;
        let leader = leased.cluster.leader(partition_of("a")).await;
        let router = leased.cluster.router(leader);
        record_short_runs(router);
        if is_at_leader {
            drop(std::mem::replace(&mut leased.stream, open(router)));
            next(&mut leased.stream).await;
        }
        let mut other = open(router);
        let shutting_down = tokio::spawn(shut_down(leased.stream));
        let waits = timeout(RECONNECT_MAX.mul_f32(0.9), other.next()).await;
        assert!(waits.is_err(), "{is_at_leader}");
        let moves = timeout(RECONNECT_MAX / 2, other.next()).await;
        assert!(moves.is_ok(), "{is_at_leader}");
        until(|| shutting_down.is_finished()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_report_that_comes_too_late_or_twice_does_not_end_a_lease() {
    let leased = Leased::start().await;
    let router = leased.cluster.router(BYSTANDER);
    let claims = &router
        .0
        .cluster
        .as_ref()
        .expect("of a cluster")
        .claims
        .claims;
    // One of the nodes holds the lease already, and the others do not lead.
    let request = LeasesRequest {
        partition: partition_of("a"),
        range: router
            .partitions()
            .map()
            .range(partition_of("a"))
            .expect("a partition"),
        term: 0,
    };
    for node in REPLICAS {
        claims.tell_leases(node, request).await;
        assert!(!router.worker_streams().leases().is_empty(), "{node}");
        until(|| router.worker_streams().out() == 1).await;
    }
    let mut other = open(leased.cluster.router(REPLICAS[0]));
    leased.move_leader().await;
    nothing(&mut other).await;
}

#[test]
fn a_request_for_leases_is_decoded_as_it_was_encoded() {
    let request = LeasesRequest {
        partition: PartitionId(5),
        range: longhaul_types::HashRange::around(u64::MAX, 3),
        term: 9,
    };
    let decoded = wire::decode_request(wire::encode_request(request).slice(1..));
    assert_eq!(decoded.expect("valid"), request);
}

#[tokio::test(start_paused = true)]
async fn work_gets_around_a_cut_link_and_is_not_repeated_when_the_link_is_back() {
    let leased = Leased::start_cut(|leader, _| leader).await;
    let mut other = open(leased.cluster.router(REPLICAS[0]));
    leased.cluster.links.mend();
    nothing(&mut other).await;

    // The direct link is in use again, because no relay is left.
    let leader = leased.cluster.leader(partition_of("a")).await;
    for node in REPLICAS.into_iter().filter(|it| *it != leader) {
        leased.cluster.links.cut(BYSTANDER, node);
    }
    nothing(&mut other).await;
    leased.respond().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_learns_the_leases_of_a_node_behind_a_cut_link() {
    let leased = Leased::start_cut(|_, heir| heir).await;
    let mut other = open(leased.cluster.router(REPLICAS[0]));
    leased.move_leader().await;
    nothing(&mut other).await;
    leased.respond().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_waits_for_the_leases_of_a_slow_node() {
    let leased = Leased::start().await;
    let leader = leased.cluster.leader(partition_of("a")).await;
    let heir = REPLICAS.into_iter().find(|it| *it != leader).expect("two");
    let mut other = open(leased.cluster.router(heir));
    // The node gets the request, but cannot report for a while.
    let links = &leased.cluster.nodes[&BYSTANDER].faulty_links;
    links.partition_from(heir);
    leased.move_leader().await;
    let waits = timeout(Duration::from_millis(1_500), other.next()).await;
    assert!(waits.is_err(), "{waits:?}");
    links.end_partition();
    nothing(&mut other).await;
    leased.respond().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_behind_a_cut_link_is_asked_for_its_workers_and_announces_its_stop() {
    let leased = Leased::start_cut(|leader, _| leader).await;
    let leader = leased.cluster.leader(partition_of("a")).await;
    assert_eq!(leased.cluster.router(leader).count_workers(HUB).await, 1);

    let mut other = open(leased.cluster.router(leader));
    leased.cluster.router(BYSTANDER).announce_stop().await;
    drop(leased.stream);
    let waits = timeout(RECONNECT_MAX.mul_f32(0.95), other.next()).await;
    assert!(waits.is_err(), "{waits:?}");
}

/// Records the completions that reach a leader.
#[derive(Default)]
struct Recorded(parking_lot::Mutex<Vec<ForwardedCompletion>>);

impl CompletionHandler for Recorded {
    fn complete(
        &self,
        _partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, longhaul_partition::ProposeError>> {
        self.0.lock().push(completion);
        std::future::ready(Ok(CompletionResult::Nothing)).boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_that_a_stopping_node_could_not_commit_is_sent_after_its_start() {
    let result = |kind, text: &'static str| ForwardedCompletion::new(HUB, kind, text.into());
    let stopping = Cluster::start().await;
    let router = stopping.router(BYSTANDER);
    let client = router.client(&key("a"));
    let keep = |kind, text| client.keep_pending(&result(kind, text));
    drop(keep(CompletionKind::Activity, "given up earlier"));
    let waiting = keep(CompletionKind::Activity, "waiting");
    router.worker_streams().drain();
    drop(keep(CompletionKind::Batch, "cut"));
    drop(keep(CompletionKind::Turn, "turn"));
    let committed = keep(CompletionKind::Activity, "committed");
    committed.expect("kept").settle();
    let stored = encode_stored_leases(router).expect("results");
    drop(waiting);

    let recorded = Arc::new(Recorded::default());
    let started = Cluster::start_with(recorded.clone(), Arc::new(Plain)).await;
    let router = started.router(BYSTANDER);
    let pending = restore_leases(router.worker_streams(), &stored).expect("valid");
    assert!(pending.iter().all(|it| it.range == key("a").hashed()));
    router.clone().send_again(pending).await;
    let sent = BTreeSet::from_iter(recorded.0.lock().iter().map(|it| it.message.clone()));
    assert_eq!(sent, BTreeSet::from(["waiting", "cut"].map(Bytes::from)));
    assert_eq!(router.0.pending_results.all(), []);
}
