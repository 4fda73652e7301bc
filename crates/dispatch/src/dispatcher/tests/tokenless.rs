//! Tests of responses without a completion token.

use longhaul_engine::dispatch::Turn;
use longhaul_engine::history::event::event_raised;

use super::*;
use crate::StreamLeases;
use crate::lease::fingerprint;
use crate::tokenless::late_responses::{
    CONNECTED_MAX, INSTANCES_MAX, LATE_MAX, LateResponses, PER_INSTANCE_MAX,
};
use Attribution::{Late, Lease, Unconfirmed};

/// Digests of the response to an ended lease, and of the response to the present turn.
const OLD: u64 = 1;
const NEW: u64 = 2;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Ends the lease of the turn of "a" that a stream has. Afterwards, a turn of that id can be claimed.
type Ending = fn(&mut Fixture, &WorkerStream);

const ENDINGS: [(&str, Ending); 7] = [
    ("takeover", |fixture, _| {
        fixture.now = fixture.now + TIMEOUT * 2;
        fixture.dispatcher.time_is(fixture.now);
        fixture.dispatcher.check_leases(TIMEOUT);
    }),
    ("timeout", |fixture, _| {
        fixture.now = fixture.now + TIMEOUT * 2;
        fixture.dispatcher.time_is(fixture.now);
        assert_eq!(fixture.dispatcher.take_back_overdue(|_| TIMEOUT).len(), 1);
    }),
    ("lost stream", |fixture, stream| {
        fixture.stream_lost(stream.state.id);
    }),
    ("stopped node", |fixture, stream| {
        fixture.stream_reconnects(stream.state.id);
    }),
    ("termination", |fixture, _| {
        fixture.terminate();
        fixture.replace("a", "A");
    }),
    ("replacement", |fixture, _| fixture.replace("a", "A")),
    ("new leader", |fixture, _| fixture.succeed()),
];

impl Fixture {
    /// Returns a fixture in which a worker has the first turn of "a", and that worker's stream.
    fn with_slow_worker() -> (Self, WorkerStream) {
        let mut fixture = Self::new();
        fixture.create("a", "A");
        let slow = fixture.tokenless_stream();
        fixture.one_turn(&slow);
        (fixture, slow)
    }

    fn tokenless_stream(&self) -> WorkerStream {
        self.stream_with(Capabilities {
            accepts_task_aliases: true,
            ..Capabilities::default()
        })
    }

    fn terminate(&mut self) {
        self.apply(Command::Terminate {
            key: Self::key("a"),
            output: None,
            recurse: false,
        });
    }

    /// Lets another replica lead, which offers the turn of "a" again.
    fn succeed(&mut self) {
        self.change_leader();
        let clock = self.tables.partition().clock;
        self.dispatcher.tokenless = Tokenless::succeeding(clock);
        self.dispatcher.offer(
            Item::Turn(Self::key("a")),
            Class::new("A".into(), None, None),
        );
        self.now = self.now + Duration::from_secs(1);
    }

    fn one_turn(&mut self, stream: &WorkerStream) -> (LeaseId, Turn) {
        match &self.claim(stream, WorkKind::Orchestration)[..] {
            [claimed @ Claimed::Turn { turn, .. }] => (lease_of(claimed), Turn::clone(turn)),
            other => panic!("not one turn: {other:?}"),
        }
    }

    /// Returns the lease of the only ready activity, and the task id that its worker gets.
    fn one_activity(&mut self, stream: &WorkerStream) -> (LeaseId, i32) {
        match &self.claim(stream, WorkKind::Activity)[..] {
            [
                claimed @ Claimed::Activity {
                    activity, alias, ..
                },
            ] => (lease_of(claimed), alias.unwrap_or(activity.task_id)),
            other => panic!("not one activity: {other:?}"),
        }
    }

    fn attribute(&mut self, id: &str, digest: u64, is_repeated: bool) -> Attribution<LeaseId> {
        let key = Self::key(id);
        let created_at = self.tables.instances[&key].created_at;
        let found = self.dispatcher.attribute(
            &key,
            created_at,
            TokenlessResponse {
                digest,
                is_repeated,
            },
        );
        self.assert_consistent();
        found
    }

