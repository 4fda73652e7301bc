//! Calls about items that workers are running: heartbeats, and their release by an operator. None of them writes to the log.

use longhaul_dispatch::{Heartbeat, StreamAddress};
use longhaul_engine::InstanceKey;

use crate::errors::ReadError;
use crate::partition::Partition;

impl Partition {
    /// Records a heartbeat. Returns false if the result of its activity is no longer wanted.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn heartbeat(&self, heartbeat: &Heartbeat) -> Result<bool, ReadError> {
        let record = || {
            let now = self.shared.now();
            self.shared.with_leader(|leader, tables, _| {
                leader.dispatcher.time_is(now.at);
                leader.dispatcher.heartbeat(tables, heartbeat)
            })
        };
        // Recorded before the barrier, too, so that no activity times out while this leader has no majority.
        record();
        self.barrier().await?;
        self.leases_known().await;
        record().ok_or_else(|| self.not_leading())
    }

    /// Takes back the items of a stream, and returns their number.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn release_stream(&self, stream: &StreamAddress) -> Result<u32, ReadError> {
        self.barrier().await?;
        self.leases_known().await;
        let here = self.shared.node.id;
        let released = self
            .shared
            .with_dispatcher(|it| it.release_stream(stream, here));
        released.ok_or_else(|| self.not_leading())
    }

    /// Takes back the running activity with this task ID. Returns false if there is none.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn release_activity(
        &self,
        key: &InstanceKey,
        task_id: i32,
    ) -> Result<bool, ReadError> {
        self.barrier().await?;
        self.leases_known().await;
        let released = self
            .shared
            .with_dispatcher(|it| it.release_activity(key, task_id));
        released.ok_or_else(|| self.not_leading())
    }
}
