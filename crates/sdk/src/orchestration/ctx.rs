//! The calls with which an orchestration begins steps.

use std::cell::RefMut;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use longhaul_client::request_id;
use serde::Serialize;

use super::{Call, Child, Sleep, Step};
use crate::data::encode_or_panic;
use crate::error::Exit;
use crate::executor::{Shared, Steps, after};
use crate::history::{Action, ExternalEvent, Invocation, Name};
use crate::program::Aliases;
use crate::{Activity, Argument, Data, Error, Event, Orchestration, Result};

/// The first argument of an orchestration, and its only connection to the outside. It is cheap to clone, and cannot be
/// sent to another thread or task.
#[derive(Clone)]
pub struct Ctx(Rc<Shared>);

impl Ctx {
    pub(crate) fn new(shared: Rc<Shared>) -> Self {
        Self(shared)
    }

    /// Runs an activity, in the version of this instance.
    #[track_caller]
    pub fn call<S, I, O: Data>(
        &self,
        activity: impl Activity<S, I, O>,
        input: impl Argument<I>,
    ) -> Call<O> {
        let call = self.invocation(self.aliases().of_activity(&activity), &input);
        Call::new(self.begin(Action::Activity(call)))
    }

    /// Runs a sub-orchestration, in the version of this instance.
    #[track_caller]
    pub fn child<I, O: Data>(
        &self,
        orchestration: impl Orchestration<I, O>,
        input: impl Argument<I>,
    ) -> Call<O, Child> {
        let call = self.invocation(self.aliases().of_orchestration(&orchestration), &input);
        let instance = self.id_of_next_action();
        Call::new(self.begin(Action::Child { instance, call }))
    }

    /// Waits for an external event. Events that have arrived earlier count, and each is taken once.
    ///
    /// The wait fails with an error that [`is_canceled`](Error::is_canceled) if the instance is canceled meanwhile.
    #[track_caller]
    pub fn event<T: Data>(&self, event: Event<T>) -> Step<T> {
        Step::new(self, self.steps().begin_event(event.name))
    }

    /// Sends an external event to an instance.
    #[track_caller]
    pub fn raise<T: Data>(&self, instance: &str, event: Event<T>, data: impl Argument<T>) {
        let event = ExternalEvent {
            name: event.name.into_owned(),
            data: encode_or_panic(&data),
        };
        let instance = instance.to_owned();
        self.steps().send(Action::Raise { instance, event });
    }

    /// Waits for any length of time. No worker keeps anything in memory meanwhile.
    ///
    /// The wait fails with an error that [`is_canceled`](Error::is_canceled) if the instance is canceled meanwhile.
    #[track_caller]
    pub fn timer(&self, pause: Duration) -> Step<()> {
        let at = after(self.now(), pause);
        Step::new(self, self.steps().begin_fallible_timer(at))
    }

    /// Does the same as [`Ctx::timer`], until a point in time.
    #[track_caller]
    pub fn timer_until(&self, at: SystemTime) -> Step<()> {
        self.timer(at.duration_since(self.now()).unwrap_or_default())
    }

    /// Waits like [`Ctx::timer`], but cannot fail, which suits a time limit in a [`select`](crate::select).
    ///
    /// A cancellation does not interrupt it, because the code would continue as if the time had passed. If it is all that a
    /// canceled instance waits for, the server stops the instance and reports it as `cancel-ignored`. Histories do not
    /// distinguish the two functions, so you can replace one with the other while instances are running.
    #[track_caller]
    pub fn sleep(&self, pause: Duration) -> Sleep {
        Sleep(self.begin(Action::Timer(after(self.now(), pause))))
    }

    /// Does the same as [`Ctx::sleep`], until a point in time.
    #[track_caller]
    pub fn sleep_until(&self, at: SystemTime) -> Sleep {
        self.sleep(at.duration_since(self.now()).unwrap_or_default())
    }

    /// Waits until other branches of this orchestration have made `condition` true. Branches share values with `Cell` or
    /// `RefCell`.
    #[track_caller]
    pub fn until<C: Fn() -> bool>(&self, condition: C) -> impl Future<Output = ()> + use<C> {
        let mut step = Sleep(Step::new(self, self.steps().begin_condition()));
        let is_met = poll_fn(move |cx| match condition() {
            true => Poll::Ready(()),
            false => step.poll_unpin(cx),
        });
        // Drops the step as soon as the condition is met, so that other conditions are checked again.
        is_met.fuse()
    }

