//! `longhaul schedule`: lists, creates and changes cron schedules and the SDKs' interval schedules.

mod tables;

use std::cell::RefCell;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use http::Method;
use longhaul_http_types::{
    BackfillRequest, Backfilled, InstanceRef, Page, Schedule, ScheduleChange, ScheduleOperation,
    ScheduleOutcome, ScheduleOverlap, ScheduleRequest, ScheduleSetting, Time, Zone,
};
use serde_json::json;

use super::input::{Input, tag, time};
use super::{Api, Identified, Watched, shown};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::WatchedHub;
use crate::text::one_line;

/// How long the server waits for a change to be applied. Only a busy worker takes longer, and the change then stays queued.
const WAIT_SECONDS: u32 = 5;

/// Subcommands of `longhaul schedule`.
#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// List schedules with their status, recent runs and next run
    List(WatchedHub),
    /// Show a schedule with its problems and runs
    Get(Watched),
    /// Create a schedule; requires --orchestration, and --cron or --every
    Create(SettingsArgs),
    /// Update a schedule
    Set(UpdateArgs),
    /// Trigger a schedule immediately
    Run(Identified),
    /// Run a cron schedule for past due times that have no run
    Backfill(BackfillArgs),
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
    /// Cron expression in quotes, such as "0 6 * * MON-FRI"; with six fields, the first is seconds
    #[arg(long, value_name = "EXPRESSION", conflicts_with = "every")]
    cron: Option<String>,
    /// Time zone of the cron expression, such as `Europe/Berlin` [default: UTC]
    #[arg(long, value_name = "ZONE", conflicts_with = "every")]
    time_zone: Option<String>,
    /// Interval between runs, such as `10m` or `1d`; requires a worker with scheduled tasks enabled
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
    every: Option<Duration>,
    #[command(flatten)]
    input: Input,
    /// Orchestration version (cron only)
    #[arg(long, conflicts_with = "every")]
    version: Option<String>,
    /// Tag to add to every run; can be repeated, and replaces all existing tags (cron only)
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = tag, conflicts_with = "every")]
    tags: Vec<(String, String)>,
    /// Whether to queue, skip or allow a run while the previous one is in progress (cron only) [default: queue]
    #[arg(long, value_name = "POLICY", conflicts_with = "every")]
    overlap: Option<Overlap>,
    /// How late a run can still start, after an outage or in the queue (cron only) [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration, conflicts_with = "every")]
    catch_up: Option<Duration>,
    /// When to start: `2026-12-18T10:00:00Z`, or `10m` for ten minutes from now [default: now, or after one interval]
    #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
    start: Option<String>,
    /// When to stop; an interval schedule then deletes itself
    #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
    end: Option<String>,
    /// Use this instance ID for every run, which prevents overlapping runs (interval only) [default: the schedule ID and run time]
    #[arg(long, value_name = "ID")]
    instance_id: Option<String>,
    /// Whether to run immediately if the start time is in the past (interval only)
    #[arg(long, value_name = "BOOL")]
    start_if_late: Option<bool>,
}

/// The settings of a schedule to change or remove.
#[derive(Debug, Args)]
pub struct UpdateArgs {
    #[command(flatten)]
    settings: SettingsArgs,
    /// Settings to remove, separated by commas (cron only)
    #[arg(long, value_name = "SETTING", value_delimiter = ',')]
    clear: Vec<Setting>,
}

/// A schedule and a range of its past due times.
#[derive(Debug, Args)]
pub struct BackfillArgs {
    #[command(flatten)]
    named: Identified,
    /// The due time to run, or the start of a range, such as `2026-12-18T05:00:00Z`
    #[arg(long, value_name = "TIME", value_parser = past_time, required_unless_present = "cancel")]
    from: Option<Time>,
    /// The end of the range, inclusive [default: the same as --from]
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    to: Option<Time>,
    /// Skip the confirmation prompt, even if due times may have run already
    #[arg(short, long)]
    yes: bool,
    /// Cancel the runs of earlier backfills that have not started
    #[arg(long, conflicts_with_all = ["from", "to"])]
    cancel: bool,
}

