//! Formats schedules, and the outcomes of changes to them.

use std::time::Duration;

use longhaul_http_types::{
    Backfilled, CronSchedule, Phrase, Schedule, ScheduleGap, ScheduleOperation, ScheduleOverlap,
    ScheduleProblemKind, ScheduleStatus, Status, Time, Zone, phrase,
};

use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::text::{coarse, one_line, or_dash};

/// How late a run must be to count as overdue. A worker can take a few seconds to start it.
const OVERDUE_AFTER: Duration = Duration::from_secs(10);

/// Maximum number of schedules whose problems are explained below a list.
const EXPLAINED_MAX: usize = 3;

type Fact = (&'static str, String);

pub(super) fn verb(operation: ScheduleOperation) -> &'static str {
    match operation {
        ScheduleOperation::Create => "create",
        ScheduleOperation::Update => "update",
        ScheduleOperation::Pause => "pause",
        ScheduleOperation::Resume => "resume",
        ScheduleOperation::Delete => "delete",
    }
}

/// Confirms a change, and shows when the schedule runs next.
pub(super) fn applied(
    id: &str,
    operation: ScheduleOperation,
    schedule: Option<&Schedule>,
    clock: &Clock,
) -> Document {
    // All five verbs end in "e".
    let mut document = Document::from(format!("{id}: {}d\n", verb(operation)));
    let Some(schedule) = schedule.filter(|_| operation != ScheduleOperation::Pause) else {
        return document;
    };
    let mut facts = Vec::new();
    if schedule.status != ScheduleStatus::Active || has_ended(schedule) {
        facts.push(("status", status(schedule)));
    }
    if let Some(cron) = &schedule.cron {
        facts.push(("runs", cron.description.clone()));
        facts.push(("time zone", cron.time_zone.clone()));
    }
    facts.extend(next_runs(schedule, clock));
    document.push(Document::facts(facts));
    document
}

/// Confirms a backfill.
pub(super) fn backfilled(id: &str, result: &Backfilled) -> String {
    let queued = match &result.instance_ids[..] {
        [] => "nothing to run".to_owned(),
        [only] => format!("queued {}", one_line(only)),
        all @ [first, .., last] => {
            let (first, last) = (one_line(first), one_line(last));
            format!("queued {} runs, from {first} to {last}", all.len())
        }
    };
    match result.existing {
        0 => format!("{id}: {queued}"),
        1 => format!("{id}: {queued}; 1 due time already has a run"),
        count => format!("{id}: {queued}; {count} due times already have a run"),
    }
}

