//! Pairs the events that schedule work with the events that end it.

use std::collections::{BTreeMap, HashMap};

use longhaul_engine::cause::Cause;
use longhaul_engine::history::outline;
use longhaul_http_types::{DISPLAY_NAME_TAG, StepKind, Time};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{HistoryEvent, TaskFailureDetails};
use longhaul_types::excerpt;
use xxhash_rust::xxh3::xxh3_64;

use crate::history::Delivery;
use crate::render;

/// Length of the beginning of an input that a step has, in characters.
const INPUT_CHARS: usize = 160;
const _: () = assert!(INPUT_CHARS < outline::PAYLOAD_CHARS);

/// The calls of one execution.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// In the order in which they were scheduled.
    pub(crate) all: Vec<Call>,
    pub(super) has_ended: bool,
    /// The error with which the instance has failed.
    pub(super) failure: Option<TaskFailureDetails>,
}

/// One attempt of a step.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) begin: EventLocation,
    /// `eventId` of its first event, if the orchestrator has caused that.
    pub(crate) id: Option<i32>,
    pub(crate) kind: StepKind,
    pub(crate) name: String,
    pub(super) display_name: Option<String>,
    /// The beginning of its input.
    pub(super) input: Option<String>,
    /// The hash of its input; 0 for none.
    pub(crate) input_hash: u64,
    pub(crate) instance_id: Option<String>,
    pub(super) due_at: Option<Time>,
    pub(crate) end: Option<End>,
}

/// The location of an event in a history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventLocation {
    pub(crate) index: u64,
    /// Number of the orchestrator's turn.
    pub(super) turn: u64,
    pub(crate) at: Time,
}

/// The end of a call.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) location: EventLocation,
    pub(crate) delivery: Delivery,
    /// The hash of its result, or its innermost error.
    pub(crate) outcome: Result<u64, Cause>,
}

impl Call {
    pub(crate) fn error(&self) -> Option<&Cause> {
        self.end.as_ref()?.outcome.as_ref().err()
    }

    fn new(
        begin: EventLocation,
        id: i32,
        kind: StepKind,
        name: String,
        input: Option<&str>,
    ) -> Self {
        // Python's SDK sends no input with the first attempt, and an empty one with the others.
        let input = input.filter(|it| !it.is_empty());
        Self {
            begin,
            id: Some(id).filter(|id| *id >= 0),
            kind,
            name,
            display_name: None,
            input: input.map(|it| excerpt::beginning(it, INPUT_CHARS).into_owned()),
            input_hash: hash(input),
            instance_id: None,
            due_at: None,
            end: None,
        }
    }
}

/// Identifies the call to which a result belongs.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Request {
    Task(i32),
    Timer(i32),
    Entity(String),
    Suspension,
}

#[derive(Default)]
struct Reader {
    calls: Calls,
    /// Positions of the calls that have not ended.
    open: HashMap<Request, usize>,
    /// The display name of the instance. Its children inherit the tag, but not the name.
    own_display_name: Option<String>,
}

/// Reads the calls of a history. Each event has the delivery of the activity that it ends.
pub(crate) fn read(events: impl Iterator<Item = (HistoryEvent, Delivery)>) -> Calls {
    let (mut reader, mut turn) = (Reader::default(), 0);
    for (index, (event, delivery)) in (0..).zip(events) {
        let at = render::time(render::from_wire(event.timestamp.unwrap_or_default()));
        match event.event_type {
            Some(EventType::OrchestratorStarted(_)) => turn += 1,
            Some(body) => reader.read(
                EventLocation { index, turn, at },
                event.event_id,
                body,
                delivery,
            ),
            None => {}
        }
    }
    reader.calls
}

