//! Mutual TLS between nodes. Only TLS 1.3 is used, the cluster has its own certificate authority, and changed
//! certificate files are read again.

use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use longhaul_types::NodeId;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature},
    pki_types::{
        CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName, UnixTime, pem::PemObject,
    },
    server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier},
    version::TLS13,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{
    meters,
    sockets::Io,
    watched_files::{UnreadableFile, WatchedFiles},
};

/// Placeholder for the node's id in the configured name of a certificate.
const NODE: &str = "{node}";

/// The ALPN protocol of links, HTTP/2. Source: RFC 7540, section 3.3.
const PROTOCOL: &[u8] = b"h2";

/// The files of a node's certificate and of the authorities that it trusts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// PEM file with the node's certificate and any intermediate ones. It must be valid for clients and servers.
    pub certificate: PathBuf,
    /// PEM file with the private key of the certificate.
    pub key: PathBuf,
    /// PEM file with the authorities that issue the certificates of nodes. It has two while one replaces the other.
    pub authorities: PathBuf,
    /// The DNS name in a node's certificate. With `{node}`, which stands for the node's id, a certificate is valid for
    /// one node only. Without it, the certificate of any node is valid for all nodes.
    pub name: String,
    /// How often the files are checked for changes.
    pub check_interval: Duration,
}

impl TlsFiles {
    /// Reads the files and checks them, as a node does at its start.
    ///
    /// # Errors
    /// A file is missing or has the wrong content, or certificate, key and authorities do not match.
    pub fn check(self) -> Result<(), TlsError> {
        Tls::load(self).map(drop)
    }

    /// Returns why other nodes with the same authorities and name reject a chain of certificates at the time `at`.
    #[must_use]
    pub fn why_rejected(
        &self,
        chain: &[CertificateDer<'_>],
        roots: RootCertStore,
        at: UnixTime,
    ) -> Option<String> {
        let (certificate, intermediates) = chain.split_first()?;
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let (roots, provider) = (Arc::new(roots), Arc::new(ring::default_provider()));
        let algorithms = provider.signature_verification_algorithms.all;
        let as_server = ParsedCertificate::try_from(certificate).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots,
                intermediates,
                at,
                algorithms,
            )?;
            // With a name for each node, the right one is known only once the node has its id.
            let name = ServerName::try_from(self.name.as_str())
                .ok()
                .filter(|_| !self.name.contains(NODE));
            name.map_or(Ok(()), |name| verify_server_name(&parsed, &name))
        });
        let of_clients = WebPkiClientVerifier::builder_with_provider(roots, provider)
            .build()
            .ok()?;
        let verified =
            as_server.and_then(|()| of_clients.verify_client_cert(certificate, intermediates, at));
        Some(match verified.err()? {
            rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
                format!(
                    "none of the authorities in {} has issued it",
                    self.authorities.display()
                )
            }
            rustls::Error::InvalidCertificate(reason) => reason.to_string(),
            other => other.to_string(),
        })
    }
}

/// The reason why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] UnreadableFile),
    /// A file does not have the right content.
    #[error("{path} holds no {what}: {reason}")]
    Content {
        /// The file.
        path: PathBuf,
        /// The expected content.
        what: &'static str,
        /// The parser's message.
        reason: String,
    },
    /// A file has a private key that needs a passphrase.
    #[error(
        "the private key in {0} is encrypted with a passphrase, which a node cannot ask for; decrypt it with \
         `openssl pkey -in ENCRYPTED -out PLAIN`, and let only the node's user read the new file"
    )]
    Encrypted(PathBuf),
    /// Certificate, key and authorities do not match.
    #[error("the certificate cannot be used: {0}")]
    Unusable(String),
    /// The configured name is not a DNS name.
    #[error("{0:?} is not a DNS name, as needed for a certificate")]
    Name(String),
}

