//! Shows the steps and events that rewinds have removed from the history of an instance.

use longhaul_http_types::{History, HistoryEvent, PastRewind, PastRewinds};
use longhaul_types::limits;
use serde::Serialize;

use super::read::EVENTS_MAX;
use super::{Api, Identified, shown, tables};
use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::text::one_line;

/// A rewind with the events that it removed.
#[derive(Serialize)]
struct WithEvents {
    #[serde(flatten)]
    rewind: PastRewind,
    history: Vec<HistoryEvent>,
}

/// `longhaul instance history --removed`.
pub(super) async fn history(
    named: Identified,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let output = named.target.target.output;
    let path = api.in_hub(&["orchestrations", &named.id, "rewinds"]);
    let rewinds: PastRewinds = api.get(&path, &[]).await?;
    let (clock, is_abridged) = (session.clock(), session.may_abridge(output));
    let (mut table, mut all) = (Document::default(), Vec::new());
    for rewind in rewinds.items {
        let history = events(&api, &format!("{path}/{}/history", rewind.number)).await?;
        if !all.is_empty() {
            table.push("\n");
        }
        table.push(facts(&rewind, &clock));
        table.push("\n");
        table.push(tables::events(&history, is_abridged, &clock));
        all.push(WithEvents { rewind, history });
    }
    session.say(output, shown(&all, table))?;
    if rewinds.dropped > 0 {
        session.tell(dropped(rewinds.dropped));
    } else if all.is_empty() {
        session.tell("no rewinds are on record for this instance");
    }
    Ok(Outcome::Done)
}

async fn events(api: &Api, path: &str) -> Result<Vec<HistoryEvent>, Failure> {
    let (mut events, mut cursor) = (Vec::new(), String::new());
    loop {
        let parameters = [("limit", EVENTS_MAX), ("cursor", &cursor)];
        let page: History = api.get(path, &parameters).await?;
        events.extend(page.items);
        match page.next {
            Some(next) => cursor = next,
            None => return Ok(events),
        }
    }
}

/// Returns the part of `longhaul instance get` about rewinds.
pub(super) fn overview(rewinds: &PastRewinds, clock: &Clock) -> Document {
    let mut text = Document::default();
    for rewind in &rewinds.items {
        text.push("\n");
        text.push(facts(rewind, clock));
    }
    text.push("\n");
    if rewinds.dropped > 0 {
        text.push(format!("Note: {}.\n", dropped(rewinds.dropped)));
    }
    text.push("To see the removed events, use `longhaul instance history` with --removed.\n");
    text
}

fn facts(rewind: &PastRewind, clock: &Clock) -> Document {
    let title = format!("rewind {}", rewind.number);
    let mut said = vec![
        (title.as_str(), clock.time_and_age(rewind.at)),
        ("old status", rewind.status.name().to_owned()),
    ];
    said.extend((rewind.output.iter()).map(|it| ("old output", tables::payload_text(it))));
    for (nth, cause) in tables::causes(rewind.failure.as_ref()).enumerate() {
        said.push((if nth == 0 { "old failure" } else { "" }, cause));
    }
    said.push(("removed steps", steps(rewind)));
    if rewind.dropped_events > 0 {
        let (count, limit) = (rewind.dropped_events, limits::REMOVED_BYTES_MAX >> 20);
        let text = format!("{count} earlier, over the limit of {limit} MiB");
        said.push(("dropped events", text));
    }
    Document::abridged(said, &["old output", "old failure", ""])
}

fn steps(rewind: &PastRewind) -> String {
    let mut names = Vec::from_iter(rewind.steps.iter().map(|step| match step.calls {
        1 => one_line(&step.name),
        calls => format!("{} ({calls} times)", one_line(&step.name)),
    }));
    names.extend((rewind.other_calls > 0).then(|| format!("and {} more", rewind.other_calls)));
    match names.is_empty() {
        true => "none".to_owned(),
        false => names.join(", "),
    }
}

fn dropped(count: u32) -> String {
    let rewinds = match count {
        1 => "1 earlier rewind was".to_owned(),
        _ => format!("{count} earlier rewinds were"),
    };
    format!(
        "{rewinds} dropped, because an instance keeps at most {} rewinds and {} MiB of removed events",
        limits::RECORDED_REWINDS_MAX,
        limits::REMOVED_BYTES_MAX >> 20
    )
}
