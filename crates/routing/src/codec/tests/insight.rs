//! Generates searches and inspections.

use longhaul_dispatch::{Blocked, BlockedWork, ItemLocation, ItemStatus, StreamAddress, WorkKind};
use longhaul_engine::attention::{Reason, Selector, Term};
use longhaul_engine::cause::{CauseId, Kept};
use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::search::{Condition, InstanceSearch, Order, Parent, Tag, Text};
use longhaul_partition::{Awaited, Inspection, Recorded};

use super::*;

fn any_pattern() -> impl Strategy<Value = Text> {
    prop_oneof![
        any_text().prop_map(Text::Exact),
        any_text().prop_map(Text::Beginning)
    ]
}

fn any_tag() -> impl Strategy<Value = Tag> {
    (any_text(), option::of(any_pattern())).prop_map(|(key, value)| Tag { key, value })
}

fn any_parent() -> impl Strategy<Value = Parent> {
    prop_oneof![
        Just(Parent::Any),
        Just(Parent::None),
        any_id().prop_map(Parent::Is)
    ]
}

fn any_condition() -> impl Strategy<Value = Condition> {
    let cause = any::<(u64, u32)>().prop_map(|(hash, kept)| CauseId {
        hash,
        kept: Kept(kept),
    });
    let longer = (any::<u64>(), any_timestamp()).prop_map(|(nanos, now)| Condition::LongerThan {
        duration: std::time::Duration::from_nanos(nanos),
        now,
    });
    let simple = prop_oneof![
        cause.prop_map(Condition::Cause),
        longer,
        any_text().prop_map(Condition::Custom),
        Just(Condition::Canceled),
        any_text().prop_map(Condition::Input),
        any_text().prop_map(Condition::Error),
        any_text().prop_map(Condition::LastError),
        any_pattern().prop_map(Condition::Id),
        any_pattern().prop_map(Condition::Name),
        option::of(any_text()).prop_map(Condition::Version),
        any_tag().prop_map(Condition::Tag),
        any_parent().prop_map(Condition::Parent),
        any_span().prop_map(Condition::Created),
        any_span().prop_map(Condition::Ended),
    ];
    simple.prop_recursive(2, 6, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Condition::Any),
            inner.prop_map(|it| Condition::Not(Box::new(it))),
        ]
    })
}

pub(super) fn any_wanted() -> impl Strategy<Value = InstanceSearch> {
    let index = (any::<u32>(), any_statuses(), any_span(), any_text());
    let rest = (
        vec(any_pattern(), 0..3),
        option::of(option::of(any_text())),
        vec(any_tag(), 0..3),
        any_parent(),
    );
    let order = sample::select(vec![Order::Created, Order::Ended]);
    let end = (
        any_span(),
        order,
        vec(any_text(), 0..3),
        vec(any_condition(), 0..3),
    );
    (index, rest, end).prop_map(|(index, rest, end)| InstanceSearch {
        hub: HubId(index.0),
        statuses: index.1,
        created: index.2,
        id_prefix: index.3,
        names: rest.0,
        version: rest.1,
        tags: rest.2,
        attention: Selector {
            terms: Vec::from_iter(
                Reason::ALL
                    .into_iter()
                    .zip(&end.2)
                    .map(|(reason, name)| Term {
                        any_of: vec![(reason, Some(name.clone())), (Reason::NoWorker, None)],
                        is_negated: name.len() % 2 == 1,
                    }),
            ),
            as_of: end.0.to,
            is_recheck: end.0.from.is_some(),
        },
        parent: rest.3,
        ended: end.0,
        order: end.1,
        errors: end.2,
        conditions: end.3,
    })
}

fn any_standing() -> impl Strategy<Value = ItemStatus> {
    let holder = (1..u64::MAX, any::<u64>()).prop_map(|(node, stream)| StreamAddress {
        node: NodeId(node),
        stream,
    });
    let location = prop_oneof![
        Just(ItemLocation::Queued),
        any_timestamp().prop_map(ItemLocation::Delayed),
        option::of(holder).prop_map(ItemLocation::Leased),
    ];
    let overlong = option::of(1..u64::MAX);
    (
        location,
        any_timestamp(),
        any::<u32>(),
        any::<bool>(),
        overlong,
    )
        .prop_map(
            |(location, since, failed_deliveries, parked, overlong_bytes)| ItemStatus {
                heartbeat: (failed_deliveries % 3 > 0).then(|| {
                    let progress = parked.then(|| "row 4".into());
                    Box::new(longhaul_dispatch::LastHeartbeat {
                        at: since,
                        progress,
                    })
                }),
                uncertainty: match failed_deliveries % 5 {
                    0 => Some(longhaul_dispatch::LeaseUncertainty::InDoubt),
                    1 => Some(longhaul_dispatch::LeaseUncertainty::Reconnecting(
                        std::time::Duration::from_millis(failed_deliveries.into()),
                    )),
                    _ => None,
                },
                is_taken_over: failed_deliveries % 2 == 1,
                is_redelivered: failed_deliveries > 0,
                hold: parked.then(|| longhaul_limiter::Hold {
                    account: longhaul_limiter::Account {
                        queue: "payments".into(),
                        tenant: "acme".into(),
                    },
                    need: longhaul_limiter::Need::Run,
                }),
                ignored_priority: parked.then(|| "high".to_owned()),
                mismatch: parked.then(|| {
                    Box::new(longhaul_dispatch::MismatchHold {
                        since,
                        error: CodeMismatch {
                            kind: MismatchKind::ALL
                                [failed_deliveries as usize % MismatchKind::ALL.len()],
                            error_type: "KeyError".to_owned(),
                            message: "warehouse".to_owned(),
                        },
                    })
                }),
                location,
                since,
                failed_deliveries,
                parked,
                overlong_bytes,
                abandon_reason: parked.then(|| "changed".to_owned()),
            },
        )
}

