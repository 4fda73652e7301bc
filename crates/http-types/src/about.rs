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
    /// Id of the cluster: 32 hex digits.
    pub cluster_id: String,
    /// The node that returned this response.
    pub node: NodeName,
    /// Number of partitions among which instances are divided.
    pub partitions: u16,
    /// Whether the server refuses changes over HTTP (`dashboard.read_only`).
    pub read_only: bool,
    /// URL template of the trace viewer; replace `{traceId}` with a trace id.
    pub trace_url: Option<String>,
    /// Whether all data is deleted when the server stops.
    pub ephemeral: bool,
    /// Data directory of the node; absent if the data is ephemeral.
    pub data_dir: Option<String>,
    /// Limits on requests and histories.
    pub limits: Limits,
    /// Address at which SDKs connect.
    pub grpc: GrpcAddress,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeName {
    /// Id of the node.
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

/// Address at which SDKs connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GrpcAddress {
    /// Host as the server binds it: `0.0.0.0` and `::` mean every address of the machine.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Connection string and example programs for a task hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connect {
    /// Connection string, for SDKs that accept one.
    pub connection_string: String,
    /// Endpoint URL that the connection string contains.
    pub endpoint: String,
    /// Task hub that the connection string contains.
    pub hub: String,
    /// One example program for each language.
    pub snippets: Vec<Snippet>,
}

/// An example program.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Snippet {
    /// `dotnet`, `python`, `java`, `javascript`, `go`, `functions` or `cli`.
    pub language: String,
    /// Display name of the language.
    pub title: String,
    /// Commands that install the required packages.
    pub install: Option<String>,
    /// Shell commands that sign the program in and let it trust the server's certificate; absent if it needs none.
    pub environment: Option<String>,
    /// Source code of the example.
    pub code: String,
}

/// Diagnostic data of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Diagnostics {
    /// Effective configuration in the format of the configuration file, without secrets.
    pub config: String,
    /// Metrics in the format of `/metrics`.
    pub metrics: String,
    /// Most recent warnings and errors of the log, oldest first.
    pub log: Vec<String>,
}

/// Log level of a node. It applies until the process ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogLevel {
    /// One level, such as `info`, or levels by module: `info,longhaul_partition=debug`.
    pub level: String,
}
