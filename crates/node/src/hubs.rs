//! The task hubs in this node's copy of the catalog. The meta group decides about changes.
//!
//! ```text
//!   create, recreate, delete ─► Decisions ─► catalog ─► every node's view
//! ```

mod configured;
pub(crate) mod deletion;
pub(crate) mod hold_policy;
pub(crate) mod payload_limits;
pub(crate) mod retention;
mod retention_rules;
mod rpc;
pub(crate) mod task_queues;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, Command, HubSetting, HubSettings, Rejection, Reply};
use longhaul_config::Retention;
use longhaul_types::limits::HUBS_MAX;
use longhaul_types::{HubId, HubName, RetentionAges, RetentionPolicy, RetentionRules};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub use rpc::HubsOverRpc;

/// How long a change of settings waits for this node's copy of the catalog.
const CATALOG_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a starting node waits for the cluster to confirm its copy of the catalog, and then for that copy to catch up.
pub(crate) const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Gives access to the catalog of the cluster.
pub(crate) trait Decisions: Send + Sync + 'static {
    /// Proposes a command, and returns its reply. An error is the reason why its outcome is unknown.
    fn decide(&self, command: Command) -> BoxFuture<'static, Result<Reply, String>>;

    /// Returns this node's copy of the catalog, and every change of it. The channel closes when the node stops.
    fn catalog(&self) -> watch::Receiver<Arc<Catalog>>;

    /// Returns a catalog with all changes that were committed before the call.
    fn newest(&self) -> BoxFuture<'static, Result<Arc<Catalog>, String>>;
}

/// The existing task hubs. Must be created within a tokio runtime.
pub struct HubRegistry {
    view: Arc<View>,
    decisions: Arc<dyn Decisions>,
    creation: Creation,
    /// The hubs of `hubs.create` that this node has yet to create.
    configured: RwLock<Vec<HubName>>,
    _follow: AbortOnDropHandle<()>,
}

/// When task hubs are created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    /// Only by [`HubRegistry::create`] and [`HubRegistry::recreate`].
    Explicit,
    /// Also at the first use of a valid name, unless such a hub was deleted since this node started, because a worker
    /// that reconnects must not undo the deletion.
    OnFirstUse,
}

/// The reason why a hub could not be changed or looked up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HubError {
    /// There are [`HUBS_MAX`] hubs already. Nothing has changed.
    #[error(
        "there are {HUBS_MAX} task hubs, counting deleted ones whose content is still being removed, so {name} cannot be created"
    )]
    Full {
        /// The name of the new hub.
        name: HubName,
    },
    /// The cluster has as many task queues as it can have. Nothing has changed.
    #[error(
        "a cluster has at most {} task queues; tenants divide the work of one",
        longhaul_limiter::QUEUES_MAX
    )]
    QueuesFull,
    /// The cluster did not respond, or with an unexpected reply. The change may still take effect.
    #[error("the cluster has not answered: {0}")]
    Unavailable(String),
}

/// The hubs and their retention policy, as of the last known catalog.
struct View {
    catalog: watch::Receiver<Arc<Catalog>>,
    hubs: RwLock<Hubs>,
    /// The settings of this node.
    retention: RetentionRules,
    policy: watch::Sender<RetentionPolicy>,
}

#[derive(Default)]
struct Hubs {
    by_folded_name: BTreeMap<String, Hub>,
    being_deleted: BTreeSet<HubId>,
    /// Folded names of deleted hubs, at most [`HUBS_MAX`].
    deleted: BTreeSet<String>,
}

struct Hub {
    id: HubId,
    name: HubName,
    /// Cancelled when the hub is deleted or replaced.
    gone: CancellationToken,
}

impl HubRegistry {
    /// Creates a registry that follows the catalog.
    pub(crate) fn follow(
        decisions: Arc<dyn Decisions>,
        creation: Creation,
        retention: &Retention,
    ) -> Self {
        let retention = retention.rules();
        let mut catalog = decisions.catalog();
        let view = Arc::new(View {
            catalog: catalog.clone(),
            hubs: RwLock::default(),
            policy: watch::Sender::new(retention.policy(std::iter::empty())),
            retention,
        });
        catalog.mark_unchanged();
        view.refresh();
        let follower = view.clone();
        let follow = tokio::spawn(async move {
            while catalog.changed().await.is_ok() {
                follower.refresh();
            }
        });
        Self {
            view,
            decisions,
            creation,
            configured: RwLock::default(),
            _follow: AbortOnDropHandle::new(follow),
        }
    }

