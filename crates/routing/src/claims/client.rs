//! Sends claims for the worker streams of this node, and reports their leases to new leaders.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use longhaul_dispatch::{
    LeaseHolder, RemotePoller, RemoteWork, StreamHandle, StreamLease, StreamLeases, Urgency,
};
use longhaul_peer::{
    ConnectionEvents, Contact, RpcChannel, RpcEndpoint, RpcError, WeakRpcEndpoint,
};
use longhaul_types::{Feature, FeatureLevel, HashRange, NodeId, PartitionId, PartitionMap};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::registry::{Outgoing, Registry, Return, Takeover, Ticket, Unsubscribe};
use super::wire::{self, Ask, Claim, Given, Leased, Notice};

/// Pause before the next claim to a node whose last response was missing or invalid.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// How long a new leader waits for other nodes to report their leases.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long this node waits for the responses to its open claims before it reports leases to a new leader.
const CLAIMS_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a link with the new leader may take to open.
const LINK_TIMEOUT: Duration = Duration::from_millis(600);
/// How long a stopping node waits for the other nodes to confirm its announcement.
const STOP_TIMEOUT: Duration = Duration::from_millis(300);
/// How often the conditions of these waits are checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// Sends claims. Cheap to clone.
#[derive(Clone)]
pub(super) struct Client(Arc<Shared>);

struct Shared {
    registry: Mutex<Registry<RpcChannel>>,
    rpc: OnceLock<WeakRpcEndpoint>,
    runtime: Handle,
    /// Leases of this node's streams that no leader on this node knows.
    leases: StreamLeases,
    /// The partitions before any split, for leaders that do not name their range.
    first_map: PartitionMap,
}

impl Client {
    /// Must be called within a tokio runtime.
    pub(super) fn new(leases: StreamLeases, first_map: PartitionMap) -> Self {
        Self(Arc::new(Shared {
            registry: Mutex::default(),
            rpc: OnceLock::new(),
            runtime: Handle::current(),
            leases,
            first_map,
        }))
    }

    pub(super) fn serve(&self, rpc: &RpcEndpoint) {
        let first = self.0.rpc.set(rpc.downgrade()).is_ok();
        assert!(first, "the endpoint is set once");
    }

    pub(super) fn rpc(&self) -> Option<RpcEndpoint> {
        self.0.rpc.get().and_then(WeakRpcEndpoint::upgrade)
    }

    /// Wakes further streams for work that those woken first have not claimed, and returns the pushed items that they have not
    /// taken. Never returns.
    pub(super) fn remind_streams(&self) -> impl Future<Output = ()> + use<> {
        let (reminder, shared) = (self.0.registry.lock().reminder(), Arc::downgrade(&self.0));
        let wake = move |factor| shared.upgrade().is_some_and(|it| Self(it).remind(factor));
        async move { reminder.run(wake).await }
    }

    /// Returns whether another round is needed.
    fn remind(&self, factor: usize) -> bool {
        let mut registry = self.0.registry.lock();
        let late = registry.return_late();
        let more = registry.wake_more(factor) || registry.has_pushed();
        drop(registry);
        self.give_back(late);
        more
    }

    fn look(&self, stream: u64, urgencies_min: [Urgency; 3]) {
        let claims = self.0.registry.lock().look(stream, urgencies_min);
        for claim in claims {
            self.0.runtime.spawn(self.clone().claim(claim));
        }
    }

    async fn claim(self, claim: Outgoing<RpcChannel>) {
        let Outgoing {
            channel,
            ticket,
            introduction,
            streams,
            gives_credit,
        } = claim;
        let request = wire::encode_ask(Ask::Claim(Claim {
            profile: ticket.profile,
            introduction,
            stream: ticket.stream,
            slots: ticket.slots,
            streams,
            gives_credit,
        }));
        let answered = channel.call(request).await;
        let given = answered.and_then(|answer| {
            let given = wire::decode_given(answer, ticket.hub, ticket.slots);
            given.map_err(|malformed| RpcError::Unknown(malformed.to_string()))
        });
        match given {
            Ok(given) => self.given(ticket, given),
            Err(error) => self.failed(ticket, &error).await,
        }
    }

    fn given(&self, ticket: Ticket, given: Given) {
        let message = self.0.registry.lock().given(ticket, given);
        self.unsubscribe(message);
    }

