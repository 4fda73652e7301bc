//! Tests that calls and results are decoded as they were encoded, and that invalid messages are rejected.

mod insight;

use std::any::Any;
use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::Arc;

use longhaul_dispatch::Load;
use longhaul_engine::horizon::{Horizon, HorizonReading, Setback};
use longhaul_engine::query::{
    EndedFilter, EntityQuery, EntityView, InstanceFilter, Span, StatusSet, TimePosition,
};
use longhaul_engine::rewind::Obstacle;
use longhaul_engine::search::{Direction, SearchPage};
use longhaul_engine::{Command, InstanceKey, InstanceView, Reply, RequestId, Status};
use longhaul_partition::{
    ComputedOutcome, HistoryPage, HistoryPosition, NeededBlobs, RunStart, WaitFor,
};
use longhaul_types::{ExecutionId, HubId, InstanceId, NodeId, Timestamp};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;
use proptest::{option, sample};

use super::*;
use crate::calls::blobs::{FindNeededBlobs, Tombstones};
use crate::calls::entities::{Entity, QueryEntities};
use crate::calls::history::{History, HistorySent};
use crate::calls::horizons::ReadHorizon;
use crate::calls::hubs::{Count, GetLoad, RemoveHub};
use crate::calls::instances::{Children, Inspect, View, Wait};
use crate::calls::propose::Propose;
use crate::calls::queries::{QueryEnded, QueryInstances, Search};
use crate::completions::{CompletionKind, CompletionResult, ForwardedCompletion};
use insight::{any_inspection, any_wanted};
use longhaul_engine::lineage::{Ancestry, Candidate, Candidates, ReplacedCandidates, Ties};

fn any_bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..20).prop_map(Bytes::from)
}

fn any_text() -> impl Strategy<Value = String> {
    "\\PC{0,12}"
}

fn any_id() -> impl Strategy<Value = InstanceId> {
    any_text().prop_map(|it| InstanceId::trusted(it.as_str()))
}

fn any_execution() -> impl Strategy<Value = ExecutionId> {
    any_text().prop_map(|it| ExecutionId::new(it.as_str()))
}

fn any_key() -> impl Strategy<Value = InstanceKey> {
    (any::<u32>(), any_id()).prop_map(|(hub, id)| InstanceKey::new(HubId(hub), id))
}

fn any_timestamp() -> impl Strategy<Value = Timestamp> {
    (any::<i64>(), 0..1_000_000_000_u32).prop_map(|(seconds, nanos)| Timestamp { seconds, nanos })
}

fn any_span() -> impl Strategy<Value = Span> {
    let end = || option::of(any_timestamp());
    (end(), end()).prop_map(|(from, to)| Span { from, to })
}

fn any_status() -> impl Strategy<Value = Status> {
    sample::select(StatusSet::ALL.iter().collect::<Vec<_>>())
}

fn any_statuses() -> impl Strategy<Value = StatusSet> {
    any::<u8>().prop_map(StatusSet::from_bits)
}

fn any_position() -> impl Strategy<Value = TimePosition> {
    (any_timestamp(), any_id()).prop_map(|(at, id)| TimePosition { at, id })
}

fn any_command() -> impl Strategy<Value = Command> {
    let event =
        (any_key(), any_bytes()).prop_map(|(key, event)| Command::RaiseEvent { key, event });
    (event, option::of(any::<u128>())).prop_map(|(command, request)| match request {
        Some(request) => Command::Once {
            request: RequestId(request),
            command: Box::new(command),
        },
        None => command,
    })
}

