//! A catalog of task hubs in memory, for tests.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, ClusterSpec, Command, Reply};
use longhaul_config::{Config, Retention};
use longhaul_types::{HubName, PartitionCount};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{Creation, Decisions, HubRegistry};

/// A catalog whose changes take effect at once. A test can make it unavailable.
pub struct Decided {
    catalog: watch::Sender<Arc<Catalog>>,
    silent: Mutex<bool>,
}

impl Decided {
    /// A catalog without task hubs.
    pub fn new() -> Arc<Self> {
        let spec = ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(1).expect("a power of two"),
            replicas: 1,
            token_key: [2; 32],
        };
        Arc::new(Self {
            catalog: watch::Sender::new(Arc::new(Catalog::new(spec))),
            silent: Mutex::new(false),
        })
    }

    /// Makes every later change fail, as if the meta group had no leader.
    pub fn fall_silent(&self) {
        *self.silent.lock() = true;
    }

    /// Undoes [`Decided::fall_silent`].
    pub fn respond_again(&self) {
        *self.silent.lock() = false;
    }
}

impl Decisions for Decided {
    fn decide(&self, command: Command) -> BoxFuture<'static, Result<Reply, String>> {
        let response = if *self.silent.lock() {
            Err("there is no leader".to_owned())
        } else {
            let mut reply = Reply::Done;
            self.catalog
                .send_modify(|catalog| reply = Arc::make_mut(catalog).apply(command));
            Ok(reply)
        };
        std::future::ready(response).boxed()
    }

    fn catalog(&self) -> watch::Receiver<Arc<Catalog>> {
        self.catalog.subscribe()
    }

    fn newest(&self) -> BoxFuture<'static, Result<Arc<Catalog>, String>> {
        std::future::ready(Ok(self.catalog.borrow().clone())).boxed()
    }
}

/// A registry over this catalog, with the default retention.
pub fn follow(decided: &Arc<Decided>, creation: Creation) -> HubRegistry {
    follow_with(decided, creation, &Config::server().retention)
}

pub(crate) fn follow_with(
    decided: &Arc<Decided>,
    creation: Creation,
    retention: &Retention,
) -> HubRegistry {
    HubRegistry::follow(decided.clone(), creation, retention)
}

/// Parses a name that is known to be valid.
pub fn name(name: &str) -> HubName {
    HubName::parse(name).expect("valid")
}
