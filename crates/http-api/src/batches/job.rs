//! State of a batch job. It is the input of the job's orchestration.

use std::collections::BTreeSet;

use longhaul_auth::Identity;
use longhaul_engine::{InstanceView, Status};
use longhaul_http_types::{
    Batch, BatchAction, BatchFailure, BatchRequest, BatchState, Term, Time, Zone,
};
use longhaul_types::excerpt;
use serde::{Deserialize, Serialize};

use super::selection::Counted;
use crate::filter::{Clock, Filter};
use crate::rewinds::Wanted;
use crate::{cancellation, render, retry};

/// Number of failures that are stored with their reasons. They are part of the job's state, which every step rewrites.
pub(crate) const FAILURES_MAX: usize = 200;

/// Maximum length of the ids in [`Job::changed`] together, in bytes: about 10,000 ids.
const CHANGED_BYTES_MAX: usize = 400 << 10;

/// The change that a job makes to each instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Suspend,
    Resume,
    Cancel,
    /// Also fails calls that may be part of a compensation.
    ForcedCancel,
    Terminate,
    /// Replaces an ended instance by a new one with the same id.
    Restart,
    /// Starts a new instance with the same input.
    Copy,
    Rewind,
    /// Rewinds from the step with this name.
    RewindFrom(String),
    /// Rewinds with any other options.
    RewindWith(Wanted),
    Purge,
    Retry,
    /// Also fires the timers after a failure that are not known to be a backoff.
    ForcedRetry,
    /// Retries only held work, and applies its next responses.
    GiveUp,
}

impl Operation {
    pub(crate) fn of(request: &BatchRequest) -> Self {
        match request.action {
            BatchAction::Suspend => Self::Suspend,
            BatchAction::Resume => Self::Resume,
            BatchAction::Cancel if request.force == Some(true) => Self::ForcedCancel,
            BatchAction::Cancel => Self::Cancel,
            BatchAction::Terminate => Self::Terminate,
            BatchAction::Restart if request.new_instance_ids == Some(false) => Self::Restart,
            BatchAction::Restart => Self::Copy,
            BatchAction::Rewind => match Wanted::from(request) {
                wanted if wanted.is_refined() || wanted.only_failed => Self::RewindWith(wanted),
                wanted => wanted.from.map_or(Self::Rewind, Self::RewindFrom),
            },
            BatchAction::Purge => Self::Purge,
            BatchAction::Retry if request.no_hold == Some(true) => Self::GiveUp,
            BatchAction::Retry if request.force == Some(true) => Self::ForcedRetry,
            BatchAction::Retry => Self::Retry,
        }
    }

    /// Returns the options of a rewind. They are empty for other operations.
    pub(crate) fn rewind_options(&self) -> Wanted {
        match self {
            Self::RewindWith(wanted) => wanted.clone(),
            Self::RewindFrom(step) => Wanted {
                from: Some(step.clone()),
                ..Wanted::default()
            },
            _ => Wanted::default(),
        }
    }

    /// Returns whether it rewinds instances with this status.
    pub(crate) fn rewinds(&self, status: Status) -> bool {
        match self {
            Self::RewindWith(wanted) if wanted.reopen => status.is_terminal(),
            _ => self.action() == BatchAction::Rewind && status == Status::Failed,
        }
    }

    /// Returns the verb for the audit log.
    pub(crate) fn verb(&self) -> &'static str {
        match self {
            Self::Suspend => "suspend",
            Self::Resume => "resume",
            Self::Cancel => "cancel",
            Self::ForcedCancel => cancellation::FORCE,
            Self::Terminate => "terminate",
            Self::Restart => "restart",
            Self::Copy => "restart with a new id",
            Self::Rewind | Self::RewindFrom(_) | Self::RewindWith(_) => "rewind",
            Self::Purge => "purge",
            Self::Retry | Self::ForcedRetry => "retry",
            Self::GiveUp => retry::GIVE_UP,
        }
    }

    pub(crate) fn action(&self) -> BatchAction {
        match self {
            Self::Suspend => BatchAction::Suspend,
            Self::Resume => BatchAction::Resume,
            Self::Cancel | Self::ForcedCancel => BatchAction::Cancel,
            Self::Terminate => BatchAction::Terminate,
            Self::Restart | Self::Copy => BatchAction::Restart,
            Self::Rewind | Self::RewindFrom(_) | Self::RewindWith(_) => BatchAction::Rewind,
            Self::Purge => BatchAction::Purge,
            Self::Retry | Self::ForcedRetry | Self::GiveUp => BatchAction::Retry,
        }
    }
}

