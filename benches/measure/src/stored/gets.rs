//! Reads random stored instances.

use std::{sync::Arc, time::Duration};

use longhaul_bench::load::{Failure, called};
use longhaul_client::{Client, Detail};
use tokio::time::timeout;

use fastrand::Rng;

use super::store::Stored;

const LIVE: &str = "live";
const ENDED: &str = "ended";

/// Reads one instance after the other, with payloads.
pub(super) struct Gets {
    client: Client,
    stored: Arc<Stored>,
    timeout: Duration,
    random: Rng,
}

impl Gets {
    pub(super) fn new(client: Client, stored: Arc<Stored>, timeout: Duration) -> Self {
        Self {
            client,
            random: Rng::with_seed(stored.count as u64),
            stored,
            timeout,
        }
    }

    /// Reads and checks one instance.
    pub(super) async fn read_next(&mut self) -> (&'static str, Result<(), Failure>) {
        let nth = self.random.usize(..self.stored.count);
        let kind = match self.stored.store.is_live(nth) {
            true => LIVE,
            false => ENDED,
        };
        (kind, self.read(nth).await)
    }

    async fn read(&self, nth: usize) -> Result<(), Failure> {
        let instance_id = self.stored.store.id(nth);
        let state = timeout(
            self.timeout,
            self.client.get(&instance_id, Detail::Payloads),
        )
        .await
        .map_err(|_| Failure::of_kind("GetInstance: timeout"))?
        .map_err(called)?
        .ok_or_else(|| Failure::of_kind("GetInstance: a stored instance is missing"))?;
        match state.orchestration_status() == self.stored.status(nth) {
            true => Ok(()),
            false => Err(Failure::of_kind("GetInstance: wrong status")),
        }
    }
}