/// Parses a time with a zone. Unlike the other times of a schedule, it cannot be a duration from now.
fn past_time(text: &str) -> Result<Time, &'static str> {
    let time = Zone::of_system().read_zoned(text);
    time.ok_or(
        "write a time with a zone, such as '2026-12-18 06:00:00+01:00' or 2026-12-18T05:00:00Z",
    )
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Overlap {
    Queue,
    Skip,
    Allow,
}

/// An optional setting, named like its option.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Setting {
    Input,
    Version,
    Tags,
    Start,
    End,
}

impl SettingsArgs {
    fn request(&self, now: Time) -> Result<ScheduleRequest, Failure> {
        let at = |text: &Option<String>| text.as_deref().map(|it| time(it, now)).transpose();
        Ok(ScheduleRequest {
            id: None,
            orchestration: self.orchestration.clone(),
            interval_seconds: self.every.map(|it| it.as_secs_f64()),
            cron: self.cron.clone(),
            time_zone: self.time_zone.clone(),
            input_text: self.input.text()?,
            version: self.version.clone(),
            tags: (!self.tags.is_empty()).then(|| self.tags.iter().cloned().collect()),
            overlap: self.overlap.map(|it| match it {
                Overlap::Queue => ScheduleOverlap::Queue,
                Overlap::Skip => ScheduleOverlap::Skip,
                Overlap::Allow => ScheduleOverlap::Allow,
            }),
            catch_up_seconds: self.catch_up.map(|it| it.as_secs_f64()),
            orchestration_instance_id: self.instance_id.clone(),
            start_at: at(&self.start)?,
            end_at: at(&self.end)?,
            start_immediately_if_late: self.start_if_late,
            clear: None,
        })
    }

    fn creation(&self, now: Time) -> Result<ScheduleRequest, Failure> {
        if self.orchestration.is_none() || (self.cron.is_none() && self.every.is_none()) {
            return Err(Failure::mistyped(
                "a new schedule needs --orchestration, and either --cron or --every",
            ));
        }
        Ok(ScheduleRequest {
            id: Some(self.named.id.clone()),
            ..self.request(now)?
        })
    }
}

impl UpdateArgs {
    fn request(&self, now: Time) -> Result<ScheduleRequest, Failure> {
        let mut request = self.settings.request(now)?;
        if self.clear.contains(&Setting::Tags) {
            // New tags replace the old ones anyway.
            request.tags.get_or_insert_default();
        }
        let cleared = Vec::from_iter(self.clear.iter().filter_map(|it| match it {
            Setting::Input => Some(ScheduleSetting::Input),
            Setting::Version => Some(ScheduleSetting::Version),
            Setting::Start => Some(ScheduleSetting::StartAt),
            Setting::End => Some(ScheduleSetting::EndAt),
            Setting::Tags => None,
        }));
        request.clear = (!cleared.is_empty()).then_some(cleared);
        Ok(request)
    }
}

pub(super) async fn execute(
    command: ScheduleCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let now = session.now();
    let none = ScheduleRequest::default();
    let (operation, request, named) = match command {
        ScheduleCommand::List(target) => return list(target, session).await,
        ScheduleCommand::Get(watched) => {
            return watched.show("schedules", None, tables::one, session).await;
        }
        ScheduleCommand::Run(named) => return run(named, session).await,
        ScheduleCommand::Backfill(args) => return backfill(args, session).await,
        ScheduleCommand::Create(args) => {
            (ScheduleOperation::Create, args.creation(now)?, args.named)
        }
        ScheduleCommand::Set(args) => (
            ScheduleOperation::Update,
            args.request(now)?,
            args.settings.named,
        ),
        ScheduleCommand::Pause(named) => (ScheduleOperation::Pause, none, named),
        ScheduleCommand::Resume(named) => (ScheduleOperation::Resume, none, named),
        ScheduleCommand::Delete(named) => (ScheduleOperation::Delete, none, named),
    };
    change(&named, operation, &request, session).await
}

