//! A node's port in the simulated network.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::Join;
use longhaul_cluster::formation::{
    Admitted, CallFailure, DamageReport, Description, Formation, FormationHandler,
    FormationTransport, Invitation, Peer, Settled,
};
use longhaul_config::ListenAddress;
use longhaul_node::peer_port::PeerPort;
use longhaul_peer::{AddressBook, Addresses, Class, Identity, Incoming, Link, Links, OpenError};
use longhaul_types::NodeId;

use tokio::time::sleep;

use super::network::{HostId, Net, RETRY_PAUSE};

/// The port of one process.
#[derive(Clone)]
pub(super) struct SimPeerPort {
    pub(super) net: Net,
    pub(super) host: HostId,
}

impl PeerPort for SimPeerPort {
    fn address(&self) -> Option<ListenAddress> {
        Some(self.host.address())
    }

    fn calls(&self) -> Arc<dyn FormationTransport> {
        Arc::new(self.clone())
    }

    fn settle<'a>(
        &'a mut self,
        formation: &'a Formation,
    ) -> BoxFuture<'a, anyhow::Result<Settled>> {
        self.net.serve(self.host, &formation.handler());
        async { Ok(formation.settle().await?) }.boxed()
    }

    fn into_links(
        self: Box<Self>,
        identity: Identity,
        addresses: AddressBook,
        formation: &Formation,
    ) -> anyhow::Result<Arc<dyn Links>> {
        Ok(Arc::new(SimLinks {
            port: *self,
            identity,
            addresses,
            _handler: formation.handler(),
        }))
    }
}

impl SimPeerPort {
    fn call<T: Send + 'static, F>(
        &self,
        address: &str,
        handle: impl FnOnce(Arc<FormationHandler>) -> F + Send + 'static,
    ) -> BoxFuture<'static, Result<T, CallFailure>>
    where
        F: Future<Output = Result<T, CallFailure>> + Send + 'static,
    {
        let call = self
            .net
            .clone()
            .call((self.host, HostId::at(address)), handle);
        let called = self.net.spawn(call);
        called
            .map(|it| it.expect("the network outlives all processes"))
            .boxed()
    }
}

impl FormationTransport for SimPeerPort {
    fn describe(&self, address: &str) -> BoxFuture<'static, Result<Description, CallFailure>> {
        self.call(address, async |handler| Ok(handler.describe()))
    }

    fn invite(
        &self,
        address: &str,
        invitation: Invitation,
    ) -> BoxFuture<'static, Result<(), CallFailure>> {
        self.call(address, async |handler| {
            Ok(handler.accept_invitation(invitation)?)
        })
    }

    fn join(&self, address: &str, join: Join) -> BoxFuture<'static, Result<Admitted, CallFailure>> {
        self.call(address, async |handler| Ok(handler.admit(join).await?))
    }

    fn confirm_rebuild(
        &self,
        address: &str,
        report: DamageReport,
    ) -> BoxFuture<'static, Result<Vec<Peer>, CallFailure>> {
        self.call(address, async |handler| {
            Ok(handler.confirm_rebuild(report).await?)
        })
    }
}

/// The links of a member. It finds other members at the addresses that it has learned.
struct SimLinks {
    port: SimPeerPort,
    identity: Identity,
    addresses: AddressBook,
    /// Responds to formation calls for as long as there are links.
    _handler: Arc<FormationHandler>,
}

impl Links for SimLinks {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        let (SimPeerPort { net, host }, identity) = (self.port.clone(), self.identity);
        let address = self.addresses.of(to).borrow().clone();
        async move {
            let Some(address) = address else {
                sleep(RETRY_PAUSE).await;
                let reason = "its address is unknown".to_owned();
                return Err(OpenError::Unreachable { to, reason });
            };
            let opening = net
                .clone()
                .open((host, identity), (HostId::at(&address), to), class);
            net.spawn(opening)
                .await
                .expect("the network outlives all processes")
        }
        .boxed()
    }

    fn accept(&self, class: Class) -> Incoming {
        self.port.net.accept(self.port.host, self.identity, class)
    }
}
