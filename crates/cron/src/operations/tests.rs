//! Runs a schedule against the engine, in the role of the partition's leader.

mod queue;

use longhaul_engine::batch::take_batch;
use longhaul_engine::command::DueOperation;
use longhaul_engine::history::entity_event::{OperationText, operation_signaled};
use longhaul_engine::mem::MemTables;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, Effect, Reply, Tables, apply};
use longhaul_types::{FeatureLevel, HubId, PartitionCount, PartitionId};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{Changes, Gap, GapReason, Overlap, entity_id};

/// A midnight in UTC. The tests count seconds from here.
const ORIGIN: Second = Second(20_000 * 86_400);

struct Leader {
    tables: MemTables,
    now: Timestamp,
    ids: u64,
    /// The wake-up signals that are scheduled, with their due times.
    alarms: Vec<(Timestamp, u64)>,
    /// The due time of each run that was started, in order.
    started: Vec<i64>,
    rejections: usize,
}

fn key(id: InstanceId) -> InstanceKey {
    InstanceKey::new(HubId(1), id)
}

fn run_key(due: i64) -> InstanceKey {
    key(InstanceId::trusted(run_id("report", ORIGIN.plus(due))))
}

fn every_minute(overlap: Overlap) -> Changes {
    Changes {
        cron: Some("* * * * *".to_owned()),
        orchestration: Some("Report".to_owned()),
        overlap: Some(overlap),
        ..Changes::default()
    }
}

fn cron(expression: &str) -> Request {
    Request::Update(Changes {
        cron: Some(expression.to_owned()),
        ..Changes::default()
    })
}

fn gap(from: i64, to: i64, count: u64, reason: GapReason) -> Gap {
    Gap {
        from: ORIGIN.plus(from),
        to: ORIGIN.plus(to),
        count,
        reason,
    }
}

impl Leader {
    fn with(settings: Changes) -> Self {
        let count = PartitionCount::new(1).expect("a power of two");
        let mut leader = Self {
            tables: MemTables::new(PartitionState::new(PartitionId(0), count)),
            now: ORIGIN.into(),
            ids: 0,
            alarms: Vec::new(),
            started: Vec::new(),
            rejections: 0,
        };
        leader.commit(Command::RaiseFeatureLevel(FeatureLevel::CURRENT));
        leader.request(&Request::Create(settings));
        leader
    }

    fn commit(&mut self, command: Command) -> Reply {
        let outcome = apply(&mut self.tables, self.now, command).expect("applied");
        for effect in outcome.effects {
            if let Effect::OperationArmed { seq, due, .. } = effect {
                self.alarms.push((due, seq));
            }
        }
        outcome.reply
    }

    fn enqueue(&mut self, request: &Request) {
        let (operation, input) = request.signal();
        let (entity, request_id) = (entity_id("report"), self.fresh());
        let text = OperationText {
            request_id: request_id.as_str(),
            operation,
            scheduled: None,
            input: input.as_deref().map(str::as_bytes),
            target: entity.as_str(),
        };
        self.commit(Command::SignalEntity {
            event: operation_signaled(-1, self.now, text),
            key: key(entity.clone()),
            request_id: request_id.as_str().into(),
            due: None,
        });
    }

    fn request(&mut self, request: &Request) {
        self.enqueue(request);
        while self.run_batch() {}
    }

    fn fresh(&mut self) -> ExecutionId {
        self.ids += 1;
        ExecutionId::derived("test", self.ids)
    }

    /// Runs one batch, and commits its outcome twice, as two leaders in a row might. Returns whether there was one.
    fn run_batch(&mut self) -> bool {
        let Some(batch) = take_batch(&mut self.tables, &key(entity_id("report"))).expect("read")
        else {
            return false;
        };
        let outcome = Box::new(run(&batch, self.now, &mut || self.fresh()));
        self.rejections += usize::from(!outcome.failures.is_empty());
        for message in &outcome.messages {
            if let MessageBody::Start(_) = message.body {
                let due = message.target.id.as_str().trim_start_matches("report-");
                let due: jiff::Timestamp = due.parse().expect("a time");
                assert!(due.as_second() <= self.now.seconds, "{due} started early");
                self.started.push(due.as_second() - ORIGIN.0);
            }
        }
        assert_eq!(
            self.commit(Command::CompleteBatch(outcome.clone())),
            Reply::Done
        );
        assert_eq!(self.commit(Command::CompleteBatch(outcome)), Reply::Stale);
        true
    }

