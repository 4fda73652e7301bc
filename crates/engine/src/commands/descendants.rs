//! Keeps the [lineage](crate::lineage) of instances up to date, and passes terminations and cancellations to children.
//!
//! A child that finishes without leaving work sends only its result. Otherwise it reports that it is open before it sends the result, and
//! later that it is closed. Messages between two instances keep their order, so the parent never takes an open child for a closed one.
//!
//! Without [`Feature::Descendants`], an instance forgets the children that it no longer awaits.

use std::ops::Range;
use std::sync::Arc;

use longhaul_types::{ExecutionId, Feature, InstanceId};

use super::context::Context;
use super::ending::Recursion;
use super::{cancel, terminate};
use crate::cancel::Request;
use crate::instance::{Child, Instance, ParentLink};
use crate::key::InstanceKey;
use crate::lineage::{Detached, DetachedState, Lineage, Replaced};
use crate::lists::map;
use crate::message::{ChildReport, MessageBody};
use crate::outstanding::cancellation_effect;
use crate::tables::TableFault;

/// Identifies a child to its parent: the parent's ID, the execution that the link names, and the child's number.
type ChildOf = (InstanceId, ExecutionId, u64);

/// Returns the origin for the links of an instance's new children.
pub(crate) fn origin_for_links(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Option<ExecutionId>, TableFault> {
    if !context.has(Feature::Descendants) {
        return Ok(None);
    }
    Ok(context.tables.instance(key)?.map(|it| it.origin().clone()))
}

/// Stops waiting for the results of all children.
pub(crate) fn detach_children(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    if context.has(Feature::Descendants) {
        for (seq, child) in map::first::<Child>(context.tables, key, usize::MAX)? {
            // A child whose result is on its way may have reported already.
            if map::get::<Detached>(context.tables, key, seq)?.is_none() {
                let detached = Detached {
                    instance: child.instance,
                    execution: existing(context, key)?.execution.clone(),
                    state: DetachedState::Running,
                };
                add_open(existing(context, key)?, seq, detached);
            }
        }
        map::spill::<Detached>(context.tables, key)?;
    }
    map::clear::<Child>(context.tables, key)
}

/// Prepares an instance for continue-as-new. Its open children stay its descendants, and the closed ones are released.
pub(crate) fn before_new_generation(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    detach_children(context, key)?;
    if !context.has(Feature::Descendants) {
        return Ok(());
    }
    let has_closed =
        existing(context, key)?.edit_lineage(|it| it.detached.len() as u64 > it.all_open());
    if has_closed {
        for (seq, child) in map::first::<Detached>(context.tables, key, usize::MAX)? {
            if child.state == DetachedState::Closed {
                map::remove_if::<Detached>(context.tables, key, seq, |_| true)?;
            }
        }
    }
    keep_origin(existing(context, key)?);
    Ok(())
}

/// Prepares a finished instance for a rewind, after which it has the link `parent`.
pub(crate) fn before_rewind(
    context: &mut Context<'_>,
    key: &InstanceKey,
    parent: Option<Arc<ParentLink>>,
) -> Result<(), TableFault> {
    if context.has(Feature::Descendants) {
        let instance = existing(context, key)?;
        keep_origin(instance);
        if instance.parent == parent {
            // It is rewound by itself, so its parent does not wait for it.
            return report(context, key, true);
        }
    }
    relink(context, key, parent)
}

fn keep_origin(instance: &mut Instance) {
    let origin = instance.origin().clone();
    instance.edit_lineage(|it| it.origin = Some(origin));
}

/// Gives a child the link under which its parent awaits it from now on.
pub(crate) fn relink(
    context: &mut Context<'_>,
    key: &InstanceKey,
    parent: Option<Arc<ParentLink>>,
) -> Result<(), TableFault> {
    let instance = existing(context, key)?;
    let previous = std::mem::replace(&mut instance.parent, parent);
    if let Some(previous) = previous.filter(|it| instance.parent.as_ref() != Some(it)) {
        instance.edit_lineage(|it| it.is_reported_open = false);
        send_closed(context, key, child_of(&previous));
    }
    Ok(())
}

/// Reports that an instance will leave work. Call this before its result is sent.
pub(crate) fn before_result(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    match context
        .tables
        .instance(key)?
        .is_some_and(Instance::has_open_work)
    {
        true => report(context, key, true),
        false => Ok(()),
    }
}

/// Tells the parent of a finished instance whether that is still open, if this has changed. A cancellation may have waited for the
/// work that has ended.
pub(crate) fn settle(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?;
    if let Some(canceled) = instance.filter(|it| it.cancellation.is_some()) {
        context.effects.extend(cancellation_effect(key, canceled));
    }
    match instance
        .filter(|it| it.status.is_terminal())
        .map(Instance::has_open_work)
    {
        Some(is_open) => report(context, key, is_open),
        None => Ok(()),
    }
}

/// Makes an instance report once it is closed, because its parent may get no result that says so.
pub(crate) fn owe_report(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    if context.has(Feature::Descendants) {
        let instance = existing(context, key)?;
        let has_parent = instance.parent.is_some();
        instance.edit_lineage(|it| it.is_reported_open = has_parent);
    }
    Ok(())
}

fn is_reported_open(instance: &Instance) -> bool {
    let lineage = instance.lineage.as_ref();
    lineage.is_some_and(|it| it.is_reported_open)
}

fn report(context: &mut Context<'_>, key: &InstanceKey, is_open: bool) -> Result<(), TableFault> {
    let is_enabled = context.has(Feature::Descendants);
    let instance = context.tables.instance(key)?;
    let changed = instance.filter(|it| is_enabled && is_reported_open(it) != is_open);
    let Some(link) = changed.and_then(|it| it.parent.clone()) else {
        return Ok(());
    };
    existing(context, key)?.edit_lineage(|it| it.is_reported_open = is_open);
    let origin = link.origin.as_ref().unwrap_or(&link.execution);
    send(
        context,
        key,
        child_of(&link),
        is_open.then(|| origin.clone()),
    );
    Ok(())
}

fn send_closed(context: &mut Context<'_>, key: &InstanceKey, child: ChildOf) {
    send(context, key, child, None);
}

fn send(
    context: &mut Context<'_>,
    key: &InstanceKey,
    (parent, execution, seq): ChildOf,
    open_under: Option<ExecutionId>,
) {
    // A client can start an instance with any parent, which has then given it no number.
    if context.has(Feature::Descendants) && seq > 0 {
        let report = ChildReport {
            child: key.id.clone(),
            execution,
            seq,
            open_under,
        };
        let body = MessageBody::ChildReport(Box::new(report));
        context.send(InstanceKey::new(key.hub, parent), body);
    }
}

fn child_of(link: &ParentLink) -> ChildOf {
    (link.instance.clone(), link.execution.clone(), link.seq)
}

/// Applies the report of a child.
pub(crate) fn receive(
    context: &mut Context<'_>,
    key: &InstanceKey,
    report: ChildReport,
) -> Result<(), TableFault> {
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(());
    };
    let Some(origin) = report.open_under else {
        if instance.execution == report.execution {
            // Source: the Durable Task Framework starts children that never send a result.
            map::remove_if::<Child>(context.tables, key, report.seq, |_| true)?;
        }
        let is_open = |state| state != DetachedState::Closed;
        close(context, key, (&report.execution, report.seq), is_open)?;
        let instance = context.tables.instance(key)?;
        context
            .effects
            .extend(instance.and_then(|it| cancellation_effect(key, it)));
        return Ok(());
    };
    let mut replaced = instance.lineage.iter().flat_map(|it| &it.replaced);
    let owner = replaced.find(|it| it.seqs.contains(&report.seq));
    if *owner.map_or(instance.origin(), |it| &it.origin) != origin {
        return Ok(());
    }
    let known = map::remove_if::<Detached>(context.tables, key, report.seq, |_| true)?;
    let detached = Detached {
        instance: report.child,
        execution: report.execution,
        state: DetachedState::Reported,
    };
    let instance = existing(context, key)?;
    match known.is_some_and(|it| it.state != DetachedState::Closed) {
        true => instance.edit_lineage(|it| drop(it.detached.inline.insert(report.seq, detached))),
        false => add_open(instance, report.seq, detached),
    }
    map::spill::<Detached>(context.tables, key)?;
    context.touch(key);
    settle(context, key)
}

