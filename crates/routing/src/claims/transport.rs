//! Sends the messages of claims on the links of an RPC endpoint.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::FutureExt;
use longhaul_dispatch::Claimed;
use longhaul_dispatch::claims::{
    Ask, Claim, ClaimTransport, Given, Leased, LeasesRequest, LinkId, NoResponse, Notice, Sent,
};
use longhaul_peer::{RpcCaller, RpcCallerId, RpcChannel, RpcEndpoint, WeakRpcEndpoint};
use longhaul_types::{HubId, NodeId};
use parking_lot::Mutex;

use super::Encoder;
use super::wire::{self, Malformed};

pub(super) struct RpcTransport {
    encoder: Arc<dyn Encoder>,
    rpc: OnceLock<WeakRpcEndpoint>,
    /// The links on which this node claims.
    channels: Mutex<BTreeMap<LinkId, RpcChannel>>,
    last_channel: AtomicU64,
    /// The links on which other nodes claim.
    callers: Mutex<BTreeMap<LinkId, RpcCaller>>,
}

impl RpcTransport {
    pub(super) fn new(encoder: Arc<dyn Encoder>) -> Self {
        Self {
            encoder,
            rpc: OnceLock::new(),
            channels: Mutex::default(),
            last_channel: AtomicU64::new(0),
            callers: Mutex::default(),
        }
    }

    pub(super) fn serve(&self, rpc: &RpcEndpoint) {
        let first = self.rpc.set(rpc.downgrade()).is_ok();
        assert!(first, "the endpoint is set once");
    }

    pub(super) fn rpc(&self) -> Option<RpcEndpoint> {
        self.rpc.get().and_then(WeakRpcEndpoint::upgrade)
    }

    /// Adds the current link with a node, if there is one.
    pub(super) fn add_channel(&self, node: NodeId) -> Option<LinkId> {
        let channel = self.rpc()?.channel(node)?;
        let number = self.last_channel.fetch_add(1, Ordering::Relaxed) + 1;
        let link = LinkId { node, number };
        self.channels.lock().insert(link, channel);
        Some(link)
    }

    pub(super) fn remove_channel(&self, node: NodeId) {
        self.channels.lock().retain(|link, _| link.node != node);
    }

    pub(super) fn add_caller(&self, caller: RpcCaller) -> LinkId {
        let link = link_of(caller.id);
        self.callers.lock().entry(link).or_insert(caller);
        link
    }

    pub(super) fn remove_caller(&self, caller: RpcCallerId) -> LinkId {
        let link = link_of(caller);
        self.callers.lock().remove(&link);
        link
    }

    fn call<T>(
        &self,
        link: LinkId,
        request: Bytes,
        decode: impl FnOnce(Bytes) -> Result<T, Malformed> + Send + 'static,
    ) -> Sent<T> {
        let channel = self.channels.lock().get(&link).cloned();
        async move {
            let channel = channel.ok_or_else(|| NoResponse("the link is lost".to_owned()))?;
            let response = channel.call(request).await;
            let response = response.map_err(|error| NoResponse(error.to_string()))?;
            decode(response)
                .map_err(|malformed| NoResponse(format!("invalid response: {malformed}")))
        }
        .boxed()
    }
}

fn link_of(caller: RpcCallerId) -> LinkId {
    LinkId {
        node: caller.node,
        number: caller.link,
    }
}

impl ClaimTransport for RpcTransport {
    fn claim(&self, leader: LinkId, hub: HubId, claim: Claim) -> Sent<Given> {
        let slots = claim.slots;
        let decode = move |response| wire::decode_given(response, hub, slots);
        self.call(leader, wire::encode_ask(Ask::Claim(claim)), decode)
    }

    fn report_leases(&self, leader: LinkId, leased: Leased) -> Sent<Vec<u64>> {
        self.call(
            leader,
            wire::encode_ask(Ask::Leased(leased)),
            wire::decode_ended,
        )
    }

    fn tell(&self, leader: LinkId, ask: Ask) -> Sent<()> {
        self.call(leader, wire::encode_ask(ask), |_| Ok(()))
    }

    fn request_leases(&self, node: LinkId, request: LeasesRequest) -> Sent<()> {
        self.call(node, wire::encode_request(request), |_| Ok(()))
    }

    fn notify(&self, caller: LinkId, notice: Notice) {
        let notice = wire::encode_notice(notice);
        if let Some(caller) = self.callers.lock().get(&caller) {
            caller.notify(notice);
        }
    }

    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        self.encoder.encode(claimed)
    }
}
