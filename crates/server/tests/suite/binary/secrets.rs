//! Checks that no secret appears in logs, metrics, responses, diagnostics or the arguments of processes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use longhaul_auth::NewKey;
use serde_json::{Value, json};

use crate::binary::dev::{Dev, longhaul, path_text};

/// At least this many secrets are looked for.
const SECRETS_MIN: usize = 40;

/// A running server, and the secrets that it has been given or has issued, by what they are.
struct Planted {
    dev: Dev,
    admin: String,
    secrets: BTreeMap<String, String>,
    /// Responses that must contain no secret.
    responses: Vec<String>,
}

impl Planted {
    fn plant(&mut self, what: &str, secret: &str) {
        assert!(
            secret.len() >= 12,
            "{what}: {secret:?} could occur by chance"
        );
        let before = self.secrets.insert(what.to_owned(), secret.to_owned());
        assert_eq!(before, None, "{what}");
    }

    /// Sends a request to the dashboard's port, and returns the response with its head.
    fn send(&self, line: &str, headers: &str, body: &str) -> String {
        let address = self.dev.told("Dashboard").trim_start_matches("http://");
        let mut stream = TcpStream::connect(address).expect("listening");
        let length = body.len();
        let request = format!(
            "{line} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}"
        );
        stream.write_all(request.as_bytes()).expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("text");
        response
    }

    fn send_as_admin(&self, line: &str, body: &Value) -> Value {
        let headers = format!(
            "authorization: Bearer {}\r\ncontent-type: application/json\r\n",
            self.admin
        );
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let response = self.send(line, &headers, &body);
        assert!(response.starts_with("HTTP/1.1 20"), "{line}: {response}");
        json_of(&response)
    }

    /// Sends a secret that the server does not accept. The response must not repeat it.
    fn rejected(&mut self, what: &str, secret: &str, line: &str, headers: &str, body: &str) {
        let fill = |text: &str| text.replace("SECRET", secret);
        let response = self.send(&fill(line), &fill(headers), &fill(body));
        assert!(response.starts_with("HTTP/1.1 4"), "{what}: {response}");
        self.plant(what, secret);
        self.responses.push(response);
    }

    /// Has the server create and issue secrets.
    fn issue(&mut self) {
        for role in [
            "reader",
            "worker",
            "client",
            "contributor",
            "operator",
            "admin",
        ] {
            let hubs = if ["operator", "admin"].contains(&role) {
                json!([])
            } else {
                json!(["*"])
            };
            let creation = json!({ "name": role, "role": role, "hubs": hubs });
            let key = self.send_as_admin("POST /api/v1/keys", &creation);
            self.plant(&format!("key of the role {role}"), text(&key["secret"]));
        }
        let rotation = json!({ "overlapSeconds": 60 });
        let key = self.send_as_admin("POST /api/v1/keys/worker/rotate", &rotation);
        self.plant("rotated key", text(&key["secret"]));
        let worker = text(&key["secret"]).to_owned();

        let headers = format!("x-identity-header: {worker}\r\n");
        let token = json_of(&self.send("GET /identity/token?resource=all", &headers, ""));
        self.plant("access token of App Service", text(&token["access_token"]));
        let form = format!("grant_type=client_credentials&client_secret={worker}");
        let kind = "content-type: application/x-www-form-urlencoded\r\n";
        let token = json_of(&self.send("POST /adfs/oauth2/token", kind, &form));
        self.plant("access token of Entra", text(&token["access_token"]));

        let body = json!({ "key": worker }).to_string();
        let response = self.send(
            "POST /api/v1/session",
            "content-type: application/json\r\n",
            &body,
        );
        let cookie = response.split_once("longhaul=").expect("a cookie").1;
        let cookie = cookie.split(';').next().expect("its value").to_owned();
        self.plant("cookie of a session", &cookie);
        let headers = format!("cookie: longhaul={cookie}\r\n");
        let response = self.send("GET /api/v1/hubs", &headers, "");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }

