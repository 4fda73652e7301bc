//! Tests of work that needs an optional feature of the SDKs.

use bytes::Bytes;
use longhaul_engine::history::event::event_raised;

use super::*;

const REFERENCE: &[u8] = b"blob:v1:payloads:1";
const ALL: Extensions = Extensions {
    schedules: true,
    large_payloads: true,
};

impl Fixture {
    fn worker_with(&self, extensions: Extensions) -> WorkerStream {
        self.stream_with(Capabilities {
            extensions,
            ..Capabilities::default()
        })
    }

    fn claim_ids(&mut self, stream: &WorkerStream, kind: WorkKind) -> Vec<String> {
        self.claim(stream, kind).iter().map(instance_of).collect()
    }

    /// Creates an instance whose turn has a reference, and one whose turn has none.
    fn create_with_and_without_reference(&mut self) {
        for (id, input) in [("large", REFERENCE), ("small", b"1")] {
            self.create(id, "A");
            let event = event_raised(self.now, "Go", Some(input));
            let key = Self::key(id);
            self.apply(Command::RaiseEvent { key, event });
        }
    }
}

#[test]
fn a_turn_with_a_reference_is_left_to_the_worker_that_can_resolve_it() {
    let (mut fixture, kind) = (Fixture::new(), WorkKind::Orchestration);
    let [old, new] = [Extensions::NONE, ALL].map(|it| fixture.worker_with(it));
    fixture.create_with_and_without_reference();
    assert_eq!(fixture.claim_ids(&old, kind), ["small"]);
    fixture.assert_consistent();

    let (key, class) = (Fixture::key("large"), Class::new("A".into(), None, None));
    let blocked =
        fixture
            .worker_streams
            .blocked(&fixture.dispatcher, &key, (kind, &class), NodeId(1));
    let blocked = Vec::from_iter(blocked.iter().map(|it| (it.stream.stream, it.reason)));
    assert_eq!(blocked, [(old.state.id, Blocked::MissingExtension)]);
    assert_eq!(fixture.claim_ids(&new, kind), ["large"]);
}

#[tokio::test(start_paused = true)]
async fn any_worker_gets_such_a_turn_once_that_worker_has_been_gone_for_15_seconds() {
    let (mut fixture, kind) = (Fixture::new(), WorkKind::Orchestration);
    let [old, new] = [Extensions::NONE, ALL].map(|it| fixture.worker_with(it));
    fixture.create_with_and_without_reference();
    assert_eq!(fixture.claim_ids(&old, kind), ["small"]);
    drop(new);
    tokio::time::advance(Duration::from_secs(14)).await;
    assert!(fixture.claim_ids(&old, kind).is_empty());
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(fixture.claim_ids(&old, kind), ["large"]);
}

#[test]
fn only_activities_with_a_reference_are_left_to_that_worker() {
    let (mut fixture, kind) = (Fixture::new(), WorkKind::Activity);
    let [old, new] = [Extensions::NONE, ALL].map(|it| fixture.worker_with(it));
    fixture.create("a", "A");
    let (lease, _) = fixture.claim_turns(&new).remove(0);
    let large = Action::ScheduleTask {
        name: "Work".into(),
        version: None,
        input: Some(Bytes::from_static(REFERENCE)),
        tags: Default::default(),
        trace: None,
    };
    fixture.respond(lease, vec![large, activity("Work")]);
    for (stream, has_reference) in [(&old, false), (&new, true)] {
        let claimed = fixture.claim(stream, kind);
        let found = Vec::from_iter(claimed.iter().map(Claimed::may_have_references));
        assert_eq!(found, [has_reference]);
    }
}

#[test]
fn the_operations_of_schedules_go_to_a_worker_that_hosts_them_if_there_is_one() {
    let (mut fixture, kind) = (Fixture::new(), WorkKind::Orchestration);
    let old = fixture.worker_with(Extensions::NONE);
    fixture.create("alone", "ExecuteScheduleOperationOrchestrator");
    assert_eq!(fixture.claim_ids(&old, kind), ["alone"]);
    let new = fixture.worker_with(ALL);
    fixture.create("beside", "ExecuteScheduleOperationOrchestrator");
    fixture.create("other", "A");
    assert_eq!(fixture.claim_ids(&old, kind), ["other"]);
    assert_eq!(fixture.claim_ids(&new, kind), ["beside"]);
}