    fn release_due(&mut self) {
        let now = self.now;
        let due = self.alarms.extract_if(.., |(due, _)| *due <= now);
        let key = key(entity_id("report"));
        let due = due
            .map(|(_, seq)| DueOperation {
                key: key.clone(),
                seq,
            })
            .collect();
        self.commit(Command::ReleaseOperations(due));
    }

    /// Does nothing until this time, and then recovers.
    fn be_down_until(&mut self, time: i64) {
        self.now = ORIGIN.plus(time).into();
        self.release_due();
        while self.run_batch() {}
    }

    fn run_until(&mut self, time: i64) {
        let end = Timestamp::from(ORIGIN.plus(time));
        while let Some(&(due, _)) = self.alarms.iter().min().filter(|(due, _)| *due <= end) {
            self.now = self.now.max(due);
            self.release_due();
            while self.run_batch() {}
        }
        self.now = end;
    }

    fn end_run(&mut self, due: i64) {
        self.commit(Command::ForceTerminate {
            key: run_key(due),
            reason: None,
        });
    }

    fn schedule(&mut self) -> Option<Schedule> {
        let entity = self
            .tables
            .entity(&key(entity_id("report")))
            .expect("read")?;
        Schedule::parse(entity.state.as_ref()?)
    }

    fn gaps(&mut self) -> Vec<Gap> {
        self.schedule().expect("a schedule").gaps.into()
    }
}

#[test]
fn each_due_time_starts_a_run_with_the_input_version_and_tags() {
    let input = r#"{"b": 123456789012345678901234567890, "a": "x"}"#;
    let tags = [("team".to_owned(), "sales".to_owned())];
    let mut leader = Leader::with(Changes {
        input: Some(input.to_owned()),
        version: Some("2".to_owned()),
        tags: Some(tags.clone().into()),
        ..every_minute(Overlap::Allow)
    });
    leader.run_until(179);
    assert_eq!(leader.started, [60, 120]);
    assert_eq!(run_key(60).id.as_str(), "report-2024-10-04T00:01:00Z");
    let run = leader
        .tables
        .instance(&run_key(60))
        .expect("read")
        .expect("started");
    assert_eq!((&*run.name, run.version.as_deref()), ("Report", Some("2")));
    assert_eq!(run.input.as_deref(), Some(input.as_bytes()));
    assert_eq!(run.tags.as_deref(), Some(&tags.into()));
}

#[test]
fn skip_starts_no_run_until_the_earlier_one_has_ended() {
    let mut leader = Leader::with(every_minute(Overlap::Skip));
    leader.run_until(200);
    leader.end_run(60);
    leader.run_until(250);
    assert_eq!(leader.started, [60, 240]);
    let blocker = GapReason::Overlap(run_key(60).id.to_string());
    assert_eq!(leader.gaps(), [gap(120, 180, 2, blocker)]);
}

#[test]
fn skip_covers_runs_from_before_it_was_chosen_and_manual_ones() {
    let mut leader = Leader::with(every_minute(Overlap::Allow));
    leader.run_until(120);
    leader.request(&Request::Update(every_minute(Overlap::Skip)));
    leader.end_run(120);
    leader.run_until(180);
    assert_eq!(leader.started, [60, 120]);

    leader.request(&Request::Delete);
    leader.request(&Request::Create(every_minute(Overlap::Skip)));
    leader.request(&Request::Watch(run_key(60).id.to_string()));
    leader.run_until(240);
    leader.end_run(60);
    leader.run_until(300);
    assert_eq!(leader.started, [60, 120, 300]);
}

