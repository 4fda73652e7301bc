//! `longhaul schedule`: lists and changes schedules, which SDKs create.

use clap::Subcommand;
use longhaul_http_types::{InstanceRef, Page, Schedule, Time};
use serde_json::json;

use super::{Api, Identified, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::WatchedHub;
use crate::text::coarse;

/// Subcommands of `longhaul schedule`.
#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// List the schedules: the orchestration that each starts, the interval, and the next run
    List(WatchedHub),
    /// Pause a schedule; it starts no orchestrations until it is resumed
    Pause(Identified),
    /// Resume a paused schedule
    Resume(Identified),
    /// Delete a schedule; instances that it has started are kept
    Delete(Identified),
}

pub(super) async fn execute(
    command: ScheduleCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (named, action) = match command {
        ScheduleCommand::List(target) => return list(target, session).await,
        ScheduleCommand::Pause(named) => (named, "pause"),
        ScheduleCommand::Resume(named) => (named, "resume"),
        ScheduleCommand::Delete(named) => (named, "delete"),
    };
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["schedules", &named.id, action]);
    let asked: InstanceRef = api.post(&path, &json!({})).await?;
    let table = format!(
        "{}: {action} requested; a worker will carry it out",
        named.id
    );
    session.say(named.target.target.output, shown(&asked, table))?;
    Ok(Outcome::Done)
}

async fn list(
    WatchedHub { watch, target }: WatchedHub,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&target)?;
    let look = async |clock| {
        let found = find(&api).await?;
        let table = table(&found, &clock);
        Ok(shown(&found, table))
    };
    session.show(target.target.output, watch, look).await?;
    Ok(Outcome::Done)
}

/// Reads all schedules, page by page.
async fn find(api: &Api) -> Result<Page<Schedule>, Failure> {
    let path = api.in_hub(&["schedules"]);
    let mut found: Page<Schedule> = api.get(&path, &[]).await?;
    while let Some(cursor) = found.next.take() {
        let page: Page<Schedule> = api.get(&path, &[("cursor", &cursor)]).await?;
        found.items.extend(page.items);
        found.next = page.next;
    }
    Ok(found)
}

fn table(found: &Page<Schedule>, clock: &Clock) -> Document {
    let ago = |time: Option<Time>| time.map_or("-".to_owned(), |time| clock.age(time));
    let rows = found.items.iter().map(|schedule| {
        let interval = std::time::Duration::try_from_secs_f64(schedule.interval_seconds);
        vec![
            schedule.id.clone(),
            schedule.orchestration.clone(),
            format!("{:?}", schedule.status),
            coarse(interval.unwrap_or_default()),
            ago(schedule.last_run_at),
            ago(schedule.next_run_at),
        ]
    });
    let heading = ["SCHEDULE", "STARTS", "STATUS", "EVERY", "LAST", "NEXT"];
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["LAST", "EVERY", "STARTS", "NEXT"],
            names: &["STARTS"],
            sentence: None,
        },
    )
}