/// Notes that the result of a child has arrived, whether or not it is awaited.
pub(crate) fn note_result(
    context: &mut Context<'_>,
    key: &InstanceKey,
    child: (&ExecutionId, u64),
) -> Result<(), TableFault> {
    close(context, key, child, |state| state == DetachedState::Running)
}

fn add_open(instance: &mut Instance, seq: u64, child: Detached) {
    instance.edit_lineage(|lineage| {
        lineage.detached.inline.insert(seq, child);
        match lineage
            .replaced
            .iter_mut()
            .find(|it| it.seqs.contains(&seq))
        {
            Some(replaced) => replaced.open += 1,
            None => lineage.open += 1,
        }
    });
}

/// Closes a detached child if `accepts` its state.
fn close(
    context: &mut Context<'_>,
    key: &InstanceKey,
    (execution, seq): (&ExecutionId, u64),
    accepts: impl FnOnce(DetachedState) -> bool,
) -> Result<(), TableFault> {
    let found = map::get::<Detached>(context.tables, key, seq)?;
    let Some(mut child) = found.filter(|it| it.execution == *execution && accepts(it.state)) else {
        return Ok(());
    };
    child.state = DetachedState::Closed;
    map::remove_if::<Detached>(context.tables, key, seq, |_| true)?;
    let instance = existing(context, key)?;
    let keeps_closed = instance.status.is_terminal() || instance.is_terminating();
    let closed = instance.edit_lineage(|lineage| {
        let mut replaced = lineage.replaced.iter();
        let Some(index) = replaced.position(|it| it.seqs.contains(&seq)) else {
            lineage.open -= 1;
            lineage
                .detached
                .inline
                .extend(keeps_closed.then_some((seq, child)));
            return None;
        };
        lineage.replaced[index].open -= 1;
        (lineage.replaced[index].open == 0).then(|| lineage.replaced.remove(index))
    });
    map::spill::<Detached>(context.tables, key)?;
    if let Some(replaced) = closed {
        send_closed(context, key, child_of(&replaced.parent));
    }
    context.touch(key);
    settle(context, key)
}