/// Requests a change and prints its outcome. A change that is still queued counts as a success, because it is stored durably
/// and workers may be scaled to zero.
async fn change(
    named: &Identified,
    operation: ScheduleOperation,
    request: &ScheduleRequest,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let (id, verb) = (named.id.as_str(), tables::verb(operation));
    let path = match operation {
        ScheduleOperation::Create => api.in_hub(&["schedules"]),
        ScheduleOperation::Update => api.in_hub(&["schedules", id]),
        ScheduleOperation::Pause | ScheduleOperation::Resume | ScheduleOperation::Delete => {
            api.in_hub(&["schedules", id, verb])
        }
    };
    let path = format!("{path}?wait={WAIT_SECONDS}");
    let change: ScheduleChange = api.post(&path, request).await?;
    if let Some(warning) = &change.warning {
        session.tell(format!("warning: {}", one_line(warning)));
    }
    let reason = |default| one_line(change.reason.as_deref().unwrap_or(default));
    let id = one_line(id);
    let table = match change.outcome {
        ScheduleOutcome::Applied => {
            tables::applied(&id, operation, change.schedule.as_ref(), &session.clock())
        }
        ScheduleOutcome::Queued => {
            let reason = reason("a worker will apply it");
            format!("{id}: {verb} queued; {reason}").into()
        }
        ScheduleOutcome::Rejected => {
            let reason = reason("the worker rejected the change");
            let message = format!("cannot {verb} schedule {id}: {reason}");
            return Err(Failure::new(FailureKind::Rejected, message));
        }
    };
    session.say(named.target.target.output, shown(&change, table))?;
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

async fn backfill(
    BackfillArgs {
        named,
        from,
        to,
        yes,
        cancel,
    }: BackfillArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let Some(from) = from.filter(|_| !cancel) else {
        return cancel_backfill(&named, session).await;
    };
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["schedules", &named.id, "backfill"]);
    let mut request = BackfillRequest {
        from,
        to,
        allow_repeats: yes.then_some(true),
    };
    let attempt = api
        .try_change("allowRepeats", Method::POST, &path, &request)
        .await?;
    let result: Backfilled = match attempt {
        Ok(result) => result,
        Err(reason) => {
            session.agree(&reason, named.target.target.output).await?;
            request.allow_repeats = Some(true);
            api.post(&path, &request).await?
        }
    };
    let table = tables::backfilled(&one_line(&named.id), &result);
    session.say(named.target.target.output, shown(&result, table))?;
    Ok(Outcome::Done)
}

async fn cancel_backfill(
    named: &Identified,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["schedules", &named.id, "backfill", "cancel"]);
    let change: ScheduleChange = api
        .post(&format!("{path}?wait={WAIT_SECONDS}"), &json!({}))
        .await?;
    let (id, reason) = (
        one_line(&named.id),
        one_line(change.reason.as_deref().unwrap_or_default()),
    );
    let table = match change.outcome {
        ScheduleOutcome::Applied => format!("{id}: backfill canceled"),
        ScheduleOutcome::Queued => format!("{id}: cancellation queued; {reason}"),
        ScheduleOutcome::Rejected => {
            let message = format!("cannot cancel the backfill of schedule {id}: {reason}");
            return Err(Failure::new(FailureKind::Rejected, message));
        }
    };
    session.say(named.target.target.output, shown(&change, table))?;
    Ok(Outcome::Done)
}

/// Prints the table, and then the problems on standard error, so that scripts get one line per schedule.
async fn list(
    WatchedHub { watch, target }: WatchedHub,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&target)?;
    let path = api.in_hub(&["schedules"]);
    let notes = RefCell::new(Vec::new());
    let look = async |clock| {
        let found: Page<Schedule> = api.pages(&path, &[("runs", "true")], 0).await?;
        notes.replace(tables::problem_notes(&found.items));
        Ok(shown(&found, tables::list(&found.items, &clock)))
    };
    session.show(target.target.output, watch, look).await?;
    for note in notes.take() {
        session.tell(note);
    }
    Ok(Outcome::Done)
}
