//! Tests of the dispatcher with an engine in memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashSet;
use longhaul_engine::Tables;
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::mem::MemTables;
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{Command, Effect, Reply, Status, apply};
use longhaul_types::{ExecutionId, HubId, InstanceId, NodeId, PartitionCount};

mod cluster;
mod extended_sessions;
mod extensions;
mod failures;
mod fairness;
mod heartbeats;
mod holds;
mod hung;
mod instance_slots;
mod memory;
mod overlong;
mod pacing;
mod takeover;
mod tokenless;

use super::*;
use crate::queue::fair_queue::FairQueue;
use crate::worker_streams::{WorkerStream, WorkerStreams};
use crate::{
    ActivityOut, Attribution, BegunTurn, Blocked, Capabilities, Claimed, CommandTarget, Delayed,
    Extensions, Failure, FailureCause, Filters, ItemLocation, ItemStatus, LeaseId, NameFilter,
    Offer, OverdueClass, Share, StreamAddress, StreamSpec, StreamState, TokenlessResponse, instant,
    report,
};

const HUB: HubId = HubId(1);

struct Fixture {
    tables: MemTables,
    dispatcher: Dispatcher,
    worker_streams: WorkerStreams,
    now: Timestamp,
    nonce: u64,
    /// Items that were delayed by commits.
    delayed: Vec<Delayed>,
}

impl Fixture {
    fn new() -> Self {
        Self::with(RedeliveryPolicy::default())
    }

    fn with(redelivery: RedeliveryPolicy) -> Self {
        let dispatcher = Dispatcher::new(LeaderTerm::of_whole(1), tokens(), redelivery);
        Self {
            tables: MemTables::new(PartitionState {
                level: longhaul_types::FeatureLevel::CURRENT,
                ..PartitionState::new(PartitionId(0), one_partition())
            }),
            dispatcher,
            worker_streams: WorkerStreams::default(),
            now: Timestamp {
                seconds: 100,
                nanos: 0,
            },
            nonce: 0,
            delayed: Vec::new(),
        }
    }

    fn key(id: &str) -> InstanceKey {
        InstanceKey::new(HUB, InstanceId::trusted(id))
    }

    fn stream(&self, limit: u32, filters: Option<Filters>) -> WorkerStream {
        self.open(limit, filters, Capabilities::default())
    }

    fn stream_with(&self, capabilities: Capabilities) -> WorkerStream {
        self.open(10, None, capabilities)
    }

