//! Short-lived cache for API responses. Concurrent callers with the same key share one computation.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Caches values by key.
pub(crate) struct Cache<K, V>(Mutex<HashMap<K, Arc<Slot<V>>>>);

struct Slot<V> {
    /// Held while a caller computes the value. Other callers wait for it.
    finding: tokio::sync::Mutex<()>,
    known: Mutex<Option<Known<V>>>,
}

#[derive(Clone)]
struct Known<V> {
    value: V,
    /// Start of the computation. The value may not include later changes.
    began: Instant,
    /// Duration of the computation.
    took: Duration,
    /// The shorter of that and the duration before, because one computation may have waited for a slow node.
    cost: Duration,
}

/// Maximum number of keys. When a new key would exceed it, the cache is cleared.
const KEPT_MAX: usize = 1_000;

/// [`Cache::get_sparingly`] keeps a value for this many times the duration of its computation. Frequent callers
/// therefore use at most 2 % of a core.
const REST: u32 = 50;
/// Minimum age at which [`Cache::get_sparingly`] computes a value again.
const SPARING_AGE: Duration = Duration::from_secs(1);
/// Limit of the cost of a first computation, for which there is no comparison.
const FIRST_COST_MAX: Duration = Duration::from_secs(1);

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<V> Default for Slot<V> {
    fn default() -> Self {
        Self {
            finding: tokio::sync::Mutex::default(),
            known: Mutex::new(None),
        }
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Cache<K, V> {
    /// Returns a value that includes all changes up to `age` before the call.
    pub(crate) async fn get<E>(
        &self,
        key: K,
        age: Duration,
        find: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        self.find(key, |_| age, find).await
    }

    /// Returns a value for a client that accepts this age in seconds. Without one, it is computed for this client alone.
    pub(crate) async fn get_for<E>(
        &self,
        key: K,
        seconds: Option<u32>,
        find: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        match seconds {
            None => find.await,
            Some(seconds) => {
                self.get(key, Duration::from_secs(seconds.into()), find)
                    .await
            }
        }
    }

    /// Returns a value that is computed again only after [`REST`] times the shorter of its last two computations.
    pub(crate) async fn get_sparingly<E>(
        &self,
        key: K,
        find: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        self.find(key, |cost| (cost * REST).max(SPARING_AGE), find)
            .await
    }

    /// Returns the last computed value, of any age.
    pub(crate) fn peek(&self, key: &K) -> Option<V> {
        let slot = self.0.lock().get(key).cloned()?;
        let known = slot.known.lock();
        known.as_ref().map(|known| known.value.clone())
    }

    async fn find<E>(
        &self,
        key: K,
        age_max: impl Fn(Duration) -> Duration,
        find: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        let slot = self.slot(key);
        let asked = Instant::now();
        let young = || {
            let known = slot.known.lock().clone();
            let age = |known: &Known<V>| asked.saturating_duration_since(known.began);
            known.filter(|known| age(known) <= age_max(known.cost))
        };
        if let Some(known) = young() {
            return Ok(known.value);
        }
        let _finding = slot.finding.lock().await;
        // Another caller may have computed it while this one waited for the lock.
        if let Some(known) = young() {
            return Ok(known.value);
        }
        let began = Instant::now();
        let value = find.await?;
        let (took, mut known) = (began.elapsed(), slot.known.lock());
        let cost = known
            .as_ref()
            .map_or(FIRST_COST_MAX, |it| it.took)
            .min(took);
        *known = Some(Known {
            value: value.clone(),
            began,
            took,
            cost,
        });
        Ok(value)
    }

    fn slot(&self, key: K) -> Arc<Slot<V>> {
        let mut slots = self.0.lock();
        if slots.len() >= KEPT_MAX && !slots.contains_key(&key) {
            slots.clear();
        }
        slots.entry(key).or_default().clone()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn values_are_shared_until_they_expire() {
        let cache = Cache::default();
        let found = AtomicU32::new(0);
        let ask = || {
            cache.get("key", Duration::from_secs(1), async {
                // tidy: the clock is paused.
                tokio::time::sleep(Duration::from_millis(100)).await;
                Ok::<_, Infallible>(found.fetch_add(1, Ordering::Relaxed))
            })
        };
        assert_eq!(tokio::join!(ask(), ask(), ask()), (Ok(0), Ok(0), Ok(0)));
        assert_eq!(cache.peek(&"key"), Some(0));
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(ask().await, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_caller_does_not_get_a_value_that_is_too_old_for_it() {
        let cache = Cache::default();
        let found = AtomicU32::new(0);
        let ask = async |after: u64| {
            // tidy: the clock is paused.
            tokio::time::sleep(Duration::from_secs(after)).await;
            let find = async {
                let number = found.fetch_add(1, Ordering::Relaxed);
                // tidy: the clock is paused.
                tokio::time::sleep(Duration::from_secs(10)).await;
                Ok::<_, Infallible>(number)
            };
            cache.get("key", Duration::from_secs(1), find).await
        };
        let results = tokio::join!(ask(0), ask(1), ask(2), ask(5));
        assert_eq!(results, (Ok(0), Ok(0), Ok(1), Ok(1)));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_computations_are_repeated_rarely() {
        let cache = Cache::default();
        let found = AtomicU32::new(0);
        let ask = || {
            cache.get_sparingly("key", async {
                // tidy: the clock is paused.
                tokio::time::sleep(Duration::from_secs(1)).await;
                Ok::<_, Infallible>(found.fetch_add(1, Ordering::Relaxed))
            })
        };
        assert_eq!(ask().await, Ok(0));
        tokio::time::advance(Duration::from_secs(49)).await;
        assert_eq!(ask().await, Ok(0));
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(ask().await, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn one_slow_computation_does_not_delay_the_next() {
        let cache = Cache::default();
        for (number, seconds) in [0, 30, 0, 3, 0].into_iter().enumerate() {
            let find = async {
                tokio::time::advance(Duration::from_secs(seconds)).await;
                Ok::<_, Infallible>(number)
            };
            assert_eq!(cache.get_sparingly("key", find).await, Ok(number));
            tokio::time::advance(2 * SPARING_AGE).await;
        }
    }
}
