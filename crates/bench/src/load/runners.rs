//! A fixed number of runners that repeat an operation, one at a time each, until the measured window ends.

use std::{
    num::NonZeroUsize,
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{
    task::JoinSet,
    time::{sleep, sleep_until, timeout_at},
};

use super::{
    counts::{Counts, Failure, Recorder},
    pace::Pace,
};

/// The pause of a runner after a failure, so that a failing server is not flooded with calls.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(20);

/// The parameters of a load.
#[derive(Debug)]
pub struct Load {
    /// When operations start.
    pub pace: Pace,
    /// The maximum number of concurrent operations, also in an open loop.
    pub runners: NonZeroUsize,
    /// The time after the window in which running operations may finish. A load with a fixed number of operations waits
    /// for all of them without a limit.
    pub drain_max: Duration,
}

/// The tally of a load, and the readings of a caller's function at the start and the end of the window.
#[derive(Debug)]
pub struct Readings<R> {
    /// The outcomes of the operations.
    pub counts: Counts,
    /// The reading at the start.
    pub before: R,
    /// The reading at the end.
    pub after: R,
    /// The time between the two readings.
    pub elapsed: Duration,
}

impl<A, B> Readings<(A, B)> {
    /// Separates the second value of each reading, and returns those as `(before, after)`.
    pub(super) fn split(self) -> (Readings<A>, (B, B)) {
        let first = Readings {
            counts: self.counts,
            before: self.before.0,
            after: self.after.0,
            elapsed: self.elapsed,
        };
        (first, (self.before.1, self.after.1))
    }
}

/// Runs the load. `runner` creates the operation of each runner. `read` is called at the start and the end of the
/// window, which ends after its duration or when the last of a fixed number of operations is done.
pub async fn drive<R, O, F>(
    load: Load,
    mut runner: impl FnMut() -> O,
    read: impl Fn() -> R,
) -> Readings<R>
where
    O: Fn() -> F + Send + Sync + 'static,
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let window = load.pace.window();
    let pace = Arc::new(load.pace);
    let recorder = Arc::new(Recorder::new(window));
    let mut runners = JoinSet::new();
    let mut spawn_all = |runners: &mut JoinSet<()>| {
        for _ in 0..load.runners.get() {
            runners.spawn(run(Arc::clone(&pace), Arc::clone(&recorder), runner()));
        }
    };
    let (before, after, elapsed) = match window.end {
        None => {
            let (before, begun) = (read(), Instant::now());
            spawn_all(&mut runners);
            while runners.join_next().await.is_some() {}
            let elapsed = begun.elapsed();
            (before, read(), elapsed)
        }
        Some(end) => {
            spawn_all(&mut runners);
            sleep_until(window.start.into()).await;
            let before = read();
            sleep_until(end.into()).await;
            let after = read();
            let drained = async { while runners.join_next().await.is_some() {} };
            // Operations that are still running then are counted as unfinished and aborted.
            let _ = timeout_at((end + load.drain_max).into(), drained).await;
            runners.shutdown().await;
            (before, after, end - window.start)
        }
    };
    Readings {
        counts: recorder.finish(pace.untaken()),
        before,
        after,
        elapsed,
    }
}

async fn run<F>(pace: Arc<Pace>, recorder: Arc<Recorder>, operation: impl Fn() -> F)
where
    F: Future<Output = Result<(), Failure>>,
{
    while let Some(intended) = pace.next(Instant::now()) {
        // A timer ends up to a millisecond too late, even if its time has come already.
        if intended > Instant::now() {
            sleep_until(intended.into()).await;
        }
        recorder.begun();
        match operation().await {
            Ok(()) => recorder.succeeded(intended, Instant::now()),
            Err(failure) => {
                recorder.failed(failure);
                sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::load::Window;

    #[tokio::test]
    async fn every_arrival_is_accounted_for() {
        let window = Window::starting_now(Duration::ZERO, Duration::from_millis(50));
        let pace = Pace::open(window, 400.0);
        let load = Load {
            pace,
            runners: NonZeroUsize::MIN,
            drain_max: Duration::from_secs(60),
        };
        let operations = Arc::new(AtomicU64::new(0));
        let runner = || {
            let operations = Arc::clone(&operations);
            move || {
                let nth = operations.fetch_add(1, Ordering::SeqCst);
                async move {
                    if nth == 3 {
                        Err(Failure::of_kind("third"))
                    } else {
                        Ok(())
                    }
                }
            }
        };
        let readings = drive(load, runner, || operations.load(Ordering::SeqCst)).await;
        let counts = readings.counts;
        assert_eq!(operations.load(Ordering::SeqCst), 20);
        assert_eq!(
            (
                counts.latency_us.len(),
                counts.failures["third"],
                counts.unfinished
            ),
            (19, 1, 0)
        );
    }

    #[tokio::test]
    async fn a_fixed_number_of_operations_is_completed() {
        let done = Arc::new(AtomicU64::new(0));
        let load = Load {
            pace: Pace::counted(10),
            runners: NonZeroUsize::new(4).expect("four is not zero"),
            drain_max: Duration::ZERO,
        };
        let runner = || {
            let done = Arc::clone(&done);
            move || {
                let done = Arc::clone(&done);
                async move {
                    tokio::task::yield_now().await;
                    done.fetch_add(1, Ordering::SeqCst);
                    Ok(())
                }
            }
        };
        let readings = drive(load, runner, || done.load(Ordering::SeqCst)).await;
        assert_eq!((readings.before, readings.after), (0, 10));
        assert_eq!(
            (
                readings.counts.completed,
                readings.counts.latency_us.len(),
                readings.counts.unfinished
            ),
            (10, 10, 0)
        );
        assert!(readings.elapsed > Duration::ZERO);
    }

    #[tokio::test]
    async fn operations_that_never_end_are_unfinished() {
        let window = Window::starting_now(Duration::ZERO, Duration::from_millis(1));
        let runners = NonZeroUsize::new(3).expect("three is not zero");
        let load = Load {
            pace: Pace::closed(window),
            runners,
            drain_max: Duration::from_millis(1),
        };
        let readings = drive(
            load,
            || || std::future::pending::<Result<(), Failure>>(),
            || (),
        )
        .await;
        assert!(
            readings.counts.unfinished <= 3,
            "{:?}",
            readings.counts.unfinished
        );
        assert_eq!(readings.counts.completed, 0);
    }
}
