//! Tests of slots that stay occupied, and of items that an operator releases.

use super::*;
use crate::Responded;

const ACTIVITY: WorkKind = WorkKind::Activity;

impl Fixture {
    /// Creates an instance that schedules activities with the task IDs from 1, and leases as many as a stream takes.
    pub(super) fn run_activities(
        &mut self,
        id: &str,
        count: usize,
        stream: &WorkerStream,
    ) -> Vec<LeaseId> {
        self.create(id, "A");
        let turns = self.claim_turns(&self.stream(1, None));
        self.respond(turns[0].0, vec![activity("X"); count]);
        self.claim(stream, ACTIVITY).iter().map(lease_of).collect()
    }

    /// Commits a result that is not from the activity's worker, as a timeout does.
    pub(super) fn time_out(&mut self, lease: LeaseId) {
        let key = self
            .dispatcher
            .leases
            .get(lease)
            .expect("leased")
            .item
            .key()
            .clone();
        let activity = crate::load_item::delivered_activity(&mut self.tables, &key, lease);
        assert_eq!(
            self.commit(activity.expect("memory").expect("open")),
            Reply::Done
        );
    }

    pub(super) fn terminate_at_once(&mut self, id: &str) {
        self.apply(Command::Terminate {
            key: Self::key(id),
            output: None,
            recurse: false,
        });
        let stream = self.stream(1, None);
        for (turn, _) in self.claim_turns(&stream) {
            let ending = Action::Complete {
                status: Status::Terminated,
                result: None,
                failure: None,
            };
            self.respond(turn, vec![ending]);
        }
    }
}

#[test]
fn a_slot_stays_occupied_until_its_worker_responds_however_the_lease_ends() {
    type End = fn(&mut Fixture, LeaseId);
    let ends: [(&str, End); 4] = [
        ("timeout", Fixture::time_out),
        ("termination", |it, _| it.terminate_at_once("a")),
        ("replacement", |it, _| it.replace("a", "A")),
        ("release", |it, _| {
            assert!(it.dispatcher.release_activity(&Fixture::key("a"), 1))
        }),
    ];
    for (name, end) in ends {
        let mut fixture = Fixture::new();
        let stream = fixture.stream(1, None);
        let lease = fixture.run_activities("a", 1, &stream)[0];
        end(&mut fixture, lease);
        fixture.change_leader();
        assert_eq!(
            (stream.state.free(ACTIVITY), stream.state.out()),
            (0, 0),
            "{name}"
        );
        assert_eq!(stream.state.occupied_slots().oldest[0].0.as_str(), "a");
        let other = LeaseId::from_parts(lease.number + 1, lease.nonce);
        for (lease, is_occupant, free) in [(other, false, 0), (lease, true, 1), (lease, false, 1)] {
            let was_occupant = fixture
                .worker_streams
                .note_response(&Responded::Lease(lease));
            assert_eq!(
                (was_occupant, stream.state.free(ACTIVITY)),
                (is_occupant, free),
                "{name}"
            );
        }
    }
}

#[test]
fn an_activity_that_its_worker_completes_or_abandons_occupies_nothing() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(3, None);
    let leases = fixture.run_activities("a", 3, &stream);
    fixture.finish(leases[0]);
    fixture.abandon(leases[1], true);
    fixture
        .dispatcher
        .begin_activity(leases[2])
        .expect("leased");
    fixture.time_out(leases[2]);
    assert_eq!(stream.state.free(ACTIVITY), 3);
}

#[test]
fn a_result_without_a_token_frees_the_slot_of_its_own_activity() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(2, None);
    let leases = fixture.run_activities("a", 2, &stream);
    let lease = fixture.dispatcher.leases.get(leases[1]).expect("leased");
    let alias = lease.task_alias().expect("an activity");
    fixture.terminate_at_once("a");
    for (id, task_id, free) in [
        ("b", alias, 0),
        ("a", alias, 1),
        ("a", alias, 1),
        ("a", 1, 2),
    ] {
        let responded = Responded::Task(Fixture::key(id), task_id);
        fixture.worker_streams.note_response(&responded);
        assert_eq!(stream.state.free(ACTIVITY), free, "{id} {task_id}");
    }
}

#[test]
fn the_result_of_a_second_delivery_frees_no_slot_of_the_first_worker() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(1, None);
    stream.came_on(7);
    let lease = fixture.run_activities("a", 1, &stream)[0];
    let alias = fixture
        .dispatcher
        .leases
        .get(lease)
        .and_then(Lease::task_alias)
        .expect("leased");
    fixture.dispatcher.release_activity(&Fixture::key("a"), 1);
    for (connection, task_id, free) in [(8, alias, 0), (7, 2, 0), (7, alias, 1)] {
        let streams = &fixture.worker_streams;
        streams.note_counted_result(Fixture::key("a"), task_id, Some(connection));
        assert_eq!(stream.state.free(ACTIVITY), free);
    }
}

#[test]
fn occupied_slots_end_with_their_stream() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(2, None);
    let leases = fixture.run_activities("a", 2, &stream);
    fixture.time_out(leases[0]);
    drop(stream);
    fixture.time_out(leases[1]);
    for lease in leases {
        assert!(
            !fixture
                .worker_streams
                .note_response(&Responded::Lease(lease))
        );
    }
}

#[test]
fn a_released_stream_gets_nothing_and_ends_after_its_last_response() {
    let mut fixture = Fixture::new();
    let (stream, bystander) = (fixture.stream(5, None), fixture.stream(1, None));
    fixture.run_activities("b", 1, &bystander);
    let leases = fixture.run_activities("a", 2, &stream);
    fixture.create("c", "A");
    fixture.claim_turns(&stream);

    fixture.worker_streams.release(HUB, stream.state.id);
    let address = stream.state.address(NodeId(1));
    assert_eq!(fixture.dispatcher.release_stream(&address, NodeId(1)), 3);
    assert_eq!(WorkKind::ALL.map(|it| stream.state.free(it)), [0; 3]);
    assert_eq!(bystander.state.out(), 1);
    let other = fixture.stream(5, None);
    assert_eq!(fixture.claim(&other, ACTIVITY).len(), 2);
    assert_eq!(fixture.claim_turns(&other).len(), 1);
    for lease in leases {
        assert!(!stream.state.has_recovered());
        fixture
            .worker_streams
            .note_response(&Responded::Lease(lease));
    }
    assert!(stream.state.has_recovered());
}