    /// Returns the id of `name` in this node's copy of the catalog, which may be a moment behind.
    #[must_use]
    pub fn resolve(&self, name: &HubName) -> Option<HubId> {
        let hubs = self.view.hubs.read();
        hubs.by_folded_name.get(&name.folded()).map(|hub| hub.id)
    }

    /// Returns the id of a name that this node does not know. Creates the hub if that is allowed, and otherwise looks
    /// it up in the latest catalog. Returns `None` if there is no such hub.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn first_use(&self, name: &HubName) -> Result<Option<HubId>, HubError> {
        let was_deleted = self.view.hubs.read().deleted.contains(&name.folded());
        if (self.creation == Creation::OnFirstUse || self.is_to_create(name)) && !was_deleted {
            return self.create(name).await.map(Some);
        }
        let newest = self.decisions.newest().await;
        let newest = newest.map_err(HubError::Unavailable)?;
        Ok(newest.hubs.get(name).map(|hub| hub.id))
    }

    /// Waits until this node's copy of the catalog has the hub called `name`, if the cluster has it. Gives up after a short time.
    pub async fn catch_up(&self, name: &HubName) {
        let caught_up = async {
            let id = self.decisions.newest().await.ok()?.hubs.get(name)?.id;
            let seen = self.seen(|catalog| catalog.hubs.get(name).is_some_and(|hub| hub.id == id));
            seen.await.ok()
        };
        drop(tokio::time::timeout(CATALOG_TIMEOUT, caught_up).await);
    }

    /// Returns the id of `name`. Creates the hub if it does not exist.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn create(&self, name: &HubName) -> Result<HubId, HubError> {
        if let Some(id) = self.resolve(name) {
            return Ok(id);
        }
        self.made(name, Command::CreateHub(name.clone())).await
    }

    /// Creates an empty hub called `name`. An existing one is deleted, and its content is removed later.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn recreate(&self, name: &HubName) -> Result<HubId, HubError> {
        self.made(name, Command::RecreateHub(name.clone())).await
    }

    /// Deletes the hub called `name`, if there is one. Its content is removed later.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn delete(&self, name: &HubName) -> Result<(), HubError> {
        let old = self.resolve(name);
        self.decide(name, Command::DeleteHub(name.clone())).await?;
        if let Some(old) = old {
            self.seen(|catalog| catalog.hubs.get(name).is_none_or(|hub| hub.id != old))
                .await?;
        }
        Ok(())
    }

    /// Changes a setting of the hub called `name`, if there is one.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn set(&self, name: &HubName, setting: HubSetting) -> Result<(), HubError> {
        self.decide(name, Command::SetHub(name.clone(), setting))
            .await?;
        let seen = self.seen(|catalog| {
            let hub = catalog.hubs.get(name);
            hub.is_none_or(|hub| hub.settings.with(setting) == hub.settings)
        });
        // The change is committed, but a later one may have replaced it already.
        tokio::time::timeout(CATALOG_TIMEOUT, seen)
            .await
            .unwrap_or(Ok(()))
    }

    /// Returns the settings that the hub called `name` has of its own.
    #[must_use]
    pub fn settings(&self, name: &HubName) -> HubSettings {
        let catalog = self.view.catalog.borrow();
        catalog
            .hubs
            .get(name)
            .map(|hub| hub.settings)
            .unwrap_or_default()
    }

    /// Returns the deleted hubs whose content may not be completely removed yet.
    #[must_use]
    pub fn being_deleted(&self) -> Vec<HubId> {
        self.view
            .hubs
            .read()
            .being_deleted
            .iter()
            .copied()
            .collect()
    }

    /// Records that the content of a deleted hub has been removed.
    ///
    /// # Errors
    /// [`HubError`]. The hub may still be among [`HubRegistry::being_deleted`].
    pub async fn removed(&self, hub: HubId) -> Result<(), HubError> {
        let reply = self.decisions.decide(Command::ForgetHub(hub)).await;
        reply.map(drop).map_err(HubError::Unavailable)
    }

    /// Waits until the hub called `name` is deleted. If there is none, waits until it is created and deleted.
    pub async fn gone(&self, name: &HubName) {
        let folded = name.folded();
        let mut changes = self.retention();
        loop {
            let gone = {
                let hubs = self.view.hubs.read();
                let hub = hubs.by_folded_name.get(&folded);
                hub.map(|hub| hub.gone.clone())
            };
            match gone {
                Some(gone) => return gone.cancelled().await,
                None if changes.changed().await.is_ok() => {}
                // The node stops, which ends the caller in another way.
                None => std::future::pending().await,
            }
        }
    }

    /// Returns all hubs, ordered by name.
    #[must_use]
    pub fn list(&self) -> Vec<(HubId, HubName)> {
        let hubs = self.view.hubs.read();
        let hubs = hubs.by_folded_name.values();
        hubs.map(|hub| (hub.id, hub.name.clone())).collect()
    }

    /// Returns how long ended instances are kept, by hub id. The channel is notified whenever the hubs change.
    #[must_use]
    pub fn retention(&self) -> watch::Receiver<RetentionPolicy> {
        self.view.policy.subscribe()
    }

    /// Proposes a command whose reply is the id of `name`, and waits until this node's copy of the catalog has the hub.
    async fn made(&self, name: &HubName, command: Command) -> Result<HubId, HubError> {
        let Reply::Hub(id) = self.decide(name, command).await? else {
            return Err(HubError::Unavailable(
                "unexpected reply to a change of a task hub".to_owned(),
            ));
        };
        // Or the hub has been deleted again meanwhile.
        self.seen(|catalog| {
            let listed = catalog.hubs.get(name).is_some_and(|hub| hub.id == id);
            listed
                || catalog
                    .hubs
                    .being_deleted()
                    .any(|being_deleted| being_deleted == id)
        })
        .await?;
        Ok(id)
    }

    async fn decide(&self, name: &HubName, command: Command) -> Result<Reply, HubError> {
        let reply = self.decisions.decide(command).await;
        match reply.map_err(HubError::Unavailable)? {
            Reply::Rejected(Rejection::HubsFull { .. }) => {
                Err(HubError::Full { name: name.clone() })
            }
            Reply::Rejected(rejection) => Err(HubError::Unavailable(rejection.to_string())),
            reply => Ok(reply),
        }
    }

    /// Waits until `is_seen` is true for this node's copy of the catalog.
    async fn seen(&self, is_seen: impl Fn(&Catalog) -> bool) -> Result<(), HubError> {
        let mut catalog = self.decisions.catalog();
        let seen = catalog.wait_for(|catalog| is_seen(catalog)).await;
        seen.map_err(|_| HubError::Unavailable("this node is stopping".to_owned()))?;
        self.view.refresh();
        Ok(())
    }
}

