//! Counts the calls in flight that change something, so that a fault can strike during one.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The starts and events in flight. Each of them holds a reference.
#[derive(Debug, Default)]
pub struct Writes(Arc<()>);

impl Writes {
    /// Counts a call until it ends or is dropped.
    pub(super) async fn during<T>(&self, call: impl Future<Output = T>) -> T {
        let _counted = Arc::clone(&self.0);
        call.await
    }

    /// Waits until a call is in flight.
    ///
    /// # Errors
    /// If there is none within `timeout`.
    pub async fn in_flight(&self, timeout: Duration) -> Result<()> {
        let deadline = Instant::now() + timeout;
        while Arc::strong_count(&self.0) == 1 {
            ensure!(
                Instant::now() < deadline,
                "no start or event was in flight for {timeout:?}"
            );
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_write_is_in_flight_only_during_its_call() {
        let writes = Writes::default();
        let in_flight = || writes.in_flight(Duration::ZERO);
        assert!(in_flight().await.is_err());
        assert!(writes.during(in_flight()).await.is_ok());
        assert!(in_flight().await.is_err());
    }
}