    fn open(
        &self,
        limit: u32,
        filters: Option<Filters>,
        capabilities: Capabilities,
    ) -> WorkerStream {
        self.worker_streams.open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [limit; 3],
            filters,
            capabilities,
        })
    }

    /// Runs `act`, and returns the items that it has delayed.
    fn delayed_by(&mut self, act: impl FnOnce(&mut Dispatcher)) -> Vec<Delayed> {
        let before = self.dispatcher.effects.delayed.len();
        act(&mut self.dispatcher);
        self.dispatcher.effects.delayed.split_off(before)
    }

    fn abandon(&mut self, lease: LeaseId, backoff: bool) -> Option<Delayed> {
        self.delayed_by(|it| _ = it.abandon(lease, backoff)).pop()
    }

    fn stream_lost(&mut self, stream: u64) -> Vec<Delayed> {
        self.delayed_by(|it| it.stream_lost(stream))
    }

    fn stream_reconnects(&mut self, stream: u64) -> Vec<Delayed> {
        self.delayed_by(|it| it.stream_reconnects(stream))
    }

    fn take_back_reconnecting(&mut self) -> Vec<Delayed> {
        self.delayed_by(Dispatcher::take_back_reconnecting)
    }

    fn take_released(&mut self) -> Vec<InstanceKey> {
        std::mem::take(&mut self.dispatcher.effects.released)
    }

    fn leased_turn(&self, key: &InstanceKey) -> Option<LeaseId> {
        let Dispatcher {
            leases, tracker, ..
        } = &self.dispatcher;
        Some(leases.of_item(tracker, &Item::Turn(key.clone()))?.id)
    }

    fn leased_activity(&self, key: &InstanceKey, task_id: i32) -> Option<LeaseId> {
        let Dispatcher {
            leases, tracker, ..
        } = &self.dispatcher;
        leases.of_task(tracker, key, task_id)
    }

    fn turn_standing(&self, key: &InstanceKey) -> Option<ItemStatus> {
        let (instance, at) = (
            self.tables.instances.get(key)?,
            (NodeId(1), self.now.into()),
        );
        report::turn_status(&self.dispatcher, (key, instance), at)
    }

    /// Applies a command and runs its effects as the leader does.
    fn apply(&mut self, command: Command) -> Reply {
        let target = CommandTarget::of(&command);
        let outcome = apply(&mut self.tables, self.now, command).expect("memory does not break");
        if matches!(outcome.reply, Reply::Done | Reply::Replaced) {
            let delayed = self.delayed_by(|it| it.commit(&target));
            self.delayed.extend(delayed);
        }
        for effect in outcome.effects {
            match effect {
                Effect::TurnReady {
                    key,
                    name,
                    version,
                    dialect,
                } => {
                    let class = Class::new(name, version, dialect).first(dialect.is_none());
                    self.dispatcher.offer(Item::Turn(key), class);
                }
                Effect::ActivityReady {
                    key,
                    seq,
                    name,
                    version,
                } => {
                    let is_first = self
                        .tables
                        .instances
                        .get(&key)
                        .is_some_and(|it| it.turns == 1);
                    let class = Class::new(name, version, None).first(is_first);
                    self.dispatcher.offer(Item::Activity(key, seq), class);
                }
                Effect::BatchReady { key } => {
                    let class = Class::of_entity(&key);
                    self.dispatcher.offer(Item::Batch(key), class);
                }
                Effect::TurnVoided { key } | Effect::BatchVoided { key } => {
                    self.dispatcher.void_turn(&key);
                }
                Effect::ActivitiesVoided { key } => self.dispatcher.void_activities(&key),
                Effect::StatusChanged { key } => {
                    if let Some(instance) = self.tables.instances.get(&key) {
                        self.dispatcher.status_changed(&key, instance);
                    }
                }
                Effect::TimerArmed { .. }
                | Effect::StartArmed { .. }
                | Effect::TerminationArmed { .. }
                | Effect::CancellationChanged { .. }
                | Effect::OperationArmed { .. }
                | Effect::OperationsFailed { .. }
                | Effect::ExpiryArmed { .. }
                | Effect::OutboxGrew { .. } => {}
            }
        }
        outcome.reply
    }

    fn create(&mut self, id: &str, name: &str) {
        let reply = self.start(id, name, ReusePolicy::Default);
        assert_eq!(reply, Reply::Done);
    }

    /// Replaces the instance that has the id.
    fn replace(&mut self, id: &str, name: &str) {
        use Status::{Completed, Pending, Running, Terminated};
        let all = [Completed, Pending, Running, Terminated];
        let exists = self.tables.instances.contains_key(&Self::key(id));
        let reply = self.start(id, name, ReusePolicy::Replace(all.into()));
        assert_eq!(reply, if exists { Reply::Replaced } else { Reply::Done });
    }

    fn start(&mut self, id: &str, name: &str, reuse: ReusePolicy) -> Reply {
        self.start_at(Self::key(id), name, reuse)
    }

    fn start_at(&mut self, key: InstanceKey, name: &str, reuse: ReusePolicy) -> Reply {
        self.nonce += 1;
        let creation = Creation {
            execution: ExecutionId::new(format!("execution {} of {}", self.nonce, key.id)),
            name: name.into(),
            version: None,
            input: None,
            scheduled_start: None,
            tags: None,
            parent: None,
            parent_trace: None,
            request_fingerprint: 0,
        };
        let create = CreateInstance {
            key,
            creation,
            reuse,
            retry_window: Duration::ZERO,
        };
        self.apply(Command::CreateInstance(Box::new(create)))
    }

    /// Checks that each item has one state, and that all tables of the dispatcher agree about it.
    fn assert_consistent(&self) {
        let dispatcher = &self.dispatcher;
        let mut tickets = HashSet::default();
        let mut delayed = HashSet::default();
        let mut tracked_leases = HashSet::default();
        for (item, state) in dispatcher.tracker.all() {
            match state {
                ItemState::Queued { ticket, .. } => drop(tickets.insert(ticket)),
                ItemState::Delayed { ticket, .. } => drop(delayed.insert(ticket)),
                ItemState::Leased { .. } => {}
            }
            if let Some(number) = state.delivery() {
                let lease = dispatcher.leases.by_number(number).expect("it lasts");
                assert_eq!(lease.item, item, "the lease is of its item");
                let lost = !matches!(state, ItemState::Leased { .. });
                assert!(!lost || lease.is_lost(), "{item:?} was lost");
                tracked_leases.insert(number);
            }
        }
        let queues = dispatcher.queue.all().map(|(.., it)| &it.queue);
        let queued: HashSet<u64> = queues
            .flat_map(FairQueue::items)
            .map(|it| it.ticket)
            .collect();
        assert_eq!(queued, tickets, "queued items");
        assert_eq!(report::queued(dispatcher), tickets.len());
        let queues = dispatcher.queue.all().map(|(.., it)| &it.given_back);
        let given_back: HashSet<u64> = queues
            .flat_map(FairQueue::items)
            .map(|it| it.ticket)
            .collect();
        assert!(
            given_back.difference(&delayed).all(|it| dispatcher
                .leases
                .by_number(*it)
                .is_some_and(|lease| lease.is_offered)),
            "delayed items and slow turns for other streams"
        );
        assert!(
            dispatcher
                .tracker
                .delays()
                .keys()
                .all(|it| delayed.contains(it))
        );
        let counted = WorkKind::ALL.map(|kind| dispatcher.queue.counts().count(kind));
        let ready = tickets.len() + given_back.len();
        assert_eq!(counted.iter().sum::<usize>(), ready);
        for (hub, kind, waiting) in dispatcher.queue.all() {
            let items = waiting.queue.len() + waiting.given_back.len();
            assert_eq!(dispatcher.queue.counts().may_have(hub, kind), items > 0);
        }
        let leases: HashSet<u64> = dispatcher.leases.all().map(|it| it.id.number).collect();
        assert_eq!(leases, tracked_leases, "leased items");
        let connected = dispatcher.leases.all().filter_map(Lease::stream);
        assert_eq!(dispatcher.leases.connected(), connected.count());
    }

    /// Checks that the dispatcher has no items, and keeps nothing of earlier ones.
    fn assert_idle(&self) {
        self.assert_consistent();
        assert!(self.dispatcher.tracker.is_empty());
        assert!(self.dispatcher.leases.is_empty());
        assert!(self.dispatcher.holds.is_empty());
        assert_eq!(report::queued(&self.dispatcher), 0);
    }

    fn claim(&mut self, stream: &WorkerStream, kind: WorkKind) -> Vec<Claimed> {
        let claimed = self.claim_unchecked(stream, kind);
        self.assert_consistent();
        claimed
    }

    /// Claims without [`Fixture::assert_consistent`], which does not know the items at gates.
    fn claim_unchecked(&mut self, stream: &WorkerStream, kind: WorkKind) -> Vec<Claimed> {
        let mut claimed = VecDeque::new();
        let share = Share::new(stream.state.free(kind), 1);
        let request = ClaimRequest {
            stream: &stream.state,
            kind,
            share,
            now: self.now.into(),
            hub_time: None,
            has_worker: &|class, needed| self.worker_streams.has_worker(HUB, kind, class, needed),
        };
        let nonces = &mut self.nonce;
        let mut nonce = || {
            *nonces += 1;
            *nonces
        };
        self.dispatcher
            .claim(&mut self.tables, &request, &mut nonce, &mut claimed)
            .expect("memory does not break");
        claimed.into()
    }

    fn claim_turns(&mut self, stream: &WorkerStream) -> Vec<(LeaseId, String)> {
        let claimed = self.claim(stream, WorkKind::Orchestration);
        claimed
            .iter()
            .map(|it| (lease_of(it), instance_of(it)))
            .collect()
    }

    fn complete(&mut self, context: &TurnContext, actions: Vec<Action>) -> Reply {
        let actions = (1..)
            .zip(actions)
            .map(|(id, action)| Decided { id, action })
            .collect();
        let response = TurnResponse {
            actions,
            ..TurnResponse::default()
        };
        let turn = decide(context, response, self.now, &mut || {
            ExecutionId::new("fresh")
        });
        self.apply(Command::CompleteTurn(Box::new(turn)))
    }

    /// Completes a turn as a worker does, and settles its lease.
    fn respond(&mut self, lease: LeaseId, actions: Vec<Action>) {
        if let Some(BegunTurn { context, .. }) = self.dispatcher.leases.begin_turn(lease) {
            self.complete(&context, actions);
            self.dispatcher.settle(lease, Settled::Over);
        }
    }

    /// Completes an activity as a worker does, and settles its lease.
    fn finish(&mut self, lease: LeaseId) {
        if let Some(activity) = self.dispatcher.begin_activity(lease) {
            self.commit(activity);
            self.dispatcher.settle(lease, Settled::Over);
        }
    }

    fn commit(&mut self, activity: ActivityOut) -> Reply {
        self.apply(Command::CompleteActivity {
            key: activity.key,
            execution: activity.execution,
            seq: activity.seq,
            event: bytes::Bytes::from_static(b"\x08\x01"),
        })
    }
}

