//! Two nodes, of which one leads a partition that wakes no stream and notifies no node.

use std::future::{pending, ready};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};

use futures::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;
use crate::dispatcher::tests::overlong::RECEIVED_MAX;
use crate::{EncodedItem, IdleCheck, IdleStream, IdleTransport, WaitingClass};

pub(super) const LEADER: NodeId = NodeId(0);
pub(super) const OTHER: NodeId = NodeId(1);

pub(super) struct World {
    leader: Leader,
    /// The streams of the leader's node, and of the other one.
    streams: [WorkerStreams; 2],
    to_other: Arc<Requests>,
    _check: JoinSet<()>,
}

/// A client that reads its stream, and completes nothing.
pub(super) struct Worker {
    pub(super) state: Arc<StreamState>,
    items: Arc<Mutex<Vec<Claimed>>>,
    _reading: JoinSet<()>,
}

/// Carries the requests of the check to the other node, and counts them.
struct Requests(WorkerStreams, AtomicUsize);

pub(super) async fn pass(seconds: u64) {
    let _ = timeout(Duration::from_secs(seconds), pending::<()>()).await;
}

/// Polls a stream as a client does that no wake-up reaches.
pub(super) fn poll(stream: &mut WorkerStream) {
    drop(stream.poll_claim(&mut Context::from_waker(Waker::noop())));
}

impl World {
    /// Starts the nodes after `prepare`, whose streams the partition does not see.
    pub(super) fn start(prepare: impl FnOnce(&mut Fixture)) -> Self {
        let streams: [WorkerStreams; 2] = Default::default();
        let leader = Leader {
            wakes_streams: false,
            ..Leader::new(PartitionId(0), HashRange::around(0, 0), &streams[0])
        };
        leader.with(prepare);
        streams[0].set_partitions([leader.clone()].into_iter());
        let nodes = Arc::<OnceLock<_>>::default();
        let claims = [(LEADER, OTHER), (OTHER, LEADER)].map(|(from, to)| {
            let links = Arc::new(Links {
                from,
                nodes: nodes.clone(),
            });
            let claims = Claims::start(&streams[from.0 as usize], links);
            claims.link_opened(link(to));
            claims
        });
        nodes.get_or_init(|| claims.to_vec());
        let to_other = Arc::new(Requests(streams[1].clone(), AtomicUsize::new(0)));
        let check = IdleCheck {
            node: LEADER,
            worker_streams: streams[0].clone(),
            cluster: Some(to_other.clone()),
        };
        let mut running = JoinSet::new();
        running.spawn(check.run());
        Self {
            leader,
            streams,
            to_other,
            _check: running,
        }
    }

    pub(super) fn lead<R>(&self, act: impl FnOnce(&mut Fixture) -> R) -> R {
        self.leader.with(act)
    }

    pub(super) fn streams(&self, node: NodeId) -> &WorkerStreams {
        &self.streams[node.0 as usize]
    }

    /// Opens a stream for the orchestrations `A` and `Job`, and the activity `A`.
    fn open(&self, node: NodeId) -> WorkerStream {
        let filter = |name: &str| NameFilter {
            name: name.to_owned(),
            versions: Vec::new(),
        };
        let stream = self.streams(node).open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [100; 3],
            filters: Some(Filters {
                orchestrations: vec![filter("A"), filter("Job")],
                activities: vec![filter("A")],
                entities: Vec::new(),
            }),
            capabilities: Capabilities {
                message_bytes_max: Some(RECEIVED_MAX),
                ..Capabilities::default()
            },
        });
        stream.came_on(1);
        stream.opened_by(1);
        stream
    }

    /// Connects a worker, and waits until it has got the work that is ready.
    pub(super) async fn worker(&self, node: NodeId) -> Worker {
        let (mut stream, mut reading) = (self.open(node), JoinSet::new());
        let (state, items) = (stream.state.clone(), Arc::<Mutex<Vec<_>>>::default());
        let received = items.clone();
        reading.spawn(async move {
            while let Some(claimed) = stream.next().await {
                received.lock().push(claimed);
            }
            // The stream of a node that drains stays open in these tests.
            pending().await
        });
        pass(1).await;
        Worker {
            state,
            items,
            _reading: reading,
        }
    }

    /// Opens a stream whose client reads it once.
    pub(super) async fn unread_stream(&self, node: NodeId) -> WorkerStream {
        let mut stream = self.open(node);
        poll(&mut stream);
        pass(1).await;
        stream
    }

    /// Lets time pass in which the partition requests the check.
    pub(super) async fn check_for(&self, seconds: u64) {
        for _ in 0..seconds {
            self.streams[0].request_idle_check();
            pass(1).await;
        }
    }

    pub(super) fn overdue(&self) -> Vec<OverdueClass> {
        self.leader.overdue_classes()
    }

    pub(super) fn missed(&self) -> Vec<MissedWork> {
        self.streams[0].missed_work()
    }

    pub(super) fn requests(&self) -> usize {
        self.to_other.1.load(Ordering::Relaxed)
    }
}

impl Worker {
    pub(super) fn instances(&self) -> Vec<String> {
        self.items.lock().iter().map(instance_of).collect()
    }

    /// Returns the lease of its first item.
    pub(super) fn lease(&self) -> LeaseId {
        lease_of(&self.items.lock()[0])
    }

    pub(super) fn hand_turn_of_third_node(&self) {
        self.state.take_slot(TURN);
        let item = EncodedItem {
            suspicion: Default::default(),
            kind: TURN,
            token: String::new(),
            key: Fixture::key("elsewhere"),
            bytes: Bytes::new(),
        };
        self.state.hand(vec![(NodeId(2), item)]);
    }
}

impl Requests {
    fn streams(&self) -> &WorkerStreams {
        self.1.fetch_add(1, Ordering::Relaxed);
        &self.0
    }
}

impl IdleTransport for Requests {
    fn nodes(&self) -> Vec<NodeId> {
        vec![OTHER]
    }

    fn idle_streams(
        &self,
        _: NodeId,
        classes: Vec<WaitingClass>,
    ) -> BoxFuture<'_, Vec<IdleStream>> {
        ready(self.streams().idle_streams(&classes)).boxed()
    }

    fn offer_again(&self, stream: StreamAddress) -> BoxFuture<'_, bool> {
        self.streams().offer_again(stream.stream, LEADER).boxed()
    }
}
