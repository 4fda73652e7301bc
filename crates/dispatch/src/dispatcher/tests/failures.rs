//! Tests of items that come back: delays, other streams first, parking.

use super::*;

#[test]
fn trap_54_abandoned_items_come_back_later_each_time() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let mut delays = Vec::new();
    for _ in 0..8 {
        let (lease, _) = fixture.claim_turns(&stream).remove(0);
        let (offer, delay) = fixture.abandon(lease, true).expect("it waits");
        assert!(fixture.claim_turns(&stream).is_empty(), "it waits");
        delays.push(delay.as_secs());
        fixture.dispatcher.offer_delayed(offer);
    }
    assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    assert!(fixture.abandon(lease, false).is_none());
    assert_eq!(
        fixture.claim_turns(&stream).len(),
        1,
        "without a delay it is there at once"
    );
}

#[test]
fn an_item_that_kills_its_workers_is_slowed_down() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let mut delays = Vec::new();
    for _ in 0..5 {
        let stream = fixture.stream(1, None);
        assert_eq!(fixture.claim_turns(&stream).len(), 1);
        let delayed = fixture.stream_lost(stream.state.id);
        delays.push(delayed.first().map_or(0, |(_, delay)| delay.as_secs()));
        for (offer, _) in delayed {
            fixture.dispatcher.offer_delayed(offer);
        }
    }
    assert_eq!(delays, [0, 0, 0, 1, 2]);
}

#[test]
fn an_abandoned_item_goes_to_another_stream_first() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let second = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&first).remove(0);
    fixture.abandon(lease, false);
    let claim = |fixture: &mut Fixture, stream: &WorkerStream| {
        let mut claimed = VecDeque::new();
        let (kind, share) = (WorkKind::Orchestration, Share::new(1, 2));
        let request = ClaimRequest {
            stream: &stream.state,
            kind,
            share,
            now: fixture.now.into(),
            hub_time: None,
            has_worker: &|_, _| false,
        };
        let left = fixture
            .dispatcher
            .claim(&mut fixture.tables, &request, &mut || 7, &mut claimed)
            .expect("memory does not break");
        (left.left_to_others, claimed.len())
    };
    assert_eq!(claim(&mut fixture, &first), (true, 0), "left to the other");
    assert_eq!(claim(&mut fixture, &second).1, 1);
    let lease = fixture.leased_turn(&Fixture::key("a")).expect("leased");
    fixture.abandon(lease, false);
    assert_eq!(claim(&mut fixture, &second), (true, 0));
    assert_eq!(claim(&mut fixture, &second).1, 1, "no other stream took it");
}

#[test]
fn an_item_that_one_stream_abandons_is_offered_to_all_others_at_once() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let (first, second) = (fixture.stream(1, None), fixture.stream(1, None));
    for delay in [1, 2, 4] {
        let (lease, _) = fixture.claim_turns(&first).remove(0);
        let (early, rest) = fixture.abandon(lease, true).expect("it waits");
        assert_eq!(rest.as_secs(), delay);
        assert!(fixture.claim_turns(&first).is_empty(), "it had its chance");
        let (lease, _) = fixture.claim_turns(&second).remove(0);
        let (offer, rest) = fixture.abandon(lease, true).expect("it waits");
        assert_eq!(rest.as_secs(), delay, "a second rejection prolongs nothing");
        assert!(fixture.claim_turns(&second).is_empty());
        assert!(fixture.claim_turns(&first).is_empty());
        fixture.dispatcher.offer_delayed(early);
        assert!(fixture.claim_turns(&first).is_empty(), "an old alarm");
        fixture.dispatcher.offer_delayed(offer);
    }
    let (lease, _) = fixture.claim_turns(&first).remove(0);
    fixture.abandon(lease, true).expect("it waits");
    let late = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&late).remove(0);
    fixture.respond(lease, vec![complete()]);
    fixture.assert_idle();
}

