//! Strategies for property tests, which generate values of each recorded type.

mod cancellation;
mod commands;
mod lineage;

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
pub(crate) use commands::any_batch;
use commands::any_dialect;
use longhaul_engine::FeatureLevel;
use longhaul_engine::command::Undo;
use longhaul_engine::entity::{
    Caller, CriticalSection, Entity, FailureCount, Failures, LockRequest, Operation, Queued,
    RecentRequest, Scheduled,
};
use longhaul_engine::history::History;
use longhaul_engine::horizon::{Horizon, Setback};
use longhaul_engine::instance::{
    Activity, Child, Dialect, Handover, Hold, InboxKind, InboxMessage, Instance, ParentLink,
    ResultKey, SectionLocks, Status, Tags, Timer, Withdrawn,
};
use longhaul_engine::key::InstanceKey;
use longhaul_engine::lists::queue::{Counts, Spilled};
use longhaul_engine::lists::{Map, Queue};
use longhaul_engine::message::{
    CheckedCall, ChildEnd, Creation, Message, MessageBody, RewindChild,
};
use longhaul_engine::removed::{RewindRecord, Rewinds};
use longhaul_engine::requests::{Purged, RecentRequests, RequestId};
use longhaul_engine::seal::Seal;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::upload::{BaseMark, UploadMark};
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::{InstanceCounts, PartitionRow, Position};

/// Generates texts of few characters, so that keys collide and are prefixes of each other. The characters include those
/// that need escaping.
fn any_text() -> impl Strategy<Value = Arc<str>> {
    vec(
        select(vec!['\0', '\u{1}', 'a', 'b', '@', 'ü', '\u{10FFFF}']),
        0..5,
    )
    .prop_map(|chars| String::from_iter(chars).into())
}

fn any_bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..12).prop_map(Bytes::from)
}

fn payload() -> impl Strategy<Value = Option<Bytes>> {
    option::of(any_bytes())
}

fn version() -> impl Strategy<Value = Option<Arc<str>>> {
    option::of(any_text())
}

pub(crate) fn any_instance_id() -> impl Strategy<Value = InstanceId> {
    any_text().prop_map(InstanceId::trusted)
}

pub(crate) fn any_execution() -> impl Strategy<Value = ExecutionId> {
    any_text().prop_map(ExecutionId::new)
}

pub(crate) fn any_instance_key() -> impl Strategy<Value = InstanceKey> {
    (any::<u32>(), any_instance_id()).prop_map(|(hub, id)| InstanceKey::new(HubId(hub), id))
}

pub(crate) fn any_timestamp() -> impl Strategy<Value = Timestamp> {
    (any::<i64>(), 0..1_000_000_000_u32).prop_map(|(seconds, nanos)| Timestamp { seconds, nanos })
}

pub(crate) fn any_status() -> impl Strategy<Value = Status> {
    select((0..8).filter_map(Status::from_wire).collect::<Vec<_>>())
}

fn any_tags() -> impl Strategy<Value = Option<Arc<Tags>>> {
    let tag = (any_text(), any_text());
    let tags = vec(tag, 0..3).prop_map(|tags| {
        let tags = tags
            .into_iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        Arc::new(tags.collect())
    });
    option::of(tags)
}

fn any_parent() -> impl Strategy<Value = Option<Arc<ParentLink>>> {
    let parts = (
        any_instance_id(),
        any_execution(),
        any::<i32>(),
        any::<u64>(),
        any_bytes(),
        option::of("[a-z]{0,2}"),
    );
    option::of(
        parts.prop_map(|(instance, execution, task_id, seq, info, origin)| {
            Arc::new(ParentLink {
                origin: origin.map(|it| match it.is_empty() {
                    true => execution.clone(),
                    false => ExecutionId::new(it),
                }),
                instance,
                execution,
                task_id,
                seq,
                info,
            })
        }),
    )
}

prop_compose! {
    fn any_creation()(
        (execution, name, version, input) in (any_execution(), any_text(), version(), payload()),
        scheduled_start in option::of(any_timestamp()),
        (tags, parent, parent_trace) in (any_tags(), any_parent(), payload()),
        request_fingerprint in any::<u64>(),
    ) -> Creation {
        Creation {
            execution, name, version, input, scheduled_start, tags, parent, parent_trace,
            request_fingerprint,
        }
    }
}