/// Definition and progress of a batch job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Job {
    /// Task hub of the instances.
    pub(crate) hub: String,
    /// The caller with whose rights it runs; `None` in stored jobs that predate this field.
    #[serde(default)]
    pub(crate) by: Option<Identity>,
    #[serde(rename = "action")]
    pub(crate) operation: Operation,
    pub(crate) reason: Option<String>,
    pub(crate) recursive: Option<bool>,
    pub(crate) target: Target,
    pub(crate) expected: Option<u64>,
    /// Whether all instances have been processed.
    pub(crate) over: bool,
    pub(crate) done: u64,
    pub(crate) skipped: u64,
    pub(crate) failed: u64,
    /// The first [`FAILURES_MAX`] instances that were not changed.
    pub(crate) failures: Vec<BatchFailure>,
    /// The first instances that were changed or started, so that their ends can be reported.
    #[serde(default)]
    pub(crate) changed: Vec<String>,
    /// Whether a step may have run twice. The changes of its first run are not counted as such.
    #[serde(default)]
    pub(crate) has_repeated: bool,
    /// The separators of the tenants that the ids of copies keep. They are stored, so that a repeated step derives the same ids after
    /// a change of the task queues.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) id_separators: BTreeSet<String>,
    /// The beginning of the pause of a restore during which it was created. Such a pause holds all other jobs of its task hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) created_in_pause: Option<u64>,
    /// For a rewind: the sub-orchestrations of selected instances that have no outcome of their own. Those that are left at the
    /// end were rewound with their parents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) children: Option<Counted>,
}

/// The instances that are still to be processed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// Instances that the request listed by id.
    Listed {
        /// Number of listed instances.
        count: u64,
        /// Ids that are still to be processed.
        ids: Vec<String>,
        /// Time of the plan that was shown, if there was one.
        #[serde(default)]
        before: Option<Time>,
    },
    /// Instances that match a filter.
    Found {
        /// The filter.
        q: String,
        /// Whether to leave out sub-orchestrations.
        root: bool,
        /// Time zone of the days and local times in the filter.
        #[serde(default)]
        zone: Zone,
        /// Time of the plan that was shown, else of the creation of the job. Relative times count from it.
        before: Time,
        /// Position from which the search continues.
        cursor: Option<String>,
        /// The matches that were counted when the job was created. It takes no others. `None` if they were too many to count, and in
        /// stored jobs that predate this field.
        #[serde(default)]
        counted: Option<Counted>,
    },
}

impl Target {
    /// Returns the time after which no instance is taken that is created or ends.
    pub(crate) fn as_of(&self) -> Option<Time> {
        match self {
            Self::Listed { before, .. } => *before,
            Self::Found { before, .. } => Some(*before),
        }
    }
}

impl Job {
    /// Creates a job that has not begun, without a reason.
    pub(crate) fn new(hub: String, operation: Operation, target: Target) -> Self {
        Self {
            hub,
            by: None,
            operation,
            reason: None,
            recursive: None,
            target,
            expected: None,
            over: false,
            done: 0,
            skipped: 0,
            failed: 0,
            failures: Vec::new(),
            changed: Vec::new(),
            has_repeated: false,
            created_in_pause: None,
            children: None,
            id_separators: BTreeSet::new(),
        }
    }

