//! Tests of the rules for each problem of a schedule.

use longhaul_engine::InstanceKey;
use longhaul_engine::history::event::failure_details;
use longhaul_engine::query::EntityView;
use longhaul_types::{ExecutionId, HubId};
use serde_json::{Value, json};

use super::*;

const NOW: i64 = 1_800_000_000;

fn at(seconds: i64) -> Timestamp {
    Timestamp {
        seconds: NOW + seconds,
        nanos: 0,
    }
}

fn text(seconds: i64) -> String {
    Time::new(NOW + seconds, 0).to_string()
}

fn stored(entity: InstanceId, state: &Value, changed: i64) -> Stored {
    let view = EntityView {
        id: entity,
        state: Some(state.to_string().into_bytes().into()),
        modified_at: at(changed),
        backlog: 0,
        locked_by: None,
    };
    Stored::read(&view).expect("a schedule")
}

/// Creates a schedule that runs every 100 seconds. Times are relative to now.
fn interval(id: &str, last: i64, next: Option<i64>, change: impl FnOnce(&mut Interval)) -> Stored {
    let state = json!({ "Status": 1, "LastRunAt": text(last), "NextRunAt": next.map(text),
        "ScheduleConfiguration": { "Interval": "00:01:40" } });
    let mut schedule = stored(Kind::Interval.entity_id(id), &state, last);
    let State::Interval(it) = &mut schedule.state else {
        panic!("an interval schedule");
    };
    change(it);
    schedule
}

/// Creates a schedule whose last run was 100 seconds ago, with some other fields.
fn cron(fields: &Value) -> Stored {
    let mut state = json!({ "id": "a", "settings": longhaul_cron::Settings::default(), "paused": false,
        "createdAt": 0, "modifiedAt": 0, "nextRunAt": NOW + 10, "runs": [NOW - 100], "gaps": [], "started": 1,
        "skipped": 0, "missed": 0, "handledUntil": NOW - 100, "openRuns": [] });
    for (name, value) in fields.as_object().expect("an object") {
        state[name] = value.clone();
    }
    stored(Kind::Cron.entity_id("a"), &state, -100)
}

fn run(status: Status, created: i64) -> InstanceView {
    InstanceView {
        key: InstanceKey::new(HubId(1), InstanceId::trusted("sync")),
        name: "Sync".into(),
        version: None,
        execution: ExecutionId::new("e"),
        status,
        created_at: at(created),
        updated_at: at(created),
        completed_at: None,
        scheduled_start: None,
        input: None,
        output: None,
        failure: None,
        custom_status: None,
        tags: None,
        parent: None,
        ties: None,
        cancellation: None,
    }
}

fn check(schedule: &Stored) -> Check<'_> {
    Check {
        schedule,
        hub: "shop",
        now: at(0),
        threshold: Duration::from_secs(60),
    }
}

/// Returns the descriptions of the problems. Like the callers, it passes only the facts that the check asks for.
fn found(
    schedule: &Stored,
    mailbox: Option<Mailbox<'_>>,
    run: Option<InstanceView>,
) -> Vec<String> {
    let check = check(schedule);
    let mailbox = mailbox.filter(|_| check.needs_mailbox());
    let needed = check.needed_runs();
    let runs = Runs {
        blocker: needed.blocker.and(run.clone()),
        sample: needed.sample.and(run),
    };
    let problems = check.problems(mailbox, &runs);
    problems.into_iter().map(|it| it.what).collect()
}

#[test]
fn healthy_paused_and_ended_schedules_need_only_a_sample_run() {
    for schedule in [
        interval("a", -10, Some(90), |_| {}),
        interval("a", -160, Some(-60), |_| {}),
        interval("a", -900, None, |it| it.status = ScheduleStatus::Paused),
        interval("a", -900, Some(-800), |it| it.end_at = it.last_run_at),
        cron(&json!({})),
        cron(&json!({ "nextRunAt": null })),
    ] {
        let check = check(&schedule);
        assert!(
            !check.needs_mailbox() && check.needed_runs().blocker.is_none(),
            "{schedule:?}"
        );
        assert_eq!(
            found(&schedule, None, Some(run(Status::Running, -100))),
            [""; 0]
        );
    }
}

