//! Cron schedules and interval schedules. Both are entities, and are changed by signals.

pub(crate) mod backfill;
pub(crate) mod listing;
pub(crate) mod lookup;
pub(crate) mod operations;
pub(crate) mod outcome;
pub(crate) mod queued;
pub(crate) mod runs;
pub(crate) mod validation;
pub(crate) mod workers;

use std::collections::BTreeMap;

use longhaul_cron::{Gap, GapReason, Overlap, Second};
use longhaul_engine::query::EntityView;
use longhaul_http_types::{
    CronSchedule, Payload, Schedule, ScheduleGap, ScheduleOverlap, ScheduleProblemKind,
    ScheduleStatus, Time,
};
use longhaul_work_reports::schedules::{Interval, LocalTime, State, Stored};

use self::queued::Queued;
use crate::render::{self, Cut};

/// Number of upcoming run times in a cron schedule.
pub(crate) const UPCOMING: usize = 5;

/// Reads a schedule from the state of an entity. Returns `None` if the state is not a schedule.
fn read(view: &EntityView) -> Option<Stored> {
    match render::is_external(view.state.as_ref()?) {
        true => Some(Stored::with_state(view, State::External)),
        false => Stored::read(view),
    }
}

/// Converts a schedule, without its problems and runs.
fn shown(stored: &Stored, queued: &Queued) -> Schedule {
    let common = Schedule {
        id: stored.id().to_owned(),
        entity_id: stored.entity.as_str().to_owned(),
        status: stored.status().unwrap_or(ScheduleStatus::Uninitialized),
        orchestration: String::new(),
        orchestration_input: None,
        orchestration_instance_id: None,
        version: None,
        tags: BTreeMap::new(),
        interval_seconds: 0.0,
        cron: None,
        start_at: None,
        end_at: None,
        start_immediately_if_late: None,
        created_at: None,
        modified_at: None,
        last_run_at: None,
        next_run_at: None,
        problems: Vec::new(),
        queued_changes: queued.changes.clone(),
        actions: queued.actions(Some(stored)),
        runs: None,
        external: None,
    };
    match &stored.state {
        State::Cron(it) => of_cron(it, common),
        State::Interval(it) => of_interval(it, common),
        State::External => Schedule {
            modified_at: Some(render::time(stored.changed_at)),
            external: Some(true),
            ..common
        },
    }
}

fn of_interval(interval: &Interval, common: Schedule) -> Schedule {
    let time = |it: Option<LocalTime>| it.map(|it| it.time);
    Schedule {
        orchestration: interval.orchestration.clone(),
        orchestration_input: interval.input.as_deref().map(input),
        orchestration_instance_id: interval.instance_id.clone(),
        version: interval.version.clone(),
        tags: interval.tags.clone(),
        interval_seconds: interval.seconds,
        start_at: time(interval.start_at),
        end_at: time(interval.end_at),
        start_immediately_if_late: interval.start_immediately_if_late,
        created_at: interval.created_at,
        modified_at: interval.modified_at,
        last_run_at: time(interval.last_run_at),
        next_run_at: time(interval.next_run_at),
        ..common
    }
}

fn of_cron(cron: &longhaul_cron::Schedule, common: Schedule) -> Schedule {
    let settings = &cron.settings;
    let (expression, upcoming) = (settings.expression().ok(), cron.upcoming(UPCOMING));
    let local = |at: &Second| Some(expression.as_ref()?.local(*at));
    Schedule {
        orchestration: settings.orchestration.clone(),
        orchestration_input: settings.input.as_deref().map(input),
        version: settings.version.clone(),
        tags: settings.tags.clone(),
        cron: Some(CronSchedule {
            expression: settings.cron.clone(),
            description: expression
                .as_ref()
                .map(|it| it.describe())
                .unwrap_or_default(),
            time_zone: settings.time_zone.clone(),
            overlap: match settings.overlap {
                Overlap::Skip => ScheduleOverlap::Skip,
                Overlap::Allow => ScheduleOverlap::Allow,
                Overlap::Queue => ScheduleOverlap::Queue,
            },
            catch_up_seconds: settings.catch_up_seconds.into(),
            upcoming: upcoming.iter().copied().map(time).collect(),
            upcoming_local: upcoming.iter().filter_map(local).collect(),
            queued: cron.queued().count() as u64,
            skipped: cron.skipped,
            missed: cron.missed,
            gaps: cron.gaps.iter().map(gap).collect(),
        }),
        start_at: settings.start_at.map(time),
        end_at: settings.end_at.map(time),
        created_at: Some(time(cron.created_at)),
        modified_at: Some(time(cron.modified_at)),
        last_run_at: cron.runs.front().copied().map(time),
        next_run_at: cron.next_run_at.map(time),
        ..common
    }
}

fn gap(gap: &Gap) -> ScheduleGap {
    let reason = match &gap.reason {
        GapReason::Overlap(run) => format!("{run} was still in progress"),
        GapReason::Paused => "the schedule was paused".to_owned(),
        GapReason::Outage => "the server was unavailable".to_owned(),
        GapReason::Expired => "the wait exceeded the catch-up window".to_owned(),
        GapReason::QueueFull => "the queue was full".to_owned(),
        GapReason::Discarded => {
            "the backfill was canceled, or the overlap policy was set to skip".to_owned()
        }
    };
    let kind = match gap.reason.is_missed() {
        true => ScheduleProblemKind::RunsMissed,
        false => ScheduleProblemKind::RunsSkipped,
    };
    ScheduleGap {
        first: time(gap.from),
        last: time(gap.to),
        count: gap.count,
        kind,
        reason,
    }
}

fn input(text: &str) -> Payload {
    render::payload(text.as_bytes(), Cut::SHORT, || None)
}

pub(crate) fn time(Second(seconds): Second) -> Time {
    Time::new(seconds, 0)
}

#[cfg(test)]
mod tests {
    use longhaul_types::Timestamp;
    use longhaul_work_reports::schedules::Kind;

    use super::*;

    #[test]
    fn a_schedule_in_a_blob_is_still_a_schedule() {
        let stored = read(&EntityView {
            id: Kind::Interval.entity_id("nightly"),
            state: Some("blob:v1:payloads:7".into()),
            modified_at: Timestamp::EPOCH,
            backlog: 0,
            locked_by: None,
        });
        let shown = shown(&stored.expect("a schedule"), &Queued::default());
        assert_eq!((shown.id.as_str(), shown.external), ("nightly", Some(true)));
        assert!(shown.actions.pause.allowed && shown.actions.resume.allowed);
    }
}
