//! Feeds a history to an orchestration, and collects its decisions.
//!
//! ```text
//! history ──► Execution ──► future of the orchestration ──► Ctx ──► Steps ──► Decision
//! ```
//!
//! The future is polled after each single result. So it sees results in the order of the history in every replay, and at
//! most one branch of a `select` becomes ready at a time.

mod inbox;
mod silence;
mod steps;
#[cfg(test)]
mod tests;
mod wakers;

use std::cell::RefCell;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::SystemTime;

pub(crate) use silence::silently;
pub(crate) use steps::{Key, Steps, after};
use wakers::{PollWaker, WakeFlags};

use crate::data::Payload;
use crate::error::Exit;
use crate::fault::Problem;
use crate::history::{Decision, Ending, HistoryEvent, Invocation, Name};
use crate::program::{Aliases, Functions, Running};
use crate::{Ctx, Error, Failure, Fault};

/// Number of polls for one event after which an orchestration counts as spinning, unless they begin or end steps.
const IDLE_POLLS_MAX: usize = 100_000;

/// The state that an execution shares with its orchestration.
pub(crate) struct Shared {
    pub(crate) instance: String,
    pub(crate) name: Name,
    /// Name of the Rust function.
    pub(crate) function: &'static str,
    pub(crate) version: Option<String>,
    pub(crate) started_at: SystemTime,
    pub(crate) aliases: Arc<Aliases>,
    pub(crate) steps: RefCell<Steps>,
}

/// One execution of an instance, as far as its history was fed to it.
pub(crate) struct Execution {
    functions: Arc<Functions>,
    instance: String,
    now: SystemTime,
    started: Option<Started>,
    /// Messages that wait while the instance is suspended.
    held: Option<Vec<HistoryEvent>>,
}

/// An execution after its first event.
struct Started {
    shared: Rc<Shared>,
    flags: Arc<WakeFlags>,
    running: Option<Running>,
    ending: Option<Ending>,
}

impl Execution {
    pub(crate) fn new(functions: Arc<Functions>, instance: String) -> Self {
        Self {
            functions,
            instance,
            now: SystemTime::UNIX_EPOCH,
            started: None,
            held: None,
        }
    }

    /// Feeds the events of earlier turns. The orchestration's log lines are dropped, because they were written then.
    pub(crate) fn replay(
        &mut self,
        events: impl IntoIterator<Item = HistoryEvent>,
    ) -> Result<(), Fault> {
        silently(|| self.feed(events, Pass::Replay))
    }

    /// Feeds the events of a new turn, and returns the decisions that the history does not have yet.
    pub(crate) fn turn(
        &mut self,
        events: impl IntoIterator<Item = HistoryEvent>,
    ) -> Result<Decision, Fault> {
        self.feed(events, Pass::New)?;
        let Some(started) = &mut self.started else {
            let problem = Problem::Unreadable("the history has no start".to_owned());
            return Err(problem.of(&self.instance));
        };
        let mut steps = started.shared.steps.borrow_mut();
        let mut ending = started.ending.take();
        if let Some(Ending::ContinuedAsNew { carried, .. }) = &mut ending {
            *carried = steps.take_events();
        }
        Ok(steps.decision(ending))
    }

    /// Describes the steps that have no result yet.
    pub(crate) fn pending(&self) -> Vec<String> {
        let started = self.started.as_ref();
        started.map_or_else(Vec::new, |it| it.shared.steps.borrow().pending())
    }

    /// Returns whether a call has failed, other than by the instance's cancellation, and was not repeated.
    pub(crate) fn has_failure(&self) -> bool {
        let started = self.started.as_ref();
        started.is_some_and(|it| !it.shared.steps.borrow().failures.is_empty())
    }

    fn feed(
        &mut self,
        events: impl IntoIterator<Item = HistoryEvent>,
        pass: Pass,
    ) -> Result<(), Fault> {
        // Besides the future, the user's code runs in deserializers, retry policies and destructors.
        let feed = || events.into_iter().try_for_each(|it| self.apply(it, pass));
        catch_unwind(AssertUnwindSafe(feed)).unwrap_or_else(|panic| {
            let name = self.started.as_ref().map(|it| &*it.shared.name);
            Err(Problem::Panicked(Failure::of_panic(panic).message)
                .of(name.unwrap_or(&self.instance)))
        })
    }

    fn apply(&mut self, event: HistoryEvent, pass: Pass) -> Result<(), Fault> {
        let Some(started) = &mut self.started else {
            match event {
                HistoryEvent::TurnStarted(now) => self.now = now,
                HistoryEvent::Started { call, at } => return self.start(call, at, pass),
                early => self.held.get_or_insert_default().push(early),
            }
            return Ok(());
        };
        let is_running = started.running.is_some();
        match (event, &mut self.held) {
            (HistoryEvent::Suspended, None) if is_running => self.held = Some(Vec::new()),
            (HistoryEvent::Suspended, _) => {}
            (HistoryEvent::Resumed, _) => return self.release(pass),
            (message, Some(held)) if waits_while_suspended(&message) => held.push(message),
            (event, _) => started
                .apply(event)
                .map_err(|it| it.of(&started.shared.name))?,
        }
        Ok(())
    }

    fn release(&mut self, pass: Pass) -> Result<(), Fault> {
        let mut held = self.held.take().into_iter().flatten();
        held.try_for_each(|event| self.apply(event, pass))
    }