fn one_partition() -> PartitionCount {
    PartitionCount::new(1).expect("a power of two")
}

fn tokens() -> Tokens {
    Tokens::new(&[1; 32])
}

fn lease_of(claimed: &Claimed) -> LeaseId {
    let opened = tokens().open(one_partition(), HUB, claimed.kind(), claimed.token());
    opened.expect("a token of ours").1
}

fn instance_of(claimed: &Claimed) -> String {
    claimed.key().id.to_string()
}

fn complete() -> Action {
    Action::Complete {
        status: Status::Completed,
        result: None,
        failure: None,
    }
}

fn activity(name: &str) -> Action {
    Action::ScheduleTask {
        name: name.to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

#[test]
fn an_instance_has_one_leased_turn_and_the_next_one_after_its_commit() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(10, None);
    let turns = fixture.claim_turns(&stream);
    assert_eq!(turns.len(), 1);
    let event = bytes::Bytes::from_static(b"\x08\x01");
    fixture.apply(Command::RaiseEvent {
        key: Fixture::key("a"),
        event,
    });
    assert!(fixture.claim_turns(&stream).is_empty(), "one is leased");
    let context = fixture
        .dispatcher
        .leases
        .begin_turn(turns[0].0)
        .expect("leased")
        .context;
    assert_eq!(fixture.complete(&context, vec![]), Reply::Done);
    fixture.dispatcher.settle(turns[0].0, Settled::Over);
    assert_eq!(fixture.take_released(), [], "the commit ended it");
    assert_eq!(
        fixture.claim_turns(&stream).len(),
        1,
        "the event is a turn of its own"
    );
    assert_eq!(stream.state.out(), 1);
}

#[test]
fn trap_49_a_stream_never_has_more_than_its_limit() {
    let mut fixture = Fixture::new();
    for id in ["a", "b", "c"] {
        fixture.create(id, "A");
    }
    let stream = fixture.stream(2, None);
    assert_eq!(fixture.claim_turns(&stream).len(), 2);
    assert_eq!(stream.state.free(WorkKind::Orchestration), 0);
}

#[test]
fn trap_53_a_lost_stream_gives_everything_back_at_once_in_order() {
    let mut fixture = Fixture::new();
    for id in ["a", "b", "c"] {
        fixture.create(id, "A");
    }
    let first = fixture.stream(2, None);
    let old = fixture.claim_turns(&first);
    assert!(fixture.stream_lost(first.state.id).is_empty());
    assert_eq!(first.state.out(), 0);
    let second = fixture.stream(10, None);
    let again = fixture.claim_turns(&second);
    let ids: Vec<&str> = again.iter().map(|(_, id)| id.as_str()).collect();
    assert_eq!(ids, ["a", "b", "c"]);
    assert!(
        fixture.dispatcher.leases.begin_turn(old[0].0).is_none(),
        "the old token is stale"
    );
}

#[test]
fn a_completion_after_the_loss_counts_until_the_turn_is_leased_again() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let old = fixture.claim_turns(&first);
    fixture.stream_lost(first.state.id);
    let context = fixture
        .dispatcher
        .leases
        .begin_turn(old[0].0)
        .expect("not leased again yet")
        .context;
    assert_eq!(fixture.complete(&context, vec![activity("X")]), Reply::Done);
    fixture.dispatcher.settle(old[0].0, Settled::Over);
    let second = fixture.stream(10, None);
    assert!(fixture.claim_turns(&second).is_empty(), "it was committed");
    assert_eq!(fixture.claim(&second, WorkKind::Activity).len(), 1);
}

