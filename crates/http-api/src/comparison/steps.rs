//! Reads the steps of an orchestration from its history.

use std::collections::HashMap;

use longhaul_http_types::{Step, StepKind, StepOutcome, Time};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{HistoryEvent, TaskFailureDetails};
use xxhash_rust::xxh3::xxh3_64;

use crate::history::Delivery;
use crate::render;

/// A step, with all that is compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Taken {
    pub(super) label: Label,
    pub(super) step: Step,
    /// Hashes of the payloads; 0 for none.
    pub(super) input: u64,
    pub(super) result: u64,
}

/// The property by which the steps of two instances are matched.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Label {
    pub(super) kind: StepKind,
    pub(super) name: String,
}

/// Identifies the request to which a result belongs.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Request {
    Task(i32),
    Timer(i32),
    Entity(String),
}

/// The steps so far.
#[derive(Default)]
struct Reader {
    steps: Vec<Taken>,
    /// Positions in `steps` of those that have not ended.
    open: HashMap<Request, usize>,
}

/// Returns the steps in the order in which they were scheduled.
pub(super) fn steps(events: impl Iterator<Item = (HistoryEvent, Delivery)>) -> Vec<Taken> {
    let mut reader = Reader::default();
    for (index, (event, delivery)) in events.enumerate() {
        reader.take(index as u64, event, delivery);
    }
    reader.steps
}

impl Reader {
    fn take(&mut self, index: u64, event: HistoryEvent, delivery: Delivery) {
        let at = event
            .timestamp
            .map(|at| render::time(render::from_wire(at)));
        let id = event.event_id;
        let Some(kind) = event.event_type else {
            return;
        };
        let mut begin =
            |request: Option<Request>, kind, name: String, input: Option<&str>, instance| {
                let step = Step {
                    index,
                    task_id: Some(id).filter(|id| *id >= 0),
                    scheduled_at: at,
                    started_at: None,
                    redelivered: None,
                    ended_at: None,
                    outcome: StepOutcome::Pending,
                    failure: None,
                    instance_id: instance,
                };
                if let Some(request) = request {
                    self.open.insert(request, self.steps.len());
                }
                self.steps.push(Taken {
                    label: Label { kind, name },
                    step,
                    input: hash(input),
                    result: 0,
                });
            };
        match kind {
            EventType::TaskScheduled(it) => {
                let input = it.input.as_deref();
                begin(
                    Some(Request::Task(id)),
                    StepKind::Activity,
                    it.name,
                    input,
                    None,
                );
            }
            EventType::SubOrchestrationInstanceCreated(it) => {
                let (request, input) = (Some(Request::Task(id)), it.input.as_deref());
                let instance = Some(it.instance_id);
                begin(
                    request,
                    StepKind::SubOrchestration,
                    it.name,
                    input,
                    instance,
                );
            }
            EventType::TimerCreated(_) => {
                begin(
                    Some(Request::Timer(id)),
                    StepKind::Timer,
                    String::new(),
                    None,
                    None,
                );
            }
            EventType::EntityOperationCalled(it) => {
                let (request, input) = (Some(Request::Entity(it.request_id)), it.input.as_deref());
                begin(
                    request,
                    StepKind::Entity,
                    it.operation,
                    input,
                    it.target_instance_id,
                );
            }
            EventType::EventRaised(it) => {
                begin(None, StepKind::Event, it.name, it.input.as_deref(), None);
                self.steps
                    .last_mut()
                    .expect("just added")
                    .step
                    .end(at, None);
            }
            EventType::TaskCompleted(it) => {
                let request = Request::Task(it.task_scheduled_id);
                self.started(&request, delivery);
                self.end(&request, at, Ok(it.result.as_deref()));
            }
            EventType::TaskFailed(it) => {
                let request = Request::Task(it.task_scheduled_id);
                self.started(&request, delivery);
                self.end(&request, at, Err(it.failure_details));
            }
            EventType::SubOrchestrationInstanceCompleted(it) => {
                self.end(
                    &Request::Task(it.task_scheduled_id),
                    at,
                    Ok(it.result.as_deref()),
                );
            }
            EventType::SubOrchestrationInstanceFailed(it) => {
                self.end(
                    &Request::Task(it.task_scheduled_id),
                    at,
                    Err(it.failure_details),
                );
            }
            EventType::TimerFired(it) => self.end(&Request::Timer(it.timer_id), at, Ok(None)),
            EventType::EntityOperationCompleted(it) => {
                self.end(
                    &Request::Entity(it.request_id),
                    at,
                    Ok(it.output.as_deref()),
                );
            }
            EventType::EntityOperationFailed(it) => {
                self.end(&Request::Entity(it.request_id), at, Err(it.failure_details));
            }
            _ => {}
        }
    }

    fn started(&mut self, request: &Request, delivery: Delivery) {
        if let Some(position) = self.open.get(request) {
            let step = &mut self.steps[*position].step;
            (step.started_at, step.redelivered) = (delivery.started_at, delivery.redelivered);
        }
    }

    fn end(
        &mut self,
        request: &Request,
        at: Option<Time>,
        result: Result<Option<&str>, Option<TaskFailureDetails>>,
    ) {
        let Some(position) = self.open.remove(request) else {
            return;
        };
        let taken = &mut self.steps[position];
        match result {
            Ok(result) => {
                taken.result = hash(result);
                taken.step.end(at, None);
            }
            Err(details) => {
                let cause = render::cause(&details.unwrap_or_default());
                taken.step.end(at, Some(cause.in_short()));
            }
        }
    }
}

trait End {
    /// Records the end of a step.
    fn end(&mut self, at: Option<Time>, failure: Option<String>);
}

impl End for Step {
    fn end(&mut self, at: Option<Time>, failure: Option<String>) {
        self.ended_at = at;
        self.outcome = match failure {
            Some(_) => StepOutcome::Failed,
            None => StepOutcome::Completed,
        };
        self.failure = failure;
    }
}

fn hash(payload: Option<&str>) -> u64 {
    payload.map_or(0, |payload| xxh3_64(payload.as_bytes()).max(1))
}
