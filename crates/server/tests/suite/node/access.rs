//! Tests of who may do what on a running node: every call with every role, and credentials of every kind.

mod audit;
mod calls;
mod credentials;
mod isolation;
mod issuer;
mod lifetimes;
mod on_call;
mod scaling;
mod sign_in;
mod streams;
mod task_hubs;
mod tls;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use longhaul_auth::NewKey;
use longhaul_client::{BackendClient, CallError, Client, Endpoint, WorkItemStream};
use longhaul_config::{Anonymous, Config, OptionalFile};
use longhaul_proto::sidecar::CreateInstanceRequest;
use longhaul_server::server::Server;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::node::support::{dashboard_port, new_dir, start, until};

/// A node that asks callers to sign in, with its admin key.
struct Guarded {
    node: Server,
    admin: String,
    _dir: TempDir,
}

impl Guarded {
    async fn start(change: impl FnOnce(&mut Config)) -> Self {
        Self::start_in(new_dir(), change).await
    }

    async fn start_in(dir: TempDir, change: impl FnOnce(&mut Config)) -> Self {
        let admin = NewKey::from_random([9; 40]).text;
        let file = dir.path().join("admin.key");
        std::fs::write(&file, format!("{admin}\n")).expect("written");
        let node = start(&dir, |config| {
            config.auth.anonymous = Anonymous::Nothing;
            config.auth.admin_key_file = OptionalFile(Some(file));
            change(config);
        });
        Self {
            node: node.await.expect("starts"),
            admin,
            _dir: dir,
        }
    }

    /// Sends a request to the dashboard's port, and returns status and body.
    async fn ask(
        &self,
        credential: Option<&str>,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> (StatusCode, Value) {
        let mut headers = HeaderMap::new();
        if let Some(credential) = credential {
            let value = format!("Bearer {credential}").parse().expect("a header");
            headers.insert(header::AUTHORIZATION, value);
        }
        let (head, body) = self.send(method, path, headers, body).await;
        (head.status, body)
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Option<Value>,
    ) -> (http::response::Parts, Value) {
        let body = body.map(|body| Bytes::from(body.to_string()));
        self.send_bytes(method, path, headers, body.unwrap_or_default())
            .await
    }

    async fn send_bytes(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> (http::response::Parts, Value) {
        let stream = TcpStream::connect(("127.0.0.1", dashboard_port(&self.node))).await;
        let io = TokioIo::new(stream.expect("listening"));
        let (mut requests, connection) = http1::handshake(io).await.expect("HTTP/1");
        tokio::spawn(connection);
        let mut request = Request::new(Full::new(body));
        (*request.method_mut(), *request.uri_mut()) = (method, path.parse().expect("a path"));
        let sent = request.headers_mut();
        sent.insert(header::HOST, "localhost".parse().expect("a header"));
        sent.insert(
            header::CONTENT_TYPE,
            "application/json".parse().expect("a header"),
        );
        sent.extend(headers);
        let response = requests.send_request(request).await.expect("a response");
        let (head, body) = response.into_parts();
        let is_endless = head
            .headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|it| it == "text/event-stream");
        if is_endless {
            return (head, Value::Null);
        }
        let body = body.collect().await.expect("whole").to_bytes();
        let text = || Value::String(String::from_utf8_lossy(&body).into_owned());
        (
            head,
            serde_json::from_slice(&body).unwrap_or_else(|_| text()),
        )
    }

    /// Sends a form to the dashboard's port.
    async fn form(&self, path: &str, form: &str) -> (http::response::Parts, Value) {
        let mut headers = HeaderMap::new();
        let kind = "application/x-www-form-urlencoded"
            .parse()
            .expect("a header");
        headers.insert(header::CONTENT_TYPE, kind);
        self.send_bytes(Method::POST, path, headers, Bytes::from(form.to_owned()))
            .await
    }

    /// Creates a key, and returns its secret.
    async fn key(&self, name: &str, role: &str, hubs: &[&str], seconds: Option<u64>) -> String {
        let creation = json!({
            "name": name, "role": role, "hubs": hubs, "expiresInSeconds": seconds,
        });
        let created = self.ask(
            Some(&self.admin),
            Method::POST,
            "/api/v1/keys",
            Some(creation),
        );
        let (status, created) = created.await;
        assert_eq!(status, StatusCode::OK, "{created}");
        created["secret"].as_str().expect("a secret").to_owned()
    }

    fn endpoint(&self, credential: &str, hub: &str) -> Endpoint {
        let url = format!("http://127.0.0.1:{}", self.node.ports().grpc.port);
        Endpoint::new(&url)
            .expect("valid")
            .with_task_hub(hub)
            .with_credential(credential)
    }

    /// Connects a client with a credential to a task hub.
    async fn client(&self, credential: &str, hub: &str) -> Client {
        Client::connect(&self.endpoint(credential, hub))
            .await
            .expect("listening")
    }

    /// The same for the service of Durable Functions.
    async fn backend(&self, credential: &str, hub: &str) -> BackendClient {
        self.client(credential, hub).await.backend()
    }

    /// Sends a request with the admin key, and returns the body of its successful response.
    async fn as_admin(&self, method: Method, path: &str, body: Value) -> Value {
        let (status, response) = self.ask(Some(&self.admin), method, path, Some(body)).await;
        assert!(status.is_success(), "{path}: {response}");
        response
    }

    /// Sends a request of a browser that has this cookie.
    async fn browse(
        &self,
        cookie: &str,
        method: Method,
        path: &str,
    ) -> (http::response::Parts, Value) {
        self.send(method, path, one_header("cookie", cookie), None)
            .await
    }

    /// Signs in to the dashboard with a key or a token, and returns the cookie.
    async fn session(&self, credential: &str) -> Option<String> {
        let request = json!({ "key": credential });
        cookie_of(
            &self
                .send(
                    Method::POST,
                    "/api/v1/session",
                    HeaderMap::new(),
                    Some(request),
                )
                .await
                .0,
        )
    }

    /// Exchanges a key or a token for an access token, as a workload identity does.
    async fn access_token(&self, assertion: &str) -> Option<String> {
        let form =
            format!("grant_type=client_credentials&client_id=a&client_assertion={assertion}");
        let (head, response) = self.form("/adfs/oauth2/token", &form).await;
        assert_eq!(head.headers[header::CACHE_CONTROL], "no-store");
        response["access_token"].as_str().map(str::to_owned)
    }
}

fn one_header(name: &'static str, value: &str) -> HeaderMap {
    HeaderMap::from_iter([(
        header::HeaderName::from_static(name),
        value.parse().expect("a header"),
    )])
}

/// Returns the first cookie that a response sets, without its attributes.
fn cookie_of(head: &http::response::Parts) -> Option<String> {
    let cookie = head
        .headers
        .get(header::SET_COOKIE)?
        .to_str()
        .expect("text");
    cookie.split(';').next().map(str::to_owned)
}

/// Returns the error with which a work stream ends.
async fn end_of(mut stream: WorkItemStream) -> CallError {
    loop {
        match stream.next().await {
            Ok(Some(_)) => {}
            ended => return ended.expect_err("no regular end"),
        }
    }
}

/// Starts an orchestration with this id.
async fn start_instance(client: &Client, id: &str) -> Result<String, CallError> {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Flow".to_owned(),
        ..CreateInstanceRequest::default()
    };
    client.start(request).await
}
