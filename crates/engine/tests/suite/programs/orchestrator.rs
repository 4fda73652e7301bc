//! Replays a history against a program, as every SDK does.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::Status;
use longhaul_engine::dispatch::Turn;
use longhaul_engine::turn::{Action, Decided, OperationRequest};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{HistoryEvent, TaskFailureDetails};
use longhaul_types::Timestamp;
use prost::Message;

use super::program::{Kind, Manner, Step, Task, below};
use crate::support::{decode, decode_framed};

/// The type of an orchestration's error if the code has decided something because of it. The server does not interpret it.
pub(crate) const HANDLED: &str = "HandledError";

type Outcome = Result<(), Error>;

#[derive(Clone, Debug, Default)]
struct Error {
    /// The text with which an SDK reports it.
    text: String,
    /// Whether a handler has run because of it.
    is_handled: bool,
    /// Whether that handler has awaited something.
    is_rethrown: bool,
}

impl Error {
    fn of(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }

    fn details(self, manner: Manner) -> Bytes {
        // Source: the stack traces of the Python SDK.
        let stack = match self.is_rethrown {
            true => "next_task = self._generator.send(self._previous_task.get_result())",
            false => "next_task = self._generator.throw(self._previous_task.get_exception())",
        };
        let details = TaskFailureDetails {
            error_type: if self.is_handled { HANDLED } else { "Error" }.to_owned(),
            error_message: self.text,
            stack_trace: (manner == Manner::FirstFailure).then(|| stack.to_owned()),
            ..TaskFailureDetails::default()
        };
        details.encode_to_vec().into()
    }
}

type Running = Pin<Box<dyn Future<Output = ()>>>;

/// Returns the actions that a program decides on in this turn; `path` is the orchestration's name.
///
/// # Panics
/// If the history has a decision that the program has not made at that point.
pub(crate) fn decide(program: &Rc<Step>, path: &str, manner: Manner, turn: &Turn) -> Vec<Decided> {
    let replay = Replay(Rc::new(State {
        manner,
        ..State::default()
    }));
    let end = replay.start(program.clone(), below(path, 0), 0);
    let past = turn.past.inline().iter().cloned().flat_map(decode_framed);
    let past: Vec<HistoryEvent> = past.collect();
    let take = |event: HistoryEvent| {
        // After its end, the code gets no more results, but its decisions are still matched with the history.
        if end.borrow().is_none() || event.event_id >= 0 {
            replay.take(event, &past);
        }
    };
    past.iter().cloned().for_each(take);
    replay.0.now.set(turn.context.started_at);
    turn.new.iter().map(|event| decode(event)).for_each(take);
    replay.go_on();
    let mut actions = std::mem::take(&mut *replay.0.decided.borrow_mut());
    if let Some(id) = replay.0.termination.get() {
        let terminated = Action::Complete {
            status: Status::Terminated,
            result: None,
            failure: None,
        };
        actions.insert(id, terminated);
    } else if let Some(outcome) = end.take() {
        let (status, failure) = match outcome {
            Ok(()) => (Status::Completed, None),
            Err(error) => (Status::Failed, Some(error.details(manner))),
        };
        let complete = Action::Complete {
            status,
            result: None,
            failure,
        };
        actions.insert(replay.next_id(), complete);
    }
    let actions = actions.into_iter();
    actions.map(|(id, action)| Decided { id, action }).collect()
}

#[derive(Clone)]
struct Replay(Rc<State>);

#[derive(Default)]
struct State {
    manner: Manner,
    now: Cell<Timestamp>,
    last_id: Cell<i32>,
    /// The action id that a termination has taken. Source: in Python, Go and .NET, the code still gets the results after it.
    termination: Cell<Option<i32>>,
    /// Decisions that are not in the history, by action id.
    decided: RefCell<BTreeMap<i32, Action>>,
    /// Results that no step has taken yet, by action id.
    results: RefCell<BTreeMap<i32, Outcome>>,
    /// Action ids of entity operations, by request id.
    requests: RefCell<BTreeMap<String, i32>>,
    /// Number of results that steps have taken.
    awaited: Cell<usize>,
    running: RefCell<Vec<Running>>,
    /// Counts everything that may let another step continue.
    progress: Cell<usize>,
}

