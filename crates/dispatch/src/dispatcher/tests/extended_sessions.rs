//! Tests of clients that compute turns: the work that they get, the leases that they keep, and the load.

use std::time::Duration;

use longhaul_engine::Dialect;
use longhaul_engine::history::event::{event_raised, orchestrator_started};
use longhaul_engine::turn::{ComputedTurn, Generation, from_computed};

use super::*;
use crate::{Asked, Continued, Load};

impl Fixture {
    fn client(&self, limit: u32) -> WorkerStream {
        self.worker_streams.open(StreamSpec {
            hub: HUB,
            worker_id: Some("client".into()),
            limits: [limit; 3],
            filters: None,
            capabilities: Capabilities {
                computes_turns: true,
                ..Capabilities::default()
            },
        })
    }

    pub(super) fn raise(&mut self, id: &str) {
        let event = event_raised(self.now, "Go", None);
        let key = Self::key(id);
        assert_eq!(self.apply(Command::RaiseEvent { key, event }), Reply::Done);
    }

    /// Computes the leased turn and commits it. Returns the number of the completion call.
    fn compute(&mut self, lease: LeaseId, count: u32, keep: bool) -> u64 {
        let Asked::Now { call } = self.dispatcher.begin_completion(lease, count, keep) else {
            panic!("nothing is leased for completion {count}")
        };
        let context = self
            .dispatcher
            .leases
            .begin_turn(lease)
            .expect("a turn is leased")
            .context;
        let generation = (context.history_bytes == 0).then(|| Generation {
            execution: None,
            name: "A".into(),
            version: None,
            input: None,
            tags: Default::default(),
        });
        let turn = ComputedTurn {
            status: Status::Running,
            output: None,
            failure: None,
            custom_status: None,
            trace: None,
            events_processed: None,
            started_at: None,
            generation,
            history: vec![orchestrator_started(self.now)],
            activities: Vec::new(),
            timers: Vec::new(),
            messages: Vec::new(),
            dialect: Dialect::Framework,
            response_id: 1,
        };
        let mut fresh = || ExecutionId::new("fresh");
        let turn = from_computed(&context, turn, self.now, &mut fresh).expect("it begins");
        let reply = self.apply(Command::CompleteTurn(Box::new(turn)));
        assert_eq!(reply, Reply::Done);
        let settled = match keep {
            true => Settled::Unknown,
            false => Settled::Over,
        };
        self.dispatcher.settle(lease, settled);
        self.assert_consistent();
        call
    }

    fn next_batch(&mut self, lease: LeaseId, call: u64) -> Continued {
        let next =
            self.dispatcher
                .next_batch(&mut self.tables, (lease, call), false, self.now.into());
        next.expect("memory does not break")
    }

    fn load(&self) -> Load {
        report::load(&self.dispatcher, HUB, self.now)
    }
}

#[test]
fn a_client_that_keeps_its_lease_gets_the_next_turn() {
    let mut it = Fixture::new();
    let client = it.client(5);
    it.create("a", "A");
    let (lease, _) = it.claim_turns(&client).remove(0);
    let call = it.compute(lease, 0, true);
    let Continued::Wait(mut news) = it.next_batch(lease, call) else {
        panic!("nothing is new")
    };
    assert!(matches!(
        news.try_recv(),
        Err(tokio::sync::oneshot::error::TryRecvError::Empty)
    ));
    it.raise("a");
    assert!(
        it.claim(&client, WorkKind::Orchestration).is_empty(),
        "it is leased"
    );
    assert!(matches!(
        news.try_recv(),
        Err(tokio::sync::oneshot::error::TryRecvError::Closed)
    ));
    assert!(matches!(it.next_batch(lease, call), Continued::Turn(turn) if turn.new.len() == 1));

    // Only the last completion may be repeated.
    assert_eq!(
        it.dispatcher.begin_completion(lease, 2, true),
        Asked::Nothing
    );
    let Asked::Before { call: again } = it.dispatcher.begin_completion(lease, 0, true) else {
        panic!("that was the last completion")
    };
    assert!(matches!(it.next_batch(lease, call), Continued::Over));
    assert!(matches!(it.next_batch(lease, again), Continued::Turn(_)));
    it.compute(lease, 1, false);
    assert!(matches!(it.next_batch(lease, again), Continued::Over));
    it.assert_idle();
}

