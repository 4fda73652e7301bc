//! Gives the partitions the task queues in the catalog, and changes them.

use std::sync::Arc;

use longhaul_cluster::catalog::{Catalog, Command, Rejection, Reply};
use longhaul_limiter::{Change, HubQueues};
use longhaul_partition::TaskQueues;
use longhaul_types::HubName;
use tokio::sync::watch;

use super::{CONFIRMATION_TIMEOUT, HubError, HubRegistry};
use crate::upgrade::tenants::with_current_names;

/// Lets `task_queues` follow the catalog until the node stops.
pub(crate) fn follow(catalog: &watch::Receiver<Arc<Catalog>>, task_queues: &TaskQueues) {
    let (mut catalog, task_queues) = (catalog.clone(), task_queues.clone());
    define(&task_queues, &catalog.borrow_and_update());
    tokio::spawn(async move {
        while catalog.changed().await.is_ok() {
            define(&task_queues, &catalog.borrow_and_update());
        }
    });
}

/// Waits until `task_queues` has all changes of the `newest` catalog. The catalog on the disk may lack the last ones, and a node that
/// served workers with it would ignore a limit or a pause.
pub(crate) async fn catch_up(newest: &Catalog, task_queues: &TaskQueues) {
    let caught_up = async {
        for hub in newest.hubs.list() {
            task_queues.wait_for(hub.id, hub.queues.revision()).await;
        }
    };
    drop(tokio::time::timeout(CONFIRMATION_TIMEOUT, caught_up).await);
}

fn define(task_queues: &TaskQueues, catalog: &Catalog) {
    let hubs = catalog.hubs.list().filter(|hub| hub.queues.revision() > 0);
    task_queues.define(
        hubs.map(|hub| (hub.id, with_current_names(&hub.queues)))
            .collect(),
    );
}

impl HubRegistry {
    /// Returns the task queues of the hub called `name`, with all changes that were committed before the call.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn newest_queues(&self, name: &HubName) -> Result<Arc<HubQueues>, HubError> {
        let newest = self
            .decisions
            .newest()
            .await
            .map_err(HubError::Unavailable)?;
        Ok(newest
            .hubs
            .get(name)
            .map(|hub| with_current_names(&hub.queues))
            .unwrap_or_default())
    }

    /// Changes the task queues of the hub called `name`, if they still have the revision `base`. Returns whether they had.
    ///
    /// # Errors
    /// [`HubError`].
    pub async fn change_queues(
        &self,
        name: &HubName,
        base: u64,
        change: Change,
    ) -> Result<bool, HubError> {
        let command = Command::ChangeQueues {
            hub: name.clone(),
            base: Some(base),
            change,
        };
        match self
            .decisions
            .decide(command)
            .await
            .map_err(HubError::Unavailable)?
        {
            Reply::Rejected(Rejection::QueuesChanged) => Ok(false),
            Reply::Rejected(Rejection::QueuesFull) => Err(HubError::QueuesFull),
            Reply::Rejected(rejection) => Err(HubError::Unavailable(rejection.to_string())),
            Reply::Done | Reply::Joined(_) | Reply::Hub(_) => Ok(true),
        }
    }
}