impl Replay {
    fn take(&self, event: HistoryEvent, past: &[HistoryEvent]) {
        let id = event.event_id;
        let text = |details: Option<TaskFailureDetails>| {
            Err(Error::of(
                details.expect("a failure says why").error_message,
            ))
        };
        let (of, result) = match event.event_type.expect("has a type") {
            EventType::OrchestratorStarted(_) => {
                let at = event.timestamp.expect("has a time");
                let nanos = u32::try_from(at.nanos).expect("counted forwards");
                return self.0.now.set(Timestamp {
                    seconds: at.seconds,
                    nanos,
                });
            }
            EventType::ExecutionStarted(_) => return self.go_on(),
            EventType::ExecutionTerminated(_) => {
                return self.0.termination.set(Some(self.next_id()));
            }
            EventType::TaskScheduled(it) => return self.confirm(id, &it.name, past),
            EventType::TimerCreated(_) => return self.confirm(id, "timer", past),
            EventType::SubOrchestrationInstanceCreated(it) => {
                return self.confirm(id, &it.name, past);
            }
            EventType::EntityOperationCalled(it) => return self.confirm(id, &it.operation, past),
            EventType::EntityOperationSignaled(it) => {
                return self.confirm(id, &it.operation, past);
            }
            EventType::TaskCompleted(it) => (it.task_scheduled_id, Ok(())),
            EventType::TaskFailed(it) => (it.task_scheduled_id, text(it.failure_details)),
            EventType::TimerFired(it) => (it.timer_id, Ok(())),
            EventType::SubOrchestrationInstanceCompleted(it) => (it.task_scheduled_id, Ok(())),
            EventType::SubOrchestrationInstanceFailed(it) => {
                (it.task_scheduled_id, text(it.failure_details))
            }
            EventType::EntityOperationCompleted(it) => (self.id_of(&it.request_id), Ok(())),
            EventType::EntityOperationFailed(it) => {
                (self.id_of(&it.request_id), text(it.failure_details))
            }
            other => panic!("nothing in these programs leads to {other:?}"),
        };
        self.0.results.borrow_mut().insert(of, result);
        self.go_on();
    }

    /// Handles a decision in the history. The program must have made it already.
    fn confirm(&self, id: i32, name: &str, past: &[HistoryEvent]) {
        let decided = self.0.decided.borrow_mut().remove(&id);
        let found = decided.as_ref().map(|action| match action {
            Action::ScheduleTask { name, .. } | Action::CreateChild { name, .. } => name.as_str(),
            Action::CreateTimer { .. } => "timer",
            Action::EntityOperation(request) => &request.operation,
            other => panic!("no program decides {other:?}"),
        });
        assert_eq!(
            found,
            Some(name),
            "the replay diverges at #{id} of {past:#?}"
        );
    }

    /// Runs all steps until none can continue.
    fn go_on(&self) {
        let mut context = Context::from_waker(Waker::noop());
        loop {
            let before = self.0.progress.get();
            let mut running = std::mem::take(&mut *self.0.running.borrow_mut());
            running.retain_mut(|it| it.as_mut().poll(&mut context).is_pending());
            running.append(&mut self.0.running.borrow_mut());
            *self.0.running.borrow_mut() = running;
            if self.0.progress.get() == before {
                return;
            }
        }
    }

    fn progress(&self) {
        self.0.progress.set(self.0.progress.get() + 1);
    }

    /// Runs a step concurrently with all others. Its outcome appears in the cell.
    fn start(&self, step: Rc<Step>, path: String, copy: usize) -> Rc<RefCell<Option<Outcome>>> {
        let end = Rc::new(RefCell::new(None));
        let (replay, at_end) = (self.clone(), end.clone());
        self.0.running.borrow_mut().push(Box::pin(async move {
            let outcome = replay.run(&step, path, copy).await;
            *at_end.borrow_mut() = Some(outcome);
            replay.progress();
        }));
        self.progress();
        end
    }

