//! The port through which a node reaches other nodes: first for the calls that form a cluster, then for its links.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::Join;
use longhaul_cluster::formation::{
    Admitted, CallFailure, DamageReport, Description, Formation, FormationTransport,
    GrpcFormationTransport, Invitation, Peer, Settled,
};
use longhaul_config::{Config, ListenAddress};
use longhaul_peer::{
    AddressBook, GrpcConfig, GrpcLinks, GrpcSetup, Identity, Links, MemoryLinks, Port, PortSetup,
    Security, Tcp, TlsFiles,
};
use tokio::net::TcpListener;

/// How often the certificate files are checked for changes.
const CERTIFICATES_CHECK: Duration = Duration::from_secs(60);

/// A node's port for other nodes.
pub trait PeerPort: Send {
    /// Returns the address that it listens on; `None` if the node stays alone.
    fn address(&self) -> Option<ListenAddress>;

    /// Returns the transport for calls to nodes that need not be members.
    fn calls(&self) -> Arc<dyn FormationTransport>;

    /// Serves such calls until `formation` has settled.
    fn settle<'a>(&'a mut self, formation: &'a Formation)
    -> BoxFuture<'a, anyhow::Result<Settled>>;

    /// Returns whether links may go through third nodes.
    fn allows_relays(&self) -> bool {
        true
    }

    /// Opens links with the members at `addresses`, and keeps serving the calls of `formation`.
    ///
    /// # Errors
    /// The port or the certificates cannot be used.
    fn into_links(
        self: Box<Self>,
        identity: Identity,
        addresses: AddressBook,
        formation: &Formation,
    ) -> anyhow::Result<Arc<dyn Links>>;
}

/// A port with gRPC over TCP.
pub struct GrpcPeerPort {
    port: Port,
    address: ListenAddress,
    security: Security,
}

impl GrpcPeerPort {
    /// Takes a socket that is bound to `address`. Accepts no connections yet.
    ///
    /// # Errors
    /// The certificates cannot be used, or the address needs some.
    pub fn open(
        config: &Config,
        socket: TcpListener,
        address: ListenAddress,
    ) -> anyhow::Result<Self> {
        let port = Port::open(PortSetup {
            config: GrpcConfig::default(),
            security: security(config),
            dial: Arc::new(Tcp),
            listen: Box::new(socket),
        })?;
        Ok(Self {
            port,
            address,
            security: security(config),
        })
    }
}

impl PeerPort for GrpcPeerPort {
    fn address(&self) -> Option<ListenAddress> {
        Some(self.address.clone())
    }

    fn calls(&self) -> Arc<dyn FormationTransport> {
        Arc::new(GrpcFormationTransport(self.port.calls()))
    }

    fn settle<'a>(
        &'a mut self,
        formation: &'a Formation,
    ) -> BoxFuture<'a, anyhow::Result<Settled>> {
        let settling = self.port.serve(formation.routes(), formation.settle());
        async { Ok(settling.await?) }.boxed()
    }

    fn allows_relays(&self) -> bool {
        !identifies_each_node(&self.security)
    }

    fn into_links(
        self: Box<Self>,
        identity: Identity,
        addresses: AddressBook,
        formation: &Formation,
    ) -> anyhow::Result<Arc<dyn Links>> {
        let setup = GrpcSetup {
            identity,
            config: GrpcConfig {
                seed: identity.process,
                ..GrpcConfig::default()
            },
            security: self.security,
            addresses: Arc::new(addresses),
            dial: Arc::new(Tcp),
            listen: self.port.into_listen(),
        };
        Ok(Arc::new(GrpcLinks::start_beside(
            setup,
            formation.routes(),
        )?))
    }
}

/// Stands for the port of a node that stays alone.
pub struct NoPeerPort;

impl PeerPort for NoPeerPort {
    fn address(&self) -> Option<ListenAddress> {
        None
    }

    fn calls(&self) -> Arc<dyn FormationTransport> {
        Arc::new(Self)
    }

    fn settle<'a>(
        &'a mut self,
        formation: &'a Formation,
    ) -> BoxFuture<'a, anyhow::Result<Settled>> {
        async { Ok(formation.settle().await?) }.boxed()
    }

    fn into_links(
        self: Box<Self>,
        identity: Identity,
        _: AddressBook,
        _: &Formation,
    ) -> anyhow::Result<Arc<dyn Links>> {
        let links = MemoryLinks::new();
        links.let_speak(identity.node, identity.speaks);
        Ok(links.of(identity.node))
    }
}

fn no_peers<T>() -> BoxFuture<'static, Result<T, CallFailure>>
where
    T: Send + 'static,
{
    let failure = CallFailure::Unreachable("this node has no port for other nodes".to_owned());
    std::future::ready(Err(failure)).boxed()
}

impl FormationTransport for NoPeerPort {
    fn describe(&self, _: &str) -> BoxFuture<'static, Result<Description, CallFailure>> {
        no_peers()
    }

    fn invite(&self, _: &str, _: Invitation) -> BoxFuture<'static, Result<(), CallFailure>> {
        no_peers()
    }

    fn join(&self, _: &str, _: Join) -> BoxFuture<'static, Result<Admitted, CallFailure>> {
        no_peers()
    }

    fn confirm_rebuild(
        &self,
        _: &str,
        _: DamageReport,
    ) -> BoxFuture<'static, Result<Vec<Peer>, CallFailure>> {
        no_peers()
    }
}

/// Returns the certificate files for TLS between nodes, if it is configured.
pub fn tls_files(config: &Config) -> Option<TlsFiles> {
    let tls = config.cluster.tls.0.as_ref()?;
    Some(TlsFiles {
        certificate: tls.certificate.clone(),
        key: tls.key.clone(),
        authorities: tls.authorities.clone(),
        name: tls.name.clone(),
        check_interval: CERTIFICATES_CHECK,
    })
}

/// How the configuration protects connections between nodes.
pub fn security(config: &Config) -> Security {
    match tls_files(config) {
        Some(files) => Security::Tls(files),
        None if config.cluster.plaintext => Security::PlainText,
        None => Security::PlainTextOnLoopback,
    }
}

/// Returns whether a certificate is valid for one node only. A relay could pose as another node, because it names the opener of a link.
fn identifies_each_node(security: &Security) -> bool {
    matches!(security, Security::Tls(files) if files.name.contains("{node}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certificates_that_name_their_node_identify_it() {
        let tls = |name: &str| {
            Security::Tls(TlsFiles {
                certificate: "node.pem".into(),
                key: "node.key".into(),
                authorities: "ca.pem".into(),
                name: name.to_owned(),
                check_interval: CERTIFICATES_CHECK,
            })
        };
        assert!(identifies_each_node(&tls("node-{node}.example")));
        assert!(!identifies_each_node(&tls("nodes.example")));
        assert!(!identifies_each_node(&Security::PlainText));
    }
}
