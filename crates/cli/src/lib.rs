//! The subcommands of `longhaul` that are clients of a running server.
//!
//! ```text
//! arguments ─► target: the server's address ─┬─► operate     nodes, partitions, backups      over the Admin service
//!              session: terminal and clock   ├─► manage      instances, task hubs, workers   over the HTTP API
//!                                            ├─► kubernetes  hooks of pods                   over the API of Kubernetes
//!                                            └─► probe       whether a node is ready         over HTTP
//!                                                  └─► output: table, JSON, YAML …; exit_code
//! ```
//!
//! Each of them has its clap arguments and a `run`, which the binary calls outside any async runtime. Results go
//! to standard output, progress and errors to standard error.

mod clock;
mod contexts;
mod credentials;
pub mod document;
pub mod exit_code;
#[cfg(test)]
mod golden;
pub mod kubernetes;
pub mod local_node;
pub mod manage;
pub mod operate;
mod output;
pub mod probe;
pub mod session;
mod target;
pub mod terminal;
mod text;
mod text_file;
pub mod typed;

pub use credentials::SignInArgs;
pub use output::Output;
pub use target::{COMMON_OPTIONS, InHub, Server, Target, WatchedHub, WatchedTarget};