impl View {
    /// Updates the hubs from the catalog.
    fn refresh(&self) {
        // The catalog is read under the lock, so that an older one cannot overwrite a newer one.
        let mut hubs = self.hubs.write();
        let catalog = self.catalog.borrow().clone();
        let Hubs {
            by_folded_name,
            being_deleted,
            deleted,
        } = &mut *hubs;
        let mut fresh: BTreeMap<String, Hub> = BTreeMap::new();
        for listed in catalog.hubs.list() {
            let folded = listed.name.folded();
            let known = by_folded_name.remove(&folded);
            let hub = match known {
                Some(hub) if hub.id == listed.id => hub,
                replaced => {
                    if let Some(hub) = replaced {
                        hub.leave();
                    }
                    deleted.remove(&folded);
                    Hub {
                        id: listed.id,
                        name: listed.name.clone(),
                        gone: CancellationToken::new(),
                    }
                }
            };
            fresh.insert(folded, hub);
        }
        for (folded, hub) in std::mem::replace(by_folded_name, fresh) {
            hub.leave();
            if deleted.len() >= HUBS_MAX {
                deleted.pop_first();
            }
            deleted.insert(folded);
        }
        *being_deleted = catalog.hubs.being_deleted().collect();
        let names = by_folded_name.values().map(|hub| (hub.id, &hub.name));
        let mut policy = self.retention_rules(&catalog).policy(names);
        let own = catalog
            .hubs
            .list()
            .filter_map(|hub| Some((hub.id, RetentionAges::same(hub.settings.retention?.age()))));
        policy.by_hub.extend(own);
        // Under the lock, too: an older policy would purge instances that the newer one keeps.
        self.policy.send_replace(policy);
    }
}

impl Hub {
    fn leave(&self) {
        tracing::info!(hub = %self.name, id = self.id.0, "task hub deleted");
        self.gone.cancel();
    }
}

impl fmt::Debug for HubRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HubRegistry").finish_non_exhaustive()
    }
}
