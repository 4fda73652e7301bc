//! The headers of every call: task hub, user agent and worker id.

use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;
use std::{env, fs, process};

use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue, MetadataMap};

use crate::endpoint::{Endpoint, InvalidEndpoint};

const TEXT_CHARS_MAX: usize = 1_000;
const WORKER_ID: &str = "workerid";
/// Keeps the end of a generated worker id, which makes it unique, within what servers store of it.
const HOST_CHARS_MAX: usize = 63;

/// Headers prepared once and copied into every request.
#[derive(Debug, Clone)]
pub(crate) struct Identity(MetadataMap);

impl Identity {
    pub(crate) fn of(endpoint: &Endpoint) -> Result<Self, InvalidEndpoint> {
        let mut headers = MetadataMap::new();
        headers.insert("taskhub", header("task hub", endpoint.task_hub())?);
        headers.insert("x-user-agent", header("user agent", endpoint.user_agent())?);
        if let Some(credential) = endpoint.credential_or_variable(env::var("IDENTITY_HEADER").ok())
        {
            let value = format!("Bearer {credential}").parse();
            // The text of the credential must not be part of the error.
            let mut value: AsciiMetadataValue = value.map_err(|_| InvalidEndpoint::HeaderText {
                field: "credential",
                text: "…".to_owned(),
            })?;
            value.set_sensitive(true);
            headers.insert("authorization", value);
        }
        if let Some(worker_id) = endpoint.worker_id() {
            headers.insert(WORKER_ID, header("worker id", worker_id)?);
        }
        Ok(Self(headers))
    }

    /// Generates a worker id, unless there is one.
    pub(crate) fn ensure_worker_id(&mut self) {
        if !self.0.contains_key(WORKER_ID) {
            let id = new_worker_id().parse().expect("it is printable ASCII");
            self.0.insert(WORKER_ID, id);
        }
    }

    /// Adds a binary header with the beginning of a text. Servers and proxies reject calls with long headers.
    pub(crate) fn add_text(&mut self, name: &'static str, text: &str) {
        let text: String = text.chars().take(TEXT_CHARS_MAX).collect();
        self.0
            .insert_bin(name, BinaryMetadataValue::from_bytes(text.as_bytes()));
    }

    pub(crate) fn request<M>(&self, message: M) -> tonic::Request<M> {
        tonic::Request::from_parts(self.0.clone(), tonic::Extensions::default(), message)
    }
}

/// Returns `host,process,random`, as the official SDKs do. A restarted container often has the same host and process.
fn new_worker_id() -> String {
    let host = env::var("HOSTNAME")
        .or_else(|_| env::var("COMPUTERNAME"))
        .ok();
    let host = host.or_else(|| fs::read_to_string("/etc/hostname").ok());
    let host = host.as_deref().unwrap_or("unknown").chars();
    let host: String = host
        .filter(char::is_ascii_graphic)
        .take(HOST_CHARS_MAX)
        .collect();
    let random = RandomState::new().hash_one(SystemTime::now());
    format!("{host},{},{random:016x}", process::id())
}

fn header(field: &'static str, text: &str) -> Result<AsciiMetadataValue, InvalidEndpoint> {
    text.parse().map_err(|_| InvalidEndpoint::HeaderText {
        field,
        text: text.to_owned(),
    })
}
