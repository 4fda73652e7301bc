//! Handles the claims of other nodes for work items of partitions that this node leads.

mod credit;
mod notices;
mod remote_stream;
mod second_notices;
mod subscription;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use longhaul_types::HubId;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use self::notices::Notices;
use self::remote_stream::{RemoteStream, put_back};
use self::second_notices::SecondNotices;
pub(crate) use self::subscription::Subscription;
use super::LeasesRequest;
use super::messages::{
    Ask, Claim, Given, Gone, Leased, LeasedByStream, Polled, Response, Returned,
};
use super::transport::{ClaimTransport, LinkId};
use crate::{Claimed, EncodedItem, Profile, StreamLease, WorkKind, WorkerStreams};

const CLAIMS: &str = "longhaul_claims_total";
const NOTICES: &str = "longhaul_work_notices_total";
const RETURNED: &str = "longhaul_pushed_items_returned_total";

/// No further item is added to a response that has reached this size, in bytes.
const RESPONSE_BYTES: usize = 1 << 20;

/// Largest work item, in bytes. It has to fit into a response together with other items.
const ITEM_BYTES_MAX: usize = 48 << 20;

/// Maximum number of items that are taken before the size of the response is checked.
const ITEMS_AT_ONCE: u32 = 16;

/// Handles claims. Cheap to clone.
#[derive(Clone)]
pub(super) struct Server(Arc<Shared>);

struct Shared {
    worker_streams: WorkerStreams,
    transport: Arc<dyn ClaimTransport>,
    callers: Mutex<BTreeMap<LinkId, Arc<Node>>>,
    notices: Arc<Notices>,
    _telling: JoinSet<()>,
}

/// A node that claims, on one link.
struct Node {
    caller: LinkId,
    worker_streams: WorkerStreams,
    /// By profile.
    subscriptions: Mutex<BTreeMap<u64, Arc<Subscription>>>,
    streams: Mutex<BTreeMap<u64, Arc<RemoteStream>>>,
    /// Whether the node has announced that it stops.
    stopping: AtomicBool,
    /// The task hubs of the streams that have closed since then. The node returns the items that did not reach them.
    closed_streams: Mutex<BTreeMap<u64, HubId>>,
}

impl Drop for Node {
    fn drop(&mut self) {
        for subscription in self.subscriptions.get_mut().values() {
            self.worker_streams.unsubscribe(subscription);
        }
    }
}

impl Server {
    /// Must be called within a tokio runtime.
    pub(super) fn start(worker_streams: WorkerStreams, transport: Arc<dyn ClaimTransport>) -> Self {
        let (second_notices, sending_again) = SecondNotices::new();
        let notices = Arc::new(Notices::new(transport.clone(), second_notices));
        let mut telling = JoinSet::new();
        telling.spawn(sending_again);
        telling.spawn(notices.clone().send());
        telling.spawn(worker_streams.clone().share_what_is_left());
        Self(Arc::new(Shared {
            worker_streams,
            transport,
            callers: Mutex::default(),
            notices,
            _telling: telling,
        }))
    }

    pub(super) fn handle(&self, caller: LinkId, ask: Ask) -> Response {
        match ask {
            Ask::Claim(claim) => return self.claim(caller, claim),
            Ask::Leased(leased) => return Response::Ended(self.take_over(caller, &leased)),
            Ask::Gone(gone) => self.gone(caller, &gone),
            Ask::Returned(returned) => self.take_back(caller, &returned),
            Ask::Stopping(leases) => {
                self.expect_reconnections(caller);
                self.0.worker_streams.expect_workers(leases);
            }
        }
        Response::Empty
    }

    pub(super) fn caller_lost(&self, id: LinkId) {
        let lost = self.0.callers.lock().remove(&id);
        drop(lost);
        self.0.notices.forget(id);
    }

    /// Returns the number of profiles of other nodes that are subscribed.
    pub(super) fn subscriptions(&self) -> usize {
        let callers = self.0.callers.lock();
        callers
            .values()
            .map(|node| node.subscriptions.lock().len())
            .sum()
    }

