//! Tests of queued runs, backfills, and runs that are reopened.

use longhaul_engine::entity::schedule_of_run;

use super::*;
use crate::{Backfill, QUEUED_MAX};

impl Leader {
    fn open_runs(&mut self) -> Vec<i64> {
        let mut open = self.started.clone();
        open.retain(|due| {
            let run = self.tables.instance(&run_key(*due)).expect("read");
            run.is_some_and(|it| !it.status.is_terminal())
        });
        open
    }

    /// Ends each run after one second, until this time.
    fn work_until(&mut self, time: i64) {
        for second in self.now.seconds - ORIGIN.0 + 1..=time {
            for due in self.open_runs() {
                self.end_run(due);
            }
            self.run_until(second);
        }
    }

    fn backfill_of(&mut self, from: i64, to: i64) -> Backfill {
        let (schedule, now) = (self.schedule().expect("a schedule"), self.now.into());
        let backfill = schedule.backfill_of(ORIGIN.plus(from), ORIGIN.plus(to), now);
        backfill.expect("valid")
    }

    fn backfill(&mut self, from: i64, to: i64) {
        let backfill = self.backfill_of(from, to);
        self.request(&Request::Backfill(backfill));
    }

    fn restart(&mut self, due: i64) {
        let restart = Command::Restart {
            key: run_key(due),
            execution: self.fresh(),
            parent_trace: None,
        };
        assert_eq!(self.commit(restart), Reply::Done);
        while self.run_batch() {}
    }
}

#[test]
fn due_times_behind_a_slow_run_or_an_outage_run_in_order() {
    let mut leader = Leader::with(every_minute(Overlap::Queue));
    leader.run_until(200);
    leader.be_down_until(310);
    assert_eq!(leader.started, [60]);
    leader.work_until(390);
    assert_eq!(leader.started, [60, 120, 180, 240, 300, 360]);
    assert_eq!(leader.gaps(), []);
}

#[test]
fn polls_become_rare_and_end_with_the_queue() {
    let mut leader = Leader::with(Changes {
        end_at: Some(ORIGIN.plus(120)),
        ..every_minute(Overlap::Queue)
    });
    leader.run_until(3_600);
    let batches = |leader: &mut Leader| {
        let entity = leader.tables.entity(&key(entity_id("report")));
        entity.expect("read").expect("exists").batches
    };
    let before = batches(&mut leader);
    leader.run_until(7_200);
    assert_eq!(batches(&mut leader) - before, 2 * 60);
    leader.work_until(7_261);
    assert_eq!((leader.started, leader.alarms), (vec![60, 120], vec![]));
}

#[test]
fn runs_are_dropped_after_the_window_and_a_backfill_makes_up_for_them() {
    let mut leader = Leader::with(Changes {
        catch_up_seconds: Some(150),
        ..every_minute(Overlap::Queue)
    });
    leader.run_until(420);
    assert_eq!(leader.gaps(), [gap(120, 240, 3, GapReason::Expired)]);
    leader.backfill(60, 120);
    assert_eq!(leader.gaps(), [gap(180, 240, 2, GapReason::Expired)]);
    leader.end_run(60);
    leader.backfill(60, 9_999);
    leader.work_until(449);
    assert_eq!(leader.started, [60, 300, 120, 180, 240, 360, 420]);
    let schedule = leader.schedule().expect("a schedule");
    assert_eq!((schedule.missed, schedule.gaps.len()), (0, 0));
}

#[test]
fn a_full_queue_drops_its_oldest_runs() {
    let mut leader = Leader::with(every_minute(Overlap::Queue));
    let full = 60 + 60 * QUEUED_MAX as i64;
    leader.run_until(60);
    leader.be_down_until(full);
    leader.run_until(full + 120);
    assert_eq!(leader.gaps(), [gap(120, 180, 2, GapReason::QueueFull)]);
    assert_eq!(
        leader.schedule().expect("exists").queued().count(),
        QUEUED_MAX
    );

    let mut leader = Leader::with(every_minute(Overlap::Queue));
    leader.be_down_until(full + 60);
    assert_eq!(leader.gaps(), [gap(60, 120, 2, GapReason::Outage)]);
}

#[test]
fn a_pause_holds_the_queue_and_skip_discards_it() {
    let mut leader = Leader::with(every_minute(Overlap::Queue));
    leader.run_until(240);
    leader.request(&Request::Pause);
    leader.work_until(400);
    assert_eq!(leader.started, [60]);
    leader.request(&Request::Resume);
    leader.request(&Request::Update(every_minute(Overlap::Skip)));
    leader.work_until(420);
    assert_eq!(leader.started, [60, 120, 420]);
    assert_eq!(leader.gaps(), [gap(180, 240, 2, GapReason::Discarded)]);
}

#[test]
fn a_backfill_follows_the_overlap_policy_and_ignores_the_window() {
    for (overlap, together) in [
        (Overlap::Skip, 1),
        (Overlap::Queue, 1),
        (Overlap::Allow, 25),
    ] {
        let mut leader = Leader::with(Changes {
            catch_up_seconds: Some(10),
            ..every_minute(overlap)
        });
        leader.backfill(-1_500, -1);
        leader.run_until(1);
        assert_eq!(leader.open_runs().len(), together, "{overlap:?}");
        leader.work_until(60);
        let past = (-25..0).map(|it| it * 60);
        assert_eq!(leader.started, Vec::from_iter(past.chain([60])));
    }
}

