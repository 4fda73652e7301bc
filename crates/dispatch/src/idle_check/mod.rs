//! Finds work that waits beside an idle stream that accepts it, reports it, and offers it again.
//!
//! ```text
//!   the leader's node                                      every node
//!   Dispatcher ─ overdue classes ─► IdleCheck ─── ask ───► WorkerStreams::idle_streams
//!                                   Observations ◄── the stream that has been idle longest
//!                 the same stream in three rounds ───────► WorkerStreams::offer_again
//!   MissedWork, a metric and a log line ◄───────────────── it was waiting to be woken
//! ```
//!
//! Such work is a fault of the server. So the check reads only the queues of the leaders and the slots of the streams, and relies on
//! no wake-up, subscription or notice. It runs only while work is overdue.

mod idleness;
mod missed;
mod observations;
mod streams;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use longhaul_types::{HubId, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

pub(crate) use self::idleness::Idleness;
use self::missed::MissedLog;
pub use self::missed::MissedWork;
use self::observations::{Due, Observations};
use crate::eligibility::Work;
use crate::{Extensions, OverdueClass, StreamAddress, StreamState, WorkKind, WorkerStreams};

const MISSED: &str = "longhaul_work_missed_total";

/// Pause between two rounds of the check.
const ROUND_PAUSE: Duration = Duration::from_secs(2);

/// Work for which a leader's node seeks an idle stream on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingClass {
    /// The task hub.
    pub hub: HubId,
    /// The kind of work.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Whether only streams that compute turns get the work, or only the others; `None` if all do.
    pub computes_turns: Option<bool>,
    /// The extensions without which a stream does not get the work.
    pub extensions: Extensions,
    /// Numbers of the streams to which the leader does not give it at present.
    pub excluded: Vec<u64>,
}

/// A stream that has a free slot for a [`WaitingClass`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleStream {
    /// Index of the class in the request.
    pub class: usize,
    /// Number of the stream on its node.
    pub number: u64,
    /// For how long it is known to have had one.
    pub idle_for: Duration,
}

/// Carries the requests of the check to other nodes. A request without a timely response has the default result.
pub trait IdleTransport: Send + Sync + 'static {
    /// Returns the other nodes.
    fn nodes(&self) -> Vec<NodeId>;

    /// Calls [`WorkerStreams::idle_streams`] on another node.
    fn idle_streams(
        &self,
        node: NodeId,
        classes: Vec<WaitingClass>,
    ) -> BoxFuture<'_, Vec<IdleStream>>;

    /// Calls [`WorkerStreams::offer_again`] on the node of a stream.
    fn offer_again(&self, stream: StreamAddress) -> BoxFuture<'_, bool>;
}

/// The part of the check that partitions and reports use.
#[derive(Default)]
pub(crate) struct CheckState {
    /// Notified when a partition has overdue work.
    requested: Notify,
    missed: Mutex<MissedLog>,
}

/// Checks the partitions that one node leads.
pub struct IdleCheck {
    /// This node.
    pub node: NodeId,
    /// Its streams and partitions.
    pub worker_streams: WorkerStreams,
    /// The way to the other nodes; `None` on a single node.
    pub cluster: Option<Arc<dyn IdleTransport>>,
}

impl IdleCheck {
    /// Runs rounds from each [`WorkerStreams::request_idle_check`] until no work is overdue. Never returns.
    pub async fn run(self) {
        for kind in WorkKind::ALL {
            // Without a zero before it, Prometheus does not see the first increase.
            metrics::counter!(MISSED, "kind" => kind.name()).increment(0);
        }
        loop {
            self.worker_streams.check_state().requested.notified().await;
            let mut observations = Observations::default();
            while let Some(classes) = observations.begin_round(self.overdue_classes()) {
                self.round(&mut observations, &classes).await;
                tokio::time::sleep(ROUND_PAUSE).await;
            }
        }
    }

    fn overdue_classes(&self) -> Vec<OverdueClass> {
        let partitions = self.worker_streams.partitions();
        let classes = partitions.iter().flat_map(|it| it.overdue_classes());
        classes.collect()
    }

    async fn round(&self, observations: &mut Observations, classes: &[OverdueClass]) {
        if classes.is_empty() {
            return;
        }
        let due = observations.end_round(classes, &self.idle_streams(classes).await);
        let mut by_stream: BTreeMap<(NodeId, u64), Vec<Due>> = BTreeMap::new();
        for due in due {
            let StreamAddress { node, stream } = due.stream;
            by_stream.entry((node, stream)).or_default().push(due);
        }
        let offers = by_stream
            .into_iter()
            .map(|((node, stream), due)| async move {
                let was_waiting = self.offer_again(StreamAddress { node, stream }).await;
                was_waiting.then_some(due)
            });
        let mut missed = Vec::from_iter(join_all(offers).await.into_iter().flatten().flatten());
        missed.sort_by_key(|it| it.class);
        missed.dedup_by_key(|it| it.class);
        for due in missed {
            self.report(&classes[due.class], due);
        }
    }

