//! Waits for several futures.
//!
//! The order of polls determines the ids of steps, so it is part of every history. It is defined here, where no update of
//! another crate can change it: futures are first polled as they are written, and then as they are woken.

use std::future::poll_fn;
use std::mem;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use futures::future::{FusedFuture, maybe_done};
use futures::task::AtomicWaker;

/// The output of [`select`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The output of the first argument.
    Left(A),
    /// The output of the second argument.
    Right(B),
}

/// Waits for one of two futures, and drops the other; pass `&mut step` to keep it. If both are ready, `a` wins. Use this
/// instead of `select!` macros, which choose at random.
pub async fn select<A: Future, B: Future>(a: A, b: B) -> Either<A::Output, B::Output> {
    let (mut a, mut b) = (pin!(a), pin!(b));
    poll_fn(|cx| match a.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Either::Left(output)),
        Poll::Pending => b.as_mut().poll(cx).map(Either::Right),
    })
    .await
}

/// Waits for two futures.
pub async fn join<A: Future, B: Future>(a: A, b: B) -> (A::Output, B::Output) {
    let (mut a, mut b) = (pin!(a), pin!(b));
    match select(&mut a, &mut b).await {
        Either::Left(first) => (first, b.await),
        Either::Right(second) => (a.await, second),
    }
}

/// Waits for all futures, also if some fail, and gives their outputs in order. The cost of each result does not grow with
/// their number.
///
/// ```
/// # use longhaul::{Ctx, Result, Task, join_all};
/// # async fn resize(_: Task, _: String) -> Result<u64> { Ok(0) }
/// async fn resize_all(ctx: Ctx, pictures: Vec<String>) -> Result<Vec<u64>> {
///     join_all(pictures.iter().map(|picture| ctx.call(resize, picture))).await.collect()
/// }
/// ```
pub fn join_all<F: Future>(
    futures: impl IntoIterator<Item = F>,
) -> impl Future<Output = impl Iterator<Item = F::Output>> {
    // Collected at once, so that the steps begin here.
    let mut members: Vec<_> = futures
        .into_iter()
        .map(|it| Box::pin(maybe_done(it)))
        .collect();
    let group = Arc::new(Group {
        woken: Mutex::new((0..members.len()).collect()),
        parent: AtomicWaker::new(),
    });
    let mut left = members.len();
    poll_fn(move |cx| {
        group.parent.register(cx.waker());
        let woken = mem::take(&mut *group.woken());
        for index in woken {
            let member = members[index].as_mut();
            let group = group.clone();
            let waker = Waker::from(Arc::new(MemberWaker { index, group }));
            if !member.is_terminated() && member.poll(&mut Context::from_waker(&waker)).is_ready() {
                left -= 1;
            }
        }
        if left > 0 {
            return Poll::Pending;
        }
        let ended = mem::take(&mut members).into_iter();
        Poll::Ready(ended.filter_map(|mut member| member.as_mut().take_output()))
    })
}

struct Group {
    /// Indexes of the members that have to be polled.
    woken: Mutex<Vec<usize>>,
    parent: AtomicWaker,
}

impl Group {
    fn woken(&self) -> MutexGuard<'_, Vec<usize>> {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct MemberWaker {
    index: usize,
    group: Arc<Group>,
}

impl Wake for MemberWaker {
    fn wake(self: Arc<Self>) {
        self.group.woken().push(self.index);
        self.group.parent.wake();
    }
}
