//! Sends the operation for a change, and waits until the schedule has processed it.
//!
//! A signal has no result. Once it has left the queue, the entity's failures and its state show what happened.

use std::time::Duration;

use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_http_types::{ScheduleChange, ScheduleOutcome, ScheduleStatus};
use longhaul_proto::sidecar::SignalEntityRequest;
use longhaul_work_reports::schedules::{Kind, State, Stored, last_error};

use super::lookup::{self, Entity};
use super::operations::{Change, Operation, cron_changes};
use super::workers;
use crate::api_error::ApiError;
use crate::state::{ApiState, Hub, to_hub};

/// The first and the longest pause between two looks at the entity.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// A change that is ready to be sent.
pub(crate) struct Prepared<'a> {
    pub(crate) hub: &'a Hub,
    /// The entity before the change.
    pub(crate) entity: Entity,
    pub(crate) change: Change<'a>,
    pub(crate) operation: Operation,
}

impl Prepared<'_> {
    /// Queues the change, and waits up to `wait` for its outcome.
    pub(crate) async fn send(
        self,
        api: &ApiState,
        wait: Duration,
    ) -> Result<ScheduleChange, ApiError> {
        let has_runner = self.entity.kind == Kind::Cron || {
            let work = api.work(Some(self.hub.id)).await?;
            work.streams.iter().any(workers::takes_operations)
        };
        let request_id = api.new_request_id();
        let instance_id = self.entity.key.id.as_str().to_owned();
        let signal = SignalEntityRequest {
            instance_id: instance_id.clone(),
            name: self.operation.name.to_owned(),
            input: self.operation.input.clone(),
            request_id: request_id.clone(),
            ..SignalEntityRequest::default()
        };
        let signal = to_hub(&self.hub.name, signal)?;
        api.calls().signal_entity(signal).await?;
        let reason = match self.entity.kind {
            Kind::Cron => "the server has not processed it yet",
            Kind::Interval if has_runner => "a worker has not processed it yet",
            Kind::Interval => "no worker with scheduled tasks enabled is connected",
        };
        let queued = ScheduleChange {
            instance_id,
            outcome: ScheduleOutcome::Queued,
            reason: Some(reason.to_owned()),
            warning: self.operation.warning.map(str::to_owned),
            schedule: None,
        };
        if !has_runner || wait.is_zero() {
            return Ok(queued);
        }
        let processed = tokio::time::timeout(wait, self.processed(api, &request_id));
        let Some(Ok(after)) = api.stopping().run_until_cancelled(processed).await else {
            return Ok(queued);
        };
        let [before, now] =
            [&self.entity, &after].map(|it| it.record.as_ref().map(|it| &it.failures));
        let failure = new_failure(before, now);
        let reason = rejection(
            self.change,
            self.operation.name,
            failure,
            after.stored.as_ref(),
        );
        let (outcome, schedule) = match (&reason, &after.stored) {
            (Some(_), _) => (ScheduleOutcome::Rejected, None),
            (None, None) => (ScheduleOutcome::Applied, None),
            (None, Some(stored)) => {
                let described = lookup::describe(api, self.hub, stored, after.record.as_ref());
                (ScheduleOutcome::Applied, described.await.ok())
            }
        };
        Ok(ScheduleChange {
            outcome,
            reason,
            schedule,
            ..queued
        })
    }

    /// Returns the entity once the request has left its queue. The change is stored, so read errors are not reported.
    async fn processed(&self, api: &ApiState, request_id: &str) -> Entity {
        let mut pause = PAUSE_MIN;
        loop {
            let read = Entity::read(api, self.entity.kind, self.entity.key.clone()).await;
            if let Ok(entity) = read
                && entity.record.as_ref().is_none_or(|record| {
                    let next = &record.next_operations;
                    next.len() as u64 == record.pending
                        && next.iter().all(|it| *it.request_id != *request_id)
                })
            {
                return entity;
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

/// Returns the last failure if there were any since `before`, and their number.
fn new_failure<'a>(
    before: Option<&Failures>,
    after: Option<&'a Failures>,
) -> Option<(&'a FailureCount, u64)> {
    let none = Failures::default();
    let (before, after) = (before.unwrap_or(&none), after?);
    let pairs = [
        (&before.failed, &after.failed),
        (&before.dropped, &after.dropped),
    ];
    let new = pairs.into_iter().filter(|(before, after)| before != after);
    let new = new.filter_map(|(before, after)| {
        let (earlier, after) = (before.as_ref().map_or(0, |it| it.count), after.as_deref()?);
        Some((after, after.count.saturating_sub(earlier)))
    });
    new.reduce(|a, b| (if a.0.at > b.0.at { a.0 } else { b.0 }, a.1 + b.1))
}

/// Returns why a processed change was rejected, or `None` if it was applied. A failure may belong to another operation, so the
/// state decides where it can.
fn rejection(
    change: Change<'_>,
    operation: &str,
    failure: Option<(&FailureCount, u64)>,
    after: Option<&Stored>,
) -> Option<String> {
    let Some((last, count)) = failure else {
        let is_missing = matches!(change, Change::Create(_)) && after.is_none();
        return is_missing
            .then(|| "the operation was processed, but the schedule does not exist".to_owned());
    };
    let is_of_other = count == 1 && *last.operation != *operation;
    let status = after.and_then(Stored::status);
    let has_effect = match (change, after.map(|it| &it.state)) {
        (Change::Create(request), Some(State::Cron(it))) => {
            longhaul_cron::Settings::default().with(cron_changes(request)) == it.settings
        }
        (Change::Update(request), Some(State::Cron(it))) => {
            it.settings.clone().with(cron_changes(request)) == it.settings
        }
        (Change::Create(_), state) => state.is_some(),
        (Change::Update(_) | Change::Backfill(_) | Change::CancelBackfills, _) => false,
        (Change::Pause, _) => status == Some(ScheduleStatus::Paused),
        (Change::Resume, _) => status == Some(ScheduleStatus::Active),
        (Change::Delete, state) => state.is_none(),
    };
    (!is_of_other && !has_effect).then(|| last_error(last))
}

#[cfg(test)]
mod tests {
    use longhaul_engine::history::event::failure_details;
    use longhaul_http_types::ScheduleRequest;
    use longhaul_types::Timestamp;

    use super::*;

    fn failed(count: u64, operation: &str) -> Failures {
        let failed = FailureCount {
            count,
            at: Timestamp::EPOCH,
            operation: operation.into(),
            details: failure_details("Error", "no"),
        };
        Failures {
            failed: Some(failed.into()),
            dropped: None,
        }
    }

    #[test]
    fn only_new_failures_that_can_be_its_own_reject_a_change() {
        let request = ScheduleRequest::default();
        let before = failed(1, "update");
        for (change, after, expected) in [
            (Change::Update(&request), failed(1, "update"), None),
            (Change::Update(&request), failed(2, "update"), Some("no")),
            (Change::Update(&request), failed(2, "run"), None),
            (Change::Update(&request), failed(3, "run"), Some("no")),
            (Change::Delete, failed(3, "run"), None),
            (Change::Delete, Failures::default(), None),
            (
                Change::Create(&request),
                failed(1, "update"),
                Some("the operation was processed, but the schedule does not exist"),
            ),
        ] {
            let failure = new_failure(Some(&before), Some(&after));
            assert_eq!(
                rejection(change, "update", failure, None).as_deref(),
                expected,
                "{change:?} {after:?}"
            );
        }
    }
}
