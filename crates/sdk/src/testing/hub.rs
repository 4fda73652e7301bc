//! The typed interface of the task hub for tests.

use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use super::Error;
use super::instance::Instance;
use super::scheduler::{BEGINNING, Due, Scheduler};
use crate::data::{Payload, decode, encode, encode_or_panic};
use crate::executor::after;
use crate::history::{Ending, ExternalEvent, HistoryEvent, Invocation};
use crate::program::Aliases;
use crate::{
    Activity, Argument, Data, EntityId, Event, History, Operation, Orchestration, Program, Result,
};

/// A task hub in memory whose clock jumps to the next timer.
///
/// Each turn runs twice, in an execution that is kept and in a replay, and must decide the same. This finds code that
/// depends on clocks, random numbers or the order of a `HashMap`.
///
/// Activities run one at a time on a tokio runtime of the hub, which blocks the test's thread meanwhile.
pub struct Hub {
    scheduler: Scheduler,
    version: Option<String>,
    started: u64,
}

/// An instance in a [`Hub`] whose output is an `O`.
#[derive(Debug)]
pub struct Run<O> {
    id: String,
    output: PhantomData<fn() -> O>,
}

impl<O> Run<O> {
    /// Returns the id of the instance.
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl Hub {
    /// Creates a hub that runs this program. Its clock begins on 1 January 2030, UTC.
    pub fn new<S>(program: Program<S>) -> Self {
        Self {
            scheduler: Scheduler::new(program.functions),
            version: None,
            started: 0,
        }
    }

    /// Sets the version of the instances that are started from now on.
    pub fn set_version(&mut self, version: &str) {
        self.version = Some(version.to_owned());
    }

    /// Replaces an activity. It need not be in the program.
    pub fn fake<S, I: Data, O: Data>(
        &mut self,
        activity: impl Activity<S, I, O>,
        mut fake: impl FnMut(I) -> Result<O> + 'static,
    ) {
        let fake = move |input: Payload| {
            encode(&fake(decode(input.as_deref())?).map_err(crate::Error::into_failure)?)
        };
        let name = self.aliases().of_activity(&activity);
        self.scheduler.fakes.insert(name, Box::new(fake));
    }

    /// Lets each call of an activity take this long by the hub's clock. Default: no time.
    pub fn slow<S, I, O>(&mut self, activity: impl Activity<S, I, O>, duration: Duration) {
        let name = self.aliases().of_activity(&activity);
        self.scheduler.durations.insert(name, duration);
    }

    /// Starts an instance. Nothing runs before [`Hub::finish`] or [`Hub::advance`].
    #[track_caller]
    pub fn start<I, O>(
        &mut self,
        orchestration: impl Orchestration<I, O>,
        input: impl Argument<I>,
    ) -> Run<O> {
        self.started += 1;
        let name = self.aliases().of_orchestration(&orchestration);
        let id = format!("{name}-{}", self.started);
        let call = Invocation::new(name, self.version.clone(), encode_or_panic(&input));
        self.scheduler.start(id.clone(), call, None);
        self.instance(orchestration, id)
    }

    /// Returns the instance with this id, for example one that the program starts.
    pub fn instance<I, O>(
        &self,
        _orchestration: impl Orchestration<I, O>,
        id: impl Into<String>,
    ) -> Run<O> {
        Run {
            id: id.into(),
            output: PhantomData,
        }
    }

    /// Sends an external event.
    #[track_caller]
    pub fn raise<O, T: Data>(&mut self, run: &Run<O>, event: Event<T>, data: impl Argument<T>) {
        self.raise_after(Duration::ZERO, run, event, data);
    }

    /// Sends an external event when the clock has advanced by `delay`.
    #[track_caller]
    pub fn raise_after<O, T: Data>(
        &mut self,
        delay: Duration,
        run: &Run<O>,
        event: Event<T>,
        data: impl Argument<T>,
    ) {
        let event = ExternalEvent {
            name: event.name.into_owned(),
            data: encode_or_panic(&data),
        };
        self.send(delay, run, HistoryEvent::Raised(event));
    }

    /// Suspends an instance.
    pub fn suspend<O>(&mut self, run: &Run<O>) {
        self.send(Duration::ZERO, run, HistoryEvent::Suspended);
    }

    /// Resumes an instance.
    pub fn resume<O>(&mut self, run: &Run<O>) {
        self.send(Duration::ZERO, run, HistoryEvent::Resumed);
    }

    /// Cancels an instance and its sub-orchestrations: see [`Instance::cancel`](crate::client::Instance::cancel).
    ///
    /// To cancel it halfway, call [`Hub::advance`] first. An activity that is [slow](Hub::slow) runs at the end of its time,
    /// and its heartbeats then fail. An instance that ignores the cancellation is [`Error::Stuck`].
    pub fn cancel<O>(&mut self, run: &Run<O>, reason: &str) {
        self.send(
            Duration::ZERO,
            run,
            HistoryEvent::Raised(ExternalEvent::cancel(reason)),
        );
    }

    /// Terminates an instance and its sub-orchestrations.
    pub fn terminate<O>(&mut self, run: &Run<O>) {
        self.send(Duration::ZERO, run, HistoryEvent::Terminated(None));
    }

    /// Sends an operation to the entity with this key.
    #[track_caller]
    pub fn signal<E, I, O, Shape>(
        &mut self,
        key: &str,
        operation: impl Operation<E, I, O, Shape>,
        input: impl Argument<I>,
    ) {
        let message = EntityId::of::<E>(key).message(
            self.aliases().of_operation(&operation),
            encode_or_panic(&input),
            None,
        );
        self.scheduler.send_operation(message, None, None);
    }

    /// Runs everything until the instance has ended and nothing else is due at that time. Returns its output.
    pub fn finish<O: Data>(&mut self, run: &Run<O>) -> Result<O, Error> {
        self.scheduler
            .run_while(|scheduler, next| next <= scheduler.now || !scheduler.has_ended(&run.id))?;
        let instance = self.scheduler.instances.get(&run.id);
        match instance.and_then(|it| it.ending.clone()) {
            Some(Ending::Returned(outcome)) => outcome
                .and_then(|it| decode(it.as_deref()))
                .map_err(Error::Failed),
            Some(_) => Err(Error::Terminated),
            None => Err(Error::Stuck(
                instance.map_or_else(|| vec!["its start".to_owned()], Instance::pending),
            )),
        }
    }

    /// Runs everything that is due within this time, and advances the clock by it.
    pub fn advance(&mut self, duration: Duration) -> Result<(), Error> {
        let until = after(self.now(), duration);
        self.scheduler.run_while(|_, next| next <= until)?;
        self.scheduler.now = until;
        Ok(())
    }

    /// Returns the time of the hub's clock.
    pub fn now(&self) -> SystemTime {
        self.scheduler.now
    }

    /// Returns how far the clock has advanced.
    pub fn elapsed(&self) -> Duration {
        self.now()
            .duration_since(SystemTime::UNIX_EPOCH + BEGINNING)
            .unwrap_or_default()
    }

    /// Returns the custom status of an instance.
    ///
    /// # Panics
    /// If it is not a `T`.
    #[track_caller]
    pub fn status<T: Data>(&self, run: &Run<impl Sized>) -> Option<T> {
        decode(self.scheduler.instances.get(&run.id)?.status.as_deref())
            .expect("the status has this type")
    }

    /// Returns the state of the entity with this key.
    ///
    /// # Panics
    /// If it is not an `E`.
    #[track_caller]
    pub fn entity<E: Data>(&self, key: &str) -> Option<E> {
        decode(
            self.scheduler
                .entities
                .get(&EntityId::of::<E>(key).0)?
                .state
                .as_deref(),
        )
        .expect("the state has this type")
    }

    /// Returns the history of an instance's current execution.
    pub fn history<O>(&self, run: &Run<O>) -> History {
        let instance = self.scheduler.instances.get(&run.id);
        History {
            instance: run.id.clone(),
            events: instance.map(|it| it.history.clone()).unwrap_or_default(),
        }
    }

    fn aliases(&self) -> &Aliases {
        &self.scheduler.functions.aliases
    }

    fn send<O>(&mut self, delay: Duration, run: &Run<O>, event: HistoryEvent) {
        self.scheduler.schedule(
            after(self.now(), delay),
            Due::ForInstance(run.id.clone(), event),
        );
    }
}
