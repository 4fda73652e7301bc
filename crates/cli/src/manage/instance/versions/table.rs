//! The table of `longhaul instance versions`: a row for each version, with its orchestrations and activities below it.

use longhaul_http_types::{Time, VersionState, Versions};

use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::text::or_dash;

/// Returns the table. Unless it is `wide`, it leaves out the orchestrations that have no open instances.
pub(super) fn table(found: &Versions, wide: bool, clock: &Clock) -> Document {
    let summary = &found.summary;
    let mut heading = vec![
        "VERSION",
        "OPEN",
        "ACTIVITIES",
        "OLDEST",
        "WORKERS",
        "STATE",
    ];
    heading.extend(wide.then_some("ACCEPTED BY"));
    let at_least =
        |count: u64, is_exact: bool| format!("{count}{}", if is_exact { "" } else { "+" });
    let age = |since: Option<Time>| or_dash(since.map(|it| clock.age(it)).as_deref());
    let ids = |ids: &[String]| or_dash(Some(&ids.join(" ")));
    let (mut rows, mut has_any) = (Vec::new(), false);
    for total in &summary.versions {
        let mut workers = |all: u64, of_any_version: u64| {
            let is_unsure = total.version.is_some() && all > 0 && all == of_any_version;
            has_any |= is_unsure;
            format!("{all}{}", if is_unsure { " (any)" } else { "" })
        };
        rows.push(vec![
            total.version.as_deref().unwrap_or("(none)").to_owned(),
            at_least(total.open, found.complete),
            at_least(total.activities, summary.complete),
            age(total.oldest_created_at),
            workers(total.workers, total.workers_of_any_version),
            word(total.state).to_owned(),
            ids(&total.worker_ids),
        ]);
        let own = found.items.iter().filter(|it| it.version == total.version);
        for row in own.filter(|it| wide || it.open > 0) {
            rows.push(vec![
                format!("  {}", row.name),
                at_least(row.open, found.complete),
                or_dash(None),
                age(row.oldest_created_at),
                workers(row.workers, row.workers_of_any_version),
                warning(row.open, row.workers),
                ids(&row.worker_ids),
            ]);
        }
        for activity in &total.activities_by_name {
            rows.push(vec![
                format!("  {}", activity.name),
                or_dash(None),
                at_least(activity.count, summary.complete),
                or_dash(None),
                activity.workers.to_string(),
                warning(activity.count, activity.workers),
            ]);
        }
    }
    for cells in &mut rows {
        cells.resize(heading.len(), String::new());
    }
    let fit = Fit {
        optional: &["OLDEST"],
        names: &["VERSION"],
        sentence: None,
    };
    let mut text = Document::table(&heading, rows, fit);
    if has_any {
        text.push(
            "any: these workers accept every version, but their code may not implement this one.\n",
        );
    }
    if let Some(because) = &summary.incomplete_because {
        text.push(format!("The count is incomplete: {because}.\n"));
    }
    for node in &found.unreachable_nodes {
        text.push(format!(
            "The node with ID {node} did not report its workers; see `longhaul cluster health`.\n"
        ));
    }
    text
}

fn word(state: VersionState) -> &'static str {
    match state {
        VersionState::Active => "active",
        VersionState::NoWorker => "no worker",
        VersionState::Drained => "drained",
        VersionState::Unknown => "unknown",
    }
}

/// Returns the last cell for a name. Only a whole version has a state, but this shows which of its names lacks a worker.
fn warning(work: u64, workers: u64) -> String {
    let warning = (work > 0 && workers == 0).then(|| word(VersionState::NoWorker));
    warning.unwrap_or_default().to_owned()
}
