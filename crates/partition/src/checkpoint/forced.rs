//! Writes changed records early when too many of them are only in memory.
//!
//! Checkpoints are written at fixed intervals, so their size grows with the load. The same is true of the log that is
//! applied again after a crash. Records can leave memory only when they are in storage. So before the state machine
//! applies an entry, it writes the earlier changes if they exceed
//! [`unwritten_bytes_max`](crate::Config::unwritten_bytes_max).

use std::sync::Arc;

use longhaul_replication::{GroupLog, MachineFault};
use tokio::sync::oneshot;

use super::{Checkpoints, freeze};

/// Writes the changes so far, after the checkpoint that is being written, if there is one.
pub(crate) async fn run(checkpoints: Arc<Checkpoints>, log: GroupLog) -> Result<(), MachineFault> {
    let frozen = freeze(&checkpoints).await;
    flush_log(&log, frozen.index).await?;
    let thread = checkpoints.shared.node.config.checkpoint_thread;
    let written = thread.run(move || frozen.write(&checkpoints)).await;
    written
        .map_err(MachineFault::new)?
        .map_err(MachineFault::new)
}

/// Waits until the log holds the entry with this index durably.
pub(crate) async fn flush_log(log: &GroupLog, index: Option<u64>) -> Result<(), MachineFault> {
    if index <= log.durable_index() {
        return Ok(());
    }
    let (done, durable) = oneshot::channel();
    // The receiver is gone only if the replica has stopped.
    log.append(Vec::new(), Box::new(move |result| drop(done.send(result))));
    durable
        .await
        .map_err(MachineFault::new)?
        .map_err(MachineFault::new)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::Config;
    use crate::testing::Node;

    const MAX: u64 = 2_000;

    #[tokio::test(start_paused = true)]
    async fn changes_are_written_before_there_are_too_many() {
        let config = Config {
            unwritten_bytes_max: MAX,
            checkpoint_interval: Duration::from_secs(1_000_000),
            ..Config::default()
        };
        let node = Node::start(config).await;
        let unwritten = || node.partition().shared.lock().unwritten_bytes();
        let mut most = 0;
        for id in 0..100 {
            node.create(&id.to_string()).await;
            most = most.max(unwritten());
        }
        // An entry is written as a whole.
        assert!((MAX / 2..MAX * 2).contains(&most), "{most}");
        node.partitions.stop().await;
    }
}
