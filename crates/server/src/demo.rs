//! Connects the shop of `longhaul dev --demo` to the nodes.

use std::io::Write;
use std::time::Duration;

use longhaul_cli::exit_code::Failure;
use longhaul_cli::manage::Api;
use longhaul_client::Endpoint;
use longhaul_config::{ListenAddress, Loaded};
use longhaul_http_types::Hub;
use longhaul_types::HubName;
use serde_json::{Value, json};

use crate::invocation::{Invocation, custom_endpoint};

/// A new cluster rejects settings and task queues until its nodes have agreed on a protocol version, so the requests are repeated.
const ATTEMPTS: u32 = 40;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Adds the task hub of the demo to those that the nodes create.
pub(crate) fn add_hub(loaded: &mut Loaded) {
    let hub = HubName::parse(longhaul_demo::HUB).expect("a valid name");
    if !loaded.config.hubs.create.contains(&hub) {
        loaded.set("hubs.create", "--demo", |config| {
            config.hubs.create.push(hub)
        });
    }
}

/// Starts a worker for each of these gRPC addresses, which runs as long as the runtime, and prints what to try.
pub(crate) fn start<'a>(nodes: impl IntoIterator<Item = &'a ListenAddress>) {
    for (nth, node) in nodes.into_iter().enumerate() {
        let url = node.client_url("http");
        if nth == 0 {
            let options = custom_endpoint(node).map(|url| format!(" --endpoint {url}"));
            let Invocation {
                program,
                export_path,
            } = Invocation::of_process();
            let needs_exports = export_path.is_some() || options.is_some();
            let mut guide = longhaul_demo::guide(&program, &options.unwrap_or_default());
            if needs_exports {
                guide += "\n  These commands suggest others. To paste those too, first run each `export` line above.\n";
            }
            // Errors are ignored, because standard output may be closed.
            let _ = writeln!(std::io::stdout(), "{guide}");
            tokio::spawn(configure_hub(url.clone()));
        }
        tokio::spawn(longhaul_demo::run(url));
    }
}

/// Holds work on a code mismatch, limits the calls of the shop's bank and schedules the stock report, as its operator would.
async fn configure_hub(url: String) {
    let Ok(endpoint) = Endpoint::new(&url) else {
        return;
    };
    let endpoint = endpoint.with_task_hub(longhaul_demo::HUB);
    for attempt in 1..=ATTEMPTS {
        match add_missing_settings(&endpoint).await {
            Ok(()) => return,
            Err(error) if attempt == ATTEMPTS => {
                tracing::warn!(%error, "the demo cannot configure its task hub");
            }
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

/// Leaves an existing task queue, setting or schedule alone, because the user may have changed it.
async fn add_missing_settings(endpoint: &Endpoint) -> Result<(), Failure> {
    let api = Api::of(endpoint)?;
    let path = api.in_hub(&["queues", "payments"]);
    if api.get::<Value>(&path, &[]).await.is_err() {
        let settings =
            json!({ "activities": ["charge", "refund"], "concurrency": 2, "rate": "5/s" });
        api.post::<Value>(&path, &settings).await?;
    }
    let hub: Hub = api.get(&api.in_hub(&[]), &[]).await?;
    if hub.overrides_on_code_mismatch.is_none() {
        let change = json!({ "onCodeMismatch": "hold" });
        api.post::<Value>(&api.in_hub(&["settings"]), &change)
            .await?;
    }
    let path = api.in_hub(&["schedules", "stock-report"]);
    if api.get::<Value>(&path, &[]).await.is_err() {
        let schedule = json!({
            "id": "stock-report", "orchestration": "stock_report", "cron": "0 6 * * MON-FRI", "timeZone": "Europe/Berlin",
        });
        api.post::<Value>(&api.in_hub(&["schedules"]), &schedule)
            .await?;
    }
    Ok(())
}
