//! Tests of items that are held because of a code mismatch.

use std::collections::BTreeSet;

use longhaul_engine::attention::{Reason, Selector};
use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{StuckWork, Thresholds};

const TICK: Duration = Duration::from_secs(5);

pub(super) fn mismatch() -> CodeMismatch {
    CodeMismatch {
        kind: MismatchKind::Nondeterminism,
        error_type: "NonDeterminismError".to_owned(),
        message: "A previous execution called A".to_owned(),
    }
}

impl Fixture {
    /// Runs `act` as the leader does under its lock.
    fn held_items<R>(&mut self, act: impl FnOnce(&mut HeldItems<'_>) -> R) -> R {
        self.dispatcher.time_is(self.now);
        let mut items = HeldItems(&mut self.dispatcher);
        let result = act(&mut items);
        items.refill();
        self.assert_consistent();
        result
    }

    fn hold(&mut self, lease: LeaseId) -> bool {
        self.held_items(|it| it.hold(lease, mismatch(), usize::MAX))
    }

    /// Claims turns, and reports a mismatch for each. Returns their number.
    fn reject_turns(&mut self, stream: &WorkerStream) -> usize {
        let turns = self.claim_turns(stream);
        turns.iter().for_each(|(it, _)| assert!(self.hold(*it)));
        turns.len()
    }

    /// Claims turns, and completes their instances. Returns their number.
    fn complete_turns(&mut self, stream: &WorkerStream) -> usize {
        let turns = self.claim_turns(stream);
        for (lease, _) in &turns {
            self.respond(*lease, vec![complete()]);
        }
        self.held_items(|_| turns.len())
    }

    fn advance(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    fn tick(&mut self) {
        self.advance(TICK);
        self.held_items(|it| it.tick());
    }

    fn held(&self) -> u64 {
        self.dispatcher.holds.counts().iter().sum()
    }

    /// Creates instances, all of which a stream rejects.
    fn hold_new(&mut self, name: &str, count: u32) -> WorkerStream {
        (0..count).for_each(|it| self.create(&format!("{name}-{it}"), name));
        let filters = Filters {
            orchestrations: vec![NameFilter {
                name: name.to_owned(),
                versions: Vec::new(),
            }],
            ..Filters::default()
        };
        let bad = self.stream(count, Some(filters));
        assert_eq!(self.reject_turns(&bad), count as usize);
        bad
    }

    fn listed_as_held(&self) -> Vec<String> {
        let dispatcher = &self.dispatcher;
        let stuck = StuckWork::find(
            dispatcher,
            self.now.into(),
            Thresholds::default(),
            |_, _, _| None,
        );
        let mut listed = Vec::new();
        for mut source in stuck.sources(None, &Selector::default()) {
            while let Some(key) = stuck.list(dispatcher, &mut source, 1).pop() {
                let flag = stuck.flag_of(dispatcher, &key);
                let is_held = flag.is_some_and(|it| it.reason == Reason::Held);
                listed.extend(is_held.then(|| key.id.to_string()));
            }
        }
        listed
    }
}

#[test]
fn a_held_turn_goes_to_any_other_stream_at_once() {
    let mut fixture = Fixture::new();
    let bad = fixture.hold_new("A", 1);
    fixture.tick();
    assert_eq!((fixture.reject_turns(&bad), bad.state.out()), (0, 0));
    let status = fixture.turn_standing(&Fixture::key("A-0")).expect("held");
    assert_eq!(status.mismatch.map(|it| it.error), Some(mismatch()));
    assert_eq!(fixture.listed_as_held(), ["A-0"]);
    let row = report::backlog(&fixture.dispatcher, None).remove(0);
    assert_eq!((row.mismatched, row.queued, row.delayed), (1, 0, 0));
    assert_eq!(
        report::overdue_classes(&fixture.dispatcher, fixture.now),
        []
    );

    let good = fixture.stream(1, None);
    assert_eq!(fixture.complete_turns(&good), 1);
    fixture.assert_idle();
}

#[test]
fn bad_workers_try_each_item_once_and_at_most_ten_per_second() {
    let mut fixture = Fixture::new();
    let first = fixture.hold_new("A", 100);
    let others = [0; 3].map(|_| fixture.stream(100, None));
    let mut deliveries = [0; 3];
    for step in 1..=1_200 {
        for (stream, count) in others.iter().zip(&mut deliveries) {
            *count += fixture.reject_turns(stream);
            assert!(*count <= 1 + step / 2, "{count} after {step} steps");
        }
        assert_eq!(fixture.reject_turns(&first), 0);
        fixture.advance(Duration::from_millis(50));
    }
    assert_eq!((deliveries, fixture.held()), ([100; 3], 100));
}

#[test]
fn a_good_worker_takes_all_held_items_without_waiting() {
    let mut fixture = Fixture::new();
    let _bad = (fixture.hold_new("Broken", 50), fixture.hold_new("A", 500));
    assert!(fixture.dispatcher.tracker.size().instances <= 16);
    let (worker, mut rejected) = (fixture.stream(100, None), 0);
    for _ in 0..80 {
        for (lease, id) in fixture.claim_turns(&worker) {
            match id.starts_with("Broken") {
                true => rejected += u32::from(fixture.hold(lease)),
                false => fixture.respond(lease, vec![complete()]),
            }
        }
        fixture.held_items(|_| ());
    }
    assert_eq!((fixture.held(), rejected), (50, 1));
}

#[test]
fn trials_go_behind_fresh_work_but_not_forever() {
    let mut fixture = Fixture::new();
    let _bad = fixture.hold_new("A", 3);
    let worker = fixture.stream(1, None);
    assert_eq!(fixture.reject_turns(&worker), 1);
    let mut trials = Vec::new();
    for second in 1..=6 {
        fixture.advance(Duration::from_secs(1));
        fixture.create(&format!("fresh-{second}"), "A");
        let (lease, id) = fixture.claim_turns(&worker).remove(0);
        fixture.respond(lease, vec![complete()]);
        trials.extend(id.starts_with("A-").then_some(second));
    }
    assert_eq!(trials, [6]);
}

#[test]
fn a_stream_tries_its_rejected_items_again_as_often_as_parked_ones() {
    let mut fixture = Fixture::new();
    let bad = fixture.hold_new("A", 1);
    let tried = (1..=360).filter(|_| {
        fixture.tick();
        fixture.reject_turns(&bad) > 0
    });
    assert_eq!(Vec::from_iter(tried), [180, 360]);
}

#[test]
fn a_retry_holds_again_unless_the_user_gives_up() {
    let mut fixture = Fixture::new();
    let bad = fixture.hold_new("A", 20);
    for id in ["A-0", "A-19"] {
        let key = Fixture::key(id);
        assert_eq!(
            fixture.held_items(|it| it.retry(&key, NextMismatch::Holds)),
            1
        );
        assert_eq!(fixture.reject_turns(&bad), 1);
        assert_eq!(
            fixture.held_items(|it| it.retry(&key, NextMismatch::Fails)),
            1
        );
        let (lease, claimed) = fixture.claim_turns(&bad).remove(0);
        assert_eq!((fixture.hold(lease), claimed.as_str()), (false, id));
        fixture.respond(lease, vec![complete()]);
        assert!(!fixture.dispatcher.holds.is_given_up(&Item::Turn(key)));
    }
    assert_eq!(fixture.held(), 18);
}

#[test]
fn released_items_go_to_the_streams_that_have_rejected_them() {
    let mut fixture = Fixture::new();
    let bad = fixture.hold_new("A", 20);
    fixture.held_items(|it| it.release(|hub| hub == HUB));
    assert_eq!(fixture.complete_turns(&bad), 0);
    fixture.held_items(|it| it.release(|_| false));
    assert_eq!([0; 3].map(|_| fixture.complete_turns(&bad)), [8, 8, 4]);
    fixture.assert_idle();
}

#[test]
fn a_held_activity_is_no_longer_held_once_a_worker_keeps_it() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let [bad, good] = [0; 2].map(|_| fixture.stream(1, None));
    let (turn, _) = fixture.claim_turns(&bad).remove(0);
    fixture.respond(turn, vec![activity("Ship")]);
    let lease = lease_of(&fixture.claim(&bad, WorkKind::Activity)[0]);
    fixture.hold(lease);
    assert_eq!(fixture.listed_as_held(), ["a"]);

    let lease = lease_of(&fixture.claim(&good, WorkKind::Activity)[0]);
    (0..2).for_each(|_| fixture.tick());
    assert_eq!(fixture.held(), 0);
    let activity = fixture.dispatcher.begin_activity(lease).expect("leased");
    assert!(!activity.is_redelivered, "the first worker has not run it");
}

#[test]
fn an_abandoned_trial_is_offered_again_after_the_next_tick() {
    let mut fixture = Fixture::new();
    let _bad = fixture.hold_new("A", 1);
    let worker = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&worker).remove(0);
    assert!(fixture.abandon(lease, true).is_none());
    fixture.advance(Duration::from_secs(1));
    assert_eq!((fixture.complete_turns(&worker), fixture.held()), (0, 1));
    fixture.tick();
    assert_eq!(fixture.complete_turns(&worker), 1);
}

