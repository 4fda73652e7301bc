//! TLS with clients, on the gRPC port and on that of the dashboard. The first byte of a connection tells whether it uses
//! TLS, so that both ports can accept connections with and without it while clients move.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use longhaul_config::{Config, Plaintext};
use longhaul_http_api::PortTls;
use longhaul_peer::{Reload, TlsError, WatchedFiles};
use metrics::{counter, gauge};
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use crate::auth::requests::Transport;

/// The first byte of a TLS handshake. HTTP begins with a letter.
const HANDSHAKE: u8 = 0x16;

/// How long a client may take for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

const EXPIRY: &str = "longhaul_tls_certificate_expiry_seconds";
const RELOADS: &str = "longhaul_tls_certificate_reloads_total";

/// TLS with clients. Clones share the certificate.
#[derive(Clone)]
pub struct ClientTls {
    files: Arc<WatchedFiles<Served, TlsError>>,
    plaintext: Plaintext,
}

/// The certificate in use.
struct Served {
    config: Arc<ServerConfig>,
    /// The certificate of the authority, if the file has it.
    authority: Option<CertificateDer<'static>>,
    /// Checks the certificates of clients, if `auth.authorities` is set.
    verifier: Option<Arc<dyn ClientCertVerifier>>,
}

/// The certificate with which the client of a connection has proven its identity.
pub struct ClientCertificate {
    /// Its first URI name, DNS name or common name.
    pub(crate) subject: String,
    /// When the first certificate of its chain expires, in seconds since 1970.
    pub(crate) expires: u64,
    chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake.
    presented_at: UnixTime,
    files: Arc<WatchedFiles<Served, TlsError>>,
    /// The newest content of the files that has accepted it.
    accepted_by: Mutex<Arc<Served>>,
}

impl ClientCertificate {
    /// The message for a client whose certificate is revoked.
    pub(crate) const REVOKED: &str =
        "the certificate of this connection was revoked, or its certificate authority was removed";

    /// Returns whether `auth.authorities` has changed since the handshake, and would reject the certificate now.
    pub(crate) fn is_revoked(&self) -> bool {
        let (current, mut accepted_by) = (self.files.current(), self.accepted_by.lock());
        if Arc::ptr_eq(&current, &accepted_by) {
            return false;
        }
        let verify = |verifier: &Arc<dyn ClientCertVerifier>| {
            verifier.verify_client_cert(&self.chain[0], &self.chain[1..], self.presented_at)
        };
        let is_accepted = current
            .verifier
            .as_ref()
            .is_some_and(|verifier| verify(verifier).is_ok());
        if is_accepted {
            *accepted_by = current;
        }
        !is_accepted
    }

    /// Waits until the certificate expires, so that its client can be asked to connect with a new one.
    pub(crate) async fn expiry(&self) {
        while let Some(left @ 1..) = self.expires.checked_sub(UnixTime::now().as_secs()) {
            // Not longer, because the machine's clock may be set.
            tokio::time::sleep(Duration::from_secs(left.min(60))).await;
        }
    }
}

impl std::fmt::Debug for ClientCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.subject)
    }
}

/// The treatment of a new connection.
pub(crate) enum Begins<'a> {
    /// It uses TLS.
    WithTls(&'a ClientTls),
    /// It does not, and need not.
    Plain,
    /// It does not, but has to.
    MustUseTls,
    /// It uses TLS, but this node has no certificate.
    HasNoTls,
}

impl ClientTls {
    /// Reads the certificate. Returns `None` if TLS is off.
    ///
    /// # Errors
    /// The files cannot be used.
    pub fn load(config: &Config) -> Result<Option<Self>, TlsError> {
        let (Some(tls), Some(paths)) = (config.listen.tls.files(), Self::paths(config)) else {
            return Ok(None);
        };
        let of = paths.clone();
        Ok(Some(Self {
            files: WatchedFiles::load(paths, move |contents| Served::from(&of, contents))?,
            plaintext: tls.plaintext,
        }))
    }

    /// Returns the files of certificate, key and, if configured, the authorities of clients; `None` if TLS is off.
    pub(crate) fn paths(config: &Config) -> Option<Vec<PathBuf>> {
        let tls = config.listen.tls.files()?;
        let mut paths = vec![tls.certificate.clone(), tls.key.clone()];
        paths.extend(config.auth.authorities.0.clone());
        Some(paths)
    }

    /// Checks that the contents of these files can be used.
    pub(crate) fn check(paths: &[PathBuf], contents: &[Vec<u8>]) -> Result<(), TlsError> {
        Served::from(paths, contents).map(drop)
    }

