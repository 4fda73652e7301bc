//! Encodes what a leader knows about the reason why an instance or entity is waiting.

use std::time::Duration;

use longhaul_dispatch::{
    Blocked, BlockedWork, ItemLocation, ItemStatus, LastHeartbeat, LeaseUncertainty, MismatchHold,
    StreamAddress, WorkKind,
};
use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use longhaul_engine::rewind::Leftovers;
use longhaul_partition::{Awaited, Inspection, NextOperation, Recorded};
use longhaul_proto::routing::v1 as wire;
use longhaul_storage::records::{
    cancellation_view_from_wire, cancellation_view_to_wire, failures_from_wire, failures_to_wire,
    late_events_from_wire, late_events_to_wire, rewinds_from_wire, rewinds_to_wire,
};
use longhaul_types::NodeId;
use wire::awaited::{self as a, What};
use wire::blocked_work::Reason;
use wire::standing::{self as s, Place};

use super::values::{
    execution, execution_to_wire, id, id_to_wire, optional_timestamp, required, shared, status,
    text_to_wire, timestamp, timestamp_to_wire,
};
use super::{Malformed, limiter};

pub(crate) fn to_wire(inspection: Inspection) -> wire::Inspection {
    let (record, leftovers) = (inspection.record, inspection.leftovers);
    wire::Inspection {
        at: Some(timestamp_to_wire(inspection.at)),
        name: text_to_wire(&record.name),
        version: record.version.as_deref().map(text_to_wire),
        status: record.status.map(longhaul_engine::Status::to_wire),
        changed_at: Some(timestamp_to_wire(record.changed_at)),
        scheduled_start: record.scheduled_start.map(timestamp_to_wire),
        pending: record.pending,
        lock_requests: record.lock_requests,
        encoded_suspension: record.suspension,
        locked_by: record.locked_by.as_ref().map(id_to_wire),
        history_events: record.history_events,
        rewinds: inspection.rewinds.as_deref().map(rewinds_to_wire),
        encoded_parent_trace: inspection.parent_trace,
        state_bytes: record.state_bytes,
        failures: failures_to_wire(&record.failures),
        next_operations: Vec::from_iter(record.next_operations.iter().map(|it| {
            wire::NextOperation {
                request_id: text_to_wire(&it.request_id),
                name: text_to_wire(&it.name),
            }
        })),
        work: inspection.work.map(standing_to_wire),
        awaited: inspection
            .awaited
            .into_iter()
            .map(awaited_to_wire)
            .collect(),
        more: inspection.more,
        sealed: inspection.is_sealed,
        late_activities: leftovers.late_activities,
        late_calls: Vec::from_iter(leftovers.late_calls.iter().map(|it| text_to_wire(it))),
        running_activities: leftovers.running_activities,
        never_ran: leftovers.never_ran,
        late_event_names: leftovers.event_names.into_iter().collect(),
        cancellation: inspection.cancellation.map(cancellation_view_to_wire),
        late_events: late_events_to_wire(inspection.late_events),
        blocked: inspection.blocked.iter().map(blocked_to_wire).collect(),
        execution_id: record.execution.as_ref().map(execution_to_wire),
    }
}

pub(crate) fn from_wire(inspection: wire::Inspection) -> Result<Inspection, Malformed> {
    let version = inspection.version.as_ref();
    let next_operations = inspection.next_operations.iter().map(|it| {
        Ok(NextOperation {
            request_id: shared(&it.request_id, "request id")?,
            name: shared(&it.name, "operation")?,
        })
    });
    let record = Recorded {
        name: shared(&inspection.name, "name")?,
        version: version.map(|it| shared(it, "version")).transpose()?,
        status: inspection.status.map(status).transpose()?,
        changed_at: timestamp(inspection.changed_at)?,
        scheduled_start: optional_timestamp(inspection.scheduled_start)?,
        pending: inspection.pending,
        lock_requests: inspection.lock_requests,
        suspension: inspection.encoded_suspension,
        locked_by: inspection.locked_by.as_ref().map(id).transpose()?,
        history_events: inspection.history_events,
        state_bytes: inspection.state_bytes,
        failures: failures_from_wire(inspection.failures)?,
        next_operations: next_operations.collect::<Result<_, Malformed>>()?,
        execution: inspection
            .execution_id
            .as_ref()
            .map(execution)
            .transpose()?,
    };
    let late_calls = inspection
        .late_calls
        .iter()
        .map(|it| shared(it, "request id"));
    let awaited = inspection.awaited.into_iter().map(awaited);
    Ok(Inspection {
        at: timestamp(inspection.at)?,
        record,
        rewinds: inspection.rewinds.map(rewinds_from_wire).transpose()?,
        parent_trace: inspection.encoded_parent_trace,
        work: inspection.work.map(standing).transpose()?,
        awaited: awaited.collect::<Result<_, _>>()?,
        more: inspection.more,
        is_sealed: inspection.sealed,
        leftovers: Leftovers {
            late_activities: inspection.late_activities,
            late_calls: late_calls.collect::<Result<_, _>>()?,
            running_activities: inspection.running_activities,
            never_ran: inspection.never_ran,
            event_names: inspection.late_event_names.into_iter().collect(),
        },
        cancellation: inspection
            .cancellation
            .map(cancellation_view_from_wire)
            .transpose()?,
        late_events: late_events_from_wire(inspection.late_events),
        blocked: inspection.blocked.iter().filter_map(blocked).collect(),
    })
}