    /// Sends credentials that the server does not know, in each place where a client can put one.
    fn present_unknown_ones(&mut self) {
        const LIST: &str = "GET /api/v1/hubs/default/orchestrations";
        const JSON: &str = "content-type: application/json\r\n";
        const FORM: &str = "content-type: application/x-www-form-urlencoded\r\n";
        const TOKEN: &str = "POST /adfs/oauth2/token";
        let secrets: Vec<String> = (10..14)
            .map(|number| NewKey::from_random([number; 40]).text)
            .chain([
                "lh_unfinished-key-7f3a9".to_owned(),
                "lt_AAECAwQFBgcICQoLDA0ODxAREhM".to_owned(),
                "eyJhbGciOiJub25lIn0.eyJzdWIiOiJwbGFudGVkIn0.c2lnbmF0dXJl".to_owned(),
            ])
            .collect();
        for (number, secret) in secrets.iter().enumerate() {
            let header = "authorization: Bearer SECRET\r\n";
            self.rejected(&format!("bearer {number}"), secret, LIST, header, "");
        }
        let new = |number: u8| NewKey::from_random([number; 40]).text;
        let locations = [
            ("Basic", LIST, "authorization: Basic SECRET\r\n", ""),
            (
                "two headers",
                LIST,
                "authorization: Bearer SECRET\r\nauthorization: Bearer SECRET\r\n",
                "",
            ),
            ("cookie", LIST, "cookie: longhaul=SECRET\r\n", ""),
            (
                "identity header",
                "GET /identity/token",
                "x-identity-header: SECRET\r\n",
                "",
            ),
            (
                "older identity header",
                "GET /identity/token",
                "secret: SECRET\r\n",
                "",
            ),
            (
                "client secret",
                TOKEN,
                FORM,
                "grant_type=client_credentials&client_secret=SECRET",
            ),
            (
                "client assertion",
                TOKEN,
                FORM,
                "grant_type=client_credentials&client_assertion=SECRET",
            ),
            (
                "sign-in form",
                "POST /api/v1/session",
                JSON,
                r#"{"key":"SECRET"}"#,
            ),
            (
                "code of an issuer",
                "GET /sign-in/callback?code=SECRET&state=none",
                "",
                "",
            ),
            (
                "sign-in cookie",
                "GET /sign-in/callback?code=a&state=b",
                "cookie: longhaul-sign-in=SECRET\r\n",
                "",
            ),
        ];
        for (number, (what, line, headers, body)) in (20..).zip(locations) {
            self.rejected(what, &new(number), line, headers, body);
        }
    }

    /// Runs commands with credentials that the server does not know.
    fn run_commands(&mut self) {
        let url = self.dev.told("Dashboard").to_owned();
        let commands: [&[&str]; 4] = [
            &["instance", "list"],
            &["worker", "list"],
            &["auth", "whoami"],
            &[
                "bench",
                "--endpoint",
                &self
                    .dev
                    .told("Connection string")
                    .replace("https://", "http://"),
            ],
        ];
        for (number, args) in (40..).zip(commands) {
            let secret = NewKey::from_random([number; 40]).text;
            let command = longhaul(args)
                .env("LONGHAUL_ENDPOINT", &url)
                .env("LONGHAUL_KEY", &secret)
                .output()
                .expect("runs");
            assert!(!command.status.success(), "{args:?}");
            let text =
                String::from_utf8_lossy(&command.stdout) + String::from_utf8_lossy(&command.stderr);
            self.responses.push(text.into_owned());
            self.plant(
                &format!("key of `longhaul {}`", args[..2].join(" ")),
                &secret,
            );
        }
    }

