//! Lists and shows instances.

use std::cell::Cell;

use longhaul_http_types::{History, HistoryEventType, Orchestration, Orchestrations, Why};

use super::super::selection::Warnings;
use super::super::wait::ended;
use super::{Api, HistoryArgs, Identified, ListArgs, WaitArgs, Watched, removed, shown, tables};
use crate::clock::Clock;
use crate::exit_code::{Failure, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::text::lines;

/// The most instances that the API returns per page.
const PAGE_MAX: usize = 500;
pub(super) const EVENTS_MAX: &str = "2000";

pub(super) async fn list(
    mut args: ListArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&args.target)?;
    let output = args.target.target.output;
    // Scripts get all instances, and so do the filters that other commands print beside their counts.
    let is_selected =
        args.children || args.attention || args.selection.root || !args.selection.query.is_empty();
    let hides_children = session.may_abridge(output) && !is_selected;
    args.selection.root |= hides_children;
    let (more, warnings) = (Cell::new(false), Warnings::new(args.watch));
    let look = async |clock: Clock| {
        let found = find(&api, &args, &clock.zone_parameter()).await?;
        more.set(found.next.is_some());
        let mut table = tables::list(&found, output == Output::Wide, &clock);
        if hides_children {
            table.push("Sub-orchestrations are hidden; use --children to include them.\n");
        }
        warnings.note(&found.terms, &mut table);
        Ok(shown(&found, table))
    };
    session.show(output, args.watch, look).await?;
    warnings.tell(session);
    // Print this to standard error, so that the reader notices the incomplete list in every output format.
    if more.get() {
        session.tell("there are more instances; increase --limit, or filter with --query");
    }
    Ok(Outcome::Done)
}

/// Reads pages until there are `--limit` instances or no more pages.
async fn find(api: &Api, args: &ListArgs, zone: &str) -> Result<Orchestrations, Failure> {
    let wanted = match args.limit {
        0 => usize::MAX,
        limit => limit,
    };
    let path = api.in_hub(&["orchestrations"]);
    let attention = if args.attention { "attention:any" } else { "" };
    let query = args.selection.filter_with(attention);
    let mut found: Option<Orchestrations> = None;
    loop {
        let so_far = found.as_ref().map_or(0, |found| found.items.len());
        let next = found.as_ref().and_then(|found| found.next.clone());
        if found.is_some() && (so_far >= wanted || next.is_none()) {
            break;
        }
        let limit = (wanted - so_far).min(PAGE_MAX).to_string();
        let parameters = [
            ("q", query.trim()),
            ("zone", zone),
            ("root", args.selection.root_parameter()),
            ("sort", if args.oldest { "created" } else { "" }),
            ("limit", &limit),
            ("cursor", next.as_deref().unwrap_or_default()),
        ];
        let page: Orchestrations = api.get(&path, &parameters).await?;
        found = Some(match found {
            Some(mut found) => {
                found.items.extend(page.items);
                (found.next, found.searched_to) = (page.next, page.searched_to);
                found
            }
            None => page,
        });
    }
    Ok(found.expect("at least one page"))
}

pub(super) async fn get(watched: Watched, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let Watched { named, watch } = watched;
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id]);
    let is_table = matches!(named.target.target.output, Output::Table | Output::Wide);
    let look = async |clock| {
        let instance: Orchestration = api.get(&path, &[]).await?;
        let why: Option<Why> = match instance.row.status.is_terminal() {
            true => None,
            false => Some(api.get(&format!("{path}/why"), &[]).await?),
        };
        let mut table = tables::one(&instance, why.as_ref(), &clock);
        if instance.recorded_rewinds.is_some() && is_table {
            let rewinds = api.get(&format!("{path}/rewinds"), &[]).await?;
            table.push(removed::overview(&rewinds, &clock));
        }
        Ok(shown(&instance, table))
    };
    session
        .show(named.target.target.output, watch, look)
        .await?;
    Ok(Outcome::Done)
}

/// Prints a history page by page, so that a long one needs little memory. JSON and YAML are one document, for which all
/// events are collected first.
pub(super) async fn history(
    args: HistoryArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    if args.removed {
        return removed::history(args.named, session).await;
    }
    let HistoryArgs { named, follow, .. } = args;
    let api = Api::open_hub(&named.target)?;
    let output = named.target.target.output;
    let instance = api.in_hub(&["orchestrations", &named.id]);
    let path = format!("{instance}/history");
    let in_one = matches!(output, Output::Json | Output::Yaml);
    if in_one && follow {
        return Err(Failure::mistyped(
            "-o json and -o yaml print one document at the end; use -o jsonl with --follow",
        ));
    }
    let (mut all, mut execution, mut after) = (Vec::new(), String::new(), None);
    let mut was_rewound = false;
    loop {
        let last = after.map(|index: u64| index.to_string());
        let parameters = [
            ("limit", EVENTS_MAX),
            ("after", last.as_deref().unwrap_or_default()),
            ("executionId", &execution),
        ];
        let has_ended = match follow {
            // Check this before reading the events, so that no last event is missed.
            true => ended(&api, &instance).await?,
            false => true,
        };
        let page: History = api.get(&path, &parameters).await?;
        if page.restarted == Some(true) {
            session.tell(format!("continues as execution {}", page.execution_id));
        }
        execution = page.execution_id;
        after = page.items.last().map(|event| event.index).or(after);
        let is_last = page.items.is_empty() || page.next.is_none();
        was_rewound |= (page.items.iter()).any(|it| it.kind == HistoryEventType::ExecutionRewound);
        if in_one {
            all.extend(page.items);
        } else {
            let lines = tables::events(&page.items, session.may_abridge(output), &session.clock());
            let items = || serde_json::to_value(&page.items).expect("plain values");
            session.print(output, || lines, items)?;
        }
        if is_last && has_ended {
            break;
        }
        if is_last {
            tokio::time::sleep(session.look_interval).await;
        }
    }
    if in_one {
        session.say(output, shown(&all, String::new()))?;
    }
    if was_rewound && session.may_abridge(output) {
        session.tell("to see the events that rewinds have removed, use --removed");
    }
    Ok(Outcome::Done)
}

/// Prints the history as the API exports it. There is only one format, because the output is meant for a file.
pub(super) async fn export(
    named: Identified,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "history", "export"]);
    session.write(&lines(&api.text(&path).await?))?;
    Ok(Outcome::Done)
}

pub(super) async fn wait(args: WaitArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let WaitArgs {
        named,
        goal,
        timeout,
    } = args;
    let api = Api::open_hub(&named.target)?;
    super::super::wait::until(
        &api,
        &named.id,
        goal,
        timeout,
        named.target.target.output,
        session,
    )
    .await
}
