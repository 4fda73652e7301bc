//! Runs orchestrators, activities and entities over `BackendService`, as the Durable Task Framework does.
//!
//! A [`Worker`](crate::Worker) sends the server the actions of an orchestrator, and the server writes the history. A
//! [`Dispatcher`] writes the history itself: it replays it, appends events, starts the next execution after
//! continue-as-new without a call to the server, replies to callers of entities, and sends the outcome as events and
//! messages. It takes the same [`Registry`] as a worker.
//!
//! ```text
//! GetWorkItems ──► messages ──► episode (pure) ──► Complete…WorkItem ──► released
//!                     ▲        history in memory             │
//!                     └───────── extended session ◄──────────┘
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `episode.rs` | runs an orchestrator over one batch of messages until it waits or ends |
//! | `decisions.rs` | turns each action into an event of the history and a task, timer or message to send |
//! | `operations.rs` | runs a batch of entity operations and builds the replies to their callers |
//! | `host.rs` | handles work items: reads histories, commits completions, gives work items back |
//! | `session_cache.rs` | extended sessions: waits for the next messages of an instance that stays in memory |

mod decisions;
mod episode;
mod host;
mod operations;
mod session_cache;

use std::{sync::Arc, time::Duration};

use longhaul_contract::sidecar::{HistoryEvent, history_event::EventType};
use prost_types::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::{
    backend::BackendClient,
    worker::{History, Registry, Slots, Totals, stream, totals::Counters},
};

/// Whether an instance stays in the dispatcher's memory after its messages are processed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sessions {
    /// The instance is given back. Its history is read again when it has new messages.
    Off,
    /// The instance stays in memory, and occupies its slot, until no message has arrived for this long.
    Extended(Duration),
}

/// A running dispatcher. Dropping it ends the work-item stream; [`Dispatcher::stop`] also waits for jobs under way.
#[derive(Debug)]
pub struct Dispatcher(stream::Running);

impl Dispatcher {
    /// Starts a dispatcher that runs the orchestrators, activities and entities in `registry` over the client's
    /// connections.
    pub fn start(
        client: BackendClient,
        registry: Registry,
        slots: Slots,
        sessions: Sessions,
    ) -> Self {
        let stop = CancellationToken::new();
        let totals = Arc::<Counters>::default();
        let request = stream::request_for(&registry, slots, History::Streamed);
        let host = host::Host {
            client,
            registry,
            sessions,
            totals: Arc::clone(&totals),
            stop: stop.clone(),
        };
        let reader = tokio::spawn(stream::serve(Arc::new(host), request, slots, stop.clone()));
        Self(stream::Running {
            stop,
            totals,
            reader,
        })
    }

    /// Returns the dispatcher's counts so far.
    pub fn totals(&self) -> Totals {
        self.0.totals()
    }

    /// Stops receiving work items, ends sessions, waits for the jobs under way and returns the final counts.
    pub async fn stop(self) -> Totals {
        self.0.stop().await
    }
}

/// Returns an event that belongs to no action of the orchestration.
fn event_at(now: Timestamp, event: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id: -1,
        timestamp: Some(now),
        event_type: Some(event),
    }
}