    /// Lets a response for "a" arrive.
    fn arrive(&mut self, digest: u64) -> Attribution<LeaseId> {
        self.attribute("a", digest, false)
    }

    /// Runs the next turn of "a" until its response counts, and commits it. Returns the number of runs.
    fn run_turn(&mut self, stream: &WorkerStream, actions: Vec<Action>) -> usize {
        for runs in 1..100 {
            let (lease, _) = self.one_turn(stream);
            match self.arrive(NEW) {
                Unconfirmed => continue,
                found => assert_eq!(found, Lease(lease)),
            }
            self.respond(lease, actions);
            return runs;
        }
        panic!("the turn never ends");
    }

    /// Raises an event for "a", and returns how often its turn runs.
    fn runs_of_next_turn(&mut self, stream: &WorkerStream) -> usize {
        self.raise("a");
        self.run_turn(stream, Vec::new())
    }

    async fn pass(&mut self, time: Duration) {
        tokio::time::advance(time).await;
        self.dispatcher.tokenless.expire(&self.dispatcher.tracker);
    }
}

#[test]
fn trap_57_a_late_response_never_counts_however_its_lease_has_ended_and_whenever_it_arrives() {
    for (name, end) in ENDINGS {
        for responses_before in 0..6 {
            let (mut fixture, slow) = Fixture::with_slow_worker();
            end(&mut fixture, &slow);
            let other = fixture.tokenless_stream();
            // The responses on their way, each with the number of its turn. The other worker responds in order.
            let (mut sent, mut turn) = (VecDeque::new(), NEW);
            for arrival in 0..20 {
                sent.extend(fixture.claim_turns(&other).iter().map(|_| turn));
                let digest = match arrival == responses_before {
                    true => OLD,
                    false => sent.pop_front().expect("no turn waits for the slow worker"),
                };
                if let Lease(lease) = fixture.arrive(digest) {
                    assert_eq!(digest, turn, "{name}, after {responses_before} responses");
                    fixture.respond(lease, Vec::new());
                    fixture.raise("a");
                    turn += 1;
                }
            }
            assert!(turn > NEW + 5, "{name}: the instance gets on");
        }
    }
}

#[test]
fn turns_run_twice_while_a_late_response_is_expected_and_once_after_it() {
    for (name, end) in &ENDINGS[..6] {
        let (mut fixture, slow) = Fixture::with_slow_worker();
        end(&mut fixture, &slow);
        let other = fixture.tokenless_stream();
        assert_eq!(fixture.run_turn(&other, Vec::new()), 2, "{name}");
        assert_eq!(fixture.runs_of_next_turn(&other), 2, "{name}");
        assert_eq!(fixture.arrive(OLD), Late, "{name}");
        assert_eq!(fixture.runs_of_next_turn(&other), 1, "{name}");
        assert!(!fixture.dispatcher.tokenless.has_ballot(&Fixture::key("a")));
        fixture.assert_idle();
    }
}

#[test]
fn a_turn_runs_again_with_the_same_events_and_time() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let (_, first) = fixture.one_turn(&slow);
    assert_eq!(fixture.arrive(NEW), Unconfirmed);
    fixture.now = fixture.now + Duration::from_secs(1);
    fixture.raise("a");
    let (lease, again) = fixture.one_turn(&slow);
    assert_eq!(
        (again.new, again.context.started_at),
        (first.new, first.context.started_at)
    );
    assert_eq!(fixture.arrive(NEW), Lease(lease));
    fixture.respond(lease, Vec::new());
    assert_eq!(
        fixture.one_turn(&slow).1.new.len(),
        1,
        "the event has the next turn"
    );
}

#[test]
fn a_response_confirms_nothing_for_the_next_instance() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    fixture.one_turn(&slow);
    assert_eq!(fixture.arrive(OLD), Unconfirmed);
    fixture.replace("a", "A");
    fixture.one_turn(&slow);
    assert_eq!(fixture.arrive(OLD), Unconfirmed);
}

