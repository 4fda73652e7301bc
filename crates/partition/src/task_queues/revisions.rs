//! Confirms that a leader follows a change of the task queues.

use longhaul_types::HubId;

use crate::errors::ReadError;
use crate::partition::Partition;

impl Partition {
    /// Waits until this leader follows a revision of a hub's task queues, or a later one.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn confirm_queues(&self, hub: HubId, revision: u64) -> Result<(), ReadError> {
        let task_queues = &self.shared.node.task_queues;
        task_queues.wait_for(hub, revision).await;
        self.barrier().await?;
        let defined = self.shared.with_leader(|leader, _, notifications| {
            leader.define(task_queues.all(), notifications);
            Ok(())
        });
        defined.ok_or_else(|| self.not_leading())
    }
}
