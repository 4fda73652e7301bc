//! Cron schedules, which the server runs without a worker.
//!
//! Each schedule is an entity whose operations the partition leader runs with [`run`]. Like a worker, the leader decides first and
//! then commits the new state together with its messages. Replicas therefore never evaluate an expression, and need not agree on
//! time zone rules. The schedule wakes itself with a scheduled signal.

mod expression;
mod operations;
mod request;
mod schedule;
mod second;
mod settings;

pub use expression::{Expression, abbreviate_names, check_unambiguous};
pub use longhaul_engine::entity::{CRON_ENTITY, cron_entity_id as entity_id};
pub use operations::run;
pub use request::{Request, run_id, schedule_of_due_run};
pub use schedule::{Backfill, Gap, GapReason, QUEUED_MAX, Schedule};
pub use second::Second;
pub use settings::{Changes, Invalid, Overlap, Settings};
