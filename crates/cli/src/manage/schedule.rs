//! `longhaul schedule`: lists, creates and changes the schedules of the SDKs.

use std::time::Duration;

use clap::{Args, Subcommand};
use longhaul_http_types::{InstanceRef, Page, Schedule, ScheduleRequest, Status, Time};
use serde_json::json;

use super::input::{Input, time};
use super::{Api, Identified, Watched, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::WatchedHub;
use crate::text::{coarse, one_line, or_dash};

/// Subcommands of `longhaul schedule`.
#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// List schedules with their interval, recent runs and next run
    List(WatchedHub),
    /// Show a schedule and its runs
    Get(Watched),
    /// Create a schedule; requires --orchestration and --every
    Create(SettingsArgs),
    /// Update a schedule
    Set(SettingsArgs),
    /// Trigger a schedule immediately
    Run(Identified),
    /// Stop a schedule from starting orchestrations until you resume it
    Pause(Identified),
    /// Resume a paused schedule
    Resume(Identified),
    /// Delete a schedule, keeping the instances it started
    Delete(Identified),
}

/// A schedule and its settings.
#[derive(Debug, Args)]
pub struct SettingsArgs {
    #[command(flatten)]
    named: Identified,
    /// Name of the orchestration to start
    #[arg(long, value_name = "NAME")]
    orchestration: Option<String>,
    /// Interval between runs, such as `10m` or `1d`
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
    every: Option<Duration>,
    #[command(flatten)]
    input: Input,
    /// Use this instance ID for every run, which prevents overlapping runs [default: the schedule ID and run time]
    #[arg(long, value_name = "ID")]
    instance_id: Option<String>,
    /// Time of the first run: `2026-12-18T10:00:00Z`, or `10m` for ten minutes from now [default: after one interval]
    #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
    start: Option<String>,
    /// When to stop and delete the schedule
    #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
    end: Option<String>,
    /// Whether to run immediately if the start time is in the past
    #[arg(long, value_name = "BOOL")]
    start_if_late: Option<bool>,
}

impl SettingsArgs {
    fn request(&self, now: Time) -> Result<ScheduleRequest, Failure> {
        let at = |text: &Option<String>| text.as_deref().map(|it| time(it, now)).transpose();
        Ok(ScheduleRequest {
            id: None,
            orchestration: self.orchestration.clone(),
            interval_seconds: self.every.map(|it| it.as_secs_f64()),
            input_text: self.input.text()?,
            orchestration_instance_id: self.instance_id.clone(),
            start_at: at(&self.start)?,
            end_at: at(&self.end)?,
            start_immediately_if_late: self.start_if_late,
            ..ScheduleRequest::default()
        })
    }
}

pub(super) async fn execute(
    command: ScheduleCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        ScheduleCommand::List(target) => list(target, session).await,
        ScheduleCommand::Get(watched) => watched.show("schedules", None, one, session).await,
        ScheduleCommand::Run(named) => run(named, session).await,
        ScheduleCommand::Create(args) => {
            if args.orchestration.is_none() || args.every.is_none() {
                return Err(Failure::new(
                    FailureKind::Mistyped,
                    "a new schedule needs --orchestration and --every",
                ));
            }
            let id = Some(args.named.id.clone());
            let request = ScheduleRequest {
                id,
                ..args.request(session.now())?
            };
            ask(&args.named, "creation", &["schedules"], &request, session).await
        }
        ScheduleCommand::Set(args) => {
            let request = args.request(session.now())?;
            ask(
                &args.named,
                "change",
                &["schedules", &args.named.id],
                &request,
                session,
            )
            .await
        }
        ScheduleCommand::Pause(named) => act(&named, "pause", session).await,
        ScheduleCommand::Resume(named) => act(&named, "resume", session).await,
        ScheduleCommand::Delete(named) => act(&named, "delete", session).await,
    }
}