/// Defines both directions of the mapping between [`Blocked`] and [`Reason`], whose variants have the same names.
macro_rules! map_reasons {
    ($($name:ident),*) => {
        fn reason_to_wire(reason: Blocked) -> Reason {
            match reason {
                $(Blocked::$name => Reason::$name,)*
            }
        }

        fn reason(reason: Reason) -> Option<Blocked> {
            match reason {
                Reason::Unspecified => None,
                $(Reason::$name => Some(Blocked::$name),)*
            }
        }
    };
}

map_reasons!(
    CredentialExpired,
    Unresponsive,
    MemoryLimit,
    Stalled,
    CrashIsolation,
    RecentlyAbandoned,
    MissingExtension,
    IncompatibleHistory,
    Draining,
    NoFreeThread,
    NoFreeSlot,
    FilterMismatch
);

fn blocked_to_wire(work: &BlockedWork) -> wire::BlockedWork {
    wire::BlockedWork {
        kind: work.kind as u32,
        name: text_to_wire(&work.name),
        version: work.version.as_deref().map(text_to_wire),
        node: work.stream.node.0,
        stream: work.stream.stream,
        reason: reason_to_wire(work.reason).into(),
    }
}

/// Returns `None` for an entry that this release does not understand, because the rest of the inspection is still useful.
fn blocked(work: &wire::BlockedWork) -> Option<BlockedWork> {
    let version = work.version.as_ref().map(|it| shared(it, "version"));
    Some(BlockedWork {
        kind: *WorkKind::ALL.get(work.kind as usize)?,
        name: shared(&work.name, "name").ok()?,
        version: version.transpose().ok()?,
        stream: StreamAddress {
            node: NodeId(work.node),
            stream: work.stream,
        },
        reason: reason(work.reason())?,
    })
}

fn standing_to_wire(standing: ItemStatus) -> wire::Standing {
    let location = match standing.location {
        ItemLocation::Queued => Place::Queued(s::Nothing {}),
        ItemLocation::Delayed(until) => Place::DelayedUntil(timestamp_to_wire(until)),
        ItemLocation::Leased(holder) => Place::Out(wire::Holder {
            node: holder.as_ref().map_or(0, |holder| holder.node.0),
            stream: holder.as_ref().map_or(0, |holder| holder.stream),
        }),
    };
    wire::Standing {
        since: Some(timestamp_to_wire(standing.since)),
        failed_deliveries: standing.failed_deliveries,
        taken_over: standing.is_taken_over,
        redelivered: standing.is_redelivered,
        parked: standing.parked,
        overlong_bytes: standing.overlong_bytes.unwrap_or(0),
        abandon_reason: standing.abandon_reason.unwrap_or_default(),
        hold: standing.hold.map(limiter::hold_to_wire),
        ignored_priority: standing.ignored_priority,
        mismatch: standing.mismatch.map(|it| s::Mismatch {
            since: Some(timestamp_to_wire(it.since)),
            kind: match it.error.kind {
                MismatchKind::Signal => MismatchKind::FailedReplay as u32,
                kind => kind as u32,
            },
            is_signal: it.error.kind == MismatchKind::Signal,
            error_type: it.error.error_type,
            message: it.error.message,
        }),
        heartbeat_at: standing
            .heartbeat
            .as_ref()
            .map(|it| timestamp_to_wire(it.at)),
        progress: standing
            .heartbeat
            .and_then(|it| it.progress)
            .as_deref()
            .map(str::to_owned),
        reconnect_wait_ms: match standing.uncertainty {
            Some(LeaseUncertainty::Reconnecting(left)) => {
                Some(u64::try_from(left.as_millis()).unwrap_or(u64::MAX))
            }
            Some(LeaseUncertainty::InDoubt) | None => None,
        },
        in_doubt: standing.uncertainty == Some(LeaseUncertainty::InDoubt),
        place: Some(location),
    }
}

