//! Tests of the check for work beside idle streams, with a paused clock. All wake-ups and notices of the leader are lost, so a
//! stream gets only the work that is ready when it opens, and what the check offers.

mod world;

use longhaul_engine::Dialect;
use longhaul_limiter::Pause;

use self::world::{LEADER, OTHER, World, pass};
use super::*;
use crate::{MissedWork, WorkerName};

const TURN: WorkKind = WorkKind::Orchestration;

fn pause() -> Option<Pause> {
    Some(Pause {
        since: 0,
        reason: String::new(),
    })
}

impl Fixture {
    fn change_queues(&mut self, change: Change) {
        let queues = Arc::new(HubQueues::default().changed(change));
        self.dispatcher.define(&[(HUB, queues)].into());
    }

    /// Lets the orchestration `Job` wait for a limiter that grants nothing.
    fn limit_jobs(&mut self, pause: Option<Pause>) {
        let mut definition = Definition {
            limits: Limits {
                instances: Some(1),
                ..Limits::default()
            },
            pause,
            ..Definition::default()
        };
        definition.names[TURN as usize] = vec!["Job".to_owned()];
        self.change_queues(Change {
            queues: [("jobs".into(), Some(definition))].into(),
            pause: None,
        });
    }
}

#[tokio::test(start_paused = true)]
async fn work_whose_wake_up_is_lost_is_offered_again_and_reported() {
    for node in [LEADER, OTHER] {
        let world = World::start(|_| ());
        let worker = world.worker(node).await;
        world.lead(|it| it.create("a", "A"));
        pass(60).await;
        assert!(worker.instances().is_empty(), "only the check mends this");

        world.check_for(5).await;
        assert_eq!(worker.instances(), ["a"]);
        let expected = MissedWork {
            kind: TURN,
            name: "A".into(),
            version: None,
            instance: Fixture::key("a"),
            stream: StreamAddress {
                node,
                stream: worker.state.id,
            },
            waited: Duration::from_secs(64),
            persists: false,
        };
        assert_eq!(world.missed(), [expected]);
        let requests = world.requests();
        pass(600).await;
        assert_eq!((world.missed(), world.requests()), (Vec::new(), requests));
    }
}