fn any_name() -> impl Strategy<Value = Arc<str>> {
    any_text().prop_map(Into::into)
}

fn any_blocked() -> impl Strategy<Value = BlockedWork> {
    let reason = prop_oneof![
        Just(Blocked::MemoryLimit),
        Just(Blocked::CrashIsolation),
        Just(Blocked::MissingExtension)
    ];
    let parts = (
        0..3_usize,
        any_name(),
        option::of(any_name()),
        any::<(u64, u64)>(),
        reason,
    );
    parts.prop_map(
        |(kind, name, version, (node, stream), reason)| BlockedWork {
            kind: WorkKind::ALL[kind],
            name,
            version,
            stream: StreamAddress {
                node: NodeId(node),
                stream,
            },
            reason,
        },
    )
}

fn any_awaited() -> impl Strategy<Value = Awaited> {
    let activity = (
        any::<i32>(),
        any_name(),
        option::of(any_name()),
        any_timestamp(),
        option::of(any_standing()),
    );
    prop_oneof![
        activity.prop_map(|(task_id, name, version, scheduled_at, standing)| {
            Awaited::Activity {
                task_id,
                name,
                version,
                scheduled_at,
                standing,
            }
        }),
        (any::<i32>(), any_timestamp())
            .prop_map(|(timer_id, fire_at)| Awaited::Timer { timer_id, fire_at }),
        (any::<i32>(), any_id())
            .prop_map(|(task_id, instance)| Awaited::Child { task_id, instance }),
        vec(any_id(), 0..3).prop_map(|entities| Awaited::Locks { entities }),
    ]
}

fn any_failures() -> impl Strategy<Value = Failures> {
    let count = || {
        let parts = (any::<u64>(), any_timestamp(), any_name(), any_bytes());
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

fn any_record() -> impl Strategy<Value = Recorded> {
    let who = (any_name(), option::of(any_name()), option::of(any_status()));
    let when = (any_timestamp(), option::of(any_timestamp()));
    let what = (
        any::<u64>(),
        option::of(any_bytes()),
        option::of(any_id()),
        any::<u64>(),
        option::of(any_execution()),
    );
    (who, when, what, any_failures()).prop_map(|(who, when, what, failures)| Recorded {
        next_operations: Vec::from_iter(who.1.clone().map(|request_id| {
            let name = who.0.clone();
            longhaul_partition::NextOperation { request_id, name }
        })),
        name: who.0,
        version: who.1,
        status: who.2,
        changed_at: when.0,
        scheduled_start: when.1,
        pending: what.0,
        lock_requests: what.0 / 2,
        suspension: what.1,
        locked_by: what.2,
        history_events: what.3,
        execution: what.4,
        state_bytes: what.3 / 2,
        failures,
    })
}

pub(super) fn any_inspection() -> impl Strategy<Value = Inspection> {
    let parts = (
        any_timestamp(),
        any_record(),
        option::of(any_standing()),
        vec(any_awaited(), 0..3),
        any::<(u64, bool)>(),
        (vec(any::<i32>(), 0..3), any::<(u64, u64, u64)>()),
        vec(any_blocked(), 0..3),
    );
    parts.prop_map(
        |(at, record, work, awaited, (more, is_sealed), late, blocked)| Inspection {
            at,
            rewinds: record.execution.clone().map(|execution| {
                let kept = vec![longhaul_engine::removed::RewindRecord {
                    number: 2,
                    at,
                    execution,
                    status: longhaul_engine::Status::Failed,
                    runs: 3,
                    events: 4,
                    bytes: more,
                    dropped_events: 5,
                }];
                longhaul_engine::removed::Rewinds { count: 6, kept }.into()
            }),
            parent_trace: record.suspension.clone(),
            record,
            work,
            awaited,
            more,
            is_sealed,
            leftovers: longhaul_engine::rewind::Leftovers {
                late_calls: late.0.iter().map(|it| it.to_string().into()).collect(),
                running_activities: late.0.iter().map(|it| it / 2).collect(),
                never_ran: late.0.len() == 1,
                event_names: late.0.iter().map(|it| (it.to_string(), 2)).collect(),
                late_activities: late.0,
            },
            cancellation: super::cancellation(late.1.0),
            late_events: longhaul_engine::LateEvents {
                kept: late.1.0,
                bytes: late.1.1,
                dropped: late.1.2,
            },
            blocked,
        },
    )
}
