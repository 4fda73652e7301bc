//! Tests which committed turns count as abandoned, and how a new leader reads its work.

use std::time::Duration;

use longhaul_dispatch::{LeaderTerm, RedeliveryPolicy, Tokens, report};
use longhaul_engine::command::{CreateInstance, ReusePolicy, Undo};
use longhaul_engine::history::event;
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{Status, apply};
use longhaul_storage::{MemStore, PartitionTables, Store};
use longhaul_types::{ExecutionId, FeatureLevel, InstanceId, PartitionCount};

use super::*;

const NOW: Timestamp = Timestamp::EPOCH;

fn key() -> InstanceKey {
    InstanceKey::new(HubId(1), InstanceId::trusted("order-1"))
}

fn fresh(number: u128) -> ExecutionId {
    ExecutionId::from_random(number.to_be_bytes())
}

fn do_it(tables: &mut PartitionTables, command: Command) {
    let outcome = apply(tables, NOW, command).expect("memory does not fail");
    assert_eq!(outcome.reply, Reply::Done);
}

/// Returns the completion of the next turn, of which the worker consumes `taken` events.
fn turn_completion(tables: &mut PartitionTables, taken: u32, actions: Vec<Decided>) -> Command {
    let turn = dispatch::take_turn(tables, &key(), NOW, false).expect("memory does not fail");
    let response = TurnResponse {
        actions,
        events_processed: Some(taken),
        ..TurnResponse::default()
    };
    let context = turn.expect("a turn is ready").context;
    let turn = decide(&context, response, NOW, &mut || {
        unreachable!("nothing starts")
    });
    Command::CompleteTurn(Box::new(turn))
}

/// Returns tables with an instance whose first turn is ready and unwritten.
fn created() -> PartitionTables {
    created_at(FeatureLevel::CURRENT)
}

fn created_at(level: FeatureLevel) -> PartitionTables {
    let count = PartitionCount::new(1).expect("a power of two");
    let state = PartitionState {
        level,
        ..PartitionState::new(PartitionId(0), count)
    };
    let rows = MemStore::new().partition(state.id).expect("memory");
    let mut tables = PartitionTables::open(rows, state, usize::MAX).expect("memory");
    tables.write_through().expect("memory");
    create(&mut tables, key());
    tables
}

fn create(tables: &mut PartitionTables, key: InstanceKey) {
    let creation = Creation {
        execution: fresh(1),
        name: "Job".into(),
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
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    };
    do_it(tables, Command::CreateInstance(Box::new(create)));
}

fn failed() -> PartitionTables {
    let mut tables = created();
    let end = Decided {
        id: 1,
        action: Action::Complete {
            status: Status::Failed,
            result: None,
            failure: None,
        },
    };
    let turn = turn_completion(&mut tables, 1, vec![end]);
    do_it(&mut tables, turn);
    tables
}

fn raise(tables: &mut PartitionTables) {
    let event = event::event_raised(NOW, "Go", None);
    do_it(tables, Command::RaiseEvent { key: key(), event });
}