fn any_completion() -> impl Strategy<Value = ForwardedCompletion> {
    let kind = sample::select(vec![
        CompletionKind::Turn,
        CompletionKind::Activity,
        CompletionKind::Batch,
        CompletionKind::AbandonTurn,
        CompletionKind::AbandonActivity,
        CompletionKind::AbandonBatch,
        CompletionKind::ComputedTurn,
        CompletionKind::ComputedTurnKept,
        CompletionKind::ComputedBatch,
        CompletionKind::ComputedBatchKept,
        CompletionKind::ActivityEvent,
        CompletionKind::ReleaseTurn,
        CompletionKind::ReleaseBatch,
        CompletionKind::GoOnTurn,
        CompletionKind::GoOnBatch,
    ]);
    let worker = proptest::option::of("[a-z,0-9]{1,9}");
    (any::<u32>(), kind, any_bytes(), any::<bool>(), worker).prop_map(
        |(hub, kind, message, is_repeated, worker)| ForwardedCompletion {
            worker: worker.map(Into::into),
            hub: HubId(hub),
            kind,
            message,
            is_repeated,
        },
    )
}

fn any_view() -> impl Strategy<Value = InstanceView> {
    let payload = || option::of(any_bytes());
    let shared = || any_text().prop_map(|it| Arc::<str>::from(it.as_str()));
    let tags = btree_map(any_text(), any_text(), 0..3);
    let who = (any_key(), shared(), option::of(shared()), any_execution());
    let when = (
        any_timestamp(),
        any_timestamp(),
        option::of(any_timestamp()),
        option::of(any_timestamp()),
    );
    let what = (payload(), payload(), payload(), payload());
    let rest = (
        any_status(),
        option::of(tags),
        option::of(any_id()),
        option::of(any_ties()),
    );
    (who, when, what, rest).prop_map(|(who, when, what, rest)| InstanceView {
        key: who.0,
        name: who.1,
        version: who.2,
        execution: who.3,
        status: rest.0,
        created_at: when.0,
        updated_at: when.1,
        completed_at: when.2,
        scheduled_start: when.3,
        input: what.0,
        output: what.1,
        failure: what.2,
        custom_status: what.3,
        tags: rest.1.map(Arc::new),
        parent: rest.2,
        cancellation: rest.3.as_ref().and_then(|it| cancellation(it.activities)),
        ties: rest.3,
    })
}

fn any_ancestry() -> impl Strategy<Value = Ancestry> {
    prop_oneof![
        any_execution().prop_map(Ancestry::Origin),
        any_execution().prop_map(Ancestry::Execution),
    ]
}

fn any_ties() -> impl Strategy<Value = Ties> {
    let parts = (
        any_execution(),
        option::of(any_ancestry()),
        any::<(u64, u64, bool)>(),
    );
    parts.prop_map(
        |(origin, ancestry, (activities, open_children, holds_replaced))| Ties {
            origin,
            ancestry,
            activities,
            open_children,
            holds_replaced,
        },
    )
}

fn any_candidates() -> impl Strategy<Value = Candidates> {
    let candidate = any::<(bool, bool)>().prop_map(|(is_open, is_unresolved)| Candidate {
        is_open,
        is_unresolved,
    });
    let replaced = (
        any_execution(),
        any_id(),
        any_ancestry(),
        vec(any_id(), 0..3),
    );
    let replaced = replaced.prop_map(|(origin, parent, ancestry, children)| ReplacedCandidates {
        origin,
        parent,
        ancestry,
        children,
    });
    (btree_map(any_id(), candidate, 0..3), vec(replaced, 0..2))
        .prop_map(|(own, replaced)| Candidates { own, replaced })
}

fn any_entity() -> impl Strategy<Value = EntityView> {
    let parts = (
        any_id(),
        option::of(any_bytes()),
        any_timestamp(),
        any::<u32>(),
        option::of(any_id()),
    );
    parts.prop_map(|(id, state, modified_at, backlog, locked_by)| EntityView {
        id,
        state,
        modified_at,
        backlog,
        locked_by,
    })
}

fn any_obstacle() -> impl Strategy<Value = Obstacle> {
    prop_oneof![
        any_status().prop_map(Obstacle::NotFailed),
        any_status().prop_map(Obstacle::Open),
        Just(Obstacle::NeedsStep),
        Just(Obstacle::NeverRan),
        Just(Obstacle::NoSuchStep),
        any::<u32>().prop_map(|calls| Obstacle::NoSuchCall { calls }),
        Just(Obstacle::ExecutionChanged),
    ]
}

