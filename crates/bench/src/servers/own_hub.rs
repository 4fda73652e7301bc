//! A task hub that exists only while a benchmark runs, so that a server that is in use keeps nothing of it.

use std::time::Duration;

use longhaul_cli::exit_code::Failure;
use longhaul_cli::manage::Api;
use longhaul_client::Endpoint;
use longhaul_http_types::{Confirmation, Hub, HubChange, HubCreation, Status, encoded};
use serde::Serialize;

const HUBS: &str = "/api/v1/hubs";

/// The task hub, until it is deleted.
pub(super) struct OwnHub {
    api: Api,
    pub(super) name: String,
}

/// The retention period and size of the task hub, as the server reports them.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Retained {
    pub(crate) period_s: Option<u64>,
    pub(crate) stored_instances: Option<u64>,
}

impl OwnHub {
    pub(super) async fn create(endpoint: &Endpoint) -> Result<Self, Failure> {
        let name = format!("bench-{}", std::process::id());
        let api = Api::of(endpoint)?;
        let creation = HubCreation { name: name.clone() };
        let _: Hub = api.post(HUBS, &creation).await?;
        Ok(Self { api, name })
    }

    /// Makes all nodes purge the task hub's finished instances after `period`.
    pub(super) async fn set_retention(&self, period: Duration) -> Result<(), Failure> {
        let path = format!("{HUBS}/{}/settings", encoded(&self.name));
        let change = HubChange {
            confirm: None,
            payload_limit: None,
            on_code_mismatch: None,
            retention: Some(format!("{}s", period.as_secs())),
        };
        let _: Hub = self.api.post(&path, &change).await?;
        Ok(())
    }

    pub(super) async fn retained(&self) -> Result<Retained, Failure> {
        let path = format!("{HUBS}/{}", encoded(&self.name));
        let hub: Hub = self.api.get(&path, &[]).await?;
        let period = hub.retention.by_status.get(&Status::Completed);
        Ok(Retained {
            period_s: period.map(|age| age.seconds),
            stored_instances: hub.summary.counts.map(|counts| counts.total),
        })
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
