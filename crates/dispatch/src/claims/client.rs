//! Sends claims for the worker streams of this node, and reports their leases to new leaders.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use longhaul_types::{HashRange, NodeId, PartitionId};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::LeasesRequest;
use super::messages::{Ask, ByKind, Given, Leased, Notice};
use super::registry::{Outgoing, Registry, Return, Takeover, Ticket, Unsubscribe};
use super::transport::{ClaimTransport, LinkId, NoResponse, Sent};
use crate::fan_out::FAN_OUT_PAUSE;
use crate::{EncodedItem, LeaseHolder, StreamLease, StreamLeases, StreamState, Urgency};

/// Pause before the next claim to a node whose last response was missing or invalid.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// How long a new leader waits at most for another node to report its leases. The wait for a node that has failed ends sooner, with
/// its link.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long this node waits for the responses to its open claims before it reports leases to a new leader.
const CLAIMS_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a link with the new leader may take to open.
const LINK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node waits for the other nodes to confirm its announcement. A slower node still handles it before the ends of
/// the streams, which follow it on the same link.
const STOP_TIMEOUT: Duration = Duration::from_millis(300);
/// How often the conditions of these waits are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(1);

/// Sends claims. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Client(Arc<Shared>);

struct Shared {
    registry: Mutex<Registry>,
    transport: Arc<dyn ClaimTransport>,
    runtime: Handle,
    /// Leases of this node's streams that no leader on this node knows.
    leases: StreamLeases,
}

impl Client {
    /// Must be called within a tokio runtime.
    pub(super) fn new(leases: StreamLeases, transport: Arc<dyn ClaimTransport>) -> Self {
        Self(Arc::new(Shared {
            registry: Mutex::new(Registry::new(leases.clone())),
            transport,
            runtime: Handle::current(),
            leases,
        }))
    }

    /// Wakes further streams for work that those woken first have not claimed, and returns the pushed items that they have not
    /// taken. Never returns.
    pub(super) fn remind_streams(&self) -> impl Future<Output = ()> + use<> {
        let (reminder, shared) = (self.0.registry.lock().reminder(), Arc::downgrade(&self.0));
        let wake = move |factor| shared.upgrade().is_some_and(|it| Self(it).remind(factor));
        async move { reminder.run(wake).await }
    }

    /// Lets a stream claim from a node as if their link were new.
    pub(crate) fn forget_availability(&self, node: NodeId, stream: u64) {
        self.0.registry.lock().forget_availability(node, stream);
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

    fn poll(&self, stream: u64, urgencies_min: ByKind<Urgency>) {
        let claims = self.0.registry.lock().poll(stream, urgencies_min);
        for claim in claims {
            self.0.runtime.spawn(self.clone().claim(claim));
        }
    }

    async fn claim(self, Outgoing { ticket, claim }: Outgoing) {
        match self.0.transport.claim(ticket.link, ticket.hub, claim).await {
            Ok(given) => self.given(ticket, given).await,
            Err(error) => self.failed(ticket, &error).await,
        }
    }

    async fn given(&self, ticket: Ticket, given: Given) {
        let has_left_fan_out = given.kinds.iter().flatten().any(|it| it.has_left_fan_out);
        let (undeliverable, message) = {
            let mut registry = self.0.registry.lock();
            let undeliverable =
                registry.undeliverable(ticket.link.node, ticket.stream, &given.items);
            (undeliverable, registry.given(ticket, given))
        };
        self.give_back(undeliverable);
        self.unsubscribe(message);
        if has_left_fan_out {
            tokio::time::sleep(FAN_OUT_PAUSE).await;
            self.0.registry.lock().end_rejection(ticket);
        }
    }

    async fn failed(&self, ticket: Ticket, error: &NoResponse) {
        let message = self.0.registry.lock().failed(ticket);
        let Some(message) = message else {
            return tracing::debug!(node = %ticket.link.node, %error, "a claim has failed with its link");
        };
        tracing::error!(node = %ticket.link.node, %error, "a claim has failed; the next one follows in 1 s");
        self.unsubscribe([message]);
        tokio::time::sleep(FAILURE_PAUSE).await;
        self.0.registry.lock().end_pause(ticket);
    }

    fn unsubscribe(&self, messages: impl IntoIterator<Item = Unsubscribe>) {
        for (link, gone) in messages {
            self.tell(link, Ask::Gone(gone));
        }
    }

    fn give_back(&self, messages: impl IntoIterator<Item = Return>) {
        for (link, returned) in messages {
            self.tell(link, Ask::Returned(returned));
        }
    }

    /// Sends a request that ends leases, without waiting for the response.
    fn tell(&self, link: LinkId, ask: Ask) {
        let response = self.0.transport.tell(link, ask);
        self.0.runtime.spawn(async move {
            if let Err(error) = response.await {
                // The leader also ends the leases when the link is lost.
                tracing::debug!(%error, "could not report that leases have ended");
            }
        });
    }
}

/// Keeps leases when leaders change.
impl Client {
    /// Asks other nodes to report the leases of their streams in a partition that this node leads from now on. Returns when they
    /// have responded or lost their links, or after a timeout.
    pub(crate) async fn request_leases(&self, request: LeasesRequest) {
        let request = |link| self.0.transport.request_leases(link, request);
        let mut links = self.0.registry.lock().links();
        // Until the earlier leader has responded, it may lease items to a node that has reported its leases already.
        for _ in 0..2 {
            let others = ask_all(links, request, TAKEOVER_TIMEOUT);
            (links, ()) = tokio::join!(others, self.wait_for_open_claims());
        }
    }