#[test]
fn an_abandoned_item_is_offered_only_to_streams_that_accept_it() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let other = Filters {
        orchestrations: vec![NameFilter {
            name: "B".to_owned(),
            versions: Vec::new(),
        }],
        ..Filters::default()
    };
    let other = fixture.stream(1, Some(other));
    let (lease, _) = fixture.claim_turns(&first).remove(0);
    fixture.abandon(lease, true).expect("it waits");
    assert!(fixture.claim_turns(&other).is_empty());
    fixture.replace("a", "B");
    assert_eq!(fixture.claim_turns(&other).len(), 1);
    assert_eq!(
        fixture
            .dispatcher
            .queue
            .counts()
            .count(WorkKind::Orchestration),
        0
    );
}

const PARKED: Duration = Duration::from_secs(900);

/// Creates a dispatcher that parks an item when it was abandoned or lost more than three times in a row.
fn parks_early() -> Fixture {
    Fixture::with(RedeliveryPolicy {
        park_after: 3,
        park_retry: PARKED,
        ..RedeliveryPolicy::default()
    })
}

/// Claims the only turn and abandons it. Returns its delay.
fn give_back(fixture: &mut Fixture, stream: &WorkerStream) -> Duration {
    let (lease, _) = fixture.claim_turns(stream).remove(0);
    let (offer, delay) = fixture.abandon(lease, true).expect("it waits");
    fixture.assert_consistent();
    fixture.dispatcher.offer_delayed(offer);
    delay
}

#[test]
fn an_item_that_no_worker_completes_is_parked_until_one_does() {
    let mut fixture = parks_early();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let delays: Vec<u64> = (0..5)
        .map(|_| give_back(&mut fixture, &stream).as_secs())
        .collect();
    assert_eq!(delays, [1, 2, 4, PARKED.as_secs(), PARKED.as_secs()]);
    assert_eq!(
        fixture.dispatcher.tracker.parked(),
        [1, 0, 0],
        "counted once"
    );

    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    assert_eq!(
        fixture.dispatcher.tracker.parked(),
        [1, 0, 0],
        "not completed yet"
    );
    fixture.respond(lease, vec![activity("X")]);
    assert_eq!(fixture.dispatcher.tracker.parked(), [0; 3]);
    let claimed = fixture.claim(&stream, WorkKind::Activity);
    fixture.finish(lease_of(&claimed[0]));
    assert_eq!(
        give_back(&mut fixture, &stream).as_secs(),
        1,
        "counted anew since the completion"
    );
}

#[test]
fn losses_with_streams_park_an_item_too() {
    let mut fixture = parks_early();
    fixture.create("a", "A");
    let mut delays = Vec::new();
    for _ in 0..4 {
        let stream = fixture.stream(1, None);
        assert_eq!(fixture.claim_turns(&stream).len(), 1);
        let delayed = fixture.stream_lost(stream.state.id);
        delays.push(delayed.first().map(|(_, delay)| *delay));
        for (offer, _) in delayed {
            fixture.dispatcher.offer_delayed(offer);
        }
    }
    assert_eq!(delays, [None, None, None, Some(PARKED)]);
    assert_eq!(fixture.dispatcher.tracker.parked(), [1, 0, 0]);
}

#[test]
fn the_end_of_an_instance_ends_what_is_parked_of_it() {
    let mut fixture = parks_early();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![activity("X")]);
    let mut last = None;
    for _ in 0..4 {
        let claimed = fixture.claim(&stream, WorkKind::Activity);
        let lease = lease_of(&claimed[0]);
        let (offer, delay) = fixture.abandon(lease, true).expect("it waits");
        if delay == PARKED {
            last = Some(offer);
        } else {
            fixture.dispatcher.offer_delayed(offer);
        }
    }
    assert_eq!(fixture.dispatcher.tracker.parked(), [0, 1, 0]);
    fixture.replace("a", "B");
    assert_eq!(fixture.dispatcher.tracker.parked(), [0; 3]);
    fixture
        .dispatcher
        .offer_delayed(last.expect("it was parked"));
    assert!(
        fixture.claim(&stream, WorkKind::Activity).is_empty(),
        "the alarm came for nothing"
    );
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![complete()]);
    fixture.assert_idle();
}

