//! Runs the operations of a schedule's entity, as a worker does for other entities.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_engine::batch::{self, Batch, BatchResponse, EntityAction, OperationResult};
use longhaul_engine::command::CompleteBatch;
use longhaul_engine::entity::{INSTANCE_ENDED, INSTANCE_OPEN};
use longhaul_engine::history::event::failure_details;
use longhaul_engine::history::read::operation_input;
use longhaul_engine::message::{Message, MessageBody};
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use crate::schedule::Action;
use crate::{Request, Schedule, Second, run_id};

/// The operation that a schedule sends to itself for its next due time.
const WAKE: &str = "wake";

/// The operation that a schedule sends to itself to continue with its queue.
const POLL: &str = "poll";

/// Minimum delay of these signals. The engine delivers a signal at once if it is almost due, which would be too early.
const WAKE_DELAY_MIN: Duration = Duration::from_millis(200);

/// Runs a batch of a schedule's operations at the real time `at`, and returns the command that commits the outcome.
/// `fresh` returns a new unique ID on each call.
#[must_use]
pub fn run(batch: &Batch, at: Timestamp, fresh: &mut dyn FnMut() -> ExecutionId) -> CompleteBatch {
    let key = &batch.context.key;
    let mut entity = Entity {
        id: key.id.as_str().splitn(3, '@').nth(2).unwrap_or_default(),
        schedule: batch.state.as_deref().and_then(Schedule::parse),
        now: at.into(),
        actions: Vec::new(),
        checks: BTreeSet::new(),
    };
    // A state that is not a schedule stays as it is, unless a schedule replaces it.
    let foreign = batch.state.clone().filter(|_| entity.schedule.is_none());
    entity.advance();
    let operations = batch.context.names.iter().zip(&batch.events);
    let results = Vec::from_iter(operations.map(|(name, event)| {
        let input = String::from_utf8_lossy(operation_input(event).unwrap_or_default());
        match entity.apply(name, &input) {
            Ok(()) => OperationResult::Completed(None),
            Err(reason) => OperationResult::Failed(failure_details("ScheduleError", &reason)),
        }
    }));
    for (operation, time) in entity.take_signals() {
        entity.actions.push(EntityAction::Signal {
            target: key.id.as_str().to_owned(),
            operation: operation.to_owned(),
            input: Some(time.0.to_string().into()),
            scheduled: Some(Timestamp::from(time).max(at + WAKE_DELAY_MIN)),
        });
    }
    let state = entity.schedule.as_ref().map(serde_json::to_vec);
    let response = BatchResponse {
        results,
        state: state
            .map(|it| Bytes::from(it.expect("keys are strings")))
            .or(foreign),
        actions: entity.actions,
        ..BatchResponse::default()
    };
    let mut command = batch::complete(&batch.context, response, at, fresh);
    // These follow the starts, so a check never overtakes the start of its run.
    command
        .messages
        .extend(entity.checks.into_iter().map(|run| Message {
            target: InstanceKey::new(key.hub, InstanceId::trusted(run)),
            body: MessageBody::CheckInstance {
                entity: key.id.clone(),
            },
        }));
    command
}

/// The entity of a schedule during a batch, with the messages that it has sent so far.
struct Entity<'a> {
    id: &'a str,
    schedule: Option<Schedule>,
    now: Second,
    actions: Vec<EntityAction>,
    checks: BTreeSet<String>,
}

impl Entity<'_> {
    /// Handles the times that became due before the batch, under the settings that applied to them.
    fn advance(&mut self) {
        let actions = self.schedule.as_mut().map(|it| it.advance(self.now));
        self.send(actions.into_iter().flatten());
    }

    /// Returns the signals that the schedule must send to itself, with their times.
    fn take_signals(&mut self) -> Vec<(&'static str, Second)> {
        let Some(schedule) = &mut self.schedule else {
            return Vec::new();
        };
        let mut signals = Vec::from_iter(schedule.take_wake_up().map(|time| (WAKE, time)));
        // Otherwise the replies cause another batch, which may leave nothing to poll for.
        if self.checks.is_empty() {
            signals.extend(schedule.take_poll(self.now).map(|time| (POLL, time)));
        }
        signals
    }

    fn apply(&mut self, name: &str, input: &str) -> Result<(), String> {
        let time = || Second(input.parse().unwrap_or_default());
        match (name, &mut self.schedule) {
            // These can arrive after the schedule was deleted.
            (WAKE | POLL | INSTANCE_OPEN | INSTANCE_ENDED, None) => {}
            (WAKE, Some(schedule)) => schedule.woken(time()),
            (POLL, Some(schedule)) => {
                let actions = schedule.polled(time(), self.now);
                self.send(actions);
            }
            (INSTANCE_OPEN | INSTANCE_ENDED, Some(schedule)) => {
                let actions = schedule.checked(input, name == INSTANCE_OPEN, self.now);
                self.send(actions);
            }
            _ => self.serve(Request::parse(name, input)?)?,
        }
        Ok(())
    }

    fn serve(&mut self, request: Request) -> Result<(), String> {
        let (id, now) = (self.id, self.now);
        match (request, &mut self.schedule) {
            (Request::Create(changes), None) => {
                InstanceId::parse(&run_id(id, now)).map_err(|invalid| {
                    format!("the IDs of its runs would be invalid: {invalid}")
                })?;
                let schedule = Schedule::new(id, changes, now).map_err(|it| it.to_string())?;
                self.schedule = Some(schedule);
            }
            (Request::Create(_), Some(_)) => return Err(format!("schedule {id} already exists")),
            (Request::Delete, _) => self.schedule = None,
            (_, None) => return Err(format!("there is no schedule {id}")),
            (Request::Update(changes), Some(schedule)) => {
                schedule.update(changes, now).map_err(|it| it.to_string())?;
            }
            (Request::Pause, Some(schedule)) => schedule.set_paused(true, now),
            (Request::Resume, Some(schedule)) => schedule.set_paused(false, now),
            (Request::Watch(run), Some(schedule)) => {
                let actions = schedule.watch(&run);
                self.send(actions);
            }
            (Request::Backfill(backfill), Some(schedule)) => schedule.backfill(&backfill)?,
            (Request::CancelBackfills, Some(schedule)) => schedule.discard_backfills(),
        }
        let actions = self.schedule.as_mut().map(|it| it.poll(now));
        self.send(actions.into_iter().flatten());
        Ok(())
    }

    fn send(&mut self, actions: impl IntoIterator<Item = Action>) {
        let Some(Schedule { settings, .. }) = &self.schedule else {
            return;
        };
        let input = settings.input.clone().map(Bytes::from);
        for action in actions {
            match action {
                Action::Check(run) => drop(self.checks.insert(run)),
                Action::Start(instance) => self.actions.push(EntityAction::Start {
                    instance,
                    name: settings.orchestration.clone(),
                    version: settings.version.clone(),
                    input: input.clone(),
                    scheduled: None,
                    tags: settings.tags.clone(),
                    trace: None,
                }),
            }
        }
    }
}

#[cfg(test)]
mod tests;
