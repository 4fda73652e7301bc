//! Bounds the size of the task queues of a task hub, because every node keeps them in memory.
//!
//! Requests are checked, not the catalog's commands: replicas of all releases must apply those alike.

use longhaul_limiter::HubQueues;

use crate::api_error::ApiError;

/// Maximum size of the names in the task queues of a task hub. The rest of a task queue has a small, bounded size.
const BYTES_MAX: usize = 4 << 20;

/// The bytes that a name counts beyond its length, for the entry that holds it.
const ENTRY_BYTES: usize = 64;

/// Rejects a change that grows the task queues beyond the limit. Those that exceed it already can be paused, changed and reduced.
pub(super) fn check(before: &HubQueues, after: &HubQueues) -> Result<(), ApiError> {
    let size = bytes(after);
    if size <= BYTES_MAX || size <= bytes(before) {
        return Ok(());
    }
    let message = format!(
        "the names in the task queues of this task hub would take {size} bytes, and the limit is {BYTES_MAX}; \
         each name of a task queue, of its work or of a tenant counts with its length and {ENTRY_BYTES} bytes"
    );
    Err(ApiError::invalid(message).hint(
        "replace names with a prefix such as Send*, or remove task queues or the settings of single tenants",
    ))
}

fn bytes(queues: &HubQueues) -> usize {
    let lengths = queues.all().flat_map(|queue| {
        let work = queue.definition.names.iter().flatten();
        let names = work.chain(queue.definition.tenants.keys());
        names.map(String::len).chain([queue.name.len()])
    });
    lengths.map(|length| length + ENTRY_BYTES).sum()
}

#[cfg(test)]
mod tests {
    use longhaul_limiter::{Change, Definition, Pause, QueueName, TenantSettings};

    use super::*;

    /// Number of the task queues of [`queues`] that reach the limit exactly, with [`listing`].
    const FITTING: usize = 256;

    /// Returns task queues with this definition, whose own names count 256 bytes each.
    fn queues(count: usize, definition: &Definition) -> HubQueues {
        let names = (0..count).map(|number| QueueName::from(format!("{number:0192}")));
        HubQueues::default().changed(Change {
            queues: names.map(|it| (it, Some(definition.clone()))).collect(),
            pause: None,
        })
    }

    /// Returns a definition with 63 names that count 256 bytes each.
    fn listing() -> Definition {
        Definition {
            names: [(); 3].map(|()| vec!["n".repeat(192); 21]),
            ..Definition::default()
        }
    }

    #[test]
    fn task_queues_grow_up_to_the_limit() {
        let full = queues(FITTING, &listing());
        assert_eq!(check(&HubQueues::default(), &full), Ok(()));
        let rejection = check(&full, &queues(FITTING + 1, &listing())).expect_err("too large");
        let expected = "would take 4210688 bytes, and the limit is 4194304";
        assert!(rejection.message().contains(expected), "{rejection:?}");
    }

    #[test]
    fn many_tenants_with_short_names_reach_the_limit() {
        let tenants = (0..1_000).map(|number: u32| (number.to_string(), TenantSettings::default()));
        let definition = Definition {
            tenants: tenants.collect(),
            ..Definition::default()
        };
        let none = HubQueues::default();
        assert_eq!(check(&none, &queues(60, &definition)), Ok(()));
        assert!(check(&none, &queues(70, &definition)).is_err());
    }

    #[test]
    fn task_queues_beyond_the_limit_can_be_paused_and_reduced_but_not_grown() {
        let before = queues(FITTING + 2, &listing());
        let paused = Definition {
            pause: Some(Pause {
                since: 1,
                reason: "the database is down".to_owned(),
            }),
            ..listing()
        };
        assert_eq!(check(&before, &queues(FITTING + 2, &paused)), Ok(()));
        assert_eq!(check(&before, &queues(FITTING + 1, &listing())), Ok(()));
        assert!(check(&before, &queues(FITTING + 3, &listing())).is_err());
    }
}