#[test]
fn an_alarm_of_an_earlier_delay_does_not_end_a_later_one() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    let (early, _) = fixture.abandon(lease, true).expect("it waits");
    fixture.replace("a", "A");
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    let (late, _) = fixture.abandon(lease, true).expect("it waits");
    fixture.dispatcher.offer_delayed(early);
    assert!(fixture.claim_turns(&stream).is_empty());
    fixture.dispatcher.offer_delayed(late);
    assert_eq!(fixture.claim_turns(&stream).len(), 1);
}

#[test]
fn abandoning_an_item_that_was_lost_before_leaves_it_in_the_queue() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&first).remove(0);
    fixture.stream_lost(first.state.id);
    assert!(fixture.abandon(lease, true).is_none());
    fixture.assert_consistent();
    assert!(fixture.dispatcher.leases.begin_turn(lease).is_none());
    let second = fixture.stream(1, None);
    assert_eq!(fixture.claim_turns(&second).len(), 1);
}

#[test]
fn a_turn_that_takes_nothing_waits_like_one_that_was_given_back() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![]);
    let event = bytes::Bytes::from_static(b"\x08\x01");
    fixture.apply(Command::RaiseEvent {
        key: Fixture::key("a"),
        event,
    });
    let mut delays = Vec::new();
    for _ in 0..3 {
        let (lease, _) = fixture.claim_turns(&stream).remove(0);
        let context = fixture
            .dispatcher
            .leases
            .begin_turn(lease)
            .expect("leased")
            .context;
        let response = TurnResponse {
            events_processed: Some(0),
            ..TurnResponse::default()
        };
        let turn = decide(&context, response, fixture.now, &mut || {
            ExecutionId::new("fresh")
        });
        assert_eq!(
            fixture.apply(Command::CompleteTurn(Box::new(turn))),
            Reply::Done
        );
        fixture.dispatcher.settle(lease, Settled::Over);
        assert!(fixture.claim_turns(&stream).is_empty(), "it waits");
        assert_eq!(stream.state.out(), 0);
        let (offer, delay) = fixture.delayed.pop().expect("it waits");
        delays.push(delay.as_secs());
        fixture.dispatcher.offer_delayed(offer);
    }
    assert_eq!(delays, [1, 2, 4]);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![complete()]);
    fixture.assert_idle();
}

#[test]
fn items_that_are_leased_for_too_long_are_found_by_kind() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    fixture.create("b", "A");
    let stream = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![activity("X")]);
    let activity = lease_of(&fixture.claim(&stream, WorkKind::Activity)[0]);
    let (turn, _) = fixture.claim_turns(&stream).remove(0);
    let overdue = |fixture: &Fixture, seconds, turns, activities| -> Vec<LeaseId> {
        let max = |kind| {
            Duration::from_secs(match kind {
                WorkKind::Orchestration => turns,
                WorkKind::Activity => activities,
                WorkKind::Entity => 0,
            })
        };
        let now = fixture.now + Duration::from_secs(seconds);
        let leases = &fixture.dispatcher.leases;
        let overdue = leases.overdue(now, max).into_iter();
        overdue
            .filter_map(|it| Some(leases.by_number(it)?.id))
            .collect()
    };
    assert_eq!(overdue(&fixture, 11, 10, 0), [turn]);
    assert_eq!(overdue(&fixture, 11, 0, 10), [activity]);
    assert_eq!(overdue(&fixture, 11, 10, 10), [activity, turn]);
    assert_eq!(overdue(&fixture, 10, 10, 10), []);
    assert_eq!(overdue(&fixture, 1 << 40, 0, 0), [], "zero means no limit");
    fixture.dispatcher.begin_activity(activity).expect("leased");
    assert_eq!(overdue(&fixture, 11, 0, 10), [], "it is being committed");
}

#[test]
fn items_that_are_lost_together_are_delivered_apart() {
    let mut fixture = Fixture::new();
    for number in 0..6 {
        fixture.create(&number.to_string(), "A");
    }
    let mut together = Vec::new();
    for _ in 0..4 {
        let stream = fixture.stream(10, None);
        together.push(fixture.claim_turns(&stream).len());
        for (offer, _) in fixture.stream_lost(stream.state.id) {
            fixture.dispatcher.offer_delayed(offer);
        }
    }
    assert_eq!(together, [6, 6, 6, 4]);

    // Each of the four runs alone now, and new work runs beside it.
    fixture.create("new", "A");
    let (stream, mut ended) = (fixture.stream(10, None), Vec::new());
    while let claimed @ [_, ..] = &fixture.claim_turns(&stream)[..] {
        ended.push(claimed.len());
        for (lease, _) in claimed {
            fixture.respond(*lease, Vec::new());
        }
    }
    assert_eq!(ended.iter().sum::<usize>(), 7);
    assert!(ended.len() >= 5, "{ended:?}");
}