    fn claim(&self, caller: LinkId, claim: Claim) -> Response {
        let node = self.node(caller);
        let Some(subscription) = self.subscribe(&node, &claim) else {
            tracing::error!(node = %node.caller.node, "claim for an unknown profile; the peer has to register it first");
            return Response::Empty;
        };
        let remote_stream = self.remote_stream(&node, claim.stream, &subscription.profile);
        let given = give(&*self.0.transport, &remote_stream, &subscription, &claim);
        if given.items.is_empty() {
            metrics::counter!(CLAIMS, "outcome" => "empty").increment(1);
        } else {
            metrics::counter!(CLAIMS, "outcome" => "items").increment(1);
        }
        subscription.credits.renew(&remote_stream, &claim, &given);
        Response::Given(given)
    }

    /// Ends the credit of a stream that has returned pushed items, and offers them again.
    fn take_back(&self, id: LinkId, returned: &Returned) {
        let node = self.0.callers.lock().get(&id).cloned();
        let Some(node) = node else { return };
        metrics::counter!(RETURNED).increment(returned.tokens.len() as u64);
        for subscription in node.subscriptions.lock().values() {
            subscription.credits.revoke(returned.stream);
        }
        let open = node
            .streams
            .lock()
            .get(&returned.stream)
            .map(|it| it.state.spec.hub);
        let closed = || node.closed_streams.lock().get(&returned.stream).copied();
        if let Some(hub) = open.or_else(closed) {
            put_back(&self.0.worker_streams, hub, &returned.tokens);
        }
    }

    fn node(&self, caller: LinkId) -> Arc<Node> {
        let mut callers = self.0.callers.lock();
        let node = callers.entry(caller).or_insert_with(|| {
            Arc::new(Node {
                caller,
                worker_streams: self.0.worker_streams.clone(),
                subscriptions: Mutex::default(),
                streams: Mutex::default(),
                stopping: AtomicBool::new(false),
                closed_streams: Mutex::default(),
            })
        });
        node.clone()
    }

    /// Takes over the leases of a node's streams in a partition that this node leads now. Returns the numbers of those
    /// that have ended.
    fn take_over(&self, caller: LinkId, leased: &Leased) -> Vec<u64> {
        let node = self.node(caller);
        let partition = leased.partition;
        let worker_streams = &self.0.worker_streams;
        // No stream has to know which of these have ended.
        worker_streams.take_over(partition, &leased.reconnecting, None);
        let streams = leased.streams.iter();
        let ended = streams.flat_map(|of| {
            let LeasedByStream {
                stream,
                profile,
                leases,
            } = of;
            let remote_stream = self.remote_stream(&node, *stream, profile);
            remote_stream.take_over(partition, leases)
        });
        ended.collect()
    }

    /// Makes the leaders here that a new leader supersedes give up their work. Only then can the leases that they know be
    /// reported to it.
    pub(super) fn yield_to(&self, request: &LeasesRequest) {
        for partition in self.0.worker_streams.partitions().iter() {
            partition.yield_to(request);
        }
    }

    /// Returns the leases that other nodes must know when this one stops.
    pub(super) fn leases_at_stop(&self) -> Vec<StreamLease> {
        self.0.worker_streams.leases_at_stop()
    }

    /// Keeps the leases of a node that is about to stop, because its workers connect to other nodes.
    fn expect_reconnections(&self, caller: LinkId) {
        let node = self.node(caller);
        let streams = node.streams.lock();
        node.stopping.store(true, Ordering::Relaxed);
        for remote_stream in streams.values() {
            remote_stream.expect_reconnection();
        }
    }

    fn subscribe(&self, node: &Node, claim: &Claim) -> Option<Arc<Subscription>> {
        let mut subscriptions = node.subscriptions.lock();
        if let Some(subscription) = subscriptions.get(&claim.profile) {
            return Some(subscription.clone());
        }
        let (profile, notices) = (claim.introduction.clone()?, self.0.notices.clone());
        let subscription = Arc::new(Subscription::new(
            node.caller,
            claim.profile,
            profile,
            notices,
        ));
        self.0.worker_streams.subscribe(subscription.clone());
        subscriptions.insert(claim.profile, subscription.clone());
        Some(subscription)
    }