/// Requests an action that has a route of its own and no settings.
async fn act(
    named: &Identified,
    action: &str,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let path = ["schedules", &named.id, action];
    ask(named, action, &path, &ScheduleRequest::default(), session).await
}

/// Sends a request that a worker carries out later.
async fn ask(
    named: &Identified,
    action: &str,
    path: &[&str],
    request: &ScheduleRequest,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let asked: InstanceRef = api.post(&api.in_hub(path), request).await?;
    let table = format!(
        "{}: {action} requested; a worker will carry it out",
        one_line(&named.id)
    );
    session.say(named.target.target.output, shown(&asked, table))?;
    Ok(Outcome::Done)
}

async fn run(named: Identified, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let started: InstanceRef = api
        .post(&api.in_hub(&["schedules", &named.id, "run"]), &json!({}))
        .await?;
    let table = format!("{}: started", one_line(&started.instance_id));
    session.say(named.target.target.output, shown(&started, table))?;
    Ok(Outcome::Done)
}

fn one(schedule: &Schedule, clock: &Clock) -> Document {
    let at = |time: Option<Time>| time.map(|it| clock.time(it)).unwrap_or_default();
    let mut document = Document::facts([
        ("schedule", schedule.id.clone()),
        ("status", status(schedule)),
        ("starts", schedule.orchestration.clone()),
        ("every", interval(schedule)),
        (
            "input",
            schedule
                .orchestration_input
                .as_ref()
                .map(|it| it.text.clone())
                .unwrap_or_default(),
        ),
        ("from", at(schedule.start_at)),
        ("until", at(schedule.end_at)),
        ("next run", at(schedule.next_run_at)),
    ]);
    let rows = schedule.runs.iter().flatten().map(|run| {
        vec![
            run.instance_id.clone(),
            run.status.name().to_owned(),
            clock.age(run.created_at),
            or_dash(run.cause.as_deref()),
        ]
    });
    let fit = Fit {
        optional: &["AGE"],
        names: &[],
        sentence: Some("CAUSE"),
    };
    document.push("\n");
    document.push(Document::table(
        &["RUN", "STATUS", "AGE", "CAUSE"],
        rows.collect(),
        fit,
    ));
    document
}

fn status(schedule: &Schedule) -> String {
    match schedule.external {
        Some(true) => "Stored externally".to_owned(),
        _ => format!("{:?}", schedule.status),
    }
}

fn interval(schedule: &Schedule) -> String {
    if schedule.external == Some(true) {
        return "-".to_owned();
    }
    coarse(Duration::try_from_secs_f64(schedule.interval_seconds).unwrap_or_default())
}

/// Returns how the last runs of a schedule have ended.
fn outcomes(schedule: &Schedule) -> String {
    let runs = schedule.runs.as_deref().unwrap_or_default();
    match runs.iter().filter(|it| it.status == Status::Failed).count() {
        _ if runs.is_empty() => "-".to_owned(),
        0 => format!("none of {} failed", runs.len()),
        failed => format!("{failed} of {} failed", runs.len()),
    }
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
    let mut found: Page<Schedule> = api.get(&path, &[("runs", "true")]).await?;
    while let Some(cursor) = found.next.take() {
        let page: Page<Schedule> = api
            .get(&path, &[("runs", "true"), ("cursor", &cursor)])
            .await?;
        found.items.extend(page.items);
        found.next = page.next;
    }
    Ok(found)
}

fn table(found: &Page<Schedule>, clock: &Clock) -> Document {
    let ago = |time: Option<Time>| time.map_or("-".to_owned(), |time| clock.age(time));
    let rows = found.items.iter().map(|schedule| {
        vec![
            schedule.id.clone(),
            schedule.orchestration.clone(),
            status(schedule),
            interval(schedule),
            ago(schedule.last_run_at),
            ago(schedule.next_run_at),
            outcomes(schedule),
        ]
    });
    let heading = [
        "SCHEDULE",
        "STARTS",
        "STATUS",
        "EVERY",
        "LAST",
        "NEXT",
        "LAST RUNS",
    ];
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
