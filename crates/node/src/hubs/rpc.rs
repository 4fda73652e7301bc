//! Lets the calls of clients look up and change task hubs.

use std::sync::Arc;

use futures::FutureExt;
use longhaul_frontend::{Existing, HubManagementError, Hubs, UnknownHub};
use longhaul_types::{HubId, HubName};
use tonic::codegen::BoxFuture;

use super::{HUBS_MAX, HubError, HubRegistry};

/// The registry for the calls of clients. They can change it if the configuration allows that.
pub struct HubsOverRpc {
    /// The task hubs of the cluster.
    pub registry: Arc<HubRegistry>,
    /// Whether clients may create and delete hubs.
    pub managed: bool,
}

impl Hubs for HubsOverRpc {
    fn resolve(&self, name: &HubName) -> Result<HubId, UnknownHub> {
        let found = self.registry.resolve(name);
        found.ok_or_else(|| UnknownHub { name: name.clone() })
    }

    fn first_use(&self, name: HubName) -> BoxFuture<Option<HubId>, HubManagementError> {
        let registry = self.registry.clone();
        async move { registry.first_use(&name).await.map_err(rejected) }.boxed()
    }

    fn create(&self, name: HubName, existing: Existing) -> BoxFuture<(), HubManagementError> {
        let registry = self.registry.clone();
        self.change(async move {
            match existing {
                Existing::Kept => registry.create(&name).await.map(drop),
                Existing::Replaced => registry.recreate(&name).await.map(drop),
            }
        })
    }

    fn delete(&self, name: HubName) -> BoxFuture<(), HubManagementError> {
        let registry = self.registry.clone();
        self.change(async move { registry.delete(&name).await })
    }
}

impl HubsOverRpc {
    /// Makes a change if that is allowed. It is completed even if the caller stops waiting.
    fn change(
        &self,
        change: impl Future<Output = Result<(), HubError>> + Send + 'static,
    ) -> BoxFuture<(), HubManagementError> {
        if !self.managed {
            return Box::pin(std::future::ready(Err(HubManagementError::NotAllowed {
                list: "hubs.create",
                switch: "hubs.manage_over_rpc",
            })));
        }
        let change = tokio::spawn(change);
        async move {
            let outcome = change.await.expect("a change does not panic");
            outcome.map_err(rejected)
        }
        .boxed()
    }
}

fn rejected(error: HubError) -> HubManagementError {
    match error {
        HubError::Full { .. } => HubManagementError::TooMany { max: HUBS_MAX },
        HubError::QueuesFull => HubManagementError::Unavailable(error.to_string()),
        HubError::Unavailable(why) => HubManagementError::Unavailable(why),
    }
}