    fn remote_stream(&self, node: &Node, stream: u64, profile: &Profile) -> Arc<RemoteStream> {
        let mut streams = node.streams.lock();
        let remote_stream = streams.entry(stream).or_insert_with(|| {
            let (worker_streams, notices) = (&self.0.worker_streams, self.0.notices.clone());
            Arc::new(RemoteStream::open(
                worker_streams,
                notices,
                node.caller,
                stream,
                profile,
            ))
        });
        if node.stopping.load(Ordering::Relaxed) {
            remote_stream.expect_reconnection();
        }
        remote_stream.clone()
    }

    fn gone(&self, id: LinkId, gone: &Gone) {
        let node = self.0.callers.lock().get(&id).cloned();
        let Some(node) = node else { return };
        // Dropped without holding the lock, because that ends the leases of the streams.
        let streams: Vec<_> = {
            let mut streams = node.streams.lock();
            let gone = gone.streams.iter();
            let gone = Vec::from_iter(gone.filter_map(|id| streams.remove_entry(id)));
            if node.stopping.load(Ordering::Relaxed) {
                let hubs = gone.iter().map(|(id, stream)| (*id, stream.state.spec.hub));
                node.closed_streams.lock().extend(hubs);
            }
            gone
        };
        drop(streams);
        for profile in &gone.profiles {
            let subscription = node.subscriptions.lock().remove(profile);
            if let Some(subscription) = subscription {
                self.0.worker_streams.unsubscribe(&subscription);
            }
        }
    }
}

/// Takes work items for the free slots of a stream.
fn give(
    transport: &dyn ClaimTransport,
    remote_stream: &RemoteStream,
    subscription: &Subscription,
    claim: &Claim,
) -> Given {
    let mut given = Given {
        tells_ended: true,
        ..Given::default()
    };
    let mut bytes = 0;
    for (kind, slots) in WorkKind::ALL.into_iter().zip(claim.slots) {
        if slots == 0 {
            continue;
        }
        subscription.note_claim(kind, claim.streams[kind as usize]);
        // Each poll takes a share of what is left, so several polls together need a limit of their own.
        let share = remote_stream.share(kind);
        let mut left = slots.min(share.max(ITEMS_AT_ONCE));
        let (mut unsent, mut longest) = (0, Duration::ZERO);
        while left > 0 {
            // If the response is full, the last poll takes nothing, and reports that there may be more.
            let room = bytes < RESPONSE_BYTES;
            let at_once = if room { left.min(ITEMS_AT_ONCE) } else { 0 };
            let (items, polled) = remote_stream.claim(subscription, kind, at_once);
            longest = longest.max(polled.waited);
            let count = u32::try_from(items.len()).unwrap_or(u32::MAX);
            for claimed in items {
                match encode(transport, remote_stream, claimed) {
                    Some(item) => {
                        bytes += item.bytes.len();
                        given.items.push(item);
                    }
                    None => unsent += 1,
                }
            }
            given.kinds[kind as usize] = Some(Polled {
                unsent,
                waited: longest,
                ..polled
            });
            if count < at_once || at_once == 0 {
                break;
            }
            left -= count;
        }
    }
    given
}

/// Encodes an item. If that fails, gives the item back to its partition and returns `None`.
fn encode(
    transport: &dyn ClaimTransport,
    remote_stream: &RemoteStream,
    claimed: Claimed,
) -> Option<EncodedItem> {
    let encoded = transport.encode(&claimed);
    let encoded = encoded.and_then(|bytes| match bytes.len() {
        0..=ITEM_BYTES_MAX => Ok(bytes),
        long => Err(format!(
            "it has {long} bytes, and the limit is {ITEM_BYTES_MAX}"
        )),
    });
    match encoded {
        Ok(bytes) => Some(EncodedItem {
            kind: claimed.kind(),
            token: claimed.token().to_owned(),
            key: claimed.key().clone(),
            suspicion: claimed.suspicion(),
            bytes,
        }),
        Err(reason) => {
            let instance = &claimed.key().id;
            tracing::error!(
                %instance,
                reason,
                "could not encode a work item for another node; it is offered again later"
            );
            remote_stream.give_back(&claimed);
            None
        }
    }
}