    async fn failed(&self, ticket: Ticket, error: &RpcError) {
        let message = self.0.registry.lock().failed(ticket);
        let Some(message) = message else {
            return tracing::debug!(node = %ticket.node, %error, "a claim has failed with its link");
        };
        tracing::error!(node = %ticket.node, %error, "a claim has failed; the next one follows in 1 s");
        self.unsubscribe([message]);
        tokio::time::sleep(FAILURE_PAUSE).await;
        self.0.registry.lock().end_pause(ticket);
    }

    fn unsubscribe(&self, messages: impl IntoIterator<Item = Unsubscribe<RpcChannel>>) {
        for (channel, gone) in messages {
            self.tell(channel, Ask::Gone(gone));
        }
    }

    fn give_back(&self, messages: impl IntoIterator<Item = Return<RpcChannel>>) {
        for (channel, returned) in messages {
            self.tell(channel, Ask::Returned(returned));
        }
    }

    /// Sends a request that ends leases, without waiting for the response.
    fn tell(&self, channel: RpcChannel, ask: Ask) {
        let request = wire::encode_ask(ask);
        self.0.runtime.spawn(async move {
            if let Err(error) = channel.call(request).await {
                // The leader also ends the leases when the link is lost.
                tracing::debug!(%error, "could not report that leases have ended");
            }
        });
    }
}

/// Keeps leases when leaders change.
impl Client {
    /// Reports the leases of this node's streams in a partition to its new leader. Returns when the leader has taken
    /// them over.
    pub(super) async fn tell_leases(
        &self,
        leader: NodeId,
        partition: PartitionId,
        range: Option<HashRange>,
    ) {
        let Some(range) = range.or(self.0.first_map.range(partition)) else {
            return;
        };
        let reporting = self.clone().report_leases_to(leader, partition, range);
        // In a separate task, so that the slots stay correct if the leader cancels its request. The task does not
        // panic.
        let _ = self.0.runtime.spawn(reporting).await;
    }

    async fn report_leases_to(self, leader: NodeId, partition: PartitionId, range: HashRange) {
        self.wait_for_open_claims().await;
        let leases = self.0.leases.in_range(range);
        if leases.is_empty() {
            return;
        }
        let Some(Takeover {
            channel,
            link,
            streams,
        }) = self.begin_takeover(leader, &leases).await
        else {
            return tracing::warn!(
                %leader,
                %partition,
                "could not report leases to a new leader, because there is no link with it; it offers the items again"
            );
        };
        let reconnecting = leases.into_iter();
        let reconnecting =
            reconnecting.filter(|it| matches!(it.holder, LeaseHolder::Reconnecting { .. }));
        let request = wire::encode_ask(Ask::Leased(Leased {
            partition,
            streams: streams.clone(),
            reconnecting: reconnecting.collect(),
        }));
        let answered = channel.call(request).await;
        let ended = answered.and_then(|answer| {
            wire::decode_ended(answer).map_err(|malformed| RpcError::Unknown(malformed.to_string()))
        });
        match ended {
            Ok(ended) => {
                let ended: BTreeSet<u64> = ended.into_iter().collect();
                let mut registry = self.0.registry.lock();
                registry.end_takeover((leader, link), &streams, &ended);
                drop(registry);
                self.0.leases.end(ended);
            }
            Err(error) => {
                tracing::debug!(%leader, %error, "could not report leases to a new leader")
            }
        }
    }

    /// Waits for a link with the new leader, which may have started a moment ago.
    async fn begin_takeover(
        &self,
        leader: NodeId,
        leases: &[StreamLease],
    ) -> Option<Takeover<RpcChannel>> {
        let linked = async {
            loop {
                let begun = self.0.registry.lock().begin_takeover(leader, leases);
                match begun {
                    Some(begun) => return begun,
                    None => tokio::time::sleep(LOOK_INTERVAL).await,
                }
            }
        };
        tokio::time::timeout(LINK_TIMEOUT, linked).await.ok()
    }

    /// Waits for the responses to all open claims, because an earlier leader may have leased items to them. Items that it has
    /// pushed go back.
    async fn wait_for_open_claims(&self) {
        let pushed = self.0.registry.lock().pause_pushes();
        self.give_back(pushed);
        let last = self.0.registry.lock().last_claim();
        let back = async {
            while self.0.registry.lock().is_on_its_way(last) {
                tokio::time::sleep(LOOK_INTERVAL).await;
            }
        };
        // Claims to a node that is down end when its link is lost.
        let _ = tokio::time::timeout(CLAIMS_TIMEOUT, back).await;
    }