#[test]
fn the_first_turn_after_a_rewind_is_not_idle_the_next_one_that_takes_nothing_is() {
    let mut tables = failed();
    let rewind = Command::Rewind {
        key: key(),
        execution: fresh(2),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    do_it(&mut tables, rewind);
    let first = turn_completion(&mut tables, 0, Vec::new());
    raise(&mut tables);
    let target = CommandTarget::of(&first)
        .before(&mut tables)
        .expect("readable");
    assert!(matches!(target, CommandTarget::Turn(it) if it == key()));
    do_it(&mut tables, first);

    let second = turn_completion(&mut tables, 0, Vec::new());
    let target = CommandTarget::of(&second)
        .before(&mut tables)
        .expect("readable");
    assert!(matches!(target, CommandTarget::IdleTurn(it) if it == key()));
}

fn new_leader(tables: &mut PartitionTables, now: Now) -> Leader {
    let leader_term = LeaderTerm {
        began_at: now.at,
        ..LeaderTerm::of_whole(1)
    };
    let dispatcher = Dispatcher::new(
        leader_term,
        Tokens::new(&[1; 32]),
        RedeliveryPolicy::default(),
    );
    let leader = Leader::new(
        1,
        dispatcher,
        (
            &crate::Budget::new(usize::MAX),
            WaitingLimits::new(usize::MAX, &crate::Config::default()),
        ),
        tables,
        EarlierLeases::None,
        now,
        &mut Notifications::default(),
    );
    leader.expect("readable")
}

fn read_page(leader: &mut Leader, tables: &mut PartitionTables, now: Now) -> bool {
    let read = leader.read_next_page(tables, 2, now, &mut Notifications::default());
    read.expect("readable");
    leader.attention_view().is_reading()
}

/// Applies a command, and lets the leader follow it.
fn commit(leader: &mut Leader, tables: &mut PartitionTables, command: Command) {
    let target = CommandTarget::of(&command);
    let outcome = apply(tables, NOW, command).expect("memory does not fail");
    let notifications = &mut Notifications::default();
    let observed = leader.observe(
        tables,
        &target,
        &outcome.reply,
        outcome.effects,
        NOW.into(),
        notifications,
    );
    observed.expect("readable");
}

#[test]
fn a_new_leader_knows_since_when_work_has_waited() {
    let mut tables = created();
    let later = Now::from(NOW + Duration::from_secs(720));
    let mut leader = new_leader(&mut tables, later);
    assert!(!read_page(&mut leader, &mut tables, later));
    let backlog = report::backlog(&leader.dispatcher, None);
    assert_eq!(backlog[0].oldest, Some((NOW, key().id)));
}

#[test]
fn a_new_leader_serves_before_it_has_read_everything_and_offers_each_turn_once() {
    let mut tables = created();
    for id in ["a", "b", "c", "d"] {
        create(
            &mut tables,
            InstanceKey::new(HubId(1), InstanceId::trusted(id)),
        );
    }
    let mut leader = new_leader(&mut tables, NOW.into());
    assert!(read_page(&mut leader, &mut tables, NOW.into()));
    assert_eq!(report::queued(&leader.dispatcher), 2);
    let event = event::event_raised(NOW, "Go", None);
    commit(
        &mut leader,
        &mut tables,
        Command::RaiseEvent { key: key(), event },
    );
    assert_eq!(report::queued(&leader.dispatcher), 3);
    while read_page(&mut leader, &mut tables, NOW.into()) {}
    assert_eq!(report::queued(&leader.dispatcher), 5);
}

#[test]
fn a_new_timer_does_not_fire_before_an_earlier_one_that_is_not_indexed_yet() {
    let at = |seconds| NOW + Duration::from_secs(seconds);
    let timer = |id, seconds| {
        let action = Action::CreateTimer {
            fire_at: at(seconds),
        };
        vec![Decided { id, action }]
    };
    let mut tables = created_at(FeatureLevel::V0_3);
    create(
        &mut tables,
        InstanceKey::new(HubId(1), InstanceId::trusted("a")),
    );
    let first = turn_completion(&mut tables, 1, timer(1, 5));
    do_it(&mut tables, first);
    raise(&mut tables);
    tables.write_through().expect("memory");
    do_it(
        &mut tables,
        Command::RaiseFeatureLevel(FeatureLevel::BASELINE),
    );
    tables.limit_index_upkeep(1);
    tables.write_through().expect("memory");
    let mut leader = new_leader(&mut tables, NOW.into());
    assert_eq!(leader.timer_count(), 0, "only \"a\" is indexed");
    let second = turn_completion(&mut tables, 1, timer(2, 9));
    commit(&mut leader, &mut tables, second);
    let due = leader.timers.take_due(at(9).into(), 10);
    assert!(
        matches!(due[..], [Alarm::Fire(_, first), Alarm::Fire(_, second)] if [first, second] == [at(5), at(9)]),
        "{due:?}"
    );
}
