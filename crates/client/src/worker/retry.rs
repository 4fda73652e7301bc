//! Retries of calls that fail for a transient reason.

use super::backoff;
use crate::call_error::CallError;

/// After this many failed attempts, the worker gives the work item back and the server delivers it again.
const ATTEMPTS_MAX: usize = 10;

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