    /// Counts an instance that was changed or started, and stores its id if there is room.
    pub(crate) fn record_change(&mut self, id: String) {
        // Once an id had no room, no further ones are stored, and their lengths need not be added up again.
        let has_all = self.changed.len() as u64 == self.done;
        self.done += 1;
        if has_all {
            let stored: usize = self.changed.iter().map(String::len).sum();
            if stored + id.len() <= CHANGED_BYTES_MAX {
                self.changed.push(id);
            }
        }
    }

    /// Counts an instance that was not changed, and stores the reason if there is room.
    pub(crate) fn leave_out(&mut self, instance_id: &str, skipped: bool, reason: String) {
        let count = if skipped {
            &mut self.skipped
        } else {
            &mut self.failed
        };
        *count += 1;
        if self.failures.len() < FAILURES_MAX {
            self.failures.push(BatchFailure {
                instance_id: instance_id.to_owned(),
                skipped,
                reason: excerpt::beginning(&reason, 300).into_owned(),
            });
        }
    }

    /// Returns how many of the expected instances the job has not met, once it is over and if there are any.
    fn unmatched(&self) -> Option<u64> {
        let met = self.done + self.skipped + self.failed;
        self.expected?
            .checked_sub(met)
            .filter(|it| self.over && *it > 0)
    }

    /// Returns how many of those were rewound with their parents, if there are any.
    fn with_parent(&self) -> Option<u64> {
        Some(self.children.as_ref()?.count().min(self.unmatched()?)).filter(|it| *it > 0)
    }

    /// Returns whether the job may have made changes that it has not counted. A cancellation drops the result of the running step.
    fn is_interrupted(&self, status: Status) -> bool {
        let is_canceled = matches!(status, Status::Terminated | Status::Canceled);
        (self.has_repeated || is_canceled) && self.expected != Some(self.done)
    }

    /// Reads the job from its orchestration instance. Returns `None` if the instance is not a batch job.
    pub(crate) fn of_view(view: &InstanceView) -> Option<Self> {
        // The output of the last step is newer than its input.
        let newest = match view.status {
            Status::Completed => view.output.as_ref(),
            _ => view.input.as_ref(),
        };
        serde_json::from_slice(newest.or(view.input.as_ref())?).ok()
    }

    /// Converts the job to the type of the API.
    pub(crate) fn into_batch(self, view: &InstanceView) -> Batch {
        let (terms, instance_ids) = match &self.target {
            Target::Listed { count, .. } => (None, Some(*count)),
            Target::Found {
                q,
                root,
                zone,
                before,
                ..
            } => {
                let clock = Clock {
                    now: *before,
                    zone: zone.clone(),
                };
                (Some(terms(q, *root, &clock)), None)
            }
        };
        let failure = view.failure.as_ref().and_then(|it| render::decoded(it));
        let rewind = self.operation.rewind_options();
        Batch {
            unmatched: self.unmatched(),
            with_parent: self.with_parent(),
            interrupted: self.is_interrupted(view.status).then_some(true),
            id: view.key.id.as_str().to_owned(),
            hub: self.hub,
            created_by: self.by.map(|by| by.shown_name()),
            action: self.operation.action(),
            new_instance_ids: match self.operation {
                Operation::Copy => Some(true),
                Operation::Restart => Some(false),
                _ => None,
            },
            force: matches!(
                self.operation,
                Operation::ForcedRetry | Operation::ForcedCancel
            )
            .then_some(true),
            no_hold: (self.operation == Operation::GiveUp).then_some(true),
            from: rewind.from,
            call: rewind.call,
            failed_call: rewind.failed_call.then_some(true),
            drop_events: rewind.drop_events.then_some(true),
            only_failed: rewind.only_failed.then_some(true),
            reopen: rewind.reopen.then_some(true),
            reason: self.reason,
            recursive: self.recursive,
            terms,
            instance_ids,
            state: match view.status {
                Status::Pending | Status::Running | Status::Suspended => BatchState::Running,
                Status::Completed => BatchState::Completed,
                Status::Terminated | Status::Canceled => BatchState::Canceled,
                Status::Failed => BatchState::Failed,
            },
            created_at: render::time(view.created_at),
            updated_at: render::time(view.updated_at),
            ended_at: view.completed_at.map(render::time),
            expected: self.expected,
            done: self.done,
            skipped: self.skipped,
            failed: self.failed,
            error: failure.map(|failure| failure.message),
            outcome: None,
        }
    }
}

