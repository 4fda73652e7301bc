//! Signals entities. Signals have an id, so one without an outcome is sent again.

use std::{sync::Arc, time::Duration};

use longhaul_client::request_id;
use longhaul_proto::sidecar::SignalEntityRequest;
use serde_json::json;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Shared, calls::Caller, shapes::ADD};
use crate::{
    record::{Addition, Signal},
    rng::Rng,
};

const PADDING_BYTES: usize = 256 << 10;
const BULK_PAUSE: Duration = Duration::from_millis(20);
/// Number of large signals for one entity, which is enough for several flushes of its partition.
const BULK_EACH: usize = 256;

/// Sends one signal after another until the workload stops.
pub async fn send(shared: Arc<Shared>, client: Caller) {
    let mut rng = Rng::new(shared.seed, "signals");
    let mut turn = 0_u64;
    while !shared.stop.is_cancelled() {
        turn += 1;
        let signal = Signal {
            entity_id: shared.account(rng.index(shared.size.accounts)),
            addition: Addition {
                tag: format!("signal {turn}"),
                amount: i64::try_from(rng.between(1..=100)).expect("three digits"),
            },
        };
        deliver(&shared, &client, signal, "").await;
        let pause = rng.millis(20..=80);
        shared.stop.run_until_cancelled(sleep(pause)).await;
    }
}

/// Sends large signals to one entity after another until `stop` is cancelled. Each call needs another `nth`.
pub async fn send_bulk(shared: Arc<Shared>, client: Caller, nth: usize, stop: CancellationToken) {
    // Random letters, because the log compresses its entries.
    let mut rng = Rng::new(shared.seed, "padding");
    let padding: String = (0..PADDING_BYTES)
        .map(|_| char::from(rng.pick(b"abcdefghijklmnopqrstuvwxyz")))
        .collect();
    let mut turn = 0;
    while !stop.is_cancelled() {
        turn += 1;
        let signal = Signal {
            entity_id: shared.account((nth + turn / BULK_EACH) % shared.size.accounts),
            addition: Addition {
                tag: format!("bulk {nth}/{turn}"),
                amount: 1,
            },
        };
        deliver(&shared, &client, signal, &padding).await;
        sleep(BULK_PAUSE).await;
    }
}

/// Sends a signal until it is acknowledged, and records it. The entity ignores the padding.
async fn deliver(shared: &Shared, client: &Caller, signal: Signal, padding: &str) {
    let Addition { tag, amount } = &signal.addition;
    let input = json!({ "tag": tag, "amount": amount, "padding": padding });
    let request = SignalEntityRequest {
        instance_id: signal.entity_id.clone(),
        name: ADD.to_owned(),
        input: Some(input.to_string()),
        request_id: request_id(&format!("{} {tag}", shared.prefix), 0),
        ..SignalEntityRequest::default()
    };
    let sent = client
        .insist(shared.ends_within, |client| {
            let request = request.clone();
            async move { client.signal_entity(request).await }
        })
        .await;
    match sent {
        Ok(()) => shared.seen.lock().signals.push(signal),
        Err(failure) => shared.note(&format!("signal to {}", signal.entity_id), &failure),
    }
}