impl Reader {
    fn read(&mut self, location: EventLocation, id: i32, event: EventType, delivery: Delivery) {
        let call = |kind, name, input: Option<String>| {
            Call::new(location, id, kind, name, input.as_deref())
        };
        let end = |outcome| End {
            location,
            delivery,
            outcome,
        };
        let completed = |result: Option<String>| Ok(hash(result.as_deref()));
        let failed =
            |details: Option<TaskFailureDetails>| Err(render::cause(&details.unwrap_or_default()));
        match event {
            EventType::ExecutionStarted(mut it) => {
                self.own_display_name = it.tags.remove(DISPLAY_NAME_TAG)
            }
            EventType::TaskScheduled(it) => {
                let call = Call {
                    display_name: self.display_name(it.tags),
                    ..call(StepKind::Activity, it.name, it.input)
                };
                self.begin(Request::Task(id), call);
            }
            EventType::SubOrchestrationInstanceCreated(it) => {
                let call = Call {
                    display_name: self.display_name(it.tags),
                    instance_id: Some(it.instance_id),
                    ..call(StepKind::SubOrchestration, it.name, it.input)
                };
                self.begin(Request::Task(id), call);
            }
            EventType::TimerCreated(it) => {
                let call = Call {
                    due_at: it.fire_at.map(|at| render::time(render::from_wire(at))),
                    ..call(StepKind::Timer, String::new(), None)
                };
                self.begin(Request::Timer(id), call);
            }
            EventType::EntityOperationCalled(it) => {
                let call = Call {
                    instance_id: it.target_instance_id,
                    ..call(StepKind::Entity, it.operation, it.input)
                };
                self.begin(Request::Entity(it.request_id), call);
            }
            EventType::EntityLockRequested(it) => {
                let call = call(StepKind::Lock, it.lock_set.join(", "), None);
                self.begin(Request::Entity(it.critical_section_id), call);
            }
            EventType::ExecutionSuspended(it) if !self.open.contains_key(&Request::Suspension) => {
                self.begin(
                    Request::Suspension,
                    call(StepKind::Suspension, String::new(), it.input),
                );
            }
            EventType::EventRaised(it) => self.calls.all.push(Call {
                end: Some(end(Ok(0))),
                ..call(StepKind::Event, it.name, it.input)
            }),
            EventType::ExecutionRewound(it) => self.calls.all.push(Call {
                end: Some(end(Ok(0))),
                ..call(StepKind::Rewind, String::new(), it.reason)
            }),
            EventType::TaskCompleted(it) => self.end(
                &Request::Task(it.task_scheduled_id),
                end(completed(it.result)),
            ),
            EventType::TaskFailed(it) => self.end(
                &Request::Task(it.task_scheduled_id),
                end(failed(it.failure_details)),
            ),
            EventType::SubOrchestrationInstanceCompleted(it) => {
                self.end(
                    &Request::Task(it.task_scheduled_id),
                    end(completed(it.result)),
                );
            }
            EventType::SubOrchestrationInstanceFailed(it) => {
                self.end(
                    &Request::Task(it.task_scheduled_id),
                    end(failed(it.failure_details)),
                );
            }
            EventType::TimerFired(it) => self.end(&Request::Timer(it.timer_id), end(Ok(0))),
            EventType::EntityOperationCompleted(it) => {
                self.end(&Request::Entity(it.request_id), end(completed(it.output)))
            }
            EventType::EntityOperationFailed(it) => self.end(
                &Request::Entity(it.request_id),
                end(failed(it.failure_details)),
            ),
            EventType::EntityLockGranted(it) => {
                self.end(&Request::Entity(it.critical_section_id), end(Ok(0)))
            }
            EventType::ExecutionResumed(_) => self.end(&Request::Suspension, end(Ok(0))),
            EventType::ExecutionCompleted(it) => {
                self.calls.has_ended = true;
                self.calls.failure = it.failure_details;
            }
            _ => {}
        }
    }

    fn display_name(&self, mut tags: BTreeMap<String, String>) -> Option<String> {
        let name = tags.remove(DISPLAY_NAME_TAG);
        name.filter(|it| !it.is_empty() && Some(it) != self.own_display_name.as_ref())
    }

    fn begin(&mut self, request: Request, call: Call) {
        self.open.insert(request, self.calls.all.len());
        self.calls.all.push(call);
    }

    fn end(&mut self, request: &Request, end: End) {
        if let Some(position) = self.open.remove(request) {
            self.calls.all[position].end = Some(end);
        }
    }
}

fn hash(payload: Option<&str>) -> u64 {
    payload.map_or(0, |payload| xxh3_64(payload.as_bytes()).max(1))
}