#[test]
fn parts_of_a_completion_outlive_the_stream_as_long_as_the_last_one_counts() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let (number, _) = fixture.claim_turns(&stream)[0];
    let part = |name: &str| TurnResponse {
        actions: vec![Decided {
            id: 1,
            action: activity(name),
        }],
        ..TurnResponse::default()
    };
    let buffered = fixture
        .dispatcher
        .leases
        .buffer_part(number, 0, part("X"), 1);
    buffered.expect("small");
    fixture.stream_lost(stream.state.id);
    let begun = fixture.dispatcher.leases.begin_turn(number);
    let whole = begun.expect("the item may still be completed").earlier;
    assert_eq!(whole.expect("kept").actions.len(), 1);
}

#[test]
fn a_turn_is_not_leased_again_while_its_completion_is_committed() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let turns = fixture.claim_turns(&first);
    fixture
        .dispatcher
        .leases
        .begin_turn(turns[0].0)
        .expect("leased");
    fixture.stream_lost(first.state.id);
    let second = fixture.stream(1, None);
    assert!(fixture.claim_turns(&second).is_empty());
    fixture.dispatcher.settle(turns[0].0, Settled::Unknown);
    assert_eq!(
        fixture.claim_turns(&second).len(),
        1,
        "it had no effect, so the turn is offered again"
    );
}