    /// Asks all nodes, including this one.
    async fn idle_streams(&self, classes: &[OverdueClass]) -> Vec<(NodeId, IdleStream)> {
        let mut requests = self.requests(classes);
        let own = requests.remove(&self.node).unwrap_or_default();
        let mut responses = vec![(self.node, self.worker_streams.idle_streams(&own))];
        if let Some(transport) = &self.cluster {
            let asked = requests.into_iter().map(|(node, request)| async move {
                (node, transport.idle_streams(node, request).await)
            });
            responses.extend(join_all(asked).await);
        }
        let streams = responses
            .into_iter()
            .flat_map(|(node, streams)| streams.into_iter().map(move |it| (node, it)));
        streams.collect()
    }

    /// Returns the request for each node. Only this node knows which streams have abandoned its items, have too many of its suspects,
    /// or are stalled here.
    fn requests(&self, classes: &[OverdueClass]) -> BTreeMap<NodeId, Vec<WaitingClass>> {
        let for_all = Vec::from_iter(classes.iter().map(|it| self.waiting_class(it)));
        let others = self.cluster.iter().flat_map(|it| it.nodes());
        let nodes = others.chain([self.node]);
        let mut requests = BTreeMap::from_iter(nodes.map(|node| (node, for_all.clone())));
        for stream in self.worker_streams.all_states() {
            let StreamAddress {
                node,
                stream: number,
            } = stream.address(self.node);
            for (request, overdue) in requests.get_mut(&node).into_iter().flatten().zip(classes) {
                if is_excluded(&stream, overdue) {
                    request.excluded.push(number);
                }
            }
        }
        requests
    }

    fn waiting_class(&self, overdue: &OverdueClass) -> WaitingClass {
        let (hub, kind, class) = (overdue.instance.hub, overdue.kind, &overdue.class);
        // Streams that are a poor fit get the work only if there are no others.
        let has_native = |_: &_| self.worker_streams.has_native(hub, kind, class);
        let dialect = class.dialect.filter(has_native);
        let needed = Some(Extensions::needed_for(kind, class));
        let needed = needed.filter(|it| self.worker_streams.has_worker(hub, kind, class, *it));
        WaitingClass {
            hub,
            kind,
            name: class.name.clone(),
            version: class.version.clone(),
            computes_turns: dialect.map(|it| it.is_written_by_clients()),
            extensions: needed.unwrap_or_default(),
            excluded: Vec::new(),
        }
    }

    async fn offer_again(&self, stream: StreamAddress) -> bool {
        match &self.cluster {
            Some(transport) if stream.node != self.node => transport.offer_again(stream).await,
            _ => {
                let streams = &self.worker_streams;
                streams.offer_again(stream.stream, self.node).await
            }
        }
    }

    fn report(&self, overdue: &OverdueClass, due: Due) {
        let OverdueClass {
            kind,
            class,
            instance,
            waited,
        } = overdue;
        metrics::counter!(MISSED, "kind" => kind.name()).increment(1);
        if !due.is_repeated {
            tracing::warn!(
                hub = instance.hub.0,
                instance = %instance.id,
                kind = kind.name(),
                name = %class.name,
                ?waited,
                stream_node = %due.stream.node,
                stream = due.stream.stream,
                "a work item has waited beside an idle worker that accepts it, and is offered again; please report this as a bug"
            );
        }
        let work = MissedWork {
            kind: *kind,
            name: class.name.clone(),
            version: class.version.clone(),
            instance: instance.clone(),
            stream: due.stream,
            waited: *waited,
            persists: due.is_repeated,
        };
        let missed = &self.worker_streams.check_state().missed;
        missed.lock().add(work, Instant::now());
    }
}

/// Returns whether a leader rejects the work to a stream that has a free slot on its own node.
fn is_excluded(stream: &StreamState, overdue: &OverdueClass) -> bool {
    let OverdueClass { kind, class, .. } = overdue;
    stream.spec.hub == overdue.instance.hub
        && (stream.is_stalled()
            || Work::for_any_fit(*kind, class)
                .check_failed_deliveries(stream)
                .is_err()
            || (class.suspicion.is_lost() && stream.suspects.may_have_others()))
}

impl WorkerStreams {
    /// Starts the [`IdleCheck`], unless it runs already.
    pub fn request_idle_check(&self) {
        self.check_state().requested.notify_one();
    }

    /// Returns the work of the last 10 minutes that has waited on this node beside an idle stream, once for each name.
    #[must_use]
    pub fn missed_work(&self) -> Vec<MissedWork> {
        self.check_state().missed.lock().recent(Instant::now())
    }
}
