//! Limits the searches of dashboards on this node, because they must not slow down orchestrations.

use std::time::Duration;

use longhaul_http_types::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::api_error::ApiError;

/// Maximum number of concurrent searches. Each one may keep a core busy on every node.
const AT_ONCE: usize = 2;
/// Maximum time that a search waits for others to end.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Token bucket for searches per second, and a semaphore for concurrent searches.
pub(crate) struct Budget {
    per_second: f64,
    left: Mutex<(f64, Instant)>,
    searching: Semaphore,
}

impl Budget {
    pub(crate) fn new(per_second: u32) -> Self {
        let per_second = f64::from(per_second);
        Self {
            per_second,
            left: Mutex::new((per_second, Instant::now())),
            searching: Semaphore::new(AT_ONCE),
        }
    }

    /// Takes one search from the budget. The caller must hold the permit until its search ends.
    pub(crate) async fn take(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        if !self.spend() {
            return Err(spent());
        }
        let permit = tokio::time::timeout(TIMEOUT, self.searching.acquire()).await;
        let permit = permit.map_err(|_| spent())?;
        Ok(permit.expect("the semaphore is never closed"))
    }

    fn spend(&self) -> bool {
        let now = Instant::now();
        let mut state = self.left.lock();
        let (left, then) = *state;
        let earned = now.duration_since(then).as_secs_f64() * self.per_second;
        let left = (left + earned).min(self.per_second);
        let suffices = left >= 1.0;
        *state = (if suffices { left - 1.0 } else { left }, now);
        suffices
    }
}

fn spent() -> ApiError {
    ApiError::new(ErrorCode::TooManyRequests, "too many searches on this node")
        .hint("retry in a second, or raise dashboard.searches_per_second")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn searches_per_second_and_concurrent_searches_are_limited() {
        let budget = Budget::new(3);
        for _ in 0..3 {
            assert!(budget.take().await.is_ok());
        }
        assert!(budget.take().await.is_err());
        tokio::time::advance(Duration::from_millis(400)).await;
        assert!(budget.take().await.is_ok());
        assert!(budget.take().await.is_err());
        tokio::time::advance(Duration::from_secs(100)).await;
        let (_one, _two) = (budget.take().await, budget.take().await);
        assert!(budget.take().await.is_err(), "two searches are running");
    }
}