#[test]
fn an_outage_is_caught_up_within_the_window() {
    for (overlap, started, missed) in [
        (
            Overlap::Allow,
            vec![480, 540, 600],
            gap(60, 420, 7, GapReason::Outage),
        ),
        (Overlap::Skip, vec![600], gap(60, 540, 9, GapReason::Outage)),
    ] {
        let mut leader = Leader::with(Changes {
            catch_up_seconds: Some(150),
            ..every_minute(overlap)
        });
        leader.be_down_until(630);
        assert_eq!((leader.gaps(), leader.started), (vec![missed], started));
    }
}

#[test]
fn a_long_outage_starts_and_counts_a_bounded_number_of_runs() {
    let mut leader = Leader::with(every_minute(Overlap::Allow));
    let year = 365 * 86_400;
    leader.be_down_until(year);
    assert_eq!(leader.started.len(), 10);
    leader.run_until(year + 5);
    assert_eq!(
        leader.started,
        Vec::from_iter((0..100).rev().map(|it| year - it * 60))
    );
    assert_eq!(
        leader.gaps(),
        [gap(60, year - 6_000, 900, GapReason::Outage)]
    );
}

#[test]
fn runs_with_large_inputs_catch_up_singly_and_a_pause_records_the_rest_as_missed() {
    let mut leader = Leader::with(Changes {
        input: Some("1".repeat(60_000)),
        ..every_minute(Overlap::Allow)
    });
    leader.be_down_until(300);
    assert_eq!(leader.started, [60]);
    leader.request(&Request::Pause);
    leader.run_until(400);
    assert_eq!(leader.started, [60, 120]);
    assert_eq!(leader.gaps(), [gap(180, 300, 3, GapReason::Outage)]);
}

#[test]
fn manual_runs_do_not_make_it_forget_an_unfinished_run() {
    let mut leader = Leader::with(every_minute(Overlap::Skip));
    leader.run_until(60);
    for number in 0..200 {
        leader.enqueue(&Request::Watch(format!("manual-{number}")));
    }
    leader.be_down_until(61);
    leader.run_until(120);
    assert_eq!(leader.started, [60]);
}

#[test]
fn a_pause_also_stops_a_run_that_waits_for_its_overlap_check() {
    let mut leader = Leader::with(every_minute(Overlap::Skip));
    leader.run_until(60);
    leader.end_run(60);
    leader.now = ORIGIN.plus(120).into();
    leader.request(&Request::Pause);
    leader.run_until(400);
    leader.request(&Request::Resume);
    leader.run_until(420);
    assert_eq!(leader.started, [60, 420]);
    assert_eq!(leader.gaps(), [gap(120, 120, 1, GapReason::Paused)]);
}

#[test]
fn runs_are_due_from_the_start_through_the_end() {
    let mut leader = Leader::with(Changes {
        start_at: Some(ORIGIN.plus(120)),
        end_at: Some(ORIGIN.plus(240)),
        ..every_minute(Overlap::Allow)
    });
    leader.be_down_until(900);
    assert_eq!(leader.started, [120, 180, 240]);
    assert_eq!(leader.schedule().expect("it stays").next_run_at, None);
    assert_eq!(leader.alarms, []);

    leader.request(&Request::Update(Changes {
        clear_end: true,
        ..Changes::default()
    }));
    leader.run_until(960);
    assert_eq!(leader.started[3..], [960]);
}

#[test]
fn changes_leave_one_chain_of_wake_ups() {
    let mut leader = Leader::with(every_minute(Overlap::Allow));
    for expression in ["0 * * * *", "*/2 * * * *", "30 * * * * *"] {
        leader.request(&cron(expression));
    }
    leader.request(&Request::Delete);
    leader.request(&Request::Create(every_minute(Overlap::Allow)));
    leader.run_until(180);
    assert_eq!(
        (leader.started, leader.alarms.len()),
        (vec![60, 120, 180], 1)
    );
    assert_eq!(leader.rejections, 0);
}

