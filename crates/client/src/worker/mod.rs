//! Runs orchestrators, activities and entities written in Rust against a server.
//!
//! An [`Orchestrator`] here is a pure function from an instance's history to the next actions, not a coroutine: it
//! reads all events so far ([`Turn`], [`Progress`]) and returns the actions that are not decided yet ([`actions`]).
//! Nothing is cached between turns, so a work item may be delivered again, also to another or a restarted worker.
//!
//! ```text
//! GetWorkItems ──► slots (bounded) ──► one job per work item ──► Complete…Task, retried; on failure Abandon…
//!      ▲ reopened with backoff when it ends
//! ```
//!
//! Jobs outlive their stream. The worker has the same id on each stream, so the server leaves its activities with it.

pub mod actions;
pub(crate) mod activity;
pub(crate) mod backoff;
pub(crate) mod entity;
mod host;
pub(crate) mod orchestrator;
mod progress;
mod registry;
mod responder;
pub(crate) mod retry;
pub(crate) mod stream;
pub(crate) mod totals;
mod turn;

use std::{num::NonZeroU32, sync::Arc};

use tokio_util::sync::CancellationToken;

pub use activity::{Activity, ActivityCall};
pub use entity::{Entity, Operated, Operation};
pub use host::{ActivityOutcome, Host};
pub use orchestrator::Orchestrator;
pub use progress::Progress;
pub use registry::Registry;
pub use totals::Totals;
pub use turn::Turn;

use crate::client::Client;

/// The numbers of work items, by kind, that the server may lease to this worker at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slots {
    /// Orchestration work items.
    pub orchestrations: NonZeroU32,
    /// Activity work items.
    pub activities: NonZeroU32,
    /// Entity work items.
    pub entities: NonZeroU32,
}

impl Slots {
    /// Returns `count` slots for each kind.
    pub fn of_each(count: NonZeroU32) -> Self {
        Self {
            orchestrations: count,
            activities: count,
            entities: count,
        }
    }
}

/// How orchestrators receive the events of earlier turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum History {
    /// Every work item contains the whole history, however long it is.
    Inline,
    /// The server may leave a long history out of the work item; the worker then reads it with a call of its own.
    Streamed,
    /// The server may leave a long history out of the work item, and the worker does not read it: its only orchestrator
    /// decides from the new events alone.
    ///
    /// The orchestrator's name is part of the history. A worker with several orchestrators therefore cannot run such a
    /// work item and gives it back.
    Unneeded,
}

/// A running worker. Dropping it ends the work-item stream; [`Worker::stop`] also waits for jobs under way.
#[derive(Debug)]
pub struct Worker(stream::Running);

impl Worker {
    /// Starts a worker that runs the orchestrators, activities and entities in `registry`.
    pub fn start(client: Client, registry: Registry, slots: Slots, history: History) -> Self {
        Self::start_host(client, registry, slots, history)
    }

    /// Starts a worker that passes its work items to `host`.
    ///
    /// It opens as many connections of its own as the client has. Closing them tells the server that it has stopped, so that
    /// work items that it never received go to other workers.
    pub fn start_host(client: Client, host: impl Host, slots: Slots, history: History) -> Self {
        let stop = CancellationToken::new();
        let totals = Arc::<totals::Counters>::default();
        let request = stream::request_for(&host, slots, history);
        let server = responder::Responder {
            client: client.with_default_worker_id().with_own_connections(),
            host,
            history,
            stop: stop.clone(),
            totals: Arc::clone(&totals),
        };
        let reader = tokio::spawn(stream::serve(
            Arc::new(server),
            request,
            slots,
            stop.clone(),
        ));
        Self(stream::Running {
            stop,
            totals,
            reader,
        })
    }

    /// Returns the worker's counts so far.
    pub fn totals(&self) -> Totals {
        self.0.totals()
    }

    /// Stops receiving work items, stays connected until the jobs under way have sent their results, and returns the final
    /// counts.
    pub async fn stop(self) -> Totals {
        self.0.stop().await
    }
}
