//! Queries, inspections and statistics of a replica. They reach it only through [`Diagnostics`], which cannot propose commands.

mod attention_counts;
pub(crate) mod attention_job;
mod attention_search;
mod handle;
mod inspection;
mod queries;
mod stats;
mod task_queues;

pub use self::handle::Diagnostics;
pub use self::inspection::{AWAITED_MAX, Awaited, Inspection, NextOperation, Recorded};
pub use self::stats::PartitionStats;
pub use self::task_queues::PartitionQueueStats;
