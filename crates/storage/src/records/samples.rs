//! Samples of each record and command with every field set. Their encodings are in `testdata/`.

pub(super) mod cancellation;
mod commands;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub(crate) use commands::{
    batch, batch_of, commands, computed_commands, entity_commands, first_payload,
    management_commands,
};
use longhaul_engine::command::Undo;
use longhaul_engine::entity::{
    Caller, CriticalSection, Entity, FailureCount, Failures, LockRequest, Operation, Queued,
    RecentRequest, Scheduled,
};
use longhaul_engine::history::History;
use longhaul_engine::instance::{
    Activity, Child, Dialect, Handover, Hold, InboxKind, InboxMessage, Instance, ParentLink,
    ResultKey, SectionLocks, Status, Tags, Timer, Withdrawn,
};
use longhaul_engine::key::InstanceKey;
use longhaul_engine::message::{
    CheckedCall, ChildEnd, Creation, Message, MessageBody, RewindChild,
};
use longhaul_engine::requests::{Purged, RecentRequests, RequestId};
use longhaul_engine::tables::PartitionState;
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp};

use super::{InstanceCounts, PartitionRow, Position};

const NOON: Timestamp = Timestamp {
    seconds: 1_767_225_600,
    nanos: 500_000_000,
};

fn at(second: u64) -> Timestamp {
    NOON + Duration::from_secs(second)
}

fn payload(text: &'static str) -> Option<Bytes> {
    Some(Bytes::from_static(text.as_bytes()))
}