#[tokio::test(start_paused = true)]
async fn a_trickle_of_other_work_hides_nothing() {
    let world = World::start(|_| ());
    let worker = world.worker(OTHER).await;
    world.lead(|it| it.create("a", "A"));
    world.check_for(3).await;
    // A stream that is woken at the very moment of a round does not count as waiting.
    tokio::time::advance(Duration::from_millis(500)).await;
    for _ in 0..10 {
        worker.hand_turn_of_third_node();
        pass(1).await;
    }
    assert!(worker.instances().contains(&"a".to_owned()));
    assert_eq!(world.missed().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn work_that_a_stream_has_never_asked_for_at_its_gate_is_found() {
    for node in [LEADER, OTHER] {
        let world = World::start(|_| ());
        world.lead(|it| it.limit_jobs(None));
        let _worker = world.worker(node).await;
        world.lead(|it| it.create("a", "Job"));
        world.check_for(20).await;
        assert_eq!(world.missed().len(), 1);
        assert!(world.overdue().is_empty(), "only the limit holds it back");
    }
}

#[tokio::test(start_paused = true)]
async fn work_that_another_stream_has_abandoned_is_found() {
    for node in [LEADER, OTHER] {
        let world = World::start(|_| ());
        world.lead(|it| it.create("a", "A"));
        let (first, second) = (world.worker(node).await, world.worker(node).await);
        world.lead(|it| it.abandon(first.lease(), true));
        world.check_for(20).await;
        assert_eq!(second.instances(), ["a"]);
        assert_eq!(world.missed()[0].stream.stream, second.state.id);
    }
}

#[tokio::test(start_paused = true)]
async fn work_persists_for_as_long_as_offering_it_again_does_not_help() {
    for node in [LEADER, OTHER] {
        let world = World::start(|_| ());
        let worker = world.worker(node).await;
        world.lead(|it| {
            it.create("a", "A");
            // Streams do not look into a partition that counts no items.
            it.dispatcher.queue.counts().clear();
        });
        world.check_for(60).await;
        assert!(worker.instances().is_empty() && world.missed()[0].persists);
        world.lead(|it| {
            it.dispatcher
                .queue
                .counts()
                .add(HUB, TURN, Priority::DEFAULT)
        });
        pass(20).await;
        assert_eq!(worker.instances(), ["a"]);
        assert!(!world.missed()[0].persists);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_is_not_read_is_marked_and_hides_no_other() {
    for node in [LEADER, OTHER] {
        let world = World::start(|_| ());
        let mut unread = world.unread_stream(node).await;
        world.lead(|it| it.create("a", "A"));
        world.check_for(60).await;
        let unread_for = || world.streams(node).streams(None)[0].unread_for;
        assert!(unread_for() > Some(Duration::from_secs(45)));
        assert_eq!(world.missed(), []);

        world.lead(|it| it.dispatcher.void_turn(&Fixture::key("a")));
        let worker = world.worker(node).await;
        world.lead(|it| it.create("b", "A"));
        world.check_for(30).await;
        assert_eq!(worker.instances(), ["b"]);

        world::poll(&mut unread);
        assert_eq!(unread_for(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_slowly_has_missed_nothing() {
    let world = World::start(|it| {
        for number in 0..50 {
            it.create(&number.to_string(), "A");
        }
    });
    // It claims all of them at once, and claims again only after the last one.
    let mut slow = world.unread_stream(LEADER).await;
    world.lead(|it| it.create("late", "A"));
    for _ in 0..40 {
        world::poll(&mut slow);
        world.check_for(1).await;
    }
    assert_eq!((world.overdue().len(), world.missed()), (1, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_backlog_beside_busy_workers_costs_a_request_in_ten_seconds() {
    let world = World::start(|it| {
        for number in 0..1_000 {
            it.create(&number.to_string(), "A");
        }
    });
    let _workers = (world.worker(LEADER).await, world.worker(OTHER).await);
    world.check_for(100).await;
    assert_eq!((world.overdue().len(), world.missed()), (1, Vec::new()));
    assert!((9..=11).contains(&world.requests()), "{}", world.requests());
}

impl Fixture {
    /// Loses two turns together so often that a stream gets only one of them at a time.
    fn suspect_two(&mut self) {
        self.create("a", "A");
        self.create("b", "A");
        for _ in 0..4 {
            let stream = self.stream(2, None);
            assert_eq!(self.claim_turns(&stream).len(), 2);
            for (offer, _) in self.stream_lost(stream.state.id) {
                self.dispatcher.offer_delayed(offer);
            }
        }
    }
}

/// Prepares the leader before the worker connects.
type Before = fn(&mut Fixture);
/// Gives the work a reason to wait. Returns a stream that has to stay open.
type After = fn(&mut Fixture, &world::Worker) -> Option<WorkerStream>;

const CREATE: Before = |it| it.create("a", "A");
const NOTHING: After = |_, _| None;

/// Reasons that the leader knows.
const AT_LEADER: [(&str, Before, After); 9] = [
    (
        "a limit",
        |it| {
            it.limit_jobs(None);
            it.create("a", "Job");
        },
        NOTHING,
    ),
    (
        "a paused task queue",
        |it| it.limit_jobs(pause()),
        |it, _| {
            it.create("a", "Job");
            None
        },
    ),
    ("a paused task hub", CREATE, |it, _| {
        it.create("b", "A");
        it.change_queues(Change {
            queues: Default::default(),
            pause: Some(pause()),
        });
        None
    }),
    ("an abandon", CREATE, |it, worker| {
        it.abandon(worker.lease(), true);
        None
    }),
    ("suspects", Fixture::suspect_two, NOTHING),
    (
        "a long history",
        |it| it.outgrow(&it.stream(1, None), "a"),
        NOTHING,
    ),
    ("a stall", CREATE, |it, _| {
        it.dispatcher.time_is(it.now + Duration::from_secs(2));
        it.dispatcher.check_leases(Duration::from_millis(1));
        let other = it.stream(1, None);
        assert_eq!(it.claim_turns(&other).len(), 1);
        it.create("b", "A");
        Some(other)
    }),
    ("another dialect", CREATE, |it, _| {
        let class = Class::new("A".into(), None, Some(Dialect::Framework));
        it.dispatcher.offer(Item::Turn(Fixture::key("b")), class);
        let capabilities = Capabilities {
            computes_turns: true,
            ..Capabilities::default()
        };
        Some(it.worker_streams.open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [0; 3],
            filters: None,
            capabilities,
        }))
    }),
    ("an earlier leader's lease", CREATE, |it, _| {
        let item = Item::Activity(Fixture::key("b"), 1);
        assert!(
            it.dispatcher
                .withhold(item, Class::new("A".into(), None, None), it.now)
                .is_some()
        );
        None
    }),
];

#[tokio::test(start_paused = true)]
async fn work_that_the_leader_holds_back_is_not_missed() {
    for (reason, before, after) in AT_LEADER {
        for node in [LEADER, OTHER] {
            let world = World::start(before);
            let worker = world.worker(node).await;
            let _open = world.lead(|it| after(it, &worker));
            world.check_for(60).await;
            assert_eq!(world.missed(), [], "{reason}, with a worker on node {node}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn work_that_the_stream_does_not_take_is_not_missed() {
    type Hold = fn(&WorkerStreams, &StreamState);
    let holds: [(&str, &str, Hold); 6] = [
        ("its filters", "Other", |_, _| ()),
        ("no slot", "A", |_, it| it.take_slots(TURN, it.free(TURN))),
        ("its drain", "A", |node, _| {
            assert!(node.drain_worker(HUB, &WorkerName::Connection(1)))
        }),
        ("its node's drain", "A", |node, _| node.drain()),
        ("no response to pings", "A", |node, _| {
            node.set_responsive(1, false)
        }),
        ("its credential", "A", |node, _| node.set_expired(1, true)),
    ];
    for (reason, name, hold) in holds {
        for node in [LEADER, OTHER] {
            let world = World::start(|_| ());
            let worker = world.worker(node).await;
            hold(world.streams(node), &worker.state);
            pass(1).await;
            world.lead(|it| it.create("a", name));
            world.check_for(60).await;
            let found = (world.overdue().len(), world.missed());
            assert_eq!(found, (1, Vec::new()), "{reason}, on node {node}");
        }
    }
}
