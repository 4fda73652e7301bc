//! Raises one event after another for counters, and records when each was acknowledged.
//!
//! An event has no id on the wire, so each attempt has a unique payload. An attempt without an outcome may or may not
//! arrive, and the event is raised again with another payload.

use std::{sync::Arc, time::Duration};

use longhaul_client::Code;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    Shared,
    calls::{Attempt, Caller, Insisted},
    drivers,
    shapes::{EVENT, LAST_EVENT, Shape},
};
use crate::record::Raised;

/// Number of events for one counter. Then the next counter begins, because each event makes a worker read the whole
/// history.
const EVENTS_EACH: usize = 150;
const PAUSE: Duration = Duration::from_millis(40);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Times of acknowledgements, counted from the beginning of the workload, each with the client's node.
#[derive(Debug, Default)]
pub struct EventProbe(Mutex<Vec<(Duration, Option<usize>)>>);

impl EventProbe {
    /// Returns the times, in order.
    pub fn times(&self) -> Vec<Duration> {
        self.0.lock().iter().map(|(at, _)| *at).collect()
    }

    /// Returns the node of the last acknowledgement before `at`.
    pub fn node_before(&self, at: Duration) -> Option<usize> {
        let beats = self.0.lock();
        let before = beats.iter().rev().find(|(beat, _)| *beat < at);
        before.and_then(|(_, node)| *node)
    }

    /// Returns whether there was an acknowledgement after `since`.
    pub fn beats_since(&self, since: Duration) -> bool {
        self.0.lock().last().is_some_and(|(at, _)| *at > since)
    }

    /// Returns the number of acknowledgements.
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    pub(super) fn beat(&self, at: Duration, node: Option<usize>) {
        self.0.lock().push((at, node));
    }
}

/// Sends events to one counter after another until the workload stops.
pub async fn beat(shared: Arc<Shared>, nth: usize, client: Caller, probe: Arc<EventProbe>) {
    let acknowledged = || probe.beat(shared.began.elapsed(), client.node());
    let mut turn = 0_u64;
    while !shared.stop.is_cancelled() {
        turn += 1;
        let id = format!("{}-p{nth}-{turn}", shared.prefix);
        if !drivers::start(&shared, &client, &id, Shape::Counter).await {
            continue;
        }
        acknowledged();
        for number in 0..EVENTS_EACH {
            if shared.stop.is_cancelled() {
                break;
            }
            if raise(&shared, &client, &id, Some(number)).await {
                acknowledged();
            }
            shared.stop.run_until_cancelled(sleep(PAUSE)).await;
        }
        if raise(&shared, &client, &id, None).await {
            acknowledged();
        }
        drivers::wait(&shared, &client, &id).await;
    }
}

/// Raises an event until an attempt is acknowledged, and returns whether one was. Without a number, it is the last event.
pub(super) async fn raise(
    shared: &Shared,
    client: &Caller,
    id: &str,
    number: Option<usize>,
) -> bool {
    let deadline = Instant::now() + shared.ends_within;
    let mut attempt = 0_u32;
    loop {
        attempt += 1;
        let event = match number {
            Some(number) => format!("{number}.{attempt}"),
            None => LAST_EVENT.to_owned(),
        };
        let outcome = client
            .once(|client| {
                let (id, carried) = (id.to_owned(), serde_json::json!(event).to_string());
                shared
                    .writes
                    .during(async move { client.raise_event(&id, EVENT, Some(carried)).await })
            })
            .await;
        let acknowledged = matches!(outcome, Attempt::Succeeded(()));
        let rejected = matches!(outcome, Attempt::Rejected(..));
        if !rejected {
            shared.seen.lock().raised.push(Raised {
                instance_id: id.to_owned(),
                event,
                acknowledged,
            });
        }
        match client.counted(attempt, outcome) {
            Attempt::Succeeded(()) => return true,
            // An attempt without a response has ended the counter.
            Attempt::Rejected(Code::FailedPrecondition, _) if number.is_none() && attempt > 1 => {
                return false;
            }
            Attempt::Rejected(code, why) if !shared.tolerates.contains(&code) => {
                shared.note(&format!("event to {id}"), &Insisted::Rejected(code, why));
                return false;
            }
            Attempt::Rejected(_, why) | Attempt::Unavailable(why) | Attempt::InDoubt(why) => {
                if Instant::now() > deadline {
                    let what = format!("event to {id}");
                    shared.note(&what, &Insisted::NoResponse(why));
                    return false;
                }
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}