    pub(super) async fn announce_stop(&self, leases: Vec<StreamLease>) {
        let Some(rpc) = self.rpc() else {
            return;
        };
        // The client does not see the catalog, so only the links count.
        if Feature::LeaseTakeover.is_available(FeatureLevel::default(), || rpc.common_version()) {
            let request = wire::encode_ask(Ask::Stopping(leases));
            ask_all(&rpc, linked(&rpc), &request, STOP_TIMEOUT).await;
        }
    }
}

/// Returns the nodes with which there is a link.
fn linked(rpc: &RpcEndpoint) -> Vec<NodeId> {
    let linked = |(node, contact)| matches!(contact, Contact::Up(_)).then_some(node);
    rpc.contacts().into_iter().filter_map(linked).collect()
}

/// Sends a request to these nodes. Returns those that have responded within `timeout`.
async fn ask_all(
    rpc: &RpcEndpoint,
    nodes: Vec<NodeId>,
    request: &Bytes,
    timeout: Duration,
) -> Vec<NodeId> {
    let asked = nodes.into_iter().map(|node| async move {
        let response = tokio::time::timeout(timeout, rpc.call(node, request.clone()))
            .await
            .ok()?;
        if let Err(error) = &response {
            tracing::debug!(%node, %error, "a node did not respond to a request about leases");
        }
        response.is_ok().then_some(node)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

impl RemoteWork for Client {
    fn report_leases(&self, partition: PartitionId, range: HashRange) -> BoxFuture<'static, ()> {
        let client = self.clone();
        async move {
            let Some(rpc) = client.rpc() else {
                return;
            };
            let request = wire::encode_request(partition, range);
            let mut nodes = linked(&rpc);
            // Until the earlier leader has responded, it may lease items to a node that has reported its leases already.
            for _ in 0..2 {
                let others = ask_all(&rpc, nodes, &request, TAKEOVER_TIMEOUT);
                (nodes, ()) = tokio::join!(others, client.wait_for_open_claims());
            }
        }
        .boxed()
    }

    fn open(&self, stream: StreamHandle) -> Box<dyn RemotePoller> {
        let id = stream.id();
        Box::new(StreamPoller {
            client: self.clone(),
            idle: self.0.registry.lock().open(stream),
            stream: id,
        })
    }

    fn drain(&self, stream: u64) {
        let messages = self.0.registry.lock().drain(stream);
        self.unsubscribe(messages);
    }
}

struct StreamPoller {
    client: Client,
    stream: u64,
    idle: Arc<AtomicBool>,
}

impl RemotePoller for StreamPoller {
    fn look(&mut self, urgencies_min: [Urgency; 3]) {
        if !self.idle.load(Ordering::SeqCst) {
            self.client.look(self.stream, urgencies_min);
        }
    }

    fn take_pushed(&mut self) -> bool {
        self.client.0.registry.lock().take_pushed(self.stream)
    }
}

impl Drop for StreamPoller {
    fn drop(&mut self) {
        let messages = self.client.0.registry.lock().close(self.stream);
        self.client.unsubscribe(messages);
    }
}

impl ConnectionEvents for Client {
    fn opened(&self, node: NodeId) {
        if let Some(channel) = self.rpc().and_then(|rpc| rpc.channel(node)) {
            self.0.registry.lock().link_opened(node, channel);
        }
    }

    fn on_notice(&self, node: NodeId, notice: Bytes) {
        let mut registry = self.0.registry.lock();
        match wire::decode_notice(notice) {
            Ok(Notice::Ready {
                profile,
                kind,
                look,
                priority,
            }) => registry.ready(node, profile, kind, (look, priority)),
            Ok(Notice::Pushed(pushed)) => self.give_back(registry.pushed(node, pushed)),
            Ok(Notice::Freed(streams)) => {
                registry.freed(node, &streams);
                let ended = streams.into_values().flat_map(|freed| freed.ended);
                self.0.leases.end(ended);
            }
            Err(malformed) => {
                tracing::error!(%node, %malformed, "could not decode a notice");
            }
        }
    }

    fn lost(&self, node: NodeId) {
        self.0.registry.lock().link_lost(node);
    }
}