#[test]
fn a_stream_that_was_only_slow_gets_a_held_turn_again() {
    for was_held in [false, true] {
        let mut fixture = Fixture::new();
        match was_held {
            true => drop(fixture.hold_new("A", 1)),
            false => fixture.create("a", "A"),
        }
        let [slow, bad] = [0; 2].map(|_| fixture.stream(1, None));
        let (lease, _) = fixture.claim_turns(&slow).remove(0);
        (0..3).for_each(|_| fixture.tick());
        fixture.dispatcher.check_leases(2 * TICK);
        assert_eq!(fixture.reject_turns(&bad), 1);
        fixture.dispatcher.note_token(lease);
        assert_eq!(fixture.complete_turns(&slow), 1, "{was_held}");
    }
}

#[test]
fn items_beyond_the_memory_for_holds_count_as_abandoned() {
    let mut fixture = Fixture::new();
    (0..20).for_each(|it| fixture.create(&it.to_string(), "A"));
    let bad = fixture.stream(20, None);
    for (lease, _) in fixture.claim_turns(&bad) {
        assert!(fixture.held_items(|it| it.hold(lease, mismatch(), 4_000)));
    }
    assert!(report::memory::hold_bytes(&fixture.dispatcher) <= 4_000);
    let row = report::backlog(&fixture.dispatcher, None).remove(0);
    assert_eq!((row.mismatched, row.delayed), (9, 11));
    let status = fixture.turn_standing(&Fixture::key("19")).expect("delayed");
    assert!(
        status
            .abandon_reason
            .is_some_and(|it| it.contains("NonDeterminismError"))
    );
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    Claim,
    Hold,
    Complete,
    Abandon,
    LoseStream,
    Replace,
    Retry(NextMismatch),
    Release,
    Tick,
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => Just(Step::Create),
        6 => Just(Step::Claim),
        8 => Just(Step::Hold),
        1 => Just(Step::Complete),
        1 => Just(Step::Abandon),
        1 => Just(Step::LoseStream),
        1 => Just(Step::Replace),
        1 => Just(Step::Retry(NextMismatch::Holds)),
        1 => Just(Step::Retry(NextMismatch::Fails)),
        1 => Just(Step::Release),
        2 => Just(Step::Tick),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_good_worker_completes_every_instance_once_whatever_happened_before(
        steps in prop::collection::vec((any_step(), 0..1_000_usize), 0..150),
    ) {
        let mut fixture = Fixture::with(RedeliveryPolicy { park_retry: 3 * TICK, ..RedeliveryPolicy::default() });
        let mut streams = Vec::from_iter((0..6).map(|_| fixture.stream(3, None)));
        let (mut created, mut leases) = (0, Vec::new());
        for (step, at) in steps {
            let (id, stream) = ((at % (created + 1)).to_string(), at % streams.len());
            let mut lease = || (!leases.is_empty()).then(|| leases.swap_remove(at % leases.len()));
            match step {
                Step::Create => {
                    created += 1;
                    fixture.create(&created.to_string(), "A");
                }
                Step::Claim => leases.extend(fixture.claim_turns(&streams[stream]).into_iter().map(|it| it.0)),
                Step::Hold => lease().into_iter().for_each(|it| _ = fixture.hold(it)),
                Step::Complete => lease().into_iter().for_each(|it| fixture.respond(it, vec![complete()])),
                Step::Abandon => lease().into_iter().for_each(|it| _ = fixture.dispatcher.abandon(it, true)),
                Step::LoseStream => {
                    fixture.dispatcher.stream_lost(streams[stream].state.id);
                    streams[stream] = fixture.stream(3, None);
                }
                Step::Replace => fixture.replace(&id, "A"),
                Step::Retry(next) => _ = fixture.held_items(|it| it.retry(&Fixture::key(&id), next)),
                Step::Release => fixture.held_items(|it| it.release(|_| false)),
                Step::Tick => fixture.tick(),
            }
            fixture.held_items(|_| ());
        }
        streams.iter().for_each(|it| fixture.dispatcher.stream_lost(it.state.id));
        for (offer, _) in std::mem::take(&mut fixture.dispatcher.effects.delayed) {
            fixture.dispatcher.offer_delayed(offer);
        }
        fixture.tick();
        let open = |fixture: &Fixture| {
            let instances = fixture.tables.instances.iter();
            BTreeSet::from_iter(instances.filter(|(_, it)| !it.status.is_terminal()).map(|(key, _)| key.clone()))
        };
        let (good, before) = (fixture.stream(3, None), open(&fixture).len());
        let turns = std::iter::repeat_with(|| fixture.complete_turns(&good)).take_while(|it| *it > 0);
        prop_assert_eq!(turns.sum::<usize>(), before);
        prop_assert_eq!(open(&fixture), BTreeSet::new());
        fixture.assert_idle();
    }
}
