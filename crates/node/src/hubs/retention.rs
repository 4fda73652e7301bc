//! Purges ended instances that have reached their age, in regular passes over all task hubs.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::{HubId, RetentionPolicy};
use tokio::sync::watch;

use super::HubRegistry;
use crate::storage_health::StorageHealth;

/// Pause between two passes. Short, so that instances with an age of zero are purged soon. A pass that finds nothing is
/// cheap: it reads at most one index entry per final status and partition, and asks no other node.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Calls `purge` for every task hub in each pass, with the current policy. Never returns.
pub(crate) async fn run<P, E>(
    hubs: Arc<HubRegistry>,
    health: StorageHealth,
    purge: impl Fn(HubId, RetentionPolicy) -> P,
) where
    P: Future<Output = Result<u64, E>>,
    E: fmt::Display,
{
    let policies: watch::Receiver<RetentionPolicy> = hubs.retention();
    loop {
        tokio::time::sleep(PASS_INTERVAL).await;
        let mut done = true;
        for (hub, name) in hubs.list() {
            let policy = policies.borrow().clone();
            match purge(hub, policy).await {
                Ok(0) => {}
                Ok(count) => {
                    tracing::debug!(
                        hub = name.as_str(),
                        count,
                        "purged instances past their age"
                    );
                }
                Err(error) => {
                    done = false;
                    tracing::debug!(
                        hub = name.as_str(),
                        %error,
                        "could not purge instances past their age; retrying in the next pass"
                    );
                }
            }
        }
        if done {
            health.note_retention_pass();
        }
    }
}
