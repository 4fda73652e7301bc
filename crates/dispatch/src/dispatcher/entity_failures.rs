//! Counts and logs the operations of entities that have failed, and the signals that were dropped.

use longhaul_engine::InstanceKey;
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::history::failure::innermost;

use super::Dispatcher;

impl Dispatcher {
    /// Follows the commit of a batch with failures. Every drop is logged. Failed operations are logged once for each name between
    /// two collections of the statistics, because programs use them to refuse requests.
    pub fn operations_failed(&mut self, key: &InstanceKey, failures: &Failures) {
        let is_first = self.stats.operations_failed(key, failures);
        if let Some(failed) = failures.failed.as_ref().filter(|_| is_first) {
            tracing::info!(
                partition = %self.partition,
                hub = key.hub.0,
                entity = %key.id,
                operation = &*failed.operation,
                error_type = error_type(failed),
                "an operation of an entity has failed, and is not tried again; `longhaul entity why` shows the error",
            );
        }
        if let Some(dropped) = &failures.dropped {
            tracing::warn!(
                partition = %self.partition,
                hub = key.hub.0,
                entity = %key.id,
                operation = &*dropped.operation,
                signals = dropped.count,
                error_type = error_type(dropped),
                "a signal was dropped, and has no effect; `longhaul entity why` shows the error; if a size is the reason, \
                 raise the limit with `longhaul hub set --payload-limit`, and send the signal again",
            );
        }
    }
}

/// Returns the type of the last failure. Its message is never logged: it may quote payloads, which readers of the log and of
/// the debug bundle must not see.
fn error_type(failures: &FailureCount) -> &str {
    innermost(&failures.details).unwrap_or_default().0
}
