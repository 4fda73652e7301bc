//! `longhaul debug`: collects diagnostics and changes the log level of a node.

use clap::Subcommand;
use longhaul_http_types::{About, BatchList, HubList, LogLevel, Overview, Redact, encoded};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{Api, shown};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::Target;

/// API paths whose responses are in a bundle once, for the cluster and the node that responds.
const OF_CLUSTER: [&str; 5] = ["about", "diagnostics", "health", "cluster", "overview"];
/// API paths whose responses are in a bundle for each task hub.
const OF_HUB: [&str; 4] = ["orchestrations/counts", "backlog", "workers", "batches"];

/// Subcommands of `longhaul debug`.
#[derive(Debug, Subcommand)]
pub enum DebugCommand {
    /// Print a JSON diagnostics bundle to attach to a bug report
    ///
    /// The bundle covers the cluster (nodes, partitions, health and load), the node you connect to (configuration,
    /// metrics and recent warnings), and each task hub (instance counts, backlog, workers and batch jobs). It contains
    /// no payloads, error messages, filters, reasons or secrets, but it does contain names and some instance IDs.
    Bundle(Target),
    /// Change the log level of the node at --endpoint until it restarts
    LogLevel {
        /// Log level, such as `debug`, or per-module levels, such as `info,longhaul_partition=debug`
        level: String,
        /// The server
        #[command(flatten)]
        target: Target,
    },
}

pub(super) async fn execute(
    command: DebugCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        DebugCommand::Bundle(target) => {
            let bundle = bundle(&Api::open(&target)?).await;
            let text = || serde_json::to_string_pretty(&bundle).expect("plain values");
            session.print(target.output, text, || bundle.clone())?;
        }
        DebugCommand::LogLevel { level, target } => {
            let api = Api::open(&target)?;
            let set: LogLevel = api.post("/api/v1/log-level", &LogLevel { level }).await?;
            session.say(target.output, shown(&set, set.level.clone()))?;
        }
    }
    Ok(Outcome::Done)
}

/// Collects the diagnostics. A part that cannot be read contains the error instead, because it may be the problem.
async fn bundle(api: &Api) -> Value {
    let mut bundle = parts(api, "/api/v1", &OF_CLUSTER).await;
    let hubs = match api.get::<HubList>("/api/v1/hubs", &[]).await {
        Ok(hubs) => {
            let mut all = Map::new();
            for hub in hubs.items {
                let name = hub.summary.name;
                let path = format!("/api/v1/hubs/{}", encoded(&name));
                all.insert(name, parts(api, &path, &OF_HUB).await.into());
            }
            all.into()
        }
        Err(failure) => rejection(&failure),
    };
    bundle.insert("hubs".to_owned(), hubs);
    bundle.into()
}

async fn parts(api: &Api, path: &str, names: &[&str]) -> Map<String, Value> {
    let mut parts = Map::new();
    for name in names {
        let part = api.get(&format!("{path}/{name}"), &[]).await;
        let part = part.and_then(|part| redacted(name, part));
        let part = part.unwrap_or_else(|failure| rejection(&failure));
        parts.insert((*name).to_owned(), part);
    }
    parts
}

/// Removes the secrets from a part, and the text that users or applications have written.
fn redacted(name: &str, part: Value) -> Result<Value, Failure> {
    fn changed<T: Serialize + DeserializeOwned>(
        part: Value,
        change: impl FnOnce(&mut T),
    ) -> Result<Value, Failure> {
        // The error could quote the part.
        let mut part =
            serde_json::from_value(part).map_err(|_| Failure::failed("unexpected response"))?;
        change(&mut part);
        Ok(json!(part))
    }
    match name {
        "about" => changed(part, |it: &mut About| it.trace_url = None),
        "overview" => changed(part, Overview::redact),
        "batches" => changed(part, |it: &mut BatchList| it.items.redact()),
        _ => Ok(part),
    }
}

fn rejection(failure: &Failure) -> Value {
    json!({ "error": failure.to_string() })
}