/// Sends a termination to the open children that an instance does not await.
pub(crate) fn terminate_detached(
    context: &mut Context<'_>,
    key: &InstanceKey,
    recursion: &Recursion,
) -> Result<(), TableFault> {
    send_to_detached(context, key, |child| recursion.message(child))
}

/// Sends a cancellation to all open children of an instance.
pub(crate) fn cancel_children(
    context: &mut Context<'_>,
    key: &InstanceKey,
    request: &Request,
) -> Result<(), TableFault> {
    let execution = existing(context, key)?.execution.clone();
    for (seq, child) in map::first::<Child>(context.tables, key, usize::MAX)? {
        send_cancellation(context, key, (&execution, seq), child.instance, request);
    }
    send_to_detached(context, key, |child| cancellation(request, child))
}

/// Sends a cancellation to the child that has this number in this execution.
pub(crate) fn send_cancellation(
    context: &mut Context<'_>,
    key: &InstanceKey,
    (execution, seq): (&ExecutionId, u64),
    child: InstanceId,
    request: &Request,
) {
    let body = cancellation(request, (key.id.clone(), execution.clone(), seq));
    context.send(InstanceKey::new(key.hub, child), body);
}

fn cancellation(request: &Request, child_of: ChildOf) -> MessageBody {
    MessageBody::Cancel {
        request: request.clone(),
        child_of,
    }
}

fn send_to_detached(
    context: &mut Context<'_>,
    key: &InstanceKey,
    message: impl Fn(ChildOf) -> MessageBody,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?;
    let lineage = instance.and_then(|it| it.lineage.as_deref());
    match lineage.filter(|it| it.open > 0).map(Lineage::own_seqs) {
        Some(seqs) => send_to_range(context, key, seqs, message),
        None => Ok(()),
    }
}

fn send_to_range(
    context: &mut Context<'_>,
    key: &InstanceKey,
    seqs: Range<u64>,
    message: impl Fn(ChildOf) -> MessageBody,
) -> Result<(), TableFault> {
    for (seq, child) in map::range::<Detached>(context.tables, key, seqs)? {
        if child.state != DetachedState::Closed {
            let body = message((key.id.clone(), child.execution, seq));
            context.send(InstanceKey::new(key.hub, child.instance), body);
        }
    }
    Ok(())
}

/// The meaning of the ID to which a parent has sent a message for its child.
enum Addressee {
    Child,
    /// The child was replaced, and has left the open children with these numbers.
    Replaced(Range<u64>),
    Gone,
}

/// Finds the child of a parent under its ID. One that has finished will report when it is closed.
fn addressee(
    context: &mut Context<'_>,
    key: &InstanceKey,
    child: &ChildOf,
) -> Result<Addressee, TableFault> {
    let instance = context.tables.instance(key)?;
    let is_child = |it: &&Instance| it.parent.as_ref().is_some_and(|it| child_of(it) == *child);
    if let Some(instance) = instance.filter(is_child) {
        if instance.status.is_terminal() {
            owe_report(context, key)?;
        }
        return Ok(Addressee::Child);
    }
    let lineage = instance.and_then(|it| it.lineage.as_deref());
    let mut replaced = lineage.into_iter().flat_map(|it| &it.replaced);
    let found = replaced.find(|it| child_of(&it.parent) == *child);
    Ok(found.map_or(Addressee::Gone, |it| Addressee::Replaced(it.seqs.clone())))
}

