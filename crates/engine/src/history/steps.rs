//! Looks up the steps of a history by their action IDs.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Frames;
use super::read::{Stored, id_of, read};

/// Whether a history has a step with a certain action ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recorded {
    No,
    Yes,
    /// Its last attempt has failed.
    AsFailed,
}

/// Returns for each of these action IDs whether runs of framed events have its step. A damaged run is read up to the damage.
pub(crate) fn find_steps(
    history: &[Bytes],
    ids: impl Iterator<Item = i32>,
) -> BTreeMap<i32, Recorded> {
    let mut steps = BTreeMap::from_iter(ids.map(|id| (id, Recorded::No)));
    let events = history
        .iter()
        .flat_map(|run| Frames::new(run.clone()).map_while(Result::ok));
    for event in events {
        let (id, recorded) = match read(&event) {
            Stored::TaskFailed(id) | Stored::ChildFailed(id) => (id, Recorded::AsFailed),
            stored if is_step(&stored) => (id_of(&event), Recorded::Yes),
            _ => continue,
        };
        steps.entry(id).and_modify(|it| *it = recorded);
    }
    steps
}

/// Returns whether an event records an action that does not end the execution.
pub(crate) fn is_step(event: &Stored) -> bool {
    matches!(
        event,
        Stored::TaskScheduled { .. }
            | Stored::ChildCreated(_)
            | Stored::TimerCreated(..)
            | Stored::Sent { .. }
            | Stored::OperationCalled { .. }
            | Stored::OperationSignaled
            | Stored::LockRequested { .. }
            | Stored::Unlocked { .. }
    )
}