fn any_inbox_message() -> impl Strategy<Value = InboxMessage> {
    let kind = prop_oneof![
        Just(InboxKind::Other),
        Just(InboxKind::Started),
        any::<bool>().prop_map(|recurse| InboxKind::Terminated { recurse }),
        Just(InboxKind::Suspended),
        Just(InboxKind::Resumed),
        any_timestamp().prop_map(|fire_at| InboxKind::TimerFired { fire_at }),
    ];
    (kind, option::of(any_execution()), any_bytes()).prop_map(|(kind, execution, event)| {
        InboxMessage {
            kind,
            execution,
            event,
        }
    })
}

prop_compose! {
    fn any_activity()(
        (task_id, name, version) in (any::<i32>(), any_text(), version()),
        (execution, rewound_to) in (any_execution(), option::of(any_execution())),
        (event, scheduled_at) in (any_bytes(), any_timestamp()),
    ) -> Activity {
        let awaited_by = rewound_to.unwrap_or_else(|| execution.clone());
        Activity { task_id, name, version, execution, awaited_by, event, scheduled_at }
    }
}

fn any_timer() -> impl Strategy<Value = Timer> {
    (any::<i32>(), any_timestamp()).prop_map(|(timer_id, fire_at)| Timer { timer_id, fire_at })
}

fn any_child() -> impl Strategy<Value = Child> {
    (any::<i32>(), any_instance_id()).prop_map(|(task_id, instance)| Child { task_id, instance })
}

fn any_locks() -> impl Strategy<Value = SectionLocks> {
    let hold = select(vec![
        Hold::Wanted,
        Hold::Granted,
        Hold::Regained,
        Hold::Postponed,
    ]);
    (vec(any_instance_id(), 0..3), hold)
        .prop_map(|(entities, hold)| SectionLocks { entities, hold })
}

fn map_of<T: Debug>(entry: impl Strategy<Value = T>) -> impl Strategy<Value = Map<T>> {
    let spilled = prop_oneof![Just(0), 1..1_000_u64];
    (btree_map(any::<u64>(), entry, 0..3), spilled)
        .prop_map(|(inline, spilled)| Map { inline, spilled })
}

fn queue_of<T: Debug>(entry: impl Strategy<Value = T>) -> impl Strategy<Value = Queue<T>> {
    let spilled = (any::<u32>(), any::<[u8; 6]>()).prop_map(|(first, counts)| {
        let [
            events,
            results,
            suspensions,
            resumptions,
            terminations,
            locks,
        ] = counts.map(u64::from);
        let all = 1 + events + results + suspensions + resumptions + terminations + locks;
        let counts = Counts {
            all,
            events,
            results,
            suspensions,
            resumptions,
            terminations,
            locks,
        };
        let rows = first.into()..u64::from(first) + all;
        Box::new(Spilled { rows, counts })
    });
    (vec(entry, 0..3), option::of(spilled)).prop_map(|(head, spilled)| Queue {
        spilled: spilled.filter(|_| !head.is_empty()),
        head: head.into(),
    })
}

fn any_level() -> impl Strategy<Value = FeatureLevel> {
    select(vec![
        FeatureLevel::V0_2,
        FeatureLevel::V0_3,
        FeatureLevel::V0_4,
        FeatureLevel::V0_5,
        FeatureLevel::V0_6,
    ])
}

fn any_rewinds() -> impl Strategy<Value = Arc<Rewinds>> {
    let numbers = any::<(u32, u32, u64, u64, u64)>();
    let record = (any_timestamp(), any_execution(), any_status(), numbers).prop_map(
        |(at, execution, status, (number, runs, events, bytes, dropped_events))| RewindRecord {
            number,
            at,
            execution,
            status,
            runs,
            events,
            bytes,
            dropped_events,
        },
    );
    (any::<u32>(), vec(record, 0..3)).prop_map(|(count, kept)| Arc::new(Rewinds { count, kept }))
}

fn any_history() -> impl Strategy<Value = History> {
    (
        any::<u32>(),
        any::<u64>(),
        any::<u64>(),
        vec(any_bytes(), 0..3),
        proptest::option::of(any_execution()),
    )
        .prop_map(|(sealed, events, bytes, tail, rows)| History {
            rows,
            sealed,
            events,
            bytes,
            tail,
        })
}

