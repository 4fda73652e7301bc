//! Connections with and without TLS on the same ports.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use http::{Method, StatusCode};
use longhaul_client::{Client, Code, Endpoint};
use longhaul_config::{Anonymous, ClientTls, Config, ListenTls, Plaintext};
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use longhaul_server::server::Server;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, RevokedCertParams,
};
use tempfile::TempDir;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

use super::{Guarded, until};
use crate::node::support::{Http, dashboard_port, get, new_dir, start};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    CertifiedIssuer::self_signed(params, key).expect("signed")
}

/// Writes a certificate for `localhost`, and its key.
fn issue(dir: &Path, authority: &Authority) -> ClientTls {
    let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    params
        .distinguished_name
        .push(DnType::CommonName, "localhost");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, authority).expect("signed");
    let tls = ClientTls {
        certificate: dir.join("server.pem"),
        key: dir.join("server.key"),
        plaintext: Plaintext::Rejected,
    };
    fs::write(&tls.certificate, certificate.pem() + &authority.pem()).expect("written");
    fs::write(&tls.key, key.serialize_pem()).expect("written");
    tls
}

async fn served(dir: &TempDir, tls: ClientTls) -> Server {
    let change = |config: &mut Config| config.listen.tls = ListenTls::Files(tls);
    start(dir, change).await.expect("starts")
}

async fn hello(node: &Server, scheme: &str, authority: Option<&Authority>) -> Result<(), String> {
    let url = format!("{scheme}://localhost:{}", node.ports().grpc.port);
    let endpoint = Endpoint::new(&url).expect("valid");
    let endpoint = match authority {
        Some(authority) => endpoint.with_authorities(authority.pem()),
        None => endpoint,
    };
    let client = Client::connect(&endpoint)
        .await
        .map_err(|error| error.to_string())?;
    client.hello().await.map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ports_need_tls_unless_plain_text_is_allowed() {
    let (dir, ours) = (new_dir(), authority());
    let tls = issue(dir.path(), &ours);
    let node = served(&dir, tls.clone()).await;
    hello(&node, "https", Some(&ours)).await.expect("trusted");
    assert!(
        hello(&node, "https", Some(&authority())).await.is_err(),
        "another authority"
    );
    let rejected = hello(&node, "http", None).await.expect_err("needs TLS");
    assert!(rejected.contains("use https://"), "{rejected}");
    let (status, _) = get(dashboard_port(&node), Http::One, "/").await;
    assert_eq!(status, StatusCode::TEMPORARY_REDIRECT, "to HTTPS");
    for port in [dashboard_port(&node), node.ports().grpc.port] {
        assert_eq!(get(port, Http::One, "/readyz").await.0, StatusCode::OK);
    }
    node.stop().await;

    let node = served(
        &dir,
        ClientTls {
            plaintext: Plaintext::Accepted,
            ..tls
        },
    )
    .await;
    hello(&node, "https", Some(&ours)).await.expect("trusted");
    hello(&node, "http", None).await.expect("allowed");
    let (status, pem) = get(dashboard_port(&node), Http::One, "/ca.pem").await;
    assert_eq!(
        (status, pem.replace('\r', "")),
        (StatusCode::OK, ours.pem().replace('\r', ""))
    );
}

/// A node that accepts the certificates of clients named `packer.*`.
struct WithCertificates {
    node: Server,
    ours: Authority,
    _dir: TempDir,
}

impl WithCertificates {
    /// `trusted` has the authorities of the clients, and their revocation lists.
    async fn start(trusted: &str) -> Self {
        let (dir, ours) = (new_dir(), authority());
        let (tls, file) = (issue(dir.path(), &ours), dir.path().join("clients.pem"));
        fs::write(&file, trusted).expect("written");
        let node = start(&dir, |config| {
            config.listen.tls = ListenTls::Files(tls);
            config.auth.anonymous = Anonymous::Nothing;
            config.auth.authorities.0 = Some(file);
            let grant = serde_json::json!({
                "role": "worker", "hubs": ["*"], "issuer": "certificates", "subject": "packer.*",
            });
            config.auth.grants.0 = vec![serde_json::from_value(grant).expect("a grant")];
        });
        let node = node.await.expect("starts");
        Self {
            node,
            ours,
            _dir: dir,
        }
    }

    async fn connect(
        &self,
        issuer: &Authority,
        client: CertificateParams,
    ) -> Result<Channel, Code> {
        let key = KeyPair::generate().expect("a key");
        let certificate = client.signed_by(&key, issuer).expect("signed");
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(self.ours.pem()))
            .identity(Identity::from_pem(certificate.pem(), key.serialize_pem()));
        let url = format!("https://localhost:{}", self.node.ports().grpc.port);
        let channel = Channel::from_shared(url)
            .expect("valid")
            .tls_config(tls)
            .expect("valid");
        channel.connect().await.map_err(|_| Code::Unknown)
    }

    async fn hello(&self, issuer: &Authority, client: CertificateParams) -> Result<(), Code> {
        let channel = self.connect(issuer, client).await?;
        let response = TaskHubSidecarServiceClient::new(channel).hello(()).await;
        response.map(drop).map_err(|status| status.code())
    }
}

