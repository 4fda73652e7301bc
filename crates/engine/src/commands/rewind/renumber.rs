//! Closes the gaps that removed timers leave among the action ids of a history.
//!
//! Workers number their actions in the order in which they decide them. The replay does not create a removed timer again, so
//! every later action of another branch gets a lower id than it had:
//!
//! ```text
//! Sched(1) Sched(2) │ Failed(1) Timer(3) │ Fired(3) │ Done(2) Sched(4) │ Done(4) Completed     before
//!          Sched(2) │                    │          │ Done(2) Sched(3) │ Done(3)               after
//! ```

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};

use crate::history::fields::{Field, Fields, Value};
use crate::history::read::{Stored, read};
use crate::history::wire::{put_bytes, put_int32};

/// Field of `HistoryEvent` with the action id of a decision.
const EVENT_ID: u32 = 1;

/// The action ids that are no longer used.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Renumbering(pub(super) BTreeSet<i32>);

impl Renumbering {
    pub(super) fn new_id(&self, old: i32) -> i32 {
        old - self.0.range(0..old.max(0)).count() as i32
    }

    pub(super) fn old_id(&self, new: i32) -> i32 {
        self.0
            .iter()
            .fold(new, |id, gap| id + i32::from((0..=id).contains(gap)))
    }

    /// Returns the events with the new ids.
    pub(super) fn apply(&self, events: Vec<Bytes>) -> Vec<Bytes> {
        if self.0.is_empty() {
            return events;
        }
        let renumbered = |event| renumbered(event, |id| self.new_id(id));
        events.iter().map(renumbered).collect()
    }
}

/// Returns a decision or a result that has this action id.
pub(crate) fn with_id(event: &Bytes, id: i32) -> Bytes {
    renumbered(event, |_| id)
}

fn renumbered(event: &Bytes, new_id: impl Fn(i32) -> i32) -> Bytes {
    // The field of a result's body that has the id of its action.
    let reference = match read(event) {
        Stored::TaskCompleted(_)
        | Stored::TaskFailed(_)
        | Stored::ChildCompleted(_)
        | Stored::ChildFailed(_) => Some(1),
        Stored::TimerFired(_) => Some(2),
        _ => None,
    };
    let Some(reference) = reference else {
        return with_new_id(event, EVENT_ID, &new_id);
    };
    let mut out = BytesMut::with_capacity(event.len());
    for field in Fields::of(event).map_while(Result::ok) {
        match field.value {
            // The other message of an event is its timestamp.
            Value::Bytes(body) if field.number > 2 => {
                let body = with_new_id(&event.slice_ref(body), reference, &new_id);
                put_bytes(&mut out, field.number, &body);
            }
            _ => out.extend_from_slice(field.whole),
        }
    }
    out.freeze()
}

/// Returns a message with the new id in one of its fields.
fn with_new_id(message: &Bytes, number: u32, new_id: impl Fn(i32) -> i32) -> Bytes {
    let mut out = BytesMut::with_capacity(message.len());
    // An id of 0 is encoded by leaving the field out.
    let has_id = |it: &Field<'_>| it.number == number && matches!(it.value, Value::Varint(_));
    if new_id(0) != 0 && !Fields::of(message).flatten().any(|it| has_id(&it)) {
        put_int32(&mut out, number, new_id(0));
    }
    for field in Fields::of(message) {
        let Ok(field) = field else {
            return message.clone();
        };
        match field.value {
            Value::Varint(id) if field.number == number => {
                put_int32(&mut out, number, new_id(id as i32));
            }
            _ => out.extend_from_slice(field.whole),
        }
    }
    out.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_close_the_gaps_and_can_be_traced_back() {
        let renumbering = Renumbering([2, 3, 6].into());
        let old = [-1, 0, 1, 4, 5, 7];
        let new = old.map(|id| renumbering.new_id(id));
        assert_eq!(new, [-1, 0, 1, 2, 3, 4]);
        assert_eq!(new.map(|id| renumbering.old_id(id)), old);
    }

    #[test]
    fn an_event_gets_any_id_including_zero() {
        use super::super::failures::tests::event;
        for (old, new) in [(0, 2), (2, 0), (3, 2), (2, 2)] {
            for kind in ["run", "done", "failed"] {
                let renumbered = with_id(&event(&format!("{kind}:{old}")), new);
                assert_eq!(read(&renumbered), read(&event(&format!("{kind}:{new}"))));
            }
        }
    }
}
