//! Batch jobs apply one action to many instances. They continue when the browser is closed or a node stops.
//!
//! ```text
//!   create ─► orchestration `Batch` in an internal task hub ─► the worker of any node runs the next step
//!               ▲        input: the job and its progress             │ changes instances for 3 seconds
//!               └────────────────── continue as new ─────────────────┘
//! ```
//!
//! A job is a normal orchestration, so it is durable, and any node can read its progress from the input or run its next
//! step. Terminating the instance cancels the job. If a node is lost during a step, the step runs again and may apply
//! the action to an instance twice. A restart that replaces instances then finds the instance running and skips it. One
//! that starts new instances derives their ids from the job, and finds that they exist. The changes of the lost step are
//! not counted, so the job then reports its number as a lower bound.
//!
//! No caller has rights in the internal task hub. A job runs only while the caller that created it may manage its task hub.

mod job;
mod orchestrator;
pub(crate) mod outcome;
pub(crate) mod selection;
mod step;
mod worker;

pub(crate) use job::{FAILURES_MAX, Job, Operation, Target};
pub use worker::run;

pub(crate) use longhaul_auth::JOBS_HUB as HUB;

/// Name of the orchestration that runs a job.
pub(crate) const ORCHESTRATION: &str = "Batch";

/// Name of the activity that runs one step.
const STEP: &str = "BatchStep";

/// Tag of a job's orchestration with the name of the task hub whose instances the job changes.
pub(crate) const HUB_TAG: &str = "hub";
