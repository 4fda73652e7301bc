//! A standby: replays the backup of a cluster into a data directory as it grows, and becomes a new cluster when it is promoted.
//!
//! ```text
//! follower    reads the bucket up to its safe time, and writes checkpoints
//! promotion   decides whether the standby may take over, and tells the old cluster
//! claims      lets only one of several standbys take over
//! control     the files through which `standby status` and `standby promote` reach the process
//! ```
//!
//! The directory is disposable: everything in it is in the bucket, too.

mod cached;
mod claims;
pub mod control;
mod follower;
mod promotion;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::future::LocalBoxFuture;
use longhaul_backup::in_bucket::Millis;
use longhaul_bucket::{Bucket, Location};
use longhaul_config::Config;
use metrics::gauge;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use self::control::{Control, Promotion, Status};
use self::follower::Follower;
use crate::data_dir::{self, Restoring};
use crate::full_disk::is_full;
use crate::full_disk::recovery::{PROBE_INTERVAL, Recovery};
use crate::machine::Machine;
use crate::restore::{NewCluster, RowsAt};

/// Marks a data directory that was that of a standby.
const PROMOTED: &str = "promoted";

/// How often the status is written.
const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// A replayed time that is further in the future comes from a wrong clock.
const AHEAD_MAX: Duration = Duration::from_secs(5);

const LAG: &str = "longhaul_standby_lag_seconds";

/// The backup that a standby follows.
pub struct Origin {
    /// Its URL.
    pub url: Location,
    /// The bucket at that URL.
    pub bucket: Bucket,
    /// The beginning of the cluster's id, if the operator has chosen one.
    pub cluster: Option<String>,
}

/// Returns whether a standby in this data directory has been promoted, so that it is that of a node now.
#[must_use]
pub fn is_promoted(dir: &Path) -> bool {
    data_dir::has_data(dir) && dir.join(PROMOTED).exists()
}

/// Runs a standby in the configured data directory. Returns when it has been promoted.
///
/// # Errors
/// The directory cannot be used.
#[inline(never)]
pub fn run<'a>(
    origin: Origin,
    config: &'a Config,
    machine: &'a Machine,
) -> LocalBoxFuture<'a, anyhow::Result<()>> {
    Box::pin(async move {
        let data = &config.node.data_dir;
        let restoring = Restoring::begin(data)?;
        let control = Control::of(data);
        control.begin()?;
        let status = Arc::new(Mutex::new(Status {
            url: origin.url.to_string(),
            ..Status::default()
        }));
        let showing = show(status.clone(), control.clone(), machine.clone());
        let showing = AbortOnDropHandle::new(tokio::spawn(showing));
        let mut follower = match Follower::open(origin, status.clone(), config, machine) {
            Ok(follower) => follower,
            Err(error) => return Err(restart_if_full(error, &status, data, machine).await),
        };
        let (contents, id, promotion) = loop {
            let request = tokio::select! {
                request = control.next_request() => request,
                error = follower.run() => return Err(restart_if_full(error, &status, data, machine).await),
            };
            match promotion::decide(&mut follower, request.is_forced, machine).await {
                Ok(decided) => break decided,
                Err(rejection) => control.reject(&request, format!("{rejection:#}"))?,
            }
        };
        let predecessor = follower
            .following
            .as_ref()
            .map(|it| it.replay.source().id.clone());
        let new = NewCluster {
            id,
            contents: &contents,
            rows: RowsAt::Store(follower.close()?),
            partitions: None,
            predecessor: predecessor.as_deref().filter(|_| !promotion.is_announced),
        };
        showing.abort();
        drop(showing.await);
        std::fs::write(data.join(PROMOTED), "").context("cannot write in the data directory")?;
        let created = new.create(restoring, config, machine).await;
        let outcome = created.as_ref().map(|()| promotion.clone());
        control.end(outcome.map_err(|error| format!("{error:#}")))?;
        created?;
        let Promotion {
            cluster_id,
            as_of_ms,
            is_complete,
            ..
        } = promotion;
        tracing::info!(cluster = cluster_id, as_of = %as_of_ms, is_complete, "an operator has promoted this standby");
        Ok(())
    })
}

/// If the error comes from a full disk, waits for free space and restarts the process. Returns any other error.
async fn restart_if_full(
    error: anyhow::Error,
    status: &Mutex<Status>,
    data: &Path,
    machine: &Machine,
) -> anyhow::Error {
    if error.chain().any(is_full) {
        let cause = crate::error_text(&error);
        status.lock().error = Some(format!(
            "the disk is full; the standby continues automatically once there is free space: {cause}"
        ));
        let dir = data.join(data_dir::STANDBY);
        let mut recovery = Recovery::begin(dir, machine.memory.partition_write_buffer, &cause);
        while !recovery.is_due() {
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
        // A standby has no workers and no clients, so there is nothing to stop first.
        machine.on_fault.restart(&cause);
    }
    error
}

/// Keeps the status file and the metric up to date, also while the replay is busy. Never returns.
async fn show(status: Arc<Mutex<Status>>, control: Control, machine: Machine) {
    let began = Millis::from(machine.clock.now());
    loop {
        let now = Millis::from(machine.clock.now());
        let shown = with_lag(status.lock().clone(), now);
        // A standby that never gets anywhere has to raise the alert, too.
        gauge!(LAG).set(shown.lag_seconds.unwrap_or(now.since(began).as_secs_f64()));
        if let Err(error) = control.write_status(&shown) {
            tracing::debug!(%error, "cannot write the status");
        }
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
}

/// Adds the lag at `now`, or the reason why it is unknown.
fn with_lag(mut status: Status, now: Millis) -> Status {
    match status.replayed_until_ms {
        Some(time) if time > now + AHEAD_MAX => {
            let unknown = || {
                format!(
                    "the lag is unknown, because the replayed time {time} is in the future; check the clocks of both sites"
                )
            };
            status.error.get_or_insert_with(unknown);
        }
        time => status.lag_seconds = time.map(|it| now.since(it).as_secs_f64()),
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_in_the_future_is_an_error_and_no_lag() {
        for (replayed, lag, has_error) in [
            (None, None, false),
            (Some(8_000), Some(2.0), false),
            (Some(11_000), Some(0.0), false),
            (Some(60_000), None, true),
        ] {
            let status = with_lag(
                Status {
                    replayed_until_ms: replayed.map(Millis),
                    ..Status::default()
                },
                Millis(10_000),
            );
            assert_eq!(
                (status.lag_seconds, status.error.is_some()),
                (lag, has_error)
            );
        }
    }
}
