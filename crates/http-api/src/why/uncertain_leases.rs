//! Explains leased work that its worker may no longer have, because a node or the worker has stopped.

use std::time::Duration;

use longhaul_dispatch::LeaseUncertainty;
use longhaul_engine::Status;
use longhaul_engine::cancel::Phase;
use longhaul_http_types::{Phrase, phrase};
use longhaul_partition::Awaited;
use longhaul_types::Timestamp;

use super::Facts;

/// How long a heartbeat counts as evidence that its activity is running.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(60);

impl Facts<'_> {
    /// Returns whether a lease is uncertain, and no recent heartbeat shows that its item is running.
    pub(super) fn may_be_lost(
        &self,
        uncertainty: Option<LeaseUncertainty>,
        heartbeat_at: Option<Timestamp>,
    ) -> bool {
        uncertainty.is_some()
            && heartbeat_at.is_none_or(|at| self.inspection.at.since(at) > HEARTBEAT_AGE_MAX)
    }

    /// Describes an item whose lease waits for its worker for the time that is `left`.
    pub(super) fn awaits_reconnection(&self, called: &Phrase, left: Duration) -> Phrase {
        // A canceled activity is not dispatched again.
        let outcome = if self.is_stopping_calls() {
            "the cancellation stops waiting for that worker"
        } else {
            "it is dispatched again"
        };
        let when = if left.as_secs() == 0 {
            Phrase::from("now")
        } else {
            self.when(self.inspection.at + left) + " at the latest"
        };
        phrase!(
            "{called} was sent to a worker that has not reconnected since its node stopped, and may still be running there. \
             Without a sign of the worker, {outcome} {when}.",
            called,
            outcome,
            when
        )
    }

    /// Returns the advice for an activity that may be lost. It names the task, because the command otherwise prefers waiting retries,
    /// and does not choose among several running activities.
    pub(super) fn advice_for_lost(&self, task_id: i32) -> Phrase {
        let is_suspended = self.inspection.record.status == Some(Status::Suspended);
        let effect = if self.is_stopping_calls() {
            "stops waiting for that worker, and does not skip the cleanup"
        } else {
            "dispatches it again"
        };
        phrase!(
            "if the worker is no longer running the activity, {resume}`longhaul instance retry {id} --force --task {task} --hub {hub}` {effect}",
            resume = is_suspended.then_some("resume the instance; then "),
            id = Phrase::name(self.id),
            task = Phrase::value(task_id),
            hub = Phrase::name(self.hub),
            effect
        )
    }

    /// Returns the advice for a cancellation that waits for an activity that may be lost; `None` if there is no such activity.
    pub(super) fn advice_for_blocked_cleanup(&self) -> Option<Phrase> {
        self.inspection.awaited.iter().find_map(|awaited| {
            let Awaited::Activity {
                task_id,
                standing: Some(status),
                ..
            } = awaited
            else {
                return None;
            };
            let heartbeat_at = status.heartbeat.as_ref().map(|it| it.at);
            self.may_be_lost(status.uncertainty, heartbeat_at)
                .then(|| self.advice_for_lost(*task_id))
        })
    }

    fn is_stopping_calls(&self) -> bool {
        let cancellation = self.inspection.cancellation.as_ref();
        cancellation.is_some_and(|it| it.phase == Phase::Stopping)
    }
}
