//! The futures of steps.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;

use super::{Ctx, Either, select};
use crate::data::decode;
use crate::executor::Key;
use crate::history::Action;
use crate::{Data, Result, Retry};

/// The future of an external event, of a timer, or of the result of an operation.
#[must_use = "the step has begun; await its result, or drop it on purpose"]
pub struct Step<T> {
    ctx: Ctx,
    key: Key,
    output: PhantomData<fn() -> T>,
}

impl<T> Step<T> {
    pub(super) fn new(ctx: &Ctx, key: Key) -> Self {
        Self {
            ctx: ctx.clone(),
            key,
            output: PhantomData,
        }
    }
}

impl<T: Data> Step<T> {
    /// Waits at most for `limit`, and gives `None` if there is no result by then.
    #[track_caller]
    pub fn within(self, limit: Duration) -> impl Future<Output = Result<Option<T>>> {
        let timer = self.ctx.sleep(limit);
        select(self, timer).map(|first| match first {
            Either::Left(result) => result.map(Some),
            Either::Right(()) => Ok(None),
        })
    }
}

impl<T: Data> Future for Step<T> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let payload = ready!(self.ctx.steps().poll(self.key, cx.waker()))?;
        Poll::Ready(Ok(decode(payload.as_deref())?))
    }
}

impl<T> Drop for Step<T> {
    fn drop(&mut self) {
        let next = self.ctx.steps().forget(self.key);
        if let Some(next) = next {
            next.wake();
        }
    }
}

/// The future of an activity, or of a sub-orchestration if `Kind` is [`Child`]. Set its options before the next `.await`,
/// because the call may have been sent after that.
#[must_use = "the call has begun; await its result, or drop it on purpose"]
pub struct Call<T, Kind = ()> {
    step: Step<T>,
    kind: PhantomData<fn() -> Kind>,
}

/// Marks the [`Call`] of a sub-orchestration.
pub enum Child {}

impl<T: Data, Kind> Call<T, Kind> {
    pub(super) fn new(step: Step<T>) -> Self {
        Self {
            step,
            kind: PhantomData,
        }
    }

    /// Repeats the call when it fails, also while the orchestration awaits something else.
    pub fn retry(self, retry: Retry) -> Self {
        self.step.ctx.steps().set_retry(self.step.key, retry);
        self
    }

    /// Calls another version than that of this instance.
    pub fn version(self, version: &str) -> Self {
        self.amend(|action| {
            if let Action::Activity(call) | Action::Child { call, .. } = action {
                call.version = Some(version.to_owned());
            }
        })
    }

    /// Waits at most for `limit`, and gives `None` if there is no result by then. The running attempt continues.
    #[track_caller]
    pub fn within(self, limit: Duration) -> impl Future<Output = Result<Option<T>>> {
        self.step.within(limit)
    }

    fn amend(self, change: impl FnOnce(&mut Action)) -> Self {
        self.step.ctx.steps().amend(self.step.key, change);
        self
    }
}

impl<T: Data> Call<T> {
    /// Lets the activity run and keep its result if the instance is canceled meanwhile. Use it for cleanup that also runs
    /// after a success, which the server cannot distinguish from ordinary work.
    ///
    /// If the instance waits for nothing else, the cancellation fails its next step instead. So mark each step of the cleanup.
    pub fn uncancelable(self) -> Self {
        self.amend(|action| {
            if let Action::Activity(call) = action {
                call.marks.is_uncancelable = true;
            }
        })
    }
}

impl<T: Data> Call<T, Child> {
    /// Sets the instance id of the sub-orchestration. Default: a UUID.
    pub fn id(self, id: impl Into<String>) -> Self {
        let id = id.into();
        self.amend(|action| {
            if let Action::Child { instance, .. } = action {
                *instance = id;
            }
        })
    }
}

impl<T: Data, Kind> Future for Call<T, Kind> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.step.poll_unpin(cx)
    }
}

/// The future of a durable timer that cannot fail.
#[must_use = "the orchestration only waits if this is awaited"]
pub struct Sleep(pub(super) Step<()>);

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.poll_unpin(cx).map(drop)
    }
}