#[test]
fn a_rejected_request_changes_nothing() {
    let mut leader = Leader::with(every_minute(Overlap::Allow));
    let before = leader.schedule();
    let update = |change: fn(&mut Changes)| {
        let mut changes = Changes::default();
        change(&mut changes);
        Request::Update(changes)
    };
    let requests = [
        Request::Create(every_minute(Overlap::Skip)),
        cron("0 0 30 2 *"),
        update(|it| it.end_at = Some(ORIGIN.plus(59))),
        update(|it| it.start_at = Some(Second(i64::MAX))),
        update(|it| it.catch_up_seconds = Some(0)),
        update(|it| it.orchestration = Some(String::new())),
        update(|it| it.input = Some("1".repeat(70_000))),
    ];
    for request in &requests {
        leader.request(request);
    }
    assert_eq!(
        (leader.rejections, leader.schedule()),
        (requests.len(), before)
    );
}

#[test]
fn resuming_repairs_a_schedule_that_a_wrong_clock_has_moved_ahead() {
    let mut schedule = Schedule::new("report", every_minute(Overlap::Skip), ORIGIN).expect("valid");
    schedule.advance(ORIGIN.plus(600));
    schedule.set_paused(false, ORIGIN);
    assert_eq!(
        schedule.next_run_at,
        Some(ORIGIN.plus(660)),
        "a small error repeats no run"
    );

    schedule.advance(ORIGIN.plus(86_400));
    assert!(schedule.take_wake_up().is_some() && schedule.is_ahead(ORIGIN));
    schedule.set_paused(false, ORIGIN);
    assert_eq!(schedule.take_wake_up(), Some(ORIGIN.plus(60)));
    let (before, started_early) = (ORIGIN.plus(540), ORIGIN.plus(600));
    assert_eq!(schedule.runs, [started_early]);
    schedule
        .update(every_minute(Overlap::Allow), before)
        .expect("valid");
    assert_eq!(schedule.advance(started_early), []);
    assert_eq!(schedule.advance(ORIGIN.plus(660)).len(), 1);
}

#[test]
fn the_stored_state_of_this_release_is_read() {
    let stored = r#"{"id":"report","settings":{"cron":"* * * * *","timeZone":"UTC","orchestration":"Report","input":null,
        "version":null,"tags":{},"startAt":null,"endAt":null,"overlap":"skip","catchUpSeconds":86400},"paused":false,
        "createdAt":1728000000,"modifiedAt":1728000000,"nextRunAt":1728000180,"runs":[1728000060],
        "gaps":[{"from":1728000120,"to":1728000120,"count":1,"reason":{"overlap":"report-2024-10-04T00:01:00Z"}}],
        "started":1,"skipped":1,"missed":0,"pending":null,"handledUntil":1728000120,
        "openRuns":["report-2024-10-04T00:01:00Z"],"wakeAt":1728000180}"#;
    let mut leader = Leader::with(every_minute(Overlap::Skip));
    leader.run_until(120);
    assert_eq!(
        Some(Schedule::parse(stored.as_bytes()).expect("read")),
        leader.schedule()
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn each_due_time_is_started_skipped_or_missed_exactly_once(
        steps in prop::collection::vec((0..6u8, 0..200_000u64), 1..40),
        is_large in any::<bool>(),
    ) {
        let input = is_large.then(|| "1".repeat(40_000));
        let mut leader = Leader::with(Changes { catch_up_seconds: Some(200), input, ..every_minute(Overlap::Skip) });
        for (step, millis) in steps {
            match step {
                0 => leader.now = leader.now + Duration::from_millis(millis),
                1 => leader.release_due(),
                2 => drop(leader.run_batch()),
                3 => leader.enqueue(&Request::Update(every_minute(Overlap::Allow))),
                4 => leader.enqueue(&Request::Update(every_minute(Overlap::Skip))),
                _ => leader.started.clone().into_iter().for_each(|due| leader.end_run(due)),
            }
        }
        let end = (leader.now.seconds - ORIGIN.0) / 60 * 60 + 90;
        leader.be_down_until(end);
        leader.run_until(end + 5);
        let schedule = leader.schedule().expect("a schedule");
        prop_assert!(leader.started.is_sorted_by(|a, b| a < b));
        prop_assert_eq!(schedule.started, leader.started.len() as u64);
        prop_assert_eq!(schedule.started + schedule.skipped + schedule.missed, end.unsigned_abs() / 60);
    }
}
