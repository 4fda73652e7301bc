//! A task hub that exists only while a benchmark runs, so that a server that is in use keeps nothing of it.

use longhaul_cli::exit_code::Failure;
use longhaul_cli::manage::Api;
use longhaul_client::Endpoint;
use longhaul_http_types::{Confirmation, Hub, HubCreation, encoded};

const HUBS: &str = "/api/v1/hubs";

/// The task hub, until it is deleted.
pub(super) struct OwnHub {
    api: Api,
    pub(super) name: String,
}

impl OwnHub {
    pub(super) async fn create(endpoint: &Endpoint) -> Result<Self, Failure> {
        let name = format!("bench-{}", std::process::id());
        let api = Api::of(endpoint)?;
        let creation = HubCreation { name: name.clone() };
        let _: Hub = api.post(HUBS, &creation).await?;
        Ok(Self { api, name })
    }

    /// Deletes the task hub with all its instances.
    pub(super) async fn delete(self) -> Result<(), Failure> {
        let path = format!("{HUBS}/{}", encoded(&self.name));
        let confirmation = Confirmation {
            confirm: self.name.clone(),
        };
        self.api.delete(&path, &confirmation).await
    }
}
