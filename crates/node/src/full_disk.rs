//! Starts a node on a full disk: the start uses up the reserve of the data directory, and then waits for free space.
//! [`recovery`] deals with a disk that fills up later.

pub(crate) mod recovery;

use std::error::Error;
use std::io;
use std::time::Duration;

use anyhow::Context;
use longhaul_engine::TableFault;
use longhaul_partition::Partitions;
use longhaul_recovery::ReplayError;
use longhaul_replication::BlockingThread;
use longhaul_wal::OpenError;
use tokio_util::task::AbortOnDropHandle;

use crate::data_dir::{RESERVE_PAUSE, Reserve};
use crate::files::Files;
use crate::readiness::{NotReady, Readiness};

/// How often a running node checks whether it can fill its reserve.
const FILL_INTERVAL: Duration = Duration::from_secs(30);

/// Runs `step` on a thread that may block, and repeats it as long as it fails because the disk is full.
///
/// # Errors
/// Those of `step`, except for a full disk.
pub(crate) async fn repeat<T: Send + 'static>(
    blocking: BlockingThread,
    reserve: &Reserve,
    readiness: Option<&Readiness>,
    step: impl Fn() -> anyhow::Result<T> + Clone + Send + 'static,
) -> anyhow::Result<T> {
    let mut is_logged = false;
    loop {
        let done = blocking
            .run(step.clone())
            .await
            .context("a thread of the start has ended")?;
        let error = match done {
            Err(error) if error.chain().any(is_full) => error,
            done => return done,
        };
        if !is_logged {
            is_logged = true;
            tracing::error!(
                error = crate::error_text(&error),
                "the disk is full; the start continues automatically once there is free space"
            );
            if let Some(readiness) = readiness {
                readiness.set(Some(NotReady::DiskFull)).await;
            }
        }
        give(blocking, reserve).await;
        tokio::time::sleep(RESERVE_PAUSE / 2).await;
    }
}

async fn give(blocking: BlockingThread, reserve: &Reserve) {
    let reserve = reserve.clone();
    // Joining fails only if the runtime ends.
    drop(blocking.run(move || reserve.give()).await);
}

/// Returns whether an error means that the disk is full, or that a quota is used up.
pub(crate) fn is_full(error: &(dyn Error + 'static)) -> bool {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        let kind = error.kind();
        return matches!(
            kind,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        );
    }
    let log = error.downcast_ref::<OpenError>();
    let state = match error.downcast_ref::<ReplayError>() {
        Some(ReplayError::Store(fault)) => Some(fault),
        _ => error.downcast_ref::<TableFault>(),
    };
    log.is_some_and(OpenError::is_full) || state.is_some_and(longhaul_storage::is_full)
}

/// Manages the reserve of a running node. Until every partition on this node has a leader, the reserve is released if
/// the log lacks space, because partitions without a leader cannot be read. After that, the reserve is filled again
/// when there is enough free space.
pub(crate) fn maintain_reserve(
    reserve: Reserve,
    partitions: Partitions,
    files: Files,
) -> AbortOnDropHandle<()> {
    let blocking = files.blocking;
    let is_led = move || {
        let hosted = partitions.all_hosted();
        let mut leaders = hosted.iter().map(|it| it.leadership().borrow().leader);
        leaders.all(|leader| leader.is_some())
    };
    AbortOnDropHandle::new(tokio::spawn(async move {
        while !is_led() {
            if files.lacks_room() {
                give(blocking, &reserve).await;
            }
            tokio::time::sleep(RESERVE_PAUSE).await;
        }
        loop {
            let reserve = reserve.clone();
            if let Ok(Err(error)) = blocking.run(move || reserve.fill()).await {
                tracing::debug!(%error, "the reserve for a full disk cannot be filled; the next attempt is in 30 s");
            }
            tokio::time::sleep(FILL_INTERVAL).await;
        }
    }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use anyhow::anyhow;

    use super::*;
    use crate::data_dir::FileError;

    fn full() -> anyhow::Error {
        let error = FileError {
            action: "write",
            path: "identity.draft".into(),
            source: io::ErrorKind::QuotaExceeded.into(),
        };
        anyhow::Error::from(error).context("the data directory")
    }

    #[tokio::test]
    async fn a_start_is_repeated_as_long_as_the_disk_is_full() {
        let dir = tempfile::tempdir().expect("a directory");
        let reserve = Reserve::of(dir.path());
        let attempts = Arc::new(AtomicUsize::new(0));
        let step = {
            let attempts = attempts.clone();
            move || match attempts.fetch_add(1, Ordering::Relaxed) {
                0..=2 => Err(full()),
                3 => Ok(()),
                _ => Err(anyhow!("broken")),
            }
        };
        repeat(BlockingThread::Pool, &reserve, None, step.clone())
            .await
            .expect("room");
        assert_eq!(attempts.load(Ordering::Relaxed), 4);
        repeat(BlockingThread::Pool, &reserve, None, step)
            .await
            .expect_err("broken");
        assert_eq!(attempts.load(Ordering::Relaxed), 5);
    }

    #[test]
    fn a_full_disk_is_recognised_in_errors_of_every_part() {
        let state = TableFault {
            location: "database".to_owned(),
            reason: "IO error: No space left on device: While open".to_owned(),
        };
        let replay = ReplayError::Store(TableFault {
            location: "p0-1".to_owned(),
            reason: "IO error: While appending to file: Disk quota exceeded".to_owned(),
        });
        for error in [full(), state.into(), replay.into()] {
            assert!(error.chain().any(is_full), "{error:#}");
        }
        assert!(!anyhow!("No space left on device").chain().any(is_full));
    }
}