impl TlsError {
    /// Creates the error for certificate, key and authorities that do not match.
    pub fn unusable(reason: impl fmt::Display) -> Self {
        Self::Unusable(reason.to_string())
    }

    /// Creates the error for a key that was rejected together with a chain.
    #[must_use]
    pub fn of_key(key: &Path, error: rustls::Error) -> Self {
        match error {
            rustls::Error::InconsistentKeys(_) => Self::unusable(format_args!(
                "the key in {} does not belong to the first certificate; the node's own has to come before those of authorities",
                key.display()
            )),
            other => Self::unusable(other),
        }
    }
}

/// The TLS settings of a node. Clones share them.
#[derive(Clone)]
pub(crate) struct Tls(Arc<Shared>);

struct Shared {
    files: TlsFiles,
    current: Arc<WatchedFiles<Current, TlsError>>,
}

struct Current {
    client: Arc<ClientConfig>,
    /// For calls to nodes whose id is not known.
    client_of_any: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    /// [`TlsError`].
    pub(crate) fn load(files: TlsFiles) -> Result<Self, TlsError> {
        name_of(&files.name, NodeId(0)).map_err(|_| TlsError::Name(files.name.clone()))?;
        let paths = [&files.certificate, &files.key, &files.authorities];
        let current = {
            let files = files.clone();
            WatchedFiles::load(paths.map(Clone::clone).into(), move |contents| {
                Current::from(&files, contents)
            })?
        };
        Ok(Self(Arc::new(Shared { files, current })))
    }

    /// Checks the files at each interval and uses changed ones. Never returns.
    pub(crate) async fn keep_fresh(self) {
        let (files, interval) = (self.0.current.clone(), self.0.files.check_interval);
        let what = "certificate for links between nodes";
        files.keep_fresh(interval, what, meters::reloaded).await;
    }

    /// Opens TLS on a connection to a node and checks that the certificate belongs to that node.
    pub(crate) async fn connect(&self, io: Box<dyn Io>, to: NodeId) -> io::Result<Box<dyn Io>> {
        let config = self.0.current.current().client.clone();
        let name = name_of(&self.0.files.name, to).map_err(io::Error::other)?;
        let stream = TlsConnector::from(config).connect(name, io).await?;
        Ok(Box::new(stream))
    }

    /// Opens TLS on a connection to a node of which only the address is known. The certificate must belong to a node of
    /// the cluster.
    pub(crate) async fn connect_to_any(&self, io: Box<dyn Io>) -> io::Result<Box<dyn Io>> {
        let config = self.0.current.current().client_of_any.clone();
        // Only checked if all nodes share one name.
        let name = name_of(&self.0.files.name, NodeId(0)).map_err(io::Error::other)?;
        let stream = TlsConnector::from(config).connect(name, io).await?;
        let chain = stream.get_ref().1.peer_certificates();
        let certificate = chain.and_then(|chain| chain.first());
        if !certificate.is_some_and(|certificate| self.is_of_a_node(certificate)) {
            return Err(io::Error::other("the certificate is not that of a node"));
        }
        Ok(Box::new(stream))
    }

    /// Accepts TLS on a connection from a node, and returns the node's certificate.
    pub(crate) async fn accept(
        &self,
        io: Box<dyn Io>,
    ) -> io::Result<(Box<dyn Io>, CertificateDer<'static>)> {
        let config = self.0.current.current().server.clone();
        let stream = TlsAcceptor::from(config).accept(io).await?;
        let chain = stream.get_ref().1.peer_certificates();
        let certificate = chain
            .and_then(|chain| chain.first())
            .ok_or_else(|| io::Error::other("the node sent no certificate"))?;
        let certificate = certificate.clone().into_owned();
        Ok((Box::new(stream), certificate))
    }

    /// Returns whether a certificate belongs to this node. The caller has checked that the authority issued it.
    pub(crate) fn is_of(&self, certificate: &CertificateDer<'_>, node: NodeId) -> bool {
        let Ok(name) = name_of(&self.0.files.name, node) else {
            return false;
        };
        ParsedCertificate::try_from(certificate)
            .is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
    }
}

