//! Tests with clocks that are set correctly and wrongly, on single nodes and in clusters.

use super::*;

const SECOND: Nanos = 1_000_000_000;
const HOUR: Nanos = 3_600 * SECOND;
/// When the machine was booted.
const BOOT: Nanos = 1_700_000_000 * SECOND;

/// Returns a reading `seconds` after the machine was booted, of a clock that is `ahead` by these nanoseconds.
fn at(seconds: u64, ahead: Nanos) -> Reading {
    let elapsed = Duration::from_secs(seconds);
    Reading {
        wall: BOOT + nanos(elapsed) + ahead,
        elapsed,
    }
}

/// Returns the node's time minus the real time.
fn error(judgement: &mut Judgement, reading: Reading) -> Nanos {
    judgement.now(reading).0 - BOOT - nanos(reading.elapsed)
}

#[test]
fn a_clock_that_is_ahead_for_a_moment_changes_nothing() {
    let mut node = Judgement::new(at(0, 0));
    assert_eq!(error(&mut node, at(10, 0)), 0);
    let (_, finding) = node.now(at(11, HOUR));
    assert_eq!(finding, Some(Finding::Stepped(HOUR)));
    for second in 12..100 {
        assert_eq!(node.now(at(second, HOUR)).1, None);
        assert_eq!(error(&mut node, at(second, HOUR)), 0);
    }
    assert_eq!(error(&mut node, at(100, 0)), 0);
    assert_eq!(
        node.for_deletion(Duration::from_secs(100)),
        BOOT + 100 * SECOND
    );
}

#[test]
fn a_small_correction_is_followed_at_once_and_many_small_ones_too() {
    let mut node = Judgement::new(at(0, 0));
    for second in 1..20 {
        let ahead = Nanos::from(second) * SECOND / 2;
        assert_eq!(error(&mut node, at(second, ahead)), ahead);
    }
}

#[test]
fn a_single_node_accepts_a_step_that_lasts() {
    let mut node = Judgement::new(at(0, HOUR));
    node.now(at(10, 0));
    assert_eq!(error(&mut node, at(309, 0)), HOUR);
    let (_, finding) = node.now(at(310, 0));
    assert_eq!(finding, Some(Finding::Believed(-HOUR)));
    assert_eq!(error(&mut node, at(311, 0)), 0);
}

#[test]
fn a_step_that_changes_begins_anew() {
    let mut node = Judgement::new(at(0, 0));
    node.now(at(10, HOUR));
    node.now(at(200, 2 * HOUR));
    assert_eq!(error(&mut node, at(400, 2 * HOUR)), 0);
    assert_eq!(error(&mut node, at(500, 2 * HOUR)), 2 * HOUR);
}

#[test]
fn after_a_suspension_the_time_is_right_at_once() {
    let mut node = Judgement::new(at(0, 0));
    assert_eq!(error(&mut node, at(90_000, 0)), 0);
}

#[test]
fn the_time_of_the_majority_is_used() {
    let minute = 60 * SECOND;
    let mut fast = Judgement::new(at(0, minute));
    fast.wait_for_others();
    assert!(!fast.is_compared(Duration::from_secs(1)));
    let reading = at(1, minute);
    let finding = fast.compare(&[-minute, -minute + SECOND / 100], 3, reading);
    assert_eq!(finding, Some(Finding::Overruled(minute - SECOND / 100)));
    assert!(fast.is_compared(Duration::from_secs(1)));
    for second in (2..1_000).step_by(15) {
        let error = error(&mut fast, at(second, minute));
        assert!(error.abs() <= SECOND / 100, "{error}");
        let finding = fast.compare(&[-minute, -minute], 3, at(second, minute));
        assert_eq!(finding, None);
    }
    // The clock is corrected, and the other nodes agree with it.
    assert_eq!(error(&mut fast, at(1_000, 0)), 0);
    assert_eq!(fast.compare(&[0, 0], 3, at(1_001, 0)), None);
}