#[test]
fn a_kept_lease_does_not_count_as_leased_until_there_is_work() {
    let mut it = Fixture::new();
    let client = it.client(5);
    it.create("a", "A");
    let location = |it: &Fixture| {
        let status = it.turn_standing(&Fixture::key("a"));
        let rows = report::backlog(&it.dispatcher, Some(HUB));
        let out: u64 = rows.iter().map(|row| row.out).sum();
        (status.map(|it| it.location), out)
    };
    let holder = StreamAddress {
        node: NodeId(1),
        stream: client.state.id,
    };
    let at_client = (Some(ItemLocation::Leased(Some(holder))), 1);
    assert_eq!(location(&it), (Some(ItemLocation::Queued), 0));
    let (lease, _) = it.claim_turns(&client).remove(0);
    assert_eq!(location(&it), at_client);
    let call = it.compute(lease, 0, true);
    assert!(matches!(it.next_batch(lease, call), Continued::Wait(_)));
    assert_eq!(location(&it), (None, 0));
    it.raise("a");
    assert!(matches!(it.next_batch(lease, call), Continued::Turn(_)));
    assert_eq!(location(&it), at_client);
}

#[test]
fn a_released_lease_leaves_nothing_behind() {
    type LetGo = fn(&mut Fixture, LeaseId, WorkerStream);
    let ways: [(&str, LetGo); 4] = [
        ("released", |it, lease, _| it.dispatcher.release(lease)),
        ("abandoned", |it, lease, _| {
            assert!(it.abandon(lease, true).is_none());
        }),
        ("lost", |it, _, client| {
            it.stream_lost(client.state.id);
        }),
        ("idle", |it, _, _| {
            it.now = it.now + Duration::from_secs(601);
            it.dispatcher.time_is(it.now);
            it.dispatcher.release_idle();
        }),
    ];
    for (way, let_go) in ways {
        let mut it = Fixture::new();
        let client = it.client(5);
        it.create("a", "A");
        let (lease, _) = it.claim_turns(&client).remove(0);
        let call = it.compute(lease, 0, true);
        let_go(&mut it, lease, client);
        assert_eq!(it.take_released(), [Fixture::key("a")], "{way}");
        assert!(
            matches!(it.next_batch(lease, call), Continued::Over),
            "{way}"
        );
        it.assert_idle();
    }
}

#[test]
fn an_instance_is_left_to_streams_that_can_replay_it() {
    let mut it = Fixture::new();
    let (client, worker) = (it.client(5), it.stream(5, None));
    it.create("a", "A");
    let (lease, _) = it.claim_turns(&client).remove(0);
    it.compute(lease, 0, false);
    it.raise("a");
    assert!(it.claim_turns(&worker).is_empty());
    drop(client);
    assert_eq!(it.claim_turns(&worker).len(), 1);
}

#[test]
fn the_load_counts_queued_and_leased_items_and_the_longest_wait() {
    let mut it = Fixture::new();
    let client = it.client(1);
    it.dispatcher.time_is(it.now);
    it.create("a", "A");
    it.now = it.now + Duration::from_secs(7);
    it.dispatcher.time_is(it.now);
    it.create("b", "A");
    let waiting = Load {
        pending: [2, 0, 0],
        active: [0; 3],
        oldest_secs: [7, 0, 0],
    };
    assert_eq!(it.load(), waiting);
    it.claim_turns(&client);
    let working = Load {
        pending: [1, 0, 0],
        active: [1, 0, 0],
        oldest_secs: [0; 3],
    };
    assert_eq!(it.load(), working);
    assert_eq!(
        report::load(&it.dispatcher, HubId(9), it.now),
        Load::default()
    );
}