    /// Reports the leases of this node's streams in a partition to its new leader. Returns when the leader has taken
    /// them over.
    pub(super) async fn tell_leases(
        &self,
        leader: NodeId,
        partition: PartitionId,
        range: HashRange,
    ) {
        let reporting = self.clone().report_leases_to(leader, partition, range);
        // In a separate task, so that the slots stay correct if the leader cancels its request. The task does not
        // panic.
        let _ = self.0.runtime.spawn(reporting).await;
    }

    async fn report_leases_to(self, leader: NodeId, partition: PartitionId, range: HashRange) {
        self.wait_for_open_claims().await;
        let leases = self.0.leases.in_range(range);
        self.report(leader, partition, leases).await;
    }

    /// Reports a stream's leases in doubt to all nodes, because it is not known here which of them lead.
    pub(crate) fn report_in_doubt(&self, stream: Arc<StreamState>, leases: Vec<StreamLease>) {
        // Until the leaders count them, so that the stream does not fill their slots with other items.
        for lease in &leases {
            stream.take_slot(lease.kind());
        }
        let (client, links) = (self.clone(), self.0.registry.lock().links());
        self.0.runtime.spawn(async move {
            let report = |it: LinkId| client.report(it.node, Leased::ANY_PARTITION, leases.clone());
            join_all(links.into_iter().map(report)).await;
            for lease in &leases {
                stream.free_slots(lease.kind(), 1);
            }
        });
    }

    async fn report(&self, leader: NodeId, partition: PartitionId, leases: Vec<StreamLease>) {
        if leases.is_empty() {
            return;
        }
        let Some(Takeover { link, streams }) = self.begin_takeover(leader, &leases).await else {
            return tracing::warn!(
                %leader,
                %partition,
                "could not report leases to a new leader, because there is no link with it; it offers the items again"
            );
        };
        let reconnecting = leases.into_iter();
        let reconnecting =
            reconnecting.filter(|it| matches!(it.holder, LeaseHolder::Reconnecting { .. }));
        let leased = Leased {
            partition,
            streams: streams.clone(),
            reconnecting: reconnecting.collect(),
        };
        match self.0.transport.report_leases(link, leased).await {
            Ok(ended) => {
                let ended: BTreeSet<u64> = ended.into_iter().collect();
                // Before the streams are woken, because closed ones wait for the end of their leases.
                self.0.leases.end(ended.iter().copied());
                let mut registry = self.0.registry.lock();
                let gone = registry.end_takeover(link, &streams, &ended);
                drop(registry);
                self.unsubscribe(gone);
            }
            Err(error) => {
                tracing::debug!(%leader, %error, "could not report leases to a new leader")
            }
        }
    }