fn client_named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_prove_who_a_client_is() {
    let clients = authority();
    let node = WithCertificates::start(&clients.pem()).await;
    assert_eq!(
        node.hello(&clients, client_named("packer.shop")).await,
        Ok(())
    );
    assert_eq!(
        node.hello(&clients, client_named("thief.shop")).await,
        Err(Code::PermissionDenied)
    );
    assert!(
        node.hello(&authority(), client_named("packer.shop"))
            .await
            .is_err(),
        "another authority"
    );

    let channel = node
        .connect(&clients, client_named("packer.shop"))
        .await
        .expect("accepted");
    let mut request = tonic::Request::new(());
    request
        .metadata_mut()
        .insert("authorization", "Bearer wrong".parse().expect("a header"));
    let response = TaskHubSidecarServiceClient::new(channel)
        .hello(request)
        .await;
    assert_eq!(
        response.expect_err("a header wins").code(),
        Code::Unauthenticated
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_connection_ends_with_its_certificate() {
    let clients = authority();
    let node = WithCertificates::start(&clients.pem()).await;
    // On a busy machine, a short life may be over before the first call.
    let mut life = Duration::from_secs(2);
    let stub = loop {
        let mut client = client_named("packer.shop");
        client.not_after = (SystemTime::now() + life).into();
        if let Ok(channel) = node.connect(&clients, client).await {
            let mut stub = TaskHubSidecarServiceClient::new(channel);
            if stub.hello(()).await.is_ok() {
                break stub;
            }
        }
        life *= 2;
    };
    let rejection = until(async || stub.clone().hello(()).await.err()).await;
    assert!(
        rejection
            .message()
            .contains("certificate of this connection has expired"),
        "{rejection}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_certificates_are_rejected() {
    let (clients, now) = (authority(), SystemTime::now());
    let list = CertificateRevocationListParams {
        this_update: now.into(),
        next_update: (now + Duration::from_secs(3_600)).into(),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![RevokedCertParams {
            serial_number: 13.into(),
            revocation_time: now.into(),
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list
        .signed_by(&clients)
        .expect("signed")
        .pem()
        .expect("text");
    let node = WithCertificates::start(&(clients.pem() + &list)).await;
    for (serial, is_accepted) in [(12, true), (13, false)] {
        let mut client = client_named("packer.shop");
        client.serial_number = Some(serial.into());
        assert_eq!(
            node.hello(&clients, client).await.is_ok(),
            is_accepted,
            "{serial}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn examples_use_tls_and_sign_in() {
    let files = new_dir();
    let tls = ClientTls {
        plaintext: Plaintext::Accepted,
        ..issue(files.path(), &authority())
    };
    let guarded = Guarded::start(|config| {
        config.listen.tls = ListenTls::Files(tls);
        config.hubs.dynamic = false;
    })
    .await;
    let path = "/api/v1/connect?hub=orders&host=example.org";
    let (status, connect) = guarded
        .ask(Some(&guarded.admin), Method::GET, path, None)
        .await;
    assert_eq!(status, StatusCode::OK, "{connect}");
    let path = "/api/v1/connect?hub=a%0Aexport";
    let (rejected, _) = guarded
        .ask(Some(&guarded.admin), Method::GET, path, None)
        .await;
    assert_eq!(
        rejected,
        StatusCode::BAD_REQUEST,
        "names are part of commands"
    );
    let endpoint = format!("https://example.org:{}", guarded.node.ports().grpc.port);
    assert_eq!(
        connect["connectionString"],
        format!("Endpoint={endpoint};TaskHub=orders;Authentication=ManagedIdentity")
    );
    for snippet in connect["snippets"].as_array().expect("a list") {
        let code = snippet["code"].as_str().expect("a text");
        assert!(
            !code.contains("http://") && !code.contains("{python"),
            "{code}"
        );
        let environment = snippet["environment"].as_str().expect("a text");
        assert!(environment.contains("lh_…"), "{environment}");
        assert!(environment.contains("ca.pem"), "{environment}");
        // These SDKs have no work item filters, so their samples must stay out of the task hub.
        if snippet["language"] == "java" || snippet["language"] == "go" {
            assert!(code.contains("greet-sample") && !code.contains("orders"));
            for command in ["hub create greet-sample", "--hub greet-sample"] {
                assert!(environment.contains(command), "{environment}");
            }
        }
    }
}
