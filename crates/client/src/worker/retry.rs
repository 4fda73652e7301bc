//! Retries of calls that fail for a transient reason.

use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::backoff;
use crate::call_error::CallError;

/// After this many failed attempts, the worker gives the work item back and the server delivers it again.
const ATTEMPTS_MAX: usize = 10;

/// How long a running worker repeats a result that had effects. It outlasts a restart of the server.
const PATIENCE: Duration = Duration::from_secs(30 * 60);

/// Repeats a call, with backoff, while it fails for a transient reason: ten attempts in about 16 seconds. The call must
/// be safe to repeat, as a completion is, whose token names the lease.
///
/// # Errors
/// The error of the last attempt.
pub async fn retried<R, T>(call: impl Fn() -> R) -> Result<T, CallError>
where
    R: Future<Output = Result<T, CallError>>,
{
    for pause in backoff::pauses().take(ATTEMPTS_MAX - 1) {
        match call().await {
            Err(failure) if failure.is_transient() => tokio::time::sleep(pause).await,
            outcome => return outcome,
        }
    }
    call().await
}

/// Repeats the completion of work that began at `began`, and that would have its effects twice if the result were lost.
///
/// After `stop`, it goes beyond the attempts of [`retried`] only for as long as the work took, so that short work does not
/// keep a process alive whose server is gone.
pub(super) async fn retried_patiently<R>(
    began: Instant,
    stop: &CancellationToken,
    call: impl Fn() -> R,
) -> Result<(), CallError>
where
    R: Future<Output = Result<(), CallError>>,
{
    let ended = Instant::now();
    let mut outcome = retried(&call).await;
    loop {
        let patience = match stop.is_cancelled() {
            true => PATIENCE.min(ended - began),
            false => PATIENCE,
        };
        if !outcome.as_ref().is_err_and(CallError::is_transient) || ended.elapsed() >= patience {
            return outcome;
        }
        tokio::time::sleep(backoff::LONGEST).await;
        outcome = call().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Code;

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_result_outlasts_an_outage_unless_the_worker_stops_and_the_work_was_shorter() {
        for (code, work, is_stopping, outage, arrives, minutes) in [
            (Code::Unavailable, 0, false, 10, true, 10),
            (Code::Unavailable, 0, false, 90, false, 30),
            (Code::Unavailable, 20, true, 10, true, 10),
            (Code::Unavailable, 3, true, 10, false, 3),
            (Code::Unavailable, 0, true, 10, false, 0),
            (Code::PermissionDenied, 20, false, 10, false, 0),
        ] {
            let (began, stop) = (Instant::now(), CancellationToken::new());
            tokio::time::advance(work * MINUTE).await;
            if is_stopping {
                stop.cancel();
            }
            let ended = Instant::now();
            let call = || async move {
                match ended.elapsed() < outage * MINUTE {
                    true => Err(CallError::new("Complete", tonic::Status::new(code, "no"))),
                    false => Ok(()),
                }
            };
            let outcome = retried_patiently(began, &stop, call).await;
            assert_eq!(
                (outcome.is_ok(), ended.elapsed().as_secs() / 60),
                (arrives, minutes),
                "{code:?} after {work} minutes of work, stopping: {is_stopping}"
            );
        }
    }
}