#[test]
fn a_terminated_instance_takes_its_turn_back_from_the_worker() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let turns = fixture.claim_turns(&stream);
    let context = fixture
        .dispatcher
        .leases
        .begin_turn(turns[0].0)
        .expect("leased")
        .context;
    fixture.apply(Command::Terminate {
        key: Fixture::key("a"),
        output: None,
        recurse: false,
    });
    assert_eq!(stream.state.out(), 0, "the slot is free again");
    assert_eq!(
        fixture.complete(&context, vec![activity("X")]),
        Reply::Stale
    );
    fixture.dispatcher.settle(turns[0].0, Settled::Over);
    assert_eq!(fixture.take_released(), []);
    fixture.assert_idle();
}

#[test]
fn trap_57_leases_are_found_without_a_token_if_only_one_can_be_meant() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(10, None);
    let turns = fixture.claim_turns(&stream);
    let key = Fixture::key("a");
    assert_eq!(fixture.leased_turn(&key), Some(turns[0].0));
    let context = fixture
        .dispatcher
        .leases
        .begin_turn(turns[0].0)
        .expect("leased")
        .context;
    fixture.complete(&context, vec![activity("X"), activity("Y")]);
    assert_eq!(fixture.leased_turn(&key), None);
    let activities = fixture.claim(&stream, WorkKind::Activity);
    assert_eq!(
        fixture.leased_activity(&key, 1),
        Some(lease_of(&activities[0]))
    );
    assert_eq!(fixture.leased_activity(&key, 3), None);
}

#[test]
fn trap_52_work_that_no_stream_takes_waits_and_blocks_nothing() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    fixture.create("b", "B");
    let only_b = Filters {
        orchestrations: vec![NameFilter {
            name: "B".to_owned(),
            versions: vec![],
        }],
        ..Filters::default()
    };
    let stream = fixture.stream(10, Some(only_b));
    let turns = fixture.claim_turns(&stream);
    assert_eq!(
        turns.iter().map(|(_, id)| id.as_str()).collect::<Vec<_>>(),
        ["b"]
    );
    assert_eq!(report::queued(&fixture.dispatcher), 1);
}

#[test]
fn losing_leadership_frees_every_slot() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    fixture.claim_turns(&stream);
    fixture.dispatcher.release_all(drop);
    assert_eq!(stream.state.out(), 0);
}

#[test]
fn a_stream_leaves_others_their_share() {
    let share = |free, streams, ready| Share::new(free, streams).of(ready);
    assert_eq!(share(100, 1, 20), 20);
    assert_eq!(share(100, 2, 20), 10);
    assert_eq!(share(3, 2, 20), 3);
    assert_eq!(share(100, 7, 20), 3);
    assert_eq!(share(100, 50, 1), 1);
}

#[test]
fn a_result_that_is_committed_after_its_caller_has_gone_ends_the_lease() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let stream = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&stream).remove(0);
    fixture.respond(lease, vec![activity("X")]);
    let lease = lease_of(&fixture.claim(&stream, WorkKind::Activity)[0]);
    let activity = fixture.dispatcher.begin_activity(lease).expect("leased");
    fixture.dispatcher.settle(lease, Settled::Unknown);
    assert_eq!(stream.state.out(), 1, "the lease stays");
    assert_eq!(fixture.commit(activity), Reply::Done);
    assert_eq!(stream.state.out(), 0);
    assert!(fixture.dispatcher.begin_activity(lease).is_none());
}

#[test]
fn a_lost_item_whose_completion_has_no_effect_is_queued_once() {
    let mut fixture = Fixture::new();
    fixture.create("a", "A");
    let first = fixture.stream(1, None);
    let (lease, _) = fixture.claim_turns(&first).remove(0);
    fixture.stream_lost(first.state.id);
    fixture
        .dispatcher
        .leases
        .begin_turn(lease)
        .expect("not leased again");
    fixture.dispatcher.settle(lease, Settled::Unknown);
    fixture.assert_consistent();
    assert_eq!(report::queued(&fixture.dispatcher), 1);
}