#[test]
fn a_node_with_the_time_of_the_majority_keeps_it() {
    let minute = 60 * SECOND;
    let mut node = Judgement::new(at(0, 0));
    assert_eq!(node.compare(&[0, minute], 3, at(1, 0)), None);
    assert_eq!(error(&mut node, at(2, 0)), 0);
}

#[test]
fn a_step_that_a_majority_has_made_too_is_accepted_at_once() {
    let mut node = Judgement::new(at(0, 0));
    node.now(at(10, HOUR));
    let finding = node.compare(&[0, 0], 3, at(11, HOUR));
    assert_eq!(finding, Some(Finding::Believed(HOUR)));
    assert_eq!(error(&mut node, at(12, HOUR)), HOUR);
}

#[test]
fn less_than_a_majority_has_no_effect() {
    let mut node = Judgement::new(at(0, 0));
    for (others, nodes) in [
        (&[][..], 1),
        (&[HOUR], 2),
        (&[HOUR], 3),
        (&[], 3),
        (&[HOUR, HOUR], 5),
    ] {
        assert_eq!(node.compare(others, nodes, at(1, 0)), None);
        assert_eq!(error(&mut node, at(1, 0)), 0, "{others:?} of {nodes}");
    }
    node.now(at(2, HOUR));
    assert_eq!(node.compare(&[], 1, at(3, HOUR)), None);
    assert_eq!(error(&mut node, at(4, HOUR)), 0);
}

#[test]
fn without_others_a_starting_node_waits_for_them_only_briefly() {
    let mut node = Judgement::new(at(5, 0));
    assert!(node.is_compared(Duration::from_secs(5)), "it is alone");
    node.wait_for_others();
    assert!(!node.is_compared(Duration::from_secs(14)));
    assert!(node.is_compared(Duration::from_secs(15)));
}

#[test]
fn a_clock_that_starts_in_1970_is_used_once_it_is_set() {
    // A machine without a battery shows 1970 until it has synchronised its clock.
    let mut node = Judgement::new(at(0, -BOOT));
    node.recall(BOOT - HOUR, Duration::ZERO);
    assert_eq!(error(&mut node, at(20, -BOOT)), -BOOT);
    assert_eq!(error(&mut node, at(21, 0)), 0);
    let deletes = node.for_deletion(Duration::from_secs(21));
    assert_eq!(deletes, BOOT - HOUR + 21 * SECOND);
}

#[test]
fn nothing_is_deleted_by_a_time_that_may_be_wrong() {
    let deletes = |node: &Judgement, second| {
        let elapsed = Duration::from_secs(second);
        node.for_deletion(elapsed) - BOOT - nanos(elapsed)
    };
    // The node starts with a clock that is a year ahead, or it was down for a year: it cannot tell which.
    let year = 8_766 * HOUR;
    let mut node = Judgement::new(at(0, year));
    assert_eq!(deletes(&node, 0), year, "nothing is stored");
    node.recall(BOOT - 5 * SECOND, Duration::ZERO);
    node.recall(BOOT - HOUR, Duration::ZERO);
    assert_eq!(error(&mut node, at(1, year)), year);
    assert_eq!(deletes(&node, 1), -5 * SECOND);
    assert_eq!(deletes(&node, 3_599), -5 * SECOND);
    assert_eq!(deletes(&node, 3_600), year);

    // The clock makes a step, and the node accepts it after a while.
    let mut node = Judgement::new(at(0, 0));
    node.now(at(10, year));
    node.now(at(310, year));
    assert_eq!(error(&mut node, at(311, year)), year);
    assert_eq!(deletes(&node, 311), 0);
    assert_eq!(deletes(&node, 3_910), year);

    // The clock is corrected.
    assert_eq!(
        node.compare(&[0, 0], 3, at(3_920, 0)),
        Some(Finding::Believed(-year))
    );
    assert_eq!(deletes(&node, 3_920), 0);

    // Even a step that other nodes confirm delays deletions, because they may run on the same machine.
    let mut node = Judgement::new(at(0, 0));
    node.compare(&[0, 0], 3, at(11, year));
    assert_eq!(error(&mut node, at(12, year)), year);
    assert_eq!(deletes(&node, 12), 0);
    assert_eq!(deletes(&node, 3_611), year);
}
