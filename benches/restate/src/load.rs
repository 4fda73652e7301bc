//! Invokes a handler a fixed number of times, as `longhaul bench run --orchestrations` starts orchestrations.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context, ensure};
use http_body_util::{BodyExt, Empty};
use hyper::body::Bytes;
use hyper::{Request, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};
use tokio::task::JoinSet;

/// Returns a report with the names that `longhaul bench run` uses. Fails with the first call that does.
pub async fn run(url: Uri, in_flight: usize, count: usize) -> anyhow::Result<Value> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    let client = Client::builder(TokioExecutor::new()).build(connector);
    let (began, started) = (Instant::now(), Arc::new(AtomicUsize::new(0)));
    let mut runners = JoinSet::new();
    for _ in 0..in_flight {
        let (client, url, started) = (client.clone(), url.clone(), started.clone());
        runners.spawn(async move {
            let mut latencies = Vec::new();
            while started.fetch_add(1, Ordering::Relaxed) < count {
                let sent = Instant::now();
                invoke(&client, &url).await?;
                latencies.push(sent.elapsed());
            }
            anyhow::Ok(latencies)
        });
    }
    let mut latencies = Vec::with_capacity(count);
    while let Some(of_runner) = runners.join_next().await {
        latencies.extend(of_runner??);
    }
    latencies.sort_unstable();
    let median = latencies.get(count / 2).context("nothing was invoked")?;
    Ok(json!({
        "orchestrations_per_s": count as f64 / began.elapsed().as_secs_f64(),
        "latency_ms": { "p50": median.as_secs_f64() * 1e3 },
    }))
}

async fn invoke(client: &Client<HttpConnector, Empty<Bytes>>, url: &Uri) -> anyhow::Result<()> {
    let response = client
        .request(Request::post(url).body(Empty::new())?)
        .await?;
    let status = response.status();
    let body = response.into_body().collect().await?.to_bytes();
    ensure!(status.is_success() && body == "10", "{status}: {body:?}");
    Ok(())
}
