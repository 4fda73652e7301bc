//! Creates and restarts instances, and replaces an existing instance with the same id.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Timestamp};

use super::context::Context;
use super::{descendants, purge};
use crate::command::{CreateInstance, ReusePolicy};
use crate::dispatch;
use crate::effects::{Effect, Reply};
use crate::history::{History, event};
use crate::instance::{Dialect, InboxKind, InboxMessage, Instance, Status};
use crate::key::InstanceKey;
use crate::lists::Map;
use crate::message::Creation;
use crate::tables::TableFault;

pub(crate) fn from_client(
    context: &mut Context<'_>,
    create: CreateInstance,
) -> Result<Reply, TableFault> {
    let at = context.real;
    let CreateInstance {
        key,
        creation,
        reuse,
        retry_window,
    } = create;
    if let Some(existing) = context.tables.instance(&key)? {
        if is_retry(existing, &creation, at, retry_window) {
            return Ok(Reply::Done);
        }
        return match reuse_of(existing.status, existing.effective_status(), &reuse) {
            Reuse::Replace => replace(context, key, creation).map(|()| Reply::Replaced),
            Reuse::Reject(reply) => Ok(reply),
        };
    }
    insert(context, key, creation)?;
    Ok(Reply::Done)
}

/// Returns whether an earlier attempt of the request created the existing instance. Source: stock clients repeat
/// StartInstance when the response is lost, and must not get a conflict then.
fn is_retry(
    existing: &Instance,
    creation: &Creation,
    at: Timestamp,
    retry_window: Duration,
) -> bool {
    if existing.execution == creation.execution {
        return true;
    }
    !retry_window.is_zero()
        && creation.request_fingerprint != 0
        && existing.request_fingerprint == creation.request_fingerprint
        && at.since(existing.created_at) <= retry_window
        // It may be dated in the future because a clock was wrong.
        && existing.created_at.since(at) <= retry_window
}

enum Reuse {
    Replace,
    Reject(Reply),
}

fn reuse_of(status: Status, effective: Status, reuse: &ReusePolicy) -> Reuse {
    let live = !status.is_terminal();
    match reuse {
        ReusePolicy::Default if live => Reuse::Reject(Reply::AlreadyExists(effective)),
        ReusePolicy::Default => Reuse::Replace,
        ReusePolicy::Replace(replaceable) if !replaceable.contains(&effective) => {
            Reuse::Reject(Reply::AlreadyExists(effective))
        }
        // Replacing a live instance terminates it first, and the policy does not allow replacing a terminated one.
        ReusePolicy::Replace(replaceable) if live && !replaceable.contains(&Status::Terminated) => {
            Reuse::Reject(Reply::ContradictoryReuse)
        }
        ReusePolicy::Replace(_) => Reuse::Replace,
    }
}

/// Starts an ended instance again with the name, version, input and tags that it had last. The new instance has no
/// parent and starts immediately.
pub(crate) fn restart(
    context: &mut Context<'_>,
    key: InstanceKey,
    execution: ExecutionId,
    parent_trace: Option<Bytes>,
) -> Result<Reply, TableFault> {
    let parent_trace = parent_trace.filter(|_| !context.legacy().starts_no_new_traces());
    let Some(existing) = context.tables.instance(&key)? else {
        return Ok(Reply::NotFound);
    };
    if existing.execution == execution {
        return Ok(Reply::Done);
    }
    if !existing.status.is_terminal() {
        return Ok(Reply::NotEnded(existing.effective_status()));
    }
    let creation = Creation {
        execution,
        name: existing.name.clone(),
        version: existing.version.clone(),
        input: existing.input.clone(),
        scheduled_start: None,
        tags: existing.tags.clone(),
        parent: None,
        parent_trace,
        request_fingerprint: 0,
    };
    replace(context, key.clone(), creation)?;
    super::scheduled_runs::reopened(context, &key)?;
    Ok(Reply::Done)
}

/// Creates an instance in place of the one that has its key.
pub(crate) fn replace(
    context: &mut Context<'_>,
    key: InstanceKey,
    creation: Creation,
) -> Result<(), TableFault> {
    let inheritance = purge::make_way(context, &key)?;
    insert(context, key.clone(), creation)?;
    inheritance.map_or(Ok(()), |it| descendants::inherit(context, &key, it))
}

pub(crate) fn insert(
    context: &mut Context<'_>,
    key: InstanceKey,
    creation: Creation,
) -> Result<(), TableFault> {
    let at = context.real;
    let started = InboxMessage {
        kind: InboxKind::Started,
        execution: Some(creation.execution.clone()),
        event: event::execution_started(at, &key.id, &creation),
    };
    let instance = Instance {
        name: creation.name,
        version: creation.version,
        execution: creation.execution,
        status: Status::Pending,
        turns: 0,
        last_seq: 0,
        created_at: at,
        updated_at: at,
        completed_at: None,
        scheduled_start: creation.scheduled_start,
        turn_started_at: None,
        input: creation.input,
        output: None,
        failure: None,
        custom_status: None,
        custom_status_inherited: false,
        tags: creation.tags,
        parent: creation.parent,
        parent_trace: creation.parent_trace,
        trace: None,
        request_fingerprint: creation.request_fingerprint,
        last_response_id: 0,
        dialect: Dialect::default(),
        inbox: VecDeque::from([started]).into(),
        activities: Map::default(),
        timers: Map::default(),
        children: Map::default(),
        lineage: None,
        locks: BTreeMap::new(),
        history: History::default(),
        rewinds: None,
        rewound: false,
        replay_pending: false,
        late_events: Default::default(),
        handover: None,
        cancellation: None,
    };
    context
        .effects
        .extend(dispatch::start_effect(&key, &instance, at));
    context.tables.put_instance(key.clone(), instance);
    context
        .effects
        .push(Effect::StatusChanged { key: key.clone() });
    context.offer_turn(&key)
}
