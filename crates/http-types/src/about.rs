//! Information about the server, and how programs connect to it.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

/// Identity, limits and addresses of this server.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct About {
    /// `Longhaul`.
    pub product: String,
    /// Release of the server.
    pub version: String,
    /// True for a development build, which is several times slower. Absent otherwise.
    pub unoptimized: Option<bool>,
    /// ID of the cluster: 32 hex digits.
    pub cluster_id: String,
    /// The node that returned this response.
    pub node: NodeName,
    /// Number of partitions that instances are distributed across.
    pub partitions: u16,
    /// Whether the server rejects changes over HTTP (`dashboard.read_only`).
    pub read_only: bool,
    /// URL template of the trace viewer; replace `{traceId}` with a trace ID.
    pub trace_url: Option<String>,
    /// Whether all data is deleted when the server stops.
    pub ephemeral: bool,
    /// Data directory of the node; absent if the data is ephemeral.
    pub data_dir: Option<String>,
    /// Limits on requests and histories.
    pub limits: Limits,
    /// Address that SDKs connect to.
    pub grpc: GrpcAddress,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeName {
    /// ID of the node.
    pub id: u64,
    /// Name of the node.
    pub name: String,
}

/// Limits on requests and histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// Maximum size of one input, output, event or entity state, in bytes.
    pub payload_bytes: u64,
    /// Maximum size of one gRPC message, in bytes.
    pub message_bytes: u64,
    /// Maximum number of events in one history.
    pub history_events: u64,
    /// Maximum size of one history, in bytes.
    pub history_bytes: u64,
}

/// Address that SDKs connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GrpcAddress {
    /// Host that the server binds to. `0.0.0.0` and `::` mean all of the machine's addresses.
    pub host: String,
    /// Port number.
    pub port: u16,
}

/// Connection string and sample applications for a task hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connect {
    /// Connection string, for SDKs that accept one.
    pub connection_string: String,
    /// Endpoint URL that the connection string contains.
    pub endpoint: String,
    /// Task hub that the connection string contains.
    pub hub: String,
    /// One sample application per language.
    pub snippets: Vec<Snippet>,
}

/// A sample application.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Snippet {
    /// `dotnet`, `python`, `java`, `javascript`, `go`, `functions` or `cli`.
    pub language: String,
    /// Display name of the language.
    pub title: String,
    /// Commands that install the required packages.
    pub install: Option<String>,
    /// Shell commands that set up the task hub, authentication and trust in the server's certificate;
    /// absent if the application needs none of these.
    pub environment: Option<String>,
    /// Source code of the example.
    pub code: String,
}

/// Diagnostic data of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Diagnostics {
    /// Effective configuration in configuration file format, without secrets.
    pub config: String,
    /// Metrics in the format of `/metrics`.
    pub metrics: String,
    /// Most recent warnings and errors in the log, oldest first.
    pub log: Vec<String>,
}

/// A node's log level, which applies until the process exits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogLevel {
    /// One level, such as `info`, or levels by module: `info,longhaul_partition=debug`.
    pub level: String,
}