    /// Starts and changes instances with payloads.
    fn send_payloads(&mut self) {
        const HUB: &str = "/api/v1/hubs/default";
        let payload = |what: &str| format!("payload-of-{what}-5d81f0c2");
        let calls = [
            (
                "input",
                "orchestrations",
                json!({ "name": "Flow", "instanceId": "a", "input": payload("input") }),
            ),
            (
                "event",
                "orchestrations/a/raise-event",
                json!({ "name": "approval", "input": payload("event") }),
            ),
            (
                "suspension",
                "orchestrations/a/suspend",
                json!({ "reason": payload("suspension") }),
            ),
            (
                "termination",
                "orchestrations/a/terminate",
                json!({ "reason": payload("termination") }),
            ),
            (
                "second input",
                "orchestrations",
                json!({ "name": "Flow", "instanceId": "b", "input": payload("second input") }),
            ),
            (
                "cancellation",
                "orchestrations/b/cancel",
                json!({ "reason": payload("cancellation") }),
            ),
            (
                "signal",
                "entities/@counter@a/signal",
                json!({ "operation": "add", "input": payload("signal") }),
            ),
        ];
        for (what, path, body) in calls {
            self.send_as_admin(&format!("POST {HUB}/{path}"), &body);
            self.plant(&format!("payload of a {what}"), &payload(what));
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}"))
}

fn json_of(response: &str) -> Value {
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    assert!(head.starts_with("HTTP/1.1 20"), "{response}");
    let begins = body.find(['{', '[']);
    let body = begins.map_or("null", |at| &body[at..]);
    let mut values = serde_json::Deserializer::from_str(body).into_iter();
    values.next().expect("a value").expect("valid")
}

/// Writes a configuration that uses a secret in each place that accepts one.
fn configure(dir: &Path, planted: &mut BTreeMap<String, String>) -> String {
    let file = |name: &str, text: &str| {
        let path = dir.join(name);
        fs::write(&path, text).expect("written");
        path_text(&path).to_owned()
    };
    let admin = NewKey::from_random([1; 40]).text;
    let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("signed");
    let private_key = certified.signing_key.serialize_pem();
    let client_secret = "client-secret-of-the-dashboard";
    let collector = "password-of-the-collector";
    let admin_file = file("admin.key", &admin);
    let secret_file = file("client.secret", client_secret);
    let certificate = file("server.pem", &certified.cert.pem());
    let key = file("server.key", &private_key);
    let config = format!(
        "[listen]\n\
         tls = {{ certificate = {certificate:?}, key = {key:?}, plaintext = true }}\n\
         [auth]\n\
         anonymous = \"none\"\n\
         audit = \"all\"\n\
         admin_key_file = {admin_file:?}\n\
         issuers = {{ corp = {{ issuer = \"http://127.0.0.1:9\", audience = [\"longhaul\"] }} }}\n\
         sign_in = {{ issuer = \"corp\", client_id = \"longhaul\", client_secret_file = {secret_file:?} }}\n\
         [telemetry]\n\
         otlp_endpoint = \"http://longhaul:{collector}@127.0.0.1:9\"\n"
    );
    let second_line = private_key.lines().nth(1).expect("a PEM file").to_owned();
    planted.extend([
        (
            "client secret of sign_in".to_owned(),
            client_secret.to_owned(),
        ),
        ("password of the collector".to_owned(), collector.to_owned()),
        ("private key of the certificate".to_owned(), second_line),
        ("key of admin_key_file".to_owned(), admin.clone()),
    ]);
    file("longhaul.toml", &config);
    admin
}

/// Runs a command of the command line with the admin key in the environment, and returns its output.
fn output(args: &[&str], url: &str, key: &str) -> String {
    let command = longhaul(args)
        .env("LONGHAUL_ENDPOINT", url)
        .env("LONGHAUL_KEY", key)
        .output()
        .expect("runs");
    let text = String::from_utf8_lossy(&command.stdout) + String::from_utf8_lossy(&command.stderr);
    assert!(command.status.success(), "{args:?}: {text}");
    text.into_owned()
}

#[test]
fn secrets_appear_nowhere() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut secrets = BTreeMap::new();
    let admin = configure(dir.path(), &mut secrets);
    let config = dir.path().join("longhaul.toml");
    let log = dir.path().join("log");
    let mut command = longhaul(&["dev", "--port", "0", "--dashboard-port", "0"]);
    command
        .args([
            "--ephemeral",
            "--log-level",
            "trace",
            "--log-format",
            "json",
            "--config",
        ])
        .arg(&config)
        .stderr(File::create(&log).expect("created"));
    let mut planted = Planted {
        dev: Dev::ready(&mut command),
        admin: admin.clone(),
        secrets,
        responses: Vec::new(),
    };
    planted.issue();
    planted.present_unknown_ones();
    planted.run_commands();
    planted.send_payloads();
    assert!(
        planted.secrets.len() >= SECRETS_MIN,
        "{}",
        planted.secrets.len()
    );

    let url = planted.dev.told("Dashboard").to_owned();
    let arguments = |id: u32| fs::read_to_string(format!("/proc/{id}/cmdline")).expect("it runs");
    let mut waiting = longhaul(&["auth", "check", "-"]);
    let mut waiting = waiting
        .stdin(Stdio::piped())
        .env("LONGHAUL_KEY", &admin)
        .spawn()
        .expect("runs");
    let seen = BTreeMap::from([
        ("arguments of the server", arguments(planted.dev.child.id())),
        ("arguments of a command", arguments(waiting.id())),
        (
            "metrics",
            planted.send(
                "GET /metrics",
                &format!("authorization: Bearer {admin}\r\n"),
                "",
            ),
        ),
        ("responses", planted.responses.concat()),
        (
            "list of keys",
            planted
                .send_as_admin("GET /api/v1/keys", &Value::Null)
                .to_string(),
        ),
        ("bundle", output(&["debug", "bundle"], &url, &admin)),
        (
            "configuration",
            output(
                &["config", "show", "--config", path_text(&config)],
                &url,
                &admin,
            ),
        ),
        ("log", fs::read_to_string(&log).expect("written")),
    ]);
    drop(waiting.stdin.take());
    waiting.wait().expect("it ends");
    assert!(seen["log"].contains("longhaul::audit") && seen["log"].contains("TRACE"));
    let mut found = Vec::new();
    for (location, text) in &seen {
        for (what, secret) in &planted.secrets {
            if let Some(at) = text.find(secret) {
                let line = text[..at].rfind('\n').map_or(0, |end| end + 1);
                let end = text[at..].find('\n').map_or(text.len(), |end| at + end);
                let line = text[line..end].chars().take(400).collect::<String>();
                found.push(format!("{location}: {what}: {line}"));
            }
        }
    }
    assert!(found.is_empty(), "secrets appear in\n{}", found.join("\n"));
}
