//! One node of a cluster, without ports for clients.
//!
//! ```text
//! DataDir    ─┐                    ┌─► membership      forms or joins the cluster, and follows its catalog
//! Machine    ─┤                    ├─► files           the write-ahead log and the state
//! PeerPort   ─┼─► Node::start ─────┼─► replicas        starts and removes partitions as the catalog says
//! Components ─┘                    ├─► hubs            the task hubs
//!                                  ├─► backup          copies the logs that it leads to a bucket
//!                                  └─► background      retention, erasing, the scrub, held logs, and the reserve on the disk
//! rejoin                           replaces a damaged data directory with data from the other nodes
//! restore                          fills a data directory from a backup
//! standby                          follows a bucket, and becomes such a directory when it is promoted
//! recover                          fills one from the last replicas of a cluster
//! ```
//!
//! Files, store, links, clock and randomness are arguments, so the simulation starts the same node as a server.
//! Several nodes can run in one process: only the recorder of metrics and the logs are global.

mod background;
pub mod backup;
mod clock;
pub mod component_configs;
mod damage;
pub mod data_dir;
pub mod descriptors;
mod disk;
mod error_text;
pub mod fault;
mod files;
pub mod findings;
pub mod formats;
pub mod formed_settings;
mod full_disk;
pub mod gauges;
mod held_logs;
pub mod hubs;
mod leader_ops;
mod machine;
pub mod membership;
pub mod memory;
mod node;
mod other_peers;
pub mod peer_port;
pub mod readiness;
mod reclaim;
pub mod recover;
pub mod rejoin;
mod replicas;
pub mod restore;
pub mod scrub;
pub mod seal;
pub mod second_cluster;
pub mod standby;
pub mod storage_health;
mod stored_leases;
pub mod strangers;
mod upgrade;

pub use component_configs::{Components, RETRY_TIMEOUT};
pub use disk::Disk;
pub use error_text::error_text;
pub use files::DataLocation;
pub use machine::Machine;
pub use membership::Endpoints;
pub use node::{Node, NodeSetup};
