//! The configuration of a node, composed of defaults, a file, the environment and flags.
//!
//! ```text
//! flags  >  LONGHAUL_SECTION__KEY  >  file  >  defaults of `server` or `dev`
//! ```
//!
//! Each key has one entry in `settings.rs`, from which everything else about it is derived.

mod access;
mod address;
mod auth;
mod backup;
mod client_tls;
mod cluster;
mod dashboard;
mod document;
mod keys;
mod limit;
mod misspelt;
mod otel;
mod problem;
mod release;
mod removed;
mod retention;
mod settings;
mod sources;
mod tables;
pub mod text_file;
mod validate;
mod value;

#[cfg(test)]
mod tests;

use longhaul_auth::Role;

pub use access::Restriction;
pub use address::{InvalidAddress, ListenAddress, OptionalAddress};
pub use auth::{Anonymous, Audit, Grants, Issuer, Issuers, OptionalFile, SignIn};
pub use backup::{BucketOptions, OptionalUrl};
pub use client_tls::{ClientTls, ListenTls, Plaintext};
pub use cluster::{Label, OptionalListenAddress, OptionalTls, Peer, Tls, partitions_for};
pub use dashboard::{HostNames, TraceUrl};
pub use document::changes;
pub use document::{MANUAL_URL, default_file, reference_page, schema, with_relative_links};
pub use longhaul_types::Release;
pub use problem::{ConfigError, Problem};
pub use retention::AGE_MAX;
pub use retention::{Age, HubAges, OwnAge};
pub use settings::*;
pub use sources::{Loaded, Origin};
pub use tables::OptionalTable;
pub use value::Value;
pub use value::{ByteCount, LogFormat, LogLevel, MemorySize, OtlpEndpoint, OtlpProtocol};

/// Returns whether an environment variable is read as a setting.
#[must_use]
pub fn is_ours(variable: &str) -> bool {
    variable.starts_with(keys::VARIABLE_PREFIX)
        || variable == keys::RUST_LOG
        || otel::is_read(variable)
        || keys::ALIASES.iter().any(|(name, _)| *name == variable)
}

impl Config {
    /// Returns the configuration without passwords, for diagnostics. Only URLs and the options of the bucket can contain one.
    pub fn without_secrets(&self) -> Self {
        let mut config = self.clone();
        config.backup.hide_secrets();
        if let OtlpEndpoint::Url(url) = &mut config.telemetry.otlp_endpoint
            && let Some((scheme, rest)) = url.split_once("://")
            && let Some((_, host)) = rest.rsplit_once('@')
        {
            *url = format!("{scheme}://***@{host}");
        }
        config.dashboard.trace_url.hide_secrets();
        config
    }

    /// Returns whether the node is configured to work with other nodes.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        !self.cluster.peers.is_empty() || self.listen.peers.as_ref().is_some()
    }

    /// Returns the name of this node: `cluster.name`, or else the host name.
    #[must_use]
    pub fn node_name(&self) -> String {
        self.cluster.name.0.clone().unwrap_or_else(|| {
            let host = rustix::system::uname();
            host.nodename().to_string_lossy().into_owned()
        })
    }

    /// Returns the address to listen on for other nodes: `listen.peers`, or else this node's address in
    /// `cluster.peers`.
    #[must_use]
    pub fn peers_address(&self) -> Option<ListenAddress> {
        let listed = || self.listed().map(|peer| peer.address.clone());
        self.listen.peers.as_ref().cloned().or_else(listed)
    }

    /// Returns this node's entry in `cluster.peers`.
    #[must_use]
    pub fn listed(&self) -> Option<&Peer> {
        let name = self.node_name();
        self.cluster.peers.iter().find(|peer| peer.name == name)
    }

    /// Returns the defaults of `longhaul dev`. They differ from those of `longhaul server`: task hubs are created on
    /// first use, clients may create and delete them, there are 4 partitions and no separate port for metrics, callers need
    /// not sign in, and logs are text.
    #[must_use]
    pub fn dev() -> Self {
        let mut config = Self::server();
        config.cluster.partitions = 4;
        config.hubs.dynamic = true;
        config.hubs.manage_over_rpc = true;
        config.listen.metrics = OptionalAddress::Off;
        config.auth.anonymous = Anonymous::As(Role::Admin);
        config.telemetry.log_format = LogFormat::Text;
        config
    }
}
