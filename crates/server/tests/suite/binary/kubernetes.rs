//! Tests of the hooks of pods, against a small API server with TLS.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path as UrlPath, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Json;
use axum::routing::{get, post};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use rcgen::{CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::binary::dev::{Dev, longhaul, path_text};

const TOKEN: &str = "token-of-the-pod";

/// How long a pod waits until its Service sends no more calls.
const SERVICE_DELAY: Duration = Duration::from_secs(4);

/// The objects of the API server, by kind and name.
type Objects = Arc<Mutex<BTreeMap<(String, String), Value>>>;

/// An API server, and the files of a service account for it.
struct ApiServer {
    url: String,
    account: TempDir,
    objects: Objects,
}

type Reply = (StatusCode, Json<Value>);

fn rejection(status: StatusCode, message: &str) -> Reply {
    let body = json!({ "kind": "Status", "status": "Failure", "message": message });
    (status, Json(body))
}

/// Returns the object as it is after a change, with its next version.
fn stored(mut object: Value) -> Value {
    let version = object["metadata"]["resourceVersion"].as_str();
    let version: u32 = version.map_or(0, |it| it.parse().expect("a number"));
    object["metadata"]["resourceVersion"] = json!((version + 1).to_string());
    object
}

/// Changes `value` as RFC 7396 describes it.
fn merge(value: &mut Value, patch: Value) {
    let (Value::Object(fields), Value::Object(changes)) = (&mut *value, &patch) else {
        *value = patch;
        return;
    };
    for (name, change) in changes {
        if change.is_null() {
            fields.remove(name);
            continue;
        }
        merge(
            fields.entry(name.clone()).or_insert(Value::Null),
            change.clone(),
        );
    }
}

async fn read(State(objects): State<Objects>, UrlPath(key): UrlPath<(String, String)>) -> Reply {
    match objects.lock().expect("not poisoned").get(&key) {
        Some(object) => (StatusCode::OK, Json(object.clone())),
        None => rejection(StatusCode::NOT_FOUND, "not found"),
    }
}

async fn create(
    State(objects): State<Objects>,
    UrlPath(kind): UrlPath<String>,
    Json(object): Json<Value>,
) -> Reply {
    let name = object["metadata"]["name"].as_str().expect("a name");
    let key = (kind, name.to_owned());
    let mut objects = objects.lock().expect("not poisoned");
    if objects.contains_key(&key) {
        return rejection(StatusCode::CONFLICT, "already exists");
    }
    objects.insert(key, stored(object.clone()));
    (StatusCode::CREATED, Json(object))
}

async fn patch(
    State(objects): State<Objects>,
    UrlPath(key): UrlPath<(String, String)>,
    headers: HeaderMap,
    change: String,
) -> Reply {
    assert_eq!(headers["content-type"], "application/merge-patch+json");
    let change: Value = serde_json::from_str(&change).expect("JSON");
    let mut objects = objects.lock().expect("not poisoned");
    let object = objects.get_mut(&key).expect("it was read before");
    if change["metadata"]["resourceVersion"] != object["metadata"]["resourceVersion"] {
        return rejection(StatusCode::CONFLICT, "the object has been modified");
    }
    merge(object, change);
    *object = stored(object.take());
    (StatusCode::OK, Json(object.clone()))
}

impl ApiServer {
    async fn start() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let authority = CertifiedIssuer::self_signed(params, key).expect("signed");
        let key = KeyPair::generate().expect("a key");
        // Pods reach the API server under an address.
        let params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("valid");
        let certificate = params.signed_by(&key, &authority).expect("signed");
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::try_from(key.serialize_der()).expect("a key"),
            );
        let acceptor = TlsAcceptor::from(Arc::new(config.expect("they match")));

        let objects = Objects::default();
        let routes = Router::new()
            .route("/api/v1/namespaces/shop/{kind}", post(create))
            .route(
                "/api/v1/namespaces/shop/{kind}/{name}",
                get(read).patch(patch),
            )
            .route("/apis/apps/v1/namespaces/shop/{kind}/{name}", get(read))
            .with_state(objects.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("https://{}", listener.local_addr().expect("bound"));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, routes) = (acceptor.clone(), routes.clone());
                tokio::spawn(async move {
                    let stream = TokioIo::new(acceptor.accept(stream).await.expect("TLS"));
                    let service = TowerToHyperService::new(routes);
                    let builder = Builder::new(TokioExecutor::new());
                    // Fails if the client closes the connection.
                    drop(builder.serve_connection(stream, service).await);
                });
            }
        });

        let account = tempfile::tempdir().expect("a directory");
        let write = |name: &str, text: &str| std::fs::write(account.path().join(name), text);
        write("ca.crt", &authority.pem()).expect("written");
        write("token", TOKEN).expect("written");
        write("namespace", "shop").expect("written");
        Self {
            url,
            account,
            objects,
        }
    }

    fn put(&self, kind: &str, name: &str, object: Value) {
        let key = (kind.to_owned(), name.to_owned());
        let mut objects = self.objects.lock().expect("not poisoned");
        objects.insert(key, stored(object));
    }

    fn secret(&self) -> Value {
        let key = ("secrets".to_owned(), "longhaul".to_owned());
        self.objects.lock().expect("not poisoned")[&key].clone()
    }

    /// Runs `longhaul kubernetes` with these arguments.
    async fn run(&self, args: &[&str]) -> Output {
        let account = path_text(self.account.path());
        let mut command = longhaul(&["kubernetes"]);
        command.args(args);
        command.args(["--api-server", &self.url, "--service-account", account]);
        let run = tokio::task::spawn_blocking(move || command.output());
        run.await.expect("it does not panic").expect("runs")
    }
}