#[test]
fn late_responses_do_not_confirm_each_other() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    fixture.one_turn(&slow);
    fixture.replace("a", "A");
    for _ in 0..2 {
        fixture.one_turn(&slow);
        assert_eq!(fixture.arrive(OLD), Unconfirmed);
    }
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 3);
}

#[test]
fn a_response_that_a_node_forwards_again_neither_counts_for_the_next_turn_nor_confirms_itself() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    let Lease(lease) = fixture.arrive(OLD) else {
        panic!("it is the only response")
    };
    fixture.respond(lease, Vec::new());
    fixture.raise("a");
    for _ in 0..2 {
        fixture.one_turn(&slow);
        assert_eq!(fixture.attribute("a", OLD, true), Unconfirmed);
    }
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 3);
}

#[test]
fn a_response_during_the_commit_of_another_is_late() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let (lease, _) = fixture.one_turn(&slow);
    fixture.dispatcher.leases.begin_turn(lease).expect("leased");
    assert_eq!(fixture.arrive(OLD), Late);
}

#[test]
fn an_orchestrator_that_never_responds_alike_gets_on() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    for digest in [10, 11] {
        fixture.one_turn(&slow);
        assert_eq!(fixture.arrive(digest), Unconfirmed);
    }
    let (lease, _) = fixture.one_turn(&slow);
    assert_eq!(fixture.arrive(12), Lease(lease));
}

#[test]
fn an_unconfirmed_response_after_the_loss_of_the_stream_leaves_the_turn_queued_once() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    fixture.one_turn(&slow);
    fixture.stream_lost(slow.state.id);
    assert_eq!(fixture.arrive(NEW), Unconfirmed);
    assert_eq!(fixture.run_turn(&fixture.tokenless_stream(), Vec::new()), 1);
    fixture.assert_idle();
}

#[test]
fn workers_with_tokens_neither_cause_nor_get_repeated_turns() {
    for (name, end) in &ENDINGS[..6] {
        let (mut fixture, slow) = Fixture::with_slow_worker();
        slow.state.note_token();
        end(&mut fixture, &slow);
        assert_eq!(
            fixture.run_turn(&fixture.tokenless_stream(), Vec::new()),
            1,
            "{name}"
        );
    }
    let (mut fixture, _slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let (lease, _) = fixture.one_turn(&fixture.stream(1, None));
    fixture.dispatcher.note_token(lease);
    assert_eq!(fixture.arrive(OLD), Late);
    assert!(fixture.dispatcher.leases.begin_turn(lease).is_some());
}

#[test]
fn a_turn_that_is_given_back_leaves_no_late_response() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    let lease = fixture.leased_turn(&Fixture::key("a"));
    fixture.abandon(lease.expect("leased"), false);
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 1);
}

#[tokio::test(start_paused = true)]
async fn a_late_response_is_expected_until_its_worker_has_been_gone_for_a_while() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let other = fixture.tokenless_stream();
    fixture.pass(LATE_MAX * 10).await;
    assert_eq!(
        fixture.run_turn(&other, Vec::new()),
        2,
        "it is still connected"
    );
    drop(slow);
    fixture.pass(LATE_MAX / 2).await;
    assert_eq!(fixture.runs_of_next_turn(&other), 2);
    fixture.pass(LATE_MAX / 2).await;
    assert_eq!(fixture.runs_of_next_turn(&other), 1);
}

#[tokio::test(start_paused = true)]
async fn a_response_that_a_connected_worker_has_dropped_is_forgotten() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    fixture.pass(CONNECTED_MAX).await;
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 1);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_expects_late_responses_for_a_while_and_only_for_ids_from_before() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.succeed();
    fixture.replace("a", "A");
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 2, "the id is reused");
    fixture.create("b", "A");
    let (lease, _) = fixture.one_turn(&slow);
    assert_eq!(fixture.attribute("b", NEW, false), Lease(lease));
    fixture.respond(lease, Vec::new());
    fixture.pass(LATE_MAX).await;
    assert_eq!(fixture.runs_of_next_turn(&slow), 1);
}

