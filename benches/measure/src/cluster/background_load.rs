//! A steady load while something else is measured or done.

use std::time::{Duration, Instant};

use longhaul_bench::load::{Counts, Failure, Recorder, Window};
use tokio::{task::JoinSet, time::sleep_until};

/// Starts `per_s` operations per second while `scene` runs, whether or not earlier ones have ended. Then waits for the
/// running ones. Latency is measured from the scheduled start.
///
/// Operations must have a timeout, because their number is not limited otherwise.
pub(super) async fn background_load<T, F>(
    per_s: f64,
    operation: impl Fn() -> F,
    scene: impl Future<Output = T>,
) -> (T, Counts)
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let recorder = Recorder::new(Window::until_done());
    let mut under_way = JoinSet::new();
    let begun = Instant::now();
    let outcome = {
        let beginning = async {
            for nth in 0..=u64::MAX {
                let intended = begun + Duration::from_secs_f64(nth as f64 / per_s);
                sleep_until(intended.into()).await;
                recorder.begun();
                let operation = operation();
                under_way.spawn(async move { (intended, operation.await, Instant::now()) });
            }
        };
        tokio::pin!(scene, beginning);
        tokio::select! {
            outcome = &mut scene => outcome,
            () = &mut beginning => scene.await,
        }
    };
    for (intended, outcome, ended) in under_way.join_all().await {
        match outcome {
            Ok(()) => recorder.succeeded(intended, ended),
            Err(failure) => recorder.failed(failure),
        }
    }
    (outcome, recorder.finish(0))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn operations_begin_until_the_scene_is_over_and_all_are_counted() {
        let (begun, enough) = (AtomicU64::new(0), Notify::new());
        let operation = || {
            let nth = begun.fetch_add(1, Ordering::SeqCst) + 1;
            if nth == 20 {
                enough.notify_one();
            }
            async move {
                match nth {
                    2 => Err(Failure::of_kind("second")),
                    _ => Ok(()),
                }
            }
        };
        let ((), counts) = background_load(1_000.0, operation, enough.notified()).await;
        let begun = begun.into_inner();
        assert!(begun >= 20);
        assert_eq!((counts.failures["second"], counts.unfinished), (1, 0));
        let (completed, timed) = (counts.completed, counts.latency_us.len());
        assert_eq!((completed, timed), (begun - 1, begun - 1));
    }
}