/// Returns the decoded values of a Secret.
fn values(secret: &Value) -> BTreeMap<String, String> {
    let data = secret["data"].as_object().expect("values");
    let values = data.iter().map(|(key, value)| {
        let value = STANDARD.decode(value.as_str().expect("text"));
        let value = String::from_utf8(value.expect("base64")).expect("text");
        (key.clone(), value)
    });
    values.collect()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("text")
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_are_created_once_and_renewed() {
    let api = ApiServer::start().await;
    let run = async |more: &[&str], code: i32, says: &str| {
        let args = [&["credentials", "--secret", "longhaul"], more].concat();
        let ended = api.run(&args).await;
        let said = text(&ended.stdout) + &text(&ended.stderr);
        assert_eq!(ended.status.code(), Some(code), "{said}");
        assert!(said.contains(says), "{said}");
        for (key, secret) in values(&api.secret()) {
            let shown = secret
                .lines()
                .any(|line| line.len() > 16 && said.contains(line));
            assert!(!shown, "{key} is printed: {said}");
        }
    };
    run(
        &["--dns", "longhaul.shop.svc"],
        0,
        "created the Secret longhaul",
    )
    .await;
    let first = values(&api.secret());
    let keys: Vec<&str> = first.keys().map(String::as_str).collect();
    assert_eq!(
        keys,
        [
            "admin.key",
            "ca.crt",
            "ca.key",
            "metrics.key",
            "tls.crt",
            "tls.key"
        ]
    );

    run(&[], 0, "is complete").await;
    assert_eq!(values(&api.secret()), first);

    run(
        &["--dns", "longhaul.example"],
        0,
        "it lacks the name longhaul.example",
    )
    .await;
    let second = values(&api.secret());
    for (key, value) in &second {
        let stays = !key.starts_with("tls.");
        assert_eq!(first[key] == *value, stays, "{key}");
    }
    check_that_nodes_use(&second);

    let mut incomplete = api.secret();
    incomplete["data"]["admin.key"] = json!("");
    api.put("secrets", "longhaul", incomplete);
    run(&[], 1, "admin.key is missing").await;
}

/// Checks that a node accepts the files of the Secret.
#[track_caller]
fn check_that_nodes_use(values: &BTreeMap<String, String>) {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    for (name, value) in values {
        std::fs::write(path(name), value).expect("written");
    }
    let (certificate, key, authorities) = (path("tls.crt"), path("tls.key"), path("ca.crt"));
    let config = format!(
        "[cluster]\n\
         name = \"n1\"\n\
         peers = [\"n1=a:8081\", \"n2=b:8081\", \"n3=c:8081\"]\n\
         tls = {{ certificate = {certificate:?}, key = {key:?}, authorities = {authorities:?}, name = \"nodes.longhaul\" }}\n\
         [auth]\n\
         anonymous = \"none\"\n\
         admin_key_file = {:?}\n",
        path("admin.key")
    );
    std::fs::write(path("longhaul.toml"), config).expect("written");
    let checked = longhaul(&["config", "check", "--config", &path("longhaul.toml")]).output();
    let checked = checked.expect("runs");
    assert!(checked.status.success(), "{}", text(&checked.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_returns_waits_for_its_service() {
    let api = ApiServer::start().await;
    api.put(
        "statefulsets",
        "longhaul",
        json!({ "spec": { "replicas": 3 } }),
    );
    let began = Instant::now();
    let ended = api
        .run(&["leave", "--stateful-set", "longhaul", "--pod", "longhaul-2"])
        .await;
    let said = text(&ended.stderr);
    assert_eq!(ended.status.code(), Some(0), "{said}");
    assert!(said.contains("keeps its data"), "{said}");
    assert!(began.elapsed() >= SERVICE_DELAY, "{:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_does_not_return_leaves_its_cluster() {
    let api = ApiServer::start().await;
    // The nodes of `longhaul dev` are named node-1 to node-4.
    let three = json!({ "spec": { "replicas": 3, "ordinals": { "start": 1 } } });
    api.put("statefulsets", "node", three);
    let dir = tempfile::tempdir().expect("a directory");
    let dev = start_cluster(dir.path()).await;
    let endpoint = |node: &str| dev.told(node).to_owned();
    let (first, last) = (endpoint("node-1"), endpoint("node-4"));
    let leave = |pod: &'static str, endpoint: String| {
        let api = &api;
        async move {
            let args = ["leave", "--stateful-set", "node", "--pod", pod];
            let ended = api
                .run(&[&args[..], &["--endpoint", &endpoint]].concat())
                .await;
            let said = text(&ended.stderr);
            assert_eq!(ended.status.code(), Some(0), "{said}");
            said
        }
    };
    let said = leave("node-4", last).await;
    assert!(said.contains("node-4 leaves the cluster"), "{said}");
    assert!(said.contains("node-4 has left the cluster"), "{said}");
    let nodes = longhaul(&["node", "list", "-o", "name", "--endpoint", &first]).output();
    assert_eq!(
        text(&nodes.expect("runs").stdout),
        "node-1\nnode-2\nnode-3\n"
    );

    // Three nodes are needed for three replicas.
    api.put(
        "statefulsets",
        "node",
        json!({ "spec": { "replicas": 2, "ordinals": { "start": 1 } } }),
    );
    let said = leave("node-3", first).await;
    assert!(said.contains("each partition has 3 replicas"), "{said}");
}

async fn start_cluster(data: &Path) -> Dev {
    let mut command = longhaul(&[
        "dev",
        "--nodes",
        "4",
        "--port",
        "0",
        "--dashboard-port",
        "0",
    ]);
    command.arg("--data").arg(data).stderr(Stdio::null());
    let start = tokio::task::spawn_blocking(move || Dev::ready(&mut command));
    start.await.expect("it is ready")
}