#[tokio::test(start_paused = true)]
async fn late_responses_beyond_the_bounds_of_memory_are_expected_for_all_instances() {
    let (mut late, now) = (LateResponses::default(), tokio::time::Instant::now());
    let key = |number: usize| Fixture::key(&number.to_string());
    for number in std::iter::repeat_n(0, 100).chain(1..INSTANCES_MAX) {
        late.expect(&key(number), None, now);
    }
    let counts = |late: &LateResponses| {
        [0, INSTANCES_MAX, INSTANCES_MAX + 1].map(|it| late.count(&key(it), Timestamp::EPOCH))
    };
    assert_eq!(counts(&late), [PER_INSTANCE_MAX, 0, 0]);
    late.expect(&key(INSTANCES_MAX), None, now);
    assert_eq!(counts(&late), [PER_INSTANCE_MAX + 1, 1, 1]);
    late.expire(now + LATE_MAX);
    assert_eq!(counts(&late), [0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_expects_late_responses_for_more_reused_ids_than_it_can_remember() {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    fixture.succeed();
    for number in 0..INSTANCES_MAX {
        fixture
            .dispatcher
            .void_turn(&Fixture::key(&number.to_string()));
    }
    fixture.pass(LATE_MAX / 2).await;
    fixture.replace("a", "A");
    assert_eq!(fixture.run_turn(&slow, Vec::new()), 2);
    fixture.pass(LATE_MAX / 2).await;
    assert_eq!(fixture.runs_of_next_turn(&slow), 1);
}

/// Returns a fixture in which a worker has an activity of "a", that worker's stream, and the lease with its task id.
fn with_running_activity() -> (Fixture, WorkerStream, (LeaseId, i32)) {
    let (mut fixture, slow) = Fixture::with_slow_worker();
    let turn = fixture.leased_turn(&Fixture::key("a"));
    fixture.respond(turn.expect("leased"), vec![activity("X")]);
    let running = fixture.one_activity(&slow);
    (fixture, slow, running)
}

#[test]
fn trap_57_a_late_result_does_not_count_for_a_later_activity_with_its_task_id() {
    for has_new_leader in [false, true] {
        let (mut fixture, slow, (_, old)) = with_running_activity();
        if has_new_leader {
            fixture.change_leader();
        }
        fixture.replace("a", "A");
        fixture.run_turn(&slow, vec![activity("X")]);
        let (lease, new) = fixture.one_activity(&slow);
        let found = |task_id| fixture.leased_activity(&Fixture::key("a"), task_id);
        assert_eq!(
            [found(old), found(1), found(new)],
            [None, None, Some(lease)]
        );
    }
}

#[test]
fn the_result_of_an_earlier_delivery_of_an_activity_counts() {
    let key = Fixture::key("a");
    for ending in ["lost stream", "timeout", "restart"] {
        let (mut fixture, slow, (first, alias)) = with_running_activity();
        match ending {
            "lost stream" => drop(fixture.stream_lost(slow.state.id)),
            "timeout" => drop(fixture.abandon(first, true)),
            _ => {
                fixture.change_leader();
                let (seq, class) = (
                    fingerprint::number(first.nonce),
                    Class::new("X".into(), None, None),
                );
                fixture
                    .dispatcher
                    .offer(Item::Activity(key.clone(), seq), class);
            }
        }
        let other = fixture.tokenless_stream();
        let (second, _) = fixture.one_activity(&other);
        assert_eq!(
            fixture.leased_activity(&key, alias),
            Some(second),
            "{ending}"
        );
        fixture.finish(second);
        assert_eq!(
            fixture.leased_activity(&key, alias),
            None,
            "{ending}: it counts once"
        );
        assert_eq!(fixture.claim_turns(&other).len(), 1, "{ending}");
    }
}

#[test]
fn a_node_forgets_the_lease_that_a_result_completes_and_keeps_others() {
    let (mut fixture, _slow, (_, alias)) = with_running_activity();
    let leases = StreamLeases::default();
    leases.add(fixture.change_leader());
    for (id, task_id) in [("b", alias), ("a", alias ^ 1), ("a", alias & i32::MAX)] {
        leases.note_response_without_token(&Fixture::key(id), task_id);
        assert!(!leases.is_empty(), "{id} {task_id}");
    }
    leases.note_response_without_token(&Fixture::key("a"), alias);
    assert!(leases.is_empty());
}

#[test]
fn activities_of_two_generations_with_one_task_id_are_told_apart() {
    let (mut fixture, slow, first) = with_running_activity();
    fixture.raise("a");
    let continues = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: Vec::new(),
    };
    fixture.run_turn(&slow, vec![continues]);
    fixture.run_turn(&slow, vec![activity("X")]);
    let second = fixture.one_activity(&slow);
    for (lease, task_id) in [first, second] {
        assert_eq!(
            fixture.leased_activity(&Fixture::key("a"), task_id),
            Some(lease)
        );
    }
}

#[test]
fn a_new_leader_recognises_the_alias_of_a_lease_that_it_takes_over() {
    let (mut fixture, slow, (lease, alias)) = with_running_activity();
    let kept = fixture.change_leader();
    fixture.take_over(&kept[0], Some(&slow));
    assert_eq!(
        fixture.leased_activity(&Fixture::key("a"), alias),
        Some(lease)
    );
}

#[test]
fn other_workers_get_the_task_id() {
    let task_id = |stream: fn(&Fixture) -> WorkerStream| {
        let (mut fixture, slow, _) = with_running_activity();
        fixture.stream_lost(slow.state.id);
        let stream = stream(&fixture);
        let (lease, task_id) = fixture.one_activity(&stream);
        assert_eq!(
            fixture.leased_activity(&Fixture::key("a"), task_id),
            Some(lease)
        );
        task_id
    };
    assert!(task_id(Fixture::tokenless_stream) < -1);
    assert_eq!(task_id(|it| it.stream(1, None)), 1);
    let echoing = |fixture: &Fixture| {
        let stream = fixture.tokenless_stream();
        stream.state.note_token();
        stream
    };
    assert_eq!(task_id(echoing), 1);
}

/// A partition rejects commits for a moment during a split. Without this rule, the turn would run again and again meanwhile.
#[test]
fn a_confirmed_response_counts_again_after_a_failed_commit_and_no_other_does() {
    let (mut fixture, _slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let stream = fixture.tokenless_stream();
    fixture.one_turn(&stream);
    assert_eq!(fixture.arrive(NEW), Unconfirmed);
    let (lease, _) = fixture.one_turn(&stream);
    assert_eq!(fixture.arrive(NEW), Lease(lease));
    for is_repeated in [false, true, true] {
        assert_eq!(fixture.attribute("a", NEW, is_repeated), Lease(lease));
    }
    assert_eq!(fixture.arrive(OLD), Unconfirmed);
}

/// A new leader offers early turns until it has seen a response without a token.
#[test]
fn an_unconfirmed_early_turn_runs_again_only_after_the_commit_of_its_message() {
    let (mut fixture, _slow) = Fixture::with_slow_worker();
    fixture.replace("a", "A");
    let stream = fixture.tokenless_stream();
    assert_eq!(fixture.run_turn(&stream, Vec::new()), 2);
    let raise = Command::RaiseEvent {
        key: Fixture::key("a"),
        event: event_raised(fixture.now, "Go", None),
    };
    let before = std::iter::empty();
    let offered = fixture
        .dispatcher
        .offer_early(&mut fixture.tables, (1, &raise), before);
    assert_eq!(offered.ok(), Some(true));
    fixture.one_turn(&stream);
    assert_eq!(fixture.arrive(NEW), Unconfirmed);
    assert_eq!(fixture.claim_turns(&stream), []);
    fixture.apply(raise);
    assert_eq!(fixture.run_turn(&stream, Vec::new()), 2);
}