#[test]
fn a_cron_schedule_that_is_catching_up_has_not_stopped() {
    let (schedule, none) = (cron(&json!({ "nextRunAt": NOW - 90 })), Failures::default());
    let mailbox = Mailbox {
        changed_at: schedule.changed_at,
        pending: 0,
        next_due: Some(at(1)),
        failures: &none,
    };
    assert_eq!(
        found(&schedule, Some(mailbox), None),
        ["schedule a is overdue by 90 s"]
    );
}

#[test]
fn a_late_schedule_has_stopped_only_if_no_signal_is_on_its_way() {
    let schedule = interval("a", -190, Some(-90), |_| {});
    let none = Failures::default();
    let empty = Mailbox {
        changed_at: schedule.changed_at,
        pending: 0,
        next_due: None,
        failures: &none,
    };
    let with = |mailbox| found(&schedule, Some(mailbox), None);
    let stopped = ["schedule a stopped 90 s ago, because the signal for its next run was lost"];
    let overdue = ["schedule a is overdue by 90 s"];
    assert_eq!(with(empty), stopped);
    assert_eq!(
        with(Mailbox {
            next_due: Some(at(500)),
            ..empty
        }),
        stopped
    );
    assert_eq!(
        with(Mailbox {
            next_due: Some(at(-90)),
            ..empty
        }),
        overdue
    );
    assert_eq!(
        with(Mailbox {
            pending: 1,
            ..empty
        }),
        overdue
    );
    assert_eq!(
        with(Mailbox {
            changed_at: at(0),
            ..empty
        }),
        [""; 0]
    );
    assert_eq!(
        found(
            &Stored {
                backlog: 1,
                ..schedule.clone()
            },
            Some(empty),
            None
        ),
        overdue
    );

    let failures = Failures {
        failed: Some(Box::new(FailureCount {
            count: 1,
            at: schedule.changed_at,
            operation: "run_schedule".into(),
            details: failure_details("Error", "not registered"),
        })),
        dropped: None,
    };
    assert!(
        with(Mailbox {
            failures: &failures,
            ..empty
        })[0]
            .ends_with("lost: not registered")
    );
    let never_planned = interval("a", -190, None, |_| {});
    assert!(found(&never_planned, Some(empty), None)[0].contains("stopped 3 min ago"));
}

#[test]
fn invalid_run_ids_are_reported_until_a_fixed_id_replaces_them() {
    let id = "x".repeat(80);
    let problems = found(&interval(&id, -10, Some(90), |_| {}), None, None);
    assert!(
        problems[0].contains("instance IDs are invalid"),
        "{problems:?}"
    );
    let fixed = interval(&id, -10, Some(90), |it| {
        it.instance_id = Some("sync".to_owned())
    });
    assert_eq!(found(&fixed, None, None), [""; 0]);
}

#[test]
fn due_times_behind_an_unfinished_run_are_skipped() {
    let fixed = interval("a", -10, Some(90), |it| {
        it.instance_id = Some("sync".to_owned())
    });
    let behind = |status, created| found(&fixed, None, Some(run(status, created)));
    assert_eq!(
        behind(Status::Running, -309),
        ["schedule a has skipped about 3 runs, because sync has not finished"]
    );
    assert_eq!(
        behind(Status::Running, -11),
        [""; 0],
        "the worker's clock may be slightly ahead"
    );
    assert_eq!(behind(Status::Completed, -309), [""; 0]);

    let gap = |to: i64| json!([{ "from": NOW - 200, "to": NOW + to, "count": 2, "reason": { "overlap": "sync" } }]);
    let behind = |to, status| {
        found(
            &cron(&json!({ "gaps": gap(to) })),
            None,
            Some(run(status, -300)),
        )
    };
    assert_eq!(
        behind(-50, Status::Pending),
        ["schedule a has skipped 2 runs, because sync has not finished"]
    );
    assert_eq!(behind(-50, Status::Failed), [""; 0]);
    assert_eq!(
        behind(-150, Status::Running),
        [""; 0],
        "a run has started since"
    );
}