#[test]
fn a_backfill_survives_a_change_of_the_policy_and_ends_if_it_is_canceled() {
    let mut leader = Leader::with(every_minute(Overlap::Queue));
    leader.backfill(-240, -60);
    leader.request(&Request::Update(every_minute(Overlap::Skip)));
    leader.end_run(-240);
    leader.run_until(20);
    assert_eq!(leader.started, [-240, -180]);
    leader.request(&Request::CancelBackfills);
    leader.work_until(60);
    assert_eq!(leader.started, [-240, -180, 60]);
    assert_eq!(leader.gaps(), [gap(-120, -60, 2, GapReason::Discarded)]);
}

#[test]
fn a_long_backfill_does_not_make_regular_runs_expire() {
    let mut leader = Leader::with(Changes {
        catch_up_seconds: Some(20),
        ..every_minute(Overlap::Queue)
    });
    leader.backfill(-200 * 60, -1);
    leader.work_until(150);
    assert!(leader.schedule().expect("exists").queued().count() > 0);
    leader.started.retain(|due| *due > 0);
    assert_eq!(leader.started, [60, 120]);
    assert_eq!(leader.gaps(), []);
}

#[test]
fn only_gaps_are_known_not_to_have_run() {
    let mut leader = Leader::with(every_minute(Overlap::Skip));
    leader.run_until(250);
    leader.work_until(310);
    let doubtful = |leader: &mut Leader| {
        let schedule = leader.schedule().expect("a schedule");
        let times = (-1..=5).map(|it: i64| it * 60);
        Vec::from_iter(times.filter(|due| schedule.may_have_run(ORIGIN.plus(*due))))
    };
    assert_eq!(doubtful(&mut leader), [-60, 0, 60, 300]);
    leader.backfill(180, 180);
    assert_eq!(doubtful(&mut leader), [-60, 0, 60, 180, 300]);
}

#[test]
fn of_two_concurrent_backfills_only_one_is_applied() {
    let mut leader = Leader::with(every_minute(Overlap::Queue));
    let request = Request::Backfill(leader.backfill_of(-60, -60));
    leader.request(&request);
    leader.work_until(5);
    leader.request(&request);
    assert_eq!((leader.started, leader.rejections), (vec![-60], 1));
}

#[test]
fn a_backfill_needs_a_bounded_range_of_past_due_times() {
    let schedule = Schedule::new("report", every_minute(Overlap::Queue), ORIGIN).expect("valid");
    for (from, to, says) in [
        (-30, -30, "previous one is 2024-10-03T23:59:00Z"),
        (60, 600, "no past due time"),
        (-86_400, 0, "end at 2024-10-03T16:39:00Z"),
    ] {
        let backfill = schedule.backfill_of(ORIGIN.plus(from), ORIGIN.plus(to), ORIGIN);
        let message = backfill.expect_err("invalid").message;
        assert!(message.contains(says), "{message}");
    }
}

#[test]
fn later_runs_wait_for_a_restarted_one() {
    for (overlap, started) in [
        (Overlap::Skip, vec![60, 120, 240]),
        (Overlap::Queue, vec![60, 120, 180, 240]),
    ] {
        let mut leader = Leader::with(every_minute(overlap));
        leader.work_until(130);
        leader.restart(60);
        leader.run_until(200);
        assert_eq!(leader.started, [60, 120]);
        leader.work_until(260);
        assert_eq!(leader.started, started);
    }
}

#[test]
fn only_the_ids_of_runs_name_a_schedule() {
    for (instance, schedule) in [
        (&*run_id("a-b", ORIGIN), Some("a-b")),
        ("é-2027-03-25T09:41:07.2500000+00:00", Some("é")),
        ("-2027-03-25T09:41:07Z", None),
        ("a-2027-03-25", None),
        ("éééééééééééééééééé", None),
    ] {
        assert_eq!(schedule_of_run(instance), schedule);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_queue_runs_each_due_time_once_and_one_at_a_time(
        steps in prop::collection::vec((0..6u8, 0..200_000u64), 1..40),
    ) {
        let mut leader = Leader::with(every_minute(Overlap::Queue));
        let mut first = 60;
        for (step, millis) in steps {
            match step {
                0 => leader.now = leader.now + Duration::from_millis(millis),
                1 => leader.release_due(),
                2 => drop(leader.run_batch()),
                3 => leader.enqueue(&Request::Update(every_minute(Overlap::Queue))),
                4 => {
                    first -= 60;
                    leader.backfill(first, first);
                }
                _ => leader.open_runs().into_iter().for_each(|due| leader.end_run(due)),
            }
            prop_assert!(leader.open_runs().len() <= 1);
        }
        let end = (leader.now.seconds - ORIGIN.0) / 60 * 60 + 330;
        while leader.run_batch() {}
        leader.work_until(end);
        leader.started.sort_unstable();
        prop_assert_eq!(leader.started, Vec::from_iter((first..end).step_by(60)));
    }
}
