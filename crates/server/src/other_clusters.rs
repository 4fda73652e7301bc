//! Keeps a command from creating a cluster beside one that serves the same data.

use std::time::{Duration, SystemTime};

use longhaul_backup::in_bucket::other_cluster;
use longhaul_bucket::Bucket;
use longhaul_cli::session::Session;

/// How long the bucket may take. It may be gone with the old site.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns a warning if the bucket shows a cluster that may serve the data of the cluster `id`, or cannot tell.
pub(crate) async fn warning(bucket: &Bucket, id: &str) -> Option<String> {
    let found =
        tokio::time::timeout(TIMEOUT, other_cluster(bucket, id, SystemTime::now().into())).await;
    let unknown = |reason| {
        format!("the bucket does not tell whether cluster {id} or a successor runs: {reason}")
    };
    let reason = match found {
        Ok(Ok(other)) => other?.to_string(),
        Ok(Err(error)) => unknown(error.to_string()),
        Err(_) => unknown("it does not answer".to_owned()),
    };
    Some(format!(
        "{reason}; if both clusters have workers, the same work runs twice"
    ))
}

/// Asks a user at a terminal whether to go on despite a warning, unless `is_agreed`. Fails if there is no terminal.
pub(crate) fn agree(warning: &str, is_agreed: bool) -> anyhow::Result<()> {
    if is_agreed {
        eprintln!("warning: {warning}");
        return Ok(());
    }
    Ok(Session::of_process().agree_blocking(warning)?)
}