/// Shows a schedule's settings, problems and runs.
pub(super) fn one(schedule: &Schedule, clock: &Clock) -> Document {
    let mut document = Document::facts(facts(schedule, clock));
    if !schedule.problems.is_empty() {
        document.push("\n");
        document.push(Document::sentences(schedule.problems.iter().flat_map(
            |problem| {
                let what = problem.what_parts.or_plain(&problem.what);
                let advice = Phrase::from("→ ") + problem.advice_parts.or_plain(&problem.advice);
                [
                    ("problem", what.for_terminal()),
                    ("", advice.for_terminal()),
                ]
            },
        )));
    }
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

fn facts(schedule: &Schedule, clock: &Clock) -> Vec<Fact> {
    let local = clock_of(schedule, clock);
    let at = |time: Option<Time>| time.map(|it| local.time(it)).unwrap_or_default();
    let mut facts = vec![
        ("schedule", schedule.id.clone()),
        ("status", status(schedule)),
        ("starts", schedule.orchestration.clone()),
        ("version", schedule.version.clone().unwrap_or_default()),
    ];
    match &schedule.cron {
        None => facts.push(("every", interval(schedule))),
        Some(cron) => {
            let overlap = match cron.overlap {
                ScheduleOverlap::Queue => "queue",
                ScheduleOverlap::Skip => "skip",
                ScheduleOverlap::Allow => "allow",
            };
            facts.extend([
                ("cron", cron.expression.clone()),
                ("", cron.description.clone()),
                ("time zone", cron.time_zone.clone()),
                ("overlap", overlap.to_owned()),
                ("catch-up", duration(cron.catch_up_seconds)),
            ]);
        }
    }
    let input = schedule.orchestration_input.as_ref();
    let tags = schedule.tags.iter();
    let tags = Vec::from_iter(tags.map(|(key, value)| format!("{key}={value}")));
    let instance_id = schedule.orchestration_instance_id.clone();
    facts.extend([
        ("input", input.map(|it| it.text.clone()).unwrap_or_default()),
        ("tags", tags.join(", ")),
        ("instance ID", instance_id.unwrap_or_default()),
        ("from", at(schedule.start_at)),
        ("until", at(schedule.end_at)),
    ]);
    facts.extend(next_runs(schedule, clock));
    facts.extend(schedule.cron.iter().flat_map(|cron| gaps(cron, &local)));
    facts
}

/// Returns a clock in the schedule's time zone. It keeps the reader's zone if this machine does not know that one.
fn clock_of(schedule: &Schedule, clock: &Clock) -> Clock {
    let cron = schedule.cron.as_ref();
    let zone = cron.and_then(|it| it.time_zone.parse().ok());
    Clock {
        now: clock.now,
        zone: zone.unwrap_or_else(|| clock.zone.clone()),
    }
}

fn next_runs(schedule: &Schedule, clock: &Clock) -> Vec<Fact> {
    let clock = clock_of(schedule, clock);
    let Some(cron) = &schedule.cron else {
        let described = |at| format!("{} ({})", clock.time(at), due(schedule, at, &clock));
        return Vec::from_iter(schedule.next_run_at.map(|at| ("next run", described(at))));
    };
    let facts = cron.upcoming.iter().enumerate().map(|(nth, &at)| {
        // This machine's time zone rules may be older than the server's.
        let offset = cron
            .upcoming_local
            .get(nth)
            .and_then(|it| Zone::of_local_time(it));
        let clock = Clock {
            now: clock.now,
            zone: offset.unwrap_or_else(|| clock.zone.clone()),
        };
        let time = format!("{} {}", clock.zone.date(at).strftime("%a"), clock.time(at));
        match nth {
            0 => (
                "next runs",
                format!("{time} ({})", due(schedule, at, &clock)),
            ),
            _ => ("", time),
        }
    });
    facts.collect()
}

/// Returns how far away a run is: `in 5m`, `now` or `overdue by 5m`.
fn due(schedule: &Schedule, at: Time, clock: &Clock) -> String {
    if at >= clock.now.plus(Duration::from_secs(1)) {
        clock.age(at)
    } else if schedule.status != ScheduleStatus::Active {
        format!("{} ago", clock.age(at))
    } else if at.plus(OVERDUE_AFTER) > clock.now {
        "now".to_owned()
    } else {
        format!("overdue by {}", clock.age(at))
    }
}

/// Returns the number of queued runs, and the totals of skipped and missed runs, each followed by its most recent ranges.
fn gaps(cron: &CronSchedule, clock: &Clock) -> Vec<Fact> {
    let described = |gap: &ScheduleGap| {
        let (first, last) = (clock.time(gap.first), clock.time(gap.last));
        match gap.count {
            1 => format!("1 at {first}: {}", gap.reason),
            count => format!("{count} from {first} to {last}: {}", gap.reason),
        }
    };
    let mut facts = match cron.queued {
        0 => Vec::new(),
        1 => vec![("queued", "1 run".to_owned())],
        count => vec![("queued", format!("{count} runs"))],
    };
    for (label, total, kind) in [
        ("skipped", cron.skipped, ScheduleProblemKind::RunsSkipped),
        ("missed", cron.missed, ScheduleProblemKind::RunsMissed),
    ] {
        match total {
            0 => continue,
            1 => facts.push((label, "1 run".to_owned())),
            _ => facts.push((label, format!("{total} runs in total"))),
        }
        let recent = cron.gaps.iter().filter(|gap| gap.kind == kind);
        facts.extend(recent.map(|gap| ("", described(gap))));
    }
    facts
}

fn has_ended(schedule: &Schedule) -> bool {
    schedule.cron.is_some() && schedule.next_run_at.is_none()
}

/// Returns the status, in which a problem replaces `Active`, and the last change that is still queued.
fn status(schedule: &Schedule) -> String {
    let status = match (schedule.status, schedule.problems.first()) {
        (ScheduleStatus::Active, Some(problem)) => {
            let (first, rest) = problem.kind.label().split_at(1);
            first.to_uppercase() + rest
        }
        (ScheduleStatus::Active, None) if has_ended(schedule) => "Ended".to_owned(),
        _ if schedule.external == Some(true) => "Stored externally".to_owned(),
        (status, _) => format!("{status:?}"),
    };
    match schedule.queued_changes.last() {
        Some(&operation) => format!("{status}, {} queued", verb(operation)),
        None => status,
    }
}

fn duration(seconds: f64) -> String {
    coarse(Duration::try_from_secs_f64(seconds).unwrap_or_default())
}

fn interval(schedule: &Schedule) -> String {
    match schedule.external {
        Some(true) => "-".to_owned(),
        _ => duration(schedule.interval_seconds),
    }
}

fn when(schedule: &Schedule) -> String {
    match &schedule.cron {
        Some(cron) => format!("{} ({})", cron.expression, cron.time_zone),
        None if schedule.external == Some(true) => "-".to_owned(),
        None => format!("every {}", interval(schedule)),
    }
}

/// Returns how the last runs of a schedule have ended, and how many runs are queued or were ever skipped or missed.
fn outcomes(schedule: &Schedule) -> String {
    let runs = schedule.runs.as_deref().unwrap_or_default();
    let mut parts = Vec::new();
    let count = |status| runs.iter().filter(|it| it.status == status).count();
    let pending = count(Status::Pending);
    match (count(Status::Failed), runs.len() - pending) {
        (_, 0) => {}
        (0, begun) => parts.push(format!("none of {begun} failed")),
        (failed, begun) => parts.push(format!("{failed} of {begun} failed")),
    }
    if pending > 0 {
        parts.push(format!("{pending} pending"));
    }
    if let Some(cron) = &schedule.cron {
        let totals = [
            (cron.queued, "queued"),
            (cron.skipped, "skipped"),
            (cron.missed, "missed"),
        ];
        let totals = totals.into_iter().filter(|(total, _)| *total > 0);
        parts.extend(totals.map(|(total, label)| format!("{total} {label}")));
    }
    or_dash(Some(&parts.join(", ")))
}

pub(super) fn list(schedules: &[Schedule], clock: &Clock) -> Document {
    let rows = schedules.iter().map(|schedule| {
        let last = schedule.last_run_at.map(|at| clock.age(at));
        let next = schedule.next_run_at.map(|at| due(schedule, at, clock));
        vec![
            schedule.id.clone(),
            schedule.orchestration.clone(),
            status(schedule),
            when(schedule),
            or_dash(last.as_deref()),
            or_dash(next.as_deref()),
            outcomes(schedule),
        ]
    });
    let heading = [
        "SCHEDULE",
        "STARTS",
        "STATUS",
        "WHEN",
        "LAST",
        "NEXT",
        "LAST RUNS",
    ];
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["LAST", "STARTS", "WHEN", "NEXT"],
            names: &["STARTS"],
            sentence: None,
        },
    )
}

/// Returns the most serious problems in a list, each with its fix. A problem names its schedule.
pub(super) fn problem_notes(schedules: &[Schedule]) -> Vec<String> {
    let mut problems = Vec::from_iter(schedules.iter().filter_map(|it| it.problems.first()));
    problems.sort_by_key(|problem| problem.kind);
    let explained = problems.iter().take(EXPLAINED_MAX);
    let mut notes = Vec::from_iter(explained.map(|problem| {
        let note = phrase!(
            "{label}: {what}; {advice}",
            label = Phrase::from(problem.kind.label()),
            what = problem.what_parts.or_plain(&problem.what),
            advice = problem.advice_parts.or_plain(&problem.advice),
        );
        one_line(&note.for_terminal())
    }));
    if problems.len() > EXPLAINED_MAX {
        notes.push(format!(
            "{} schedules have problems; see `longhaul schedule get ID` for each one",
            problems.len()
        ));
    }
    notes
}
