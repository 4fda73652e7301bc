//! Reorders the inbox of a canceled instance, a page at a time. No turn may be leased meanwhile.

use crate::commands::context::Context;
use crate::instance::{InboxKind, InboxMessage};
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::tables::TableFault;

/// Number of messages that are read at once. Each may have a payload of a megabyte.
const PAGE: usize = 32;

/// Moves to the front all suspensions and resumptions, then `first`, and then the messages that `selects` accepts and may change.
/// Returns their number.
pub(super) fn bring_forward(
    context: &mut Context<'_>,
    key: &InstanceKey,
    first: Option<InboxMessage>,
    mut selects: impl FnMut(&mut InboxMessage) -> bool,
) -> Result<u32, TableFault> {
    let (mut front, mut selected) = (Vec::new(), Vec::from_iter(first));
    sift(context, key, |mut message| {
        if matches!(message.kind, InboxKind::Suspended | InboxKind::Resumed) {
            front.push(message);
        } else if selects(&mut message) {
            selected.push(message);
        } else {
            return Some(message);
        }
        None
    })?;
    front.extend(selected);
    let count = u32::try_from(front.len()).unwrap_or(u32::MAX);
    queue::prepend(context.tables, key, front)?;
    Ok(count)
}

/// Removes the messages that `goes` accepts.
pub(super) fn remove(
    context: &mut Context<'_>,
    key: &InstanceKey,
    goes: impl Fn(&InboxMessage) -> bool,
) -> Result<(), TableFault> {
    sift(context, key, |message| Some(message).filter(|it| !goes(it)))
}

/// Passes all messages to `keep` in order, and keeps those that it returns.
fn sift(
    context: &mut Context<'_>,
    key: &InstanceKey,
    mut keep: impl FnMut(InboxMessage) -> Option<InboxMessage>,
) -> Result<(), TableFault> {
    let mut left = context.tables.instance(key)?.map_or(0, |it| it.inbox.len());
    while left > 0 {
        let page: Vec<InboxMessage> = queue::take_front(context.tables, key, left.min(PAGE))?;
        left = left.saturating_sub(PAGE);
        for message in page.into_iter().filter_map(&mut keep) {
            queue::push_back(context.tables, key, message)?;
        }
    }
    Ok(())
}
