//! `longhaul hub`: lists, shows, creates, changes, pauses and deletes task hubs, and advances their clocks.

use std::time::Duration;

use clap::Subcommand;
use http::Method;
use longhaul_http_types::{
    ClockAdvance, Confirmation, Hub, HubChange, HubClock, HubCreation, HubList, OnCodeMismatch,
    PauseRequest, encoded,
};
use serde_json::json;

use super::{Api, queue, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::{Target, WatchedTarget};

const HUBS: &str = "/api/v1/hubs";

/// The size of the largest message that most SDKs accept by default.
const WORKER_MESSAGE_BYTES: u64 = 4 << 20;

/// Subcommands of `longhaul hub`.
#[derive(Debug, Subcommand)]
pub enum HubCommand {
    /// List task hubs with their worker and work item counts
    List(WatchedTarget),
    /// Show a task hub's instance counts, workers, work items and settings
    Get {
        /// Task hub name
        name: String,
        /// The server
        #[command(flatten)]
        watched: WatchedTarget,
    },
    /// Create a task hub
    Create {
        /// Task hub name; use letters, digits, `-`, `_` and `.`
        name: String,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Change a task hub's payload limit, retention period or handling of code mismatches
    ///
    /// The change applies to all nodes. Pass `default` as the value to return to the server configuration.
    #[command(group(clap::ArgGroup::new("settings").required(true).multiple(true)))]
    Set {
        /// Task hub name
        name: String,
        /// Maximum size of one input, output, event or custom status, such as `16MiB`
        #[arg(long, value_name = "SIZE", group = "settings")]
        payload_limit: Option<String>,
        /// How long to keep finished instances, such as `7days`, or `never` to never delete them. Applies immediately
        /// to instances that have already finished, so you must confirm a period that deletes some
        #[arg(long, value_name = "AGE", group = "settings", value_parser = crate::typed::maybe_duration)]
        retention: Option<String>,
        /// How to handle work that the deployed code cannot run. `hold` keeps it until you roll back. `fail` fails it, including any
        /// work that is held now
        #[arg(long, value_name = "ACTION", group = "settings", value_parser = ["hold", "fail", "default"], ignore_case = true)]
        on_code_mismatch: Option<String>,
        /// Skip the confirmation prompt, even if a shorter retention period deletes instances
        #[arg(short, long)]
        yes: bool,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Stop dispatching a task hub's work
    ///
    /// The server still accepts client requests, and work that is already running continues.
    Pause {
        /// Task hub name
        name: String,
        /// Reason to show in `instance why` and the dashboard
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Resume a paused task hub
    Resume {
        /// Task hub name
        name: String,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Move a task hub's clock forward in a test
    ///
    /// Requires a server started with `longhaul dev --ephemeral --skip-time`. The clock stops at each timer on the way until the
    /// task hub has no work left, and the command returns when the task hub is idle at the target time.
    Advance {
        /// Task hub name
        name: String,
        /// How far to move the clock, such as `47h` or `30days`
        #[arg(long, value_name = "DURATION", value_parser = longhaul_types::duration::parse)]
        by: Duration,
        /// Jump to the target immediately, even while work is in progress, so that a timeout can beat an activity
        #[arg(long)]
        no_wait: bool,
        /// Fail if the clock has not reached the target after this much real time
        #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = longhaul_types::duration::parse)]
        timeout: Duration,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Delete a task hub with all its instances and entities
    Delete {
        /// Task hub name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
        /// The server
        #[command(flatten)]
        target: Target,
    },
}

pub(super) async fn execute(
    command: HubCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        HubCommand::List(WatchedTarget { watch, target }) => {
            let api = Api::open(&target)?;
            let look = async |_| {
                let hubs: HubList = api.get(HUBS, &[]).await?;
                let table = list(&hubs);
                Ok(shown(&hubs, table))
            };
            session.show(target.output, watch, look).await?;
        }
        HubCommand::Get { name, watched } => {
            let WatchedTarget { watch, target } = watched;
            let api = Api::open(&target)?;
            let path = format!("{HUBS}/{}", encoded(&name));
            let look = async |clock| {
                let hub: Hub = api.get(&path, &[]).await?;
                let table = one(&hub, &clock);
                Ok(shown(&hub, table))
            };
            session.show(target.output, watch, look).await?;
        }
        HubCommand::Create { name, target } => {
            let api = Api::open(&target)?;
            let hub: Hub = api.post(HUBS, &HubCreation { name }).await?;
            session.say(
                target.output,
                shown(&hub, format!("{}: created", hub.summary.name)),
            )?;
        }
        HubCommand::Set {
            name,
            payload_limit,
            retention,
            on_code_mismatch,
            yes,
            target,
        } => {
            let path = format!("{HUBS}/{}/settings", encoded(&name));
            let sets_limit = payload_limit.is_some();
            let mut change = HubChange {
                payload_limit,
                retention,
                on_code_mismatch,
                confirm: None,
            };
            let api = Api::open(&target)?;
            let attempt = api
                .try_change("confirm", Method::POST, &path, &change)
                .await?;
            let hub: Hub = match attempt {
                Ok(hub) => hub,
                Err(reason) => {
                    if yes {
                        session.tell(reason);
                    } else {
                        session.agree(&reason, target.output).await?;
                    }
                    change.confirm = Some(name);
                    api.post(&path, &change).await?
                }
            };
            let mut facts = vec![("hub", hub.summary.name.clone())];
            facts.extend(settings(&hub));
            session.say(target.output, shown(&hub, Document::facts(facts)))?;
            if sets_limit
                && hub
                    .payload_bytes
                    .is_some_and(|it| it >= WORKER_MESSAGE_BYTES)
            {
                session.tell(
                    "note: by default, .NET, Python, Java and Go workers reject messages over 4 MiB. \
                     To use larger payloads, raise their limit and work_items.message_max.",
                );
            }
        }
        HubCommand::Pause {
            name,
            reason,
            target,
        } => {
            let path = format!("{HUBS}/{}/pause", encoded(&name));
            let changed = Api::open(&target)?
                .post(&path, &PauseRequest { reason })
                .await?;
            queue::report(session, target.output, &changed, format!("{name}: paused"))?;
        }
        HubCommand::Resume { name, target } => {
            let path = format!("{HUBS}/{}/resume", encoded(&name));
            let changed = Api::open(&target)?.post(&path, &json!({})).await?;
            queue::report(session, target.output, &changed, format!("{name}: active"))?;
        }
        HubCommand::Advance {
            name,
            by,
            no_wait,
            timeout,
            target,
        } => {
            let path = format!("{HUBS}/{}/advance", encoded(&name));
            let request = ClockAdvance {
                by: format!("{}ms", by.as_millis()),
                no_wait,
                timeout: Some(format!("{}ms", timeout.as_millis())),
            };
            let api = Api::open(&target)?.waiting(timeout);
            let clock: HubClock = api.post(&path, &request).await?;
            let text = format!("{name}: the clock is {}", offset(&clock));
            session.say(target.output, shown(&clock, text))?;
        }
        HubCommand::Delete { name, yes, target } => {
            if !yes {
                let what = format!("delete every instance and entity of task hub {name}");
                session.confirm(&what, &name, target.output).await?;
            }
            let path = format!("{HUBS}/{}", encoded(&name));
            let confirmation = Confirmation {
                confirm: name.clone(),
            };
            Api::open(&target)?.delete(&path, &confirmation).await?;
            let told = || format!("{name}: deleted");
            session.print(target.output, told, || json!({ "name": name }))?;
        }
    }
    Ok(Outcome::Done)
}

fn list(hubs: &HubList) -> Document {
    let rows = hubs.items.iter().map(|hub| {
        let summary = &hub.summary;
        vec![
            summary.name.clone(),
            summary.workers.to_string(),
            summary.queued.to_string(),
            summary.out.to_string(),
            summary.parked.to_string(),
        ]
    });
    let heading = ["HUB", "WORKERS", "QUEUED", "AT WORKERS", "PARKED"];
    let mut text = Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["PARKED", "AT WORKERS", "WORKERS"],
            names: &[],
            sentence: None,
        },
    );
    for hub in hubs.items.iter().filter(|it| it.pause.is_some()) {
        text.push(format!("Task hub {} is paused.\n", hub.summary.name));
    }
    text
}

fn one(hub: &Hub, clock: &Clock) -> Document {
    let summary = &hub.summary;
    let counts = summary.counts.iter();
    let counts: Vec<String> = counts
        .flat_map(|counts| &counts.by_status)
        .map(|(status, count)| format!("{count} {}", status.name().to_lowercase()))
        .collect();
    let instances = match counts.is_empty() {
        true if summary.counts.is_none() => "not counted".to_owned(),
        true => "none".to_owned(),
        false => format!("{} (with sub-orchestrations)", counts.join(", ")),
    };
    let facts = [
        ("hub", summary.name.clone()),
        ("instances", instances),
        ("workers", summary.workers.to_string()),
        (
            "work items",
            format!(
                "{} queued, {} at workers, {} parked",
                summary.queued, summary.out, summary.parked
            ),
        ),
    ];
    let pause = hub
        .pause
        .as_ref()
        .map(|it| ("state", queue::tables::paused(it, clock)));
    let skipped = hub.clock.as_ref().map(|it| ("clock", offset(it)));
    let facts = facts.into_iter().chain(pause).chain(skipped);
    Document::facts(facts.chain(settings(hub)))
}

/// Describes how far a clock is ahead, in days and smaller units, because months and years have no fixed length.
fn offset(clock: &HubClock) -> String {
    let seconds = clock.offset_ms / 1_000;
    let units = [
        (seconds / 86_400, "d"),
        (seconds / 3_600 % 24, "h"),
        (seconds / 60 % 60, "m"),
        (seconds % 60, "s"),
    ];
    let units = units.into_iter().filter(|(count, _)| *count > 0);
    let text = String::from_iter(units.map(|(count, unit)| format!("{count}{unit} ")));
    match clock.offset_ms {
        0 => "at real time".to_owned(),
        milliseconds @ 1..1_000 => format!("{milliseconds}ms ahead of real time"),
        _ => format!("{text}ahead of real time"),
    }
}

fn settings(hub: &Hub) -> impl Iterator<Item = (&'static str, String)> {
    let payloads = hub.payload_bytes.map(|bytes| {
        let size = match bytes.trailing_zeros() {
            20.. => format!("{} MiB", bytes >> 20),
            10.. => format!("{} KiB", bytes >> 10),
            _ => format!("{bytes} bytes"),
        };
        ("payloads", format!("at most {size}"))
    });
    let mismatches = hub.on_code_mismatch.map(|choice| {
        let name = match choice {
            OnCodeMismatch::Fail => "fail",
            OnCodeMismatch::Hold => "hold",
        };
        let origin = match hub.overrides_on_code_mismatch {
            Some(true) => "",
            _ => " (the server's default)",
        };
        ("on code mismatch", format!("{name}{origin}"))
    });
    std::iter::once(("retention", hub.retention.description.clone()))
        .chain(payloads)
        .chain(mismatches)
}
