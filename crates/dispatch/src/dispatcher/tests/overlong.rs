//! Tests of work items that are too large for a worker.

use bytes::Bytes;
use longhaul_engine::history::event::event_raised;

use super::*;

pub(super) const RECEIVED_MAX: u32 = 2_000_000;

impl Fixture {
    fn worker(&self, message_bytes_max: Option<u32>) -> WorkerStream {
        self.stream_with(Capabilities {
            message_bytes_max,
            ..Capabilities::default()
        })
    }

    /// Creates an instance whose history is too long for `worker`, and raises an event for it.
    pub(super) fn outgrow(&mut self, worker: &WorkerStream, id: &str) {
        self.create(id, "A");
        let (lease, _) = self.claim_turns(worker).remove(0);
        let long = Action::ScheduleTask {
            name: "Work".into(),
            version: None,
            input: Some(Bytes::from(vec![b'x'; RECEIVED_MAX as usize])),
            tags: Default::default(),
            trace: None,
        };
        self.respond(lease, vec![long]);
        let event = event_raised(self.now, "Go", None);
        let key = Self::key(id);
        self.apply(Command::RaiseEvent { key, event });
    }

    /// Opens a stream with a limit, and loses it after this many seconds. Returns the number of items that it had.
    fn lose_after(&mut self, seconds: u64, kind: WorkKind) -> usize {
        let worker = self.worker(Some(RECEIVED_MAX));
        let claimed = self.claim(&worker, kind).len();
        self.now = self.now + Duration::from_secs(seconds);
        self.dispatcher.time_is(self.now);
        for (offer, _) in self.stream_lost(worker.state.id) {
            self.dispatcher.offer_delayed(offer);
        }
        claimed
    }

    /// Creates a work item of a kind whose payload is too large, although its history is short.
    fn with_large_payload(kind: WorkKind) -> Self {
        let mut fixture = Self::new();
        let worker = fixture.worker(None);
        if kind == WorkKind::Activity {
            fixture.outgrow(&worker, "large");
        } else {
            fixture.create("large", "A");
            let (lease, _) = fixture.claim_turns(&worker).remove(0);
            fixture.respond(lease, Vec::new());
            let event = event_raised(fixture.now, "Go", Some(&vec![b'x'; RECEIVED_MAX as usize]));
            let key = Self::key("large");
            fixture.apply(Command::RaiseEvent { key, event });
        }
        fixture
    }
}

#[test]
fn a_turn_that_a_worker_cannot_receive_waits_for_another_and_stops_no_others() {
    let mut fixture = Fixture::new();
    let limited = fixture.worker(Some(RECEIVED_MAX));
    fixture.outgrow(&limited, "long");
    fixture.create("short", "A");
    let claimed = fixture.claim_turns(&limited);
    assert_eq!(claimed.len(), 1);
    assert_eq!(claimed[0].1, "short");
    let Effects { delayed, ended, .. } = &fixture.dispatcher.effects;
    assert_eq!((delayed.len(), ended.len()), (1, 0));
    assert_eq!(fixture.dispatcher.tracker.parked(), [1, 0, 0]);
    let status = fixture.turn_standing(&Fixture::key("long"));
    let bytes = status.expect("it waits").overlong_bytes.expect("known");
    assert!(bytes > RECEIVED_MAX.into(), "{bytes}");

    let unlimited = fixture.worker(None);
    let claimed = fixture.claim_turns(&unlimited);
    assert_eq!(claimed[0].1, "long");
}

#[test]
fn an_orchestration_that_no_worker_can_receive_can_be_terminated() {
    let mut fixture = Fixture::new();
    let limited = fixture.worker(Some(RECEIVED_MAX));
    fixture.outgrow(&limited, "long");
    assert!(fixture.claim_turns(&limited).is_empty());
    assert!(fixture.dispatcher.effects.ended.is_empty());
    fixture.apply(Command::Terminate {
        key: Fixture::key("long"),
        output: Some(Bytes::from_static(b"enough")),
        recurse: false,
    });
    assert!(fixture.claim_turns(&limited).is_empty());
    let ended = fixture.dispatcher.effects.ended.remove(0);
    let reply = fixture.apply(Command::CompleteTurn(Box::new(ended)));
    assert_eq!(reply, Reply::Done);
    let instance = fixture.tables.instance(&Fixture::key("long"));
    let instance = instance.expect("memory").expect("there");
    assert_eq!(instance.status, Status::Terminated);
    assert_eq!(instance.output.as_deref(), Some(&b"enough"[..]));
    assert_eq!(fixture.dispatcher.tracker.parked(), [0; 3]);
}

#[test]
fn workers_that_cannot_receive_a_turn_do_not_pass_it_back_and_forth() {
    let mut fixture = Fixture::new();
    let workers = [(); 2].map(|()| fixture.worker(Some(RECEIVED_MAX)));
    fixture.outgrow(&workers[0], "long");
    for worker in workers.iter().cycle().take(6) {
        assert!(fixture.claim_turns(worker).is_empty());
    }
    assert_eq!(fixture.dispatcher.effects.delayed.len(), 2);
    assert_eq!(fixture.claim_turns(&fixture.worker(None))[0].1, "long");
}

#[test]
fn a_large_payload_is_parked_after_it_has_broken_two_streams_and_then_tried_once_per_retry() {
    for kind in [WorkKind::Orchestration, WorkKind::Activity] {
        let mut fixture = Fixture::with_large_payload(kind);
        assert_eq!([(); 3].map(|()| fixture.lose_after(0, kind)), [1, 1, 0]);
        assert_eq!(fixture.dispatcher.tracker.parked()[kind as usize], 1);

        let key = Fixture::key("large");
        let event = event_raised(fixture.now, "Another", None);
        fixture.apply(Command::RaiseEvent {
            key: key.clone(),
            event,
        });
        assert_eq!(fixture.lose_after(0, kind), 0, "a message is no retry");

        assert_eq!(fixture.dispatcher.offer_parked(&key), 1);
        assert_eq!([(); 2].map(|()| fixture.lose_after(0, kind)), [1, 0]);
        assert_eq!(fixture.claim(&fixture.worker(None), kind).len(), 1);
    }
}

#[test]
fn a_large_payload_is_not_parked_if_its_workers_have_evidently_received_it() {
    let mut fixture = Fixture::with_large_payload(WorkKind::Activity);
    for seconds in [0, 60, 0, 60, 0] {
        assert_eq!(fixture.lose_after(seconds, WorkKind::Activity), 1);
    }
}