/// Applies the termination that a parent has sent to the ID of its child. Another instance with that ID is left alone.
pub(crate) fn terminate_child(
    context: &mut Context<'_>,
    key: &InstanceKey,
    child: ChildOf,
    request: terminate::Request,
) -> Result<(), TableFault> {
    match (addressee(context, key, &child)?, request.recursion()) {
        (Addressee::Child, _) => _ = terminate::request(context, key, request)?,
        (Addressee::Replaced(seqs), Some(recursion)) => {
            send_to_range(context, key, seqs, |it| recursion.message(it))?;
        }
        (Addressee::Replaced(_) | Addressee::Gone, _) => send_closed(context, key, child),
    }
    Ok(())
}

/// Does the same for a cancellation.
pub(crate) fn cancel_child(
    context: &mut Context<'_>,
    key: &InstanceKey,
    child: ChildOf,
    request: Request,
) -> Result<(), TableFault> {
    match addressee(context, key, &child)? {
        Addressee::Child => _ = cancel::request(context, key, request)?,
        Addressee::Replaced(seqs) => {
            send_to_range(context, key, seqs, |it| cancellation(&request, it))?;
        }
        Addressee::Gone => send_closed(context, key, child),
    }
    Ok(())
}

/// The open children that a new instance takes over from the earlier instances with its ID, to keep them reachable.
pub(crate) struct Inheritance {
    lineage: Lineage,
    last_seq: u64,
}

/// Removes the lineage of an instance that is about to be replaced. Returns the part that its successor must keep.
pub(crate) fn bequeath(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Option<Inheritance>, TableFault> {
    let has_children = |it: &Instance| it.lineage.is_some() || !it.children.is_empty();
    if !context.has(Feature::Descendants)
        || !context.tables.instance(key)?.is_some_and(has_children)
    {
        return Ok(None);
    }
    detach_children(context, key)?;
    map::load::<Detached>(context.tables, key)?;
    let instance = existing(context, key)?;
    let (origin, last_seq) = (instance.origin().clone(), instance.last_seq);
    let mut old = *instance.lineage.take().unwrap_or_default();
    let seqs = old.own_seqs().start..last_seq + 1;
    match instance.parent.clone() {
        Some(parent) if old.open > 0 => old.replaced.push(Replaced {
            origin,
            parent,
            seqs,
            open: old.open,
        }),
        parent => {
            old.detached.inline.retain(|seq, _| !seqs.contains(seq));
            if let Some(parent) = parent.filter(|_| old.is_reported_open) {
                send_closed(context, key, child_of(&parent));
            }
        }
    }
    old.detached
        .inline
        .retain(|_, it| it.state != DetachedState::Closed);
    let lineage = Lineage {
        detached: old.detached,
        replaced: old.replaced,
        ..Lineage::default()
    };
    Ok((!lineage.replaced.is_empty()).then_some(Inheritance { lineage, last_seq }))
}

/// Gives an inheritance to the new instance. Its own children get higher numbers.
pub(crate) fn inherit(
    context: &mut Context<'_>,
    key: &InstanceKey,
    inheritance: Inheritance,
) -> Result<(), TableFault> {
    let instance = existing(context, key)?;
    instance.last_seq = inheritance.last_seq;
    instance.lineage = Some(Box::new(inheritance.lineage));
    map::spill::<Detached>(context.tables, key)
}

/// Tells the parents that wait for a report from a record that it is being deleted. They lose track of the descendants below it.
pub(crate) fn before_deletion(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    let Some(instance) = context.tables.instance_outline(key)? else {
        return Ok(());
    };
    let own = instance
        .parent
        .iter()
        .filter(|_| is_reported_open(instance));
    let replaced = instance.lineage.iter().flat_map(|it| &it.replaced);
    let links = own.chain(replaced.map(|it| &it.parent));
    for child in Vec::from_iter(links.map(|it| child_of(it))) {
        send_closed(context, key, child);
    }
    Ok(())
}

fn existing<'a>(
    context: &'a mut Context<'_>,
    key: &InstanceKey,
) -> Result<&'a mut Instance, TableFault> {
    let instance = context.tables.instance_mut(key)?;
    Ok(instance.expect("the caller has found the instance"))
}
