//! Task queues: their definitions, and limits that hold for the whole cluster. Pure: time is an argument.
//!
//! ```text
//!   leader of each partition                                    leader of one partition for each task hub
//!   select ─► Gate: items wait in lanes ── Report: held, wanted ──► Limiter: counts permits, sees no items
//!             streams claim those with a permit ◄── Response ─────  grants by priority, then tenants in turn
//! ```
//!
//! The limiter's state is not replicated. Each leader opens a session with it, in which it first reports all that it holds. These
//! rules keep a limit while leaders change; `tests/suite/model.rs` breaks a limit without each of them.
//!
//! 1. A new limiter grants nothing until the ranges of its sessions cover all instances.
//! 2. A leader confirms its leadership after it has learnt the limiter's id, and before it opens a session.
//! 3. The limiter's partition confirms its leadership before it accepts a session.
//! 4. The limiter rejects a session that is older than one that it knows for the same instances.
//! 5. The limiter ignores reports of earlier sessions. It keeps their numbers until a later session replaces them.
//! 6. A leader drops its unused permits when it opens a session, and ignores responses of earlier ones.

mod definition;
mod entity_tenants;
mod gate;
mod hub_queues;
mod limiter;
mod protocol;
mod selection;
mod values;

pub use definition::{Definition, Invalid, Limits, Pause, TenantSettings};
pub use gate::{
    Gate, Hold, Holders, LaneKey, LaneView, PERMIT_LIFETIME, Permitted, QueuePosition, Waiter,
};
pub use hub_queues::{Change, HubQueues, QUEUES_MAX, QUEUES_PER_HUB_MAX, Queue};
pub use limiter::{Limit, Limiter, SILENCE_MAX, Status};
pub use protocol::{
    Account, Demand, Grant, Need, Report, ReportResponse, SessionId, Usage, Vacancy, Want,
    WorkerPool,
};
pub use selection::{
    DEFAULT_QUEUE, PRIORITY_TAG, QUEUE_TAG, Selection, Tags, Work, id_with_tenants,
};
pub use values::{Priority, QueueName, Rate, Tenant, TenantKey, queue_name};