fn any_reply() -> impl Strategy<Value = Reply> {
    prop_oneof![
        Just(Reply::Done),
        Just(Reply::NotFound),
        any_status().prop_map(Reply::AlreadyExists),
        Just(Reply::ContradictoryReuse),
        Just(Reply::Stale),
        any_status().prop_map(Reply::NotEnded),
        any_status().prop_map(Reply::NotFailed),
        any_obstacle().prop_map(Reply::NotRewound),
        prop_oneof![
            any_status().prop_map(longhaul_engine::EventObstacle::Ended),
            Just(longhaul_engine::EventObstacle::OtherExecution),
            Just(longhaul_engine::EventObstacle::Full),
        ]
        .prop_map(Reply::NotRaised),
        Just(Reply::Rejected),
        (any::<u32>(), any::<u32>()).prop_map(|(count, live)| Reply::Purged { count, live }),
        any::<u64>().prop_map(|through| Reply::Received { through }),
    ]
}

fn any_page() -> impl Strategy<Value = HistoryPage> {
    let parts = (
        any_execution(),
        any::<u64>(),
        vec(any_bytes(), 0..3),
        any::<bool>(),
        any_run_start(),
        any::<u64>(),
    );
    parts.prop_map(
        |(execution, offset, runs, has_more, next_run, history_bytes)| HistoryPage {
            execution,
            offset,
            runs,
            has_more,
            next_run,
            history_bytes,
        },
    )
}

fn any_run_start() -> impl Strategy<Value = RunStart> {
    any::<(u32, u64)>().prop_map(|(number, offset)| RunStart { number, offset })
}