impl Tls {
    /// Returns whether a certificate belongs to any node. The caller has checked that the authority issued it. If each
    /// node has its own name, every certificate of the authority belongs to a node.
    pub(crate) fn is_of_a_node(&self, certificate: &CertificateDer<'_>) -> bool {
        self.0.files.name.contains(NODE) || self.is_of(certificate, NodeId(0))
    }
}

/// Checks that the authority issued a certificate, but not its name.
#[derive(Debug)]
struct AnyName {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.0.files).finish()
    }
}

fn name_of(pattern: &str, node: NodeId) -> Result<ServerName<'static>, InvalidDnsNameError> {
    ServerName::try_from(pattern.replace(NODE, &node.to_string()))
}

impl Current {
    /// Creates the settings from the contents of certificate, key and authorities.
    fn from(files: &TlsFiles, contents: &[Vec<u8>]) -> Result<Self, TlsError> {
        let chain = certificates(&files.certificate, &contents[0])?;
        let key = private_key(&files.key, &contents[1])?;
        let roots = Arc::new(authorities(&files.authorities, &contents[2])?);
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let provider = Arc::new(ring::default_provider());

        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::unusable)?
            .with_client_cert_verifier(verifier.map_err(TlsError::unusable)?)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(|error| TlsError::of_key(&files.key, error))?;
        server.alpn_protocols = vec![PROTOCOL.to_vec()];
        // A resumed session would skip the check of the certificate.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::unusable)?
            .with_root_certificates(roots.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(TlsError::unusable)?;
        let any_name = AnyName {
            roots,
            algorithms: provider.signature_verification_algorithms,
        };
        let client_of_any = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::unusable)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(any_name))
            .with_client_auth_cert(chain, key)
            .map_err(TlsError::unusable)?;
        let [client, client_of_any] = [client, client_of_any].map(|mut client| {
            client.alpn_protocols = vec![PROTOCOL.to_vec()];
            client.resumption = Resumption::disabled();
            Arc::new(client)
        });

        Ok(Self {
            client,
            client_of_any,
            server: Arc::new(server),
        })
    }
}

/// Returns the private key in a PEM file.
///
/// # Errors
/// There is none, or it is encrypted.
pub fn private_key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(pem)
        .map_err(|error| undecodable(path, "private key", pem, &error))
}

/// Returns the authorities in a PEM file.
///
/// # Errors
/// There are none, or one is not a certificate.
pub fn authorities(path: &Path, pem: &[u8]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(path, pem)? {
        roots.add(authority).map_err(TlsError::unusable)?;
    }
    Ok(roots)
}

/// Returns the certificates in a PEM file.
///
/// # Errors
/// There are none, or one is damaged.
pub fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    const WHAT: &str = "certificate";
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = found.map_err(|error| undecodable(path, WHAT, pem, &error))?;
    if found.is_empty() {
        return Err(content(
            path,
            WHAT,
            &"the file has no PEM section of this kind",
        ));
    }
    Ok(found)
}

/// Returns the error for a file that the parser has rejected. The parser skips an encrypted key of PKCS #8 (RFC 7468, section 11),
/// and fails at the headers of one in OpenSSL's traditional form (RFC 1421, section 4.6.1.1).
fn undecodable(path: &Path, what: &'static str, pem: &[u8], reason: &dyn fmt::Display) -> TlsError {
    let text = String::from_utf8_lossy(pem);
    match text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        true => TlsError::Encrypted(path.to_owned()),
        false => content(path, what, reason),
    }
}

fn content(path: &Path, what: &'static str, reason: &dyn fmt::Display) -> TlsError {
    TlsError::Content {
        path: path.to_owned(),
        what,
        reason: reason.to_string(),
    }
}
