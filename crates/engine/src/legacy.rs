//! The rules of releases before 0.5, which only the replay of their logs needs.
//!
//! An old log entry must produce the state that its release produced, because the following entries were computed from that state.
//! So these rules never change. A leader raises its partition to [`FeatureLevel::BASELINE`] before it serves anything, so previews,
//! advice and all other code outside [`crate::apply()`] can ignore them.
//!
//! When the baseline moves, each [`longhaul_types::Feature`] that a command checks becomes a predicate here.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::FeatureLevel;
use crate::command::Undo;
use crate::commands::rewind::blame;
use crate::commands::rewind::cut::Cut;
use crate::commands::rewind::failures::{Heuristics, Undone};
use crate::history::read::{Stored, open_suspensions, read};
use crate::instance::Status;
use crate::rewind::{Obstacle, RewindOptions};
use crate::tables::Tables;

/// The old rules that a partition still follows. From the baseline on, it follows none.
#[derive(Clone, Copy)]
pub(crate) struct Legacy(FeatureLevel);

impl Legacy {
    pub(crate) fn of(tables: &dyn Tables) -> Self {
        Self(tables.partition().level)
    }

    // Rules that ended with release 0.3.

    /// Returns whether lists stay in their records at any length, instead of spilling into rows.
    pub(crate) fn keeps_lists_in_records(self) -> bool {
        self.0 < FeatureLevel::V0_3
    }

    /// Returns whether only its worker can terminate an instance that has started. Each termination then waits in the inbox, even a
    /// repeated one, and reaches the children only when the worker has ended the instance.
    pub(crate) fn needs_worker_to_terminate(self) -> bool {
        self.0 < FeatureLevel::V0_3
    }

    /// Returns whether the events that a client preserves over continue-as-new are sent like any others, so that newer events
    /// overtake them.
    pub(crate) fn reorders_preserved_events(self) -> bool {
        self.0 < FeatureLevel::V0_3
    }

    /// Returns whether the partition records nothing about blobs, and rejects the commands that purge them.
    pub(crate) fn ignores_blobs(self) -> bool {
        self.0 < FeatureLevel::V0_3
    }

    /// Returns whether a rewind takes the timers of a retry policy for ordinary decisions, and compares the attempts of a child by
    /// their ID alone.
    fn ignores_retry_timers(self) -> bool {
        self.0 < FeatureLevel::V0_3
    }

    // Rules that ended with release 0.4.

    /// Returns whether entities keep no record of their failed operations.
    pub(crate) fn forgets_entity_failures(self) -> bool {
        self.0 < FeatureLevel::V0_4
    }

    /// Returns whether a rewound parent starts a child again that has completed since its failure, instead of taking its result.
    pub(crate) fn restarts_completed_children(self) -> bool {
        self.0 < FeatureLevel::V0_4
    }

    /// Returns whether a rewound parent recognizes a child only by its link, and ignores what its own history says about the call.
    pub(crate) fn finds_children_only_by_link(self) -> bool {
        self.0 < FeatureLevel::V0_4
    }

    /// Returns whether a live child keeps its old link when its parent retries it under the same action ID.
    pub(crate) fn keeps_links_of_retried_children(self) -> bool {
        self.0 < FeatureLevel::V0_4
    }

    /// Returns whether an instance that has ended with this status drops all messages, instead of keeping results for a rewind.
    /// Release 0.4 keeps them only for failed instances.
    pub(crate) fn drops_late_results(self, status: Status) -> bool {
        match status {
            Status::Failed => self.0 < FeatureLevel::V0_4,
            _ => self.0 < FeatureLevel::V0_5,
        }
    }

    // Rules that ended with release 0.5.

    /// Returns whether a failed instance drops external events, instead of keeping them for a rewind.
    pub(crate) fn drops_late_events(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether the history does not show which turns have changed the custom status.
    pub(crate) fn omits_status_marks(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether continue-as-new stays in the trace of the first generation, and a restart has no trace context.
    pub(crate) fn starts_no_new_traces(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether a rewind keeps no record of the events that it removes.
    pub(crate) fn forgets_removed_events(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether a rewind sends an open entity call again, without asking the entity what has become of it.
    pub(crate) fn resends_open_calls(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether a running activity is scheduled again if a rewind changes its action ID. Results are then never renumbered.
    pub(crate) fn repeats_renumbered_activities(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether a rewind schedules an open activity from its event even if the client has left out the input, instead of
    /// letting the replay schedule it.
    pub(crate) fn schedules_activities_without_input(self, options: &RewindOptions) -> bool {
        self.0 < FeatureLevel::V0_5 && !options.reopen
    }

    /// Returns whether the actions of the turn that failed take effect again when the replay repeats them.
    fn repeats_last_turn(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns whether a rewind leaves a suspension in the history that the instance was never resumed from.
    fn keeps_open_suspensions(self, options: &RewindOptions) -> bool {
        self.0 < FeatureLevel::V0_5 && !options.reopen
    }

    /// Returns whether a rewind understands only the errors of .NET and Java, and misses Python's retries of an activity without
    /// an input.
    fn misreads_python_and_javascript(self) -> bool {
        self.0 < FeatureLevel::V0_5
    }

    /// Returns the events that a rewind removes by the old rules; `None` if the current ones apply.
    pub(crate) fn cut(
        self,
        events: &[Bytes],
        status: Status,
        (options, undo): (&RewindOptions, Undo),
    ) -> Option<Result<Cut, Obstacle>> {
        if self.0 >= FeatureLevel::V0_5 && undo == Undo::UnhandledFailures {
            return None;
        }
        let failures = |horizon| match undo {
            Undo::EveryFailure => every_failure(events),
            Undo::UnhandledFailures => self.heuristics().undone(events, horizon),
        };
        let cut = Cut::with_failures(events, status, options, self.0, failures);
        Some(cut.map(|mut cut| {
            if self.repeats_last_turn() {
                cut.withdrawn.clear();
            }
            if self.keeps_open_suspensions(options) {
                for index in open_suspensions(events) {
                    cut.indexes.remove(&index);
                }
            }
            cut
        }))
    }

    fn heuristics(self) -> Heuristics {
        let mut heuristics = Heuristics::CURRENT;
        if self.ignores_retry_timers() {
            heuristics.follows_timers = false;
            heuristics.compares_child_names = false;
        }
        if self.misreads_python_and_javascript() {
            heuristics.knows_empty_inputs = false;
            heuristics.blame = blame::of_concurrent;
        }
        heuristics
    }
}

/// Returns what [`Undo::EveryFailure`] removes: all failures of children, and all failures of activities with their requests.
pub(crate) fn every_failure(events: &[Bytes]) -> Undone {
    // Retries may reuse an action ID, so a result belongs to the last activity without one.
    let mut open: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    let mut indexes = BTreeSet::new();
    for (index, event) in events.iter().enumerate() {
        match read(event) {
            Stored::TaskScheduled { id, .. } => open.entry(id).or_default().push(index),
            Stored::TaskCompleted(id) => {
                open.entry(id).or_default().pop();
            }
            Stored::TaskFailed(id) => {
                indexes.insert(index);
                indexes.extend(open.entry(id).or_default().pop());
            }
            Stored::ChildFailed(_) => {
                indexes.insert(index);
            }
            _ => {}
        }
    }
    Undone {
        indexes,
        ..Undone::default()
    }
}