/// Parses the filter for display. It was validated when the job was created, so errors are ignored.
fn terms(q: &str, root: bool, clock: &Clock) -> Vec<Term> {
    let filter = Filter::parse_stored(q, clock).unwrap_or_default();
    // Some terms of the filter override `root`.
    let adds_root = root && filter.clone().of_roots() != filter;
    let mut terms = filter.terms;
    if adds_root {
        terms.push(Term {
            field: longhaul_http_types::Field::Root,
            text: "root:true".to_owned(),
            label: "without sub-orchestrations".to_owned(),
            warning: None,
            unmatched: None,
        });
    }
    terms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_changed_instances_are_stored_and_all_are_counted() {
        let target = Target::Listed {
            count: 0,
            ids: Vec::new(),
            before: None,
        };
        let mut job = Job::new("default".to_owned(), Operation::Rewind, target);
        for number in 0..20_000 {
            job.record_change(format!("{number:040}"));
        }
        assert_eq!(
            (job.done, job.changed.len()),
            (20_000, CHANGED_BYTES_MAX / 40)
        );
        job.record_change("short".to_owned());
        assert_eq!(job.changed.len(), CHANGED_BYTES_MAX / 40);
    }

    #[test]
    fn the_numbers_of_a_job_add_up_and_say_when_they_are_lower_bounds() {
        for (status, expected, done, has_repeated, reported) in [
            (Status::Completed, Some(9), 9, false, (None, false)),
            (Status::Completed, Some(9), 9, true, (None, false)),
            (Status::Completed, Some(9), 7, false, (Some(2), false)),
            (Status::Completed, Some(9), 7, true, (Some(2), true)),
            (Status::Completed, None, 7, true, (None, true)),
            (Status::Running, Some(9), 7, false, (None, false)),
            (Status::Terminated, Some(9), 0, false, (None, true)),
        ] {
            let target = Target::Listed {
                count: 0,
                ids: Vec::new(),
                before: None,
            };
            let job = Job {
                over: status == Status::Completed,
                expected,
                done,
                has_repeated,
                ..Job::new("default".to_owned(), Operation::Purge, target)
            };
            assert_eq!(
                (job.unmatched(), job.is_interrupted(status)),
                reported,
                "{status:?} {job:?}"
            );
        }
    }

    #[test]
    fn jobs_of_earlier_releases_continue() {
        let job = r#"{"hub":"default","action":"restart","reason":null,"recursive":null,"target":{"Found":{"q":"",
            "root":true,"before":"2026-12-18T12:00:00Z","cursor":null}},"expected":null,"over":false,"done":3,"skipped":0,
            "failed":0,"failures":[]}"#;
        let job: Job = serde_json::from_str(job).expect("valid");
        // Their restarts replace instances.
        assert_eq!(job.operation, Operation::Restart);
        assert!(matches!(job.target, Target::Found { zone, .. } if zone == Zone::default()));
        let listed = serde_json::from_str::<Target>(r#"{"Listed":{"count":1,"ids":["a"]}}"#);
        assert_eq!(listed.expect("valid").as_of(), None);
    }

    #[test]
    fn sub_orchestrations_are_called_left_out_only_if_they_are() {
        let clock = Clock {
            now: Time::new(0, 0),
            zone: Zone::default(),
        };
        for (q, count) in [
            ("name:A", 2),
            ("root:false", 1),
            ("root:true", 1),
            ("parent:a", 1),
        ] {
            assert_eq!(terms(q, true, &clock).len(), count, "{q}");
        }
    }
}