fn standing(standing: wire::Standing) -> Result<ItemStatus, Malformed> {
    let location = match required(standing.place, "place")? {
        Place::Queued(_) => ItemLocation::Queued,
        Place::DelayedUntil(until) => ItemLocation::Delayed(timestamp(Some(until))?),
        Place::Out(wire::Holder { node: 0, .. }) => ItemLocation::Leased(None),
        Place::Out(wire::Holder { node, stream }) => ItemLocation::Leased(Some(StreamAddress {
            node: NodeId(node),
            stream,
        })),
    };
    let progress = standing.progress.map(Into::into);
    let heartbeat_at = optional_timestamp(standing.heartbeat_at)?;
    let uncertainty = match standing.reconnect_wait_ms {
        Some(left) => Some(LeaseUncertainty::Reconnecting(Duration::from_millis(left))),
        None => standing.in_doubt.then_some(LeaseUncertainty::InDoubt),
    };
    Ok(ItemStatus {
        uncertainty,
        heartbeat: heartbeat_at.map(|at| Box::new(LastHeartbeat { at, progress })),
        location,
        since: timestamp(standing.since)?,
        failed_deliveries: standing.failed_deliveries,
        is_taken_over: standing.taken_over,
        is_redelivered: standing.redelivered,
        parked: standing.parked,
        overlong_bytes: Some(standing.overlong_bytes).filter(|bytes| *bytes > 0),
        abandon_reason: Some(standing.abandon_reason).filter(|it| !it.is_empty()),
        hold: standing.hold.map(limiter::hold).transpose()?,
        ignored_priority: standing.ignored_priority,
        mismatch: standing.mismatch.map(mismatch).transpose()?.map(Box::new),
    })
}

fn mismatch(hold: s::Mismatch) -> Result<MismatchHold, Malformed> {
    let kind = match hold.is_signal {
        true => Some(&MismatchKind::Signal),
        false => MismatchKind::ALL.get(hold.kind as usize),
    };
    Ok(MismatchHold {
        since: timestamp(hold.since)?,
        error: CodeMismatch {
            kind: *kind.ok_or(Malformed::Value("a kind of code mismatch"))?,
            error_type: hold.error_type,
            message: hold.message,
        },
    })
}

fn awaited_to_wire(awaited: Awaited) -> wire::Awaited {
    let what = match awaited {
        Awaited::Activity {
            task_id,
            name,
            version,
            scheduled_at,
            standing,
        } => What::Activity(a::Activity {
            task_id,
            name: text_to_wire(&name),
            version: version.as_deref().map(text_to_wire),
            scheduled_at: Some(timestamp_to_wire(scheduled_at)),
            standing: standing.map(standing_to_wire),
        }),
        Awaited::Timer { timer_id, fire_at } => What::Timer(a::Timer {
            timer_id,
            fire_at: Some(timestamp_to_wire(fire_at)),
        }),
        Awaited::Child { task_id, instance } => What::Child(a::Child {
            task_id,
            id: id_to_wire(&instance),
        }),
        Awaited::Locks { entities } => What::Locks(a::Locks {
            entities: entities.iter().map(id_to_wire).collect(),
        }),
    };
    wire::Awaited { what: Some(what) }
}

fn awaited(awaited: wire::Awaited) -> Result<Awaited, Malformed> {
    Ok(match required(awaited.what, "the awaited event")? {
        What::Activity(activity) => {
            let version = activity.version.as_ref();
            Awaited::Activity {
                task_id: activity.task_id,
                name: shared(&activity.name, "name")?,
                version: version.map(|it| shared(it, "version")).transpose()?,
                scheduled_at: timestamp(activity.scheduled_at)?,
                standing: activity.standing.map(standing).transpose()?,
            }
        }
        What::Timer(timer) => Awaited::Timer {
            timer_id: timer.timer_id,
            fire_at: timestamp(timer.fire_at)?,
        },
        What::Child(child) => Awaited::Child {
            task_id: child.task_id,
            instance: id(&child.id)?,
        },
        What::Locks(locks) => Awaited::Locks {
            entities: locks.entities.iter().map(id).collect::<Result<_, _>>()?,
        },
    })
}