prop_compose! {
    pub(crate) fn any_instance()(
        (name, version, execution, status) in
            (any_text(), version(), any_execution(), any_status()),
        (turns, last_seq, request_fingerprint) in any::<(u64, u64, u64)>(),
        (created_at, updated_at) in (any_timestamp(), any_timestamp()),
        (completed_at, scheduled_start, turn_started_at) in
            (option::of(any_timestamp()), option::of(any_timestamp()), option::of(any_timestamp())),
        (input, output, failure, custom_status, parent_trace, trace) in
            (payload(), payload(), payload(), payload(), payload(), payload()),
        custom_status_inherited in any::<bool>(),
        (tags, parent) in (any_tags(), any_parent()),
        inbox in queue_of(any_inbox_message()),
        activities in map_of(any_activity()),
        timers in map_of(any_timer()),
        (children, lineage, cancellation) in
            (map_of(any_child()), option::of(lineage::any_lineage()), option::of(cancellation::any_cancellation())),
        (locks, handover) in (btree_map(any_text(), any_locks(), 0..3), option::of(any_handover())),
        (history, rewinds, rewound, replay_pending) in
            (any_history(), option::of(any_rewinds()), any::<bool>(), any::<bool>()),
        (last_response_id, dialect, (kept, bytes, dropped)) in (any::<u64>(), any_dialect(), any::<(u64, u64, u64)>()),
    ) -> Instance {
        Instance {
            name, version, execution, status, turns, last_seq, created_at, updated_at,
            completed_at, scheduled_start, turn_started_at, input, output, failure, custom_status,
            custom_status_inherited, tags, parent, parent_trace, trace, request_fingerprint,
            inbox, activities, timers, children, locks, history, rewinds, rewound, replay_pending,
            last_response_id, dialect, handover, lineage, cancellation,
            late_events: longhaul_engine::LateEvents { kept, bytes, dropped },
        }
    }
}

fn any_caller() -> impl Strategy<Value = Caller> {
    (any_instance_id(), any_execution()).prop_map(|(instance, execution)| Caller {
        instance,
        execution,
    })
}

fn any_operation() -> impl Strategy<Value = Operation> {
    (option::of(any_caller()), any_text(), any_bytes()).prop_map(|(caller, request_id, event)| {
        Operation {
            caller,
            request_id,
            event,
        }
    })
}

fn any_section() -> impl Strategy<Value = Arc<CriticalSection>> {
    (any_text(), any_caller(), vec(any_instance_id(), 0..3)).prop_map(|(id, owner, entities)| {
        Arc::new(CriticalSection {
            id,
            owner: owner.instance,
            execution: owner.execution,
            entities,
        })
    })
}

fn any_lock_request() -> impl Strategy<Value = LockRequest> {
    (any_section(), any::<u32>()).prop_map(|(section, position)| LockRequest { section, position })
}

fn any_queued() -> impl Strategy<Value = Queued> {
    prop_oneof![
        any_operation().prop_map(Queued::Operation),
        any_lock_request().prop_map(Queued::Lock),
    ]
}

fn any_scheduled() -> impl Strategy<Value = Scheduled> {
    (any_timestamp(), any_operation(), option::of(any_caller())).prop_map(
        |(due, operation, sender)| Scheduled {
            due,
            operation,
            sender,
        },
    )
}

fn any_recent() -> impl Strategy<Value = RecentRequest> {
    (any_timestamp(), any_text()).prop_map(|(at, request_id)| RecentRequest { at, request_id })
}

fn any_failures() -> impl Strategy<Value = Failures> {
    let count = || {
        let parts = (any::<u64>(), any_timestamp(), any_text(), any_bytes());
        option::of(parts.prop_map(|(count, at, operation, details)| {
            Box::new(FailureCount {
                count,
                at,
                operation,
                details,
            })
        }))
    };
    (count(), count()).prop_map(|(failed, dropped)| Failures { failed, dropped })
}

prop_compose! {
    pub(crate) fn any_entity()(
        state in payload(),
        (created_at, modified_at) in (any_timestamp(), option::of(any_timestamp())),
        (batches, last_seq, last_response_id) in any::<(u64, u64, u64)>(),
        lock in option::of(any_section()),
        owner_lane in queue_of(any_operation()),
        queue in queue_of(any_queued()),
        scheduled in map_of(any_scheduled()),
        recent in vec(any_recent(), 0..3),
        failures in any_failures(),
    ) -> Entity {
        Entity {
            state, created_at, modified_at, batches, last_seq, lock, owner_lane,
            queue, scheduled, recent: recent.into(), last_response_id, failures,
        }
    }
}

