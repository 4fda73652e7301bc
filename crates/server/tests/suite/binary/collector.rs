//! A fake OpenTelemetry collector: gRPC and HTTP on one port, and both with TLS on another.

use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::routing::post;
use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use prost::Message;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// How the collector responds to spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    /// Accepts them.
    Takes,
    /// Never responds.
    Hangs,
}

/// The collector. It runs until the end of the test.
pub(crate) struct Collector {
    pub(crate) url: String,
    address: SocketAddr,
    received: Received,
}

#[derive(Clone)]
struct Received {
    manner: Manner,
    requests: Arc<Mutex<Vec<ExportTraceServiceRequest>>>,
}

#[tonic::async_trait]
impl TraceService for Received {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        if self.manner == Manner::Hangs {
            std::future::pending::<()>().await;
        }
        self.requests.lock().push(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    pub(crate) async fn start(manner: Manner) -> Self {
        let (socket, address) = bind().await;
        let received = Received {
            manner,
            requests: Arc::default(),
        };
        let over_http = axum::Router::new()
            .route("/v1/traces", post(take))
            .with_state(received.clone());
        let over_grpc = TraceServiceServer::new(received.clone());
        let routes = Routes::new(over_grpc.accept_compressed(CompressionEncoding::Gzip));
        let routes = routes.into_axum_router().merge(over_http);
        tokio::spawn(async { axum::serve(socket, routes).await });
        Self {
            url: format!("http://{address}"),
            address,
            received,
        }
    }

    /// Also serves the collector with TLS. Returns the URL, and the file with the certificate to trust.
    pub(crate) async fn with_tls(&self, dir: &Path) -> (String, PathBuf) {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]);
        let made = made.expect("a certificate");
        let file = dir.join("collector.pem");
        std::fs::write(&file, made.cert.pem()).expect("written");
        let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).expect("a key");
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key);
        let mut config = config.expect("a configuration");
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let (tls, plain) = (TlsAcceptor::from(Arc::new(config)), self.address);
        let (socket, address) = bind().await;
        tokio::spawn(async move {
            while let Ok((client, _)) = socket.accept().await {
                let tls = tls.clone();
                tokio::spawn(async move {
                    let mut client = tls.accept(client).await?;
                    let mut server = TcpStream::connect(plain).await?;
                    tokio::io::copy_bidirectional(&mut client, &mut server).await
                });
            }
        });
        (format!("https://localhost:{}", address.port()), file)
    }

    /// Discards the spans that it has received.
    pub(crate) fn clear(&self) {
        self.received.requests.lock().clear();
    }

    /// Returns every span that it has received.
    pub(crate) fn spans(&self) -> Vec<Span> {
        let requests = self.received.requests.lock();
        let resources = requests.iter().flat_map(|it| &it.resource_spans);
        let scopes = resources.flat_map(|it| &it.scope_spans);
        scopes.flat_map(|it| it.spans.clone()).collect()
    }

    /// Returns the values of a resource attribute of all senders.
    pub(crate) fn told_by_senders(&self, key: &str) -> Vec<String> {
        let requests = self.received.requests.lock();
        let resources = requests.iter().flat_map(|it| &it.resource_spans);
        let attributes = resources.filter_map(|it| it.resource.as_ref());
        attributes
            .filter_map(|it| text(&it.attributes, key))
            .collect()
    }
}

async fn bind() -> (TcpListener, SocketAddr) {
    let socket = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = socket.local_addr().expect("bound");
    (socket, address)
}

async fn take(State(received): State<Received>, headers: HeaderMap, packed: Bytes) {
    assert_eq!(headers[header::CONTENT_ENCODING], "gzip");
    let mut request = Vec::new();
    let mut unpacking = flate2::read::GzDecoder::new(&*packed);
    unpacking.read_to_end(&mut request).expect("packed");
    let request = ExportTraceServiceRequest::decode(&*request).expect("a request");
    received.requests.lock().push(request);
}

/// Returns the value of the attribute `key`, if it is a string.
pub(crate) fn text(attributes: &[KeyValue], key: &str) -> Option<String> {
    let found = attributes.iter().find(|it| it.key == key)?;
    match &found.value {
        Some(AnyValue {
            value: Some(Value::StringValue(text)),
        }) => Some(text.clone()),
        _ => None,
    }
}
