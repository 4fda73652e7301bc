//! Deterministic simulation of a cluster: several real nodes, each on a simulated machine, and a
//! network between them with delays, cuts and links that break.
//!
//! ```text
//!   seed ─► plan ─► Simulation ─ runs in small steps ────┬─ Net          links, delays, cuts
//!                       │                                ├─ Host ─ Process  (a runtime each)
//!                       └─ nemesis, operator, clients    └─ Host ─ Process
//! ```
//!
//! The nodes form their cluster, and its controller places the replicas. The nemesis injects faults, and has the operator
//! add and remove nodes. Then the faults end, everything has to come to rest, and all replicas have to be equal.

mod backups;
mod bucket;
mod cancellations;
mod costs;
mod host;
mod long_faults;
mod long_plan;
mod nemesis;
mod network;
mod operator;
mod peer_port;
mod placement;
mod plan;
mod planned_restarts;
mod process;
mod queue_settings;
mod quiescence;
mod schedules;
mod simulation;
mod task_queues;
mod tenants;
mod upgrade;
mod waiting_work;

pub use backups::{loses_objects, run_with_backup, sets_clocks_often};
pub use cancellations::run_with_cancellations;
pub use costs::{Costs, costs};
pub use long_faults::run_long;
pub use long_plan::{LongFault, is_single_node};
pub use plan::Trouble;
pub use planned_restarts::repeats_in_restarts;
pub use schedules::run_with_schedules;
pub use simulation::{has_trouble, run, run_with_mismatches, run_without_tokens};
pub use task_queues::{Counted, run_limited};
pub use tenants::{run_with_tenants, run_with_unordered_tenants};
pub use upgrade::run_with_old_data;
