//! Tests of turns that are too long for a worker.

use bytes::Bytes;
use longhaul_engine::history::event::event_raised;

use super::*;

pub(super) const RECEIVED_MAX: u32 = 2_000_000;

impl Fixture {
    fn worker(&self, message_bytes_max: Option<u32>) -> WorkerStream {
        self.worker_streams.open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [10; 3],
            filters: None,
            capabilities: Capabilities {
                message_bytes_max,
                ..Capabilities::default()
            },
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
        self.answer(lease, vec![long]);
        let event = event_raised(self.now, "Go", None);
        let key = Self::key(id);
        self.apply(Command::RaiseEvent { key, event });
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
    let Overlong { held, ended } = fixture.dispatcher.take_overlong();
    assert_eq!((held.len(), ended.len()), (1, 0));
    assert_eq!(fixture.dispatcher.parked(), [1, 0, 0]);
    let status = fixture
        .dispatcher
        .turn_standing(&Fixture::key("long"), longhaul_types::NodeId(1));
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
    assert!(fixture.dispatcher.take_overlong().ended.is_empty());
    fixture.apply(Command::Terminate {
        key: Fixture::key("long"),
        output: Some(Bytes::from_static(b"enough")),
        recurse: false,
    });
    assert!(fixture.claim_turns(&limited).is_empty());
    let ended = fixture.dispatcher.take_overlong().ended.remove(0);
    let reply = fixture.apply(Command::CompleteTurn(Box::new(ended)));
    assert_eq!(reply, Reply::Done);
    let instance = fixture.tables.instance(&Fixture::key("long"));
    let instance = instance.expect("memory").expect("there");
    assert_eq!(instance.status, Status::Terminated);
    assert_eq!(instance.output.as_deref(), Some(&b"enough"[..]));
    assert_eq!(fixture.dispatcher.parked(), [0; 3]);
}

#[test]
fn workers_that_cannot_receive_a_turn_do_not_pass_it_back_and_forth() {
    let mut fixture = Fixture::new();
    let workers = [(); 2].map(|()| fixture.worker(Some(RECEIVED_MAX)));
    fixture.outgrow(&workers[0], "long");
    for worker in workers.iter().cycle().take(6) {
        assert!(fixture.claim_turns(worker).is_empty());
    }
    assert_eq!(fixture.dispatcher.take_overlong().held.len(), 2);
    assert_eq!(fixture.claim_turns(&fixture.worker(None))[0].1, "long");
}