    fn run<'a>(
        &'a self,
        step: &'a Step,
        path: String,
        copy: usize,
    ) -> Pin<Box<dyn Future<Output = Outcome> + 'a>> {
        Box::pin(async move {
            match step {
                Step::Task(task) => self.attempts(task, &path, copy).await,
                Step::Copies(task, copies) => {
                    let task = Rc::new(Step::Task(task.clone()));
                    let copies =
                        (0..*copies).map(|copy| self.start(task.clone(), path.clone(), copy));
                    self.all(copies.collect()).await
                }
                Step::All(steps) => {
                    let steps = steps.iter().enumerate();
                    let steps = steps
                        .map(|(at, step)| self.start(Rc::new(step.clone()), below(&path, at), 0));
                    self.all(steps.collect()).await
                }
                Step::Sequence(steps) => {
                    for (at, step) in steps.iter().enumerate() {
                        self.run(step, below(&path, at), 0).await?;
                    }
                    Ok(())
                }
                Step::Otherwise(step, other) => match self.run(step, below(&path, 0), 0).await {
                    Ok(()) => Ok(()),
                    Err(_) => self.run(other, below(&path, 1), 0).await,
                },
                Step::Loop(task, copies) => {
                    for copy in 0..*copies {
                        self.attempts(task, &path, copy).await?;
                    }
                    Ok(())
                }
                Step::Signal => {
                    let id = self.next_id();
                    self.decide(id, self.operation(false, id, &path, "@reports@all"));
                    Ok(())
                }
                Step::Rethrow(first, handler) | Step::Finally(first, handler) => {
                    let outcome = self.run(first, below(&path, 0), 0).await;
                    let awaited = self.0.awaited.get();
                    if outcome.is_err() || matches!(step, Step::Finally(..)) {
                        self.run(handler, below(&path, 1), 0).await?;
                    }
                    outcome.map_err(|error| Error {
                        is_handled: true,
                        is_rethrown: error.is_rethrown || self.0.awaited.get() > awaited,
                        ..error
                    })
                }
                Step::Late(steps) => {
                    let begin =
                        |at: usize| self.start(Rc::new(steps[at].clone()), below(&path, at), 0);
                    let first = begin(0);
                    self.run(&steps[1], below(&path, 1), 0).await?;
                    let third = begin(2);
                    self.all(vec![first]).await?;
                    self.all(vec![third]).await
                }
                Step::Reporting(step) => {
                    let outcome = self.run(step, below(&path, 0), 0).await;
                    if outcome.is_err() {
                        let id = self.next_id();
                        self.decide(id, self.operation(false, id, &path, "@reports@all"));
                    }
                    outcome
                }
            }
        })
    }

    async fn all(&self, ends: Vec<Rc<RefCell<Option<Outcome>>>>) -> Outcome {
        poll_fn(|_| {
            let ends: Vec<Option<Outcome>> = ends.iter().map(|it| it.borrow().clone()).collect();
            let failed = ends.iter().flatten().find(|it| it.is_err());
            match failed {
                Some(failed) if self.0.manner == Manner::FirstFailure => {
                    Poll::Ready(failed.clone())
                }
                _ if ends.iter().any(Option::is_none) => Poll::Pending,
                Some(failed) => Poll::Ready(failed.clone()),
                None => Poll::Ready(Ok(())),
            }
        })
        .await
    }

    async fn attempts(&self, task: &Task, path: &str, copy: usize) -> Outcome {
        let mut id = self.next_id();
        for attempt in 1.. {
            self.decide(id, self.request(task, id, path, copy));
            let Err(Error { text: message, .. }) = self.result(id).await else {
                return Ok(());
            };
            if attempt == task.attempts {
                return Err(Error::of(match self.0.manner {
                    Manner::FirstFailure => format!("it: Activity task #{id} failed: {message}"),
                    Manner::WaitForAll => format!(
                        "Task '{path}' (#{id}) failed with an unhandled exception: {message}"
                    ),
                }));
            }
            let timer = self.next_id();
            let fire_at = self.0.now.get() + Duration::from_secs(1);
            self.decide(timer, Action::CreateTimer { fire_at });
            self.result(timer).await.expect("timers do not fail");
            // Source: Python retries an activity under its id, the other SDKs under a new one.
            if self.0.manner == Manner::WaitForAll {
                id = self.next_id();
            }
        }
        unreachable!("it is tried a number of times")
    }

    fn request(&self, task: &Task, id: i32, path: &str, copy: usize) -> Action {
        let (name, input) = (path.to_owned(), Some(copy.to_string().into()));
        match &task.kind {
            Kind::Activity => Action::ScheduleTask {
                name,
                version: None,
                input,
                tags: Default::default(),
                trace: None,
            },
            Kind::Child(_) => Action::CreateChild {
                instance: format!("{path}/{copy}"),
                name,
                version: None,
                input,
                tags: Default::default(),
                trace: None,
            },
            Kind::EntityCall => self.operation(true, id, path, "@tasks@all"),
        }
    }

    fn operation(&self, call: bool, id: i32, path: &str, target: &str) -> Action {
        let mut requests = self.0.requests.borrow_mut();
        let mut request_ids = (1..).map(|attempt| format!("{path}#{attempt}"));
        let request_id = request_ids
            .find(|it| !requests.contains_key(it))
            .expect("there are enough");
        requests.insert(request_id.clone(), id);
        Action::EntityOperation(OperationRequest {
            call,
            target: target.into(),
            request_id,
            operation: path.into(),
            input: None,
            scheduled: None,
        })
    }

    fn id_of(&self, request: &str) -> i32 {
        self.0.requests.borrow()[request]
    }

    fn next_id(&self) -> i32 {
        self.0.last_id.set(self.0.last_id.get() + 1);
        self.0.last_id.get()
    }

    fn decide(&self, id: i32, action: Action) {
        self.0.decided.borrow_mut().insert(id, action);
        self.progress();
    }

    async fn result(&self, id: i32) -> Outcome {
        poll_fn(|_| match self.0.results.borrow_mut().remove(&id) {
            Some(result) => {
                self.0.awaited.set(self.0.awaited.get() + 1);
                Poll::Ready(result)
            }
            None => Poll::Pending,
        })
        .await
    }
}
