//! Tells commands how to reach the node in the same container or on the same machine.
//!
//! The node writes the file that `LONGHAUL_NODE_FILE` names. The image and the systemd service set that variable.

use std::path::PathBuf;

use longhaul_client::Endpoint;
use serde::{Deserialize, Serialize};

use crate::credentials;

/// The variable with the path of the file.
pub const VARIABLE: &str = "LONGHAUL_NODE_FILE";

/// The file of the systemd service.
const OF_SERVICE: &str = "/run/longhaul/node.json";

/// The content of the file. It has no secrets, and only those who can read the key file get the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalNode {
    /// URL of the gRPC port.
    pub endpoint: String,
    /// File with the admin key.
    pub key_file: Option<PathBuf>,
    /// PEM file with the authority to trust.
    pub ca: Option<PathBuf>,
}

impl LocalNode {
    /// Reads the file; `None` if no node has written one that this user can read.
    pub(crate) fn find() -> Option<Self> {
        let path = std::env::var_os(VARIABLE).unwrap_or_else(|| OF_SERVICE.into());
        serde_json::from_slice(&std::fs::read(path).ok()?).ok()
    }

    /// Adds the key and the authority that the user has not chosen, if the endpoint is that of this node.
    pub(crate) fn complete(&self, mut endpoint: Endpoint) -> Endpoint {
        if endpoint.url() != self.endpoint {
            return endpoint;
        }
        // The node's user must not be able to make root send it any other file.
        let is_key = |it: &String| longhaul_auth::KeyId::of_key(it).is_ok();
        let key = self
            .key_file
            .as_deref()
            .and_then(|it| credentials::of_file(it).ok());
        if let Some(key) = key.filter(|it| is_key(it) && endpoint.credential().is_none()) {
            endpoint = endpoint.with_credential(key);
        }
        let ca = self
            .ca
            .as_deref()
            .and_then(|it| credentials::authorities_in(it).ok());
        match ca.filter(|_| endpoint.authorities().is_none()) {
            Some(ca) => endpoint.with_authorities(ca),
            None => endpoint,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_api_key_is_sent_and_only_to_the_node_itself() {
        let dir = tempfile::tempdir().expect("a directory");
        let key = longhaul_auth::NewKey::from_random([1; 40]).text;
        let node = LocalNode {
            endpoint: "http://localhost:9000".to_owned(),
            key_file: Some(dir.path().join("admin.key")),
            ca: None,
        };
        for (content, url, sent) in [
            (&*key, "http://localhost:9000", Some(&*key)),
            (&*key, "http://localhost:8080", None),
            ("a password", "http://localhost:9000", None),
        ] {
            std::fs::write(dir.path().join("admin.key"), content).expect("written");
            assert_eq!(
                node.complete(url.parse().expect("valid")).credential(),
                sent,
                "{url}"
            );
        }
    }
}
