//! Tests of the decisions of a task hub's clock.

use longhaul_types::ExecutionId;

use super::*;
use crate::hub_clocks::findings::DueTimer;
use crate::testing::key;

const REAL: Timestamp = Timestamp::EPOCH;
const HOUR: Duration = Duration::from_secs(3_600);

/// Returns the scan of an idle task hub in which the instance `a` runs, with its first timer at an offset.
fn idle(timer: Option<Duration>) -> HubScan {
    let timer = timer.map(|it| REAL + it);
    HubScan {
        is_complete: true,
        first_timer: timer,
        first_waking_timer: timer,
        running: BTreeSet::from([key("a").id]),
        ..HubScan::default()
    }
}

fn blocked(obstacle: Obstacle) -> HubScan {
    HubScan {
        obstacle: Some(obstacle),
        ..idle(Some(HOUR))
    }
}

fn busy() -> HubScan {
    blocked(Obstacle::Turn(key("b").id))
}

fn with_due_timer() -> HubScan {
    let due = DueTimer {
        partition: 0,
        key: key("a"),
        execution: ExecutionId::new("e"),
        seq: 1,
        timer_id: 1,
        fire_at: REAL,
    };
    HubScan {
        due: vec![due],
        ..idle(Some(Duration::ZERO))
    }
}

/// Takes a step, and returns the offset afterwards with the notices.
fn step(clock: &mut HubClock, scan: &HubScan) -> (Duration, Vec<Notice>) {
    let (before, mut notices) = (clock.offset(), Vec::new());
    let has_jumped = clock.step(REAL, scan, &mut notices);
    assert_eq!(has_jumped, clock.offset() > before);
    (clock.offset(), notices)
}

fn awaiting(id: &str) -> HubClock {
    let mut clock = HubClock::default();
    clock.add_wait(key(id).id);
    clock
}

#[test]
fn a_wait_moves_the_clock_of_an_idle_hub_just_past_the_next_timer() {
    let mut clock = HubClock::default();
    assert_eq!(clock.wanted_scan(REAL), None);
    assert_eq!(step(&mut clock, &idle(Some(HOUR))).0, Duration::ZERO);
    let wait = clock.add_wait(key("a").id);
    assert_eq!(clock.wanted_scan(REAL), Some(Depth::UntilBusy));
    assert_eq!(step(&mut clock, &idle(None)).0, Duration::ZERO);
    assert_eq!(step(&mut clock, &idle(Some(HOUR))).0, HOUR + OVERSHOOT);
    clock.remove(wait);
    assert_eq!(step(&mut clock, &idle(Some(2 * HOUR))).0, HOUR + OVERSHOOT);
}

#[test]
fn obstacles_and_due_timers_stop_the_clock() {
    for scan in [
        busy(),
        blocked(Obstacle::Message),
        blocked(Obstacle::Partition),
        with_due_timer(),
    ] {
        let mut clock = awaiting("a");
        clock.add_advance(HOUR, Pace::Stepwise).expect("near");
        assert_eq!(step(&mut clock, &scan), (Duration::ZERO, Vec::new()));
    }
}

#[test]
fn a_wait_for_an_instance_that_is_not_running_does_not_fire_other_timers() {
    let mut clock = awaiting("finished");
    assert_eq!(step(&mut clock, &idle(Some(HOUR))).0, Duration::ZERO);
}

#[test]
fn a_wait_ignores_the_timers_of_suspended_instances_and_those_that_mean_never() {
    let suspended = HubScan {
        first_waking_timer: None,
        ..idle(Some(HOUR))
    };
    for scan in [
        suspended,
        idle(Some(OFFSET_MAX)),
        idle(Some(80 * OFFSET_MAX)),
    ] {
        assert_eq!(step(&mut awaiting("a"), &scan).0, Duration::ZERO);
    }
}

#[test]
fn each_wait_causes_a_limited_number_of_jumps() {
    let mut clock = awaiting("a");
    let mut notices = Vec::new();
    for hours in 1..=JUMPS_MAX + 5 {
        notices.extend(step(&mut clock, &idle(Some(hours * HOUR))).1);
    }
    assert_eq!(clock.offset(), JUMPS_MAX * HOUR + OVERSHOOT);
    assert_eq!(notices, [Notice::Exhausted(key("a").id)]);
    assert!(clock.is_exhausted(&key("a").id) && !clock.is_exhausted(&key("b").id));
    assert_eq!(clock.wanted_scan(REAL), None);
    clock.add_wait(key("a").id);
    let next = (JUMPS_MAX + 1) * HOUR;
    assert_eq!(step(&mut clock, &idle(Some(next))).0, next + OVERSHOOT);
}

