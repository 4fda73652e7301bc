//! `longhaul backup renew`: lets the cluster upload a new base of each partition.

use std::time::Duration;

use longhaul_http_types::{BackupStatus, BaseRenewal, Time};
use serde_json::json;

use super::super::{Failure, Outcome, Session, Target, within};
use crate::manage::Api;

/// How often the status is read.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn execute(
    limit: Option<Duration>,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open(target)?;
    let BaseRenewal { requested_at } = api.post("/api/v1/backup/bases", &json!({})).await?;
    session.tell("waiting for the new base snapshots; the upload continues if you press Ctrl-C");
    let status = within(
        limit,
        "the base snapshot upload",
        wait(&api, requested_at, session),
    )
    .await?;
    let said = || "each partition has a new base in the bucket".to_owned();
    session.print(target.output, said, || json!(status))?;
    Ok(Outcome::Done)
}

/// Waits until all bases are new, and the cluster has checked a time after that.
async fn wait(
    api: &Api,
    requested_at: Time,
    session: &mut Session<'_>,
) -> Result<BackupStatus, Failure> {
    let (mut safe_at_upload, mut told) = (None, None);
    loop {
        let status: BackupStatus = api.get("/api/v1/backup", &[]).await?;
        if status.oldest_base_at >= Some(requested_at) {
            let before = *safe_at_upload.get_or_insert(status.safe_until.max(Some(requested_at)));
            if status.safe_until > before {
                return Ok(status);
            }
        }
        if let Some(error) = status.error.filter(|_| told.is_none()) {
            session.tell(told.insert(error));
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}
