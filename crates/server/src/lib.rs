//! The binary `longhaul`: its arguments, its commands, and the assembly of a server.
//!
//! ```text
//! args ─► run ─► server ─┬─► longhaul_gateway     ports, TLS and sign-in
//!                        ├─► longhaul_node        data directory, membership and replicas
//!                        ├─► longhaul_admin       services for operators and autoscalers
//!                        └─► http_api             the HTTP API, from `longhaul_http_api`
//! ```
//!
//! Two servers can run in one process: only the metrics recorder, the logs and, in the binary, the allocator are global.

pub mod args;
mod banner;
mod certificates;
pub mod cluster_init;
pub mod config_command;
mod demo;
mod dev_cluster;
mod dev_command;
mod generated_credentials;
#[cfg(test)]
mod generated_files;
mod http_api;
mod hub_change;
pub mod invocation;
pub mod kubernetes_credentials;
mod node_file;
mod other_clusters;
pub mod recover_command;
pub mod restore_command;
pub mod run;
pub mod server;
mod service_manager;
pub mod shutdown;
pub mod standby_command;
