//! Starts orchestrations one after another, and waits for each.
//!
//! After a second, a driver starts the next orchestration and waits for the slow one in the background. Otherwise, a
//! lost worker whose work items block some orchestrations would hide that all others complete.

use std::{sync::Arc, time::Duration};

use longhaul_client::{Client, Code, Detail, request_id};
use longhaul_proto::sidecar::CreateInstanceRequest;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{
    Shared, Started,
    calls::{Attempt, Caller, Insisted},
    event_probes::raise,
    shapes::Shape,
};
use crate::{record::Observation, rng::Rng};

/// Timeout of one call that waits for an instance. Then the call is repeated.
const WAITS_FOR: Duration = Duration::from_secs(5);

/// Time after which the next orchestration is started.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Starts one orchestration after another until the workload stops. Starts use the first client, and reads the second,
/// which prefers another node.
pub async fn drive(shared: Arc<Shared>, nth: usize, [client, reader]: [Caller; 2]) {
    let reader = Arc::new(reader);
    let mut rng = Rng::new(shared.seed, &format!("driver {nth}"));
    let mut turn = 0;
    while !shared.stop.is_cancelled() {
        turn += 1;
        let id = format!("{}-d{nth}-{turn}", shared.prefix);
        let shape = choose(nth + turn, &mut rng, &shared);
        if !start(&shared, &client, &id, shape.clone()).await {
            continue;
        }
        if rng.index(4) == 0 {
            check_it_is_there(&shared, &reader, &id).await;
        }
        if rng.index(3) == 0 && !shape.renews() {
            look_at_history(&shared, &reader, &id).await;
        }
        let mut started = vec![id.clone()];
        if shape.is_counter() {
            started.extend(feed(&shared, &client, &id, &mut rng).await);
        }
        let end = see_end(Arc::clone(&shared), Arc::clone(&reader), started);
        let mut end = AbortOnDropHandle::new(tokio::spawn(end));
        if timeout(TIMEOUT, &mut end).await.is_err() {
            shared.overdue.add((id, end)).await;
        }
    }
}

/// Raises events for a counter, and starts a relay that sends it the rest. Returns the relay, if it has started.
async fn feed(shared: &Shared, client: &Caller, counter: &str, rng: &mut Rng) -> Option<String> {
    for number in 0..5 + rng.index(10) {
        raise(shared, client, counter, Some(number)).await;
        // Most events come in bursts, which a counter has to carry over into its next execution.
        sleep(Duration::from_millis(rng.pick(&[0, 0, 0, 30]))).await;
    }
    let relay = format!("{counter}.relay");
    let is_started = start(shared, client, &relay, Shape::Relay(counter.to_owned())).await;
    is_started.then_some(relay)
}

async fn see_end(shared: Arc<Shared>, reader: Arc<Caller>, ids: Vec<String>) {
    for id in &ids {
        wait(&shared, &reader, id).await;
    }
    shared
        .completions
        .beat(shared.began.elapsed(), reader.node());
}

/// Starts an instance, and repeats the call until it is acknowledged. Returns whether it was.
pub(super) async fn start(shared: &Shared, client: &Caller, id: &str, shape: Shape) -> bool {
    // The server treats all attempts with the same execution id as one start.
    let execution_id = request_id(id, 0);
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: shape.name().to_owned(),
        input: Some(shape.input()),
        execution_id: Some(execution_id.clone()),
        ..CreateInstanceRequest::default()
    };
    let started = client
        .insist(shared.ends_within, |client| {
            let request = request.clone();
            shared
                .writes
                .during(async move { client.start(request).await })
        })
        .await;
    match started {
        Ok(_) => shared.seen.lock().started.push(Started {
            id: id.to_owned(),
            shape,
            execution_id,
        }),
        Err(failure) => {
            shared.note(&format!("start of {id}"), &failure);
            return false;
        }
    }
    true
}

/// Waits for the end of an instance, in spite of all faults.
pub(super) async fn wait(shared: &Shared, client: &Caller, id: &str) {
    loop {
        let waited = client
            .insist(shared.ends_within, |client| {
                completion(client, id.to_owned())
            })
            .await;
        match waited {
            Ok(Completion::Ended) => return,
            // Faults may break one call after another. The end of the workload limits the time.
            Ok(Completion::NotYet) | Err(Insisted::NoResponse(_)) => {}
            Ok(Completion::Absent) => {
                let mut seen = shared.seen.lock();
                seen.stale_reads
                    .push(format!("{id} was not there to be waited for"));
                return;
            }
            Err(failure) => return shared.note(&format!("end of {id}"), &failure),
        }
    }
}

enum Completion {
    Ended,
    NotYet,
    Absent,
}

async fn completion(client: Client, id: String) -> Result<Completion, longhaul_client::CallError> {
    let waiting = client.wait_for_completion(&id, Detail::Summary);
    match timeout(WAITS_FOR, waiting).await {
        Ok(response) => Ok(response?.map_or(Completion::Absent, |_| Completion::Ended)),
        Err(_) => Ok(Completion::NotYet),
    }
}

async fn check_it_is_there(shared: &Shared, reader: &Caller, id: &str) {
    let read = reader
        .call(|client| {
            let id = id.to_owned();
            async move { client.get(&id, Detail::Summary).await }
        })
        .await;
    if let Attempt::Succeeded(None) = read {
        let node = reader.node();
        let stale = format!("{id} is acknowledged, but not there for a client of {node:?}");
        shared.seen.lock().stale_reads.push(stale);
    }
}

async fn look_at_history(shared: &Shared, reader: &Caller, id: &str) {
    let read = reader
        .call(|client| {
            let id = id.to_owned();
            async move { client.work_item_history(&id, None).await }
        })
        .await;
    match read {
        Attempt::Succeeded(history) => shared.seen.lock().observations.push(Observation {
            instance_id: id.to_owned(),
            history,
        }),
        Attempt::Rejected(Code::NotFound, _) => {
            let stale = format!("{id} is acknowledged, but has no history");
            shared.seen.lock().stale_reads.push(stale);
        }
        Attempt::Rejected(..) | Attempt::Unavailable(_) | Attempt::InDoubt(_) => {}
    }
}

/// Returns the shapes in turn, so that a short run has all of them, with random sizes.
fn choose(turn: usize, rng: &mut Rng, shared: &Shared) -> Shape {
    let account = |rng: &mut Rng| rng.index(shared.size.accounts);
    match turn % 10 {
        0 | 1 => Shape::Fan(rng.between(1..=8)),
        2 => {
            let count = rng.between(1..=3);
            Shape::Naps((0..count).map(|_| rng.between(0..=400)).collect())
        }
        3 => {
            let count = rng.between(1..=3);
            Shape::Family((0..count).map(|_| rng.between(0..=3)).collect())
        }
        4 => Shape::Bookings {
            entity: shared.account(account(rng)),
            count: rng.between(1..=4),
        },
        5 => Shape::Counter,
        6 => Shape::Steps(rng.between(1..=7)),
        7 => Shape::Generations {
            left: rng.between(1..=7),
            results: Vec::new(),
        },
        8 => Shape::RenewingCounter(Vec::new()),
        _ => {
            let from = account(rng);
            let to = (from + 1 + rng.index(shared.size.accounts - 1)) % shared.size.accounts;
            Shape::Transfer {
                from: shared.account(from),
                to: shared.account(to),
                amount: i64::try_from(rng.between(1..=9)).expect("one digit"),
            }
        }
    }
}
