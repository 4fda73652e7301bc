//! Connections to the collector of traces, with or without TLS, for OTLP over gRPC and over HTTP.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use longhaul_http_client::{Route, Trust, trusting};
use longhaul_peer::Io;
use opentelemetry_http::{HttpClient, HttpError};
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint};

/// Maximum size of a response over HTTP.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Variables that name files for TLS: first the one for traces alone, then the one for all signals.
const AUTHORITIES: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_CERTIFICATE",
];
const CLIENT_CERTIFICATE: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE",
];
const CLIENT_KEY: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY",
    "OTEL_EXPORTER_OTLP_CLIENT_KEY",
];

/// The collector that receives traces. Cheap to clone.
#[derive(Clone)]
pub(super) struct Collector {
    host: String,
    port: u16,
    /// For gRPC, if the URL has `https`.
    tls: Option<(TlsConnector, ServerName<'static>)>,
    http: longhaul_http_client::HttpClient,
    timeout: Duration,
    /// The error of the last failed connection, because the errors of the exporters do not contain it.
    failure: Arc<Mutex<Option<String>>>,
}

impl Collector {
    /// Creates the collector at `url`, without connecting yet.
    ///
    /// # Errors
    /// The URL has no host, or certificates for TLS cannot be read.
    pub(super) fn new(url: &Uri, timeout: Duration) -> anyhow::Result<Self> {
        let host = url.host().context("the URL has no host")?;
        let has_tls = url.scheme() == Some(&http::uri::Scheme::HTTPS);
        let config = has_tls
            .then(|| tls_config(|name| std::env::var(name).ok()))
            .transpose()?;
        let trust = match &config {
            Some(config) => Trust::Config(Box::new(config.clone())),
            None => Trust::for_url(&url.to_string(), None)?,
        };
        let tls = config.map(|mut config| {
            config.alpn_protocols = vec![b"h2".to_vec()];
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
            name.map(|name| (TlsConnector::from(Arc::new(config)), name))
        });
        Ok(Self {
            host: host.to_owned(),
            port: url.port_u16().unwrap_or(if has_tls { 443 } else { 80 }),
            tls: tls.transpose()?,
            http: longhaul_http_client::HttpClient::new(trust, Route::Direct)?
                .with_response_bytes_max(RESPONSE_BYTES_MAX),
            timeout,
            failure: Arc::default(),
        })
    }

    /// Returns the error of the last failed connection since the previous call.
    pub(super) fn take_failure(&self) -> Option<String> {
        self.failure.lock().take()
    }

    /// Creates a channel for gRPC, which connects when it is first used, and reconnects when needed.
    pub(super) fn channel(&self, url: &Uri) -> anyhow::Result<Channel> {
        // The connector handles TLS, so the channel gets a URL without TLS.
        let endpoint = Endpoint::from_shared(format!("http://{self:?}"))?;
        let collector = self.clone();
        let connect = move |_: Uri| {
            let collector = collector.clone();
            async move { collector.connect().await.map(TokioIo::new) }
        };
        Ok(endpoint
            .origin(url.clone())
            .connect_with_connector_lazy(tower::service_fn(connect)))
    }

    async fn connect(&self) -> io::Result<Box<dyn Io>> {
        let connecting = async {
            let socket =
                TcpStream::connect((self.host.trim_matches(['[', ']']), self.port)).await?;
            Ok::<Box<dyn Io>, _>(match &self.tls {
                Some((tls, name)) => Box::new(tls.connect(name.clone(), socket).await?),
                None => Box::new(socket),
            })
        };
        let connected = tokio::time::timeout(self.timeout, connecting).await;
        let connected = connected.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)));
        if let Err(error) = &connected {
            *self.failure.lock() = Some(error.to_string());
        }
        connected
    }

    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let sent = self.http.send(request).await;
        Ok(sent.inspect_err(|error| *self.failure.lock() = Some(error.to_string()))?)
    }
}

impl fmt::Debug for Collector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl HttpClient for Collector {
    fn send_bytes<'a, 'sent>(
        &'a self,
        request: Request<Bytes>,
    ) -> BoxFuture<'sent, Result<Response<Bytes>, HttpError>>
    where
        'a: 'sent,
        Self: 'sent,
    {
        async move { tokio::time::timeout(self.timeout, self.send(request)).await? }.boxed()
    }
}

/// Creates the TLS configuration. It trusts the authorities in the file that a variable names, or else those of the
/// machine.
fn tls_config(variable: impl Fn(&str) -> Option<String>) -> anyhow::Result<ClientConfig> {
    let file = |names: [&str; 2]| {
        let mut named = names.into_iter().filter_map(&variable);
        named.find(|path| !path.is_empty())
    };
    let read =
        |path: &str| longhaul_config::text_file::trimmed(path.as_ref()).map(String::into_bytes);
    let authorities = file(AUTHORITIES).as_deref().map(read).transpose()?;
    let config = trusting(authorities.as_deref()).with_context(|| {
        format!(
            "TLS with the collector; {} can name a file with authorities",
            AUTHORITIES[1]
        )
    })?;
    Ok(match (file(CLIENT_CERTIFICATE), file(CLIENT_KEY)) {
        (Some(certificate), Some(key)) => {
            let chain = longhaul_peer::certificates(certificate.as_ref(), &read(&certificate)?)?;
            let private = longhaul_peer::private_key(key.as_ref(), &read(&key)?)?;
            config.with_client_auth_cert(chain, private)?
        }
        _ => config.with_no_client_auth(),
    })
}