    /// Uses changed files from now on, until the handle is dropped. Calls `on_change` after each change.
    pub(crate) fn follow_files(
        &self,
        on_change: impl Fn() + Send + 'static,
    ) -> AbortOnDropHandle<()> {
        let files = self.files.clone();
        let what = "certificate for clients";
        AbortOnDropHandle::new(tokio::spawn(files.keep_fresh(
            CHECK_INTERVAL,
            what,
            move |outcome| {
                on_change();
                let outcome = match outcome {
                    Reload::Taken => "taken",
                    Reload::Rejected => "refused",
                };
                counter!(RELOADS, "outcome" => outcome).increment(1);
            },
        )))
    }

    /// Decides by the first byte of a connection what to do with it.
    pub(crate) fn begins(tls: Option<&Self>, client: IpAddr, first: u8) -> Begins<'_> {
        match (first == HANDSHAKE, tls) {
            (true, Some(tls)) => Begins::WithTls(tls),
            (true, None) => Begins::HasNoTls,
            (false, Some(tls)) if !tls.plaintext.allows(client) => Begins::MustUseTls,
            (false, _) => Begins::Plain,
        }
    }

    /// Accepts TLS on a connection. Returns the client's certificate, too, if it has sent one.
    ///
    /// # Errors
    /// The handshake fails, or takes too long.
    pub(crate) async fn accept<S>(
        &self,
        stream: S,
    ) -> io::Result<(TlsStream<S>, Option<Arc<ClientCertificate>>)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let served = self.files.current();
        let accepting = TlsAcceptor::from(served.config.clone()).accept(stream);
        let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepting).await;
        let stream = accepted.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| {
            let expires = chain
                .iter()
                .filter_map(|certificate| longhaul_auth::expires_at(certificate))
                .min()?;
            Some(Arc::new(ClientCertificate {
                subject: longhaul_auth::subject_of(chain.first()?)?,
                expires: u64::try_from(expires).ok()?,
                chain: chain.to_vec(),
                presented_at: UnixTime::now(),
                files: self.files.clone(),
                accepted_by: Mutex::new(served),
            }))
        });
        Ok((stream, certificate))
    }

    /// Returns the transport of the connections that [`Self::accept`] returns.
    pub(crate) fn transport(&self) -> Transport {
        if self.plaintext == Plaintext::Accepted {
            Transport::Tls
        } else {
            Transport::OnlyTls
        }
    }

    /// Returns what programs have to know about TLS on the gRPC port.
    pub(crate) fn described(&self) -> PortTls {
        PortTls {
            plaintext: self.plaintext == Plaintext::Accepted,
            is_private: self.files.current().authority.is_some(),
        }
    }

    /// Returns the certificate of the authority in PEM, if the configured file has it.
    pub(crate) fn authority(&self) -> Option<String> {
        let authority = self.files.current().authority.clone()?;
        Some(pem(&authority))
    }
}

impl Served {
    /// Creates the configuration from the contents of certificate, key and, if configured, the authorities of clients.
    fn from(paths: &[PathBuf], contents: &[Vec<u8>]) -> Result<Self, TlsError> {
        let chain = longhaul_peer::certificates(&paths[0], &contents[0])?;
        let key = longhaul_peer::private_key(&paths[1], &contents[1])?;
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let provider = Arc::new(ring::default_provider());
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(TlsError::unusable)?;
        let verifier = paths.get(2).zip(contents.get(2)).map(|(path, pem)| {
            let roots = Arc::new(longhaul_peer::authorities(path, pem)?);
            let lists: Result<Vec<_>, _> =
                CertificateRevocationListDer::pem_slice_iter(pem).collect();
            WebPkiClientVerifier::builder_with_provider(roots, provider)
                .with_crls(lists.map_err(TlsError::unusable)?)
                // An authority without a list has revoked nothing.
                .allow_unknown_revocation_status()
                .allow_unauthenticated()
                .build()
                .map_err(TlsError::unusable)
        });
        let verifier = verifier.transpose()?;
        let builder = match &verifier {
            Some(verifier) => builder.with_client_cert_verifier(verifier.clone()),
            None => builder.with_no_client_auth(),
        };
        let expires = longhaul_auth::expires_at(&chain[0]);
        let authority = chain.last().filter(|last| longhaul_auth::is_root(last));
        let authority = authority.cloned();
        let mut config = builder
            .with_single_cert(chain, key)
            .map_err(|error| TlsError::of_key(&paths[1], error))?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        if let Some(expires) = expires {
            #[allow(clippy::cast_precision_loss)]
            gauge!(EXPIRY).set(expires as f64);
        }
        Ok(Self {
            config: Arc::new(config),
            authority,
            verifier,
        })
    }
}

/// Returns a certificate in PEM.
fn pem(certificate: &CertificateDer<'_>) -> String {
    use base64::Engine;
    const LINE: usize = 64;
    let text = base64::engine::general_purpose::STANDARD.encode(certificate);
    let mut pem = String::from("-----BEGIN CERTIFICATE-----\n");
    for line in text.as_bytes().chunks(LINE) {
        pem.extend(line.iter().copied().map(char::from));
        pem.push('\n');
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}