#[test]
fn an_advance_stops_at_each_timer_and_ends_when_the_hub_is_idle_at_the_target() {
    let mut clock = HubClock::default();
    let advance = clock.add_advance(3 * HOUR, Pace::Stepwise).expect("near");
    let (first, later) = (HOUR + OVERSHOOT, idle(Some(4 * HOUR)));
    assert_eq!(step(&mut clock, &idle(Some(HOUR))), (first, Vec::new()));
    assert_eq!(step(&mut clock, &busy()), (first, Vec::new()));
    assert_eq!(step(&mut clock, &later), (3 * HOUR, Vec::new()));
    assert_eq!(step(&mut clock, &busy()), (3 * HOUR, Vec::new()));
    let arrived = vec![Notice::Advanced(advance, Ok(3 * HOUR))];
    assert_eq!(step(&mut clock, &later), (3 * HOUR, arrived));
    assert_eq!(step(&mut clock, &later), (3 * HOUR, Vec::new()));
}

#[test]
fn a_wait_does_not_jump_past_the_target_of_an_advance() {
    let mut clock = awaiting("a");
    let advance = clock.add_advance(HOUR, Pace::Stepwise).expect("near");
    assert_eq!(step(&mut clock, &idle(Some(2 * HOUR))), (HOUR, Vec::new()));
    let (_, notices) = step(&mut clock, &idle(Some(2 * HOUR)));
    assert_eq!(notices, [Notice::Advanced(advance, Ok(HOUR))]);
}

#[test]
fn an_immediate_advance_ignores_work_but_ends_only_after_the_due_timers_have_fired() {
    let mut clock = HubClock::default();
    let advance = clock.add_advance(2 * HOUR, Pace::Immediate).expect("near");
    assert_eq!(clock.wanted_scan(REAL), Some(Depth::Full));
    assert_eq!(step(&mut clock, &busy()), (2 * HOUR, Vec::new()));
    assert_eq!(step(&mut clock, &with_due_timer()).1, []);
    let (_, notices) = step(&mut clock, &busy());
    assert_eq!(notices, [Notice::Advanced(advance, Ok(2 * HOUR))]);
}

#[test]
fn an_advance_cannot_exceed_the_maximum_offset() {
    let mut clock = HubClock::default();
    clock.add_advance(OFFSET_MAX, Pace::Stepwise).expect("near");
    assert_eq!(step(&mut clock, &idle(None)).0, OFFSET_MAX);
    for by in [OVERSHOOT, Duration::MAX] {
        let added = clock.add_advance(by, Pace::Stepwise);
        assert_eq!(added, Err(AdvanceError::TooFar));
    }
}

#[test]
fn workers_with_their_own_clock_reject_advances_and_are_reported_once() {
    let (mut clock, scan) = (awaiting("a"), blocked(Obstacle::WorkerClock));
    let advance = clock.add_advance(HOUR, Pace::Immediate).expect("near");
    let rejected = Notice::Advanced(advance, Err(AdvanceError::WorkerClock));
    let notices = vec![rejected, Notice::WorkerClock];
    assert_eq!(step(&mut clock, &scan), (Duration::ZERO, notices));
    assert_eq!(step(&mut clock, &scan), (Duration::ZERO, Vec::new()));
}

#[test]
fn timers_are_watched_without_requests_once_there_is_an_offset() {
    let mut clock = HubClock::default();
    clock.add_timer(REAL);
    assert_eq!(clock.pause(REAL, None), None);
    let advance = clock.add_advance(HOUR, Pace::Stepwise).expect("near");
    step(&mut clock, &idle(Some(3 * HOUR)));
    let pause = clock.pause(REAL, Some(&Obstacle::Message));
    assert_eq!(pause, Some(MESSAGE_INTERVAL));
    clock.remove(advance);
    assert_eq!(clock.pause(REAL, None), Some(2 * HOUR));
    clock.add_timer(REAL + 2 * HOUR);
    assert_eq!(clock.pause(REAL, None), Some(HOUR));
    assert_eq!(clock.wanted_scan(REAL), None);
    assert_eq!(clock.wanted_scan(REAL + HOUR), Some(Depth::Full));
}