    /// Returns the value with which the orchestration ends this execution and begins the next one, with an empty history.
    /// External events that it has not taken are carried over.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use longhaul::{Ctx, Result, Task};
    /// # async fn clean_up(_: Task, _: u64) -> Result<()> { Ok(()) }
    /// async fn hourly(ctx: Ctx, round: u64) -> Result<()> {
    ///     ctx.call(clean_up, round).await?;
    ///     ctx.timer(Duration::from_secs(3600)).await?;
    ///     ctx.continue_as_new(hourly, round + 1)
    /// }
    /// ```
    ///
    /// # Panics
    /// If `itself` is another orchestration. It is named so that the compiler checks the input.
    #[track_caller]
    pub fn continue_as_new<I, O>(
        &self,
        itself: impl Orchestration<I, O>,
        input: impl Argument<I>,
    ) -> Result<O> {
        Err(self.continuation(itself.name(), self.0.version.clone(), &input))
    }

    /// Does the same as [`Ctx::continue_as_new`], and moves the instance to another version.
    #[track_caller]
    pub fn continue_as_version<I, O, T>(
        &self,
        version: &str,
        itself: impl Orchestration<I, O>,
        input: impl Argument<I>,
    ) -> Result<T> {
        Err(self.continuation(itself.name(), Some(version.to_owned()), &input))
    }

    /// Returns the time of the turn in which the orchestration first got here. It is the same in every replay.
    pub fn now(&self) -> SystemTime {
        self.steps().now
    }

    /// Returns a new UUID that is the same in every replay, for example as an idempotency key. It can be guessed, so it is
    /// no secret.
    pub fn new_id(&self) -> String {
        self.steps().made_ids += 1;
        let number = self.steps().made_ids;
        self.derive_id("id", number)
    }

    /// Returns whether the instance has been [canceled](crate::client::Instance::cancel) by this point of its history.
    pub fn is_canceled(&self) -> bool {
        self.steps().cancel_reason().is_some()
    }

    /// Returns the reason if the instance has been canceled by this point of its history. It is empty if none was given.
    pub fn cancel_reason(&self) -> Option<String> {
        self.steps().cancel_reason().map(str::to_owned)
    }

    /// Returns the id of the instance.
    pub fn instance_id(&self) -> &str {
        &self.0.instance
    }

    /// Returns the version with which the instance was started.
    pub fn version(&self) -> Option<&str> {
        self.0.version.as_deref()
    }

    /// Sets the custom status, which clients and the dashboard see.
    #[track_caller]
    pub fn set_status(&self, status: impl Serialize) {
        let status = encode_or_panic(&status);
        let mut steps = self.steps();
        if !steps.closed {
            steps.status = status;
        }
    }

    pub(super) fn aliases(&self) -> &Aliases {
        &self.0.aliases
    }

    pub(super) fn steps(&self) -> RefMut<'_, Steps> {
        self.0.steps.borrow_mut()
    }

    #[track_caller]
    pub(super) fn begin<T>(&self, action: Action) -> Step<T> {
        Step::new(self, self.steps().begin(action))
    }

    /// Returns a UUID for the next action. It does not depend on calls of [`Ctx::new_id`], so code may add those.
    pub(super) fn id_of_next_action(&self) -> String {
        let number = self.steps().next_id().unsigned_abs();
        self.derive_id("action", number.into())
    }

    /// The times distinguish executions of one instance. The execution id cannot, because a rewind changes it.
    fn derive_id(&self, purpose: &str, number: u64) -> String {
        let [started, now] = [self.0.started_at, self.now()].map(|at| {
            at.duration_since(SystemTime::UNIX_EPOCH)
                .unwrap_or_default()
                .as_micros()
        });
        request_id(
            &format!("{purpose}/{number}/{started}/{now}/{}", self.0.instance),
            0,
        )
    }

    #[track_caller]
    fn invocation(&self, name: Name, input: &impl Serialize) -> Invocation {
        Invocation::new(name, self.0.version.clone(), encode_or_panic(input))
    }

    #[track_caller]
    fn continuation(&self, name: &str, version: Option<String>, input: &impl Serialize) -> Error {
        assert!(
            name == self.0.function || name.eq_ignore_ascii_case(&self.0.name),
            "an orchestration continues as itself, not as `{name}`; use `ctx.child` to run another one"
        );
        let input = encode_or_panic(input);
        Error(Box::new(Exit::ContinueAsNew { input, version }))
    }
}