fn any_failure() -> impl Strategy<Value = Failure> {
    let why = || any_text().prop_map(Cow::<'static, str>::from);
    let leader = option::of((1..u64::MAX).prop_map(NodeId));
    prop_oneof![
        leader.prop_map(|leader| Failure::NotLeader { leader }),
        why().prop_map(Failure::Unavailable),
        Just(Failure::Overloaded),
        why().prop_map(Failure::NoRoom),
        Just(Failure::Outdated),
        (any::<usize>(), any::<usize>()).prop_map(|(pending, max)| Failure::Full { pending, max }),
        (why(), any::<bool>()).prop_map(|(disk, waits)| Failure::DiskFull { disk, waits }),
        why().prop_map(Failure::Unknown),
        why().prop_map(Failure::Fault),
    ]
}

fn any_completion_result() -> impl Strategy<Value = CompletionResult> {
    prop_oneof![
        Just(CompletionResult::Nothing),
        Just(CompletionResult::Late),
        any::<u64>()
            .prop_map(|call| CompletionResult::Computed(ComputedOutcome::Committed { call })),
        Just(CompletionResult::Computed(ComputedOutcome::Unknown)),
        any_text().prop_map(|why| CompletionResult::Computed(ComputedOutcome::Rejected(why))),
        vec(any_bytes(), 0..3).prop_map(CompletionResult::Next),
    ]
}

fn any_load() -> impl Strategy<Value = Load> {
    any::<[[u64; 3]; 3]>().prop_map(|[pending, active, oldest_secs]| Load {
        pending,
        active,
        oldest_secs,
    })
}

fn any_hub() -> impl Strategy<Value = HubId> {
    any::<u32>().prop_map(HubId)
}

/// Decodes a request as a call of one kind.
fn decode_as<C: Call>(request: Bytes) -> Option<(Target, C)> {
    let (partition, call) = decode_request(request).ok()?;
    Some((partition, *(call as Box<dyn Any>).downcast().ok()?))
}

/// Checks that calls, replies and failures are decoded as they were encoded, and that any bytes are decoded or rejected.
fn check<C>(calls: impl Strategy<Value = C>, replies: impl Strategy<Value = C::Reply>)
where
    C: Call + Debug + PartialEq,
    C::Reply: Clone + Debug + PartialEq,
{
    let results = proptest::result::maybe_ok_weighted(0.8, replies, any_failure());
    let noise = vec(any::<u8>(), 0..60).prop_map(Bytes::from);
    proptest!(|(kind: u8, id: u16, call in calls, result in results, noise in noise)| {
        let target = Target { id: PartitionId(id), halvings: kind.checked_sub(1) };
        let mut request = encode_request(kind, target, call.encode());
        prop_assert_eq!(request.split_to(1)[0], kind);
        prop_assert_eq!(decode_as(request), Some((target, call)));
        if let Some((id, call)) = decode_as::<C>(noise.clone()) {
            let again = encode_request(0, id, call.encode()).slice(1..);
            prop_assert_eq!(decode_as(again), Some((id, call)));
        }
        for result in [result].into_iter().chain(decode_response::<C>(noise).ok()) {
            let response = encode_response(result.clone().map(C::encode_reply));
            prop_assert_eq!(decode_response::<C>(response), Ok(result));
        }
    });
}

#[test]
fn commands_and_completions_are_decoded_as_encoded() {
    check(any_command().prop_map(Propose), any_reply());
    check(any_completion(), any_completion_result());
}

#[test]
fn reads_of_one_instance_are_decoded_as_encoded() {
    check(any_key().prop_map(View), option::of(any_view()));
    let until = sample::select(vec![WaitFor::Begun, WaitFor::Ended]);
    check(
        (any_key(), until).prop_map(|(key, until)| Wait { key, until }),
        any_view(),
    );
    check(any_key().prop_map(Children), any_candidates());
    check(any_key().prop_map(Inspect), option::of(any_inspection()));
    let known =
        (any_execution(), any::<u64>(), any_run_start()).prop_map(|(execution, bytes, run)| {
            HistoryPosition {
                execution,
                bytes,
                run,
            }
        });
    let history = (any_key(), any::<Option<u32>>(), option::of(known))
        .prop_map(|(key, rewind, known)| History { key, rewind, known });
    check(history, option::of(any_page()));
    check(any_key().prop_map(HistorySent), Just(()));
}

#[test]
fn reads_of_entities_are_decoded_as_encoded() {
    let entity = (any_key(), any::<bool>()).prop_map(|(key, transient)| Entity { key, transient });
    check(entity, option::of(any_entity()));
    let query = (any_hub(), any_text(), any_span(), any::<bool>());
    let query = query.prop_map(|(hub, id_prefix, modified, transient)| EntityQuery {
        hub,
        id_prefix,
        modified,
        transient,
    });
    let call = (query, option::of(any_id()), any::<usize>());
    let call = call.prop_map(|(query, after, limit)| QueryEntities {
        query,
        after,
        limit,
    });
    check(call, vec(any_entity(), 0..3));
}

#[test]
fn queries_are_decoded_as_encoded() {
    let page = || (option::of(any_position()), any::<usize>());
    let filter = (any_hub(), any_statuses(), any_span(), any_text());
    let filter = filter.prop_map(|(hub, statuses, created, id_prefix)| InstanceFilter {
        hub,
        statuses,
        created,
        id_prefix,
    });
    let call = (filter, page()).prop_map(|(filter, (after, limit))| QueryInstances {
        filter,
        after,
        limit,
    });
    check(call, vec(any_view(), 0..3));
    let filter = (any_hub(), any_statuses(), any_span());
    let filter = filter.prop_map(|(hub, statuses, completed)| EndedFilter {
        hub,
        statuses,
        completed,
    });
    let call = (filter, page()).prop_map(|(filter, (after, limit))| QueryEnded {
        filter,
        after,
        limit,
    });
    check(call, vec(any_position(), 0..3));
    let direction = sample::select(vec![Direction::Forwards, Direction::Backwards]);
    let call = (any_wanted(), direction, page());
    let call = call.prop_map(|(search, direction, (beyond, limit))| Search {
        search,
        direction,
        beyond,
        limit,
    });
    let found = (vec(any_view(), 0..3), option::of(any_position()));
    check(
        call,
        found.prop_map(|(found, reached)| SearchPage { found, reached }),
    );
}

#[test]
fn calls_about_a_task_hub_are_decoded_as_encoded() {
    check(
        any_hub().prop_map(Count),
        btree_map(any_status(), any::<u64>(), 0..4),
    );
    check(any_hub().prop_map(GetLoad), any_load());
    check(any_hub().prop_map(RemoveHub), Just(()));
    let call = (any_hub(), any::<usize>()).prop_map(|(hub, limit)| Tombstones { hub, limit });
    check(call, Just(vec![]));
    let references = || btree_set(any_text().prop_map(Arc::<str>::from), 0..3);
    let call = (any_hub(), references(), vec(any_id(), 0..3));
    let call = call.prop_map(|(hub, references, sharers)| FindNeededBlobs {
        hub,
        references,
        sharers,
    });
    let needed =
        (references(), references()).prop_map(|(kept, in_use)| NeededBlobs { kept, in_use });
    check(call, needed);
}

#[test]
fn horizons_are_decoded_as_encoded() {
    let parts = (option::of(any_timestamp()), any::<u32>(), any_timestamp());
    let reading = parts.prop_map(|(closed, era, real)| {
        let horizon = closed.map_or_else(Horizon::default, |to| Horizon {
            closed,
            era,
            setbacks: vec![Setback { era, to }],
        });
        HorizonReading { horizon, real }
    });
    check(Just(ReadHorizon), vec(reading, 0..3));
}

#[test]
fn the_reply_to_another_call_is_rejected() {
    let response = encode_response(Ok(RemoveHub::encode_reply(())));
    assert_eq!(
        decode_response::<Count>(response),
        Err(Malformed::Missing("Counts"))
    );
}

#[test]
fn payloads_are_slices_of_the_message() {
    let event = Bytes::from(vec![b'e'; 1_000]);
    let call = Propose(Command::RaiseEvent {
        key: InstanceKey::new(HubId(1), InstanceId::trusted("a")),
        event,
    });
    let request = encode_request(
        0,
        Target {
            id: PartitionId(0),
            halvings: None,
        },
        call.encode(),
    )
    .slice(1..);
    let arrived = request.as_ptr_range();
    let Some((_, Propose(Command::RaiseEvent { event, .. }))) = decode_as(request.clone()) else {
        panic!("an event arrives");
    };
    assert!(arrived.contains(&event.as_ptr()));
}

#[test]
fn missing_and_invalid_fields_are_rejected() {
    let decoded = |operation| {
        let request = wire::Request {
            halvings: 0,
            any_range: false,
            partition: 0,
            operation,
        };
        decode_request(request.encode_to_vec().into()).map(drop)
    };
    assert_eq!(decoded(None), Err(Malformed::Missing("operation")));
    let completion = wire::request::WorkerAnswer {
        worker: String::new(),
        hub: 1,
        kind: 0,
        encoded_message: Bytes::new(),
        is_repeated: false,
    };
    assert_eq!(
        decoded(Some(wire::request::Operation::Answer(completion))),
        Err(Malformed::Value("kind of completion"))
    );
    let request = wire::Request {
        halvings: 0,
        any_range: false,
        partition: 1 << 16,
        operation: None,
    };
    assert_eq!(
        decode_request(request.encode_to_vec().into()).map(drop),
        Err(Malformed::Value("partition"))
    );
    assert_eq!(
        decode_response::<Count>(Bytes::new()),
        Err(Malformed::Missing("outcome"))
    );
}

/// Returns a cancellation, or none, depending on a random number.
fn cancellation(number: u64) -> Option<longhaul_engine::cancel::CancellationView> {
    use longhaul_engine::cancel::{CancellationView, Phase};
    let phases = [Phase::Stopping, Phase::Ignored, Phase::Finished];
    Some(CancellationView {
        requested_at: longhaul_types::Timestamp::EPOCH,
        reason: number.is_multiple_of(3).then(|| number.to_string().into()),
        caller: number.is_multiple_of(5).then(|| "ada".into()),
        phase: *phases.get((number % 4) as usize)?,
    })
}