#[test]
fn missed_runs_are_reported_for_an_hour_and_a_pause_misses_none() {
    let jumped = Stored {
        changed_at: at(-5),
        ..interval("a", -350, Some(50), |_| {})
    };
    let started = |created| found(&jumped, None, Some(run(Status::Completed, created)));
    assert_eq!(
        started(-5),
        ["schedule a missed 3 runs while no worker ran it"]
    );
    assert_eq!(started(-349), [""; 0]);

    let gaps = json!([{ "from": 0, "to": 60, "count": 2, "reason": "outage" }]);
    let noticed = |ago: i64| {
        found(
            &cron(&json!({ "gaps": gaps, "missedAt": NOW - ago })),
            None,
            None,
        )
    };
    assert_eq!(
        noticed(3_599),
        ["schedule a missed 2 runs during an outage"]
    );
    assert_eq!(noticed(3_600), [""; 0]);
}

fn settings(overlap: Overlap) -> longhaul_cron::Settings {
    longhaul_cron::Settings {
        cron: "* * * * * *".to_owned(),
        overlap,
        ..longhaul_cron::Settings::default()
    }
}

#[test]
fn a_run_that_is_old_enough_shows_whether_runs_begin() {
    let id = |seconds: i64| longhaul_cron::run_id("a", longhaul_cron::Second(NOW + seconds));
    let every_second = Vec::from_iter((0..10).map(|it| NOW - it));
    for (schedule, sample) in [
        (interval("a", -70, Some(30), |_| {}), id(-70)),
        (interval("a", -10, Some(90), |_| {}), id(-110)),
        (cron(&json!({ "openRuns": [id(-100)] })), id(-100)),
        (
            cron(&json!({ "settings": settings(Overlap::Allow) })),
            id(-100),
        ),
        (
            cron(&json!({ "settings": settings(Overlap::Allow), "runs": every_second })),
            id(-60),
        ),
    ] {
        let needed = check(&schedule).needed_runs().sample.expect("a run");
        assert!(
            needed.as_str().starts_with(sample.trim_end_matches('Z')),
            "{needed} {sample}"
        );
        let with = |status, created| found(&schedule, None, Some(run(status, created)));
        assert_eq!(
            with(Status::Pending, -70),
            ["the runs of schedule a do not begin: sync has waited 70 s for a worker to run Sync"]
        );
        assert_eq!(with(Status::Pending, -50), [""; 0]);
        assert_eq!(with(Status::Running, -70), [""; 0]);
    }
}

#[test]
fn a_queue_reports_late_runs_and_for_a_day_dropped_ones() {
    let queue = |first: i64| {
        let queue = json!({ "late": [NOW + first, NOW], "requested": [], "backfills": 0 });
        found(
            &cron(&json!({ "settings": settings(Overlap::Queue), "queue": queue })),
            None,
            None,
        )
    };
    assert_eq!(queue(-60), [""; 0]);
    assert_eq!(
        queue(-90),
        ["schedule a is 90 s behind, with 2 runs queued"]
    );

    let gaps = json!([{ "from": 0, "to": 60, "count": 2, "reason": "queueFull" }]);
    let dropped = |ago: i64| {
        let fields =
            json!({ "settings": settings(Overlap::Queue), "gaps": gaps, "missedAt": NOW - ago });
        found(&cron(&fields), None, None)
    };
    assert_eq!(
        dropped(86_399),
        ["schedule a missed 2 runs because its queue was full"]
    );
    assert_eq!(dropped(86_400), [""; 0]);
}

#[test]
fn a_cron_schedule_can_be_held_up_by_a_partition_or_a_wrong_clock() {
    let waiting = cron(&json!({ "pending": NOW - 100 }));
    assert_eq!(
        found(&waiting, None, None),
        ["schedule a is overdue by 100 s"]
    );
    let ahead = cron(&json!({ "handledUntil": NOW + 86_400 }));
    assert!(found(&ahead, None, None)[0].contains("wrong clock"));
}