fn event(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

pub(crate) fn key(id: &'static str) -> InstanceKey {
    InstanceKey::new(HubId(7), InstanceId::trusted(id))
}

fn execution(digit: u8) -> ExecutionId {
    ExecutionId::from_random([digit; 16])
}

fn tags() -> Option<Arc<Tags>> {
    let tags = [("team", "billing"), ("empty", "")];
    let tags = tags
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    Some(Arc::new(tags.collect()))
}

fn parent() -> Option<Arc<ParentLink>> {
    Some(Arc::new(ParentLink {
        origin: None,
        instance: InstanceId::trusted("parent"),
        execution: execution(2),
        task_id: -4,
        seq: 5,
        info: event("parent info"),
    }))
}

pub(crate) fn creation() -> Creation {
    Creation {
        execution: execution(1),
        name: "Checkout".into(),
        version: Some("2.0".into()),
        input: payload("{\"order\":17}"),
        scheduled_start: Some(at(60)),
        tags: tags(),
        parent: parent(),
        parent_trace: payload("trace of the creator"),
        request_fingerprint: 0x0123_4567_89AB_CDEF,
    }
}

/// Returns a creation with only the required fields, because absent and empty fields have different encodings.
pub(crate) fn plain_creation() -> Creation {
    Creation {
        execution: execution(1),
        name: "Checkout".into(),
        version: None,
        input: payload(""),
        scheduled_start: None,
        tags: None,
        parent: None,
        parent_trace: None,
        request_fingerprint: 0,
    }
}

fn inbox() -> Vec<InboxMessage> {
    let kinds = [
        (InboxKind::Started, Some(execution(1))),
        (InboxKind::Terminated { recurse: false }, None),
        (InboxKind::Terminated { recurse: true }, None),
        (InboxKind::Suspended, None),
        (InboxKind::Resumed, None),
        (InboxKind::TimerFired { fire_at: at(4) }, Some(execution(1))),
        (InboxKind::Other, None),
    ];
    let messages = kinds.into_iter();
    messages
        .map(|(kind, execution)| InboxMessage {
            kind,
            execution,
            event: event("waiting"),
        })
        .collect()
}

/// Returns a running instance with most fields set. [`rewound_instance`] and [`computed_instance`] set the others.
pub(crate) fn instance() -> Instance {
    let activity = Activity {
        task_id: 1,
        name: "Charge".into(),
        version: Some("1".into()),
        execution: execution(1),
        awaited_by: execution(1),
        event: event("TaskScheduled"),
        scheduled_at: at(2),
    };
    Instance {
        name: "Checkout".into(),
        version: Some("2.0".into()),
        execution: execution(1),
        status: Status::Running,
        turns: 3,
        last_seq: 8,
        created_at: NOON,
        updated_at: at(3),
        completed_at: Some(at(9)),
        scheduled_start: Some(at(1)),
        turn_started_at: Some(at(2)),
        input: payload("{\"order\":17}"),
        output: payload("\"done\""),
        failure: payload("failure details"),
        custom_status: payload("\"charging\""),
        custom_status_inherited: true,
        tags: tags(),
        parent: parent(),
        parent_trace: payload("trace of the creator"),
        trace: payload("trace of the orchestration"),
        request_fingerprint: 0x0123_4567_89AB_CDEF,
        inbox: VecDeque::from(inbox()).into(),
        activities: BTreeMap::from([(6, activity)]).into(),
        timers: BTreeMap::from([(
            7,
            Timer {
                timer_id: 2,
                fire_at: at(600),
            },
        )])
        .into(),
        children: BTreeMap::from([(
            8,
            Child {
                task_id: 3,
                instance: InstanceId::trusted("child"),
            },
        )])
        .into(),
        history: History {
            sealed: 2,
            events: 40,
            bytes: 70_000,
            tail: vec![event("one run"), event("another run")],
            rows: None,
        },
        locks: BTreeMap::new(),
        rewinds: None,
        rewound: false,
        replay_pending: false,
        late_events: Default::default(),
        handover: None,
        cancellation: None,
        lineage: None,
        last_response_id: 0,
        dialect: Dialect::Portable,
    }
}

/// Returns an instance with the fields for entity locks and rewinds set.
pub(crate) fn rewound_instance() -> Instance {
    let section = section();
    let holds = [
        (section.id.clone(), Hold::Regained),
        ("entered".into(), Hold::Granted),
        ("postponed".into(), Hold::Postponed),
        ("wanted".into(), Hold::Wanted),
    ];
    let awaited = |(seq, activity)| {
        let awaited_by = execution(2);
        let activity = Activity {
            awaited_by,
            ..activity
        };
        (seq, activity)
    };
    Instance {
        execution: execution(2),
        inbox: Default::default(),
        activities: BTreeMap::from_iter(instance().activities.inline.into_iter().map(awaited))
            .into(),
        locks: holds
            .into_iter()
            .map(|(id, hold)| {
                let entities = section.entities.clone();
                (id, SectionLocks { entities, hold })
            })
            .collect(),
        rewound: true,
        replay_pending: true,
        ..instance()
    }
}

/// Returns an instance whose turns a client computes.
pub(crate) fn computed_instance() -> Instance {
    Instance {
        last_response_id: 0xFEDC_BA98_7654_3210,
        dialect: Dialect::ClassicFramework,
        ..instance()
    }
}

/// Returns an instance whose first rewind was dropped, and whose second one is kept.
pub(crate) fn instance_with_rewinds() -> Instance {
    let kept = vec![longhaul_engine::removed::RewindRecord {
        number: 2,
        at: NOON,
        execution: execution(2),
        status: Status::Failed,
        runs: 3,
        events: 40,
        bytes: 70_000,
        dropped_events: 5,
    }];
    Instance {
        rewinds: Some(longhaul_engine::removed::Rewinds { count: 2, kept }.into()),
        ..plain_instance()
    }
}

/// Returns a child that has continued as new, and has taken the ID of an instance with an open child.
pub(crate) fn instance_with_lineage() -> Instance {
    use longhaul_engine::lineage::{Detached, DetachedState, Lineage, Replaced};
    let link = |origin| {
        parent().map(|it| {
            Arc::new(ParentLink {
                origin: Some(origin),
                ..(*it).clone()
            })
        })
    };
    let states = [
        DetachedState::Running,
        DetachedState::Reported,
        DetachedState::Closed,
    ];
    let detached = states.map(|state| Detached {
        instance: InstanceId::trusted("child"),
        execution: execution(4),
        state,
    });
    let lineage = Lineage {
        origin: Some(execution(4)),
        detached: longhaul_engine::lists::Map {
            inline: (2..).zip(detached).collect(),
            spilled: 6,
        },
        open: 7,
        is_reported_open: true,
        replaced: vec![Replaced {
            origin: execution(5),
            parent: link(execution(3)).expect("it has one"),
            seqs: 1..3,
            open: 1,
        }],
    };
    Instance {
        parent: link(execution(2)),
        lineage: Some(Box::new(lineage)),
        ..plain_instance()
    }
}

/// Returns a rewound instance that has yet to take over work.
pub(crate) fn instance_with_handover() -> Instance {
    let withdrawn = |awaits, result| Withdrawn {
        execution: execution(2),
        awaits,
        event: event("action"),
        result,
        follows_termination: false,
    };
    let handover = Handover {
        unchecked_calls: ["a".into(), "b".into()].into(),
        withdrawn: vec![
            withdrawn(Some(ResultKey::Activity(0)), Some(event("TaskCompleted"))),
            withdrawn(Some(ResultKey::Call("c".into())), None),
            withdrawn(None, None),
        ],
    };
    Instance {
        handover: Some(Box::new(handover)),
        cancellation: None,
        ..plain_instance()
    }
}

/// Returns a failed instance that has kept and dropped events.
pub(crate) fn instance_with_late_events() -> Instance {
    Instance {
        status: Status::Failed,
        late_events: longhaul_engine::LateEvents {
            kept: 2,
            bytes: 90,
            dropped: 1,
        },
        ..plain_instance()
    }
}

/// Returns an instance with only the required fields.
pub(crate) fn plain_instance() -> Instance {
    Instance {
        name: "Checkout".into(),
        version: None,
        execution: execution(1),
        status: Status::Pending,
        turns: 0,
        last_seq: 0,
        created_at: NOON,
        updated_at: NOON,
        completed_at: None,
        scheduled_start: None,
        turn_started_at: None,
        input: payload(""),
        output: None,
        failure: None,
        custom_status: None,
        custom_status_inherited: false,
        tags: None,
        parent: None,
        parent_trace: None,
        trace: None,
        request_fingerprint: 0,
        inbox: Default::default(),
        activities: Default::default(),
        timers: Default::default(),
        children: Default::default(),
        locks: Default::default(),
        history: History::default(),
        rewinds: None,
        rewound: false,
        replay_pending: false,
        late_events: Default::default(),
        handover: None,
        cancellation: None,
        lineage: None,
        last_response_id: 0,
        dialect: Dialect::Portable,
    }
}

fn owner() -> Caller {
    Caller {
        instance: InstanceId::trusted("order-17"),
        execution: execution(1),
    }
}

fn caller() -> Option<Caller> {
    Some(owner())
}

fn operation(caller: Option<Caller>) -> Operation {
    Operation {
        caller,
        request_id: "5f0c7e0a-6a1c-4d52-9a3c-0d5a9f0e7b11".into(),
        event: event("EntityOperationCalled"),
    }
}

fn section() -> Arc<CriticalSection> {
    Arc::new(CriticalSection {
        id: "0b9f3c52-8f7e-4f43-b7a5-3f2f6b1d9c66".into(),
        owner: InstanceId::trusted("order-17"),
        execution: execution(1),
        entities: vec![
            InstanceId::trusted("@account@a"),
            InstanceId::trusted("@account@b"),
        ],
    })
}

fn lock_request() -> LockRequest {
    LockRequest {
        section: section(),
        position: 1,
    }
}

/// Returns an entity with every field of the first release set.
pub(crate) fn entity() -> Entity {
    let scheduled = Scheduled {
        due: at(600),
        operation: operation(None),
        sender: caller(),
    };
    Entity {
        state: payload("{\"balance\":3}"),
        created_at: NOON,
        modified_at: Some(at(5)),
        batches: 4,
        last_response_id: 0,
        last_seq: 9,
        lock: Some(section()),
        owner_lane: VecDeque::from([operation(caller())]).into(),
        queue: VecDeque::from([
            Queued::Operation(operation(None)),
            Queued::Lock(lock_request()),
            Queued::Operation(operation(caller())),
        ])
        .into(),
        scheduled: BTreeMap::from([(9, scheduled)]).into(),
        recent: [RecentRequest {
            at: at(4),
            request_id: "5f0c7e0a-6a1c-4d52-9a3c-0d5a9f0e7b11".into(),
        }]
        .into(),
        failures: Failures::default(),
    }
}

fn failures() -> Failures {
    let count = |count, operation: &str| {
        Some(Box::new(FailureCount {
            count,
            at: at(5),
            operation: operation.into(),
            details: event("TaskFailureDetails"),
        }))
    };
    Failures {
        failed: count(3, "withdraw"),
        dropped: count(2, "deposit"),
    }
}

/// Returns an entity with failed operations and dropped signals.
pub(crate) fn failing_entity() -> Entity {
    Entity {
        failures: failures(),
        ..plain_entity()
    }
}

/// Returns an entity whose last batch a client has computed.
pub(crate) fn computed_entity() -> Entity {
    Entity {
        last_response_id: 0xFEDC_BA98_7654_3210,
        ..entity()
    }
}

/// Returns an entity with nothing but an empty state.
pub(crate) fn plain_entity() -> Entity {
    Entity {
        state: payload(""),
        ..Entity::new(NOON)
    }
}

/// Returns a partition row as it was written before there were indexes.
pub(crate) fn partition_row() -> PartitionRow {
    PartitionRow {
        applied: Some(Position {
            term: 3,
            index: 1_000,
        }),
        membership: payload("voters"),
        state: PartitionState {
            id: PartitionId(2),
            map: PartitionCount::new(4).expect("a power of two").into(),
            inherited: Default::default(),
            clock: NOON,
            sent: [(PartitionId(0), 12), (PartitionId(3), 1)].into(),
            received: [(PartitionId(1), 300)].into(),
            requests: RecentRequests::default(),
            level: longhaul_engine::FeatureLevel::V0_2,
            seal: Default::default(),
            upload: None,
            horizon: Default::default(),
            purges_blobs: Default::default(),
            tombstones: 0,
        },
        indexes_version: 0,
        instance_counts: None,
    }
}

/// Returns a partition row with requests of two different times.
pub(crate) fn partition_row_with_requests() -> PartitionRow {
    let mut row = partition_row();
    for (at, id) in [(NOON, 1), (NOON, u128::MAX), (at(1), 1 << 64 | 2)] {
        row.state.requests.add(at, RequestId(id), None);
    }
    row
}

/// Returns a partition row with a request that has purged instances.
pub(crate) fn partition_row_with_purges() -> PartitionRow {
    let mut row = partition_row_with_requests();
    let purged = Purged { count: 3, live: 1 };
    row.state.requests.add(at(1), RequestId(7), Some(purged));
    row
}

pub(crate) fn indexed_partition_row() -> PartitionRow {
    PartitionRow {
        indexes_version: 1,
        ..partition_row()
    }
}

/// Returns a partition row with numbers of instances in two hubs.
pub(crate) fn counted_partition_row() -> PartitionRow {
    let mut counts = InstanceCounts::default();
    counts.add(HubId(1), Status::Running, 2);
    counts.add(HubId(1), Status::Suspended, 1);
    counts.add(HubId(300), Status::Completed, 1_000_000);
    PartitionRow {
        instance_counts: Some(counts),
        ..indexed_partition_row()
    }
}

fn rewind_child(undo: Undo) -> RewindChild {
    RewindChild {
        reason: payload("\"try again\""),
        creation: creation(),
        previous: execution(2),
        previous_task_id: None,
        failed: true,
        undo,
        reopen: false,
        drop_kept_events: false,
    }
}

fn checked_call() -> Box<CheckedCall> {
    Box::new(CheckedCall {
        entity: InstanceId::trusted("@account@a"),
        operation: operation(caller()),
        due: Some(at(600)),
    })
}

fn message(body: MessageBody) -> Message {
    Message {
        target: key("target"),
        body,
    }
}

/// Returns a message of each kind.
pub(crate) fn messages() -> Vec<(&'static str, Message)> {
    let ended = |end| MessageBody::ChildEnded {
        execution: execution(1),
        seq: 8,
        end,
    };
    let bodies = [
        ("message-start", MessageBody::Start(Box::new(creation()))),
        ("message-event", MessageBody::Event(event("EventRaised"))),
        (
            "message-child-completed",
            ended(ChildEnd::Completed(payload("\"result\""))),
        ),
        (
            "message-child-failed",
            ended(ChildEnd::Failed(event("failure details"))),
        ),
        (
            "message-terminate",
            MessageBody::Terminate {
                output: payload("\"stopped\""),
                recurse: true,
                only_child_of: Some((InstanceId::trusted("parent"), execution(2), 5)),
                at_once: false,
            },
        ),
        (
            "message-rewind",
            MessageBody::Rewind(Box::new(rewind_child(Undo::EveryFailure))),
        ),
        (
            "message-rewind-unhandled",
            MessageBody::Rewind(Box::new(rewind_child(Undo::UnhandledFailures))),
        ),
        (
            "message-operation",
            MessageBody::Operation {
                operation: operation(caller()),
                sender: caller(),
                due: Some(at(600)),
            },
        ),
        ("message-lock", MessageBody::Lock(lock_request())),
        (
            "message-unlock",
            MessageBody::Unlock {
                section: section().id.clone(),
                owner: owner(),
            },
        ),
        (
            "message-answer",
            MessageBody::OperationResult {
                execution: execution(1),
                event: event("EntityOperationCompleted"),
            },
        ),
        ("message-lock-granted", MessageBody::LockGranted(section())),
        (
            "message-rewind-reopen",
            MessageBody::Rewind(Box::new(RewindChild {
                reopen: true,
                ..rewind_child(Undo::UnhandledFailures)
            })),
        ),
        (
            "message-check-instance",
            MessageBody::CheckInstance {
                entity: longhaul_types::InstanceId::trusted("@longhaul.cron@nightly"),
            },
        ),
        (
            "message-child-report",
            MessageBody::ChildReport(Box::new(longhaul_engine::message::ChildReport {
                child: InstanceId::trusted("child"),
                execution: execution(2),
                seq: 5,
                open_under: Some(execution(3)),
            })),
        ),
        ("message-check-call", MessageBody::CheckCall(checked_call())),
        (
            "message-call-checked",
            MessageBody::CallChecked {
                call: checked_call(),
                is_pending: true,
            },
        ),
    ];
    bodies
        .into_iter()
        .map(|(name, body)| (name, message(body)))
        .collect()
}

/// Returns a typical instance at the time of a checkpoint: it is some turns old and waits for one activity.
pub(crate) fn typical_instance() -> Instance {
    let mut instance = instance();
    instance.inbox.head.clear();
    instance.timers.inline.clear();
    instance.children.inline.clear();
    instance.parent = None;
    instance.tags = None;
    instance.completed_at = None;
    instance.output = None;
    instance.failure = None;
    instance.history.sealed = 0;
    instance.history.tail = vec![Bytes::from_static(&[b'h'; 250]); 4];
    instance
}