#[test]
fn a_slow_turn_goes_to_another_stream_and_its_worker_gets_no_more() {
    let timeout = Duration::from_secs(10);
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let (frozen, idle) = (fixture.stream(5, None), fixture.stream(5, None));
    let (first, _) = fixture.claim_turns(&frozen).remove(0);
    let wait = |fixture: &mut Fixture, seconds| {
        fixture.now = fixture.now + Duration::from_secs(seconds);
        fixture.dispatcher.time_is(fixture.now);
        fixture.dispatcher.check_leases(timeout);
    };
    wait(&mut fixture, 10);
    assert!(fixture.claim_turns(&idle).is_empty());
    wait(&mut fixture, 1);
    assert!(
        fixture.claim_turns(&frozen).is_empty(),
        "it has the turn already"
    );
    let (second, _) = fixture.claim_turns(&idle).remove(0);
    assert!(
        fixture.dispatcher.leases.begin_turn(first).is_none(),
        "the first lease has ended"
    );
    fixture.respond(second, Vec::new());

    fixture.create("b", "A");
    assert!(fixture.claim_turns(&frozen).is_empty());
    wait(&mut fixture, 40);
    assert_eq!(fixture.claim_turns(&frozen).len(), 1);
}

#[test]
fn the_late_response_of_a_slow_worker_ends_its_stall() {
    let response = crate::TokenlessResponse {
        digest: 1,
        is_repeated: false,
    };
    for has_token in [true, false] {
        let mut fixture = Fixture::new();
        fixture.create("a", "A");
        fixture.create("b", "A");
        let (slow, idle) = (fixture.stream(5, None), fixture.stream(5, None));
        let lost = fixture.claim_turns(&slow);
        fixture.now = fixture.now + Duration::from_secs(11);
        fixture.dispatcher.time_is(fixture.now);
        fixture.dispatcher.check_leases(Duration::from_secs(10));
        for (lease, _) in fixture.claim_turns(&idle) {
            fixture.respond(lease, Vec::new());
        }
        fixture.create("c", "A");
        assert!(fixture.claim_turns(&slow).is_empty());

        // The response to any one of its turns is enough.
        if has_token {
            fixture.dispatcher.note_token(lost[1].0);
        } else {
            let found = fixture
                .dispatcher
                .attribute(&Fixture::key("b"), fixture.now, response);
            assert_eq!(found, crate::Attribution::Late);
        }
        assert_eq!(fixture.claim_turns(&slow).len(), 1);
    }
}

#[test]
fn a_worker_that_outlives_its_suspects_gets_further_ones() {
    for (losses, at_once, probation) in [(2, 16, 3), (3, 4, 15), (4, 1, 60)] {
        let mut fixture = Fixture::new();
        (0..40).for_each(|number| fixture.create(&number.to_string(), "A"));
        let pass = |fixture: &mut Fixture, seconds| {
            fixture.now = fixture.now + Duration::from_secs(seconds);
            fixture.dispatcher.time_is(fixture.now);
            fixture.dispatcher.check_leases(Duration::ZERO);
        };
        for _ in 0..losses {
            let stream = fixture.stream(100, None);
            while !fixture.claim_turns(&stream).is_empty() {
                pass(&mut fixture, 60);
            }
            assert_eq!(stream.state.out(), 40);
            for (offer, _) in fixture.stream_lost(stream.state.id) {
                fixture.dispatcher.offer_delayed(offer);
            }
        }
        let stream = fixture.stream(100, None);
        assert_eq!(fixture.claim_turns(&stream).len(), at_once);
        pass(&mut fixture, probation - 1);
        assert!(fixture.claim_turns(&stream).is_empty());
        pass(&mut fixture, 1);
        assert_eq!(fixture.claim_turns(&stream).len(), at_once);
    }
}