fn any_rewind_child() -> impl Strategy<Value = RewindChild> {
    let rest = (
        any_execution(),
        any::<Option<i32>>(),
        any::<(bool, bool, bool)>(),
        any_undo(),
    );
    (payload(), any_creation(), rest).prop_map(
        |(reason, creation, (previous, previous_task_id, (failed, reopen, drops), undo))| {
            RewindChild {
                reason,
                creation,
                previous,
                previous_task_id,
                failed,
                undo,
                reopen,
                drop_kept_events: drops,
            }
        },
    )
}

fn any_checked_call() -> impl Strategy<Value = Box<CheckedCall>> {
    let parts = (
        any_instance_id(),
        any_operation(),
        option::of(any_timestamp()),
    );
    parts.prop_map(|(entity, operation, due)| {
        Box::new(CheckedCall {
            entity,
            operation,
            due,
        })
    })
}

fn any_handover() -> impl Strategy<Value = Box<Handover>> {
    let key = prop_oneof![
        any::<i32>().prop_map(ResultKey::Activity),
        any_text().prop_map(ResultKey::Call),
    ];
    let withdrawn = (
        any_execution(),
        option::of(key),
        any_bytes(),
        payload(),
        any::<bool>(),
    );
    let withdrawn = withdrawn.prop_map(
        |(execution, awaits, event, result, follows_termination)| Withdrawn {
            execution,
            awaits,
            event,
            result,
            follows_termination,
        },
    );
    (vec(any_text(), 0..3), vec(withdrawn, 0..3)).prop_map(|(calls, withdrawn)| {
        Box::new(Handover {
            unchecked_calls: calls.into_iter().collect(),
            withdrawn,
        })
    })
}

fn any_undo() -> impl Strategy<Value = Undo> {
    prop_oneof![Just(Undo::EveryFailure), Just(Undo::UnhandledFailures)]
}

pub(crate) fn any_message() -> impl Strategy<Value = Message> {
    let end = prop_oneof![
        payload().prop_map(ChildEnd::Completed),
        any_bytes().prop_map(ChildEnd::Failed),
    ];
    let child_of = option::of((any_instance_id(), any_execution(), any::<u64>()));
    let body = prop_oneof![
        any_creation().prop_map(|creation| MessageBody::Start(Box::new(creation))),
        any_bytes().prop_map(MessageBody::Event),
        (any_execution(), any::<u64>(), end).prop_map(|(execution, seq, end)| {
            MessageBody::ChildEnded {
                execution,
                seq,
                end,
            }
        }),
        (payload(), any::<(bool, bool)>(), child_of).prop_map(
            |(output, (recurse, at_once), only_child_of)| {
                MessageBody::Terminate {
                    output,
                    recurse,
                    only_child_of,
                    at_once,
                }
            }
        ),
        any_rewind_child().prop_map(|child| MessageBody::Rewind(Box::new(child))),
        (
            any_operation(),
            option::of(any_caller()),
            option::of(any_timestamp())
        )
            .prop_map(|(operation, sender, due)| MessageBody::Operation {
                operation,
                sender,
                due
            }),
        any_lock_request().prop_map(MessageBody::Lock),
        (any_text(), any_caller())
            .prop_map(|(section, owner)| MessageBody::Unlock { section, owner }),
        (any_execution(), any_bytes())
            .prop_map(|(execution, event)| MessageBody::OperationResult { execution, event }),
        any_section().prop_map(MessageBody::LockGranted),
        lineage::any_report().prop_map(MessageBody::ChildReport),
        (
            cancellation::any_request(),
            any_instance_key(),
            any_execution(),
            any::<u64>()
        )
            .prop_map(|(request, key, execution, seq)| MessageBody::Cancel {
                request,
                child_of: (key.id, execution, seq)
            }),
        any_instance_key().prop_map(|key| MessageBody::CheckInstance { entity: key.id }),
        (any_checked_call(), any::<Option<bool>>()).prop_map(|(call, reply)| match reply {
            None => MessageBody::CheckCall(call),
            Some(is_pending) => MessageBody::CallChecked { call, is_pending },
        }),
    ];
    (any_instance_key(), body).prop_map(|(target, body)| Message { target, body })
}

fn any_partition() -> impl Strategy<Value = PartitionId> {
    any::<u16>().prop_map(PartitionId)
}