    /// Waits for a link with the new leader, which may have started a moment ago.
    async fn begin_takeover(&self, leader: NodeId, leases: &[StreamLease]) -> Option<Takeover> {
        let linked = async {
            loop {
                let begun = self.0.registry.lock().begin_takeover(leader, leases);
                match begun {
                    Some(begun) => return begun,
                    None => tokio::time::sleep(CHECK_INTERVAL).await,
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
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        // Claims to a node that is down end when its link is lost.
        let _ = tokio::time::timeout(CLAIMS_TIMEOUT, back).await;
    }

    /// Tells all nodes that this one stops. Returns when they have responded, or after a timeout.
    pub(super) async fn announce_stop(&self, leases: Vec<StreamLease>) {
        let links = self.0.registry.lock().links();
        // In separate tasks, because a timeout would cancel the request. A slow leader would then only learn that the streams have
        // ended, and offer their items again.
        let responses = Vec::from_iter(links.into_iter().map(|link| {
            let response = self.0.transport.tell(link, Ask::Stopping(leases.clone()));
            self.0.runtime.spawn(response)
        }));
        drop(tokio::time::timeout(STOP_TIMEOUT, join_all(responses)).await);
    }
}

/// Sends a request on these links. Returns those on which a response has arrived within `timeout`.
async fn ask_all(
    links: Vec<LinkId>,
    ask: impl Fn(LinkId) -> Sent<()>,
    timeout: Duration,
) -> Vec<LinkId> {
    let asked = links.into_iter().map(|link| {
        let response = tokio::time::timeout(timeout, ask(link));
        async move {
            let response = response.await.ok()?;
            if let Err(error) = &response {
                tracing::debug!(node = %link.node, %error, "a node did not respond to a request about leases");
            }
            response.is_ok().then_some(link)
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Serves the streams of this node.
impl Client {
    /// Adds a stream, until the returned poller is dropped.
    pub(crate) fn open(&self, stream: &Arc<StreamState>) -> RemotePoller {
        RemotePoller {
            client: self.clone(),
            stream: stream.id,
            idle: self.0.registry.lock().open(stream.clone()),
        }
    }

    /// Stops the claims of a stream that drains, so that no instance elsewhere waits for it. It keeps its items.
    pub(crate) fn drain(&self, stream: u64) {
        let messages = self.0.registry.lock().drain(stream);
        self.unsubscribe(messages);
    }
}

/// Gets work of other nodes for one stream. When it is dropped, the stream's items go back.
pub(crate) struct RemotePoller {
    client: Client,
    stream: u64,
    /// Whether no node has work for the stream.
    idle: Arc<AtomicBool>,
}

impl RemotePoller {
    /// Claims work that is at least this urgent. The stream must have announced its poll, so that it is woken for later work.
    pub(crate) fn poll(&self, urgencies_min: ByKind<Urgency>) {
        if !self.idle.load(Ordering::SeqCst) {
            self.client.poll(self.stream, urgencies_min);
        }
    }

    /// Calls `visit` with the number of slots that are taken for items on their way. None arrives or ends during the call.
    pub(crate) fn visit_unsent(&self, visit: impl FnOnce(ByKind<u32>)) {
        let registry = self.client.0.registry.lock();
        visit(registry.unsent(self.stream));
    }

    /// Returns an item to its node, because the stream may not take it.
    pub(crate) fn reject(&self, from: NodeId, item: EncodedItem) {
        let message = self
            .client
            .0
            .registry
            .lock()
            .reject(self.stream, from, item);
        self.client.give_back(message);
    }

    /// Hands the stream the items that other nodes have pushed, as far as it has slots. Returns whether items are left.
    pub(crate) fn take_pushed(&self) -> bool {
        self.client.0.registry.lock().take_pushed(self.stream)
    }
}

impl Drop for RemotePoller {
    fn drop(&mut self) {
        let messages = self.client.0.registry.lock().close(self.stream);
        self.client.unsubscribe(messages);
    }
}

/// Follows the links on which this node claims.
impl Client {
    pub(super) fn link_opened(&self, link: LinkId) {
        self.0.registry.lock().link_opened(link);
        // A worker can be back before the links of a node that has just started are.
        let (client, leases) = (self.clone(), self.0.leases.returned());
        if !leases.is_empty() {
            let report = async move {
                client
                    .report(link.node, Leased::ANY_PARTITION, leases)
                    .await
            };
            self.0.runtime.spawn(report);
        }
    }

    pub(super) fn on_notice(&self, node: NodeId, notice: Notice) {
        let mut registry = self.0.registry.lock();
        match notice {
            Notice::Ready {
                profile,
                kind,
                poll,
                priority,
                passes,
            } => {
                if passes {
                    registry.note_passing(node, profile, kind);
                }
                registry.ready(node, profile, kind, (poll, priority));
            }
            Notice::Pushed(pushed) => self.give_back(registry.pushed(node, pushed)),
            Notice::Freed(streams) => {
                registry.occupy(&streams);
                // Before the streams are woken, because they may wait for the end of a suspect.
                let ended = streams.values().flat_map(|freed| &freed.ended);
                self.0.leases.end(ended.copied());
                registry.freed(node, &streams);
            }
        }
    }

    pub(super) fn link_lost(&self, node: NodeId) {
        self.0.registry.lock().link_lost(node);
    }
}
