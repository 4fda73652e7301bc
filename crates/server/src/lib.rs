//! One node of Longhaul: configuration, data directory, ports, and the wiring of every other crate.
//!
//! ```text
//! args ─► config ─► node ─┬─► data_dir, hubs          identity of the node, and task hubs
//!                         ├─► wiring of wal, storage, replication, partition, frontend
//!                         ├─► grpc                    the gRPC port for SDKs
//!                         ├─► dashboard               the HTTP API
//!                         └─► http                    the HTTP ports, with probes and metrics
//! ```
//!
//! This crate has no logic for orchestrations. Two nodes can run in one process: only the metrics recorder, the logs
//! and, in the binary, the allocator are global.

pub mod admin;
pub mod args;
mod auth;
mod background;
mod banner;
mod certificate_watch;
mod certificates;
mod clock;
pub mod cluster_init;
mod component_configs;
pub mod config;
pub mod data_dir;
mod demo;
mod descriptors;
mod dev_cluster;
mod external_scaler;
pub mod fault;
pub mod files;
mod findings;
mod formed_settings;
mod full_disk;
pub mod gateway;
mod gauges;
#[cfg(test)]
mod generated_files;
pub mod grpc;
pub mod http;
mod http_api;
mod hub_change;
pub mod hubs;
mod keda_calls;
pub mod kubernetes_credentials;
pub mod listen;
mod long_calls;
pub mod machine;
mod membership;
mod memory;
pub mod node;
mod open_waits;
pub mod ports;
mod process_name;
mod proxy_timeouts;
mod readiness;
mod recent_stats;
mod reclaim;
mod replicas;
pub mod restore;
pub mod restore_command;
pub mod run;
pub mod sdk_service;
pub mod server;
mod service_manager;
pub mod shutdown;
mod tcp_table;
pub mod telemetry;
mod tls;
mod upgrade;
mod wrong_port;
