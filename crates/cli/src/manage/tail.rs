//! `longhaul tail`: prints starts and ends of instances as they come.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use longhaul_http_types::{OrchestrationRow, Orchestrations, Time};
use serde::Serialize;

use super::selection::Selection;
use super::{Api, shown};
use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::target::InHub;
use crate::text::{cut, lasted};

/// Number of instances that are read at once.
const PAGE: &str = "500";
/// How far each search goes back, in seconds. Clocks of nodes differ, and an instance can be found a moment after its time.
const OVERLAP_SECONDS: i64 = 10;
/// Maximum length of a cause, in characters.
const CAUSE_MAX: usize = 200;

/// Arguments of `longhaul tail`.
#[derive(Debug, Args)]
pub struct TailArgs {
    #[command(flatten)]
    selection: Selection,

    /// Also show past events, going back this far, such as `10m`
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration, default_value = "0s")]
    since: std::time::Duration,

    #[command(flatten)]
    target: InHub,
}

/// The start or the end of an instance.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    time: Time,
    /// `started`, or the final status in lower case.
    event: String,
    #[serde(flatten)]
    row: OrchestrationRow,
}

/// The changes that were printed already, by time and id.
#[derive(Debug, Default)]
struct Printed(BTreeSet<(Time, String, String)>);

impl Printed {
    /// Returns whether the change is new, and remembers it.
    fn add(&mut self, change: &Change) -> bool {
        let id = change.row.instance_id.clone();
        self.0.insert((change.time, id, change.event.clone()))
    }

    /// Forgets changes that no later search finds.
    fn forget_before(&mut self, time: Time) {
        self.0 = self.0.split_off(&(time, String::new(), String::new()));
    }
}

pub(super) async fn execute(args: TailArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let output = args.target.target.output;
    if matches!(output, Output::Json | Output::Yaml) {
        return Err(Failure::mistyped(
            "-o json and -o yaml print one document at the end; use -o jsonl",
        ));
    }
    let api = Api::open_hub(&args.target)?;
    let mut printed = Printed::default();
    let since = i64::try_from(args.since.as_secs()).unwrap_or(i64::MAX);
    // The clock of the server counts, so the first response tells its time.
    let mut from: Option<Time> = None;
    loop {
        match find(&api, &args, from, since, session.clock()).await {
            Ok(Found {
                as_of,
                changes,
                warnings,
            }) => {
                let is_first = from.is_none();
                if let Some(warnings) = warnings.filter(|_| is_first) {
                    session.tell(warnings);
                }
                for change in changes {
                    let is_old = is_first && change.time < earlier(as_of, since);
                    if printed.add(&change) && !is_old {
                        let line = line(&change, &session.clock());
                        session.say(output, shown(&change, line))?;
                    }
                }
                let begin = earlier(as_of, OVERLAP_SECONDS);
                printed.forget_before(begin);
                from = Some(begin);
            }
            // Retry, because another node will take over soon.
            Err(failure) if from.is_some() && failure.kind == FailureKind::Unreachable => {
                session.tell(failure.message);
            }
            Err(failure) => return Err(failure),
        }
        tokio::time::sleep(session.look_interval).await;
    }
}

fn earlier(time: Time, seconds: i64) -> Time {
    let (now, nanos) = time.parts();
    Time::new(now.saturating_sub(seconds), nanos)
}

/// The result of one search.
struct Found {
    as_of: Time,
    /// In the order of their times.
    changes: Vec<Change>,
    /// The warnings about the filter.
    warnings: Option<String>,
}

/// Returns the starts and ends since `from`.
async fn find(
    api: &Api,
    args: &TailArgs,
    from: Option<Time>,
    since: i64,
    clock: Clock,
) -> Result<Found, Failure> {
    let path = api.in_hub(&["orchestrations"]);
    let zone = clock.zone_parameter();
    let bound = match from {
        Some(from) => from.to_string(),
        None => format!("-{}s", since.saturating_add(OVERLAP_SECONDS)),
    };
    let mut changes = BTreeMap::new();
    let (mut as_of, mut warnings) = (None, None);
    for field in ["created", "ended"] {
        let query = args.selection.filter_with(&format!("{field}>{bound}"));
        let mut cursor = String::new();
        loop {
            let parameters = [
                ("q", query.trim()),
                ("root", args.selection.root_parameter()),
                ("zone", &zone),
                ("sort", field),
                ("limit", PAGE),
                ("cursor", &cursor),
            ];
            let page: Orchestrations = api.get(&path, &parameters).await?;
            // The time of the first response, so that nothing is missed that happens during the search.
            as_of.get_or_insert(page.as_of);
            warnings = super::selection::warnings(&page.terms);
            for row in page.items {
                let change = match field {
                    "created" => Some((row.created_at, "started".to_owned())),
                    _ => row
                        .completed_at
                        .map(|at| (at, row.status.name().to_lowercase())),
                };
                if let Some((time, event)) = change {
                    let key = (time, row.instance_id.clone(), field);
                    changes.insert(key, Change { time, event, row });
                }
            }
            match page.next {
                Some(next) => cursor = next,
                None => break,
            }
        }
    }
    Ok(Found {
        as_of: as_of.expect("at least one page"),
        changes: changes.into_values().collect(),
        warnings,
    })
}

fn line(change: &Change, clock: &Clock) -> Document {
    let row = &change.row;
    let mut said = format!(
        "{}  {}  {}",
        clock.time(change.time),
        row.instance_id,
        row.name
    );
    if change.event != "started" {
        said.push_str(&format!("  after {}", lasted(row.created_at, change.time)));
        if let Some(cause) = &row.cause {
            said.push_str(&format!("  {}", cut(cause, CAUSE_MAX)));
        }
    }
    // All lines have labels of the same width.
    Document::facts([(format!("{:10}", change.event), said)])
}