    fn start(&mut self, call: Invocation, at: SystemTime, pass: Pass) -> Result<(), Fault> {
        let hosted = self.functions.orchestration(&call)?;
        let shared = Rc::new(Shared {
            instance: mem::take(&mut self.instance),
            name: call.name,
            function: hosted.function,
            version: call.version,
            started_at: at,
            aliases: self.functions.aliases.clone(),
            steps: RefCell::new(Steps::new(self.now)),
        });
        let started = self.started.insert(Started {
            shared: shared.clone(),
            flags: WakeFlags::new(),
            running: None,
            ending: None,
        });
        match (
            (hosted.start)(Ctx::new(shared.clone()), call.input.as_deref()),
            pass,
        ) {
            (Ok(running), _) => started.running = Some(running),
            // The client has sent a wrong input.
            (Err(failure), Pass::New) => started.end(Ending::Returned(Err(failure))),
            // Earlier code has accepted it.
            (Err(failure), Pass::Replay) => {
                return Err(Problem::Unreadable(failure.message).of(&shared.name));
            }
        }
        started.run().map_err(|it| it.of(&shared.name))?;
        self.release(pass)
    }
}

/// Whether the orchestration has seen an event before.
#[derive(Clone, Copy)]
enum Pass {
    Replay,
    New,
}

fn waits_while_suspended(event: &HistoryEvent) -> bool {
    !matches!(
        event,
        HistoryEvent::TurnStarted(_) | HistoryEvent::Decided { .. } | HistoryEvent::Terminated(_)
    )
}

impl Started {
    fn apply(&mut self, event: HistoryEvent) -> Result<(), Problem> {
        let mut steps = self.shared.steps.borrow_mut();
        if self.flags.saw_foreign_wake() {
            return Err(steps.foreign_future());
        }
        let mut conditions = Vec::new();
        let waker = match event {
            HistoryEvent::TurnStarted(now) => {
                steps.now = steps.now.max(now);
                None
            }
            HistoryEvent::Decided { id, action } => {
                return steps.confirm(id, &action, &self.shared.aliases);
            }
            HistoryEvent::Ended { id, outcome } => steps.end(id, outcome),
            HistoryEvent::TimerFired { id } => steps.fire(id),
            HistoryEvent::Raised(event) => {
                // Conditions may depend on `Ctx::is_canceled`.
                if event.is_cancel() {
                    conditions = steps.take_condition_wakers();
                }
                steps.raise(event)
            }
            HistoryEvent::Answered { request, outcome } => steps.reply(&request, outcome),
            HistoryEvent::Terminated(output) => {
                if !matches!(
                    self.ending,
                    Some(Ending::Returned(_) | Ending::Terminated(_))
                ) {
                    drop(steps);
                    self.end(Ending::Terminated(output));
                }
                return Ok(());
            }
            HistoryEvent::Started { .. } | HistoryEvent::Suspended | HistoryEvent::Resumed => None,
        };
        drop(steps);
        self.wake(waker.into_iter().chain(conditions))?;
        loop {
            let Some(interrupted) = self.shared.steps.borrow_mut().interrupt_next() else {
                return Ok(());
            };
            self.wake([interrupted])?;
        }
    }

    fn wake(&mut self, wakers: impl IntoIterator<Item = Waker>) -> Result<(), Problem> {
        self.flags
            .listen(|| wakers.into_iter().for_each(Waker::wake));
        match self.flags.take_woken() {
            true => self.run(),
            false => Ok(()),
        }
    }

    /// Polls the orchestration until it waits or ends.
    fn run(&mut self) -> Result<(), Problem> {
        let mut is_suspected = false;
        let mut idle_polls = 0;
        while let Some(running) = &mut self.running {
            let waker = PollWaker::new(&self.flags);
            self.shared.steps.borrow_mut().begin_poll(waker.waker());
            let mut cx = Context::from_waker(waker.waker());
            if let Poll::Ready(result) = self.flags.listen(|| running.as_mut().poll(&mut cx)) {
                self.end(ending_of(result));
                break;
            }
            let conditions = self.shared.steps.borrow_mut().end_poll();
            idle_polls += usize::from(conditions.is_none());
            self.flags
                .listen(|| conditions.into_iter().flatten().for_each(Waker::wake));
            if idle_polls > IDLE_POLLS_MAX {
                return Err(Problem::Spinning);
            }
            if self.flags.take_woken() {
                continue;
            }
            let steps = self.shared.steps.borrow();
            if steps.waiting.explains(waker.clones()) {
                break;
            }
            // A stream that the orchestration has left behind may still hold this waker. Only a future that it waits for
            // takes the next one, too.
            if mem::replace(&mut is_suspected, true) {
                return Err(steps.foreign_future());
            }
        }
        Ok(())
    }

    fn end(&mut self, ending: Ending) {
        self.ending = Some(ending);
        self.close();
    }

    /// Drops the future. Its destructors decide nothing, because the orchestration has not reached them.
    fn close(&mut self) {
        self.shared.steps.borrow_mut().closed = true;
        self.flags.listen(|| self.running = None);
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        if self.running.is_some() {
            silently(|| self.close());
        }
    }
}

fn ending_of(result: Result<Payload, Error>) -> Ending {
    match result.map_err(|error| *error.0) {
        Ok(output) => Ending::Returned(Ok(output)),
        Err(Exit::ContinueAsNew { input, version }) => Ending::ContinuedAsNew {
            input,
            version,
            carried: Vec::new(),
        },
        Err(failed) => Ending::Returned(Err(Error(Box::new(failed)).into_failure())),
    }
}
