//! Tests of a leader that learns of its successor from a request for leases, before its log tells it.

use std::pin::pin;

use futures::{FutureExt, StreamExt};
use longhaul_dispatch::claims::{Ask, LeasesRequest};
use longhaul_dispatch::{Capabilities, LeaseId, StreamSpec, WorkerStream};
use longhaul_types::{HashRange, PartitionId};

use super::super::schedules_an_activity;
use super::{Peers, THREE, TWO};
use crate::Config;
use crate::testing::cluster::{Cluster, Member, PARTITION};
use crate::testing::{HUB, creation, key, until};

/// A leader among three nodes. Each half of its partition has a running activity and a queued turn.
struct Busy {
    cluster: Cluster,
    leader: usize,
    peers: Peers,
    /// The activities of the lower and the upper half.
    leases: Vec<LeaseId>,
    _stream: WorkerStream,
}

fn halves() -> [HashRange; 2] {
    HashRange::around(0, 0).halves()
}

/// Returns an id with this prefix whose instance is in the range.
fn id_in(range: HashRange, prefix: &str) -> String {
    let mut ids = (0..).map(|number| format!("{prefix} {number}"));
    ids.find(|id| range.covers(key(id).hashed())).expect("many")
}

impl Busy {
    async fn start() -> Self {
        let cluster = Cluster::start(3, Config::default()).await;
        let leader = cluster.leader(&[0, 1, 2]).await;
        let member = &cluster.members[leader];
        let (partitions, partition) = (&member.partitions, member.partition());
        let peers = Peers::around(partitions);
        let mut stream = partitions.worker_streams().open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [2; 3],
            filters: None,
            capabilities: Capabilities::default(),
        });
        let mut claim = async || {
            let claimed = stream.next().await.expect("nothing drains");
            let lease = partitions.open_token(HUB, claimed.kind(), claimed.token());
            lease.expect("ours")
        };
        let create = async |id: String| partition.propose(creation(&id)).await.expect("created");
        let mut leases = Vec::new();
        for half in halves() {
            create(id_in(half, "running")).await;
            let turn = partition.turn_lease(claim().await).expect("leased");
            let completed = partition.complete_turn(turn, schedules_an_activity());
            completed.await.expect("committed");
            leases.push(claim().await);
        }
        for half in halves() {
            create(id_in(half, "queued")).await;
        }
        peers.claims.link_opened(TWO);
        Self {
            cluster,
            leader,
            peers,
            leases,
            _stream: stream,
        }
    }

    fn leader(&self) -> &Member {
        &self.cluster.members[self.leader]
    }

    /// Returns the leases that the leader's node reports to the sender of a request.
    async fn reported(&self, request: LeasesRequest) -> Vec<LeaseId> {
        self.peers.claims.tell_leases(TWO.node, request).await;
        let asks = std::mem::take(&mut *self.peers.recorder.others.lock());
        let streams = asks.into_iter().flat_map(|ask| match ask {
            Ask::Leased(leased) => leased.streams,
            _ => Vec::new(),
        });
        let leases = streams.flat_map(|stream| stream.leases);
        leases.map(|lease| lease.id).collect()
    }

    /// Claims turns for another node until none is left, and returns their instances.
    fn claim(&self) -> Vec<String> {
        let items = std::iter::from_fn(|| self.peers.claim(THREE, 1).0.pop());
        items.map(|item| item.key.id.to_string()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_delays_a_split_reports_the_upper_half_and_leases_nothing() {
    let busy = Busy::start().await;
    let ([lower, upper], partition) = (halves(), busy.leader().partition());
    let map = busy.leader().partitions.map().split(PARTITION);
    let voters = busy.cluster.members.iter().map(|it| it.id).collect();
    busy.leader().stalled.send_replace(true);
    let mut splitting = pin!(partition.split(map.expect("a second partition"), voters));
    let is_split = |it: &Member| it.partition().range() == lower;
    tokio::select! {
        outcome = &mut splitting => panic!("{outcome:?} without a disk"),
        () = until(|| busy.cluster.members.iter().any(is_split)) => {}
    }

    let request = LeasesRequest {
        partition: PartitionId(1),
        range: upper,
        term: 1,
    };
    assert_eq!(busy.reported(request).await, busy.leases[1..]);
    assert_eq!(busy.claim(), [""; 0]);
    assert_eq!(partition.leases_known().now_or_never(), None);

    busy.leader().stalled.send_replace(false);
    splitting.await.expect("split");
    partition.leases_known().await;
    assert!(
        partition.knows(busy.leases[0]),
        "the lower half keeps its lease"
    );
    assert_eq!(busy.claim(), [id_in(lower, "queued")]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_reports_its_leases_to_a_successor_before_it_has_stepped_down() {
    let busy = Busy::start().await;
    let term = busy.leader().partition().leadership().borrow().term;
    let request = LeasesRequest {
        partition: PARTITION,
        range: HashRange::around(0, 0),
        term: term + 1,
    };
    assert_eq!(busy.reported(request).await, busy.leases);
    assert_eq!(busy.claim(), [""; 0]);
    assert!(busy.leader().leads());
}

#[tokio::test(start_paused = true)]
async fn the_late_request_of_a_deposed_leader_changes_nothing() {
    let busy = Busy::start().await;
    let partition = busy.leader().partition();
    let request = LeasesRequest {
        partition: PARTITION,
        range: HashRange::around(0, 0),
        term: partition.leadership().borrow().term - 1,
    };
    assert_eq!(busy.reported(request).await, []);
    assert!(busy.leases.iter().all(|lease| partition.knows(*lease)));
    assert_eq!(busy.claim().len(), 2);
}
