//! Counts and logs the operations of entities that have failed, and the signals that were dropped.

use longhaul_engine::InstanceKey;
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::history::failure::innermost;

use super::Dispatcher;

impl Dispatcher {
    /// Follows the commit of a batch with failures. Every drop is logged. Failed operations are logged once for each name between
    /// two collections of the statistics, and without their messages, because programs use them to refuse requests.
    pub(crate) fn operations_failed(&mut self, key: &InstanceKey, failures: &Failures) {
        let is_first = self.stats.operations_failed(key, failures);
        if let Some(failed) = failures.failed.as_ref().filter(|_| is_first) {
            tracing::info!(
                partition = %self.partition,
                hub = key.hub.0,
                entity = %key.id,
                operation = &*failed.operation,
                error_type = error(failed).0,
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
                reason = error(dropped).1,
                "a signal was dropped, and has no effect; if a size is the reason, raise the limit with \
                 `longhaul hub set --payload-limit`, and send the signal again",
            );
        }
    }
}

/// Returns the type and the message of the last failure.
fn error(failures: &FailureCount) -> (&str, &str) {
    innermost(&failures.details).unwrap_or_default()
}