fn any_requests() -> impl Strategy<Value = RecentRequests> {
    let purged = (any::<u32>(), any::<u32>()).prop_map(|(count, live)| Purged { count, live });
    let request = (any_timestamp(), any::<u128>(), option::of(purged));
    vec(request, 0..4).prop_map(|requests| {
        let mut recent = RecentRequests::default();
        for (at, request, purged) in requests {
            recent.add(at, RequestId(request), purged);
        }
        recent
    })
}

fn any_map() -> impl Strategy<Value = longhaul_types::PartitionMap> {
    (0..=10_u32, vec((0..4_u16).prop_map(PartitionId), 0..3)).prop_map(|(power, parents)| {
        let first = PartitionCount::new(1 << power).expect("a power");
        longhaul_types::PartitionMap::new(first, parents).unwrap_or(first.into())
    })
}

fn any_seal() -> impl Strategy<Value = Seal> {
    prop_oneof![
        Just(Seal::Open),
        Just(Seal::Draining),
        any::<u64>().prop_map(Seal::Sealed),
        Just(Seal::Superseded),
    ]
}

fn any_upload_mark() -> impl Strategy<Value = UploadMark> {
    let base = any::<[u64; 3]>().prop_map(|[index, time_ms, bytes]| BaseMark {
        index,
        time_ms,
        bytes,
    });
    let parts = (any::<([u64; 6], String, bool)>(), option::of(base));
    parts.prop_map(|((numbers, object, follows_split), base)| UploadMark {
        destination: numbers[0],
        since: numbers[1],
        index: numbers[2],
        object,
        safe_ms: numbers[3],
        gap_from_ms: numbers[4],
        follows_split,
        base,
        log_bytes: numbers[5],
    })
}

fn any_horizon() -> impl Strategy<Value = Horizon> {
    let setback = (any::<u32>(), any_timestamp()).prop_map(|(era, to)| Setback { era, to });
    let parts = (any_timestamp(), any::<u32>(), vec(setback, 0..3));
    let advanced = parts.prop_map(|(closed, era, setbacks)| Horizon {
        closed: Some(closed),
        era,
        setbacks,
    });
    option::of(advanced).prop_map(Option::unwrap_or_default)
}

pub(crate) fn any_partition_row() -> impl Strategy<Value = PartitionRow> {
    let numbers = || btree_map(any_partition(), any::<u64>(), 0..3);
    let part = (any_partition(), any::<u64>())
        .prop_map(|(source, through)| longhaul_engine::outbox::Inherited { source, through });
    let state = (
        any_partition(),
        (any_map(), btree_map(any_partition(), vec(part, 1..3), 0..3)),
        any_timestamp(),
        numbers(),
        numbers(),
        any_requests(),
        (any_level(), vec(any::<u32>(), 0..3), any::<u64>()),
    )
        .prop_map(
            |(id, (map, inherited), clock, sent, received, requests, (level, hubs, tombstones))| {
                PartitionState {
                    id,
                    map,
                    inherited,
                    clock,
                    sent,
                    received,
                    requests,
                    level,
                    purges_blobs: hubs.into_iter().map(HubId).collect(),
                    tombstones,
                    seal: Seal::Open,
                    upload: None,
                    horizon: Horizon::default(),
                }
            },
        );
    let state = (
        state,
        any_seal(),
        option::of(any_upload_mark()),
        any_horizon(),
    );
    let state = state.prop_map(|(state, seal, upload, horizon)| PartitionState {
        horizon,
        seal,
        upload,
        ..state
    });
    let applied = option::of(any_position());
    (applied, payload(), state, any::<u32>(), any_counts()).prop_map(
        |(applied, membership, state, indexes_version, instance_counts)| PartitionRow {
            applied,
            membership,
            state,
            indexes_version,
            instance_counts,
        },
    )
}

fn any_counts() -> impl Strategy<Value = Option<InstanceCounts>> {
    let counts = vec((any::<u32>(), any_status(), any::<u32>()), 0..4);
    option::of(counts.prop_map(|counts| {
        let mut all = InstanceCounts::default();
        for (hub, status, count) in counts {
            all.add(HubId(hub), status, count.into());
        }
        all
    }))
}

fn any_position() -> impl Strategy<Value = Position> {
    any::<(u64, u64)>().prop_map(|(term, index)| Position { term, index })
}
